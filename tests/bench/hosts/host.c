/* See host.h. The engine gets the options that bridge/proxy/bridge.c gives it. */
#include "tests/bench/hosts/host.h"

#include "common/base/minmax.h"
#include "kv/client/base/key_space.h"
#include "kv/client/links/member_connections.h"
#include "kv/client/links/membership.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#define WATCHED_KEY "config/shared"
#define LOCK_WAIT_MS 60000U /* A lost lock's key stays in the store until its lease has expired. */
#define READ_INTERVAL_MS 1000U
#define NAME_SIZE 32U

enum lock_state { LOCK_WANTED, LOCK_REQUESTED, LOCK_HELD };

struct host {
	struct hosts_shared *shared;
	struct client_credentials access;
	struct member_connections *connections;
	struct pool pool;
	struct engine *engine;
	uint64_t now_ms;
	bool has_frames;

	char lock_key[NAME_SIZE];
	enum lock_state lock;
	struct stream *holder;
	uint64_t renewed_ms;

	struct stream *reader;
	uint64_t read_due_ms;

	struct watch *watch;
	uint64_t heard_ms; /* when the watch has last delivered something; 0 before the first time */
};

/* The clients with the lock and the reads -------------------------------------------------------------- */

static void on_answered(void *owner, const struct answer *answer)
{
	struct host *host = owner;
	struct hosts_figures *figures = &host->shared->figures;
	if (answer->request_kind == REQUEST_READ)
		*(answer->kind == ANSWER_PROBLEM ? &figures->failed_reads : &figures->reads) += 1;
	else
		host->lock = answer->kind == ANSWER_OK ? LOCK_HELD : LOCK_WANTED;
}

static void on_lost(void *owner, const struct line_problem *why)
{
	struct host *host = owner;
	(void)why;
	host->shared->figures.lost_locks++;
	host->lock = LOCK_WANTED;
}

static size_t holder_capacity(const void *owner)
{
	(void)owner;
	return UINT16_MAX;
}

/* Each attempt has a new stream, because a bridge closes the connection of a lost lock. */
static void request_lock(struct host *host)
{
	const struct bytes key = {(const uint8_t *)host->lock_key, strlen(host->lock_key)};
	const struct request_call call = {.kind = REQUEST_HOLD, .operation = KV_PUT, .expected = LOCK_WAIT_MS, .key = key, .value = key};
	(void)stream_free(host->holder);
	host->holder = stream_new(host->engine, host);
	host->lock = LOCK_REQUESTED;
	if (host->holder == NULL || !stream_accepts(host->holder) ||
	    !stream_submit(host->holder, &call, &key_space_all, host->now_ms, host->now_ms))
		host->lock = LOCK_WANTED;
}

/* A read is left out while the last one is unanswered. */
static void read_key(struct host *host)
{
	const struct request_call call = {
		.kind = REQUEST_READ, .type = KV_REQUEST_GET, .key = {(const uint8_t *)WATCHED_KEY, strlen(WATCHED_KEY)}};
	host->read_due_ms = host->now_ms + READ_INTERVAL_MS;
	if (stream_is_idle(host->reader) && !stream_submit(host->reader, &call, &key_space_all, host->now_ms, host->now_ms))
		host->shared->figures.failed_reads++;
}

/* The client with the watch ---------------------------------------------------------------------------- */

static void on_change(void *arg, const struct kv_event *event)
{
	const struct host *host = arg;
	(void)event;
	host->shared->figures.changes++;
	host->shared->figures.last_change_ms = host->now_ms;
}

static void on_progress(void *arg, uint64_t index)
{
	struct host *host = arg;
	(void)index;
	host->heard_ms = host->now_ms;
}

static void on_ended(void *arg, const struct line_problem *why)
{
	struct host *host = arg;
	(void)why;
	host->shared->figures.ended_watches++;
	host->watch = NULL;
}

static void open_watch(struct host *host)
{
	static const struct watch_events events = {.event = on_change, .at = on_progress, .ended = on_ended};
	const struct watch_options options = {
		.events = &events, .arg = host, .prefix = (const uint8_t *)WATCHED_KEY, .prefix_size = strlen(WATCHED_KEY)};
	host->watch = watch_open(engine_watches(host->engine), &options, host->now_ms);
}

/* The bridge ------------------------------------------------------------------------------------------- */

static int start_engine(struct host *host)
{
	const struct config *config = &host->shared->config;
	const struct member_connections_options connections = {.config = config, .access = &host->access, .control = true};
	struct kv_membership configured;
	struct engine_options options = {.streams = {.answered = on_answered, .lost = on_lost, .capacity = holder_capacity},
					 .pool = &host->pool,
					 .cluster = kv_cluster_id(config->cluster_name),
					 .configured = &configured,
					 .timeout_ms = config->request_timeout_ms,
					 .silence_ms =
						 (uint32_t)min_u64(config->election_timeout_min_ms + 250, config->election_timeout_max_ms)};
	membership_from_config(config, &configured);
	if (getrandom(&options.nonce, sizeof options.nonce, 0) != sizeof options.nonce)
		return -EIO;
	int r = member_connections_new(&connections, &host->connections);
	if (r < 0)
		return r;
	options.links = member_connections_links(host->connections);
	r = engine_new(&options, &host->engine);
	if (r < 0)
		return r;
	host->reader = stream_new(host->engine, host);
	return host->reader != NULL ? 0 : -ENOMEM;
}

int host_new(struct hosts_shared *shared, unsigned number, struct host **ret_host)
{
	char key_name[NAME_SIZE];
	struct host *host = calloc(1, sizeof *host);
	if (host == NULL)
		return -ENOMEM;
	*ret_host = host;
	host->shared = shared;
	(void)snprintf(host->lock_key, sizeof host->lock_key, "locks/host-%u", number);
	(void)snprintf(key_name, sizeof key_name, "host-%u.key", number);
	if (!access_read(&host->access, shared->config_path, &shared->config, (const char *const[]){key_name, NULL}))
		return -ENOKEY;
	return start_engine(host);
}

int host_fd(const struct host *host)
{
	return member_connections_fd(host->connections);
}

void host_record_waits(const struct host *host, uint64_t now_ms)
{
	struct hosts_figures *figures = &host->shared->figures;
	if (host->heard_ms != 0)
		figures->silence_ms = max_u64(figures->silence_ms, now_ms - host->heard_ms);
	if (host->lock == LOCK_HELD)
		figures->lease_age_ms = max_u64(figures->lease_age_ms, now_ms - host->renewed_ms);
}

uint64_t host_run(struct host *host, bool is_readable, uint64_t now_ms)
{
	host->now_ms = now_ms;
	host_record_waits(host, now_ms);
	host->has_frames |= is_readable;
	for (unsigned n = 0; host->has_frames && n < MEMBER_CONNECTIONS_EVENTS_MAX; n++)
		host->has_frames = member_connections_receive(host->connections, host->engine, now_ms);
	if (host->lock == LOCK_WANTED)
		request_lock(host);
	if (host->watch == NULL)
		open_watch(host);
	if (now_ms >= host->read_due_ms)
		read_key(host);
	engine_tick(host->engine, now_ms);
	host->renewed_ms = engine_get_stats(host->engine).holds.renewed_ms;
	uint64_t due_ms = min_u64(engine_due_ms(host->engine, now_ms), host->read_due_ms);
	host->has_frames = member_connections_pending(host->connections);
	return host->has_frames || host->lock == LOCK_WANTED ? now_ms : due_ms;
}

bool host_is_settled(const struct host *host, uint64_t since_ms, uint64_t now_ms)
{
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		const struct engine_member member = engine_get_member(host->engine, k, now_ms);
		if (member.id != 0 && !member.up)
			return false;
	}
	return host->lock == LOCK_HELD && host->renewed_ms > since_ms && host->watch != NULL && host->heard_ms > since_ms;
}
