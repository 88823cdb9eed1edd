/*
 * A result keeps its index for as long as its text is the same, so no view needs a rule for the changes that concern it. A new index is
 * taken from the real-time clock, and so also grows across restarts. A call waits only if it has exactly the current index. Forgetting a
 * query, or setting the clock back, therefore costs a client one early reply, and never a missed change.
 */
#include "bridge/agent/api/queries.h"

#include "bridge/agent/api/name_hash.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"

/* An index is the Unix time in units of 100 microseconds, which has 14 digits until the year 2286. It must not be longer, because clients
 * in LuaJIT, such as APISIX, would send it back rounded, as 1.79e+15. */
#define INDEX_UNIT_US 100u
#define QUERY_ALL_SERVICES ""
#define BUCKETS 1024u
#define IDLE_QUERIES_MAX 8192u
/* A view of all services is expensive, and every change may concern it. So it is evaluated only once for all changes within this time. */
#define GATHER_ALL_MS 100u
#define DEFERRED_POLL_US 50000
#define OUTAGE_POLL_MS 1000u

struct catalog_waiter {
	LIST_ENTRY(catalog_waiter) in_query;
	struct catalog_query *query;
	struct api_call *call;
	struct event *end; /* This event fires when the wait may be over, or when the client closes its side of the connection. */
};

/* A call whose reply waits for a current copy. It refers to no query, because a query without waiters may be reused. */
struct deferred_call {
	struct catalog_queries *queries;
	const struct api_view *view;
	struct api_call *call;
};

/* All calls for the same result share a query. */
struct catalog_query {
	LIST_ENTRY(catalog_query) in_bucket;
	TAILQ_ENTRY(catalog_query) in_idle;
	LIST_HEAD(, catalog_waiter) waiters;
	struct event *refresh; /* This event exists only while clients wait. A query without it is in the idle list. */
	struct catalog_queries *queries;
	const struct api_view *view;
	uint64_t service_hash, request_hash, result_hash, index;
};

struct catalog_queries {
	LIST_HEAD(, catalog_query) buckets[BUCKETS]; /* The service selects the bucket. */
	TAILQ_HEAD(, catalog_query) idle; /* These queries have no waiters, and only remember their index. The oldest comes first. */
	unsigned n_idle;
	uint64_t last_index;
};

static bool is_tag(const struct http_option *option)
{
	return line_word_is(&option->name, "tag") && option->value.size > 0;
}

static uint64_t hash_request(const struct api_call *call)
{
	const struct http_target *target = &call->target;
	uint64_t hash = hash_seeded(target->path.data, target->path.size, api_flag(call, "passing"));
	for (unsigned k = 0; k < target->n_options; k++)
		if (is_tag(&target->options[k]))
			hash = hash_seeded(target->options[k].value.data, target->options[k].value.size, hash);
	return hash;
}

static void enter_idle(struct catalog_query *query)
{
	TAILQ_INSERT_TAIL(&query->queries->idle, query, in_idle);
	query->queries->n_idle++;
}

static void leave_idle(struct catalog_query *query)
{
	TAILQ_REMOVE(&query->queries->idle, query, in_idle);
	query->queries->n_idle--;
}

static struct catalog_query *get_query(struct catalog_queries *queries, const struct api_call *call, const struct api_view *view)
{
	const char *service = view->scope == VIEW_OF_SERVICE ? call->subject : QUERY_ALL_SERVICES;
	const struct catalog_query wanted = {
		.queries = queries, .view = view, .service_hash = hash_name(service), .request_hash = hash_request(call)};
	struct catalog_query *query;
	LIST_FOREACH (query, &queries->buckets[wanted.service_hash % BUCKETS], in_bucket)
		if (query->request_hash == wanted.request_hash)
			return query;
	if (queries->n_idle >= IDLE_QUERIES_MAX) {
		query = TAILQ_FIRST(&queries->idle);
		leave_idle(query);
		LIST_REMOVE(query, in_bucket);
	} else {
		query = must_have(malloc(sizeof *query));
	}
	*query = wanted;
	LIST_INSERT_HEAD(&queries->buckets[wanted.service_hash % BUCKETS], query, in_bucket);
	enter_idle(query);
	return query;
}

/* Consul's clients wait for an instance of their own host with the option `hash`, and for every other result with `index`. */
static bool waits_by_hash(const struct api_view *view)
{
	return view->scope == VIEW_OF_HOST;
}

static const char *format_hash(char text[LINE_U64_SIZE_MAX + 1], const struct catalog_query *query)
{
	(void)snprintf(text, LINE_U64_SIZE_MAX + 1, "%016jx", (uintmax_t)query->result_hash);
	return text;
}

static bool has_current_result(const struct api_call *call, const struct catalog_query *query)
{
	char hash[LINE_U64_SIZE_MAX + 1];
	return waits_by_hash(query->view) ? strcmp(api_option(call, "hash"), format_hash(hash, query)) == 0 : call->index == query->index;
}

/* Go's watch plan takes the hash from the body, and its other callers from the header. The result is an object, which gets one more field.
 */
static void send_hashed_result(struct api_call *call, const struct catalog_query *query, struct evbuffer *result)
{
	char hash[LINE_U64_SIZE_MAX + 1];
	if (evbuffer_get_length(result) == 0) {
		api_reject(call, 404, "this host has no service with this ID");
		return;
	}
	api_add_header(call, "X-Consul-ContentHash", format_hash(hash, query));
	evbuffer_add_printf(api_output(call), "{\"ContentHash\":\"%s\",", hash);
	evbuffer_add(api_output(call), evbuffer_pullup(result, -1) + 1, evbuffer_get_length(result) - 1);
	api_reply(call);
}

/* Returns true if the copy is recent enough for the call. The options have Consul's meaning, where `stale` and `cached` ignore values. */
static bool accepts_copy(const struct api_call *call, const struct api_view *view, struct agent_time now)
{
	if (view->scope == VIEW_OF_HOST || view->is_constant)
		return true;
	if (api_flag(call, "consistent"))
		return catalog_watch_is_within(call->agent->watch, 0, now);
	if (call->max_stale_ms == 0 && (target_has(&call->target, "stale") || target_has(&call->target, "cached")))
		return true;
	return catalog_watch_is_within(call->agent->watch, call->max_stale_ms, now);
}

/* Waiting calls may take only half of a caller's connections, so that it can still register and send heartbeats. */
static bool admit_waiting_call(struct api_call *call)
{
	if (call->caller->quota.n_connections <= call->caller->quota.connections_max / 2)
		return true;
	api_reject(call, 429, "there are too many blocking queries; try again later");
	return false;
}

static void poll_deferred(EVENT_ARGUMENTS)
{
	struct deferred_call *deferred = arg;
	struct api_call *call = deferred->call;
	const struct agent_time now = agent_time_now();
	/* The descriptor of a closed connection may already belong to another client. */
	if (evhttp_request_get_connection(call->request) == NULL)
		api_reject(call, 400, "the client has closed its connection");
	else if (accepts_copy(call, deferred->view, now) || catalog_watch_ms_until_outage(call->agent->watch, now) == 0)
		queries_serve(deferred->queries, call, deferred->view, now);
	else
		event_base_once(call->agent->base, -1, EV_TIMEOUT, poll_deferred, deferred, &(struct timeval){.tv_usec = DEFERRED_POLL_US});
}

/* A call that does not accept the copy fails only in an outage. Until then it waits, so that an election or a restart causes no error. */
static void defer_or_reject(struct api_call *call, const struct catalog_query *query, struct agent_time now)
{
	if (catalog_watch_ms_until_outage(call->agent->watch, now) == 0) {
		api_reject(call, 500, "this host's copy of the catalog is out of date, and the query does not allow such stale data: %s",
			   catalog_watch_cause(call->agent->watch));
	} else if (admit_waiting_call(call)) {
		struct deferred_call *deferred = arena_get(&call->arena, sizeof *deferred);
		*deferred = (struct deferred_call){.queries = query->queries, .view = query->view, .call = call};
		event_base_once(call->agent->base, -1, EV_TIMEOUT, poll_deferred, deferred, NULL);
	}
}

static void send_result(struct api_call *call, const struct catalog_query *query, struct evbuffer *result, struct agent_time now)
{
	if (waits_by_hash(query->view)) {
		send_hashed_result(call, query, result);
		return;
	}
	if (!accepts_copy(call, query->view, now)) {
		defer_or_reject(call, query, now);
		return;
	}
	const bool is_old = !catalog_watch_is_within(call->agent->watch, 0, now);
	api_add_number_header(call, "X-Consul-Index", query->index);
	api_add_number_header(call, "X-Consul-LastContact", is_old ? catalog_watch_age_ms(call->agent->watch, now) : 0);
	api_add_header(call, "X-Consul-KnownLeader", is_old ? "false" : "true");
	api_add_header(call, "X-Consul-Effective-Consistency", "stale");
	int r = evbuffer_add_buffer_reference(api_output(call), result);
	raft_assert(r == 0);
	api_reply(call);
}

/* Returns the call, which still needs its reply. */
static struct api_call *end_wait(struct catalog_waiter *waiter)
{
	struct catalog_query *query = waiter->query;
	event_free(waiter->end);
	LIST_REMOVE(waiter, in_query);
	if (LIST_EMPTY(&query->waiters)) {
		event_free(query->refresh);
		query->refresh = NULL;
		enter_idle(query);
	}
	return waiter->call;
}

static uint64_t render(const struct api_view *view, const struct api_call *call, struct evbuffer *result)
{
	const char **tags = must_have(calloc(call->target.n_options + 1, sizeof(void *)));
	struct view_request request = {.datacenter = call->agent->host->datacenter,
				       .subject = call->subject,
				       .tags = tags,
				       .worst = api_flag(call, "passing") ? CHECK_PASSING : CHECK_CRITICAL};
	for (unsigned k = 0; k < call->target.n_options; k++)
		if (is_tag(&call->target.options[k]))
			tags[request.n_tags++] = (const char *)call->target.options[k].value.data;
	uint64_t hash = view_render(view, call->agent->copy, &request, result);
	free(tags);
	return hash;
}

/* Returns the current result, which the caller frees. If it has changed, all waiters get it. */
static struct evbuffer *evaluate(struct catalog_query *query, const struct api_call *call, struct agent_time now)
{
	struct evbuffer *result = must_have(evbuffer_new());
	uint64_t hash = render(query->view, call, result);
	if (query->index == 0 || hash != query->result_hash) {
		query->result_hash = hash;
		query->index = max_u64(query->queries->last_index + 1, now.real_us / INDEX_UNIT_US);
		query->queries->last_index = query->index;
		while (!LIST_EMPTY(&query->waiters))
			send_result(end_wait(LIST_FIRST(&query->waiters)), query, result, now);
	}
	return result;
}

static void on_refresh(EVENT_ARGUMENTS)
{
	struct catalog_query *query = arg;
	evbuffer_free(evaluate(query, LIST_FIRST(&query->waiters)->call, agent_time_now()));
}

/* Returns the time after which the waiter must be checked again, or 0 if its wait is over. An outage ends the wait of a call that does not
 * accept the old copy, because its client would otherwise take the silence to mean that the result is still valid. */
static uint64_t next_check_ms(const struct catalog_waiter *waiter, struct agent_time now)
{
	const struct api_call *call = waiter->call;
	const uint64_t end_ms = call->arrival.monotonic_ms + call->wait_ms;
	uint64_t delay_ms = catalog_watch_ms_until_outage(call->agent->watch, now);
	if (delay_ms == 0 && accepts_copy(call, waiter->query->view, now))
		delay_ms = OUTAGE_POLL_MS;
	return min_u64(delay_ms, max_u64(end_ms, now.monotonic_ms) - now.monotonic_ms);
}

static void on_wait_end(EVENT_ARGUMENTS)
{
	struct catalog_waiter *waiter = arg;
	const struct agent_time now = agent_time_now();
	const uint64_t delay_ms = (what & EV_READ) != 0 ? 0 : next_check_ms(waiter, now);
	if (delay_ms > 0) {
		timer_set(waiter->end, delay_ms);
		return;
	}
	struct api_call *call = end_wait(waiter);
	struct evbuffer *result = evaluate(waiter->query, call, now);
	send_result(call, waiter->query, result, now);
	evbuffer_free(result);
}

static void begin_wait(struct api_call *call, struct catalog_query *query, struct agent_time now)
{
	if (!admit_waiting_call(call))
		return;
	if (LIST_EMPTY(&query->waiters)) {
		leave_idle(query);
		query->refresh = evtimer_new(call->agent->base, on_refresh, query);
	}
	struct catalog_waiter *waiter = arena_get(&call->arena, sizeof *waiter);
	*waiter = (struct catalog_waiter){
		.query = query, .call = call, .end = event_new(call->agent->base, call->fd, EV_READ, on_wait_end, waiter)};
	raft_assert(query->refresh != NULL && waiter->end != NULL);
	LIST_INSERT_HEAD(&query->waiters, waiter, in_query);
	timer_set(waiter->end, next_check_ms(waiter, now));
}

void queries_serve(struct catalog_queries *queries, struct api_call *call, const struct api_view *view, struct agent_time now)
{
	if (view->scope != VIEW_OF_HOST && !copy_is_known(call->agent->copy)) {
		api_reject(call, 503, "raft-agent has not been able to read the catalog yet; run 'raftctl health'");
		return;
	}
	struct catalog_query *query = get_query(queries, call, view);
	/* A query with waiters is evaluated after every change, so its index is current without another evaluation. */
	if (has_current_result(call, query) && !LIST_EMPTY(&query->waiters)) {
		begin_wait(call, query, now);
		return;
	}
	struct evbuffer *result = evaluate(query, call, now);
	if (has_current_result(call, query))
		begin_wait(call, query, now);
	else
		send_result(call, query, result, now);
	evbuffer_free(result);
}

static void schedule_refresh(const struct catalog_queries *queries, const char *service, uint64_t delay_ms)
{
	uint64_t hash = hash_name(service);
	struct catalog_query *query;
	LIST_FOREACH (query, &queries->buckets[hash % BUCKETS], in_bucket)
		if (query->service_hash == hash && query->refresh != NULL && !evtimer_pending(query->refresh, NULL))
			timer_set(query->refresh, delay_ms);
}

static void on_copy_changed(void *arg, const struct instance *before, const struct instance *after)
{
	schedule_refresh(arg, after != NULL ? after->name : before->name, 0);
	schedule_refresh(arg, QUERY_ALL_SERVICES, GATHER_ALL_MS);
}

struct catalog_queries *queries_new(struct catalog_copy *copy)
{
	struct catalog_queries *queries = must_have(calloc(1, sizeof *queries));
	TAILQ_INIT(&queries->idle);
	copy_set_observer(copy, on_copy_changed, queries);
	return queries;
}
