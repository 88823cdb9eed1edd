/*
 * Clients that watch keys: changes.c finds what they are told.
 */
#include "daemon/server.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/metrics/process.h"
#include "kv/store/range.h"

#include <stdlib.h>

#define PAGE_CAPACITY                                                                                                  \
	(KV_WATCH_DATA_SIZE_MAX > KV_RANGE_DATA_SIZE_MAX ? KV_WATCH_DATA_SIZE_MAX : KV_RANGE_DATA_SIZE_MAX)

bool server_has_page(struct server *server)
{
	if (server->page == NULL)
		server->page = malloc(PAGE_CAPACITY);
	return server->page != NULL;
}

static int read_log(void *arg, uint64_t first_index, struct raft_entry *ret_entries, uint32_t max_entries,
		    uint64_t bytes_max, uint32_t *ret_n)
{
	return replicator_read_log(arg, first_index, ret_entries, max_entries, bytes_max, ret_n);
}

static struct changes_source changes_source(struct server *server)
{
	return (struct changes_source){.store = server->store,
				       .first_index = server->status.first_index,
				       .applied = server->status.applied,
				       .work = &server->work,
				       .read_log = read_log,
				       .arg = server->replicator};
}

void server_answer_changes(struct server *server, struct client *client, uint64_t id, const uint8_t *body,
			     size_t size)
{
	struct changes_source source = changes_source(server);
	struct kv_watch watch;
	struct kv_answer_body answer = {
		.answer = KV_ANSWER_BUSY, .number = server->status.applied, .term = server->clients.term};
	bool valid = kv_watch_decode(body, size, &watch);
	raft_assert(valid); /* it was looked at when it came */
	if (server_has_page(server))
		answer.size = (uint32_t)changes_write_page(&source, &watch, server->page);
	if (answer.size > 0) {
		answer.answer = KV_ANSWER_OK;
		answer.data = server->page;
	}
	clients_answer(&server->clients, client, id, &answer, true);
}

bool server_take_wait(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	struct kv_watch watch;
	if (!kv_watch_decode(item->body, item->size, &watch) || (watch.flags & KV_WATCH_WAIT) == 0)
		return false;
	if (server->status.role != RAFT_LEADER || server->status.former)
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_NOT_LEADER, server->status.leader,
				     false);
	else if (!changes_wait(&server->waits, client->connection, item->id, item->body, item->size,
			       clock_us(CLOCK_MONOTONIC)))
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_BUSY, 0, false);
	return true;
}

static void answer_wait(void *arg, uint64_t connection, uint64_t id, const uint8_t *page, size_t size)
{
	struct server *server = arg;
	struct client *client = clients_find(&server->clients, connection);
	struct kv_answer_body answer = {.answer = size > 0 ? KV_ANSWER_OK : KV_ANSWER_NOT_LEADER,
					.number = size > 0 ? server->status.applied : server->status.leader,
					.term = server->clients.term,
					.data = page,
					.size = (uint32_t)size};
	if (client != NULL) /* else too many wait for other answers, and this client asks again */
		clients_answer(&server->clients, client, id, &answer, false);
}

bool server_wake_watchers(struct server *server)
{
	struct changes_source source = changes_source(server);
	if (server->status.role != RAFT_LEADER || server->status.former)
		changes_end_waits(&server->waits, answer_wait, server);
	else if (server_has_page(server))
		return changes_wake(&server->waits, &source, server->page, answer_wait, server);
	return false;
}
