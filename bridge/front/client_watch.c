/*
 * See client_internal.h: a client that watches keys. Its request stays at the head of the connection's queue, and changes are written as they
 * come, until the next request.
 */
#include "bridge/front/client_internal.h"

#include "daemon/base/assert.h"

static bool has_room(void *arg)
{
	const struct client *client = arg;
	return client->out.len < client_output_max(client);
}

static void write_change(struct client *client, const struct kv_event *event, uint64_t at)
{
	struct clients *clients = client->clients;
	struct output output = {.pool = clients->options.pool, .buffer = &client->out};
	size_t before = client->out.capacity;
	if (client->dead)
		return;
	client->speaker.codec->change(&client->speaker, client->head->form, event, at, &output);
	if (output.failed)
		client_kill(client);
	client_mark_dirty(client);
	client_count_output(client, before);
}

static void take_event(void *arg, const struct kv_event *event)
{
	write_change(arg, event, 0);
}

static void take_at(void *arg, uint64_t index)
{
	write_change(arg, NULL, index);
}

static void finish(struct client *client, enum answer_kind answer, const struct line_problem *problem, uint64_t number)
{
	struct request *request = client->head;
	raft_assert(request != NULL && request->kind == REQUEST_WATCH);
	client->watching = false;
	request->answer = (uint8_t)answer;
	request->number = number;
	if (problem != NULL)
		request->problem = *problem;
	(void)clients_answered(&client->clients, request, NULL, 0); /* its turn has come */
	if (client->speaker.codec->ends_with_watch) {
		client->quitting = true;
		client_mark_dirty(client);
	}
}

static void take_end(void *arg, const struct line_problem *why)
{
	finish(arg, ANSWER_PROBLEM, why, 0);
}

void client_watch_begin(struct client *client, struct request *request, uint64_t now_ms)
{
	static const struct watch_events events = {
		.event = take_event, .at = take_at, .ended = take_end, .has_room = has_room};
	static const struct line_problem no_memory = {
		.error = LINE_E_BUSY, .text = "the bridge has no room for another watch; try again later"};
	static const struct line_problem stopping = {.error = LINE_E_BUSY,
						     .text = "the bridge is stopping; connect again"};
	struct kv_range range;
	bool valid = kv_range_decode(request->bytes, request->asked_size, &range);
	raft_assert(valid && client->head == request);
	const struct watch_wish wish = {.events = &events,
					.arg = client,
					.prefix = range.from,
					.prefix_size = range.from_size,
					.list = (request->type & WATCH_CALL_LIST) != 0,
					.has_after = (request->type & WATCH_CALL_AFTER) != 0,
					.after = request->expected};
	if (!client->clients->stopping)
		request->own = watch_open(client->clients->options.watches, &wish, now_ms);
	client->watching = request->own != NULL;
	if (client->watching)
		return;
	if (client->clients->stopping && client->speaker.codec->ends_with_watch)
		finish(client, ANSWER_OK, NULL, 0); /* the end of the connection says enough */
	else
		finish(client, ANSWER_PROBLEM, client->clients->stopping ? &stopping : &no_memory, 0);
}

void client_watch_end(struct client *client)
{
	uint64_t at = watch_close(client->clients->options.watches, client->head->own);
	finish(client, ANSWER_OK, NULL, at);
}

void client_watch_leave(struct client *client)
{
	if (client->watching)
		(void)watch_close(client->clients->options.watches, client->head->own);
	client->watching = false;
}

void client_watch_resume(struct client *client)
{
	if (has_room(client))
		watch_resume(client->clients->options.watches, client->head->own);
}
