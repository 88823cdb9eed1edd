/* MONITOR shows a client the commands of all connections that have its key prefix. */
#include "bridge/proxy/resp/internal.h"

#include "common/base/byte_slice.h"

#include <nettle/base16.h>

#define MONITORS_MAX 16u /* The limit is low, because a command is copied for all monitors in one event loop iteration. */

/* Appends the word quoted and escaped, as redis-cli prints strings. */
static void add_quoted(struct output *output, const struct bytes *word)
{
	static const char named[] = "\n\r\t\a\b\"\\", names[] = "nrtab\"\\";
	uint8_t *text = output_reserve(output, 4 * word->size + 3);
	size_t size = 0;
	if (text == NULL)
		return;
	text[size++] = ' ';
	text[size++] = '"';
	for (size_t k = 0; k < word->size; k++) {
		uint8_t c = word->data[k];
		const char *name = c != '\0' ? strchr(named, c) : NULL;
		if (name != NULL) {
			text[size++] = '\\';
			text[size++] = (uint8_t)names[name - named];
		} else if (c >= ' ' && c <= '~') {
			text[size++] = c;
		} else {
			text[size++] = '\\';
			text[size++] = 'x';
			base16_encode_single((char *)text + size, c);
			size += 2;
		}
	}
	text[size++] = '"';
	output_use(output, size);
}

static void write_line(const struct resp_call *call, struct output *output)
{
	const struct bytes dropped = bytes_of("(more than 1 MiB)");
	char begin[128];
	uint64_t now_us = call->resp->options.time_us();
	int size = snprintf(begin, sizeof begin, "+%llu.%06llu [%u unix:%s]", (unsigned long long)(now_us / 1000000),
			    (unsigned long long)(now_us % 1000000), call->client->databases.current, resp_home(call->client)->name);
	output_add(output, begin, size > 0 ? strnlen(begin, sizeof begin) : 0);
	for (uint32_t k = 0; k < call->n; k++)
		add_quoted(output, resp_is_dropped(&call->words[k]) ? &dropped : &call->words[k]);
	output_add(output, "\r\n", 2);
}

/* Admin commands and commands that may contain a password are not shown. */
void resp_feed_monitors(const struct resp_call *call)
{
	struct resp *resp = call->resp;
	struct output output = {.pool = resp->options.pool, .buffer = &resp->message};
	struct resp_client *client;
	if ((call->command->flags & (RESP_NO_AUTH | RESP_ADMIN)) != 0)
		return;
	TAILQ_FOREACH (client, &resp->monitors, monitor) {
		if (!key_space_is_same(resp_home(client), resp_home(call->client)))
			continue;
		if (resp->message.len == 0)
			write_line(call, &output);
		resp_push(resp, client, &output);
	}
	resp_empty(resp, &resp->message);
}

void resp_monitor(struct resp_call *call)
{
	resp_forget_monitor(call->resp, call->client);
	if (call->resp->n_monitors == MONITORS_MAX) {
		call->problem = "OVERLOADED this host has 16 monitors already";
		return;
	}
	call->resp->n_monitors++;
	TAILQ_INSERT_TAIL(&call->resp->monitors, call->client, monitor);
	call->client->monitors = true;
}

void resp_forget_monitor(struct resp *resp, struct resp_client *client)
{
	if (client->monitors)
		TAILQ_REMOVE(&resp->monitors, client, monitor);
	resp->n_monitors -= client->monitors;
	client->monitors = false;
}
