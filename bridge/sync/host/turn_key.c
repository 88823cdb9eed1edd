/* Reads and changes the keys that hold the turn and the pass of a prefix. */
#include "bridge/sync/host/turn_key.h"

#include "bridge/sync/identity.h"
#include "bridge/sync/layout.h"
#include "common/base/assert.h"

#include <inttypes.h>

#define REPLY_MS 15000U

void sync_turn_key_init(struct sync_turn_key *key, const struct sync_settings *settings)
{
	*key = (struct sync_turn_key){.settings = settings, .connection = {.fd = -1}};
}

void sync_turn_key_close(struct sync_turn_key *key)
{
	connection_close(&key->connection);
}

static struct fixed_string name_of_key(const char *prefix)
{
	return string_format(SYNC_TURN_FOLDER "%s", prefix);
}

static struct fixed_string name_of_pass(const struct sync_turn_key *key)
{
	return string_format(SYNC_PASS_FOLDER "%s", key->settings->prefix);
}

struct fixed_string sync_turn_free_command(const char *prefix)
{
	return sync_delete_command(name_of_key(prefix).text);
}

static const struct reply_line *exchange(struct sync_turn_key *key, struct line_request request)
{
	if (!connection_open(&key->connection, key->settings->bridge))
		return NULL;
	connection_limit(&key->connection, REPLY_MS);
	const struct reply_line *reply = connection_ask(&key->connection, request);
	if (reply == NULL)
		connection_close(&key->connection);
	return reply;
}

static int ask(struct sync_turn_key *key, struct line_request request, const char *purpose, struct reply_line *ret,
	       struct sync_problem *problem)
{
	const bool was_connected = key->connection.fd >= 0;
	const struct reply_line *reply = exchange(key, request);
	if (reply == NULL && was_connected && connection_is_unread(&key->connection))
		reply = exchange(key, request); /* The bridge was restarted. */
	*ret = reply != NULL ? *reply : (struct reply_line){.kind = REPLY_CLOSED};
	if (reply == NULL || reply->kind == REPLY_ERROR)
		return sync_fail(problem, CTL_UNREACHABLE, "cannot %s: %s", purpose,
				 reply != NULL ? key->connection.last_line : key->connection.error_text);
	if (reply->kind == REPLY_UNREADABLE)
		return sync_fail(problem, CTL_FAILED, "cannot %s: the reply of the bridge is malformed", purpose);
	return CTL_OK;
}

int sync_turn_key_read(struct sync_turn_key *key, struct sync_problem *problem)
{
	const struct fixed_string name = name_of_key(key->settings->prefix);
	struct reply_line reply;
	key->holder = SYNC_HOLDER_UNKNOWN;
	CTL_TRY(ask(key, LINE_REQUEST("get", bytes_of(name.text)), "read the turn", &reply, problem));
	key->revision = 0;
	key->holder = SYNC_HOLDER_NONE;
	if (reply.kind != REPLY_VALUE)
		return CTL_OK;
	key->revision = reply.revision;
	key->holder_name = string_format("%.*s", (int)reply.value.size, (const char *)reply.value.data);
	key->holder = strcmp(key->holder_name.text, sync_own_name(key->settings->unit).text) == 0 ? SYNC_HOLDER_SELF : SYNC_HOLDER_OTHER;
	return CTL_OK;
}

/* Writes the value, or deletes the key if it is NULL, unless the key has changed since it was read. */
static int change(struct sync_turn_key *key, const char *value, const struct sync_state *passed, const char *purpose,
		  struct sync_problem *problem)
{
	const struct fixed_string name = name_of_key(key->settings->prefix), revision = string_format("%" PRIu64, key->revision);
	const struct fixed_string pass = name_of_pass(key), hash = string_format("%" PRIu64, passed != NULL ? passed->hash : 0);
	struct bytes words[9] = {bytes_of(name.text), bytes_of(revision.text), bytes_of(value != NULL ? "put" : "delete"),
				 bytes_of(name.text)};
	size_t n = 4;
	if (value != NULL)
		words[n++] = bytes_of(value);
	if (passed != NULL) {
		words[n++] = bytes_of("put");
		words[n++] = bytes_of(pass.text);
		words[n] = bytes_of(hash.text);
	}
	struct reply_line reply;
	key->holder = SYNC_HOLDER_UNKNOWN;
	CTL_TRY(ask(key, (struct line_request){"txn if", words}, purpose, &reply, problem));
	if (reply.kind == REPLY_OK) {
		key->revision = reply.revision;
		key->holder = value != NULL ? SYNC_HOLDER_SELF : SYNC_HOLDER_NONE;
	}
	return CTL_OK;
}

int sync_turn_key_claim(struct sync_turn_key *key, struct sync_problem *problem)
{
	raft_assert(key->holder == SYNC_HOLDER_NONE || key->holder == SYNC_HOLDER_SELF);
	return change(key, sync_own_name(key->settings->unit).text, NULL, "take the turn", problem);
}

int sync_turn_key_give_back(struct sync_turn_key *key, const struct sync_state *passed, struct sync_problem *problem)
{
	raft_assert(key->holder == SYNC_HOLDER_SELF);
	return change(key, NULL, passed, "give the turn back", problem);
}

int sync_turn_key_read_pass(struct sync_turn_key *key, struct sync_pass *ret, struct sync_problem *problem)
{
	struct reply_line reply;
	*ret = (struct sync_pass){0};
	CTL_TRY(ask(key, LINE_REQUEST("get", bytes_of(name_of_pass(key).text)), "read the last tried change", &reply, problem));
	if (reply.kind == REPLY_VALUE && line_read_u64(&reply.value, &ret->hash))
		ret->revision = reply.revision;
	return CTL_OK;
}

int sync_turn_key_delete_pass(struct sync_turn_key *key, const struct sync_pass *pass, struct sync_problem *problem)
{
	const struct fixed_string name = name_of_pass(key), revision = string_format("%" PRIu64, pass->revision);
	const struct line_request request =
		LINE_REQUEST("txn if", bytes_of(name.text), bytes_of(revision.text), bytes_of("delete"), bytes_of(name.text));
	struct reply_line reply;
	return ask(key, request, "forget the last tried change", &reply, problem);
}
