/*
 * Follows the cluster's table of applications. The bridge first fetches it when a client needs something that its copy lacks, and that
 * client waits for the reply. All waiting clients share one query. From then on the bridge polls for changes, and without a leader it keeps
 * the table that it has.
 */
#include "bridge/proxy/applications/internal.h"

#include "common/base/minmax.h"
#include "kv/format/extended_app_table.h"

/* A change must take effect within five seconds. If the leader hangs, its successor takes two of them with the default timeouts. */
#define POLL_MS 2500U
#define RETRY_MS 250U

/* The id of a query has the request's type in its lowest byte, and then the query's number. */
#define ID_NUMBER_SHIFT 8U

/* Fetching --------------------------------------------------------------------------------------------- */

uint64_t app_table_request(struct app_socket *apps)
{
	apps->needed = apps->asked + 1;
	return apps->needed;
}

static void ask_leader(struct app_socket *apps, uint64_t now_ms)
{
	struct engine *engine = apps->clients->options.engine;
	uint8_t body[KV_APP_TABLE_EXTENDED_BODY_SIZE];
	put_le64(body, apps->table.extended_version);
	put_le64(body + sizeof(uint64_t), KV_APP_TABLE_EXTENDED);
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		const struct engine_member member = engine_get_member(engine, k, now_ms);
		if (!member.leads || member.silent)
			continue;
		const uint64_t id = ++apps->asked << ID_NUMBER_SHIFT | KV_REQUEST_APP_TABLE;
		apps->asked_ms = now_ms;
		/* The leader replies to this request at once, so the statistics arrive before the table for which the clients wait. */
		if (apps->needs_caches)
			(void)engine_ask(engine, k, KV_REQUEST_CACHES, KV_REQUEST_CACHES, NULL, 0, now_ms);
		(void)engine_ask(engine, k, id, KV_REQUEST_APP_TABLE, body, sizeof body, now_ms);
	}
}

/* Returns false if the reply does not show the leader's table. */
static bool receive_table(struct kv_app_table *table, const struct kv_answer_body *answer)
{
	if (answer->answer != KV_ANSWER_OK)
		return false;
	if (answer->size == 0) /* The leader omits a table that the bridge has already. */
		return answer->number == table->extended_version;
	return kv_extended_apps_decode(answer->data, answer->size, table);
}

bool app_socket_reply(struct app_socket *apps, uint64_t id, const struct kv_answer_body *answer)
{
	if (id == KV_REQUEST_CACHES) { /* The whole id must match, because the dashboard's query has the same lowest byte. */
		if (answer->answer != KV_ANSWER_OK || !kv_caches_decode(answer->data, answer->size, &apps->caches))
			apps->caches.n = 0;
		return true;
	}
	if ((uint8_t)id != KV_REQUEST_APP_TABLE)
		return false;
	const uint64_t number = id >> ID_NUMBER_SHIFT;
	if (number > apps->answered && receive_table(&apps->table, answer))
		apps->answered = number;
	apps->needs_caches &= apps->answered < apps->needed;
	return true;
}

/* Returns the time at which the next query is due, or UINT64_MAX if no client has ever needed the table. */
static uint64_t next_query_ms(const struct app_socket *apps)
{
	if (apps->answered >= apps->needed)
		return apps->needed > 0 ? apps->asked_ms + POLL_MS : UINT64_MAX;
	return apps->answered < apps->asked ? apps->asked_ms + RETRY_MS : 0;
}

/* Clients that wait ------------------------------------------------------------------------------------ */

enum resp_lookup app_table_confirm_absence(struct app_socket *apps, struct bridge_client *client)
{
	const uint32_t timeout_ms = resp_timeout_ms(apps->clients->resp);
	if (client->table_outcome == TABLE_FRESH)
		return RESP_LOOKUP_NO;
	if (client->table_outcome == TABLE_UNAVAILABLE)
		return RESP_LOOKUP_NO_LEADER;
	client->table_wait = client_wait_begin(&apps->clients->table_waits, client, clock_now_ms() + timeout_ms);
	if (client->table_wait == NULL)
		return RESP_LOOKUP_NO_LEADER;
	client->table_wait->query = app_table_request(apps);
	client_mark_ready(client); /* This forces another event loop iteration, because app_table_tick may already have run in this one. */
	return RESP_LOOKUP_WAITS;
}

/* Returns the deadline of the first client that still waits, or UINT64_MAX. */
static uint64_t resume_clients(struct app_socket *apps, uint64_t now_ms)
{
	struct client_waits *waits = &apps->clients->table_waits;
	for (struct client_wait *wait; (wait = TAILQ_FIRST(&waits->queue)) != NULL;) {
		struct bridge_client *client = wait->client;
		const bool is_fresh = apps->answered >= wait->query;
		if (!is_fresh && now_ms < wait->deadline_ms)
			return wait->deadline_ms;
		client->table_outcome = is_fresh ? TABLE_FRESH : TABLE_UNAVAILABLE;
		client_wait_end(waits, &client->table_wait);
		client_mark_ready(client);
	}
	return UINT64_MAX;
}

uint64_t app_table_tick(struct app_socket *apps, uint64_t now_ms)
{
	const uint64_t due_ms = resume_clients(apps, now_ms);
	const uint64_t query_ms = next_query_ms(apps);
	if (now_ms < query_ms)
		return min_u64(due_ms, query_ms);
	if (apps->answered >= apps->needed) /* A poll is repeated until it is answered, like the query for a client. */
		(void)app_table_request(apps);
	ask_leader(apps, now_ms);
	return min_u64(due_ms, now_ms + RETRY_MS);
}

/* Databases -------------------------------------------------------------------------------------------- */

enum resp_lookup app_table_has_databases(void *arg, struct codec_state *codec_state, bool may_wait)
{
	struct app_socket *apps = app_socket_of(arg);
	if (apps->table.has_databases)
		return RESP_LOOKUP_YES;
	if (may_wait)
		return app_table_confirm_absence(apps, client_of_codec(codec_state));
	return apps->answered > 0 ? RESP_LOOKUP_NO : RESP_LOOKUP_NO_LEADER;
}

bool app_table_has_cache(void *arg, const struct key_space *space)
{
	return kv_app_table_has_cache(&app_socket_of(arg)->table, space->prefix, space->prefix_size);
}

/* A quota limits a prefix, whoever writes to it. So the smallest one applies to all applications with that prefix. */
uint64_t app_table_get_quota(void *arg, const struct key_space *space)
{
	const struct kv_app_table *table = &app_socket_of(arg)->table;
	const struct bytes prefix = {space->prefix, space->prefix_size};
	uint64_t quota = 0;
	for (const struct kv_app *row = table->rows; row < table->rows + table->n; row++)
		if (row->quota != 0 && (quota == 0 || row->quota < quota) && line_word_is(&prefix, row->prefix))
			quota = row->quota;
	return quota;
}

enum resp_lookup app_table_describe_cache(void *arg, struct codec_state *codec_state, bool may_wait, const struct kv_cache **ret_cache)
{
	struct app_socket *apps = app_socket_of(arg);
	struct bridge_client *client = client_of_codec(codec_state);
	const bool has_leader = engine_leader_id(apps->clients->options.engine) != 0;
	if (may_wait && has_leader && app_table_confirm_absence(apps, client) == RESP_LOOKUP_WAITS) {
		apps->needs_caches = true;
		return RESP_LOOKUP_WAITS;
	}
	const struct key_space *home = key_space_home(codec_state->space);
	*ret_cache = client->table_outcome == TABLE_FRESH ? kv_caches_find(&apps->caches, home->prefix, home->prefix_size) : NULL;
	return RESP_LOOKUP_YES;
}
