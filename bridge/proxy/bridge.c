/*
 * raft-bridge: clients on a Unix socket, the members behind it. This file has the options, the loop and the signals;
 * README.md says where the rest is.
 *
 * One thread, one loop. A turn: take what the descriptors have (lines from clients are parsed and submitted, answers of
 * members go to their requests), then let those go on that waited, then send to the members, then write to the clients.
 * While turns follow each other without a pause, a few of them send together (connections/gather.c).
 */
#include "bridge/proxy/applications/app_socket.h"
#include "bridge/proxy/connections/client.h"
#include "bridge/proxy/connections/port.h"
#include "bridge/proxy/sockets/diagnosis.h"
#include "bridge/proxy/sockets/tcp_listen.h"
#include "kv/client/links/membership.h"
#include "kv/client/links/member_connections.h"
#include "bridge/proxy/monitor.h"
#include "bridge/proxy/state_directory.h"
#include "common/base/minmax.h"
#include "common/config/config.h"
#include "common/config/watch.h"
#include "common/service/service.h"
#include "install_paths.inc"

#include <errno.h>
#include <event2/event.h>
#include <event2/event_struct.h>
#include <getopt.h>
#include <malloc.h>
#include <signal.h>
#include <sodium/core.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <syslog.h>
#include <unistd.h>

#define EXIT_USAGE 64
#define EXIT_IO 74
#define EXIT_CONFIG 78

#define DESCRIPTORS_RESERVED 128u /* for ZeroMQ, the loop, the journal */
#define STOP_MS_MAX 10000u
#define NAMES_MAX 1024u

struct bridge {
	struct config config;
	struct kv_membership configured_at_start; /* the members of the file that led this process to its cluster */
	const char *config_path;
	const char *socket_path; /* NULL: the one in the configuration */
	const char *app_socket_path; /* NULL: only systemd can provide the socket for applications */
	bool checks_config;
	bool reserves_ports;
	struct sockets sockets;
	struct event_base *base;
	struct client_credentials access; /* the keys for the members */
	struct member_connections *wires;
	struct pool pool;
	struct engine *engine;
	struct bridge_clients *clients;
	struct monitor *monitor;
	struct event timer, terminate, interrupt, reload, watchdog, frames; /* event_base_free removes them */
	uint64_t timer_ms;						    /* when the timer fires; UINT64_MAX: it is not set */
	struct config_watch file;
	bool has_frames; /* member_connections_receive is due */
	uint64_t now_ms;
	bool stopping;
	uint64_t stop_ms;      /* when to end in any case; UINT64_MAX while the bridge is not stopping */
	uint64_t hurry_ms;     /* when no connection may send more; UINT64_MAX before the stop, and after that time */
	uint64_t leader_shown; /* in the status line; 0: none */
};

/* Options ---------------------------------------------------------------------------------------------- */

static void print_usage(FILE *file)
{
	fputs("usage: raft-bridge --config FILE [--socket PATH] [--app-socket PATH]\n"
	      "       raft-bridge --check-config --config FILE\n"
	      "       raft-bridge --reserve-ports --config FILE\n"
	      "\n"
	      "The local proxy of raft-kv. It serves the line protocol and the Redis protocol; see raft-bridge(8).\n"
	      "\n"
	      "  -c, --config FILE   the configuration of the cluster, raft.conf(5)\n"
	      "  -s, --socket PATH   listen here instead of at [bridge] socket; under systemd the socket unit decides\n"
	      "      --app-socket PATH\n"
	      "                      without systemd, listen here for the applications of 'raftctl app'\n"
	      "      --check-config  report every error in the configuration, and exit\n"
	      "      --reserve-ports\n"
	      "                      let systemd keep other users from the TCP ports, and exit\n"
	      "  -h, --help          show these options\n"
	      "      --version       show the version\n",
	      file);
}

/* Returns -1 to go on, else the exit code. */
static int parse_options(int argc, char **argv, struct bridge *bridge)
{
	static const struct option longs[] = {
		{"config", required_argument, NULL, 'c'}, {"socket", required_argument, NULL, 's'},
		{"check-config", no_argument, NULL, 'k'}, {"help", no_argument, NULL, 'h'},
		{"version", no_argument, NULL, 'v'},	  {"app-socket", required_argument, NULL, 'a'},
		{"reserve-ports", no_argument, NULL, 'r'}, {NULL, 0, NULL, 0},
	};
	int c;
	while ((c = getopt_long(argc, argv, "c:s:h", longs, NULL)) != -1) {
		switch (c) {
		case 'c':
			bridge->config_path = optarg;
			break;
		case 's':
			bridge->socket_path = optarg;
			break;
		case 'a':
			bridge->app_socket_path = optarg;
			break;
		case 'k':
			bridge->checks_config = true;
			break;
		case 'r':
			bridge->reserves_ports = true;
			break;
		case 'h':
			print_usage(stdout);
			return 0;
		case 'v':
			puts("raft-bridge " RAFT_KV_VERSION);
			return 0;
		default:
			print_usage(stderr);
			return EXIT_USAGE;
		}
	}
	if (optind < argc) {
		fprintf(stderr, "raft-bridge: '%s' is not an option; try --help\n", argv[optind]);
		return EXIT_USAGE;
	}
	return -1;
}

static void report_mistake(void *arg, const char *line)
{
	(void)arg;
	service_log(LOG_ERR, "config", "%s", line);
}

static void print_mistake(void *arg, const char *line)
{
	(void)arg;
	fprintf(stderr, "%s\n", line);
}

/* Descriptors ------------------------------------------------------------------------------------------ */

/* As many descriptors as so many connections need, or fewer connections: returns how many. */
static uint32_t fit_descriptors(uint32_t connections_max)
{
	struct rlimit limit;
	uint64_t needed = (uint64_t)connections_max + DESCRIPTORS_RESERVED;
	if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur >= needed)
		return connections_max;
	limit.rlim_cur = limit.rlim_max < needed ? limit.rlim_max : needed;
	if (setrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur >= needed)
		return connections_max;
	uint64_t fits = limit.rlim_cur > 2 * DESCRIPTORS_RESERVED ? limit.rlim_cur - DESCRIPTORS_RESERVED
								  : DESCRIPTORS_RESERVED;
	service_log(LOG_WARNING, "descriptors",
		    "connections_max is %u, but LimitNOFILE= allows only %llu connections; using that limit",
		    connections_max, (unsigned long long)fits);
	return (uint32_t)fits;
}

/* Events ----------------------------------------------------------------------------------------------- */

static void on_note(void *arg, const struct engine_log_entry *note)
{
	const struct service_fields fields = {.term = note->term, .leader = note->leader, .peer = note->peer};
	(void)arg;
	if (note->lasting)
		service_log_lasting(note->level, note->event, &fields, "%s", note->text);
	else
		service_log_fields(note->level, note->event, &fields, "%s", note->text);
}

static void on_replied(void *arg, unsigned member, uint64_t id, const struct kv_answer_body *answer)
{
	struct bridge *bridge = arg;
	if (!app_socket_reply(bridge->sockets.apps, id, answer))
		monitor_reply(bridge->monitor, member, id, answer, bridge->now_ms);
}

static void on_chose_cluster(void *arg, const struct cluster_ids *ids)
{
	const struct bridge *bridge = arg;
	state_write_cluster(bridge->config.cluster_name, ids);
}

static void on_leased(void *arg, uint64_t lease)
{
	const struct bridge *bridge = arg;
	state_write_lease(bridge->config.cluster_name, lease);
}

/* The cluster's log says which keys its members serve with. False: that changes nothing. */
static bool take_cluster_keys(struct bridge *bridge, const struct kv_membership *membership)
{
	struct transport_keys *keys = &bridge->access.keys;
	size_t size = membership->n_cluster_keys * sizeof keys->cluster_keys[0];
	if (size == 0 || keys->n_cluster_keys == 0 ||
	    (keys->n_cluster_keys == membership->n_cluster_keys &&
	     memcmp(keys->cluster_keys, membership->cluster_keys, size) == 0))
		return false;
	keys->n_cluster_keys = membership->n_cluster_keys;
	memcpy(keys->cluster_keys, membership->cluster_keys, size);
	return true;
}

static void on_learned(void *arg, const struct kv_membership *membership)
{
	struct bridge *bridge = arg;
	state_write_members(bridge->config.cluster_name, membership, &bridge->configured_at_start);
	if (!take_cluster_keys(bridge, membership))
		return;
	member_connections_set_keys(bridge->wires);
	service_log(LOG_NOTICE, "keys-changed", "the cluster's public keys have changed; it has %u", membership->n_cluster_keys);
}

static void on_frames(evutil_socket_t fd, short what, void *arg)
{
	struct bridge *bridge = arg;
	(void)fd;
	(void)what;
	bridge->has_frames = true;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct bridge *bridge = arg;
	(void)fd;
	(void)what;
	bridge->timer_ms = UINT64_MAX; /* the turn that follows does what is due */
}

static void on_watchdog(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	(void)arg;
	service_watchdog_ping();
}

static void on_stop(evutil_socket_t signal_number, short what, void *arg)
{
	struct bridge *bridge = arg;
	(void)what;
	if (bridge->stopping) {
		bridge->stop_ms = 0; /* asked twice: at once */
		return;
	}
	uint64_t bound =
		bridge->config.request_timeout_ms < STOP_MS_MAX ? bridge->config.request_timeout_ms : STOP_MS_MAX;
	bridge->stop_ms = clock_now_ms() + bound + 500;
	bridge->hurry_ms = bridge->stop_ms - bound / 2;
	service_log(LOG_NOTICE, "stopping", "stopping on signal %d; finishing the pending requests of %u connections", (int)signal_number,
		    clients_count(bridge->clients));
	service_notify_stopping();
	service_notify_extend_us((bound + 1000) * 1000);
	bridge->stopping = true;
	clients_stop(bridge->clients);
}

/* Reloading ------------------------------------------------------------------------------------------- */

static bool starts_with(const char *name, const char *start)
{
	return strncmp(name, start, strlen(start)) == 0;
}

struct changes {
	char now[NAMES_MAX], later[NAMES_MAX]; /* names of keys that take effect, and of those that need a restart */
};

static void add_name(char text[NAMES_MAX], const char *name)
{
	size_t used = strlen(text);
	(void)snprintf(text + used, NAMES_MAX - used, "%s%s", used > 0 ? ", " : "", name); /* cut when too long */
}

/* Of the sections of members, only the endpoints for clients concern the bridge. */
static void note_difference(void *arg, const char *name)
{
	struct changes *changes = arg;
	if (config_reloads(CONFIG_BRIDGE, name))
		add_name(changes->now, name);
	else if (starts_with(name, "[bridge]") || starts_with(name, "[socket ") || starts_with(name, "[cluster]"))
		add_name(changes->later, name);
}

static void take_over(const char *path, struct config *config, const struct config *fresh)
{
	struct changes changes = {0};
	config_compare(config, fresh, note_difference, &changes);
	config_reload(CONFIG_BRIDGE, config, fresh);
	service_set_level((int)config->log_level);
	if (changes.now[0] != '\0')
		service_log(LOG_NOTICE, "reloaded", "%s: reloaded %s", path, changes.now);
	else if (changes.later[0] == '\0')
		service_log(LOG_NOTICE, "reloaded", "%s: nothing has changed%s", path,
			    fresh->redis_listen.port != 0 ? "; a new password for Redis clients needs a restart" : "");
	if (changes.later[0] != '\0')
		service_log(LOG_WARNING, "restart-needed", "%s: restart the bridge for these changes to take effect: %s", path,
			    changes.later);
}

/* Takes over what a running bridge can change, and names every other key that differs. A file with mistakes changes nothing. */
static void bridge_reload(const char *path, struct config *config)
{
	struct config *fresh = calloc(1, sizeof *fresh);
	service_notify_reloading();
	if (fresh != NULL && config_read(path, fresh, report_mistake, NULL) == 0)
		take_over(path, config, fresh);
	else
		service_log(LOG_ERR, "reload-failed", "%s has errors; the bridge keeps its current configuration", path);
	service_notify_ready();
	free(fresh);
}

/* Reads the keys for the members. Without them the bridge waits for a reload, and tells its clients. Keys that it has are kept when
 * others cannot be read. The cluster's keys are those that it learned, unless authorized_keys has changed since. */
static void read_keys(struct bridge *bridge)
{
	static const char *const names[] = {"bridge.key", NULL};
	struct client_credentials access;
	struct kv_membership remembered;
	char path[KEY_PATH_SIZE];
	bool ready = access_read(&access, bridge->config_path, &bridge->config, names);
	if (!ready)
		service_log(LOG_ERR, "key-missing", "cannot load the credential for connecting to the members: %s", access.why);
	if (ready || bridge->access.keys.n_cluster_keys == 0)
		bridge->access = access;
	if (key_path(bridge->config_path, "authorized_keys", path) != NULL && state_members_are_newer(path) &&
	    bridge->access.keys.n_cluster_keys > 0 && state_read_members(bridge->config.cluster_name, &remembered))
		(void)take_cluster_keys(bridge, &remembered); /* the caller tells the wires in any case */
}

static void read_again(struct bridge *bridge)
{
	struct kv_membership configured;
	config_watch_begin(&bridge->file, bridge->config_path);
	bridge_reload(bridge->config_path, &bridge->config);
	sockets_reload(bridge->clients);
	read_keys(bridge);
	member_connections_configure(bridge->wires);
	membership_from_config(&bridge->config, &configured);
	engine_configure(bridge->engine, &configured);
}

static void on_reload(evutil_socket_t signal_number, short what, void *arg)
{
	(void)signal_number;
	(void)what;
	read_again(arg);
}

/* Life ------------------------------------------------------------------------------------------------- */

static bool add_event(struct bridge *bridge, struct event *event, evutil_socket_t fd, short what,
		      event_callback_fn callback, const struct timeval *interval)
{
	return event_assign(event, bridge->base, fd, (short)(what | EV_PERSIST), callback, bridge) == 0 &&
	       event_add(event, interval) == 0;
}

static bool add_events(struct bridge *bridge)
{
	uint64_t watchdog_us = service_watchdog_interval_us();
	struct timeval interval = {.tv_sec = (time_t)(watchdog_us / 1000000),
				   .tv_usec = (suseconds_t)(watchdog_us % 1000000)};
	return event_assign(&bridge->timer, bridge->base, -1, 0, on_timer, bridge) == 0 &&
	       add_event(bridge, &bridge->frames, member_connections_fd(bridge->wires), EV_READ, on_frames, NULL) &&
	       add_event(bridge, &bridge->terminate, SIGTERM, EV_SIGNAL, on_stop, NULL) &&
	       add_event(bridge, &bridge->interrupt, SIGINT, EV_SIGNAL, on_stop, NULL) &&
	       add_event(bridge, &bridge->reload, SIGHUP, EV_SIGNAL, on_reload, NULL) &&
	       (watchdog_us == 0 || add_event(bridge, &bridge->watchdog, -1, 0, on_watchdog, &interval));
}

/* The first follower starts an election shortly after the shortest timeout, so the bridge looks for another leader then. */
static uint32_t silence_ms(const struct config *config)
{
	uint32_t soon_ms = config->election_timeout_min_ms + 250;
	return soon_ms < config->election_timeout_max_ms ? soon_ms : config->election_timeout_max_ms;
}

static int start_engine(struct bridge *bridge, uint64_t nonce)
{
	const struct config *config = &bridge->config;
	struct kv_membership configured, remembered;
	const struct member_connections_options wires = {.config = config, .access = &bridge->access, .control = true, .log = on_note};
	struct engine_options engine = {.events = {.log = on_note,
						   .learned = on_learned,
						   .leased = on_leased,
						   .chose_cluster = on_chose_cluster,
						   .replied = on_replied,
						   .arg = bridge},
					.streams = clients_stream_events,
					.pool = &bridge->pool,
					.cluster = kv_cluster_id(config->cluster_name),
					.configured = &configured,
					.cluster_ids = state_read_cluster(config->cluster_name),
					.former_lease = state_read_lease(config->cluster_name),
					.nonce = nonce,
					.timeout_ms = config->request_timeout_ms,
					.silence_ms = silence_ms(config)};
	membership_from_config(config, &configured);
	bridge->configured_at_start = configured;
	if (!state_members_are_outdated(config->cluster_name, &configured) && state_read_members(config->cluster_name, &remembered))
		engine.remembered = &remembered;
	read_keys(bridge);
	int r = member_connections_new(&wires, &bridge->wires);
	if (r < 0)
		return r;
	engine.links = member_connections_links(bridge->wires);
	return engine_new(&engine, &bridge->engine);
}

static int bridge_start(struct bridge *bridge)
{
	const char *socket_path = bridge->socket_path != NULL ? bridge->socket_path : bridge->config.bridge_socket;
	uint64_t random[2];
	if (getrandom(random, sizeof random, 0) != sizeof random)
		return -EIO;
	int r = sockets_open(&bridge->sockets, &bridge->config, socket_path, bridge->app_socket_path, bridge->config_path);
	if (r < 0)
		return r;
	uint32_t connections_max = fit_descriptors(bridge->config.connections_max);
	bridge->base = event_base_new();
	r = bridge->base == NULL ? -ENOMEM : start_engine(bridge, random[0]);
	if (r < 0)
		return r;
	struct clients_options clients = {.base = bridge->base,
					  .config = &bridge->config,
					  .pool = &bridge->pool,
					  .engine = bridge->engine,
					  .sockets = &bridge->sockets,
					  .redis_password = bridge->sockets.redis_password,
					  .applications = app_socket_lookups,
					  .diagnose = diagnosis_write_reply,
					  .connections_max = connections_max,
					  .work_budget = CLIENTS_WORK_BUDGET,
					  .random = random[1]};
	r = clients_new(&clients, &bridge->clients);
	if (r < 0)
		return r;
	struct monitor_sources sources = {.base = bridge->base,
					  .sockets = &bridge->sockets,
					  .config = &bridge->config,
					  .clients = bridge->clients,
					  .engine = bridge->engine,
					  .pool = &bridge->pool,
					  .stopping = &bridge->stopping};
	bridge->monitor = monitor_new(&sources);
	bridge->sockets.apps = app_socket_new(bridge->clients);
	if (bridge->monitor == NULL || bridge->sockets.apps == NULL)
		return -ENOMEM;
	return sockets_serve(bridge->clients, app_socket_accept) && add_events(bridge) ? 0 : -ENOMEM;
}

static void bridge_fini(struct bridge *bridge)
{
	monitor_free(bridge->monitor);
	clients_free(bridge->clients);
	engine_free(bridge->engine);
	if (bridge->base != NULL)
		event_base_free(bridge->base);
	member_connections_free(bridge->wires);
	pool_fini(&bridge->pool);
	sockets_close(&bridge->sockets);
	app_socket_free(bridge->sockets.apps);
}

/* The loop --------------------------------------------------------------------------------------------- */

static void set_timer(struct bridge *bridge, uint64_t due)
{
	/* A timer that fires early does no harm, and most deadlines only move away. */
	if (due >= bridge->timer_ms)
		return;
	uint64_t wait_ms = due > bridge->now_ms ? due - bridge->now_ms : 0;
	struct timeval wait = {.tv_sec = (time_t)(wait_ms / 1000), .tv_usec = (suseconds_t)(wait_ms % 1000 * 1000)};
	if (event_add(&bridge->timer, &wait) == 0)
		bridge->timer_ms = due;
}

static void show_leader(struct bridge *bridge)
{
	uint64_t leader = engine_leader_id(bridge->engine);
	if (leader == bridge->leader_shown)
		return;
	bridge->leader_shown = leader;
	if (leader != 0)
		service_notify_status("member %llu is the leader", (unsigned long long)leader);
	else
		service_notify_status("no leader can be reached");
}

/* All members may have new addresses. The members themselves cannot tell then, and the file can. */
static void watch_file(struct bridge *bridge)
{
	if (engine_leader_id(bridge->engine) == 0 &&
	    config_watch_changed(&bridge->file, bridge->config_path, bridge->now_ms))
		read_again(bridge);
}

/* Returns true when there is more to do at once. */
static bool bridge_turn(struct bridge *bridge)
{
	uint64_t begin = monitor_begin_turn(bridge->monitor);
	bridge->now_ms = clock_now_ms();
	uint32_t work_max = clients_work(bridge->clients) + CLIENTS_WORK_BUDGET;
	for (unsigned n = 0;
	     bridge->has_frames && n < MEMBER_CONNECTIONS_EVENTS_MAX && clients_work(bridge->clients) < work_max; n++)
		bridge->has_frames = member_connections_receive(bridge->wires, bridge->engine, bridge->now_ms);
	if (bridge->now_ms >= bridge->hurry_ms) {
		bridge->hurry_ms = UINT64_MAX;
		clients_stop_reading(bridge->clients);
	}
	set_timer(bridge, app_socket_tick(bridge->sockets.apps, bridge->now_ms));
	clients_resume(bridge->clients, bridge->now_ms);
	engine_tick(bridge->engine, bridge->now_ms);
	clients_flush(bridge->clients);
	show_leader(bridge);
	watch_file(bridge);
	uint64_t monitor_ms = monitor_end_turn(bridge->monitor, begin, bridge->now_ms);
	uint64_t due_ms = engine_due_ms(bridge->engine, bridge->now_ms);
	set_timer(bridge, min_u64(min_u64(due_ms, monitor_ms), min_u64(bridge->hurry_ms, bridge->stop_ms)));
	bridge->has_frames = member_connections_pending(bridge->wires);
	return clients_pending(bridge->clients) || bridge->has_frames || due_ms <= bridge->now_ms;
}

static int bridge_run(struct bridge *bridge)
{
	bool pending = bridge_turn(bridge);
	while (!bridge->stopping || (bridge->now_ms < bridge->stop_ms && clients_count(bridge->clients) > 0)) {
		if (event_base_loop(bridge->base, EVLOOP_ONCE | (pending ? EVLOOP_NONBLOCK : 0)) < 0) {
			service_log(LOG_ERR, "loop-failed", "the event loop failed: %s", strerror(errno));
			return EXIT_IO;
		}
		pending = bridge_turn(bridge);
	}
	if (clients_count(bridge->clients) > 0)
		service_log(LOG_WARNING, "connections-cut", "stopped, and closed %u connections that were still waiting for replies",
			    clients_count(bridge->clients));
	return 0;
}

/* Memory that frames and answers leave behind is kept for the next ones, so that it need not be mapped and cleared each time. */
static void keep_memory(void)
{
	(void)mallopt(M_MMAP_THRESHOLD, 2 * 1024 * 1024); /* fails only for values out of range */
	(void)mallopt(M_TRIM_THRESHOLD, 4 * 1024 * 1024);
	/* By default glibc defers the merging of small free blocks. One later call could then merge a million blocks in one turn. */
	(void)mallopt(M_MXFAST, 0);
}

int main(int argc, char **argv)
{
	static struct bridge bridge;
	bridge.config_path = INSTALL_CONFIG_PATH;
	bridge.timer_ms = bridge.hurry_ms = bridge.stop_ms = UINT64_MAX;
	int r = parse_options(argc, argv, &bridge);
	if (r >= 0)
		return r;
	if (bridge.checks_config || bridge.reserves_ports) {
		r = config_read(bridge.config_path, &bridge.config, print_mistake, NULL) == 0 ? 0 : EXIT_CONFIG;
		if (r == 0 && bridge.reserves_ports)
			tcp_listen_reserve(&bridge.config);
		return r;
	}
	service_init("raft-bridge", 0, CONFIG_LOG_INFO);
	config_watch_begin(&bridge.file, bridge.config_path);
	if (config_read(bridge.config_path, &bridge.config, report_mistake, NULL) != 0)
		return EXIT_CONFIG;
	service_set_level((int)bridge.config.log_level);
	if (sodium_init() < 0) {
		service_log(LOG_CRIT, "start-failed", "cannot initialise libsodium");
		return EXIT_IO;
	}
	keep_memory();
	signal(SIGPIPE, SIG_IGN);
	signal(SIGHUP, SIG_IGN); /* until there is something to reload */
	r = bridge_start(&bridge);
	if (r == 0) {
		const char *path = bridge.sockets.listeners[0].path;
		service_log(LOG_NOTICE, "started", "serving clients at %s; %u members configured",
			    path != NULL ? path : "the socket passed by systemd", bridge.config.n_members);
		service_notify_ready();
		r = bridge_run(&bridge);
	} else {
		service_log(LOG_ERR, "start-failed", "cannot start: %s", strerror(-r));
		r = EXIT_IO;
	}
	bridge_fini(&bridge);
	return r;
}
