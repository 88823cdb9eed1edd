/* AUTH, and the same option of HELLO. Most sockets have only the user "default". The applications' port has none but the applications. */
#include "bridge/proxy/resp/internal.h"

#include "common/base/secret.h"

#define WRONG_PASSWORD "WRONGPASS invalid username-password pair or user is disabled."
#define NO_DATABASE (-1)

/* If no password is configured, any password is accepted. */
static void log_in_default_user(struct resp_call *call, const struct bytes *name, const struct bytes *word)
{
	const char *password = call->resp->options.password;
	if ((name != NULL && !line_word_is(name, "default")) || (password[0] != '\0' && !secret_equals(bytes_of(password), *word)))
		resp_fail(call, WRONG_PASSWORD);
}

/* Applications --------------------------------------------------------------------------------------------- */

/* Removes a suffix such as "/1" from the password, and returns the database that it names, or NO_DATABASE. The suffix is for clients that
 * cannot be configured to send SELECT. */
static int64_t split_database(struct bytes *password)
{
	const uint8_t *slash = memrchr(password->data, '/', password->size);
	int64_t database;
	if (slash == NULL)
		return NO_DATABASE;
	const size_t size = (size_t)(slash - password->data);
	if (!kv_integer_parse(slash + 1, password->size - size - 1, &database) || database < 0 || database >= KV_DATABASES)
		return NO_DATABASE;
	password->size = size;
	return database;
}

/* Returns true if the connection has begun something that belongs to its present application or database. */
static bool is_in_use(const struct resp_client *client)
{
	return client->codec_state->holds || client->n_subscriptions > 0 || client->monitors || client->n_watched > 0 || client->watch_lost;
}

/* The connection ends, because a pool would otherwise hand it out again and again. */
static void reject_in_use(struct resp_call *call)
{
	resp_fail(call,
		  "UNSUPPORTED AUTH cannot change the application or database during MULTI, WATCH, MONITOR, a subscription or a lock; "
		  "connect again");
	call->last = true;
}

/* The connection keeps only its id and its version of RESP, on which the client's library relies. It also keeps a SELECT that was rejected
 * for lack of a login, because the client that sent it is the one that logs in now. */
static void forget_application(struct resp_call *call)
{
	struct resp_client *client = call->client;
	struct resp_application *application = resp_application_of(call->resp, resp_home(client));
	const struct resp_databases old = client->databases;
	if (application == NULL) {
		call->problem = RESP_NO_MEMORY;
		call->last = true;
		return;
	}
	client->application = application;
	client->databases =
		(struct resp_databases){.selected = client->reader.needs_auth && old.selected != old.current ? old.selected : 0};
	client->stale = client->sends_muted = false;
	resp_forget_names(client);
}

/* A password without a suffix undoes the suffix of the previous one, so that the sessions on a pooled connection stay out of the cache.
 * Otherwise it keeps the database, as in Redis, because a client that repeats its AUTH would next flush the sessions instead of the cache.
 */
static void enter_database_of_login(struct resp_call *call, int64_t suffix)
{
	struct resp_databases *databases = &call->client->databases;
	if (suffix == NO_DATABASE && !databases->has_suffix)
		return;
	const unsigned database = suffix != NO_DATABASE ? (unsigned)suffix : 0;
	databases->has_suffix = suffix != NO_DATABASE;
	if (database != databases->current && is_in_use(call->client))
		reject_in_use(call);
	else
		resp_enter_database(call, database);
}

/* Some libraries ignore a failed AUTH and never repeat it. So a wrong password ends a connection that has logged in before, perhaps as
 * another application. The connection also ends if the login may succeed later. */
static void log_in_application(struct resp_call *call, const struct bytes *name, struct bytes password)
{
	const struct resp_options *options = &call->resp->options;
	struct resp_client *client = call->client;
	if (client->in_multi) {
		reject_in_use(call);
		return;
	}
	call->waits = client->codec_state->busy; /* The replies to earlier commands need the key space in which those ran. */
	if (call->waits)
		return;
	const struct key_space *previous = resp_home(client);
	const int64_t suffix = split_database(&password);
	const struct resp_login login = {.name = name, .password = &password, .is_in_use = is_in_use(client)};
	resp_add_cost(call, 3000);
	switch (options->applications.log_in(options->arg, client->codec_state, &login)) {
	case RESP_LOOKUP_YES:
		if (resp_home(client) != previous)
			forget_application(call);
		enter_database_of_login(call, suffix);
		break;
	case RESP_LOOKUP_NO:
		resp_fail(call, WRONG_PASSWORD);
		call->last = !client->reader.needs_auth;
		break;
	case RESP_LOOKUP_WAITS:
		call->waits = true;
		break;
	case RESP_LOOKUP_NO_LEADER:
		resp_fail_without_leader(call, "no leader replied in time, so the password could not be checked; connect again");
		call->last = true;
		break;
	case RESP_LOOKUP_FULL:
		resp_fail(call, "ERR max number of clients reached");
		call->last = true;
		break;
	case RESP_LOOKUP_IN_USE:
		reject_in_use(call);
		break;
	}
}

/* Commands ------------------------------------------------------------------------------------------------- */

void resp_log_in(struct resp_call *call, const struct bytes *name, const struct bytes *password)
{
	if (resp_has_failed(call) || call->waits)
		return;
	raft_assert(password != NULL);
	if (call->client->codec_state->by_password)
		log_in_application(call, name, *password);
	else
		log_in_default_user(call, name, password);
	if (!resp_has_failed(call) && !call->waits)
		call->client->reader.needs_auth = false;
}

void resp_auth(struct resp_call *call)
{
	if (call->n > 3)
		resp_syntax_error(call);
	if (call->n == 2 && call->resp->options.password[0] == '\0' && !call->client->codec_state->by_password)
		resp_fail(call, "ERR AUTH <password> called without any password configured for the default "
				"user. Are you sure your configuration is correct?");
	resp_log_in(call, call->n == 3 ? &call->words[1] : NULL, &call->words[call->n - 1]);
}
