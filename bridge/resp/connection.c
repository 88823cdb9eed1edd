/* Commands that concern the connection: HELLO, AUTH, CLIENT, SELECT, PING and a few more. */
#include "bridge/resp/internal.h"

#include "bridge/base/memory.h"
#include "bridge/base/key_space.h"
#include "kv/store/number.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DESCRIPTION_SIZE_MAX 1024u

/* Names ---------------------------------------------------------------------------------------------------- */

static bool is_name(const struct line_word *word)
{
	for (size_t k = 0; k < word->size; k++)
		if (word->data[k] < '!' || word->data[k] > '~')
			return false;
	return true;
}

static void set_name(struct resp_client *client, enum resp_name kind, const struct line_word *word)
{
	size_t size = word->size < RESP_NAME_MAX ? word->size : RESP_NAME_MAX;
	memory_free(client->names[kind]);
	client->names[kind] = size > 0 ? memory_zero(size + 1, 1) : NULL;
	if (client->names[kind] != NULL)
		memcpy(client->names[kind], word->data, size);
}

static const char *name_of(const struct resp_client *client, enum resp_name kind)
{
	return client->names[kind] != NULL ? client->names[kind] : "";
}

static bool check_client_name(struct resp_call *call, const struct line_word *word)
{
	if (is_name(word))
		return true;
	resp_put_error(&call->reply, "ERR Client names cannot contain spaces, newlines or special characters.");
	return false;
}

/* HELLO, AUTH ---------------------------------------------------------------------------------------------- */

/* Compares in constant time, so that timing does not reveal the password. */
static bool is_password(const char *password, const struct line_word *word)
{
	size_t size = strlen(password);
	uint8_t difference = size != word->size;
	for (size_t k = 0; k < word->size; k++)
		difference |= word->data[k] ^ (uint8_t)password[size > 0 ? k % size : 0];
	return difference == 0;
}

/* Authenticates the only user, "default". If no password is configured, any password is accepted. On failure, writes the error reply. */
static bool log_in(struct resp_call *call, const struct line_word *name, const struct line_word *word)
{
	const char *password = call->resp->options.password;
	bool known = name->size == 7 && memcmp(name->data, "default", 7) == 0;
	if (known && (password[0] == '\0' || is_password(password, word))) {
		call->client->needs_auth = call->client->reader.needs_auth = false;
		return true;
	}
	resp_put_error(&call->reply, "WRONGPASS invalid username-password pair or user is disabled.");
	return false;
}

void resp_auth(struct resp_call *call)
{
	static const struct line_word user = {(const uint8_t *)"default", 7};
	const struct line_word *words = call->words;
	if (call->n > 3)
		resp_syntax_error(call);
	else if (call->n == 2 && call->resp->options.password[0] == '\0')
		resp_put_error(&call->reply,
			       "ERR AUTH <password> called without any password configured for the default "
			       "user. Are you sure your configuration is correct?");
	else if (log_in(call, call->n == 3 ? &words[1] : &user, &words[call->n - 1]))
		resp_put_simple(&call->reply, "OK");
}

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
	const struct line_word *name = NULL;
	if (call->n > 1 && !kv_integer_parse(call->words[1].data, call->words[1].size, &version)) {
		resp_put_error(&call->reply, "ERR Protocol version is not an integer or out of range");
		return;
	}
	if (version != 2 && version != 3) {
		resp_put_error(&call->reply, "NOPROTO unsupported protocol version");
		return;
	}
	for (uint32_t k = 2; k < call->n; k++) {
		const struct line_word *word = &call->words[k];
		if (resp_is(word, "auth") && k + 2 < call->n) {
			if (!log_in(call, &call->words[k + 1], &call->words[k + 2]))
				return;
			k += 2;
		} else if (resp_is(word, "setname") && k + 1 < call->n) {
			name = &call->words[++k];
			if (!check_client_name(call, name))
				return;
		} else {
			resp_put_error(&call->reply, "ERR Syntax error in HELLO option '%.*s'", (int)word->size,
				       (const char *)word->data);
			return;
		}
	}
	if (call->client->needs_auth) {
		resp_put_error(&call->reply,
			       "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
			       "HELLO AUTH <user> <pass> option can be used to authenticate the client and "
			       "select the RESP protocol version at the same time");
		return;
	}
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
	if (!check_client_name(call, &call->words[2]))
		return;
	set_name(call->client, NAME_CLIENT, &call->words[2]);
	resp_put_simple(&call->reply, "OK");
}

void resp_client_setinfo(struct resp_call *call)
{
	bool version = resp_is(&call->words[2], "lib-ver");
	const struct line_word *word = &call->words[2];
	if (!version && !resp_is(word, "lib-name")) {
		resp_put_error(&call->reply, "ERR Unrecognized option '%.*s'", (int)word->size,
			       (const char *)word->data);
		return;
	}
	if (!is_name(&call->words[3])) {
		resp_put_error(&call->reply, "ERR %s cannot contain spaces, newlines or special characters.",
			       version ? "lib-ver" : "lib-name");
		return;
	}
	set_name(call->client, version ? NAME_LIBRARY_VERSION : NAME_LIBRARY, &call->words[3]);
	resp_put_simple(&call->reply, "OK");
}

/* CLIENT NO-EVICT and NO-TOUCH have no effect, because raft-kv never evicts keys. */
void resp_client_ignored(struct resp_call *call)
{
	if (resp_is(&call->words[2], "on") || resp_is(&call->words[2], "off"))
		resp_put_simple(&call->reply, "OK");
	else
		resp_syntax_error(call);
}

/* Formats a line of CLIENT LIST. The line has all fields of Redis 7.0 in the same order, because client libraries rely on that. Fields
 * that the bridge does not track are 0. The fields lib-name and lib-ver come from Redis 7.2. */
static size_t describe(const struct resp_call *call, const struct resp_client *client, char *text)
{
	const struct resp_options *options = &call->resp->options;
	const char *space = client->speaker->space->name;
	uint64_t age_s = (options->time_us() - client->since_us) / 1000000;
	struct resp_connection connection;
	options->describe(options->arg, client->speaker, &connection);
	size_t unread = connection.unread, queued = client->queue.capacity;
	bool is_tcp = connection.address[0] != '\0';
	const char *flags = client->monitors ? "O" : client->n_subscriptions > 0 ? "P" : "N";
	int size = snprintf(
		text, DESCRIPTION_SIZE_MAX,
		"id=%llu addr=%s%s laddr=%s%s fd=0 name=%s age=%llu idle=%llu flags=%s db=0 sub=%u psub=%u "
		"ssub=0 multi=%d qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=%zu rbs=0 rbp=0 obl=0 oll=0 "
		"omem=%zu tot-mem=%zu events=%s cmd=%s user=default redir=-1 resp=%u lib-name=%s lib-ver=%s\n",
		(unsigned long long)client->id, is_tcp ? connection.address : space, is_tcp ? "" : ":0",
		is_tcp ? connection.local_address : space, is_tcp ? "" : ":0", name_of(client, NAME_CLIENT),
		(unsigned long long)age_s, (unsigned long long)connection.idle_ms / 1000, flags,
		client->n_subscriptions - client->n_patterns, client->n_patterns,
		client->in_multi ? (int)client->n_queued : -1, queued, unread, unread + queued + client->kept_size,
		unread > 0 ? "rw" : "r", client->last_command != NULL ? client->last_command->name : "NULL",
		client->version, name_of(client, NAME_LIBRARY), name_of(client, NAME_LIBRARY_VERSION));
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

/* Validates the TYPE or ID filter of CLIENT LIST, and sorts the ids. On failure, writes the error reply and returns false. */
static bool check_filter(struct resp_call *call, int64_t ret_ids[RESP_SHORT_WORDS_MAX])
{
	const struct line_word *words = call->words;
	if (call->n == 4 && resp_is(&words[2], "type")) {
		if (resp_is(&words[3], "normal") || resp_is(&words[3], "pubsub") || resp_is(&words[3], "master") ||
		    resp_is(&words[3], "replica") || resp_is(&words[3], "slave"))
			return true;
		resp_put_error(&call->reply, "ERR Unknown client type '%.*s'", (int)words[3].size,
			       (const char *)words[3].data);
		return false;
	}
	if (call->n > 3 && resp_is(&words[2], "id")) {
		for (uint32_t k = 3; k < call->n; k++)
			if (!kv_integer_parse(words[k].data, words[k].size, &ret_ids[k - 3]) || ret_ids[k - 3] < 1) {
				resp_put_error(&call->reply, "ERR Invalid client ID");
				return false;
			}
		qsort(ret_ids, call->n - 3, sizeof *ret_ids, compare_ids);
		return true;
	}
	if (call->n > 2)
		resp_syntax_error(call);
	return call->n == 2;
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

/* Lists only connections of the caller's socket, so that applications cannot see each other's clients. */
void resp_client_list(struct resp_call *call)
{
	struct buffer list = {0};
	struct output output = {.pool = call->resp->options.pool, .buffer = &list};
	const struct resp_client *client;
	char text[DESCRIPTION_SIZE_MAX];
	int64_t ids[RESP_SHORT_WORDS_MAX];
	if (!check_filter(call, ids))
		return;
	TAILQ_FOREACH(client, &call->resp->clients, entry)
	{
		if (client->speaker->space == call->client->speaker->space && is_listed(call, ids, client))
			output_add(&output, text, describe(call, client, text));
	}
	resp_spend(call, 100 * call->resp->stats.connections + 10 * (uint64_t)list.len);
	resp_put_verbatim(&call->reply, list.bytes, list.len);
	buffer_release(call->resp->options.pool, &list);
}

/* Other commands ------------------------------------------------------------------------------------------- */

/* A RESP2 client in subscribe mode expects every reply to be an array. */
static void pong_to_listener(struct resp_call *call)
{
	resp_put_array(&call->reply, 2);
	resp_put_text(&call->reply, "pong");
	if (call->n == 2)
		resp_put_string(&call->reply, call->words[1].data, call->words[1].size);
	else
		resp_put_text(&call->reply, "");
}

void resp_ping(struct resp_call *call)
{
	if (call->n > 2)
		resp_put_error(&call->reply, "ERR wrong number of arguments for 'ping' command");
	else if (call->client->version == 2 && call->client->n_subscriptions > 0)
		pong_to_listener(call);
	else if (call->n == 2)
		resp_put_string(&call->reply, call->words[1].data, call->words[1].size);
	else
		resp_put_simple(&call->reply, "PONG");
}

void resp_echo(struct resp_call *call)
{
	resp_put_string(&call->reply, call->words[1].data, call->words[1].size);
}

void resp_select(struct resp_call *call)
{
	int64_t database;
	if (!resp_integer(call, &call->words[1], &database))
		return;
	if (database != 0)
		resp_put_error(&call->reply, RESP_NO_DATABASE);
	else
		resp_put_simple(&call->reply, "OK");
}

/* After READONLY, any member may answer this connection's reads, so they may be stale. */
void resp_readonly(struct resp_call *call)
{
	call->client->stale = true;
	resp_put_simple(&call->reply, "OK");
}

void resp_readwrite(struct resp_call *call)
{
	call->client->stale = false;
	resp_put_simple(&call->reply, "OK");
}

void resp_quit(struct resp_call *call)
{
	resp_put_simple(&call->reply, "OK");
	call->last = true;
}

void resp_reset(struct resp_call *call)
{
	struct resp_client *client = call->client;
	call->waits = client->pending_watches > 0;
	if (call->waits)
		return;
	resp_forget_subscriptions(call->resp, client);
	resp_forget_monitor(call->resp, client);
	resp_forget_queue(call->resp, client);
	resp_forget_watched(client);
	set_name(client, NAME_CLIENT, &(struct line_word){0});
	client->version = 2;
	client->stale = false;
	client->needs_auth = client->reader.needs_auth = resp_needs_password(call->resp, client->speaker);
	resp_put_simple(&call->reply, "RESET");
}
