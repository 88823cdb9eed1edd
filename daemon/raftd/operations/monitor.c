/*
 * See monitor.h. Facts that are one number for the whole member come from kv/protocol/facts.def. This file has the other metrics: numbers with
 * labels, histograms, and what only monitoring needs. The names are also in docs/reference/metrics.md; a test compares the two.
 */
#include "daemon/raftd/operations/monitor.h"

#include "daemon/raftd/operations/answers.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/metrics/local.h"
#include "common/metrics/process.h"
#include "kv/dashboard/page.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>

#define SOCKET_MODE 0660u

struct view {
	const struct health *health;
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
	metrics_value(view->text, METRICS_LABELS("member", id, "cluster", view->health->member->config->cluster_name),
		      1);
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
	       "1 while the disk has no free space for the log. Large writes are rejected first, then all.",
	       view->more.disk_full);
	single(view, METRICS_GAUGE, "raftkv_overdue_keys", "Keys that wait for their deletion, because their TTL has run out or their lease has ended.",
	       kv_store_overdue_keys(view->health->member->store, view->status->time_ms));
}

/* Other members --------------------------------------------------------------------------------------- */

static void peer_sample(const struct view *view, uint64_t peer, uint64_t value)
{
	char id[24];
	(void)snprintf(id, sizeof id, "%" PRIu64, peer);
	labelled(view, "peer", id, value);
}

/* Renders a metric with one sample for each other member. The expression `value` may use the variables `peer` and `more`. */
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

/* Renders the metrics that only a leader knows. */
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
	PEERS(GAUGE, "raftkv_peer_silent", "Leader: 1 while the other member does not reply.",
	      view->more.followers[k].state == REPLICATOR_FOLLOWER_SILENT);
	PEERS(GAUGE, "raftkv_peer_behind",
	      "Leader: 1 while the other member replies, but its replication has lagged or stalled for five seconds.",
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
	      "Messages to the other member that were dropped, by reason. Raft retransmits them if necessary.");
	for (unsigned k = 0; k < view->more.n_peers; k++) {
		const struct replicator_peer_metrics *peer = &view->more.peers[k];
		(void)snprintf(id, sizeof id, "%" PRIu64, peer->id);
		metrics_value(view->text, METRICS_LABELS("peer", id, "reason", "queue_full"), peer->dropped_full);
		metrics_value(view->text, METRICS_LABELS("peer", id, "reason", "unconnected"),
			      peer->dropped_unconnected);
	}
	begin(view, METRICS_COUNTER, "raftkv_refused_messages_total",
	      "Messages that were received and rejected: malformed, or from a data directory that is not a member's.");
	labelled(view, "reason", "malformed", view->status->bad_frames);
	labelled(view, "reason", "no_member", view->more.stale_frames);
}

/* Queues, syncs, requests ----------------------------------------------------------------------------- */

static void render_queues(const struct view *view)
{
	const struct health *health = view->health;

	begin(view, METRICS_GAUGE, "raftkv_queue_items",
	      "Queue lengths: clients that await a reply, proposals that await their commit, and pending reads.");
	labelled(view, "queue", "clients", clients_count(health->clients));
	labelled(view, "queue", "proposals", health->writes->proposals.count);
	labelled(view, "queue", "reads", health->reads->waiting);
	begin(view, METRICS_GAUGE, "raftkv_queue_limit_items",
	      "Limit of raftkv_queue_items. When a queue is full, clients get the error busy.");
	labelled(view, "queue", "clients", CLIENTS_MAX);
	labelled(view, "queue", "proposals", CLIENTS_WAITING_MAX);
	labelled(view, "queue", "reads", CLIENTS_WAITING_MAX);
	begin(view, METRICS_GAUGE, "raftkv_queue_bytes",
	      "Memory use by queue: uncommitted, unwritten and cached log entries; clients' queued requests and replies; the reply "
	      "cache and change history (sessions); and the total for clients, including libzmq's maximum.");
	labelled(view, "queue", "uncommitted", view->more.uncommitted_bytes);
	labelled(view, "queue", "log_writes", view->more.write_queue_bytes);
	labelled(view, "queue", "log_cache", view->status->log_cache_bytes);
	labelled(view, "queue", "clients", health->clients->account.used);
	labelled(view, "queue", "sessions", kv_store_kept_memory(health->member->store));
	labelled(view, "queue", "all_clients", clients_memory(health->clients));
	begin(view, METRICS_GAUGE, "raftkv_queue_limit_bytes", "Limit of raftkv_queue_bytes.");
	labelled(view, "queue", "uncommitted", view->more.uncommitted_bytes_max);
	labelled(view, "queue", "log_writes", view->more.uncommitted_bytes_max);
	labelled(view, "queue", "log_cache", view->more.log_cache_bytes_max);
	labelled(view, "queue", "all_clients", clients_memory_max(health->clients));
	labelled(view, "queue", "clients", health->clients->account.max);
	labelled(view, "queue", "sessions", kv_store_kept_memory_max(health->member->store));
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
	const struct writes *writes = view->health->writes;
	const struct reads *reads = view->health->reads;

	begin(view, METRICS_COUNTER, "raftkv_proposals_total",
	      "Commands proposed by clients to this member, by outcome.");
	labelled(view, "outcome", "applied", writes->outcomes[KV_ANSWER_OK]);
	for (unsigned k = 0; k < N_OUTCOMES; k++)
		if (outcomes[k].command)
			label_outcome(view, outcomes[k].answer, writes->outcomes);
	labelled(view, "outcome", "store_full", writes->limits.rejected_growth);
	begin(view, METRICS_COUNTER, "raftkv_reads_total", "Reads by outcome. Stale reads need no other member.");
	labelled(view, "outcome", "answered", reads->outcomes[KV_ANSWER_OK]);
	labelled(view, "outcome", "answered_stale", reads->stale_answers);
	for (unsigned k = 0; k < N_OUTCOMES; k++)
		if (outcomes[k].read)
			label_outcome(view, outcomes[k].answer, reads->outcomes);
	single(view, METRICS_COUNTER, "raftkv_witnessed_reads_total",
	       "Linearizable reads that needed no heartbeats, because their bridge confirmed the leadership.", reads->witnessed);
	single(view, METRICS_COUNTER, "raftkv_watch_read_bytes_total", "Bytes of log entries that were read, from memory or disk, to serve watches.",
	       reads->watch_log_bytes);
}

static void render_applications(const struct view *view)
{
	const struct applications *applications = &view->health->writes->limits.applications;
	struct kv_applications list;

	applications_list(applications, view->health->member->store, clock_us(CLOCK_MONOTONIC), &list);
	begin(view, METRICS_GAUGE, "raftkv_application_bytes", "Memory used by the keys of each socket's key prefix and its databases, without caches.");
	for (unsigned k = 0; k < list.n; k++)
		labelled(view, "socket", list.rows[k].name, list.rows[k].bytes);
	begin(view, METRICS_GAUGE, "raftkv_application_keys", "Number of keys of each socket's key prefix and its databases, without caches.");
	for (unsigned k = 0; k < list.n; k++)
		labelled(view, "socket", list.rows[k].name, list.rows[k].keys);
	begin(view, METRICS_GAUGE, "raftkv_application_limit_bytes",
	      "Quota for raftkv_application_bytes, from 'raftctl app' or max in raft.conf.");
	for (unsigned k = 0; k < list.n; k++)
		if (list.rows[k].max != 0)
			labelled(view, "socket", list.rows[k].name, list.rows[k].max);
	begin(view, METRICS_COUNTER, "raftkv_application_refused_total",
	      "Writes that were rejected because of the quota of a socket.");
	for (unsigned k = 0; k < list.n; k++)
		if (list.rows[k].max != 0)
			labelled(view, "socket", list.rows[k].name, applications_rejected(applications, list.rows[k].name));
}

static void render_caches(const struct view *view)
{
	const struct caches *caches = &view->health->writes->limits.applications.caches;
	const struct cache *rows = caches->rows;
	struct kv_usage usage[KV_APPS_MAX];

	for (unsigned k = 0; k < caches->n; k++)
		usage[k] = kv_scope_usage(view->health->member->store, &rows[k].scope);
	begin(view, METRICS_GAUGE, "raftkv_cache_bytes", "Memory used by the keys in each application's cache.");
	for (unsigned k = 0; k < caches->n; k++)
		labelled(view, "socket", rows[k].name, usage[k].bytes);
	begin(view, METRICS_GAUGE, "raftkv_cache_keys", "Number of keys in each application's cache.");
	for (unsigned k = 0; k < caches->n; k++)
		labelled(view, "socket", rows[k].name, usage[k].keys);
	begin(view, METRICS_GAUGE, "raftkv_cache_limit_bytes", "Size above which a cache evicts keys, from 'raftctl app set --cache'.");
	for (unsigned k = 0; k < caches->n; k++)
		labelled(view, "socket", rows[k].name, rows[k].size);
	begin(view, METRICS_COUNTER, "raftkv_cache_hits_total", "Reads of a cache that found their key.");
	for (unsigned k = 0; k < caches->n; k++)
		labelled(view, "socket", rows[k].name, rows[k].counters.hits);
	begin(view, METRICS_COUNTER, "raftkv_cache_misses_total", "Reads of a cache that did not find their key.");
	for (unsigned k = 0; k < caches->n; k++)
		labelled(view, "socket", rows[k].name, rows[k].counters.misses);
	begin(view, METRICS_COUNTER, "raftkv_cache_evictions_total", "Leader: keys that a cache has evicted.");
	for (unsigned k = 0; k < caches->n; k++)
		labelled(view, "socket", rows[k].name, rows[k].counters.evictions);
	begin(view, METRICS_COUNTER, "raftkv_cache_early_evictions_total", "Leader: keys that a cache has evicted because memory or disk space was short.");
	for (unsigned k = 0; k < caches->n; k++)
		labelled(view, "socket", rows[k].name, rows[k].counters.early_evictions);
	begin(view, METRICS_COUNTER, "raftkv_cache_rejected_total", "Writes that were rejected because leased keys had filled a cache.");
	for (unsigned k = 0; k < caches->n; k++)
		labelled(view, "socket", rows[k].name, rows[k].rejected);
}

static void render_timings(const struct view *view)
{
	begin(view, METRICS_HISTOGRAM, "raftkv_write_duration_seconds",
	      "Leader: time from the arrival of a write to its reply. Sampled for one write at a time.");
	metrics_histogram(view->text, &view->health->writes->timing.durations);
	begin(view, METRICS_HISTOGRAM, "raftkv_read_duration_seconds", "Leader: time from the arrival of a linearizable read to its "
								       "reply. Sampled for one batch at a time.");
	metrics_histogram(view->text, &view->health->reads->timing.durations);
}

static uint64_t longest_render_us(const struct metrics_endpoint *endpoint)
{
	struct metrics_endpoint_stats stats = {0};
	if (endpoint != NULL)
		metrics_endpoint_get_stats(endpoint, &stats);
	return stats.render_us_max;
}

static void render_process(const struct view *view, const struct member_monitor *monitor)
{
	const struct health *health = view->health;
	struct service_stats journal;

	begin(view, METRICS_HISTOGRAM, "raftkv_loop_turn_duration_seconds",
	      "Duration of each event loop iteration, during which the member does nothing else.");
	metrics_histogram(view->text, &health->iterations);
	single(view, METRICS_GAUGE, "raftkv_loop_turn_work_max",
	       "Highest cost of one event loop iteration since the start, in units of about one small put.", health->turn_work_max);
	single(view, METRICS_COUNTER, "raftkv_loop_work_total", "Cost of all event loop iterations, in units of about one small put.", health->total_work);
	service_get_stats(&journal);
	single(view, METRICS_COUNTER, "raftkv_journal_lines_total", "Lines written to the journal or stderr.",
	       journal.lines);
	single(view, METRICS_COUNTER, "raftkv_journal_suppressed_lines_total", "Repeated log lines that were suppressed.",
	       journal.suppressed);
	single(view, METRICS_COUNTER, "raftkv_journal_dropped_lines_total",
	       "Log lines that were dropped because the journal or stderr was blocked.", journal.dropped);
	single_us(view, "raftkv_journal_longest_write_seconds",
		  "Longest time that the process waited for one line to be written.", journal.longest_us);
	metrics_process(view->text, health->member->started_ms * 1000u);
	single_us(view, "raftkv_metrics_longest_render_seconds", "Longest time that it took to render these metrics.",
		  max_u64(longest_render_us(monitor->endpoint), longest_render_us(monitor->local)));
}

static void render_metrics(void *arg, struct metrics_text *text)
{
	const struct member_monitor *monitor = arg;
	struct health *health = monitor->health;
	struct view view = {.health = health, .status = &health->member->status, .text = text};

	health_get_status(health, &view.more, &view.facts);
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
	render_caches(&view);
	render_timings(&view);
	render_process(&view, monitor);
}

/* The page for browsers -------------------------------------------------------------------------------- */

static const struct replicator_peer_status *find_peer(const struct replicator_status *status, uint64_t id)
{
	for (unsigned k = 0; k < status->n_peers; k++)
		if (status->peers[k].id == id)
			return &status->peers[k];
	return NULL;
}

static void describe_peer(const struct replicator_status *status, struct status_member *member)
{
	const struct replicator_peer_status *peer = find_peer(status, member->id);
	bool is_silent = member->replication != NULL && member->replication->state == KV_FOLLOWER_SILENT;
	member->reachable = peer != NULL && peer->connected && !is_silent;
	member->lag = STATUS_LAG_UNKNOWN;
	if (peer != NULL && status->role == RAFT_LEADER)
		member->lag = status->last_index > peer->match ? status->last_index - peer->match : 0;
}

/* Lists the cluster's members, or the members in raft.conf before the cluster is founded. */
static unsigned list_members(const struct health *health, struct replicator_membership *membership,
			     struct status_member members[RAFT_MEMBERS_MAX])
{
	const struct config *config = health->member->config;
	unsigned n = 0;
	replicator_get_membership(health->member->replicator, membership);
	for (; n < membership->n_members; n++)
		members[n] = (struct status_member){.id = membership->members[n].id,
						  .client = membership->members[n].client,
						  .is_voter = membership->members[n].role == REPLICATOR_VOTER};
	for (; membership->n_members == 0 && n < config->n_members; n++)
		members[n] = (struct status_member){.id = config->members[n].id, .client = config->members[n].client};
	return n;
}

/* Writes the data for the browser page: this member's full status, and what it knows about the other members. */
static bool write_state(void *arg, struct metrics_text *text)
{
	struct health *health = ((const struct member_monitor *)arg)->health;
	struct replicator_metrics metrics;
	struct replicator_membership membership;
	struct kv_member_status facts;
	struct kv_replication replication;
	struct status_member members[RAFT_MEMBERS_MAX];
	struct kv_applications applications;
	struct kv_caches statistics;
	const struct caches *caches = &health->writes->limits.applications.caches;
	unsigned n = list_members(health, &membership, members);
	struct page_state state = {.member = health->member->own->id,
				   .cluster = health->member->config->cluster_name,
				   .members = members,
				   .n_members = n,
				   .applications = &applications,
				   .caches = &statistics,
				   .event_log = &health->event_log,
				   .now_ms = clock_ms(CLOCK_MONOTONIC)};
	health_get_status(health, &metrics, &facts);
	answers_replication(&health->member->status, &metrics, &replication);
	for (unsigned k = 0; k < n; k++) {
		if (members[k].id != state.member) {
			members[k].replication = kv_replication_find(&replication, members[k].id);
			describe_peer(&health->member->status, &members[k]);
			continue;
		}
		members[k].reachable = members[k].has_status = true;
		members[k].status = facts;
		members[k].status.n_fields = KV_FACTS;
	}
	applications_list(&health->writes->limits.applications, health->member->store, clock_us(CLOCK_MONOTONIC),
			  &applications);
	for (statistics.n = 0; statistics.n < caches->n; statistics.n++)
		statistics.rows[statistics.n] = caches_statistics(&caches->rows[statistics.n], health->member->store);
	page_write(&state, text);
	return true;
}

/* The endpoint ----------------------------------------------------------------------------------------- */

static bool check(void *arg, bool ready, struct metrics_text *text)
{
	return health_check(((const struct member_monitor *)arg)->health, ready, text);
}

static struct metrics_endpoint_options endpoint_options(struct member_monitor *monitor)
{
	const struct config_listen *listen = &monitor->health->member->own->metrics;
	return (struct metrics_endpoint_options){.base = event_get_base(monitor->retry),
						 .path = listen->path,
						 .mode = SOCKET_MODE,
						 .host = listen->host,
						 .port = listen->port,
						 .priority = 1,
						 .render = render_metrics,
						 .check = check,
						 .state = write_state,
						 .files = page_files,
						 .arg = monitor};
}

static void open_endpoint(evutil_socket_t fd, short what, void *arg)
{
	static const struct timeval pause = {.tv_sec = 1};
	struct member_monitor *monitor = arg;
	char message[METRICS_MESSAGE_MAX] = "";
	const struct metrics_endpoint_options options = endpoint_options(monitor);
	bool is_retry = what == EV_TIMEOUT;

	(void)fd;
	if (metrics_endpoint_open(&options, &monitor->endpoint, message) < 0) {
		if (!is_retry)
			service_log(LOG_ERR, "metrics-failed", "%s; see metrics_listen in raft.conf; trying again", message);
		(void)event_add(monitor->retry, &pause); /* fails only without memory: then there are no metrics */
	} else if (is_retry) {
		service_log(LOG_NOTICE, "start-resumed", "the metrics address has become available, and metrics are served");
	}
}

int monitor_open(struct member_monitor *monitor, struct health *health, struct event_base *base)
{
	const struct config_listen *listen = &health->member->own->metrics;
	*monitor = (struct member_monitor){.health = health, .retry = event_new(base, -1, 0, open_endpoint, monitor)};
	if (monitor->retry == NULL)
		return -ENOMEM;
	monitor->local = metrics_local_open(endpoint_options(monitor));
	if (listen->path[0] != '\0' || listen->host[0] != '\0')
		open_endpoint(-1, 0, monitor);
	return 0;
}

void monitor_close(struct member_monitor *monitor)
{
	if (monitor->retry != NULL)
		event_free(monitor->retry);
	metrics_endpoint_free(monitor->endpoint);
	metrics_endpoint_free(monitor->local);
}
