/*
 * raftd: one member of the cluster as a service. Options, configuration, the libevent loop, signals, watchdog and the
 * orderly stop. What a request means is in requests.c, what a member does in daemon/replicator.
 */
#include "daemon/heap.h"
#include "daemon/server.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/replicator/member_keys.h"
#include "daemon/metrics/process.h"
#include "daemon/service/service.h"
#include "daemon/transport/endpoint.h"
#include "daemon/wait.h"

#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

enum exit_code {
	EXIT_CODE_OK = 0,
	EXIT_CODE_USAGE = 64,
	EXIT_CODE_DAMAGED = 65,
	EXIT_CODE_REMOVED = 69,
	EXIT_CODE_IO = 74,
	EXIT_CODE_CLUSTER = 76,
	EXIT_CODE_CONFIG = 78,
	EXIT_CODE_AGAIN = -1, /* not of the process: the start failed, and is tried again */
};

/* After the last answers were handed to ZeroMQ it gets this long to send them. */
#define STOP_LINGER_MS 50u
/* How soon a full client's queue is tried again. ZeroMQ does not tell when one of many has room. */
#define RETRY_US 1000u
#define PINS_US 900000u /* how soon pins are looked at again on a member that is idle */

struct options {
	const char *config;
	uint64_t id;
	bool check_config;
	uint64_t release; /* --check-release 0.N; 0: not given */
};

/* The loop -------------------------------------------------------------------------------------------- */

static void server_stop_now(struct server *server, int exit_code)
{
	server->exit_code = exit_code;
	event_base_loopbreak(server->base);
}

static void server_refresh(struct server *server)
{
	replicator_get_status(server->replicator, &server->status, sizeof server->status);
	server->clients.term = server->status.term;
}

static void server_take_frames(struct server *server)
{
	struct transport *transport = server->transport;
	struct transport_event event;
	while (server->clients_ready && server->work < SERVER_WORK_SHARE) {
		if (transport->ops->receive(transport, &event) == 0)
			return;
		server->work += SERVER_FRAME_WORK + event.len / SERVER_WORK_BYTES;
		if (server_identify(server, &event))
			server_take_frame(server, event.connection, event.data, event.len);
	}
}

/* The hand-over at a stop is over when somebody else leads, or nobody can. */
static void server_check_stop(struct server *server)
{
	if (!server->stopping || server->status.role == RAFT_LEADER)
		return;
	server->stopping = false;
	struct timeval linger = {.tv_usec = STOP_LINGER_MS * 1000};
	(void)event_add(server->stop_event, &linger); /* an event that was added once can be added again */
}

/* The replicator cannot go on. Damage that is found now is healed by the next start, so that one is wanted; divergence is
 * not. */
static void server_stop_for(struct server *server, int why)
{
	int exit_code = EXIT_CODE_IO;
	switch (why) {
	case REPLICATOR_E_REMOVED:
		service_log(4, "removed",
			    "stopped: this member was removed from the cluster. Disable its unit. To use the host "
			    "again, put the data directory away and add a member with a new id");
		exit_code = EXIT_CODE_REMOVED;
		break;
	case REPLICATOR_E_DIVERGED:
		service_log(
			2, "stopped",
			"stopped: the state of this member differs from the others'. If they have a leader, put the "
			"data directory of this member away and start it: it copies the data from them");
		exit_code = EXIT_CODE_DAMAGED;
		break;
	case REPLICATOR_E_LEVEL: /* and the replicator has said which */
		service_log(2, "stopped", "stopped: the cluster needs a newer version of raftd");
		exit_code = EXIT_CODE_CONFIG;
		break;
	case REPLICATOR_E_DAMAGED:
		service_log(2, "stopped",
			    "stopped: the log is damaged. The next start repairs it from the other members");
		break;
	case -ENOSPC:
		service_log(2, "disk-failed",
			    "stopped: the disk is full, and its file system needs room to overwrite a file. Free some "
			    "space; this member starts when there is room");
		break;
	case -EFBIG:
		service_log(2, "disk-failed",
			    "stopped: a file has reached the limit for the size of files. Raise it (ulimit -f, "
			    "LimitFSIZE=): a snapshot is as large as all data");
		break;
	default:
		service_log(2, "disk-failed",
			    "stopped: the disk failed: %s. Check the disk, then start this member again. It uses only "
			    "data that it can read back",
			    strerror(-why));
		break;
	}
	server_stop_now(server, exit_code);
}

/* Another turn, by a timer also when it is due at once: libevent runs what event_active() was called for before it looks at
 * anything else, so that clients who always have something waiting would keep it from signals and from the watchdog's time. */
static void server_come_again(struct server *server, suseconds_t wait_us)
{
	struct timeval wait = {.tv_usec = wait_us};
	(void)event_add(server->retry_event, &wait); /* an event that was added once can be added again */
}

static void server_watch_connections(struct server *server)
{
	uint64_t refused = transport_count_refused(server->transport);
	if (refused == server->refused_connections)
		return;
	struct service_fields fields = server_log_fields(server);
	server->refused_connections = refused;
	service_log_lasting(4, "connections-refused", &fields,
			    "refused connections: this member has too many. See which hosts they come from: ss -tnp");
}

static void server_turn(struct server *server)
{
	server->work = 0;
	server->effort_before = kv_store_effort(server->store);
	server_take_frames(server); /* the status is that of the end of the last turn: only turns change it */
	int r = replicator_process(server->replicator);
	if (r != 0) {
		server_stop_for(server, r);
		return;
	}
	server_refresh(server);
	if (server_lacks_memory(server)) {
		server_stop_now(server, EXIT_CODE_CONFIG); /* a restart would end in the same way */
		return;
	}
	if (server->watchdog_withheld) /* fed as soon as the disk answers: its time may be over at the next ping's */
		server_feed_watchdog(server);
	server_tell_status(server);
	server_note_leader(server);
	server_watch_leader(server);
	server_watch_file(server);
	server_watch_store(server);
	heap_tend();
	server_watch_connections(server);
	server_follow_keys(server);
	server_report_refused(server);
	bool pins_wait =
		kv_pins_any(&server->pins) && kv_pins_tend(&server->pins, server->store, clock_ms(CLOCK_MONOTONIC));
	bool expires = server_tend_deadlines(server);
	bool watchers_left = server->waits.n > 0 && server_wake_watchers(server);
	bool reads_left = server_answer_reads(server);
	bool blocked = clients_flush(&server->clients);
	bool heap_left = server_tend_heap(server);
	server_check_stop(server);
	/* Reads that waited for a client's full queue go on once that has room, and nothing else may call for a turn then. */
	reads_left |= !blocked && server->ready_batches.count > 0;
	server->clients_ready = server->transport->ops->pending(server->transport);
	if (reads_left || watchers_left || heap_left || expires || server->clients_ready)
		server_come_again(server, 0);
	else if (blocked)
		server_come_again(server, RETRY_US);
	else if (pins_wait)
		server_come_again(server, PINS_US);
}

static void on_work(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	struct server *server = arg;
	uint64_t begin = clock_us(CLOCK_MONOTONIC);
	server_turn(server);
	uint64_t us = clock_us(CLOCK_MONOTONIC) - begin;
	metrics_count(&server->counters.turns, us);
	if (us > server->counters.turn_us_max)
		server->counters.turn_us_max = us;
	if (server_turn_work(server) > server->counters.turn_work_max)
		server->counters.turn_work_max = server_turn_work(server);
}

/* Several descriptors may be readable at once. The turn comes after them, before the loop waits again. */
static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct server *server = arg;
	(void)fd;
	event_active(server->turn_event, what, 0);
}

static void on_clients(evutil_socket_t fd, short what, void *arg)
{
	struct server *server = arg;
	server->clients_ready = true;
	on_readable(fd, what, arg);
}

static void on_expiry(evutil_socket_t fd, short what, void *arg)
{
	struct server *server = arg;
	server->expiry_armed_ms = 0;
	on_work(fd, what, arg);
}

static void on_terminate(evutil_socket_t fd, short what, void *arg)
{
	struct server *server = arg;
	(void)what;
	struct service_fields fields = server_log_fields(server);
	service_log_fields(5, "stopping", &fields, "stopping on %s", strsignal((int)fd));
	service_notify_stopping();
	struct timeval limit = {.tv_sec = 0, .tv_usec = 0};
	if (server->status.role == RAFT_LEADER && !server->stopping && server_count_members(server) > 1) {
		int r = replicator_transfer(server->replicator, 0);
		if (r == 0) {
			/* A hand-over that does not happen in two election timeouts will not happen. */
			uint64_t us = (uint64_t)server->config->election_timeout_max_ms * 2000u;
			limit = (struct timeval){.tv_sec = (time_t)(us / 1000000u),
						 .tv_usec = (suseconds_t)(us % 1000000u)};
			server->stopping = true;
			/* It used the sockets and moved deadlines outside of a turn. */
			event_active(server->replicator_event, EV_READ, 0);
		}
	}
	(void)event_add(server->stop_event, &limit); /* as above */
}

static void on_stop(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	server_stop_now(arg, EXIT_CODE_OK);
}

static void on_watchdog(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	server_feed_watchdog(arg);
}

static void on_status(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	server_tell_status(arg);
}

static void on_reload(evutil_socket_t fd, short what, void *arg)
{
	struct server_text text;
	(void)fd;
	(void)what;
	(void)server_reload(arg, &text); /* the journal has the text */
}

/* Life ------------------------------------------------------------------------------------------------ */

static int server_add_event(struct server *server, struct event **event, evutil_socket_t fd, short what,
			    event_callback_fn callback, const struct timeval *timeout, int priority)
{
	*event = event_new(server->base, fd, what, callback, server);
	if (*event == NULL)
		return -ENOMEM;
	if (event_priority_set(*event, priority) < 0)
		return -EINVAL;
	return event_add(*event, timeout) < 0 ? -errno : 0;
}

static int server_add_descriptors(struct server *server)
{
	int r = server_add_event(server, &server->replicator_event, replicator_fd(server->replicator),
				 EV_READ | EV_PERSIST, on_readable, NULL, 1);
	if (r == 0)
		r = server_add_event(server, &server->clients_event, server->transport->ops->fd(server->transport),
				     EV_READ | EV_PERSIST, on_clients, NULL, 1);
	return r;
}

static int server_add_events(struct server *server)
{
	uint64_t watchdog_us = service_watchdog_interval_us();
	int r = server_add_event(server, &server->terminate_event, SIGTERM, EV_SIGNAL | EV_PERSIST, on_terminate, NULL,
				 0);
	if (r == 0)
		r = server_add_event(server, &server->interrupt_event, SIGINT, EV_SIGNAL | EV_PERSIST, on_terminate,
				     NULL, 0);
	if (r == 0)
		r = server_add_event(server, &server->reload_event, SIGHUP, EV_SIGNAL | EV_PERSIST, on_reload, NULL, 0);
	if (r == 0 && watchdog_us > 0) {
		struct timeval interval = {.tv_sec = (time_t)(watchdog_us / 1000000u),
					   .tv_usec = (suseconds_t)(watchdog_us % 1000000u)};
		r = server_add_event(server, &server->watchdog_event, -1, EV_PERSIST, on_watchdog, &interval, 0);
	}
	if (r == 0)
		r = server_add_descriptors(server);
	if (r == 0) {
		server->stop_event = event_new(server->base, -1, 0, on_stop, server);
		server->retry_event = event_new(server->base, -1, 0, on_work, server);
		server->turn_event = event_new(server->base, -1, 0, on_work, server);
		server->status_event = event_new(server->base, -1, 0, on_status, server);
		server->expiry_event = event_new(server->base, -1, 0, on_expiry, server);
		r = server->stop_event == NULL || server->retry_event == NULL || server->turn_event == NULL ||
				    server->status_event == NULL || server->expiry_event == NULL
			    ? -ENOMEM
			    : 0;
	}
	return r;
}

static int server_open_clients(struct server *server)
{
	struct transport_options options = {.use = TRANSPORT_SERVER, .listen = server->member->client};
	char message[TRANSPORT_MESSAGE_SIZE];
	int r = server_open_keys(server);
	if (r != 0)
		return r;
	if (server->member->also_client[0] != '\0')
		options.also_listen = server->member->also_client;
	if (server->keys != NULL)
		member_keys_fill(server->keys, &options);
	r = transport_open(&options, NULL, 0, &server->transport, message);
	if (r < 0)
		wait_note(server->wait, "bind-failed", "%s", message);
	server->clients.transport = server->transport;
	return r;
}

static int exit_code_from_result(int r)
{
	switch (r) {
	case REPLICATOR_E_CONFIG:
	case REPLICATOR_E_LEVEL:
		return EXIT_CODE_CONFIG;
	case REPLICATOR_E_DAMAGED:
		return EXIT_CODE_DAMAGED;
	case REPLICATOR_E_CLUSTER:
		return EXIT_CODE_CLUSTER;
	default:
		return EXIT_CODE_IO;
	}
}

static void log_lines(int level, const char *event, char *message)
{
	char *rest = NULL;
	for (char *line = strtok_r(message, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
		service_log(level, event, "%s", line);
}

static int server_open_replicator(struct server *server)
{
	char *message = malloc(REPLICATOR_MESSAGE_MAX);
	if (message == NULL)
		return -ENOMEM;
	int r = replicator_new(server->member->id, server->config_path, &server_machine, server, &server->replicator,
			       message);
	if (wait_may_help(r))
		wait_note(server->wait, "start-failed", "%s", message);
	else if (r != 0)
		log_lines(2, "start-failed", message);
	free(message);
	if (r != 0)
		return r;
	server_refresh(server);
	server->clients.cluster = server->status.cluster;
	raft_assert(server->status.cluster == kv_cluster_id(server->config->cluster_name)); /* what clients call it */
	return 0;
}

static int server_open_store(struct server *server)
{
	static const int n_priorities = 2;
	server->first_proposal_ticket = server->next_read_ticket = 1;
	server->proposals.element_size = sizeof(struct server_proposal);
	server->ordered_batches.element_size = sizeof(struct server_read_batch);
	server->read_batches.element_size = server->ready_batches.element_size = sizeof(struct server_read_batch);
	server->store = kv_store_new();
	server_set_store_max(server);
	kv_pins_init(&server->pins);
	server->pins.garbage = &server->garbage;
	server->base = event_base_new();
	if (server->store != NULL && server->base != NULL && event_base_priority_init(server->base, n_priorities) == 0 &&
	    applications_configure(&server->applications, server->config))
		return 0;
	wait_note(server->wait, "no-memory", "there is no memory");
	return -ENOMEM;
}

/* 0, or as replicator_new. What is cheap comes first: all of it is done again when one thing is missing. */
static int server_open(struct server *server)
{
	int r = server_open_store(server);
	if (r == 0)
		r = server_check_endpoints(server);
	if (r == 0)
		r = server_open_replicator(server);
	if (r == 0)
		r = server_open_clients(server);
	if (r == 0)
		r = server_open_metrics(server); /* last, so that it cannot take a port of this member */
	return r == 0 ? server_add_events(server) : r;
}

static void server_close(struct server *server)
{
	struct event *events[] = {server->replicator_event, server->clients_event,  server->terminate_event,
				  server->interrupt_event,  server->watchdog_event, server->stop_event,
				  server->retry_event,	    server->reload_event,   server->status_event,
				  server->expiry_event,	    server->turn_event};
	for (size_t k = 0; k < sizeof events / sizeof events[0]; k++)
		if (events[k] != NULL)
			event_free(events[k]);
	if (server->metrics_event != NULL)
		event_free(server->metrics_event);
	server->metrics = metrics_endpoint_free(server->metrics);
	replicator_free(server->replicator);
	if (server->transport != NULL)
		server->transport->ops->close(server->transport);
	member_keys_free(server->keys);
	if (server->base != NULL)
		event_base_free(server->base);
	server_requests_fini(server);
	clients_free(&server->clients);
	kv_store_load_free(server->loader);
	kv_pins_fini(&server->pins);
	(void)kv_garbage_collect(&server->garbage, UINT64_MAX);
	kv_store_free(server->store);
}

static void server_loop(struct server *server)
{
	struct service_fields fields = server_log_fields(server);
	wait_end(server->wait);
	server_warn_of_loopback(server);
	server_warn_of_open(server);
	service_log_fields(5, "ready", &fields, "member %llu of cluster %s is ready",
			   (unsigned long long)server->member->id, server->config->cluster_name);
	service_notify_ready();
	server_turn(server);
	/* A loopbreak before the loop has begun is forgotten. Ends by loopbreak only: signals are always pending. */
	if (server->exit_code == EXIT_CODE_OK)
		(void)event_base_dispatch(server->base);
}

static int server_run(struct config *config, const struct config_member *member, const char *config_path,
		      struct wait *wait)
{
	struct server *server = calloc(1, sizeof *server);
	if (server == NULL)
		return EXIT_CODE_IO;
	server->started_ms = clock_ms(CLOCK_MONOTONIC);
	server->config = config;
	server->config_path = config_path;
	config_watch_begin(&server->file, config_path);
	server->member = member;
	server->wait = wait;
	server_begin_story(server);
	int r = server_open(server);
	if (r == 0)
		server_loop(server);
	else
		server->exit_code = wait_may_help(r) ? EXIT_CODE_AGAIN : exit_code_from_result(r);
	int exit_code = server->exit_code;
	server_close(server);
	service_set_observer(NULL, NULL);
	free(server);
	return exit_code;
}

/* Command line ---------------------------------------------------------------------------------------- */

static void print_usage(FILE *out)
{
	fputs("usage: raftd --config FILE --id N\n"
	      "       raftd --config FILE [--id N] --check-config\n"
	      "       raftd --config FILE --check-release 0.N\n"
	      "  --config FILE    the configuration of the cluster, raft.conf(5)\n"
	      "  --id N           the id of this member\n"
	      "  --check-config   report every mistake in the configuration, and exit\n"
	      "  --check-release 0.N   report the settings that version 0.N does not know, and exit\n"
	      "  --help, --version\n",
	      out);
}

/* Returns -1 to go on, otherwise the exit code. */
static int parse_options(int argc, char **argv, struct options *options)
{
	static const struct option longs[] = {{"config", required_argument, NULL, 'c'},
					      {"id", required_argument, NULL, 'i'},
					      {"check-config", no_argument, NULL, 'k'},
					      {"help", no_argument, NULL, 'h'},
					      {"check-release", required_argument, NULL, 'r'},
					      {"version", no_argument, NULL, 'V'},
					      {NULL, 0, NULL, 0}};
	int option;
	while ((option = getopt_long(argc, argv, "c:i:hV", longs, NULL)) != -1) {
		switch (option) {
		case 'c':
			options->config = optarg;
			break;
		case 'i':
			if (!config_parse_u64(optarg, 1, INT64_MAX, &options->id)) {
				fprintf(stderr, "raftd: --id %s: a member's id is a whole number from 1 on\n", optarg);
				return EXIT_CODE_USAGE;
			}
			break;
		case 'k':
			options->check_config = true;
			break;
		case 'r':
			if (strncmp(optarg, "0.", 2) != 0 ||
			    !config_parse_u64(optarg + 2, 1, UINT16_MAX, &options->release)) {
				fprintf(stderr, "raftd: --check-release %s: write a version like 0.4\n", optarg);
				return EXIT_CODE_USAGE;
			}
			break;
		case 'h':
			print_usage(stdout);
			return EXIT_CODE_OK;
		case 'V':
			puts("raftd " RAFT_KV_VERSION);
			return EXIT_CODE_OK;
		default:
			print_usage(stderr);
			return EXIT_CODE_USAGE;
		}
	}
	if (optind < argc || options->config == NULL ||
	    (options->id == 0 && !options->check_config && options->release == 0)) {
		print_usage(stderr);
		return EXIT_CODE_USAGE;
	}
	return -1;
}

static void print_mistake(void *arg, const char *line)
{
	(void)arg;
	service_log(3, "config", "%s", line);
}

static void print_setting(void *arg, const char *line)
{
	(void)arg;
	puts(line);
}

static int read_config(const struct options *options, struct config *config, const struct config_member **ret_member)
{
	if (config_read(options->config, config, print_mistake, NULL) != 0)
		return EXIT_CODE_CONFIG;
	service_set_level((int)config->log_level);
	*ret_member = options->id == 0 ? NULL : config_find_member(config, options->id);
	if (options->id != 0 && *ret_member == NULL) {
		service_log(3, "config", "%s has no section [member %llu]", options->config,
			    (unsigned long long)options->id);
		return EXIT_CODE_CONFIG;
	}
	return EXIT_CODE_OK;
}

struct first_mistake {
	struct wait *wait;
	bool noted;
};

static void note_mistake(void *arg, const char *line)
{
	struct first_mistake *first = arg;
	if (!first->noted)
		wait_note(first->wait, "config", "%s", line);
	first->noted = true;
}

/* While a start waits, the file may be corrected, and be half written when it is read. */
static bool read_config_again(const struct options *options, struct config *config, struct wait *wait,
			      const struct config_member **ret_member)
{
	struct first_mistake first = {.wait = wait};
	if (config_read(options->config, config, note_mistake, &first) != 0)
		return false;
	*ret_member = config_find_member(config, options->id);
	if (*ret_member == NULL)
		wait_note(wait, "config", "%s has no section [member %llu]", options->config,
			  (unsigned long long)options->id);
	return *ret_member != NULL;
}

static int check_file_size_limit(const struct config *config)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_FSIZE, &limit) != 0 || limit.rlim_cur >= config->segment_size)
		return EXIT_CODE_OK;
	service_log(
		2, "start-failed",
		"the limit for the size of files is %llu KiB, but a file of the log has %u KiB, and a snapshot is as "
		"large as all data. Raise the limit: ulimit -f, LimitFSIZE= in a unit, or the ulimits of a container",
		(unsigned long long)limit.rlim_cur / 1024u, config->segment_size / 1024u);
	return EXIT_CODE_CONFIG;
}

static int run_member(const struct options *options, struct config *config, const struct config_member *member)
{
	struct wait wait = {0};
	if (check_file_size_limit(config) != EXIT_CODE_OK)
		return EXIT_CODE_CONFIG;
	for (;;) {
		wait_begin_attempt(&wait);
		int code = server_run(config, member, options->config, &wait);
		if (code != EXIT_CODE_AGAIN)
			return code;
		do {
			if (!wait_for_next_attempt(&wait))
				return EXIT_CODE_OK;
		} while (!read_config_again(options, config, &wait, &member));
	}
}

int main(int argc, char **argv)
{
	struct options options = {0};
	const struct config_member *member = NULL;
	int code = parse_options(argc, argv, &options);
	if (code >= 0)
		return code;
	if (options.release != 0)
		return config_check_release(options.config, (unsigned)options.release, print_setting, NULL) == 0
			       ? EXIT_CODE_OK
			       : EXIT_CODE_CONFIG;
	service_init("raftd", options.id, CONFIG_LOG_INFO);
	heap_begin();
	(void)signal(SIGPIPE, SIG_IGN); /* cannot fail for these signals */
	(void)signal(SIGXFSZ, SIG_IGN); /* the write fails instead, and is reported */
	(void)signal(SIGHUP, SIG_IGN);	/* until there is something to reload */
	struct config *config = calloc(1, sizeof *config);
	if (config == NULL)
		return EXIT_CODE_IO;
	code = read_config(&options, config, &member);
	if (code == EXIT_CODE_OK && options.check_config)
		printf("%s: ok, %u members\n", options.config, config->n_members);
	else if (code == EXIT_CODE_OK)
		code = run_member(&options, config, member);
	free(config);
	return code;
}
