#include "daemon/raftctl/cluster/line_client.h"

#include "common/base/clock.h"
#include "daemon/raftctl/cluster/ask.h"
#include "kv/client/base/key_space.h"
#include "kv/client/base/lock_text.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

bool ctl_needs_bridge(struct ctl *ctl)
{
	static const char *const names[] = {"private/operator.key", "private/bridge.key"};
	if (ctl->options.socket_path != NULL)
		return true;
	if (ctl->options.key_path != NULL || ctl_read_access(ctl))
		return false;
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		if (access(path_beside(ctl->options.config_path, names[k]).text, R_OK) < 0 && errno == EACCES)
			return true;
	return false;
}

static int report_no_reply(const struct line_client *client)
{
	return ctl_fail(CTL_TIMEOUT, "%s%s", client->connection.error_text,
			client->may_write ? ". A change may or may not have taken effect, so check before you retry it" : "");
}

static enum ctl_exit exit_code_of(const struct reply_line *error)
{
	if (reply_line_is_error(error, LINE_E_BAD_REQUEST) || reply_line_is_error(error, LINE_E_TOO_BIG))
		return CTL_USAGE;
	if (reply_line_is_error(error, LINE_E_NO_LEASE))
		return CTL_NEGATIVE;
	return connection_is_temporary_error(error) ? CTL_TIMEOUT : CTL_FAILED;
}

int line_client_report(const struct line_client *client, const struct reply_line *line)
{
	if (line == NULL)
		return client->exit_code;
	if (line->kind != REPLY_ERROR)
		return ctl_fail(CTL_FAILED, "the bridge sent a reply that this version of raftctl cannot read");
	if (client->deleted > 0)
		return ctl_fail(CTL_TIMEOUT,
				"the request failed after %" PRIu64 " keys had been deleted. Run the command again to delete the rest",
				client->deleted);
	/* The engine's messages for timeouts are worded for the bridge, so raftctl replaces them. */
	if (client->has_timed_out && reply_line_is_error(line, LINE_E_UNKNOWN))
		return ctl_fail(CTL_TIMEOUT, "the request timed out. The change may or may not have taken effect, so check before you "
					     "retry it");
	if (client->has_timed_out)
		return ctl_fail(CTL_TIMEOUT, "no %s replied in time.%s Run 'raftctl status'",
				client->ctl->options.stale ? "member" : "leader", client->may_write ? " Nothing was changed." : "");
	/* The advice for a lock is a request of the line protocol, which raftctl accepts as its arguments. */
	const uint8_t *request = memmem(line->value.data, line->value.size, LOCK_TEXT_ADVICE, strlen(LOCK_TEXT_ADVICE));
	if (reply_line_is_error(line, LINE_E_LOCKED) && request != NULL && client->ctl->options.socket_path == NULL) {
		const struct bytes words = bytes_after(line->value, (size_t)(request - line->value.data) + strlen(LOCK_TEXT_ADVICE));
		return ctl_fail(CTL_FAILED, "%.*sraftctl %.*s", (int)(line->value.size - words.size), (const char *)line->value.data,
				(int)words.size, (const char *)words.data);
	}
	return ctl_fail(exit_code_of(line), "%.*s", (int)line->value.size, (const char *)line->value.data);
}

const struct reply_line *line_client_give_up(struct line_client *client, int code)
{
	client->exit_code = code;
	return NULL;
}

static const struct reply_line *read_line(struct line_client *client)
{
	struct buffer *unread_lines = &client->unread_lines;
	if (client->ctl->asks_bridge) {
		const struct reply_line *line = connection_read(&client->connection);
		return line != NULL ? line : line_client_give_up(client, report_no_reply(client));
	}
	uint8_t *end = unread_lines->len > 0 ? memchr(unread_lines->bytes + unread_lines->at, '\n', unread_lines->len) : NULL;
	if (end == NULL)
		return line_client_give_up(client, ctl_out_of_memory());
	uint8_t *line = unread_lines->bytes + unread_lines->at;
	*end = '\0';
	unread_lines->at += (uint32_t)(end + 1 - line);
	unread_lines->len -= (uint32_t)(end + 1 - line);
	reply_line_parse(line, (size_t)(end - line), &client->parsed);
	return &client->parsed;
}

/* Sends the request to the bridge. If the bridge stops before it has read the request, the request is sent again to the restarted
 * bridge. */
static const struct reply_line *ask_bridge(struct line_client *client, const struct file_text *request)
{
	const struct ctl_options *options = &client->ctl->options;
	uint64_t end_us = ctl_deadline_us(client->ctl);
	/* Without a bridge, `status` fails with CTL_FAILED. CTL_UNREACHABLE would claim that no member replies, although no member was
	 * asked. */
	enum ctl_exit without_bridge = strcmp(client->ctl->command, "status") == 0 ? CTL_FAILED : CTL_UNREACHABLE;
	const struct reply_line *line;
	/* The connection is reused, because an application at its limit might get no other. Any input means that it is no longer usable. */
	if (!connection_is_silent(&client->connection, 0))
		connection_close(&client->connection);
	do {
		if (!connection_open(&client->connection, options_for_bridge(options)))
			return line_client_give_up(client, ctl_fail(without_bridge, "%s", client->connection.error_text));
		/* Without --timeout, raftctl waits longer so that the bridge times out first. Only the bridge's reply can say whether a
		 * write took effect. */
		connection_limit(&client->connection, options->timeout_given ? options->timeout_ms : 4u * options->timeout_ms);
		if (connection_write(&client->connection, request->bytes, request->len) &&
		    (line = connection_read(&client->connection)) != NULL)
			return line;
		connection_close(&client->connection);
	} while (connection_is_unread(&client->connection) && clock_us(CLOCK_MONOTONIC) < end_us);
	return line_client_give_up(client, report_no_reply(client));
}

static void receive_reply(void *arg, const struct answer *answer)
{
	struct line_client *client = arg;
	struct output output = {.pool = &client->pool, .buffer = &client->unread_lines};
	client->revision = answer->number;
	client->deleted = answer->total;
	client->has_timed_out = answer->kind == ANSWER_PROBLEM && engine_is_timeout(answer->problem);
	client->protocol.codec.write(&client->codec_state, answer, &output);
}

/* The parser decodes the request in place, so the request cannot be sent afterwards. */
static void parse_request(struct line_client *client, const struct file_text *request, struct codec_input *ret)
{
	*ret = (struct codec_input){0};
	client->is_well_formed =
		client->protocol.codec.read(&client->codec_state, (uint8_t *)request->bytes, request->len, ret) == CODEC_CALL;
}

static const struct reply_line *ask_engine(struct line_client *client, const struct file_text *request)
{
	struct ctl *ctl = client->ctl;
	struct codec_input input;
	int code = CTL_OK;
	ctl->deadline_us = ctl_deadline_us(ctl);
	parse_request(client, request, &input);
	if (!client->is_well_formed) {
		receive_reply(client, &(struct answer){.kind = ANSWER_PROBLEM, .problem = &input.problem});
	} else if ((code = ctl_connect(ctl, ctl->options.id)) == CTL_OK) {
		client->has_connected = true;
		code = ctl_submit(ctl, &input.call, receive_reply, client);
	}
	return code == CTL_OK ? read_line(client) : line_client_give_up(client, code);
}

static const struct reply_line *ask_page(struct line_client *client, struct bytes after)
{
	CLEANUP(file_text_free) struct file_text request = line_request_format(client->request, after);
	if (!client->ctl->asks_bridge)
		return ask_engine(client, &request);
	const struct reply_line *line = ask_bridge(client, &request);
	if (line != NULL && line->kind == REPLY_ERROR)
		parse_request(client, &request, &(struct codec_input){0});
	return line;
}

static const struct reply_line *follow_pages(struct line_client *client, const struct reply_line *line)
{
	while (line != NULL && line->kind == REPLY_MORE)
		line = ask_page(client, line->key);
	return line;
}

const struct reply_line *line_client_ask(struct line_client *client, struct line_request request)
{
	client->request = request;
	return follow_pages(client, ask_page(client, (struct bytes){0}));
}

const struct reply_line *line_client_read_next(struct line_client *client)
{
	return follow_pages(client, read_line(client));
}

int line_client_count(struct line_client *client, const char *prefix, uint64_t *ret_count)
{
	const struct reply_line *line = line_client_ask(client, LINE_REQUEST("count --", bytes_of(prefix)));
	if (line == NULL || line->kind != REPLY_COUNT)
		return line_client_report(client, line);
	*ret_count = line->number;
	return CTL_OK;
}

void line_client_init(struct line_client *client, struct ctl *ctl, bool may_write)
{
	*client = (struct line_client){.ctl = ctl, .may_write = may_write, .connection.fd = -1};
	line_protocol_init(&client->protocol);
	client->codec_state = (struct codec_state){.codec = &client->protocol.codec, .space = &key_space_all};
}

void line_client_fini(struct line_client *client)
{
	buffer_release(&client->pool, &client->unread_lines);
	pool_fini(&client->pool);
	line_protocol_fini(&client->protocol);
	connection_close(&client->connection);
}

int line_client_reject_id(void)
{
	return ctl_fail(CTL_USAGE,
			"--id queries a member directly, but this user cannot read a credential of this host. Leave out --id to use "
			"the bridge, or run raftctl as root");
}
