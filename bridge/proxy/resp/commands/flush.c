/* FLUSHDB, FLUSHALL, and the deletion by prefix that they share with a script. */
#include "bridge/proxy/resp/internal.h"

static const struct bytes all_keys = {.size = 0};

static void reject_flush(struct resp_call *call, const char *command)
{
	const struct codec_state *codec_state = call->client->codec_state;
	const struct key_space *home = resp_home(call->client);
	if (codec_state->flush_advice != NULL)
		resp_fail(call, "NOPERM '%s' is disabled, because %s", command, codec_state->flush_advice);
	else if (home->prefix_size == 0)
		resp_fail(call,
			  "NOPERM '%s' is disabled, because it would delete all keys of the cluster, with other programs' locks and "
			  "configuration. Keep a cache in database 1; see raft-redis(7)",
			  command);
	else
		resp_fail(call,
			  "NOPERM '%s' is disabled, because it would delete all keys of this socket, including locks. To allow that, set "
			  "redis_flush = yes in section [socket %s] of raft.conf, and restart the bridge",
			  command, home->name);
}

/* Fails the command unless the connection may empty database 0. A read-only key space rejects the request later, like any write. */
static void check_flush_right(struct resp_call *call, const char *name)
{
	if (!call->client->codec_state->may_flush && resp_home(call->client)->may_write)
		reject_flush(call, name);
}

/* A database above 0 contains no keys of another prefix, so only an explicit setting protects it. */
static void check_database_flush_right(struct resp_call *call, const char *name)
{
	if (call->client->codec_state->forbids_flush && resp_home(call->client)->may_write && !resp_in_cache(call))
		resp_fail(call,
			  "NOPERM '%s' is disabled by redis_flush = no in raft.conf, which exempts only a cache that is declared with "
			  "'raftctl app set NAME --cache SIZE'",
			  name);
}

/* The request repeats until no key is left, and deletes up to 1000 keys per transaction. */
static void add_clear(struct resp_call *call, const struct bytes *prefix)
{
	resp_prefix_step(call, KV_STEP_CLEAR, prefix)->first = KV_REMOVED_KEYS_MAX;
	call->request.repeats = true;
}

void resp_clear(struct resp_call *call, const char *name, const struct bytes *prefix)
{
	if (prefix->size == 0 && call->client->databases.current == 0)
		check_flush_right(call, name);
	else if (prefix->size == 0)
		check_database_flush_right(call, name);
	add_clear(call, prefix);
}

static void check_options(struct resp_call *call)
{
	if (call->n > 2 || (call->n == 2 && !resp_is(&call->words[1], "async sync")))
		resp_syntax_error(call);
}

void resp_flushdb(struct resp_call *call)
{
	check_options(call);
	resp_clear(call, call->command->name, &all_keys);
	call->reply_type = &resp_ok_reply;
}

/* FLUSHALL ------------------------------------------------------------------------------------------------- */

/* One part empties database 0, and another the databases above 0. The part with the connection's database comes last, because deleting a
 * lock that the connection holds ends the connection. */
struct flush {
	struct resp_sequence sequence;
	enum { FLUSH_OTHERS, FLUSH_CURRENT, FLUSH_DONE } stage;
};

static bool advance_flush(struct resp_sequence *sequence, struct resp_call *call)
{
	const struct flush *flush = (struct flush *)sequence;
	if (flush->stage == FLUSH_DONE) {
		resp_put_simple(&call->reply, "OK");
		return false;
	}
	const bool empties_home = (flush->stage == FLUSH_CURRENT) == (call->client->databases.current == 0);
	add_clear(call, &all_keys);
	call->request.space = empties_home ? resp_home(call->client) : resp_all_databases(call);
	return true;
}

static void handle_flushed(struct resp_sequence *sequence, const struct resp_response *response)
{
	struct flush *flush = (struct flush *)sequence;
	if (response->answer->total > 0)
		sequence->error_after_write = "UNKNOWN some databases were emptied, but others may still have keys; send FLUSHALL again";
	flush->stage++;
}

static const struct resp_sequence_type flush_type = {.advance = advance_flush, .handle_answer = handle_flushed};

void resp_flushall(struct resp_call *call)
{
	const struct key_space *home = resp_home(call->client);
	check_options(call);
	check_flush_right(call, call->command->name);
	/* Database 0 of a connection without a prefix contains the other databases. */
	bool may_need_parts = !resp_has_failed(call) && home->prefix_size > 0 && home->may_write;
	enum resp_lookup has_parts = may_need_parts ? resp_find_databases(call, true) : RESP_LOOKUP_NO;
	if (has_parts == RESP_LOOKUP_YES) {
		(void)resp_sequence_begin(call, &flush_type, sizeof(struct flush));
	} else if (has_parts == RESP_LOOKUP_NO_LEADER) {
		resp_fail_without_leader(call, "no leader with a quorum replied in time; nothing was written");
	} else if (has_parts == RESP_LOOKUP_NO) {
		add_clear(call, &all_keys);
		call->request.space = home;
		call->reply_type = &resp_ok_reply;
	}
}
