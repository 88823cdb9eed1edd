/*
 * Counts the commands and scripts that raft-kv rejects although Redis would run them, and logs each name once. Several client libraries
 * swallow such errors, so the log may be the only sign that a rate limiter lets everything through. No line quotes a request's arguments.
 */
#include "bridge/proxy/resp/internal.h"

#define OTHER_NAME "other"
#define RECORD_COST_NS 500u /* estimated nanoseconds to record a rejection, apart from the search for its row */
#define LOG_COST_NS 5000u

/* The last row collects all names that do not fit into the table, so that a client cannot flood the log or the metrics. */
static struct resp_rejection *find_row(struct resp *resp, const char *name)
{
	for (uint32_t k = 0; k < resp->n_rejections; k++)
		if (strcmp(resp->rejections[k].name, name) == 0)
			return &resp->rejections[k];
	if (resp->n_rejections == RESP_REJECTIONS_MAX)
		return &resp->rejections[RESP_REJECTIONS_MAX - 1];
	struct resp_rejection *row = &resp->rejections[resp->n_rejections++];
	bool has_capacity = resp->n_rejections < RESP_REJECTIONS_MAX;
	(void)snprintf(row->name, sizeof row->name, "%s", has_capacity ? name : OTHER_NAME);
	return row;
}

void resp_record_rejection(struct resp *resp, const struct resp_client *client, const char *name, const char *why)
{
	char text[384];
	if (client->reader.needs_auth)
		return;
	resp->cost_ns += RECORD_COST_NS + 10 * (uint64_t)resp->n_rejections;
	struct resp_rejection *row = find_row(resp, name);
	row->last_us = resp->options.time_us();
	if (row->count++ > 0)
		return;
	resp->cost_ns += LOG_COST_NS;
	const char *socket = client->codec_state->space->name;
	(void)snprintf(text, sizeof text, "rejected %s from a Redis client%s%s: %s", name, socket[0] != '\0' ? " at socket " : "", socket,
		       why);
	resp->options.warn(RESP_WARNING_REJECTED, text);
}

void resp_record_error(const struct resp_call *call)
{
	static const char *const codes[] = {"-UNSUPPORTED ", "-LIMIT ", "-NOPERM "};
	const struct buffer *reply = call->reply.output->buffer;
	char error[256];
	if (call->is_recorded || reply->len < call->reply_at + 2)
		return;
	(void)snprintf(error, sizeof error, "%.*s", (int)(reply->len - call->reply_at - 2),
		       (const char *)reply->bytes + reply->at + call->reply_at);
	for (size_t k = 0; k < sizeof codes / sizeof codes[0]; k++)
		if (strncmp(error, codes[k], strlen(codes[k])) == 0)
			resp_record_rejection(call->resp, call->client, call->command->name, error + strlen(codes[k]));
}

void resp_acknowledge_rejections(struct resp *resp)
{
	for (uint32_t k = 0; k < resp->n_rejections; k++)
		resp->rejections[k].last_us = 0;
}

const struct resp_rejection *resp_get_rejections(const struct resp *resp, uint32_t *ret_n)
{
	*ret_n = resp->n_rejections;
	return resp->rejections;
}
