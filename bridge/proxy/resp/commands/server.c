/* Server commands: INFO, CONFIG, TIME, CLUSTER, SLOWLOG and WAIT. */
#include "bridge/proxy/resp/internal.h"

#include "kv/protocol/facts.h"

#define INFO_SIZE_MAX 3072u

struct database {
	uint64_t keys;
	struct kv_range_usage usage;
	bool has_usage; /* A member of 1.1 reports only the number of keys. */
};

/* The figures that INFO and CONFIG GET report. */
struct store {
	struct database databases[KV_DATABASES];
	/* `used` and `max` describe the limit on the connection's database, which is a cache's size, a quota, or store_max. */
	uint64_t used, max; /* `max` is 0 if no limit is known. */
	bool has_used;
	struct kv_cache cache; /* cache.size is 0 if there is no cache, or if the leader has sent no statistics. */
	bool has_cache;
	bool in_cache; /* The connection has selected its cache. */
};

/* Returns true if the client may see statistics of the whole store, which requires that its socket has no key prefix. */
static bool shows_all(const struct resp_call *call)
{
	return resp_home(call->client)->prefix_size == 0;
}

static void ask_status(struct resp_call *call)
{
	call->request = (struct request_call){.kind = REQUEST_STATUS, .type = STATUS_CALL_ENCODED, .space = resp_home(call->client)};
}

/* Returns false if the answer is no member's status. */
static bool decode_status(const struct answer *answer, struct store *store)
{
	struct kv_member_status status;
	if (answer->kind != ANSWER_TEXT || !kv_status_decode(answer->data, answer->size, &status))
		return false;
	store->databases[0] = (struct database){.keys = status.keys, .usage.expiring = status.deadline_keys, .has_usage = true};
	if (store->in_cache)
		return true;
	store->used = status.store_bytes;
	store->max = status.store_max_bytes;
	store->has_used = true;
	return true;
}

/* Fills in the statistics of the cache, and the connection's limit unless that is store_max. The command may have to wait. */
static void fetch_limits(struct resp_call *call, bool wants_cache, struct store *store)
{
	const struct resp_options *options = &call->resp->options;
	const struct kv_cache *cache = NULL;
	store->has_cache = options->applications.describe_cache != NULL && resp_has_cache(call);
	store->in_cache = store->has_cache && resp_in_cache(call);
	if (store->in_cache || (store->has_cache && wants_cache))
		call->waits = options->applications.describe_cache(options->arg, call->client->codec_state, !call->in_exec, &cache) ==
			      RESP_LOOKUP_WAITS;
	if (cache != NULL)
		store->cache = *cache;
	if (store->in_cache) {
		store->used = store->cache.bytes;
		store->max = store->cache.size;
		store->has_used = cache != NULL;
	} else if (!shows_all(call) && options->applications.get_quota != NULL) {
		store->max = options->applications.get_quota(options->arg, resp_home(call->client));
	}
}

/* INFO ----------------------------------------------------------------------------------------------------- */

enum section { SERVER = 1, CLIENTS, MEMORY, PERSISTENCE, STATS, REPLICATION, CLUSTER, KEYSPACE, CACHE };
#define SECTIONS_ALL UINT32_MAX

/* Returns a bit for each requested section. */
static uint32_t sections_of(struct resp_call *call)
{
	uint32_t sections = call->n == 1 ? SECTIONS_ALL : 0;
	resp_add_cost(call, 100 * (uint64_t)call->n);
	for (uint32_t k = 1; k < call->n; k++) {
		sections |=
			1u << resp_choice(&call->words[k], "server clients memory persistence stats replication cluster keyspace cache");
		if (resp_is(&call->words[k], "all default everything"))
			sections = SECTIONS_ALL;
	}
	return sections;
}

struct text {
	char bytes[INFO_SIZE_MAX];
	size_t size;
	uint32_t sections;
	bool is_shown; /* the current section is among `sections` */
};

__attribute__((format(printf, 2, 3))) static void add_text(struct text *text, const char *format, ...)
{
	va_list arguments;
	if (!text->is_shown)
		return;
	va_start(arguments, format);
	int n = vsnprintf(text->bytes + text->size, INFO_SIZE_MAX - text->size, format, arguments);
	va_end(arguments);
	if (n > 0)
		text->size += (size_t)n < INFO_SIZE_MAX - text->size ? (size_t)n : INFO_SIZE_MAX - text->size - 1;
}

static void begin_section(struct text *text, enum section section, const char *name)
{
	text->is_shown = (text->sections >> section & 1) != 0;
	add_text(text, "%s# %s\r\n", text->size > 0 ? "\r\n" : "", name);
}

static void add_number(struct text *text, const char *name, uint64_t number)
{
	add_text(text, "%s:%llu\r\n", name, (unsigned long long)number);
}

static void add_memory(struct text *text, const struct store *store)
{
	begin_section(text, MEMORY, "Memory");
	if (store->has_used)
		add_number(text, "used_memory", store->used);
	if (store->max != 0)
		add_number(text, "maxmemory", store->max);
	add_text(text, "maxmemory_policy:%s\r\n", store->in_cache ? "allkeys-lru" : "noeviction");
}

/* If the number of expiring keys is unknown, a line has subexpiry=0 in its place, because clients expect at least two fields. */
static void add_keyspace(struct text *text, const struct store *store)
{
	begin_section(text, KEYSPACE, "Keyspace");
	for (unsigned k = 0; k < KV_DATABASES; k++) {
		const struct database *database = &store->databases[k];
		if (database->keys > 0)
			add_text(text, "db%u:keys=%llu,%s=%llu\r\n", k, (unsigned long long)database->keys,
				 database->has_usage ? "expires" : "subexpiry", (unsigned long long)database->usage.expiring);
	}
}

static void add_cache(struct text *text, const struct kv_cache *cache)
{
	begin_section(text, CACHE, "Cache");
	add_number(text, "cache_size", cache->size);
	add_number(text, "cache_used", cache->bytes);
	add_number(text, "cache_keys", cache->keys);
	add_number(text, "cache_hits", cache->counters.hits);
	add_number(text, "cache_misses", cache->counters.misses);
	add_number(text, "cache_evictions", cache->counters.evictions);
}

/* A client of all keys sees the counts of all applications. */
static bool shows_counts_of(const struct resp_call *call, const struct resp_application *application)
{
	return application == call->client->application || shows_all(call);
}

static void add_counts(struct text *text, const struct resp_call *call)
{
	struct resp_counts sum = {0};
	for (const struct resp_application *application = call->resp->applications; application != NULL; application = application->next) {
		const struct resp_counts counts = shows_counts_of(call, application) ? application->counts : (struct resp_counts){0};
		sum = (struct resp_counts){sum.commands + counts.commands, sum.hits + counts.hits, sum.misses + counts.misses};
	}
	add_number(text, "total_commands_processed", sum.commands);
	add_number(text, "total_error_replies", call->resp->stats.errors);
	add_number(text, "keyspace_hits", sum.hits);
	add_number(text, "keyspace_misses", sum.misses);
}

/* Writes the INFO reply. Fields with unknown values are omitted rather than invented. */
static void write_info(struct resp_call *call, uint32_t sections, const struct store *store)
{
	struct resp *resp = call->resp;
	struct text text = {.sections = sections};
	struct resp_server_stats stats = {0};
	resp->options.get_server_stats(resp->options.arg, &stats);
	begin_section(&text, SERVER, "Server");
	add_text(&text, "redis_version:" RESP_VERSION "\r\nredis_mode:standalone\r\narch_bits:64\r\n"
			"raft_kv_version:" RAFT_KV_VERSION "\r\n");
	add_number(&text, "uptime_in_seconds", stats.uptime_s);
	begin_section(&text, CLIENTS, "Clients");
	add_number(&text, "connected_clients", stats.connections);
	add_number(&text, "maxclients", stats.connections_max);
	add_number(&text, "blocked_clients", stats.waiting);
	add_memory(&text, store);
	begin_section(&text, PERSISTENCE, "Persistence");
	add_number(&text, "loading", 0);
	begin_section(&text, STATS, "Stats");
	add_number(&text, "total_connections_received", stats.accepted);
	add_counts(&text, call);
	if (!store->has_cache || store->cache.size != 0)
		add_number(&text, "evicted_keys", store->cache.counters.evictions);
	if (store->cache.size != 0)
		add_cache(&text, &store->cache);
	/* Without a leader the role is omitted, because "role:slave" would make some clients stop writing for a minute. The
	 * missing role is how an outage shows in redis_exporter's redis_instance_info, because redis_up only says that INFO has replied. */
	begin_section(&text, REPLICATION, "Replication");
	add_text(&text, "%s", stats.has_leader ? "role:master\r\n" : "");
	begin_section(&text, CLUSTER, "Cluster");
	add_number(&text, "cluster_enabled", 0);
	add_keyspace(&text, store);
	resp->cost_ns += 10 * text.size;
	resp_put_verbatim(&call->reply, text.bytes, text.size);
}

/* INFO asks for database 0 or the whole store, then counts the keys of the other databases in one request, and then asks for the usage of
 * each one that has keys. If a part fails, INFO replies with the figures that it has. */
struct info {
	struct resp_sequence sequence;
	enum { INFO_HOME, INFO_COUNTS, INFO_USAGE, INFO_DONE } stage;
	unsigned database; /* the database whose usage is asked for */
	bool counts_databases;
	uint32_t sections;
	struct store store;
};

static const char folders[KV_DATABASES][4] = {"",   "1/", "2/",	 "3/",	"4/",  "5/",  "6/",  "7/",
					      "8/", "9/", "10/", "11/", "12/", "13/", "14/", "15/"};

static void ask_for_usage(struct resp_call *call, unsigned database)
{
	struct kv_range *range = resp_range(call, (const uint8_t *)folders[database], strlen(folders[database]));
	range->flags = KV_RANGE_COUNT;
	range->limit = KV_RANGE_WITH_USAGE;
	call->request.kind = REQUEST_STALE;
	call->request.space = database == 0 ? resp_home(call->client) : resp_all_databases(call);
}

static void ask_for_counts(struct resp_call *call)
{
	for (unsigned k = 1; k < KV_DATABASES; k++)
		(void)resp_prefix_step(call, KV_STEP_KEYS, &(struct bytes){(const uint8_t *)folders[k], strlen(folders[k])});
	call->request.kind = REQUEST_STALE;
	call->request.space = resp_all_databases(call);
}

static bool advance_info(struct resp_sequence *sequence, struct resp_call *call)
{
	const struct info *info = (const struct info *)sequence;
	if (info->stage == INFO_DONE)
		write_info(call, info->sections, &info->store);
	else if (info->stage == INFO_COUNTS)
		ask_for_counts(call);
	else if (info->stage == INFO_HOME && shows_all(call))
		ask_status(call);
	else
		ask_for_usage(call, info->database);
	return info->stage != INFO_DONE;
}

/* Returns false if the answer is no count. */
static bool decode_usage(const struct answer *answer, struct database *database)
{
	struct kv_range_page page;
	if (answer->kind != ANSWER_PAGE || !kv_range_page_decode(answer->data, answer->size, &page))
		return false;
	database->keys = page.count;
	database->has_usage = kv_range_usage_decode(&page, &database->usage);
	return true;
}

/* Returns false if the answer is a problem. */
static bool decode_counts(struct kv_results results, struct store *store)
{
	struct kv_result result;
	unsigned k = 1;
	for (; k < KV_DATABASES && kv_results_next(&results, &result); k++)
		store->databases[k].keys = (uint64_t)result.number;
	return k == KV_DATABASES;
}

/* Adds up what counts against an application's quota, which is all of its databases except a cache. */
static void sum_memory(struct store *store)
{
	store->has_used = true;
	for (unsigned k = 0; k < KV_DATABASES; k++) {
		if (k == KV_CACHE_DATABASE && store->has_cache)
			continue;
		store->used += store->databases[k].usage.bytes;
		store->has_used &= store->databases[k].has_usage || store->databases[k].keys == 0;
	}
}

static void handle_statistics(struct resp_sequence *sequence, const struct resp_response *response)
{
	struct info *info = (struct info *)sequence;
	struct store *store = &info->store;
	const bool is_answered = info->stage == INFO_COUNTS ? decode_counts(response->results, store)
							    : decode_status(response->answer, store) ||
								      decode_usage(response->answer, &store->databases[info->database]);
	if (!is_answered) {
		info->stage = INFO_DONE;
		return;
	}
	if (info->stage == INFO_HOME && info->counts_databases) {
		info->stage = INFO_COUNTS;
		return;
	}
	while (++info->database < KV_DATABASES && store->databases[info->database].keys == 0)
		;
	info->stage = info->database < KV_DATABASES ? INFO_USAGE : INFO_DONE;
	if (info->stage == INFO_DONE && !store->has_used && !store->in_cache)
		sum_memory(store);
}

static const struct resp_sequence_type info_type = {.advance = advance_info, .handle_answer = handle_statistics, .handles_problems = true};

/* Only the sections about memory and keys need the cluster. INFO must work without a leader, because clients send it when they connect. So
 * it counts the databases above 0 unless the bridge already knows that the connection has none. */
void resp_info(struct resp_call *call)
{
	const uint32_t sections = sections_of(call);
	struct store store = {0};
	if ((sections & (1u << MEMORY | 1u << STATS | 1u << CACHE)) != 0)
		fetch_limits(call, true, &store);
	if (call->waits)
		return;
	const bool wants_keys = (sections & 1u << KEYSPACE) != 0, wants_memory = (sections & 1u << MEMORY) != 0 && !store.in_cache;
	if ((!wants_keys && !wants_memory) || call->in_exec) {
		write_info(call, sections, &store);
		return;
	}
	struct info *info = resp_sequence_begin(call, &info_type, sizeof *info);
	if (info == NULL)
		return;
	info->sections = sections;
	info->store = store;
	info->counts_databases = (wants_keys || !shows_all(call)) && resp_find_databases(call, false) != RESP_LOOKUP_NO;
}

/* CONFIG --------------------------------------------------------------------------------------------------- */

/* The settings that clients and tools commonly request with CONFIG GET. */
static const char *const settings[][2] = {
	{"appendfsync", "always"},
	{"appendonly", "yes"},
	{"databases", "1"}, /* A setting with two rows is shown with the value that applies to the connection. */
	{"databases", "16"},
	{"maxmemory", NULL}, /* filled in from struct store */
	{"maxmemory-policy", "allkeys-lru"},
	{"maxmemory-policy", "noeviction"},
	{"notify-keyspace-events", "AKE"},
	{"proto-max-bulk-len", "1048576"},
	{"redis_flush", "no"},
	{"redis_flush", "yes"},
	{"replica-read-only", "yes"},
	{"requirepass", ""}, /* never reveal the password */
	{"save", ""},
	{"slave-read-only", "yes"},
	{"timeout", "0"},
};
#define N_SETTINGS (sizeof settings / sizeof settings[0])

static void write_settings(struct resp_writer *writer, uint32_t wanted, const struct store *store)
{
	char memory[24];
	uint32_t mark = resp_mark(writer);
	size_t n = 0;
	(void)snprintf(memory, sizeof memory, "%llu", (unsigned long long)store->max);
	for (size_t j = 0; j < N_SETTINGS; j++) {
		if ((wanted >> j & 1) == 0 || (settings[j][1] == NULL && store->max == 0))
			continue;
		resp_put_text(writer, settings[j][0]);
		resp_put_text(writer, settings[j][1] != NULL ? settings[j][1] : memory);
		n++;
	}
	resp_put_before(writer, mark, resp_put_map, n);
}

static void write_config_reply(const struct resp_response *response)
{
	uint32_t wanted;
	if (response->answer->context_size == 0) { /* The bridge itself has rejected the request. */
		resp_write_problem(response->answer, response->writer);
		return;
	}
	struct store store = {0};
	(void)decode_status(response->answer, &store);
	memcpy(&wanted, response->answer->context, sizeof wanted);
	write_settings(response->writer, wanted, &store);
}

static const struct resp_reply_type config_reply = {.write_reply = write_config_reply, .write_problem = write_config_reply};

/* The command may have to wait. */
static bool applies_to_connection(struct resp_call *call, const char *name, const char *value)
{
	if (strcmp(name, "redis_flush") == 0)
		return strcmp(value, call->client->codec_state->may_flush ? "yes" : "no") == 0;
	if (strcmp(name, "maxmemory-policy") == 0)
		return strcmp(value, resp_in_cache(call) ? "allkeys-lru" : "noeviction") == 0;
	if (strcmp(name, "databases") == 0)
		return strcmp(value, resp_find_databases(call, true) == RESP_LOOKUP_YES ? "16" : "1") == 0;
	return true;
}

void resp_config_get(struct resp_call *call)
{
	struct resp_glob *glob = &call->resp->glob;
	uint32_t wanted = 0;
	bool wants_limit = false;
	struct store store = {0};
	_Static_assert(N_SETTINGS <= 32, "a bit for each");
	for (uint32_t k = 2; k < call->n; k++) {
		if (!resp_check_pattern(call, &call->words[k], true))
			return;
		for (size_t j = 0; j < N_SETTINGS; j++)
			if (resp_glob_matches(glob, (const uint8_t *)settings[j][0], strlen(settings[j][0])))
				wanted |= 1u << j;
		resp_add_cost(call, glob->cost_ns);
	}
	for (size_t j = 0; j < N_SETTINGS; j++) {
		if ((wanted >> j & 1) != 0 && !applies_to_connection(call, settings[j][0], settings[j][1]))
			wanted &= ~(1u << j);
		if (call->waits)
			return;
		wants_limit |= (wanted >> j & 1) != 0 && settings[j][1] == NULL;
	}
	if (wants_limit)
		fetch_limits(call, false, &store);
	if (call->waits)
		return;
	if (!wants_limit || store.in_cache || !shows_all(call) || call->in_exec) {
		write_settings(&call->reply, wanted, &store);
		return;
	}
	resp_add_context(call, &wanted, sizeof wanted);
	ask_status(call);
	call->reply_type = &config_reply;
}

void resp_config_set(struct resp_call *call)
{
	/* Accept this setting, which clients send to learn of expired keys. All notifications are always enabled. */
	if (call->n != 4 || !resp_is(&call->words[2], "notify-keyspace-events"))
		resp_fail(call, "UNSUPPORTED settings are in raft.conf, see raft.conf(5)");
}

void resp_config_resetstat(struct resp_call *call)
{
	const bool is_application = resp_home(call->client)->name[0] != '\0';
	if (!is_application)
		resp_acknowledge_rejections(call->resp);
	if (!resp_home(call->client)->may_write) {
		resp_fail(call, "NOPERM this socket is read-only; the statistics were not reset");
		return;
	}
	for (struct resp_application *application = call->resp->applications; application != NULL; application = application->next)
		if (shows_counts_of(call, application))
			application->counts = (struct resp_counts){0};
}

/* Other commands ------------------------------------------------------------------------------------------- */

void resp_time(struct resp_call *call)
{
	uint64_t now_us = call->resp->options.time_us();
	uint8_t text[LINE_U64_SIZE_MAX];
	resp_put_array(&call->reply, 2);
	resp_put_string(&call->reply, text, line_write_u64(text, now_us / 1000000));
	resp_put_string(&call->reply, text, line_write_u64(text, now_us % 1000000));
}

void resp_cluster(struct resp_call *call)
{
	resp_fail(call, "ERR This instance has cluster support disabled");
}

void resp_ok(struct resp_call *call)
{
	resp_put_simple(&call->reply, "OK");
}

void resp_zero(struct resp_call *call)
{
	resp_put_integer(&call->reply, 0);
}

void resp_no_entries(struct resp_call *call)
{
	resp_put_array(&call->reply, 0);
}

void resp_empty_map(struct resp_call *call)
{
	resp_put_map(&call->reply, 0);
}

/* SLOWLOG GET [count] */
void resp_slowlog_get(struct resp_call *call)
{
	int64_t count = 0;
	if (call->n > 3)
		resp_fail(call, "ERR unknown subcommand or wrong number of arguments for 'GET'. Try SLOWLOG HELP.");
	else if (call->n == 3 && (!kv_integer_parse(call->words[2].data, call->words[2].size, &count) || count < -1))
		resp_fail(call, "ERR count should be greater than or equal to -1");
	resp_no_entries(call);
}

/* WAIT replies at once, because acknowledged writes are already on a quorum. The reply is the number of followers in a quorum. */
void resp_wait(struct resp_call *call)
{
	int64_t timeout;
	struct resp_server_stats stats = {0};
	(void)resp_integer(call, &call->words[1]);
	if (!kv_integer_parse(call->words[2].data, call->words[2].size, &timeout))
		resp_fail(call, "ERR timeout is not an integer or out of range");
	else if (timeout < 0)
		resp_fail(call, "ERR timeout is negative");
	call->resp->options.get_server_stats(call->resp->options.arg, &stats);
	resp_put_integer(&call->reply, (int64_t)stats.members / 2);
}
