/*
 * Implements SELECT, which replaces the connection's key space by that of a database (kv/format/database.h).
 *
 * Some clients, such as ioredis and redis-cli, continue after a rejected SELECT, and their commands would reach the wrong database. So such
 * a connection can use no keys until a SELECT succeeds.
 */
#include "bridge/proxy/resp/internal.h"

#include <stdio.h>

#define ALL_DATABASES 0u /* the index in resp_database_spaces.spaces of the space that contains the other fifteen */
#define OUT_OF_RANGE "ERR DB index is out of range"

/* The spaces of a connection's databases. They stay until the bridge ends, because cursors point to them. */
struct resp_database_spaces {
	struct resp_database_spaces *next;
	const struct key_space *home;
	struct database_space {
		struct key_space space;
		char folder[KV_DATABASE_FOLDER_SIZE];
	} * spaces[KV_DATABASES];
};

/* Key spaces ----------------------------------------------------------------------------------------------- */

/* Returns NULL if out of memory. */
static struct resp_database_spaces *find_spaces(struct resp *resp, const struct key_space *home)
{
	struct resp_database_spaces *found = resp->database_spaces;
	while (found != NULL && found->home != home)
		found = found->next;
	if (found != NULL || (found = memory_get(sizeof *found)) == NULL)
		return found;
	*found = (struct resp_database_spaces){.next = resp->database_spaces, .home = home};
	resp->database_spaces = found;
	return found;
}

/* Fails the command and returns NULL if out of memory. */
static const struct key_space *find_space(struct resp_call *call, unsigned index)
{
	const struct key_space *home = resp_home(call->client);
	struct resp_database_spaces *found = find_spaces(call->resp, home);
	if (found != NULL && found->spaces[index] != NULL)
		return &found->spaces[index]->space;
	struct database_space *added = found != NULL ? memory_get(sizeof *added) : NULL;
	if (added == NULL) {
		call->problem = RESP_NO_MEMORY;
		return NULL;
	}
	if (index == ALL_DATABASES)
		(void)kv_all_databases_folder(home->prefix, home->prefix_size, added->folder);
	else
		(void)kv_database_folder(home->prefix, home->prefix_size, index, added->folder);
	key_space_init_database(&added->space, home, added->folder);
	found->spaces[index] = added;
	return &added->space;
}

const struct key_space *resp_all_databases(struct resp_call *call)
{
	return find_space(call, ALL_DATABASES);
}

void resp_free_databases(struct resp *resp)
{
	for (struct resp_database_spaces *found; (found = resp->database_spaces) != NULL; memory_free(found)) {
		resp->database_spaces = found->next;
		for (unsigned k = 0; k < KV_DATABASES; k++)
			memory_free(found->spaces[k]);
	}
}

/* What the connection has ---------------------------------------------------------------------------------- */

static bool can_have_databases(const struct resp_client *client)
{
	const struct key_space *home = resp_home(client);
	return kv_prefix_has_databases(home->prefix, home->prefix_size);
}

static enum resp_lookup look_up_databases(const struct resp_call *call, bool may_wait)
{
	const struct resp_options *options = &call->resp->options;
	const struct resp_client *client = call->client;
	if (client->databases.are_offered || client->codec_state->by_password)
		return RESP_LOOKUP_YES;
	if (!can_have_databases(client) || options->applications.has_databases == NULL)
		return RESP_LOOKUP_NO;
	return options->applications.has_databases(options->arg, client->codec_state, may_wait);
}

enum resp_lookup resp_find_databases(struct resp_call *call, bool may_wait)
{
	const enum resp_lookup result = look_up_databases(call, may_wait && !call->in_exec);
	call->client->databases.are_offered = result == RESP_LOOKUP_YES;
	call->waits = result == RESP_LOOKUP_WAITS;
	return result;
}

bool resp_has_cache(const struct resp_call *call)
{
	const struct resp_options *options = &call->resp->options;
	return options->applications.has_cache != NULL && options->applications.has_cache(options->arg, resp_home(call->client));
}

bool resp_in_cache(const struct resp_call *call)
{
	return call->client->databases.current == KV_CACHE_DATABASE && resp_has_cache(call);
}

bool resp_awaits_databases(const struct resp *resp, const struct codec_state *codec_state)
{
	const struct resp_client *client = codec_state->codec == &resp->codec ? codec_state->data : NULL;
	return client != NULL && client->databases.selected != client->databases.current && !client->databases.are_offered &&
	       can_have_databases(client);
}

/* SELECT --------------------------------------------------------------------------------------------------- */

static bool is_database(int64_t number)
{
	return number >= 0 && number < KV_DATABASES;
}

static void reject_without_databases(struct resp_call *call)
{
	resp_fail(call, "UNSUPPORTED DB index is out of range: %s. See DATABASES in raft-redis(7)",
		  can_have_databases(call->client) ? "this address has only database 0 until 'raftctl upgrade-redis' is run"
						   : "a key prefix that contains '@' has only database 0");
}

/* Returns false if the command waits or has failed. Without a leader the connection ends, because its client might continue in the wrong
 * database. */
static bool learn_of_databases(struct resp_call *call)
{
	enum resp_lookup result = resp_find_databases(call, true);
	if (result == RESP_LOOKUP_NO_LEADER) {
		resp_fail_without_leader(call, "no leader replied in time, so the database was not selected; connect again");
		call->last = true;
	}
	return result == RESP_LOOKUP_YES || result == RESP_LOOKUP_NO;
}

/* The replies to earlier commands must be written first, because they need the prefix of their own database. */
void resp_enter_database(struct resp_call *call, unsigned database)
{
	struct resp_client *client = call->client;
	call->waits = database != client->databases.current && client->codec_state->busy;
	if (call->waits)
		return;
	client->databases.selected = database;
	if (database != client->databases.current && client->codec_state->holds)
		resp_fail(call, "UNSUPPORTED the database cannot change during RAFT.HOLD; use a connection for each database");
	const struct key_space *space = database == 0 ? resp_home(client) : find_space(call, database);
	if (resp_has_failed(call))
		return;
	client->codec_state->space = space;
	client->databases.current = (uint8_t)database;
}

/* Fails the command if the connection lacks that database. Returns false if the command waits or has failed. */
static bool check_offered(struct resp_call *call, int64_t database)
{
	if (database != 0 && !learn_of_databases(call))
		return false;
	if (database > 0 && !call->client->databases.are_offered)
		reject_without_databases(call);
	else if (!is_database(database))
		resp_fail(call, OUT_OF_RANGE);
	return !resp_has_failed(call);
}

/* In a transaction, the database is always the current one, because resp_may_enqueue_select rejects all others. */
void resp_select(struct resp_call *call)
{
	struct resp_client *client = call->client;
	int64_t database = resp_integer(call, &call->words[1]);
	if (resp_has_failed(call) || !check_offered(call, database))
		return;
	if (database != client->databases.current && client->n_watched > 0)
		resp_fail(call, "UNSUPPORTED the database cannot change during MULTI or WATCH; use a connection for each database");
	else if (database != client->databases.current && client->n_change_topics > 0)
		resp_fail(call, "UNSUPPORTED the database cannot change during a subscription to " RESP_CHANGES_CHANNEL
				"KEY; use a connection for each database");
	else
		resp_enter_database(call, (unsigned)database);
}

/* Rejecting the change at once discards the transaction, whose later commands would otherwise run in the wrong database. */
bool resp_may_enqueue_select(struct resp_call *call)
{
	int64_t database = resp_integer(call, &call->words[1]);
	if (!resp_has_failed(call) && database == call->client->databases.current)
		return true;
	if (!resp_has_failed(call) && check_offered(call, database))
		resp_fail(call, "UNSUPPORTED the database cannot change during MULTI; send SELECT before MULTI");
	if (call->waits)
		return false;
	resp_record_error(call);
	call->client->multi_failed = true;
	return false;
}

/* The original scripts ignore a failed SELECT, and then use the connection's database. So does this function for an invalid number, but
 * not for lack of databases, because `raftctl upgrade-redis` would then hide the script's locks from it. */
void resp_select_for_script(struct resp_call *call, const struct bytes *word)
{
	int64_t database;
	if (!kv_integer_parse(word->data, word->size, &database) || !is_database(database) || database == call->client->databases.current)
		return;
	enum resp_lookup result = resp_find_databases(call, true);
	if (result != RESP_LOOKUP_NO && call->in_exec)
		resp_fail(call, "UNSUPPORTED this script cannot use another database between MULTI and EXEC");
	else if (result == RESP_LOOKUP_NO_LEADER)
		resp_fail_without_leader(call, "no leader with a quorum replied in time; nothing was written");
	else if (result == RESP_LOOKUP_YES)
		call->request.space = database == 0 ? resp_home(call->client) : find_space(call, (unsigned)database);
	else if (result == RESP_LOOKUP_NO)
		reject_without_databases(call);
}

void resp_check_database(struct resp_call *call, const struct bytes *word)
{
	int64_t database = resp_integer(call, word);
	if (database == call->client->databases.current)
		return;
	if (!is_database(database) && call->client->databases.are_offered)
		resp_fail(call, OUT_OF_RANGE);
	else
		resp_fail(call, "UNSUPPORTED a key cannot be copied to another database; read its value, and write it there");
}

/* After a rejected SELECT ---------------------------------------------------------------------------------- */

void resp_record_rejected_select(struct resp_call *call)
{
	int64_t *selected = &call->client->databases.selected;
	if (call->n != 2 || !kv_integer_parse(call->words[1].data, call->words[1].size, selected))
		*selected = -1;
}

bool resp_rejects_keys(struct resp_call *call)
{
	const struct resp_databases *databases = &call->client->databases;
	char number[sizeof " 9223372036854775807"] = "";
	if (databases->selected == databases->current)
		return false;
	if (databases->selected >= 0)
		(void)snprintf(number, sizeof number, " %lld", (long long)databases->selected);
	const bool has_databases = look_up_databases(call, false) == RESP_LOOKUP_YES;
	const bool lacks_upgrade = !has_databases && can_have_databases(call->client) && is_database(databases->selected);
	resp_fail(call, "UNSUPPORTED this would use database %u, because SELECT%s was rejected; nothing was done. %s%s", databases->current,
		  number, has_databases ? "Send SELECT again" : "Configure the client for database 0",
		  lacks_upgrade ? ", or run 'raftctl upgrade-redis'" : "");
	return true;
}

bool resp_is_in_wrong_database(struct resp_call *call)
{
	const struct resp_command *command = call->command;
	bool is_script = command->run == resp_eval || command->run == resp_evalsha;
	bool uses_keys = (command->flags & (RESP_READ | RESP_WRITE)) != 0 || is_script || command->run == resp_watch;
	return uses_keys && resp_rejects_keys(call);
}
