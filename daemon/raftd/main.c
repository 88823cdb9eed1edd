/*
 * The main file of raftd, which runs one member of the cluster. It handles options, the event loop, signals and the orderly shutdown.
 * Only this file knows all parts of raftd.
 */
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/config/release.h"
#include "common/transport/member_keys.h"
#include "daemon/raftd/operations/handover.h"
#include "daemon/raftd/operations/members_file.h"
#include "daemon/raftd/operations/monitor.h"
#include "daemon/raftd/requests/requests.h"
#include "daemon/replicator/for_raftd.h"

#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <syslog.h>
#include <unistd.h>

enum exit_code {
	EXIT_CODE_OK = 0,
	EXIT_CODE_USAGE = 64,
	EXIT_CODE_DAMAGED = 65,
	EXIT_CODE_REMOVED = 69,
	EXIT_CODE_IO = 74,
	EXIT_CODE_CLUSTER = 76,
	EXIT_CODE_CONFIG = 78,
	EXIT_CODE_AGAIN = -1, /* internal, never an exit status: the start failed and is retried */
};

struct options {
	const char *config;
	uint64_t id;
	bool check_config;
	const char *release; /* This is the argument of --check-release, or NULL without that option. */
};

enum server_event { ON_TERM, ON_INT, ON_HUP, ON_WATCHDOG, ON_REPLICATOR, ON_CLIENTS, ON_TURN, ON_STOP, N_EVENTS };

/* Each part may use only the parts listed before it. */
struct server {
	struct member member;
	struct manager manager;
	struct limit limit;
	struct cache_space cache_space;
	struct clients clients;
	struct access access;
	struct writes writes;
	struct reads reads;
	struct machine machine;
	struct reload reload;
	struct members_file members_file;
	struct health health;
	struct member_monitor monitor;
	struct admin admin;
	struct callers callers;
	struct requests requests;

	struct event_base *base;
	struct event *events[N_EVENTS];
	bool clients_ready; /* the clients' transport may have frames to receive */
	uint64_t led_term;  /* the term in which the member was told to stop */
	int exit_code;
};

/* The loop -------------------------------------------------------------------------------------------- */

static void server_arm(struct server *server, enum server_event event, uint64_t wait_us)
{
	struct timeval wait = {.tv_sec = (time_t)(wait_us / 1000000u), .tv_usec = (suseconds_t)(wait_us % 1000000u)};
	(void)event_add(server->events[event], &wait); /* fails only without memory for a few timers */
}

static void server_stop_now(struct server *server, int exit_code)
{
	server->exit_code = exit_code;
	event_base_loopbreak(server->base);
}

/* Logs a fatal error of the replicator and stops the loop. A damaged log gets an exit code that systemd restarts, because the next start
 * repairs the log. Diverged state gets a code that systemd does not restart. */
static void server_stop_for(struct server *server, int why)
{
	int exit_code = EXIT_CODE_IO;
	switch (why) {
	case REPLICATOR_E_REMOVED:
		service_log(LOG_WARNING, "removed",
			    "stopped: this member was removed from the cluster. Disable its unit. To use the host again, see "
			    "\"Add a host with a token\" in raft-kv-installation(7)");
		exit_code = EXIT_CODE_REMOVED;
		break;
	case REPLICATOR_E_DIVERGED:
		service_log(
			LOG_CRIT, "stopped",
			"stopped: the state of this member differs from that of the others. If they have a leader, run 'raftctl "
			"rejoin', so that it copies their data");
		exit_code = EXIT_CODE_DAMAGED;
		break;
	case REPLICATOR_E_LEVEL: /* the replicator has already logged the required level */
		service_log(LOG_CRIT, "stopped", "stopped: the cluster needs a newer version of raftd");
		exit_code = EXIT_CODE_CONFIG;
		break;
	case REPLICATOR_E_DAMAGED:
		service_log(LOG_CRIT, "stopped",
			    "stopped: the log is corrupt. The next start repairs it from the other members");
		break;
	case -ENOSPC:
		service_log(LOG_CRIT, "disk-failed",
			    "stopped: the disk is full, and its file system needs free space to overwrite a file. Free some space, and "
			    "this member will start by itself");
		break;
	case -EFBIG:
		service_log(LOG_CRIT, "disk-failed",
			    "stopped: a file has reached the file size limit. Raise the limit with ulimit -f or LimitFSIZE=, because a "
			    "snapshot is as large as all data");
		break;
	default:
		service_log(LOG_CRIT, "disk-failed",
			    "stopped: the disk failed: %s. Check the disk, then start this member again. It uses only "
			    "data that it can read back",
			    strerror(-why));
		break;
	}
	server_stop_now(server, exit_code);
}

/* Returns the microseconds until a part needs the next turn. */
static uint64_t server_turn(struct server *server)
{
	struct member *member = &server->member;
	struct transport *transport = server->clients.transport;
	member->work = 0;
	member->effort_before = kv_store_effort(member->store);
	if (server->clients_ready)
		requests_receive(&server->requests);
	int r = replicator_process(member->replicator);
	if (r != 0) {
		server_stop_for(server, r);
		return NO_TIMER;
	}
	member_refresh(member);
	if (member->status.leader != 0)
		(void)member_has_data(member); /* This fixes its goal early, so that a busy member does not reject the first read. */
	limit_check_store(&server->limit);
	if (server->limit.lacks_memory) {
		server_stop_now(server, EXIT_CODE_CONFIG); /* a restart would end in the same way */
		return NO_TIMER;
	}
	reload_tick(&server->reload);
	members_file_tick(&server->members_file);
	backup_record_tick(&server->health.backups);
	access_tend(&server->access);
	uint64_t wait_us = manager_tick(&server->manager);
	wait_us = min_u64(wait_us, cache_space_tick(&server->cache_space));
	wait_us = min_u64(wait_us, writes_tick(&server->writes));
	reads_tick(&server->reads);
	wait_us = min_u64(wait_us, writes_remove_overdue(&server->writes));
	wait_us = min_u64(wait_us, clients_tend(&server->clients));
	wait_us = min_u64(wait_us, reads_wait_us(&server->reads));
	wait_us = min_u64(wait_us, limit_tick(&server->limit));
	if (member->transfers_leadership && handover_is_over(&member->status, server->led_term)) {
		member->transfers_leadership = false;
		server_arm(server, ON_STOP, HANDOVER_LINGER_US);
	}
	server->clients_ready = transport->ops->pending(transport);
	return server->clients_ready ? 0 : wait_us;
}

/* Runs one turn, and schedules the next with a timer even if it is due at once. libevent runs active events before it polls, so with
 * event_active busy clients would starve signals and the watchdog. */
static void server_work(struct server *server)
{
	uint64_t began_us = clock_us(CLOCK_MONOTONIC);
	uint64_t wait_us = server_turn(server);
	health_record_iteration(&server->health, began_us);
	if (wait_us != NO_TIMER)
		server_arm(server, ON_TURN, wait_us);
}

static void on_turn(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	server_work(arg);
}

/* Schedules a turn instead of running it, so that one turn serves all descriptors that are readable. */
static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct server *server = arg;
	server->clients_ready |= fd == event_get_fd(server->events[ON_CLIENTS]);
	event_active(server->events[ON_TURN], what, 0);
}

static void on_terminate(evutil_socket_t fd, short what, void *arg)
{
	struct server *server = arg;
	struct member *member = &server->member;
	struct service_fields fields = member_log_fields(member);
	service_log_fields(LOG_NOTICE, "stopping", &fields, "stopping on %s", strsignal((int)fd));
	service_notify_stopping();
	bool transfers_leadership = member->status.role == RAFT_LEADER && !member->transfers_leadership && member_count(member) > 1 &&
			  replicator_transfer(member->replicator, 0) == 0;
	member->transfers_leadership |= transfers_leadership;
	server->led_term = member->status.term;
	if (transfers_leadership)
		event_active(server->events[ON_TURN], what, 0);
	/* Give up the leadership transfer after two election timeouts. */
	server_arm(server, ON_STOP, transfers_leadership ? (uint64_t)member->config->election_timeout_max_ms * 2000u : 0);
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
	manager_feed_watchdog(&((struct server *)arg)->manager);
}

static void on_reload(evutil_socket_t fd, short what, void *arg)
{
	char text[RELOAD_TEXT_SIZE];
	(void)fd;
	(void)what;
	(void)reload_now(&((struct server *)arg)->reload, text); /* reload_now has already logged the text */
}

/* Life ------------------------------------------------------------------------------------------------ */

static int server_add_events(struct server *server)
{
	struct transport *transport = server->clients.transport;
	const struct {
		evutil_socket_t fd;
		short what;
		event_callback_fn callback;
		int priority; /* 0 comes first */
	} events[N_EVENTS] = {
		[ON_TERM] = {SIGTERM, EV_SIGNAL | EV_PERSIST, on_terminate, 0},
		[ON_INT] = {SIGINT, EV_SIGNAL | EV_PERSIST, on_terminate, 0},
		[ON_HUP] = {SIGHUP, EV_SIGNAL | EV_PERSIST, on_reload, 0},
		[ON_WATCHDOG] = {-1, EV_PERSIST, on_watchdog, 0},
		[ON_REPLICATOR] = {replicator_fd(server->member.replicator), EV_READ | EV_PERSIST, on_readable, 1},
		[ON_CLIENTS] = {transport->ops->fd(transport), EV_READ | EV_PERSIST, on_readable, 1},
		[ON_TURN] = {-1, 0, on_turn, 1},
		[ON_STOP] = {-1, 0, on_stop, 1},
	};
	for (unsigned k = 0; k < N_EVENTS; k++) {
		server->events[k] = event_new(server->base, events[k].fd, events[k].what, events[k].callback, server);
		if (server->events[k] == NULL || event_priority_set(server->events[k], events[k].priority) < 0)
			return -ENOMEM;
		if (events[k].fd >= 0 && event_add(server->events[k], NULL) < 0)
			return -errno;
	}
	if (service_watchdog_interval_us() > 0)
		server_arm(server, ON_WATCHDOG, service_watchdog_interval_us());
	return 0;
}

/* Initialises the parts and gives each pointers to the parts that it uses. Returns false if out of memory. */
static bool server_join_parts(struct server *server)
{
	struct member *member = &server->member;
	struct limit *limit = &server->limit;
	struct clients *clients = &server->clients;
	struct access *access = &server->access;
	struct writes *writes = &server->writes;
	struct reads *reads = &server->reads;
	server->manager.member = member;
	limit_init(limit, member, &writes->limits.applications.caches);
	server->cache_space = (struct cache_space){.member = member, .limit = limit};
	members_file_init(&server->members_file, member);
	clients_init(clients, member, limit->fast_bytes);
	*access = (struct access){.member = member, .clients = clients};
	reads_init(reads, member, clients, writes);
	server->machine =
		(struct machine){.member = member, .limit = limit, .cache_space = &server->cache_space, .writes = writes, .reads = reads};
	server->reload = (struct reload){.member = member,
					 .access = access,
					 .limit = limit,
					 .applications = &writes->limits.applications,
					 .manager = &server->manager,
					 .could_start = true};
	server->health = (struct health){.member = member,
					 .clients = clients,
					 .access = access,
					 .limit = limit,
					 .writes = writes,
					 .reads = reads,
					 .machine = &server->machine,
					 .reload = &server->reload};
	server->admin = (struct admin){.member = member,
				       .access = access,
				       .pins = &limit->pins,
				       .applications = &writes->limits.applications,
				       .reload = &server->reload,
				       .health = &server->health};
	callers_init(&server->callers);
	server->requests = (struct requests){.member = member,
					     .callers = &server->callers,
					     .clients = clients,
					     .access = access,
					     .writes = writes,
					     .reads = reads,
					     .admin = &server->admin};
	config_watch_begin(&server->reload.file, member->config_path);
	health_begin_event_log(&server->health);
	return writes_init(writes, member, limit, &server->cache_space);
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

/* Logs why the start failed, and returns the exit code. */
static int fail_start(struct wait *wait, const char *event, int result, char *message)
{
	char *rest = NULL;
	if (wait_may_help(result)) {
		wait_report(wait, event, "%s", message);
		return EXIT_CODE_AGAIN;
	}
	for (char *line = strtok_r(message, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
		service_log(LOG_CRIT, "start-failed", "%s", line);
	return exit_code_from_result(result);
}

/* Opens all parts, and returns an exit code. Cheap steps come first, because all steps are repeated if one fails. */
static int server_open(struct server *server, struct wait *wait)
{
	static const int n_priorities = 2;
	struct member *member = &server->member;
	char message[REPLICATOR_MESSAGE_MAX] = "";
	member->store = kv_store_new();
	server->base = event_base_new();
	if (!server_join_parts(server) || member->store == NULL || server->base == NULL ||
	    event_base_priority_init(server->base, n_priorities) != 0) {
		wait_report(wait, "no-memory", "out of memory");
		return EXIT_CODE_AGAIN;
	}
	int r = access_check_endpoints(&server->access, message);
	/* time spent in a slow resolver must not lengthen the pause before the next attempt */
	wait->attempt_us = clock_us(CLOCK_MONOTONIC);
	if (r != 0)
		return fail_start(wait, "bind-failed", r, message);
	server->manager.is_loopback_only = server->access.loopback_host[0] != '\0';
	r = replica_new_for_raftd(member->own->id, member->config_path, &machine_functions, &server->machine,
				  &member->replicator, message);
	if (server->limit.lacks_memory)
		return EXIT_CODE_CONFIG;
	if (r != 0)
		return fail_start(wait, "start-failed", r, message);
	replica_set_lag_source(member->replicator, machine_lag_ms);
	replica_set_level_guard(member->replicator, machine_holds_level);
	member_refresh(member);
	backup_record_open(&server->health.backups, member);
	/* clients derive the cluster's id from its name */
	raft_assert(member->status.cluster == kv_cluster_id(member->config->cluster_name));
	r = access_open(&server->access, message);
	if (r != 0)
		return fail_start(wait, "bind-failed", r, message);
	/* The metrics come last, so that they cannot take a port of this member. */
	if (monitor_open(&server->monitor, &server->health, server->base) != 0 || server_add_events(server) != 0)
		return EXIT_CODE_AGAIN;
	return EXIT_CODE_OK;
}

static void server_close(struct server *server)
{
	for (unsigned k = 0; k < N_EVENTS; k++)
		if (server->events[k] != NULL)
			event_free(server->events[k]);
	monitor_close(&server->monitor);
	members_file_fini(&server->members_file);
	backup_record_close(&server->health.backups);
	replicator_free(server->member.replicator);
	reads_fini(&server->reads);
	writes_fini(&server->writes);
	clients_fini(&server->clients);
	access_fini(&server->access);
	if (server->base != NULL)
		event_base_free(server->base);
	limit_fini(&server->limit);
	kv_store_free(server->member.store);
	service_set_observer(NULL, NULL);
}

static void server_loop(struct server *server, struct wait *wait)
{
	const struct member *member = &server->member;
	struct service_fields fields = member_log_fields(member);
	wait_end(wait);
	access_warn(&server->access);
	service_log_fields(LOG_NOTICE, "ready", &fields, "member %llu of cluster %s is ready",
			   (unsigned long long)member->own->id, member->config->cluster_name);
	service_notify_ready();
	server_work(server);
	/* libevent ignores a loopbreak that came before the loop started, so check for a failed first turn. Only a loopbreak ends the
	 * loop, because the signal events are always pending. */
	if (server->exit_code == EXIT_CODE_OK)
		(void)event_base_dispatch(server->base);
}

static int server_run(struct config *config, const struct config_member *own, const char *config_path,
		      struct wait *wait)
{
	struct server *server = calloc(1, sizeof *server);
	if (server == NULL)
		return EXIT_CODE_IO;
	server->member = (struct member){
		.config = config, .config_path = config_path, .own = own, .started_ms = clock_ms(CLOCK_MONOTONIC)};
	server->exit_code = server_open(server, wait);
	if (server->exit_code == EXIT_CODE_OK)
		server_loop(server, wait);
	int exit_code = server->exit_code;
	server_close(server);
	free(server);
	return exit_code;
}

/* Command line ---------------------------------------------------------------------------------------- */

static void print_usage(FILE *out)
{
	fputs("usage: raftd --config FILE --id N\n"
	      "       raftd --config FILE [--id N] --check-config\n"
	      "       raftd --config FILE --check-release VERSION\n"
	      "Runs one member of a raft-kv cluster; see raftd(8).\n"
	      "  --config FILE         Names the cluster's configuration file; see raft.conf(5).\n"
	      "  --id N                Names the member to run.\n"
	      "  --check-config        Reports every error in the configuration, and exits.\n"
	      "  --check-release VERSION\n"
	      "                        Reports the settings that an earlier release rejects, and exits.\n"
	      "  --help, --version\n",
	      out);
}

/* Returns -1 if the program should continue, otherwise its exit code. */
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
				fprintf(stderr, "raftd: --id %s: a member's id must be a positive integer\n", optarg);
				return EXIT_CODE_USAGE;
			}
			break;
		case 'k':
			options->check_config = true;
			break;
		case 'r':
			if (config_release_level(optarg) == 0) {
				fprintf(stderr, "raftd: --check-release %s: expected a version such as 1.1\n", optarg);
				return EXIT_CODE_USAGE;
			}
			options->release = optarg;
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
	    (options->id == 0 && !options->check_config && options->release == NULL)) {
		print_usage(stderr);
		return EXIT_CODE_USAGE;
	}
	return -1;
}

static void print_mistake(void *arg, const char *line)
{
	(void)arg;
	service_log(LOG_ERR, "config", "%s", line);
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
		service_log(LOG_ERR, "config", "%s has no section [member %llu]", options->config,
			    (unsigned long long)options->id);
		return EXIT_CODE_CONFIG;
	}
	char message[CONFIG_MESSAGE_SIZE];
	if (options->check_config && options->id != 0 && !member_keys_check_ports(config, options->id, false, message)) {
		service_log(LOG_ERR, "config", "%s", message);
		return EXIT_CODE_CONFIG;
	}
	if (config->has_implied_timeout)
		service_log(LOG_WARNING, "short-timeouts",
			    "%s sets only some of heartbeat_ms, election_timeout_min_ms and election_timeout_max_ms, which shortens the "
			    "election timeout to between %u and %u ms; set all three, or none",
			    options->config, config->election_timeout_min_ms, config->election_timeout_max_ms);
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
		wait_report(first->wait, "config", "%s", line);
	first->noted = true;
}

/* Reads raft.conf again between start attempts. A mistake is not fatal here, because an operator may be in the middle of editing the
 * file. */
static bool read_config_again(const struct options *options, struct config *config, struct wait *wait,
			      const struct config_member **ret_member)
{
	struct first_mistake first = {.wait = wait};
	if (config_read(options->config, config, note_mistake, &first) != 0)
		return false;
	*ret_member = config_find_member(config, options->id);
	if (*ret_member == NULL)
		wait_report(wait, "config", "%s has no section [member %llu]", options->config,
			  (unsigned long long)options->id);
	return *ret_member != NULL;
}

static int check_file_size_limit(const struct config *config)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_FSIZE, &limit) != 0 || limit.rlim_cur >= config->segment_size)
		return EXIT_CODE_OK;
	service_log(
		LOG_CRIT, "start-failed",
		"the file size limit is %llu KiB, but a log segment has %u KiB, and a snapshot is as large as all data. Raise the "
		"limit with ulimit -f, with LimitFSIZE= in the unit, or in the container's ulimits",
		(unsigned long long)limit.rlim_cur / 1024u, config->segment_size / 1024u);
	return EXIT_CODE_CONFIG;
}

static int run_member(const struct options *options, struct config *config, const struct config_member *member)
{
	struct wait wait = {0};
	if (check_file_size_limit(config) != EXIT_CODE_OK)
		return EXIT_CODE_CONFIG;
	for (;;) {
		wait.attempt_us = clock_us(CLOCK_MONOTONIC);
		int code = server_run(config, member, options->config, &wait);
		if (code != EXIT_CODE_AGAIN)
			return code;
		do {
			if (!wait_for_next_attempt(&wait))
				return EXIT_CODE_OK;
		} while (!read_config_again(options, config, &wait, &member));
	}
}

/* Handles a stop while the event loop does not. The member serves nobody then, and its start may be interrupted at any point. */
static void exit_at_once(int number)
{
	(void)number;
	_exit(EXIT_CODE_OK);
}

int main(int argc, char **argv)
{
	struct options options = {0};
	const struct config_member *member = NULL;
	int code = parse_options(argc, argv, &options);
	if (code >= 0)
		return code;
	if (options.release != NULL)
		return config_check_release(options.config, options.release, print_setting, NULL) == 0
			       ? EXIT_CODE_OK
			       : EXIT_CODE_CONFIG;
	service_init("raftd", options.id, CONFIG_LOG_INFO);
	limit_prepare_heap();
	(void)signal(SIGPIPE, SIG_IGN); /* cannot fail for these signals */
	(void)signal(SIGXFSZ, SIG_IGN); /* the write fails instead, and is reported */
	(void)signal(SIGHUP, SIG_IGN);	/* ignored until the event loop can handle a reload */
	if (!options.check_config) {
		(void)signal(SIGTERM, exit_at_once);
		(void)signal(SIGINT, exit_at_once);
	}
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
