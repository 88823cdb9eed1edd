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

struct catalog_waiter {
	LIST_ENTRY(catalog_waiter) in_query;
	struct catalog_query *query;
	struct api_call *call;
	struct event *end; /* This event fires when the wait is over, or when the client closes its side of the connection. */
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

static void send_result(struct api_call *call, const struct catalog_query *query, struct evbuffer *result, struct agent_time now)
{
	if (waits_by_hash(query->view)) {
		send_hashed_result(call, query, result);
		return;
	}
	const struct error_message problem = catalog_watch_problem(call->agent->watch, now);
	bool is_old = error_is_set(&problem);
	if (is_old && api_flag(call, "consistent")) {
		api_reject(call, 500, "the option consistent needs a current copy of the catalog, but %s", problem.text);
		return;
	}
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

static void on_wait_end(EVENT_ARGUMENTS)
{
	struct catalog_waiter *waiter = arg;
	struct api_call *call = end_wait(waiter);
	const struct agent_time now = agent_time_now();
	struct evbuffer *result = evaluate(waiter->query, call, now);
	send_result(call, waiter->query, result, now);
	evbuffer_free(result);
}

static void begin_wait(struct api_call *call, struct catalog_query *query)
{
	/* Blocking queries may take only half of a caller's connections, so that it can still register and send heartbeats. */
	if (call->caller->quota.n_connections > call->caller->quota.connections_max / 2) {
		api_reject(call, 429, "there are too many blocking queries; try again later");
		return;
	}
	if (LIST_EMPTY(&query->waiters)) {
		leave_idle(query);
		query->refresh = evtimer_new(call->agent->base, on_refresh, query);
	}
	struct catalog_waiter *waiter = arena_get(&call->arena, sizeof *waiter);
	*waiter = (struct catalog_waiter){
		.query = query, .call = call, .end = event_new(call->agent->base, call->fd, EV_READ, on_wait_end, waiter)};
	raft_assert(query->refresh != NULL && waiter->end != NULL);
	LIST_INSERT_HEAD(&query->waiters, waiter, in_query);
	timer_set(waiter->end, call->wait_ms);
}

void queries_serve(struct catalog_queries *queries, struct api_call *call, const struct api_view *view)
{
	if (view->scope != VIEW_OF_HOST && !copy_is_known(call->agent->copy)) {
		api_reject(call, 503, "raft-agent has not been able to read the catalog yet; run 'raftctl health'");
		return;
	}
	struct catalog_query *query = get_query(queries, call, view);
	/* A query with waiters is evaluated after every change, so its index is current without another evaluation. */
	if (has_current_result(call, query) && !LIST_EMPTY(&query->waiters)) {
		begin_wait(call, query);
		return;
	}
	struct evbuffer *result = evaluate(query, call, call->arrival);
	if (has_current_result(call, query))
		begin_wait(call, query);
	else
		send_result(call, query, result, call->arrival);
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
