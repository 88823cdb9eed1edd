/* See monitor.h. daemon/metrics/README.md lists the names; a test compares the two. */
#include "bridge/monitor.h"

#include "bridge/base/memory.h"
#include "bridge/common/wires.h"
#include "bridge/engine/stats.h"
#include "daemon/base/clock.h"
#include "daemon/config/config.h"
#include "daemon/metrics/endpoint.h"
#include "daemon/metrics/process.h"
#include "daemon/page/page.h"
#include "daemon/service/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SOCKET_MODE 0660u

/* Without requests the bridge does not hear that the leader has lost its majority, and readiness checks would not show it. */
#define ASK_MS 2000u

#define OVERVIEW_WAIT_MS 500u /* for the answers of one round */

/* For the page in a browser, every member is asked for its status and its recent events. Nothing runs while nobody looks at the page. */
struct overview {
	struct engine *engine;
	const char *cluster;
	uint64_t round;
	uint64_t deadline_ms; /* of the round that is under way; 0: none is */
	struct overview_member {
		uint64_t id; /* 0: none */
		bool owes_status, owes_story, owes_applications;
		bool told;
		struct kv_member_status status;
		uint64_t newest; /* the newest event of the member that is known */
	} all[RAFT_MEMBERS_MAX];
	struct kv_applications applications; /* as the leader knows them */
	struct kv_story story;		     /* of all members, and what this bridge has seen itself */
};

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

	metrics_single(text, FAMILY(GAUGE, "has_leader", "1 while the bridge knows a leader that it can send to."),
		       has_leader(monitor));
	metrics_single(text, FAMILY(GAUGE, "leader", "Id of the last known leader; 0: none."),
		       engine_leader_id(engine));
	for (unsigned pass = 0; pass < 2; pass++) {
		metrics_family(
			text,
			pass == 0 ? FAMILY(GAUGE, "member_connected", "1 while the bridge is connected to the member.")
				  : FAMILY(GAUGE, "member_silent",
					   "1 while the member has not answered a request for an election timeout."));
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
	metrics_family(text, FAMILY(GAUGE, "socket_connections",
				    "Connections of clients to each socket that raft.conf has a section for."));
	for (unsigned k = 0; k < applications.n; k++)
		labelled(text, "socket", applications.rows[k].name, applications.rows[k].connections);
	metrics_family(text, FAMILY(COUNTER, "socket_requests_total",
				    "Requests for the cluster at each socket that raft.conf has a section for."));
	for (unsigned k = 0; k < applications.n; k++)
		labelled(text, "socket", applications.rows[k].name, requests[k]);
}

static void render_redis(const struct clients_stats *clients, struct metrics_text *text)
{
	static const char *const kinds[RESP_KINDS] = {[RESP_KIND_READ] = "read",
						      [RESP_KIND_WRITE] = "write",
						      [RESP_KIND_PUBSUB] = "channel",
						      [RESP_KIND_OTHER] = "other"};
	metrics_family(text, FAMILY(GAUGE, "protocol_connections",
				    "Connections that speak Redis's protocol, and all others."));
	labelled(text, "protocol", "redis", clients->redis.connections);
	labelled(text, "protocol", "line", clients->connections - clients->redis.connections);
	metrics_family(text, FAMILY(COUNTER, "redis_commands_total",
				    "Commands of Redis clients: on values, on channels, and others."));
	for (unsigned kind = 0; kind < RESP_KINDS; kind++)
		labelled(text, "kind", kinds[kind], clients->redis.commands[kind]);
	metrics_single(text, FAMILY(COUNTER, "redis_errors_total", "Replies to Redis clients that are errors."),
		       clients->redis.errors);
}

static void render_requests(const struct monitor *monitor, struct metrics_text *text)
{
	const struct engine_stats engine = engine_get_stats(monitor->sources.engine);
	const struct session_counters *counters = &engine.counters;
	struct clients_stats clients = clients_get_stats(monitor->sources.clients);

	metrics_single(text, FAMILY(GAUGE, "connections", "Connections of clients."), clients.connections);
	metrics_single(text,
		       FAMILY(GAUGE, "connections_limit",
			      "Limit of raftkv_bridge_connections. Further connections are refused."),
		       clients.connections_max);
	render_sockets(monitor->sources.clients, text);
	metrics_single(text, FAMILY(COUNTER, "accepted_connections_total", "Connections accepted."), clients.accepted);
	metrics_single(text,
		       FAMILY(COUNTER, "closed_slow_connections_total",
			      "Connections closed because too much waited for clients that did not read."),
		       clients.shed);
	render_redis(&clients, text);
	metrics_family(text, FAMILY(GAUGE, "holds", "Keys that clients hold, and requests that wait for a key."));
	labelled(text, "state", "held", engine.holds.held);
	labelled(text, "state", "waiting", engine.holds.waiting);
	metrics_single(text,
		       FAMILY(GAUGE, "holds_limit",
			      "Limit of both raftkv_bridge_holds together. Further requests are refused."),
		       HOLDS_MAX);
	metrics_single(text, FAMILY(COUNTER, "lost_holds_total", "Keys that clients lost while they held them."),
		       engine.holds.lost);
	metrics_family(text, FAMILY(COUNTER, "requests_total",
				    "Requests received from clients: writes, linearizable reads, stale reads."));
	labelled(text, "kind", "write", counters->writes);
	labelled(text, "kind", "read", counters->reads);
	labelled(text, "kind", "stale_read", counters->stale_reads);
	metrics_family(text, FAMILY(COUNTER, "failed_requests_total",
				    "Requests answered with an error at their deadline: certainly failed, or with an "
				    "unknown outcome."));
	labelled(text, "outcome", "failed", counters->failed);
	labelled(text, "outcome", "unknown", counters->unknown);
	metrics_single(text, FAMILY(COUNTER, "sent_frames_total", "Frames of requests sent to members."),
		       counters->frames);
	metrics_single(
		text,
		FAMILY(COUNTER, "window_restarts_total",
		       "Times that all unanswered writes were sent again, for example after a change of the leader."),
		counters->restarts);
	metrics_single(text, FAMILY(COUNTER, "registered_sessions_total", "Sessions registered with the store."),
		       counters->sessions);
}

static void render_queues(const struct monitor *monitor, struct metrics_text *text)
{
	struct clients_stats clients = clients_get_stats(monitor->sources.clients);
	const struct engine_stats engine = engine_get_stats(monitor->sources.engine);
	struct session_queues queues = engine.queues;
	struct watches_stats watches = engine.watches;
	uint64_t frames_bytes = 0;

	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		frames_bytes += engine_get_member(monitor->sources.engine, k, clock_now_ms()).id != 0 ? WIRES_MEMBER_BYTES : 0;
	metrics_family(text, FAMILY(GAUGE, "queue_items",
				    "Items that wait: writes to be sent, writes to be answered, reads."));
	labelled(text, "queue", "writes_waiting", queues.writes_waiting);
	labelled(text, "queue", "writes_sent", queues.writes_sent);
	labelled(text, "queue", "reads", queues.reads);
	metrics_family(
		text,
		FAMILY(GAUGE, "queue_limit_items",
		       "Limit of raftkv_bridge_queue_items. When a queue is full, the input of connections waits."));
	labelled(text, "queue", "writes_waiting", queues.writes_waiting_max);
	labelled(text, "queue", "writes_sent", queues.writes_sent_max);
	labelled(text, "queue", "reads", queues.reads_max);
	metrics_family(
		text,
		FAMILY(GAUGE, "queue_bytes",
		       "Bytes that wait: writes to be sent, writes to be answered, unfinished requests and those of "
		       "clients that do not read, unread answers with subscriptions; all that clients cause, with the "
		       "most that libzmq may hold."));
	labelled(text, "queue", "writes_waiting", queues.waiting_bytes);
	labelled(text, "queue", "writes_sent", queues.sent_bytes);
	labelled(text, "queue", "input", clients.input_bytes);
	labelled(text, "queue", "output", clients.output_bytes);
	labelled(text, "queue", "all_clients", memory_used() + frames_bytes);
	metrics_family(text, FAMILY(GAUGE, "queue_limit_bytes", "Limit of raftkv_bridge_queue_bytes."));
	labelled(text, "queue", "writes_waiting", queues.waiting_bytes_max);
	labelled(text, "queue", "writes_sent", queues.sent_bytes_max);
	labelled(text, "queue", "input", clients.input_bytes_max);
	labelled(text, "queue", "output", clients.output_bytes_max);
	labelled(text, "queue", "all_clients", clients.memory_max + frames_bytes);
	metrics_single(text,
		       FAMILY(GAUGE, "watches", "Watches of clients, and of the bridge itself for keys that are held."),
		       watches.watches);
	metrics_single(text,
		       FAMILY(GAUGE, "watches_limit", "Limit of raftkv_bridge_watches. Further watches are refused."),
		       watches.watches_max);
	metrics_single(text,
		       FAMILY(GAUGE, "watches_behind",
			      "Watches that are behind and read changes from the logs of the members."),
		       watches.behind);
	metrics_single(text,
		       FAMILY(COUNTER, "compacted_watches_total",
			      "Watches that ended because changes were gone from the logs."),
		       watches.compacted);
	metrics_single(text, FAMILY(COUNTER, "told_changes_total", "Changes told to watches."), watches.told);
	metrics_single(
		text,
		FAMILY(GAUGE, "changes_reach_entries",
		       "How far back the leader can tell changes, in entries of its log. 0 while nobody watches."),
		watches.reach_entries);
	metrics_single(
		text,
		FAMILY(GAUGE, "changes_reach_seconds",
		       "The same in seconds at the rate of the last minute. 0: unknown, or no entries were written."),
		watches.reach_seconds);
	metrics_single(text, FAMILY(GAUGE, "pool_bytes", "Memory in use for requests and buffers."),
		       monitor->sources.pool->used_bytes);
}

static void render(void *arg, struct metrics_text *text)
{
	const struct monitor *monitor = arg;
	struct service_stats journal;

	metrics_family(text, FAMILY(GAUGE, "build_info", "Always 1. The label is the version of the program."));
	labelled(text, "version", RAFT_KV_VERSION, 1);
	render_members(monitor, text);
	render_requests(monitor, text);
	render_queues(monitor, text);
	metrics_family(text, FAMILY(HISTOGRAM, "loop_turn_duration_seconds",
				    "Duration of each turn of the event loop, after its events."));
	metrics_histogram(text, &monitor->turns);
	metrics_single_seconds(text,
			       FAMILY(GAUGE, "loop_stall_seconds", "Longest turn of the event loop since the start."),
			       monitor->turn_us_max);
	service_get_stats(&journal);
	metrics_single(text, FAMILY(COUNTER, "journal_lines_total", "Lines written to the journal or stderr."),
		       journal.lines);
	metrics_single(text, FAMILY(COUNTER, "journal_suppressed_lines_total", "Repeated lines that were left out."),
		       journal.suppressed);
	metrics_single(
		text,
		FAMILY(COUNTER, "journal_dropped_lines_total", "Lines that were lost because nobody read the log."),
		journal.dropped);
	metrics_single_seconds(text,
			       FAMILY(GAUGE, "journal_longest_write_seconds",
				      "Longest time that the process waited for one line to be written."),
			       journal.longest_us);
	metrics_process(text, monitor->started_us);
}

/* The page ------------------------------------------------------------------------------------------------ */

/* The id of a question is the number of its round, from 1 on, with its kind in the lowest bits. */
enum question { ASK_STATUS, ASK_STORY, ASK_APPLICATIONS };
#define KIND_BITS 2u

/* A member with access keys writes a warning about a request that it does not know. */
static bool may_know_applications(const struct overview_member *member)
{
	return member->status.told == 0 || kv_status_tells(&member->status, KV_FACT_identity);
}

static void overview_begin(struct overview *overview, uint64_t now_ms)
{
	uint8_t story[KV_STORY_BODY_SIZE];
	uint64_t id = ++overview->round << KIND_BITS;
	overview->applications.n = 0;
	overview->deadline_ms = now_ms + OVERVIEW_WAIT_MS;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		struct overview_member *member = &overview->all[k];
		struct engine_member known = engine_get_member(overview->engine, k, now_ms);
		if (member->id != known.id)
			*member = (struct overview_member){.id = known.id};
		kv_story_request_encode(story, member->newest);
		member->told = false;
		member->owes_status = known.up && engine_ask(overview->engine, k, id | ASK_STATUS, KV_REQUEST_STATUS,
							     NULL, 0, now_ms);
		member->owes_story = known.up && engine_ask(overview->engine, k, id | ASK_STORY, KV_REQUEST_STORY,
							    story, sizeof story, now_ms);
		member->owes_applications = known.up && known.leads && may_know_applications(member) &&
					    engine_ask(overview->engine, k, id | ASK_APPLICATIONS,
						       KV_REQUEST_APPLICATIONS, NULL, 0, now_ms);
	}
}

static void overview_take(struct overview *overview, unsigned k, uint64_t question, const struct kv_answer_body *answer,
			  uint64_t now_ms)
{
	raft_assert(k < RAFT_MEMBERS_MAX);
	struct overview_member *member = &overview->all[k];
	uint64_t kind = question & ((1u << KIND_BITS) - 1);
	if (question >> KIND_BITS != overview->round)
		return;
	bool good = answer->answer == KV_ANSWER_OK; /* members before 0.3 have no story */
	if (kind == ASK_APPLICATIONS) {
		member->owes_applications = false;
		if (good)
			(void)kv_applications_decode(answer->data, answer->size, &overview->applications);
		return;
	}
	if (kind == ASK_STATUS) {
		member->owes_status = false;
		member->told = good && kv_status_decode(answer->data, answer->size, &member->status);
		return;
	}
	member->owes_story = false;
	if (good)
		(void)kv_story_merge(&overview->story, member->id, answer->data, answer->size, now_ms,
				     &member->newest); /* a malformed one adds nothing */
}

/* Whether a round is under way, and every connected member has answered or the time is over. */
static bool overview_is_complete(const struct overview *overview, uint64_t now_ms)
{
	if (overview->deadline_ms == 0 || now_ms >= overview->deadline_ms)
		return overview->deadline_ms != 0;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		if ((overview->all[k].owes_status || overview->all[k].owes_story ||
		     overview->all[k].owes_applications) &&
		    engine_get_member(overview->engine, k, now_ms).up)
			return false;
	return true;
}

/* Ends the round. */
static void overview_write(struct overview *overview, struct metrics_text *text, uint64_t now_ms)
{
	struct page_member members[RAFT_MEMBERS_MAX];
	struct page_state state = {.cluster = overview->cluster,
				   .members = members,
				   .applications = &overview->applications,
				   .story = &overview->story,
				   .now_ms = now_ms};
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		const struct overview_member *member = &overview->all[k];
		struct engine_member known = engine_get_member(overview->engine, k, now_ms);
		if (member->id == 0 || member->id != known.id)
			continue;
		members[state.n_members++] = (struct page_member){.id = member->id,
								  .client = known.endpoint,
								  .reachable = member->told,
								  .told = member->told,
								  .status = member->status};
	}
	overview->deadline_ms = 0;
	page_write(&state, text);
}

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
