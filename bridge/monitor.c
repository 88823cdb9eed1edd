/* See monitor.h. daemon/metrics/README.md lists the names; a test compares the two. */
#include "bridge/monitor.h"

#include "bridge/clock.h"
#include "bridge/engine/stats.h"
#include "bridge/overview.h"
#include "daemon/base/clock.h"
#include "daemon/config/config.h"
#include "daemon/metrics/endpoint.h"
#include "daemon/metrics/process.h"
#include "daemon/service/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SOCKET_MODE 0660u

/* Without requests the bridge does not hear that the leader has lost its majority, and readiness checks would not show it. */
#define ASK_MS 2000u

struct monitor {
	struct monitor_sources sources;
	struct metrics_endpoint *endpoint;
	struct metrics_histogram turns;
	uint64_t turn_us_max;
	uint64_t started_us;
	struct event *retry; /* of opening the endpoint, which may have failed */
	bool failed;
	bool stopping;
	uint64_t asks_ms; /* when the leader is asked next whether it still leads */
	struct overview overview;
};

enum family {
	BUILD_INFO,
	HAS_LEADER,
	LEADER,
	MEMBER_UP,
	MEMBER_SILENT,
	CONNECTIONS,
	CONNECTIONS_MAX,
	SOCKET_CONNECTIONS,
	SOCKET_REQUESTS,
	PROTOCOL_CONNECTIONS,
	ACCEPTED,
	SHED,
	REDIS_COMMANDS,
	REDIS_ERRORS,
	HOLDS,
	HOLDS_LIMIT,
	HOLDS_LOST,
	REQUESTS,
	FAILURES,
	FRAMES,
	RESTARTS,
	REGISTERED,
	QUEUE_ITEMS,
	QUEUE_ITEMS_MAX,
	QUEUE_BYTES,
	QUEUE_BYTES_MAX,
	WATCHES,
	WATCHES_LIMIT,
	WATCHES_BEHIND,
	WATCHES_COMPACTED,
	CHANGES,
	REACH_ENTRIES,
	REACH_SECONDS,
	POOL_BYTES,
	TURN_SECONDS,
	TURN_MAX,
	JOURNAL_LINES,
	JOURNAL_SUPPRESSED,
	JOURNAL_DROPPED,
	JOURNAL_MAX,
	N_FAMILIES
};

static const struct metrics_family families[N_FAMILIES] = {
	[BUILD_INFO] = {"raftkv_bridge_build_info", METRICS_GAUGE,
			"Always 1. The label is the version of the program."},
	[HAS_LEADER] = {"raftkv_bridge_has_leader", METRICS_GAUGE,
			"1 while the bridge knows a leader that it can send to."},
	[LEADER] = {"raftkv_bridge_leader", METRICS_GAUGE, "Id of the last known leader; 0: none."},
	[MEMBER_UP] = {"raftkv_bridge_member_connected", METRICS_GAUGE,
		       "1 while the bridge is connected to the member."},
	[MEMBER_SILENT] = {"raftkv_bridge_member_silent", METRICS_GAUGE,
			   "1 while the member has not answered a request for an election timeout."},
	[CONNECTIONS] = {"raftkv_bridge_connections", METRICS_GAUGE, "Connections of clients."},
	[CONNECTIONS_MAX] = {"raftkv_bridge_connections_limit", METRICS_GAUGE,
			     "Limit of raftkv_bridge_connections. Further connections are refused."},
	[SOCKET_CONNECTIONS] = {"raftkv_bridge_socket_connections", METRICS_GAUGE,
				"Connections of clients to each socket that raft.conf has a section for."},
	[SOCKET_REQUESTS] = {"raftkv_bridge_socket_requests_total", METRICS_COUNTER,
			     "Requests for the cluster at each socket that raft.conf has a section for."},
	[ACCEPTED] = {"raftkv_bridge_accepted_connections_total", METRICS_COUNTER, "Connections accepted."},
	[PROTOCOL_CONNECTIONS] = {"raftkv_bridge_protocol_connections", METRICS_GAUGE,
				  "Connections that speak Redis's protocol, and all others."},
	[SHED] = {"raftkv_bridge_closed_slow_connections_total", METRICS_COUNTER,
		  "Connections closed because too much waited for clients that did not read."},
	[REDIS_COMMANDS] = {"raftkv_bridge_redis_commands_total", METRICS_COUNTER,
			    "Commands of Redis clients: on values, on channels, and others."},
	[REDIS_ERRORS] = {"raftkv_bridge_redis_errors_total", METRICS_COUNTER,
			  "Replies to Redis clients that are errors."},
	[HOLDS] = {"raftkv_bridge_holds", METRICS_GAUGE, "Keys that clients hold, and requests that wait for a key."},
	[HOLDS_LIMIT] = {"raftkv_bridge_holds_limit", METRICS_GAUGE,
			 "Limit of both raftkv_bridge_holds together. Further requests are refused."},
	[HOLDS_LOST] = {"raftkv_bridge_lost_holds_total", METRICS_COUNTER,
			"Keys that clients lost while they held them."},
	[REQUESTS] = {"raftkv_bridge_requests_total", METRICS_COUNTER,
		      "Requests received from clients: writes, linearizable reads, stale reads."},
	[FAILURES] =
		{"raftkv_bridge_failed_requests_total", METRICS_COUNTER,
		 "Requests answered with an error at their deadline: certainly failed, or with an unknown outcome."},
	[FRAMES] = {"raftkv_bridge_sent_frames_total", METRICS_COUNTER, "Frames of requests sent to members."},
	[RESTARTS] = {"raftkv_bridge_window_restarts_total", METRICS_COUNTER,
		      "Times that all unanswered writes were sent again, for example after a change of the leader."},
	[REGISTERED] = {"raftkv_bridge_registered_sessions_total", METRICS_COUNTER,
			"Sessions registered with the store."},
	[QUEUE_ITEMS] = {"raftkv_bridge_queue_items", METRICS_GAUGE,
			 "Items that wait: writes to be sent, writes to be answered, reads."},
	[QUEUE_ITEMS_MAX] =
		{"raftkv_bridge_queue_limit_items", METRICS_GAUGE,
		 "Limit of raftkv_bridge_queue_items. When a queue is full, the input of connections waits."},
	[QUEUE_BYTES] = {"raftkv_bridge_queue_bytes", METRICS_GAUGE,
			 "Bytes that wait: writes to be sent, writes to be answered, unfinished requests and those of "
			 "clients that do not read, unread answers with subscriptions."},
	[QUEUE_BYTES_MAX] = {"raftkv_bridge_queue_limit_bytes", METRICS_GAUGE, "Limit of raftkv_bridge_queue_bytes."},
	[WATCHES] = {"raftkv_bridge_watches", METRICS_GAUGE,
		     "Watches of clients, and of the bridge itself for keys that are held."},
	[WATCHES_LIMIT] = {"raftkv_bridge_watches_limit", METRICS_GAUGE,
			   "Limit of raftkv_bridge_watches. Further watches are refused."},
	[WATCHES_BEHIND] = {"raftkv_bridge_watches_behind", METRICS_GAUGE,
			    "Watches that are behind and read changes from the logs of the members."},
	[WATCHES_COMPACTED] = {"raftkv_bridge_compacted_watches_total", METRICS_COUNTER,
			       "Watches that ended because changes were gone from the logs."},
	[CHANGES] = {"raftkv_bridge_told_changes_total", METRICS_COUNTER, "Changes told to watches."},
	[REACH_ENTRIES] = {"raftkv_bridge_changes_reach_entries", METRICS_GAUGE,
			   "How far back the leader can tell changes, in entries of its log. 0 while nobody watches."},
	[REACH_SECONDS] =
		{"raftkv_bridge_changes_reach_seconds", METRICS_GAUGE,
		 "The same in seconds at the rate of the last minute. 0: unknown, or no entries were written."},
	[POOL_BYTES] = {"raftkv_bridge_pool_bytes", METRICS_GAUGE, "Memory in use for requests and buffers."},
	[TURN_SECONDS] = {"raftkv_bridge_loop_turn_duration_seconds", METRICS_HISTOGRAM,
			  "Duration of each turn of the event loop, after its events."},
	[TURN_MAX] = {"raftkv_bridge_loop_stall_seconds", METRICS_GAUGE,
		      "Longest turn of the event loop since the start."},
	[JOURNAL_LINES] = {"raftkv_bridge_journal_lines_total", METRICS_COUNTER,
			   "Lines written to the journal or stderr."},
	[JOURNAL_SUPPRESSED] = {"raftkv_bridge_journal_suppressed_lines_total", METRICS_COUNTER,
				"Repeated lines that were left out."},
	[JOURNAL_DROPPED] = {"raftkv_bridge_journal_dropped_lines_total", METRICS_COUNTER,
			     "Lines that were lost because nobody read the log."},
	[JOURNAL_MAX] = {"raftkv_bridge_journal_longest_write_seconds", METRICS_GAUGE,
			 "Longest time that the process waited for one line to be written."},
};

static void single(struct metrics_text *text, enum family family, uint64_t value)
{
	metrics_single(text, &families[family], value);
}

static void labelled(struct metrics_text *text, const char *name, const char *value, uint64_t number)
{
	metrics_value(text, METRICS_LABEL(name, value), number);
}

static bool has_leader(const struct monitor *monitor)
{
	uint64_t now_ms = clock_now_ms();
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		struct engine_member member = engine_get_member(monitor->sources.engine, k, now_ms);
		if (member.leads)
			return !member.silent;
	}
	return false;
}

static void render_members(const struct monitor *monitor, struct metrics_text *text)
{
	const struct engine *engine = monitor->sources.engine;
	uint64_t now_ms = clock_now_ms();
	char id[24];

	single(text, HAS_LEADER, has_leader(monitor));
	single(text, LEADER, engine_leader_id(engine));
	for (unsigned pass = 0; pass < 2; pass++) {
		metrics_family(text, &families[pass == 0 ? MEMBER_UP : MEMBER_SILENT]);
		for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
			struct engine_member member = engine_get_member(engine, k, now_ms);
			(void)snprintf(id, sizeof id, "%" PRIu64, member.id);
			if (member.id != 0)
				labelled(text, "member", id, pass == 0 ? member.up : member.silent);
		}
	}
}

static void render_sockets(const struct clients *clients, struct metrics_text *text)
{
	struct kv_applications applications;
	uint64_t requests[KV_APPLICATIONS_MAX];
	clients_list_applications(clients, &applications, requests);
	metrics_family(text, &families[SOCKET_CONNECTIONS]);
	for (unsigned k = 0; k < applications.n; k++)
		labelled(text, "socket", applications.rows[k].name, applications.rows[k].connections);
	metrics_family(text, &families[SOCKET_REQUESTS]);
	for (unsigned k = 0; k < applications.n; k++)
		labelled(text, "socket", applications.rows[k].name, requests[k]);
}

static void render_redis(const struct clients_stats *clients, struct metrics_text *text)
{
	static const char *const kinds[RESP_KINDS] = {[RESP_KIND_READ] = "read",
						      [RESP_KIND_WRITE] = "write",
						      [RESP_KIND_PUBSUB] = "channel",
						      [RESP_KIND_OTHER] = "other"};
	metrics_family(text, &families[PROTOCOL_CONNECTIONS]);
	labelled(text, "protocol", "redis", clients->redis.connections);
	labelled(text, "protocol", "line", clients->connections - clients->redis.connections);
	metrics_family(text, &families[REDIS_COMMANDS]);
	for (unsigned kind = 0; kind < RESP_KINDS; kind++)
		labelled(text, "kind", kinds[kind], clients->redis.commands[kind]);
	single(text, REDIS_ERRORS, clients->redis.errors);
}

static void render_requests(const struct monitor *monitor, struct metrics_text *text)
{
	const struct engine_stats engine = engine_get_stats(monitor->sources.engine);
	const struct session_counters *counters = &engine.counters;
	struct clients_stats clients = clients_get_stats(monitor->sources.clients);

	single(text, CONNECTIONS, clients.connections);
	single(text, CONNECTIONS_MAX, clients.connections_max);
	render_sockets(monitor->sources.clients, text);
	single(text, ACCEPTED, clients.accepted);
	single(text, SHED, clients.shed);
	render_redis(&clients, text);
	metrics_family(text, &families[HOLDS]);
	labelled(text, "state", "held", engine.holds.held);
	labelled(text, "state", "waiting", engine.holds.waiting);
	single(text, HOLDS_LIMIT, HOLDS_MAX);
	single(text, HOLDS_LOST, engine.holds.lost);
	metrics_family(text, &families[REQUESTS]);
	labelled(text, "kind", "write", counters->writes);
	labelled(text, "kind", "read", counters->reads);
	labelled(text, "kind", "stale_read", counters->stale_reads);
	metrics_family(text, &families[FAILURES]);
	labelled(text, "outcome", "failed", counters->failed);
	labelled(text, "outcome", "unknown", counters->unknown);
	single(text, FRAMES, counters->frames);
	single(text, RESTARTS, counters->restarts);
	single(text, REGISTERED, counters->sessions);
}

static void render_queues(const struct monitor *monitor, struct metrics_text *text)
{
	struct clients_stats clients = clients_get_stats(monitor->sources.clients);
	const struct engine_stats engine = engine_get_stats(monitor->sources.engine);
	struct session_queues queues = engine.queues;
	struct watches_stats watches = engine.watches;

	metrics_family(text, &families[QUEUE_ITEMS]);
	labelled(text, "queue", "writes_waiting", queues.writes_waiting);
	labelled(text, "queue", "writes_sent", queues.writes_sent);
	labelled(text, "queue", "reads", queues.reads);
	metrics_family(text, &families[QUEUE_ITEMS_MAX]);
	labelled(text, "queue", "writes_waiting", queues.writes_waiting_max);
	labelled(text, "queue", "writes_sent", queues.writes_sent_max);
	labelled(text, "queue", "reads", queues.reads_max);
	metrics_family(text, &families[QUEUE_BYTES]);
	labelled(text, "queue", "writes_waiting", queues.waiting_bytes);
	labelled(text, "queue", "writes_sent", queues.sent_bytes);
	labelled(text, "queue", "input", clients.input_bytes);
	labelled(text, "queue", "output", clients.output_bytes);
	metrics_family(text, &families[QUEUE_BYTES_MAX]);
	labelled(text, "queue", "writes_waiting", queues.waiting_bytes_max);
	labelled(text, "queue", "writes_sent", queues.sent_bytes_max);
	labelled(text, "queue", "input", clients.input_bytes_max);
	labelled(text, "queue", "output", clients.output_bytes_max);
	single(text, WATCHES, watches.watches);
	single(text, WATCHES_LIMIT, watches.watches_max);
	single(text, WATCHES_BEHIND, watches.behind);
	single(text, WATCHES_COMPACTED, watches.compacted);
	single(text, CHANGES, watches.told);
	single(text, REACH_ENTRIES, watches.reach_entries);
	single(text, REACH_SECONDS, watches.reach_seconds);
	single(text, POOL_BYTES, monitor->sources.pool->used_bytes);
}

static void render(void *arg, struct metrics_text *text)
{
	const struct monitor *monitor = arg;
	struct service_stats journal;

	metrics_family(text, &families[BUILD_INFO]);
	labelled(text, "version", RAFT_KV_VERSION, 1);
	render_members(monitor, text);
	render_requests(monitor, text);
	render_queues(monitor, text);
	metrics_family(text, &families[TURN_SECONDS]);
	metrics_histogram(text, &monitor->turns);
	metrics_single_seconds(text, &families[TURN_MAX], monitor->turn_us_max);
	service_get_stats(&journal);
	single(text, JOURNAL_LINES, journal.lines);
	single(text, JOURNAL_SUPPRESSED, journal.suppressed);
	single(text, JOURNAL_DROPPED, journal.dropped);
	metrics_single_seconds(text, &families[JOURNAL_MAX], journal.longest_us);
	metrics_process(text, monitor->started_us);
}

/* The page ------------------------------------------------------------------------------------------------ */

/* False: the members are being asked. */
static bool write_state(void *arg, struct metrics_text *text)
{
	struct monitor *monitor = arg;
	uint64_t now_ms = clock_now_ms();
	if (monitor->overview.deadline_ms == 0)
		overview_begin(&monitor->overview, now_ms);
	if (!overview_is_complete(&monitor->overview, now_ms))
		return false;
	overview_write(&monitor->overview, text, now_ms);
	return true;
}

void monitor_reply(struct monitor *monitor, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms)
{
	if (monitor != NULL)
		overview_take(&monitor->overview, member, id, answer, now_ms);
}

void monitor_turn(struct monitor *monitor, uint64_t now_ms)
{
	if (monitor == NULL)
		return;
	if (overview_is_complete(&monitor->overview, now_ms))
		metrics_endpoint_resume(monitor->endpoint);
	if (now_ms < monitor->asks_ms)
		return;
	monitor->asks_ms = now_ms + ASK_MS;
	engine_probe(monitor->sources.engine, now_ms);
}

uint64_t monitor_due_ms(const struct monitor *monitor)
{
	if (monitor == NULL)
		return UINT64_MAX;
	uint64_t overview_ms = monitor->overview.deadline_ms;
	return overview_ms != 0 && overview_ms < monitor->asks_ms ? overview_ms : monitor->asks_ms;
}

/* What this bridge has seen itself. */
static void observe(void *arg, int level, const char *event, const struct service_fields *fields, const char *text)
{
	struct monitor *monitor = arg;
	const struct kv_story_event about = {.at_ms = clock_now_ms(),
				       .term = fields->term,
				       .leader = fields->leader,
				       .peer = fields->peer,
				       .level = (uint8_t)level};
	kv_story_note_line(&monitor->overview.story, event, text, &about);
}

static bool check(void *arg, bool ready, struct metrics_text *text)
{
	const struct monitor *monitor = arg;
	bool leader = has_leader(monitor);

	metrics_line(text, "[+]loop: turns");
	if (!ready)
		return true;
	metrics_line(text, "[%c]clients: %s", monitor->stopping ? '-' : '+', monitor->stopping ? "it stops" : "served");
	metrics_line(text, "[%c]leader: %s", leader ? '+' : '-', leader ? "known" : "none can be reached");
	return leader && !monitor->stopping;
}

/* The address may come late after a boot, and clients are served without metrics, too: so it is tried again until it can be had. */
static void open_endpoint(evutil_socket_t fd, short what, void *arg)
{
	static const struct timeval pause = {.tv_sec = 1};
	char message[METRICS_MESSAGE_MAX] = "";
	struct monitor *monitor = arg;
	const struct config_listen *listen = &monitor->sources.config->bridge_metrics;
	struct metrics_endpoint_options options = {.base = monitor->sources.base,
						   .path = listen->path,
						   .mode = SOCKET_MODE,
						   .host = listen->host,
						   .port = listen->port,
						   .priority = 0, /* all have the same */
						   .render = render,
						   .check = check,
						   .state = write_state,
						   .files = page_files,
						   .arg = monitor};
	(void)fd;
	(void)what;
	if (metrics_endpoint_open(&options, &monitor->endpoint, message) < 0) {
		if (!monitor->failed)
			service_log(3, "metrics-failed", "%s; see metrics_listen in raft.conf; trying again", message);
		monitor->failed = true;
		(void)event_add(monitor->retry, &pause); /* an event that was added once can be added again */
	} else if (monitor->failed) {
		service_log(5, "start-resumed", "metrics are served: the address can be had");
	}
}

int monitor_new(const struct monitor_sources *sources, struct monitor **ret_monitor)
{
	const struct config_listen *listen = &sources->config->bridge_metrics;

	*ret_monitor = NULL;
	if (listen->path[0] == '\0' && listen->host[0] == '\0')
		return 0;
	struct monitor *monitor = calloc(1, sizeof *monitor);
	if (monitor == NULL)
		return -ENOMEM;
	monitor->sources = *sources;
	monitor->started_us = clock_us(CLOCK_MONOTONIC);
	monitor->overview.engine = sources->engine;
	monitor->overview.cluster = sources->config->cluster_name;
	monitor->retry = event_new(sources->base, -1, 0, open_endpoint, monitor);
	if (monitor->retry == NULL) {
		free(monitor);
		return -ENOMEM;
	}
	service_set_observer(observe, monitor);
	open_endpoint(-1, 0, monitor);
	*ret_monitor = monitor;
	return 0;
}

struct monitor *monitor_free(struct monitor *monitor)
{
	if (monitor == NULL)
		return NULL;
	service_set_observer(NULL, NULL);
	event_free(monitor->retry);
	metrics_endpoint_free(monitor->endpoint);
	free(monitor);
	return NULL;
}

uint64_t monitor_begin_turn(const struct monitor *monitor)
{
	return monitor == NULL ? 0 : clock_us(CLOCK_MONOTONIC);
}

void monitor_end_turn(struct monitor *monitor, uint64_t begin)
{
	if (monitor == NULL)
		return;
	uint64_t us = clock_us(CLOCK_MONOTONIC) - begin;
	metrics_count(&monitor->turns, us);
	if (us > monitor->turn_us_max)
		monitor->turn_us_max = us;
}

void monitor_note_stopping(struct monitor *monitor)
{
	if (monitor != NULL)
		monitor->stopping = true;
}
