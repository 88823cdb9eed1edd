/* Commands that concern the connection: HELLO, CLIENT, PING and a few more. */
#include "bridge/proxy/resp/internal.h"

#include <stdlib.h>

#define DESCRIPTION_SIZE_MAX 1024u

/* Names ---------------------------------------------------------------------------------------------------- */

static void check_name(struct resp_call *call, const struct bytes *word, const char *what)
{
	size_t k = 0;
	while (k < word->size && word->data[k] >= '!' && word->data[k] <= '~')
		k++;
	if (k < word->size)
		resp_fail(call, "ERR %s cannot contain spaces, newlines or special characters.", what);
}

static void set_name(struct resp_client *client, enum resp_name kind, const struct bytes *word)
{
	size_t size = word->size < RESP_NAME_MAX ? word->size : RESP_NAME_MAX;
	memory_free(client->names[kind]);
	client->names[kind] = size > 0 ? memory_zero(size + 1, 1) : NULL;
	if (client->names[kind] != NULL)
		memcpy(client->names[kind], word->data, size);
}

void resp_forget_names(struct resp_client *client)
{
	for (enum resp_name kind = NAME_CLIENT; kind <= NAME_LIBRARY_VERSION; kind++)
		set_name(client, kind, &(struct bytes){0});
}

static const char *name_of(const struct resp_client *client, enum resp_name kind)
{
	return client->names[kind] != NULL ? client->names[kind] : "";
}

/* HELLO ---------------------------------------------------------------------------------------------------- */

static void write_hello(struct resp_call *call)
{
	struct resp_writer *reply = &call->reply;
	reply->version = call->client->version;
	resp_put_map(reply, 7);
	resp_put_text(reply, "server");
	resp_put_text(reply, "redis");
	resp_put_text(reply, "version");
	resp_put_text(reply, RESP_VERSION);
	resp_put_text(reply, "proto");
	resp_put_integer(reply, call->client->version);
	resp_put_text(reply, "id");
	resp_put_integer(reply, (int64_t)call->client->id);
	resp_put_text(reply, "mode");
	resp_put_text(reply, "standalone");
	resp_put_text(reply, "role");
	resp_put_text(reply, "master");
	resp_put_text(reply, "modules");
	resp_put_array(reply, 0);
}

void resp_hello(struct resp_call *call)
{
	int64_t version = call->client->version;
	const struct bytes *name = NULL;
	if (call->n > 1 && !kv_integer_parse(call->words[1].data, call->words[1].size, &version))
		resp_fail(call, "ERR Protocol version is not an integer or out of range");
	if (version != 2 && version != 3)
		resp_fail(call, "NOPROTO unsupported protocol version");
	for (uint32_t k = 2; k < call->n; k++) {
		const struct bytes *word = &call->words[k];
		if (resp_is(word, "auth") && k + 2 < call->n) {
			resp_log_in(call, &call->words[k + 1], &call->words[k + 2]);
			k += 2;
		} else if (resp_is(word, "setname") && k + 1 < call->n) {
			name = &call->words[++k];
			check_name(call, name, "Client names");
		} else {
			resp_fail(call, "ERR Syntax error in HELLO option '%.*s'", RESP_WORD(word));
		}
	}
	if (call->waits)
		return;
	if (call->client->reader.needs_auth)
		resp_fail(call, "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
				"HELLO AUTH <user> <pass> option can be used to authenticate the client and "
				"select the RESP protocol version at the same time");
	if (resp_has_failed(call))
		return;
	if (name != NULL)
		set_name(call->client, NAME_CLIENT, name);
	call->client->version = (uint8_t)version;
	write_hello(call);
}

/* CLIENT --------------------------------------------------------------------------------------------------- */

void resp_client_id(struct resp_call *call)
{
	resp_put_integer(&call->reply, (int64_t)call->client->id);
}

void resp_client_getname(struct resp_call *call)
{
	if (call->client->names[NAME_CLIENT] != NULL)
		resp_put_text(&call->reply, call->client->names[NAME_CLIENT]);
	else
		resp_put_null(&call->reply);
}

void resp_client_setname(struct resp_call *call)
{
	check_name(call, &call->words[2], "Client names");
	if (!resp_has_failed(call))
		set_name(call->client, NAME_CLIENT, &call->words[2]);
}

void resp_client_setinfo(struct resp_call *call)
{
	bool version = resp_is(&call->words[2], "lib-ver");
	if (!resp_is(&call->words[2], "lib-name lib-ver"))
		resp_fail(call, "ERR Unrecognized option '%.*s'", RESP_WORD(&call->words[2]));
	check_name(call, &call->words[3], version ? "lib-ver" : "lib-name");
	if (!resp_has_failed(call))
		set_name(call->client, version ? NAME_LIBRARY_VERSION : NAME_LIBRARY, &call->words[3]);
}

/* CLIENT NO-EVICT and NO-TOUCH are accepted for the sake of libraries that send them, and have no effect. */
void resp_client_ignored(struct resp_call *call)
{
	if (!resp_is(&call->words[2], "on off"))
		resp_syntax_error(call);
}

/* Formats a line of CLIENT LIST. The line has all fields of Redis 7.0 in the same order, because client libraries rely on that. Fields
 * that the bridge does not track are 0. The fields lib-name and lib-ver come from Redis 7.2. */
static size_t describe(const struct resp_call *call, const struct resp_client *client, char *text)
{
	const struct resp_options *options = &call->resp->options;
	const char *space = client->codec_state->space->name;
	uint64_t age_s = (options->time_us() - client->since_us) / 1000000;
	struct resp_connection connection;
	options->describe(options->arg, client->codec_state, &connection);
	size_t unread = connection.unread, queued = client->queue.capacity;
	bool is_tcp = connection.address[0] != '\0';
	const char *flags = client->monitors ? "O" : client->n_subscriptions > 0 ? "P" : "N";
	int size = snprintf(text, DESCRIPTION_SIZE_MAX,
			    "id=%llu addr=%s%s laddr=%s%s fd=0 name=%s age=%llu idle=%llu flags=%s db=%u sub=%u psub=%u "
			    "ssub=0 multi=%d qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=%zu rbs=0 rbp=0 obl=0 oll=0 "
			    "omem=%zu tot-mem=%zu events=%s cmd=%s user=%s redir=-1 resp=%u lib-name=%s lib-ver=%s\n",
			    (unsigned long long)client->id, is_tcp ? connection.address : space, is_tcp ? "" : ":0",
			    is_tcp ? connection.local_address : space, is_tcp ? "" : ":0", name_of(client, NAME_CLIENT),
			    (unsigned long long)age_s, (unsigned long long)connection.idle_ms / 1000, flags, client->databases.current,
			    client->n_subscriptions - client->n_patterns, client->n_patterns, client->in_multi ? (int)client->n_queued : -1,
			    queued, unread, unread + queued + client->memory_bytes, unread > 0 ? "rw" : "r",
			    client->last_command != NULL ? client->last_command->name : "NULL",
			    client->codec_state->by_password ? space : "default", client->version, name_of(client, NAME_LIBRARY),
			    name_of(client, NAME_LIBRARY_VERSION));
	return size < 0 ? 0 : size < (int)DESCRIPTION_SIZE_MAX ? (size_t)size : DESCRIPTION_SIZE_MAX - 1;
}

void resp_client_info(struct resp_call *call)
{
	char text[DESCRIPTION_SIZE_MAX];
	resp_put_verbatim(&call->reply, text, describe(call, call->client, text));
}

static int compare_ids(const void *a, const void *b)
{
	int64_t left = *(const int64_t *)a, right = *(const int64_t *)b;
	return (left > right) - (left < right);
}

/* Validates the TYPE or ID filter of CLIENT LIST, and sorts the ids. */
static void check_filter(struct resp_call *call, int64_t ret_ids[RESP_SHORT_WORDS_MAX])
{
	const struct bytes *words = call->words;
	if (call->n == 4 && resp_is(&words[2], "type")) {
		if (!resp_is(&words[3], "normal pubsub master replica slave"))
			resp_fail(call, "ERR Unknown client type '%.*s'", RESP_WORD(&words[3]));
	} else if (call->n > 3 && resp_is(&words[2], "id")) {
		for (uint32_t k = 3; k < call->n; k++)
			if (!kv_integer_parse(words[k].data, words[k].size, &ret_ids[k - 3]) || ret_ids[k - 3] < 1)
				resp_fail(call, "ERR Invalid client ID");
		if (!resp_has_failed(call))
			qsort(ret_ids, call->n - 3, sizeof *ret_ids, compare_ids);
	} else if (call->n > 2) {
		resp_syntax_error(call);
	}
}

static bool is_listed(const struct resp_call *call, const int64_t *ids, const struct resp_client *client)
{
	int64_t id = (int64_t)client->id;
	if (call->n == 2)
		return true;
	if (resp_is(&call->words[2], "type"))
		return resp_is(&call->words[3], client->n_subscriptions > 0 ? "pubsub" : "normal");
	return bsearch(&id, ids, call->n - 3, sizeof *ids, compare_ids) != NULL;
}

/* Lists only connections of the caller's socket, so that tenants cannot see each other's clients. */
void resp_client_list(struct resp_call *call)
{
	struct buffer list = {0};
	struct output output = {.pool = call->resp->options.pool, .buffer = &list};
	const struct resp_client *client;
	char text[DESCRIPTION_SIZE_MAX];
	int64_t ids[RESP_SHORT_WORDS_MAX];
	check_filter(call, ids);
	if (resp_has_failed(call))
		return;
	TAILQ_FOREACH (client, &call->resp->clients, entry) {
		if (resp_home(client) == resp_home(call->client) && is_listed(call, ids, client))
			output_add(&output, text, describe(call, client, text));
	}
	resp_add_cost(call, 100 * call->resp->stats.connections + 10 * (uint64_t)list.len);
	resp_put_verbatim(&call->reply, list.bytes, list.len);
	buffer_release(call->resp->options.pool, &list);
}

/* Other commands ------------------------------------------------------------------------------------------- */

/* A RESP2 client in subscribe mode expects every reply to be an array. */
void resp_ping(struct resp_call *call)
{
	bool listens = call->client->version == 2 && call->client->n_subscriptions > 0;
	if (call->n > 2)
		resp_fail(call, "ERR wrong number of arguments for 'ping' command");
	if (listens) {
		resp_put_array(&call->reply, 2);
		resp_put_text(&call->reply, "pong");
	}
	if (call->n == 2)
		resp_echo(call);
	else if (listens)
		resp_put_text(&call->reply, "");
	else
		resp_put_simple(&call->reply, "PONG");
}

void resp_echo(struct resp_call *call)
{
	resp_put_string(&call->reply, call->words[1].data, call->words[1].size);
}

/* After READONLY, any member may serve this connection's reads, so they may be stale. READWRITE is the variant that ends this. */
void resp_readonly(struct resp_call *call)
{
	call->client->stale = call->command->variant;
}

void resp_quit(struct resp_call *call)
{
	resp_add_cost(call, 1000); /* Freeing the connection takes about a microsecond. */
	call->last = true;
}

void resp_reset(struct resp_call *call)
{
	struct resp_client *client = call->client;
	resp_enter_database(call, 0);
	if (call->waits || resp_has_failed(call))
		return;
	resp_forget_subscriptions(call->resp, client);
	resp_forget_monitor(call->resp, client);
	resp_end_multi(call->resp, client);
	set_name(client, NAME_CLIENT, &(struct bytes){0});
	client->version = 2;
	client->stale = false;
	client->databases = (struct resp_databases){.are_offered = client->databases.are_offered};
	client->reader.needs_auth = resp_needs_password(call->resp, client->codec_state);
	resp_put_simple(&call->reply, "RESET");
}
