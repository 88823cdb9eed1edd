/* Acquires and releases the key that lets only one host restart a member at a time. */
#include "daemon/raftctl/verbs/members/restart_turn.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "kv/format/http_layout.h"

#include <inttypes.h>
#include <stdlib.h>

#define TURN_KEY KV_HTTP_SYNC_FOLDER "restart"
#define FAILED_SUFFIX ":failed"
/* A failed restart blocks the restarts on other hosts for at most a day, which is long enough for unattended upgrades to reach all hosts.
 */
#define TURN_TTL_S 86400U
#define REPLY_MS 5000U

/* Returns the reply. Its value, if it has one, is copied to *ret_value, because the words of a reply end with the client. */
static struct reply_line ask(struct ctl *ctl, const char *request, struct fixed_string *ret_value)
{
	const struct ctl_options given = ctl->options;
	struct line_client client;
	/* For a restart, --id and --timeout concern the restarted member, and not the requests. */
	ctl->options.id = 0;
	ctl->options.timeout_ms = REPLY_MS;
	line_client_init(&client, ctl, true);
	const struct reply_line *line = line_client_ask(&client, LINE_REQUEST(request));
	struct reply_line reply = {.kind = REPLY_CLOSED};
	if (line != NULL)
		reply = (struct reply_line){.kind = line->kind, .revision = line->revision, .number = line->number};
	if (line != NULL && line->kind == REPLY_VALUE && ret_value != NULL)
		*ret_value = string_format("%.*s", (int)line->value.size, (const char *)line->value.data);
	line_client_fini(&client);
	ctl->options = given;
	return reply;
}

bool restart_turn_read(struct ctl *ctl, struct restart_turn *turn)
{
	struct fixed_string value = {""};
	char *suffix;
	const struct reply_line key = ask(ctl, "get " TURN_KEY, &value);
	if (key.kind == REPLY_NOT_FOUND)
		*turn = (struct restart_turn){0};
	if (key.kind != REPLY_VALUE || key.revision == turn->revision)
		return key.kind == REPLY_VALUE || key.kind == REPLY_NOT_FOUND;
	/* The remaining TTL gives the age of the turn without comparing the clocks of two hosts. */
	const struct reply_line ttl = ask(ctl, "ttl " TURN_KEY, NULL);
	const uint64_t full_ms = TURN_TTL_S * 1000ULL, left_ms = ttl.kind == REPLY_TTL ? min_u64(ttl.number, full_ms) : full_ms;
	turn->revision = key.revision;
	turn->member = strtoull(value.text, &suffix, 10);
	turn->has_failed = strcmp(suffix, FAILED_SUFFIX) == 0;
	turn->taken_us = clock_us(CLOCK_MONOTONIC) - (full_ms - left_ms) * 1000U;
	return true;
}

static struct reply_line change(struct ctl *ctl, const struct restart_turn *turn, const char *operation)
{
	return ask(ctl, string_format("txn if " TURN_KEY " %" PRIu64 " %s", turn->revision, operation).text, NULL);
}

static struct reply_line put(struct ctl *ctl, const struct restart_turn *turn, uint64_t member, const char *suffix)
{
	return change(ctl, turn, string_format("put -t %us " TURN_KEY " %" PRIu64 "%s", TURN_TTL_S, member, suffix).text);
}

bool restart_turn_take(struct ctl *ctl, struct restart_turn *turn, uint64_t member, bool *ret_is_taken)
{
	const struct reply_line reply = put(ctl, turn, member, "");
	*ret_is_taken = reply.kind == REPLY_OK;
	if (*ret_is_taken)
		*turn = (struct restart_turn){.revision = reply.revision, .member = member, .taken_us = clock_us(CLOCK_MONOTONIC)};
	return reply.kind == REPLY_OK || reply.kind == REPLY_MISMATCH;
}

void restart_turn_give_back(struct ctl *ctl, const struct restart_turn *turn)
{
	(void)change(ctl, turn, "delete " TURN_KEY);
}

void restart_turn_mark_failed(struct ctl *ctl, const struct restart_turn *turn)
{
	(void)put(ctl, turn, turn->member, FAILED_SUFFIX);
}
