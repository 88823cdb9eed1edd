/* Server commands: INFO, CONFIG, TIME, CLUSTER, SLOWLOG and WAIT. */
#include "bridge/resp/internal.h"

#include "daemon/base/assert.h"
#include "kv/store/number.h"

#include <stdarg.h>

#include <stdio.h>
#include <string.h>

#define INFO_SIZE_MAX 2048u

/* INFO ----------------------------------------------------------------------------------------------------- */

enum section {
	SECTION_SERVER = 1,
	SECTION_CLIENTS = 2,
	SECTION_MEMORY = 4,
	SECTION_PERSISTENCE = 8,
	SECTION_STATS = 16,
	SECTION_REPLICATION = 32,
	SECTION_CLUSTER = 64,
	SECTION_KEYSPACE = 128
};
#define SECTIONS_ALL 255u

static uint8_t sections_of(const struct resp_call *call)
{
	static const char *const names[] = {"server", "clients",     "memory",	"persistence",
					    "stats",  "replication", "cluster", "keyspace"};
	uint8_t sections = call->n == 1 ? SECTIONS_ALL : 0;
	for (uint32_t k = 1; k < call->n; k++) {
		const struct line_word *word = &call->words[k];
		if (resp_is(word, "all") || resp_is(word, "default") || resp_is(word, "everything"))
			sections = SECTIONS_ALL;
		for (unsigned j = 0; j < sizeof names / sizeof names[0]; j++)
			if (resp_is(word, names[j]))
				sections |= (uint8_t)(1u << j);
	}
	return sections;
}

struct text {
	char bytes[INFO_SIZE_MAX];
	size_t size;
};

__attribute__((format(printf, 2, 3))) static void add_text(struct text *text, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	int n = vsnprintf(text->bytes + text->size, INFO_SIZE_MAX - text->size, format, arguments);
	va_end(arguments);
	if (n > 0)
		text->size += (size_t)n < INFO_SIZE_MAX - text->size ? (size_t)n : INFO_SIZE_MAX - text->size - 1;
}

static void begin_section(struct text *text, const char *name)
{
	add_text(text, "%s# %s\r\n", text->size > 0 ? "\r\n" : "", name);
}

static void add_number(struct text *text, const char *name, uint64_t number)
{
	add_text(text, "%s:%llu\r\n", name, (unsigned long long)number);
}

static void write_memory(struct text *text, const struct resp_store *store)
{
	begin_section(text, "Memory");
	if (store->has_memory) {
		add_number(text, "used_memory", store->bytes);
		add_number(text, "maxmemory", store->bytes_max);
	}
	add_text(text, "maxmemory_policy:noeviction\r\n");
}

/* For a socket with a key prefix, the number of expiring keys is unknown. The line then has subexpiry=0 instead of that number, because
 * clients expect at least two fields. */
static void write_keyspace(struct text *text, const struct resp_store *store)
{
	begin_section(text, "Keyspace");
	if (store->has_keys && store->keys > 0 && store->has_memory)
		add_text(text, "db0:keys=%llu,expires=%llu\r\n", (unsigned long long)store->keys,
			 (unsigned long long)store->deadline_keys);
	else if (store->has_keys && store->keys > 0)
		add_text(text, "db0:keys=%llu,subexpiry=0\r\n", (unsigned long long)store->keys);
}

/* Writes the INFO reply. Fields with unknown values are omitted rather than invented. */
static void write_info(struct resp *resp, struct resp_writer *writer, uint8_t sections, const struct resp_store *store)
{
	struct text text = {.size = 0};
	struct resp_facts facts = {0};
	resp->options.get_facts(resp->options.arg, &facts);
	if ((sections & SECTION_SERVER) != 0) {
		begin_section(&text, "Server");
		add_text(&text, "redis_version:" RESP_VERSION "\r\nredis_mode:standalone\r\narch_bits:64\r\n"
				"raft_kv_version:" RAFT_KV_VERSION "\r\n");
		add_number(&text, "uptime_in_seconds", facts.uptime_s);
	}
	if ((sections & SECTION_CLIENTS) != 0) {
		begin_section(&text, "Clients");
		add_number(&text, "connected_clients", facts.connections);
		add_number(&text, "maxclients", facts.connections_max);
		add_number(&text, "blocked_clients", facts.waiting);
	}
	if ((sections & SECTION_MEMORY) != 0)
		write_memory(&text, store);
	if ((sections & SECTION_PERSISTENCE) != 0) {
		begin_section(&text, "Persistence");
		add_text(&text, "loading:0\r\n");
	}
	if ((sections & SECTION_STATS) != 0) {
		begin_section(&text, "Stats");
		add_number(&text, "total_connections_received", facts.accepted);
		add_number(&text, "total_commands_processed", resp->n_commands);
		add_number(&text, "total_error_replies", resp->stats.errors);
		add_number(&text, "keyspace_hits", resp->n_hits);
		add_number(&text, "keyspace_misses", resp->n_misses);
		add_number(&text, "evicted_keys", 0);
	}
	if ((sections & SECTION_REPLICATION) != 0) {
		/* Without a leader the role is omitted, because "role:slave" would make some clients stop writing for a minute. */
		begin_section(&text, "Replication");
		add_text(&text, "%s", facts.has_leader ? "role:master\r\n" : "");
	}
	if ((sections & SECTION_CLUSTER) != 0) {
		begin_section(&text, "Cluster");
		add_text(&text, "cluster_enabled:0\r\n");
	}
	if ((sections & SECTION_KEYSPACE) != 0)
		write_keyspace(&text, store);
	resp->effort += 10 * text.size;
	resp_put_verbatim(writer, text.bytes, text.size);
}

/* Returns true if the client may see statistics of the whole store, which requires that its socket has no key prefix. */
static bool shows_all(const struct resp_call *call)
{
	return call->client->speaker->space->prefix_size == 0;
}

/* Only the memory and keyspace sections need the cluster. If no member answers, the other sections are still shown. */
void resp_info(struct resp_call *call)
{
	uint8_t sections = sections_of(call);
	uint8_t asked = SECTION_KEYSPACE | (shows_all(call) ? SECTION_MEMORY : 0);
	if ((sections & asked) == 0 || call->in_exec) {
		write_info(call->resp, &call->reply, sections, &(struct resp_store){0});
		return;
	}
	resp_add_note(call, &sections, sizeof sections);
	call->form = FORM_INFO;
	if (shows_all(call)) {
		call->asks_status = true;
		return;
	}
	resp_range(call, NULL, 0)->flags = KV_RANGE_COUNT;
	call->stale = true;
}

/* CONFIG --------------------------------------------------------------------------------------------------- */

/* The settings that clients and tools commonly request with CONFIG GET. */
static const char *const settings[][2] = {
	{"appendfsync", "always"},
	{"appendonly", "yes"},
	{"databases", "1"},
	{"maxmemory", NULL}, /* filled in from the store's limit */
	{"maxmemory-policy", "noeviction"},
	{"notify-keyspace-events", "AKE"},
	{"proto-max-bulk-len", "1048576"},
	{"redis_flush", "no"}, /* redis_flush is listed with "no" and with "yes"; CONFIG GET shows only the value that raft.conf sets */
	{"redis_flush", "yes"},
	{"replica-read-only", "yes"},
	{"requirepass", ""}, /* never reveal the password */
	{"save", ""},
	{"slave-read-only", "yes"},
	{"timeout", "0"},
};
#define N_SETTINGS (sizeof settings / sizeof settings[0])

static void write_settings(struct resp_writer *writer, uint32_t wanted, const struct resp_store *store)
{
	char memory[24];
	size_t n = 0;
	(void)snprintf(memory, sizeof memory, "%llu", (unsigned long long)store->bytes_max);
	for (size_t j = 0; j < N_SETTINGS; j++) {
		if (settings[j][1] == NULL && !store->has_memory)
			wanted &= ~(1u << j);
		n += wanted >> j & 1;
	}
	resp_put_map(writer, n);
	for (size_t j = 0; j < N_SETTINGS; j++) {
		if ((wanted >> j & 1) == 0)
			continue;
		resp_put_text(writer, settings[j][0]);
		resp_put_text(writer, settings[j][1] != NULL ? settings[j][1] : memory);
	}
}

void resp_config_get(struct resp_call *call)
{
	struct resp_glob *glob = &call->resp->glob;
	uint32_t wanted = 0;
	bool asks = false;
	_Static_assert(N_SETTINGS <= 32, "a bit for each");
	for (uint32_t k = 2; k < call->n; k++) {
		if (!resp_check_pattern(call, &call->words[k], true))
			return;
		for (size_t j = 0; j < N_SETTINGS; j++)
			if (resp_glob_matches(glob, (const uint8_t *)settings[j][0], strlen(settings[j][0])))
				wanted |= 1u << j;
		resp_spend(call, glob->effort);
	}
	for (size_t j = 0; j < N_SETTINGS; j++) {
		if (strcmp(settings[j][0], "redis_flush") == 0 &&
		    strcmp(settings[j][1], call->client->speaker->may_flush ? "yes" : "no") != 0)
			wanted &= ~(1u << j);
		asks |= (wanted >> j & 1) != 0 && settings[j][1] == NULL;
	}
	if (!asks || !shows_all(call) || call->in_exec) {
		write_settings(&call->reply, wanted, &(struct resp_store){0});
		return;
	}
	resp_add_note(call, &wanted, sizeof wanted);
	call->form = FORM_CONFIG;
	call->asks_status = true;
}

void resp_config_set(struct resp_call *call)
{
	/* Accept this setting, which clients send to learn of expired keys. All notifications are always enabled. */
	if (call->n == 4 && resp_is(&call->words[2], "notify-keyspace-events"))
		resp_put_simple(&call->reply, "OK");
	else
		resp_put_error(&call->reply, "UNSUPPORTED settings are in /etc/raft/raft.conf, see raft.conf(5)");
}

void resp_config_resetstat(struct resp_call *call)
{
	if (!call->client->speaker->space->may_write) {
		resp_put_error(&call->reply, "NOPERM this socket is read-only; the statistics stay");
		return;
	}
	call->resp->n_commands = call->resp->n_hits = call->resp->n_misses = 0;
	resp_put_simple(&call->reply, "OK");
}

void resp_write_server(struct resp *resp, const struct answer *answer, const struct resp_store *store,
		       struct resp_writer *writer)
{
	uint32_t wanted = 0;
	if ((answer->form & (uint8_t)~RESP_FORM_3) == FORM_INFO) {
		write_info(resp, writer, answer->notes_size > 0 ? *answer->notes : SECTIONS_ALL, store);
		return;
	}
	raft_assert(answer->notes_size == sizeof wanted);
	memcpy(&wanted, answer->notes, sizeof wanted);
	write_settings(writer, wanted, store);
}

/* Other commands ------------------------------------------------------------------------------------------- */

void resp_time(struct resp_call *call)
{
	uint64_t now_us = call->resp->options.time_us();
	char text[24];
	resp_put_array(&call->reply, 2);
	(void)snprintf(text, sizeof text, "%llu", (unsigned long long)(now_us / 1000000));
	resp_put_text(&call->reply, text);
	(void)snprintf(text, sizeof text, "%llu", (unsigned long long)(now_us % 1000000));
	resp_put_text(&call->reply, text);
}

void resp_cluster(struct resp_call *call)
{
	resp_put_error(&call->reply, "ERR This instance has cluster support disabled");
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

/* SLOWLOG GET [count] */
void resp_slowlog_get(struct resp_call *call)
{
	int64_t count = 0;
	if (call->n > 3)
		resp_put_error(&call->reply,
			       "ERR unknown subcommand or wrong number of arguments for 'GET'. Try SLOWLOG HELP.");
	else if (call->n == 3 && (!kv_integer_parse(call->words[2].data, call->words[2].size, &count) || count < -1))
		resp_put_error(&call->reply, "ERR count should be greater than or equal to -1");
	else
		resp_no_entries(call);
}

/* WAIT replies at once, because acknowledged writes are already on a majority. The reply is the number of followers in a majority. */
void resp_wait(struct resp_call *call)
{
	int64_t n, timeout;
	struct resp_facts facts = {0};
	if (!resp_integer(call, &call->words[1], &n))
		return;
	if (!kv_integer_parse(call->words[2].data, call->words[2].size, &timeout)) {
		resp_put_error(&call->reply, "ERR timeout is not an integer or out of range");
		return;
	}
	if (timeout < 0) {
		resp_put_error(&call->reply, "ERR timeout is negative");
		return;
	}
	call->resp->options.get_facts(call->resp->options.arg, &facts);
	resp_put_integer(&call->reply, (int64_t)facts.members / 2);
}
