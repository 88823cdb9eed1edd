/* Reads and writes the key that lets only one host restart its programs at a time. */
#include "daemon/raftctl/cluster/restart_turn.h"

#include "daemon/raftctl/cluster/line_client.h"

#include <inttypes.h>
#include <stdlib.h>

#define FAILED_MARK ":failed"

/* Sends one request, and returns the kind and revision of its reply. A value is copied to *ret_value, because the reply's buffer is freed
 * on return. */
static struct reply_line ask(struct ctl *ctl, const char *request, struct fixed_string *ret_value)
{
	CLEANUP(line_client_fini) struct line_client client;
	line_client_init(&client, ctl, ret_value == NULL);
	const struct reply_line *line = line_client_ask(&client, LINE_REQUEST(request));
	if (line == NULL)
		return (struct reply_line){.kind = REPLY_CLOSED};
	if (line->kind == REPLY_VALUE && ret_value != NULL)
		*ret_value = string_format("%.*s", (int)line->value.size, (const char *)line->value.data);
	return (struct reply_line){.kind = line->kind, .revision = line->revision};
}

bool restart_turn_read(struct ctl *ctl, struct restart_turn *turn)
{
	struct fixed_string value = {""};
	const struct reply_line key = ask(ctl, "get " KV_RESTART_TURN_KEY, &value);
	if (key.kind == REPLY_NOT_FOUND)
		*turn = (struct restart_turn){0};
	if (key.kind != REPLY_VALUE)
		return key.kind == REPLY_NOT_FOUND;
	char *rest;
	*turn = (struct restart_turn){.revision = key.revision, .member = strtoull(value.text, &rest, 10)};
	turn->has_failed = strcmp(rest, FAILED_MARK) == 0 || begins(rest, FAILED_MARK ":");
	rest += turn->has_failed ? strlen(FAILED_MARK) : 0;
	turn->host = string_format("%s", rest + (*rest == ':'));
	return true;
}

static struct reply_line change(struct ctl *ctl, const struct restart_turn *turn, const char *operation)
{
	return ask(ctl, string_format("txn if " KV_RESTART_TURN_KEY " %" PRIu64 " %s", turn->revision, operation).text, NULL);
}

bool restart_turn_write(struct ctl *ctl, struct restart_turn *turn, struct restart_turn next, bool *ret_is_written)
{
	const struct fixed_string put = string_format("put " KV_RESTART_TURN_KEY " %" PRIu64 "%s%s%s", next.member,
						      next.has_failed ? FAILED_MARK : "", next.member == 0 ? ":" : "", next.host.text);
	const struct reply_line reply = change(ctl, turn, put.text);
	next.revision = reply.revision;
	*ret_is_written = reply.kind == REPLY_OK;
	if (*ret_is_written)
		*turn = next;
	return reply.kind == REPLY_OK || reply.kind == REPLY_MISMATCH;
}

bool restart_turn_give_back(struct ctl *ctl, const struct restart_turn *turn)
{
	const struct reply_line reply = change(ctl, turn, "delete " KV_RESTART_TURN_KEY);
	return reply.kind == REPLY_OK || reply.kind == REPLY_MISMATCH;
}

struct fixed_string restart_turn_describe(const struct restart_turn *turn)
{
	const char *state = turn->has_failed ? "failed" : "not finished";
	if (turn->member != 0)
		return string_format("the restart of member %" PRIu64 " has %s", turn->member, state);
	return string_format("the restart of the host %.*s has %s", (int)strcspn(turn->host.text, "/"), turn->host.text, state);
}
