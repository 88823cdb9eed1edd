/* AUTH, and the same option of HELLO. Most sockets have only the user "default". The applications' port has none but the applications. */
#include "bridge/resp/internal.h"

#define WRONG_PASSWORD "WRONGPASS invalid username-password pair or user is disabled."

/* Compares in constant time, so that timing does not reveal the password. */
static bool is_password(const char *password, const struct line_word *word)
{
	size_t size = strlen(password);
	uint8_t difference = size != word->size;
	for (size_t k = 0; k < word->size; k++)
		difference |= word->data[k] ^ (uint8_t)password[size > 0 ? k % size : 0];
	return difference == 0;
}

/* If no password is configured, any password is accepted. */
static void log_in_default_user(struct resp_call *call, const struct line_word *name, const struct line_word *word)
{
	const char *password = call->resp->options.password;
	if ((name != NULL && !line_word_is(name, "default")) || (password[0] != '\0' && !is_password(password, word)))
		resp_fail(call, WRONG_PASSWORD);
}

/* The connection ends if the login may succeed later, because some libraries ignore a failed AUTH and never repeat it. */
static void log_in_application(struct resp_call *call, const struct line_word *name, const struct line_word *word)
{
	const struct resp_options *options = &call->resp->options;
	const struct resp_login login = {.name = name, .password = word, .may_wait = !call->in_exec};
	resp_add_cost(call, 3000);
	switch (options->applications.log_in(options->arg, call->client->codec_state, &login)) {
	case RESP_LOOKUP_YES:
		break;
	case RESP_LOOKUP_NO:
		resp_fail(call, WRONG_PASSWORD);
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
	}
}

void resp_log_in(struct resp_call *call, const struct line_word *name, const struct line_word *password)
{
	if (resp_has_failed(call) || call->waits)
		return;
	raft_assert(password != NULL);
	if (call->client->codec_state->by_password)
		log_in_application(call, name, password);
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
