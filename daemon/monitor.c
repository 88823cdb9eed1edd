/*
 * What raftd measures about itself, for Prometheus. Facts that are one number for the whole member come from kv/protocol/facts.def; this file
 * has the others: numbers with labels, histograms, and what only monitoring needs. The names are also in
 * daemon/metrics/README.md; a test compares the two.
 *
 * Rendered only when somebody asks. What this must not know: HTTP, who asks.
 */
#include "daemon/server.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/metrics/process.h"
#include "daemon/page/page.h"
#include "daemon/service/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SOCKET_MODE 0660u

struct view {
	const struct server *server;
	const struct replicator_status *status;
	struct replicator_metrics more;
	struct kv_member_status facts;
	struct metrics_text *text;
};

static void begin(const struct view *view, enum metrics_type type, const char *name, const char *help)
{
	metrics_family(view->text, &(const struct metrics_family){name, type, help});
}

static void labelled(const struct view *view, const char *name, const char *value, uint64_t number)
{
	metrics_value(view->text, METRICS_LABEL(name, value), number);
}

static void single(const struct view *view, enum metrics_type type, const char *name, const char *help, uint64_t value)
{
	begin(view, type, name, help);
	metrics_value(view->text, METRICS_NO_LABELS, value);
}

static void single_us(const struct view *view, const char *name, const char *help, uint64_t value_us)
{
	begin(view, METRICS_GAUGE, name, help);
	metrics_seconds(view->text, METRICS_NO_LABELS, value_us);
}

/* Facts ----------------------------------------------------------------------------------------------- */

static void render_facts(const struct view *view)
{
	enum unit { NUMBER, MICROSECONDS, SIGNED_MILLISECONDS };
	static const struct {
		const char *name; /* NULL: not a metric */
		enum metrics_type type;
		enum unit unit;
		const char *help;
	} families[KV_FACTS] = {
#define NO_METRIC NULL, METRICS_GAUGE, NUMBER
#define GAUGE(name) name, METRICS_GAUGE, NUMBER
#define GAUGE_US(name) name, METRICS_GAUGE, MICROSECONDS
#define GAUGE_SIGNED_MS(name) name, METRICS_GAUGE, SIGNED_MILLISECONDS
#define COUNTER(name) name, METRICS_COUNTER, NUMBER
#define FACT(name, shown, metric, meaning, value) {metric, meaning},
#include "kv/protocol/facts.def"
	};

	for (unsigned k = 0; k < KV_FACTS; k++) {
		uint64_t value = kv_status_fact(&view->facts, (enum kv_fact)k);
		if (families[k].name == NULL)
			continue;
		if (families[k].unit == MICROSECONDS)
			single_us(view, families[k].name, families[k].help, value);
		else if (families[k].unit == SIGNED_MILLISECONDS)
			metrics_single_signed_seconds(
				view->text, &(struct metrics_family){families[k].name, METRICS_GAUGE, families[k].help},
				(int64_t)value);
		else
			single(view, families[k].type, families[k].name, families[k].help, value);
	}
}

static void render_identity(const struct view *view)
{
	char id[24];

	begin(view, METRICS_GAUGE, "raftkv_build_info", "Always 1. The label is the version of the program.");
	labelled(view, "version", RAFT_KV_VERSION, 1);
	(void)snprintf(id, sizeof id, "%" PRIu64, view->status->id);
	begin(view, METRICS_GAUGE, "raftkv_member_info",
	      "Always 1. The labels are the member's id and its cluster's name.");
	metrics_value(view->text, METRICS_LABELS("member", id, "cluster", view->server->config->cluster_name), 1);
	begin(view, METRICS_GAUGE, "raftkv_role", "1 for the member's role, 0 for the others.");
	for (unsigned k = 0; k < RAFT_ROLES; k++)
		labelled(view, "role", raft_role_name(k), view->status->role == k);
	single(view, METRICS_GAUGE, "raftkv_is_leader", "1 while this member leads.",
	       view->status->role == RAFT_LEADER);
	single(view, METRICS_GAUGE, "raftkv_has_leader", "1 while this member knows a leader.",
	       view->status->leader != 0);
	begin(view, METRICS_GAUGE, "raftkv_alarm", "1 for each alarm that is raised, 0 for the others.");
	for (uint64_t alarm = 1; alarm <= KV_ALARMS_ALL; alarm <<= 1)
		labelled(view, "alarm", kv_alarm_name(alarm), (view->facts.alarms & alarm) != 0);
	single(view, METRICS_GAUGE, "raftkv_disk_full",
	       "1 while the disk has no room for the log to go on. Large writes are refused first, then all.",
	       view->more.disk_full);
}

/* Other members --------------------------------------------------------------------------------------- */

static void peer_sample(const struct view *view, uint64_t peer, uint64_t value)
{
	char id[24];
	(void)snprintf(id, sizeof id, "%" PRIu64, peer);
	labelled(view, "peer", id, value);
}

/* A family with one sample for each other member. `value` may use `peer` and `more`, what is known about it. */
#define PEERS(type, name, help, value)                                                                                 \
	do {                                                                                                           \
		begin(view, METRICS_##type, name, help);                                                               \
		for (unsigned k = 0; k < view->more.n_peers; k++) {                                                    \
			const struct replicator_peer_status *peer = &view->status->peers[k];                           \
			const struct replicator_peer_metrics *more = &view->more.peers[k];                             \
			raft_assert(peer->id == more->id);                                                             \
			peer_sample(view, peer->id, (value));                                                          \
		}                                                                                                      \
	} while (0)

static void render_peers(const struct view *view)
{
	raft_assert(view->more.n_peers == view->status->n_peers);
	PEERS(GAUGE, "raftkv_peer_voter", "1 when the other member votes.", peer->voter);
	PEERS(GAUGE, "raftkv_peer_connected", "1 while the other member is connected.", peer->connected);
	PEERS(COUNTER, "raftkv_peer_sent_messages_total", "Messages sent to the other member.", more->sent_frames);
	PEERS(COUNTER, "raftkv_peer_sent_bytes_total", "Bytes sent to the other member.", more->sent_bytes);
	single(view, METRICS_GAUGE, "raftkv_peer_inflight_limit_bytes", "Limit of raftkv_peer_inflight_bytes.",
	       view->more.window_bytes_max);
}

/* Only a leader knows these: the other members leave the families out. */
static void render_followers(const struct view *view)
{
	uint64_t last = view->status->last_index;

	PEERS(GAUGE, "raftkv_peer_match_index", "Leader: index of the last entry on the other member's disk.",
	      peer->match);
	PEERS(GAUGE, "raftkv_peer_lag_entries", "Leader: entries that the other member does not have yet.",
	      last > peer->match ? last - peer->match : 0);
	PEERS(GAUGE, "raftkv_peer_inflight_bytes",
	      "Leader: bytes of entries sent to the other member and not acknowledged.", more->inflight_bytes);
	PEERS(GAUGE, "raftkv_peer_needs_snapshot",
	      "Leader: 1 when the log no longer has the entries that the other member needs.", more->needs_snapshot);
	PEERS(GAUGE, "raftkv_peer_silent", "Leader: 1 while the other member does not answer.",
	      view->more.followers[k].state == REPLICATOR_FOLLOWER_SILENT);
	PEERS(GAUGE, "raftkv_peer_behind",
	      "Leader: 1 while the other member answers, but has lacked a committed entry for five seconds.",
	      view->more.followers[k].state == REPLICATOR_FOLLOWER_BEHIND);
}

static void render_messages(const struct view *view)
{
	char id[24];

	begin(view, METRICS_GAUGE, "raftkv_peer_silence_seconds",
	      "Time since the last message from the other member. Absent if there was none.");
	for (unsigned k = 0; k < view->more.n_peers; k++) {
		const struct replicator_peer_metrics *peer = &view->more.peers[k];
		(void)snprintf(id, sizeof id, "%" PRIu64, peer->id);
		if (peer->silence_us != UINT64_MAX)
			metrics_seconds(view->text, METRICS_LABEL("peer", id), peer->silence_us);
	}
	begin(view, METRICS_COUNTER, "raftkv_peer_dropped_messages_total",
	      "Messages to the other member that were dropped, by reason. Raft repeats what matters.");
	for (unsigned k = 0; k < view->more.n_peers; k++) {
		const struct replicator_peer_metrics *peer = &view->more.peers[k];
		(void)snprintf(id, sizeof id, "%" PRIu64, peer->id);
		metrics_value(view->text, METRICS_LABELS("peer", id, "reason", "queue_full"), peer->dropped_full);
		metrics_value(view->text, METRICS_LABELS("peer", id, "reason", "unconnected"),
			      peer->dropped_unconnected);
	}
	begin(view, METRICS_COUNTER, "raftkv_refused_messages_total",
	      "Messages received and refused: malformed, or from a data directory that is no member.");
	labelled(view, "reason", "malformed", view->status->bad_frames);
	labelled(view, "reason", "no_member", view->more.stale_frames);
}

/* Queues, syncs, requests ----------------------------------------------------------------------------- */

static unsigned count_clients(const struct clients *clients)
{
	unsigned n = 0;
	for (unsigned k = 0; k < clients->n_slots; k++)
		n += clients->slots[k].used;
	return n;
}

static void render_queues(const struct view *view)
{
	const struct server *server = view->server;

	begin(view, METRICS_GAUGE, "raftkv_queue_items",
	      "Items that wait: clients for an answer, proposals for their commit, reads for their turn.");
	labelled(view, "queue", "clients", count_clients(&server->clients));
	labelled(view, "queue", "proposals", server->proposals.count);
	labelled(view, "queue", "reads", server->reads_waiting);
	begin(view, METRICS_GAUGE, "raftkv_queue_limit_items",
	      "Limit of raftkv_queue_items. When a queue is full, clients are answered busy.");
	labelled(view, "queue", "clients", CLIENTS_MAX);
	labelled(view, "queue", "proposals", SERVER_WAITING_MAX);
	labelled(view, "queue", "reads", SERVER_WAITING_MAX);
	begin(view, METRICS_GAUGE, "raftkv_queue_bytes",
	      "Bytes of entries that are uncommitted, wait to be written or are cached, and of reads that wait.");
	labelled(view, "queue", "uncommitted", view->more.uncommitted_bytes);
	labelled(view, "queue", "log_writes", view->more.write_queue_bytes);
	labelled(view, "queue", "log_cache", view->status->log_cache_bytes);
	labelled(view, "queue", "reads", server->account.used);
	begin(view, METRICS_GAUGE, "raftkv_queue_limit_bytes", "Limit of raftkv_queue_bytes.");
	labelled(view, "queue", "uncommitted", view->more.uncommitted_bytes_max);
	labelled(view, "queue", "log_writes", view->more.uncommitted_bytes_max);
	labelled(view, "queue", "log_cache", view->more.log_cache_bytes_max);
	labelled(view, "queue", "reads", ACCOUNT_SHARED_MAX + CLIENTS_MAX * ACCOUNT_ASSURED);
}

static void render_syncs(const struct view *view)
{
	struct metrics_histogram syncs = {.sum_us = view->status->sync_us_total};

	_Static_assert(METRICS_BUCKETS == REPLICATOR_SYNC_BUCKETS && METRICS_BUCKET_SHIFT == 4, "the same buckets");
	memcpy(syncs.buckets, view->more.sync_buckets, sizeof syncs.buckets);
	begin(view, METRICS_HISTOGRAM, "raftkv_sync_duration_seconds", "Duration of each write and sync of the log.");
	metrics_histogram(view->text, &syncs);
}

/* Outcomes other than success that a command or a read can have. */
static const struct {
	enum kv_answer answer;
	bool command, read;
} outcomes[] = {
	{KV_ANSWER_NOT_LEADER, true, true}, {KV_ANSWER_UNKNOWN, true, false},	{KV_ANSWER_BUSY, true, true},
	{KV_ANSWER_NOT_READY, true, true},  {KV_ANSWER_DISK_FULL, true, false}, {KV_ANSWER_LOST, false, true},
};
#define N_OUTCOMES (sizeof outcomes / sizeof outcomes[0])

static void label_outcome(const struct view *view, enum kv_answer answer, const uint64_t counters[KV_ANSWERS])
{
	labelled(view, "outcome", kv_answer_name((uint8_t)answer), counters[answer]);
}

static void render_requests(const struct view *view)
{
	const struct server_counters *counters = &view->server->counters;

	begin(view, METRICS_COUNTER, "raftkv_proposals_total",
	      "Commands proposed by clients to this member, by outcome.");
	labelled(view, "outcome", "applied", counters->proposals[KV_ANSWER_OK]);
	for (unsigned k = 0; k < N_OUTCOMES; k++)
		if (outcomes[k].command)
			label_outcome(view, outcomes[k].answer, counters->proposals);
	labelled(view, "outcome", "store_full", counters->refused_growth);
	begin(view, METRICS_COUNTER, "raftkv_reads_total", "Reads by outcome. Stale reads need no other member.");
	labelled(view, "outcome", "answered", view->server->reads_answered);
	labelled(view, "outcome", "answered_stale", counters->stale_reads);
	for (unsigned k = 0; k < N_OUTCOMES; k++)
		if (outcomes[k].read)
			label_outcome(view, outcomes[k].answer, counters->reads);
}

static void render_applications(const struct view *view)
{
	const struct applications *applications = &view->server->applications;
	struct kv_applications list;

	applications_list(applications, view->server->store, clock_us(CLOCK_MONOTONIC), &list);
	begin(view, METRICS_GAUGE, "raftkv_application_bytes", "Memory of the keys with the prefix of each socket.");
	for (unsigned k = 0; k < list.n; k++)
		labelled(view, "socket", list.rows[k].name, list.rows[k].bytes);
	begin(view, METRICS_GAUGE, "raftkv_application_keys", "Keys with the prefix of each socket.");
	for (unsigned k = 0; k < list.n; k++)
		labelled(view, "socket", list.rows[k].name, list.rows[k].keys);
	begin(view, METRICS_GAUGE, "raftkv_application_limit_bytes", "Limit of raftkv_application_bytes: max in raft.conf.");
	for (unsigned k = 0; k < applications->n_quotas; k++)
		labelled(view, "socket", applications->quotas[k].name, applications->quotas[k].limit.max.bytes);
	begin(view, METRICS_COUNTER, "raftkv_application_refused_total", "Writes that did not fit the limit of a socket.");
	for (unsigned k = 0; k < applications->n_quotas; k++)
		labelled(view, "socket", applications->quotas[k].name, applications->quotas[k].refused);
}

static void render_timings(const struct view *view)
{
	begin(view, METRICS_HISTOGRAM, "raftkv_write_duration_seconds",
	      "Leader: time from the arrival of a write to its answer. Measured for one write at a time.");
	metrics_histogram(view->text, &view->server->counters.write_timing.durations);
	begin(view, METRICS_HISTOGRAM, "raftkv_read_duration_seconds", "Leader: the same for linearizable reads.");
	metrics_histogram(view->text, &view->server->counters.read_timing.durations);
}

static void render_process(const struct view *view)
{
	const struct server *server = view->server;
	struct metrics_endpoint_stats endpoint;
	struct service_stats journal;

	begin(view, METRICS_HISTOGRAM, "raftkv_loop_turn_duration_seconds",
	      "Duration of each turn of the event loop. The member does nothing else meanwhile.");
	metrics_histogram(view->text, &server->counters.turns);
	single(view, METRICS_GAUGE, "raftkv_loop_turn_work_max",
	       "Most work of one turn since the start, in units of about a small put.", server->counters.turn_work_max);
	service_get_stats(&journal);
	single(view, METRICS_COUNTER, "raftkv_journal_lines_total", "Lines written to the journal or stderr.",
	       journal.lines);
	single(view, METRICS_COUNTER, "raftkv_journal_suppressed_lines_total", "Repeated lines that were left out.",
	       journal.suppressed);
	single(view, METRICS_COUNTER, "raftkv_journal_dropped_lines_total",
	       "Lines that were lost because nobody read the log.", journal.dropped);
	single_us(view, "raftkv_journal_longest_write_seconds",
		  "Longest time that the process waited for one line to be written.", journal.longest_us);
	metrics_process(view->text, server->started_ms * 1000u);
	metrics_endpoint_get_stats(server->metrics, &endpoint);
	single_us(view, "raftkv_metrics_longest_render_seconds", "Longest time that it took to write these metrics.",
		  endpoint.render_us_max);
}

static void render(void *arg, struct metrics_text *text)
{
	struct server *server = arg;
	struct view view = {.server = server, .status = &server->status, .text = text};

	server_get_facts(server, &view.more, &view.facts);
	render_identity(&view);
	render_facts(&view);
	render_peers(&view);
	if (view.status->role == RAFT_LEADER)
		render_followers(&view);
	render_messages(&view);
	render_queues(&view);
	render_syncs(&view);
	render_requests(&view);
	render_applications(&view);
	render_timings(&view);
	render_process(&view);
}

static void open_endpoint(evutil_socket_t fd, short what, void *arg)
{
	static const struct timeval pause = {.tv_sec = 1};
	struct server *server = arg;
	char message[METRICS_MESSAGE_MAX] = "";
	const struct config_listen *listen = &server->member->metrics;
	struct metrics_endpoint_options options = {.base = server->base,
						   .path = listen->path,
						   .mode = SOCKET_MODE,
						   .host = listen->host,
						   .port = listen->port,
						   .priority = 1,
						   .render = render,
						   .check = server_check,
						   .state = server_write_state,
						   .files = page_files,
						   .arg = server};
	bool is_retry = what == EV_TIMEOUT;

	(void)fd;
	if (metrics_endpoint_open(&options, &server->metrics, message) < 0) {
		if (!is_retry)
			service_log(3, "metrics-failed", "%s; see metrics_listen in raft.conf; trying again", message);
		(void)event_add(server->metrics_event,
				&pause); /* fails only without memory: then there are no metrics */
	} else if (is_retry) {
		service_log(5, "start-resumed", "metrics are served: the address can be had");
	}
}

int server_open_metrics(struct server *server)
{
	if (server->member->metrics.path[0] == '\0' && server->member->metrics.host[0] == '\0')
		return 0;
	server->metrics_event = event_new(server->base, -1, 0, open_endpoint, server);
	if (server->metrics_event == NULL)
		return -ENOMEM;
	open_endpoint(-1, 0, server);
	return 0;
}
