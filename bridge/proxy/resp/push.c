/* Sends the messages that a client gets without a request: published messages, notifications and the lines of MONITOR. */
#include "bridge/proxy/resp/internal.h"

void resp_empty(struct resp *resp, struct buffer *buffer)
{
	buffer->len = 0;
	if (buffer->capacity > RESP_KEPT_BUFFER_MAX)
		buffer_release(resp->options.pool, buffer);
}

void resp_push(struct resp *resp, struct resp_client *client, const struct output *output)
{
	const uint8_t *bytes = resp->message.bytes + resp->message.at;
	if (client == resp->answered) {
		resp->answer->failed |= output->failed;
		output_add(resp->answer, bytes, resp->message.len);
	} else if (!output->failed) {
		resp->options.push(resp->options.arg, client->codec_state, bytes, resp->message.len);
	}
}
