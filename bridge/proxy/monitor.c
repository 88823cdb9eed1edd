/* See monitor.h. docs/reference/metrics.md lists the names; a test compares the two. */
#include "bridge/proxy/monitor.h"

#include "bridge/proxy/applications/app_socket.h"
#include "bridge/proxy/connections/port.h"
#include "bridge/proxy/sockets/sockets.h"
#include "kv/client/links/member_connections.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/config/config.h"
#include "common/metrics/local.h"
#include "common/metrics/process.h"
#include "kv/dashboard/page.h"
#include "common/service/service.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#define SOCKET_MODE 0660u

/* Without requests the bridge does not hear that the leader has lost its majority, and readiness checks would not show it. */
#define ASK_MS 2000u

#define OVERVIEW_WAIT_MS 500u /* for the answers of one round */

/* For the page in a browser, every member is asked for its status and its recent events. Nothing runs while nobody looks at the page. */
struct overview {
	uint64_t round;
	uint64_t deadline_ms; /* of the round that is under way; 0: none is */
	struct overview_member {
		uint64_t id;	  /* 0: none */
		int n_unanswered; /* questions of this round */
		bool has_status;
		struct kv_member_status status;
		uint64_t newest; /* the newest event of the member that is known */
	} all[RAFT_MEMBERS_MAX];
	struct kv_applications applications; /* as the leader knows them */
	struct kv_caches caches;
	struct kv_event_log story;		     /* of all members, and what this bridge has seen itself */
};

struct usage {
	uint64_t due_ms;
	uint64_t wake_ms; /* This is due_ms, or UINT64_MAX while the bridge has no applications. */
	uint64_t counted_ms;
};

struct monitor {
	struct monitor_sources sources;
	struct metrics_endpoint *endpoint, *local;
	struct metrics_histogram turns;
	uint64_t turn_us_max;
	uint64_t started_us;
	/* raft.conf has metrics_listen, or the local socket has had a request. Otherwise the bridge neither times its turns nor probes. */
	bool serves;
	struct event retry; /* the timer for the next attempt to open the endpoint */
	bool failed;
	uint64_t asks_ms; /* when the leader is asked next whether it still leads */
	struct overview overview;
	struct usage usage;
};

/* Metrics --------------------------------------------------------------------------------------------- */

#define FAMILY(type, name, help) (&(const struct metrics_family){"raftkv_bridge_" name, METRICS_##type, help})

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

	for (unsigned pass = 0; pass < 2; pass++) {
		metrics_family(
			text,
			pass == 0 ? FAMILY(GAUGE, "member_connected", "1 while the bridge is connected to the member.")
				  : FAMILY(GAUGE, "member_silent",
					   "1 while the member has not replied for an election timeout."));
		for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
			struct engine_member member = engine_get_member(engine, k, now_ms);
			(void)snprintf(id, sizeof id, "%" PRIu64, member.id);
			if (member.id != 0)
				labelled(text, "member", id, pass == 0 ? member.up : member.silent);
		}
	}
}

static void render_sockets(const struct bridge_clients *clients, struct metrics_text *text)
{
	struct kv_applications applications;
	uint64_t requests[KV_APPLICATIONS_MAX];
	clients_list_applications(clients, false, &applications, requests);
	metrics_family(text, FAMILY(GAUGE, "socket_connections",
				    "Client connections to each socket that has a section in raft.conf."));
	for (unsigned k = 0; k < applications.n; k++)
		labelled(text, "socket", applications.rows[k].name, applications.rows[k].connections);
	metrics_family(text, FAMILY(COUNTER, "socket_requests_total",
				    "Requests to the cluster from each socket that has a section in raft.conf."));
	for (unsigned k = 0; k < applications.n; k++)
		labelled(text, "socket", applications.rows[k].name, requests[k]);
}

/* One line of the metrics. If `family` is NULL, the sample belongs to the family of the previous sample. */
struct sample {
	const struct metrics_family *family;
	uint64_t number;
	const char *label, *value;
};

static void render_numbers(const struct monitor *monitor, struct metrics_text *text)
{
	const struct engine_stats engine = engine_get_stats(monitor->sources.engine);
	const struct clients_stats clients = clients_get_stats(monitor->sources.clients);
	struct service_stats journal;
	uint64_t frames_bytes = 0;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		frames_bytes += engine_get_member(monitor->sources.engine, k, 0).id != 0 ? MEMBER_FRAMES_BYTES : 0;
	service_get_stats(&journal);
	/* clang-format off */
	const struct sample samples[] = {
		{FAMILY(GAUGE, "build_info", "Always 1. The label is the version of the program."),
		 1, "version", RAFT_KV_VERSION},
		{FAMILY(GAUGE, "has_leader", "1 while the bridge knows a leader that it can send to."),
		 .number = has_leader(monitor)},
		{FAMILY(GAUGE, "stuck", "1 while requests of one kind keep timing out and none succeeds, by cause."),
		 engine.stuck == ENGINE_STUCK_NO_LEADER, "cause", "no_leader"},
		{NULL, engine.stuck == ENGINE_STUCK_CONNECTION, "cause", "connection"},
		{NULL, engine.stuck == ENGINE_STUCK_DISK_FULL, "cause", "disk_full"},
		{NULL, engine.stuck == ENGINE_STUCK_BUSY, "cause", "busy"},
		{NULL, engine.stuck == ENGINE_STUCK_SLOW, "cause", "slow"},
		{FAMILY(GAUGE, "leader", "ID of the last known leader, or 0 if there is none."),
		 .number = engine_leader_id(monitor->sources.engine)},
		{FAMILY(GAUGE, "connections", "Open client connections."), .number = clients.connections},
		{FAMILY(GAUGE, "connections_limit", "Limit of raftkv_bridge_connections. Further connections are rejected."),
		 .number = clients.connections_max},
		{FAMILY(GAUGE, "port_closed", "1 while the bridge cannot open the TCP port of this setting in raft.conf."),
		 monitor->sources.sockets->app_port_error != 0, "setting", "app_listen"},
		{NULL, sockets_redis_port_is_closed(monitor->sources.sockets), "setting", "redis_listen"},
		{FAMILY(COUNTER, "accepted_connections_total", "Connections accepted."), .number = clients.accepted},
		{FAMILY(COUNTER, "closed_slow_connections_total",
			"Connections closed because a client memory limit was reached."),
		 .number = clients.shed},
		{FAMILY(GAUGE, "protocol_connections", "Open client connections, by protocol."),
		 clients.redis.connections, "protocol", "redis"},
		{NULL, clients.connections - clients.redis.connections, "protocol", "line"},
		{FAMILY(COUNTER, "redis_commands_total", "Redis commands received: reads, writes, Pub/Sub commands and others."),
		 clients.redis.commands[RESP_KIND_READ], "kind", "read"},
		{NULL, clients.redis.commands[RESP_KIND_WRITE], "kind", "write"},
		{NULL, clients.redis.commands[RESP_KIND_PUBSUB], "kind", "channel"},
		{NULL, clients.redis.commands[RESP_KIND_OTHER], "kind", "other"},
		{FAMILY(COUNTER, "redis_errors_total", "Error replies sent to Redis clients."),
		 .number = clients.redis.errors},
		{FAMILY(GAUGE, "holds", "Locks (ephemeral keys) that clients hold or wait for."),
		 engine.holds.held, "state", "held"},
		{NULL, engine.holds.waiting, "state", "waiting"},
		{FAMILY(GAUGE, "holds_limit", "Limit of the sum of raftkv_bridge_holds. Further requests are rejected."),
		 .number = HOLDS_MAX},
		{FAMILY(COUNTER, "lost_holds_total", "Locks that clients lost without releasing them."),
		 .number = engine.holds.lost},
		{FAMILY(COUNTER, "requests_total", "Requests received from clients: writes, linearizable reads, stale reads."),
		 engine.counters.submitted[REQUEST_WRITE], "kind", "write"},
		{NULL, engine.counters.submitted[REQUEST_READ], "kind", "read"},
		{NULL, engine.counters.submitted[REQUEST_STALE], "kind", "stale_read"},
		{FAMILY(COUNTER, "failed_requests_total",
			"Requests that ended with an error, by outcome: certainly failed, or unknown."),
		 engine.counters.failed, "outcome", "failed"},
		{NULL, engine.counters.unknown, "outcome", "unknown"},
		{FAMILY(COUNTER, "sent_reads_total", "Linearizable reads sent to the leader, by who is to confirm the leadership."),
		 engine.counters.witnessed_reads, "confirmed_by", "bridge"},
		{NULL, engine.counters.unwitnessed_reads, "confirmed_by", "leader"},
		{FAMILY(COUNTER, "unconfirmed_reads_total", "Reads that were resent, because no quorum had confirmed the leadership in time."),
		 .number = engine.counters.unconfirmed_reads},
		{FAMILY(COUNTER, "sent_frames_total", "Frames of requests sent to members."),
		 .number = engine.counters.frames},
		{FAMILY(COUNTER, "window_restarts_total",
			"Times that all unacknowledged writes were resent, for example after a leader change."),
		 .number = engine.counters.restarts},
		{FAMILY(COUNTER, "registered_sessions_total", "Sessions registered with the store."),
		 .number = engine.counters.sessions},
		{FAMILY(GAUGE, "queue_items", "Queued requests: unsent writes, unacknowledged writes, and reads."),
		 engine.queues.writes_waiting, "queue", "writes_waiting"},
		{NULL, engine.queues.writes_sent, "queue", "writes_sent"},
		{NULL, engine.queues.reads, "queue", "reads"},
		{FAMILY(GAUGE, "queue_limit_items",
			"Limit of raftkv_bridge_queue_items. A full queue applies backpressure to clients."),
		 WRITES_WAITING_MAX, "queue", "writes_waiting"},
		{NULL, WRITES_SENT_MAX, "queue", "writes_sent"},
		{NULL, READS_MAX, "queue", "reads"},
		{FAMILY(GAUGE, "queue_bytes",
			"Queued bytes: unsent writes, unacknowledged writes, replies that wait for witnesses, buffered input, unread replies and "
			"subscriptions (output), and all memory used for clients, including the most that libzmq may "
			"buffer (all_clients)."),
		 engine.queues.waiting_bytes, "queue", "writes_waiting"},
		{NULL, engine.queues.sent_bytes, "queue", "writes_sent"},
		{NULL, engine.queues.held_bytes, "queue", "held_replies"},
		{NULL, clients.input_bytes, "queue", "input"},
		{NULL, clients.output_bytes, "queue", "output"},
		{NULL, memory_used() + frames_bytes, "queue", "all_clients"},
		{FAMILY(GAUGE, "queue_limit_bytes", "Limit of raftkv_bridge_queue_bytes."),
		 WRITES_WAITING_BYTES_MAX, "queue", "writes_waiting"},
		{NULL, WRITES_SENT_BYTES_MAX, "queue", "writes_sent"},
		{NULL, HELD_REPLIES_BYTES_MAX, "queue", "held_replies"},
		{NULL, clients.input_bytes_max, "queue", "input"},
		{NULL, clients.output_bytes_max, "queue", "output"},
		{NULL, clients.memory_max + frames_bytes, "queue", "all_clients"},
		{FAMILY(GAUGE, "watches", "Open watches, including the bridge's own watches on locks."),
		 .number = engine.watches.watches},
		{FAMILY(GAUGE, "watches_limit", "Limit of raftkv_bridge_watches. Further watches are rejected."),
		 .number = WATCHES_MAX},
		{FAMILY(GAUGE, "watches_behind", "Watches that are catching up from the members' logs."),
		 .number = engine.watches.behind},
		{FAMILY(COUNTER, "compacted_watches_total", "Watches that ended because their changes were compacted."),
		 .number = engine.watches.compacted},
		{FAMILY(COUNTER, "told_changes_total", "Changes delivered to watches."), .number = engine.watches.delivered},
		{FAMILY(COUNTER, "watch_received_bytes_total", "Bytes that members have sent for watches, locks and subscriptions."),
		 .number = engine.watches.received_bytes},
		{FAMILY(GAUGE, "changes_reach_entries",
			"Length of the leader's change history in log entries, or 0 without watches."),
		 .number = engine.watches.reach_entries},
		{FAMILY(GAUGE, "changes_reach_seconds",
			"How far back the leader's change history reaches at the recent write rate, or 0 if unknown."),
		 .number = engine.watches.reach_seconds},
		{FAMILY(GAUGE, "pool_bytes", "Memory in use for requests and buffers."),
		 .number = monitor->sources.pool->used_bytes},
		{FAMILY(COUNTER, "journal_lines_total", "Lines written to the journal or stderr."), .number = journal.lines},
		{FAMILY(COUNTER, "journal_suppressed_lines_total", "Repeated log lines that were suppressed."),
		 .number = journal.suppressed},
		{FAMILY(COUNTER, "journal_dropped_lines_total", "Log lines that were dropped because the log was not being read."),
		 .number = journal.dropped},
	};
	/* clang-format on */
	for (const struct sample *sample = samples; sample < samples + sizeof samples / sizeof *samples; sample++) {
		if (sample->family != NULL)
			metrics_family(text, sample->family);
		labelled(text, sample->label, sample->value, sample->number);
	}
	metrics_single_seconds(text,
			       FAMILY(GAUGE, "journal_longest_write_seconds",
				      "Longest time that the process waited for one line to be written."),
			       journal.longest_us);
}

static void render_rejections(const struct monitor *monitor, struct metrics_text *text)
{
	uint32_t n;
	const struct resp_rejection *rejections = clients_get_rejections(monitor->sources.clients, &n);
	if (n > 0)
		metrics_family(text, FAMILY(COUNTER, "redis_rejected_total", "Commands and scripts that Redis would run, but raft-kv rejected."));
	for (uint32_t k = 0; k < n; k++)
		labelled(text, "command", rejections[k].name, rejections[k].count);
}

static void render(void *arg, struct metrics_text *text)
{
	struct monitor *monitor = arg;
	monitor->serves = true;
	render_numbers(monitor, text);
	render_rejections(monitor, text);
	render_members(monitor, text);
	render_sockets(monitor->sources.clients, text);
	metrics_family(text, FAMILY(HISTOGRAM, "loop_turn_duration_seconds",
				    "Duration of each event loop iteration, excluding its callbacks."));
	metrics_histogram(text, &monitor->turns);
	metrics_single_seconds(text,
			       FAMILY(GAUGE, "loop_stall_seconds", "Longest event loop iteration since the start."),
			       monitor->turn_us_max);
	metrics_process(text, monitor->started_us);
}

/* The page ------------------------------------------------------------------------------------------------ */

/* The id of a question is the number of its round, from 1 on, and then one byte with the type of the request. */
static void overview_ask(struct monitor *monitor, unsigned k, uint8_t type, const uint8_t *body, uint32_t size,
			 uint64_t now_ms)
{
	struct overview *overview = &monitor->overview;
	overview->all[k].n_unanswered +=
		engine_ask(monitor->sources.engine, k, overview->round << 8 | type, type, body, size, now_ms);
}

static void overview_begin(struct monitor *monitor, uint64_t now_ms)
{
	struct overview *overview = &monitor->overview;
	uint8_t story[KV_EVENT_LOG_BODY_SIZE];
	overview->round++;
	overview->applications.n = 0;
	overview->caches.n = 0;
	overview->deadline_ms = now_ms + OVERVIEW_WAIT_MS;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		struct overview_member *member = &overview->all[k];
		struct engine_member known = engine_get_member(monitor->sources.engine, k, now_ms);
		if (member->id != known.id)
			*member = (struct overview_member){.id = known.id};
		member->has_status = false;
		member->n_unanswered = 0;
		if (!known.up)
			continue;
		kv_event_log_request_encode(story, member->newest);
		overview_ask(monitor, k, KV_REQUEST_STATUS, NULL, 0, now_ms);
		overview_ask(monitor, k, KV_REQUEST_STORY, story, sizeof story, now_ms);
		if (known.leads) {
			overview_ask(monitor, k, KV_REQUEST_APPLICATIONS, NULL, 0, now_ms);
			overview_ask(monitor, k, KV_REQUEST_CACHES, NULL, 0, now_ms);
		}
	}
}

static void overview_take(struct overview *overview, unsigned k, uint8_t type, const struct kv_answer_body *answer,
			  uint64_t now_ms)
{
	struct overview_member *member = &overview->all[k];
	member->n_unanswered--;
	if (answer->answer != KV_ANSWER_OK)
		return;
	if (type == KV_REQUEST_STATUS)
		member->has_status = kv_status_decode(answer->data, answer->size, &member->status);
	else if (type == KV_REQUEST_APPLICATIONS)
		(void)kv_applications_decode(answer->data, answer->size, &overview->applications);
	else if (type == KV_REQUEST_CACHES)
		(void)kv_caches_decode(answer->data, answer->size, &overview->caches);
	else /* a malformed story adds nothing */
		(void)kv_event_log_merge(&overview->story, member->id, answer->data, answer->size, now_ms, &member->newest);
}

/* Whether a round is under way, and every connected member has answered or the time is over. */
static bool overview_is_complete(const struct monitor *monitor, uint64_t now_ms)
{
	const struct overview *overview = &monitor->overview;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX && now_ms < overview->deadline_ms; k++)
		if (overview->all[k].n_unanswered > 0 && engine_get_member(monitor->sources.engine, k, now_ms).up)
			return false;
	return overview->deadline_ms != 0;
}

/* Writes the page's state and ends the round. False: the members are being asked. */
static bool write_state(void *arg, struct metrics_text *text)
{
	struct monitor *monitor = arg;
	struct overview *overview = &monitor->overview;
	struct status_member members[RAFT_MEMBERS_MAX];
	struct page_state state = {.cluster = monitor->sources.config->cluster_name,
				   .members = members,
				   .applications = &overview->applications,
				   .caches = &overview->caches,
				   .event_log = &overview->story,
				   .now_ms = clock_now_ms()};
	monitor->serves = true;
	if (overview->deadline_ms == 0)
		overview_begin(monitor, state.now_ms);
	if (!overview_is_complete(monitor, state.now_ms))
		return false;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		const struct overview_member *member = &overview->all[k];
		struct engine_member known = engine_get_member(monitor->sources.engine, k, state.now_ms);
		if (member->id == 0 || member->id != known.id)
			continue;
		members[state.n_members++] = (struct status_member){.id = member->id,
								  .client = known.endpoint,
								  .reachable = member->has_status,
								  .has_status = member->has_status,
								  .status = member->status};
	}
	overview->deadline_ms = 0;
	page_write(&state, text);
	return true;
}

/* Reports to the members ------------------------------------------------------------------------------ */

/* Tells all members how many connections and requests each application has on this host. The members add up the numbers of all hosts for
 * operators. No timer runs while the bridge has no application, and nothing is sent while no application is connected. */
static void report_usage(struct monitor *monitor, uint64_t now_ms)
{
	struct usage *usage = &monitor->usage;
	struct kv_applications applications;
	uint64_t requests[KV_APPLICATIONS_MAX];
	uint8_t body[KV_APPLICATIONS_MAX * KV_APPLICATION_SIZE];
	uint64_t span_ms = now_ms > usage->counted_ms ? now_ms - usage->counted_ms : 1;
	bool used = false;
	clients_list_applications(monitor->sources.clients, true, &applications, requests);
	for (unsigned k = 0; k < applications.n; k++) {
		struct kv_application *row = &applications.rows[k];
		row->requests_per_s = (requests[k] * 1000 + span_ms - 1) / span_ms;
		used |= row->connections > 0 || row->requests_per_s > 0;
	}
	usage->counted_ms = now_ms;
	usage->due_ms = now_ms + KV_USAGE_EVERY_MS;
	usage->wake_ms = applications.n > 0 ? usage->due_ms : UINT64_MAX;
	kv_applications_encode(body, &applications);
	for (unsigned k = 0; used && k < RAFT_MEMBERS_MAX; k++)
		/* A failure is ignored, because the next report follows soon. */
		if (engine_get_member(monitor->sources.engine, k, now_ms).up)
			(void)engine_ask(monitor->sources.engine, k, KV_REQUEST_USAGE, KV_REQUEST_USAGE, body,
					 applications.n * KV_APPLICATION_SIZE, now_ms);
}

/* Turns ----------------------------------------------------------------------------------------------- */

void monitor_reply(struct monitor *monitor, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms)
{
	if (id != KV_REQUEST_USAGE && id >> 8 == monitor->overview.round)
		overview_take(&monitor->overview, member, (uint8_t)id, answer, now_ms);
}

uint64_t monitor_begin_turn(const struct monitor *monitor)
{
	return monitor->serves ? clock_us(CLOCK_MONOTONIC) : 0;
}

uint64_t monitor_end_turn(struct monitor *monitor, uint64_t begin_us, uint64_t now_ms)
{
	if (now_ms >= monitor->usage.due_ms)
		report_usage(monitor, now_ms);
	if (!monitor->serves)
		return monitor->usage.wake_ms;
	if (monitor->endpoint != NULL && overview_is_complete(monitor, now_ms))
		metrics_endpoint_resume(monitor->endpoint);
	if (monitor->local != NULL && overview_is_complete(monitor, now_ms))
		metrics_endpoint_resume(monitor->local);
	if (now_ms >= monitor->asks_ms) {
		monitor->asks_ms = now_ms + ASK_MS;
		engine_probe(monitor->sources.engine, now_ms);
	}
	uint64_t us = clock_us(CLOCK_MONOTONIC) - begin_us, due_ms = min_u64(monitor->asks_ms, monitor->usage.wake_ms);
	metrics_count(&monitor->turns, us);
	monitor->turn_us_max = max_u64(monitor->turn_us_max, us);
	return monitor->overview.deadline_ms != 0 ? min_u64(due_ms, monitor->overview.deadline_ms) : due_ms;
}

/* The endpoint ---------------------------------------------------------------------------------------- */

/* What this bridge has seen itself. */
static void observe(void *arg, int level, const char *event, const struct service_fields *fields, const char *text)
{
	struct monitor *monitor = arg;
	const struct kv_logged_event about = {.at_ms = clock_now_ms(),
					     .term = fields->term,
					     .leader = fields->leader,
					     .peer = fields->peer,
					     .level = (uint8_t)level};
	kv_event_log_add_line(&monitor->overview.story, event, text, &about);
}

static bool check(void *arg, bool ready, struct metrics_text *text)
{
	struct monitor *monitor = arg;
	bool leader = has_leader(monitor), stopping = *monitor->sources.stopping;

	monitor->serves = true;
	metrics_line(text, "[+]loop: running");
	if (!ready)
		return true;
	metrics_line(text, "[%c]clients: %s", stopping ? '-' : '+', stopping ? "the bridge is stopping" : "served");
	metrics_line(text, "[%c]leader: %s", leader ? '+' : '-', leader ? "known" : "none can be reached");
	return leader && !stopping;
}

static struct metrics_endpoint_options endpoint_options(struct monitor *monitor)
{
	const struct config_listen *listen = &monitor->sources.config->bridge_metrics;
	return (struct metrics_endpoint_options){.base = monitor->sources.base,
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
}

/* The address may come late after a boot, and clients are served without metrics, too: so it is tried again until it can be had. */
static void open_endpoint(evutil_socket_t fd, short what, void *arg)
{
	static const struct timeval pause = {.tv_sec = 1};
	char message[METRICS_MESSAGE_MAX] = "";
	struct monitor *monitor = arg;
	const struct metrics_endpoint_options options = endpoint_options(monitor);
	(void)fd;
	(void)what;
	if (metrics_endpoint_open(&options, &monitor->endpoint, message) < 0) {
		if (!monitor->failed)
			service_log(LOG_ERR, "metrics-failed", "%s; see metrics_listen in raft.conf; trying again", message);
		monitor->failed = true;
		(void)event_add(&monitor->retry, &pause); /* an event that was added once can be added again */
	} else if (monitor->failed) {
		service_log(LOG_NOTICE, "start-resumed", "the address of metrics_listen is now available; serving metrics");
	}
}

struct monitor *monitor_new(const struct monitor_sources *sources)
{
	const struct config_listen *listen = &sources->config->bridge_metrics;
	struct monitor *monitor = calloc(1, sizeof *monitor);
	if (monitor == NULL)
		return NULL;
	monitor->sources = *sources;
	monitor->started_us = clock_us(CLOCK_MONOTONIC);
	monitor->serves = listen->path[0] != '\0' || listen->host[0] != '\0';
	(void)event_assign(&monitor->retry, sources->base, -1, 0, open_endpoint, monitor); /* a timer cannot be invalid */
	service_set_observer(observe, monitor);
	monitor->local = metrics_local_open(endpoint_options(monitor));
	if (monitor->serves)
		open_endpoint(-1, 0, monitor);
	return monitor;
}

void monitor_free(struct monitor *monitor)
{
	if (monitor != NULL) {
		service_set_observer(NULL, NULL);
		event_del(&monitor->retry);
		metrics_endpoint_free(monitor->endpoint);
		metrics_endpoint_free(monitor->local);
	}
	free(monitor);
}
