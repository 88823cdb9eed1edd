/*
 * Reads: gets, transactions that write nothing, ranges and changes. The reads of a frame wait together until the replicator says that they
 * are confirmed. They are answered in pieces, so that no turn gets too long and no slow client holds up the others.
 */
#include "daemon/reads.h"

#include "daemon/base/assert.h"
#include "kv/store/range.h"
#include "kv/store/transaction.h"

#include <string.h>

#pragma GCC poison malloc calloc realloc /* what clients make a member keep belongs in the account */

/* One read of a frame. In the items of a batch its bytes follow. */
struct read_item {
	uint64_t id;
	const uint8_t *bytes; /* the key, steps, or the whole body of a range */
	size_t size;
	uint8_t type; /* enum kv_request_type */
};

/* Returns the bytes of the answer's value. */
static size_t answer_get(struct server *server, struct client *client, uint64_t id, const uint8_t *key, size_t key_size)
{
	struct kv_answer_body answer = {.answer = KV_ANSWER_NOT_FOUND, .term = server->clients.term};
	struct kv_value value;
	if (kv_store_get(server->store, key, key_size, &value)) {
		answer.answer = KV_ANSWER_OK;
		answer.number = value.revision;
		answer.data = value.data;
		answer.size = value.size;
	}
	clients_answer(&server->clients, client, id, &answer, true);
	return answer.size;
}

/* The same for the steps of a transaction that writes nothing. */
static size_t answer_read(struct server *server, struct client *client, uint64_t id, const uint8_t *steps, size_t size)
{
	uint64_t time_ms = replicator_time_ms(server->replicator);
	struct kv_reply reply = kv_store_read(server->store, time_ms, steps, size);
	struct kv_answer_body answer = {.answer = KV_ANSWER_OK,
					.status = reply.status,
					.number = reply.revision,
					.term = server->clients.term,
					.data = reply.results,
					.size = reply.results_size};
	clients_answer(&server->clients, client, id, &answer, true);
	return answer.size;
}

/* The same for a page of a range, or its number of keys. */
static size_t answer_range(struct server *server, struct client *client, uint64_t id, const uint8_t *body, size_t size)
{
	struct kv_range range;
	struct kv_range_page page;
	bool valid = kv_range_decode(body, size, &range);
	raft_assert(valid); /* decode_read has looked */
	if (!server_has_page(server)) {
		clients_answer_plain(&server->clients, client, id, KV_ANSWER_BUSY, 0, true);
		return 0;
	}
	size_t data_size = kv_range_read(server->store, &range, server->page, &page);
	struct kv_answer_body answer = {.answer = KV_ANSWER_OK,
					.number = page.applied,
					.term = server->clients.term,
					.data = server->page,
					.size = (uint32_t)data_size};
	clients_answer(&server->clients, client, id, &answer, true);
	server->work += (range.flags & KV_RANGE_COUNT) != 0 ? KV_RANGE_COUNT_EFFORT
							    : page.count / KV_RANGE_ITEMS_PER_EFFORT;
	return data_size;
}

static void answer_item(struct server *server, struct client *client, const struct read_item *item)
{
	size_t bytes = item->size;
	if (item->type == KV_REQUEST_GET)
		bytes += answer_get(server, client, item->id, item->bytes, item->size);
	else if (item->type == KV_REQUEST_READ)
		bytes += answer_read(server, client, item->id, item->bytes, item->size);
	else if (item->type == KV_REQUEST_WATCH)
		server_answer_changes(server, client, item->id, item->bytes, item->size);
	else
		bytes += answer_range(server, client, item->id, item->bytes, item->size);
	server->work += 1 + bytes / SERVER_WORK_BYTES;
}

/* The next read of the batch. */
static struct read_item batch_next(struct server_read_batch *batch)
{
	struct read_item item;
	raft_assert(batch->n > 0);
	memcpy(&item, batch->items + batch->next, sizeof item);
	item.bytes = batch->items + batch->next + sizeof item;
	batch->next += sizeof item + item.size;
	batch->n--;
	return item;
}

void server_free_batch(struct server *server, struct server_read_batch *batch)
{
	account_free(&server->account, &batch->client->kept, batch->items);
	batch->items = NULL;
}

/* Answers every read of the batch with the same reason why not, and frees it. */
static void refuse_batch(struct server *server, struct server_read_batch *batch, int why, bool held)
{
	server->counters.reads[server_answer_from(why)] += batch->n;
	timing_end(&server->counters.read_timing, batch->ticket, false);
	while (batch->n > 0)
		server_answer_result(server, batch->client, batch_next(batch).id, why, held);
	server_free_batch(server, batch);
}

static struct server_read_batch take_batch(struct server *server, uint64_t ticket)
{
	struct server_read_batch *front = pending_front(&server->read_batches);
	raft_assert(front != NULL && front->ticket == ticket);
	struct server_read_batch batch = *front;
	pending_pop(&server->read_batches);
	return batch;
}

/* Answers reads of the batch until they are all answered, its client's queue is full, or the turn's work has reached work_end. */
static void answer_batch(struct server *server, struct server_read_batch *batch, uint64_t work_end)
{
	timing_end(&server->counters.read_timing, batch->ticket, true);
	while (batch->n > 0 && !batch->client->blocked && server_turn_work(server) < work_end) {
		struct read_item item = batch_next(batch);
		answer_item(server, batch->client, &item);
		server->reads_waiting--;
		server->reads_answered += batch->ticket != 0;
		server->counters.stale_reads += batch->ticket == 0;
	}
	if (batch->n == 0)
		server_free_batch(server, batch);
}

/* The batches of a client are answered in their order. A client that has spent the share of a turn is passed over until all others have had
 * theirs. True: the share is spent. */
static bool answer_round(struct server *server, uint64_t work_end, bool *ret_passed_over)
{
	for (size_t k = 0; k < server->ready_batches.count; k++) {
		struct server_read_batch *batch = pending_at(&server->ready_batches, k);
		if (batch->n == 0)
			continue;
		if (batch->client->read_round == server->read_round) {
			*ret_passed_over = true;
			continue;
		}
		answer_batch(server, batch, work_end);
		if (server_turn_work(server) >= work_end) {
			batch->client->read_round = server->read_round;
			return true;
		}
	}
	return false;
}

/* Answered batches may stand behind those of a client that does not read. */
static void drop_answered(struct pending_queue *batches)
{
	size_t kept = 0;
	for (size_t k = 0; k < batches->count; k++) {
		const struct server_read_batch *batch = pending_at(batches, k);
		if (batch->n > 0)
			*(struct server_read_batch *)pending_at(batches, kept++) = *batch;
	}
	batches->count = kept;
}

/* Without memory a batch stays where it is, until a later turn. */
static void release_ordered(struct server *server)
{
	const struct server_read_batch *batch;
	while ((batch = pending_front(&server->ordered_batches)) != NULL &&
	       batch->after <= server->first_proposal_ticket && pending_push(&server->ready_batches, batch) == 0)
		pending_pop(&server->ordered_batches);
}

bool server_answer_reads(struct server *server)
{
	release_ordered(server);
	if (server->ready_batches.count == 0)
		return false;
	uint64_t work_end = server_turn_work(server) + SERVER_WORK_SHARE;
	bool passed_over = false;
	bool spent = answer_round(server, work_end, &passed_over);
	if (!spent && passed_over) {
		server->read_round++;
		spent = answer_round(server, work_end, &passed_over);
	}
	drop_answered(&server->ready_batches);
	return spent;
}

void server_readable(void *arg, uint64_t ticket)
{
	struct server *server = arg;
	struct server_read_batch batch = take_batch(server, ticket);
	uint32_t n = batch.n;
	if (pending_push(batch.after != 0 ? &server->ordered_batches : &server->ready_batches, &batch) == 0)
		return;
	refuse_batch(server, &batch, REPLICATOR_E_LOST, true); /* no memory: asked again, it may do better */
	server->reads_waiting -= n;
}

void server_unreadable(void *arg, uint64_t ticket, int why)
{
	struct server *server = arg;
	struct server_read_batch batch = take_batch(server, ticket);
	server->reads_waiting -= batch.n;
	refuse_batch(server, &batch, why, true);
}

/* False: this is no read, or a malformed one. */
static bool decode_read(const struct server *server, const struct kv_frame_item *item, struct read_item *ret_read,
			enum read_kind *ret_kind)
{
	struct read_item read = {.id = item->id, .type = item->type, .bytes = item->body, .size = item->size};
	struct kv_range range;
	struct kv_watch watch;
	uint8_t flags = 0;
	bool valid = false;
	if (item->type == KV_REQUEST_GET) {
		valid = kv_get_decode(item->body, item->size, &flags, &read.bytes, &read.size) && read.size > 0;
	} else if (item->type == KV_REQUEST_WATCH) {
		/* One that waits is no read: server_take_wait has it. */
		valid = kv_watch_decode(item->body, item->size, &watch) && (watch.flags & KV_WATCH_WAIT) == 0;
		flags = valid ? watch.flags : 0;
	} else if (server->status.level < KV_READ_LEVEL) {
		/* Older members know only gets. All refuse the others until no such member is left. */
	} else if (item->type == KV_REQUEST_READ) {
		valid = kv_read_decode(item->body, item->size, &flags, &read.bytes, &read.size) &&
			kv_steps_valid(read.bytes, read.size) && !kv_steps_write(read.bytes, read.size);
	} else if (item->type == KV_REQUEST_RANGE) {
		valid = kv_range_decode(item->body, item->size, &range);
		flags = valid ? range.flags : 0;
	}
	if (valid)
		*ret_read = read;
	*ret_kind = (flags & KV_GET_STALE) != 0	    ? READ_STALE
		    : (flags & KV_GET_ORDERED) != 0 ? READ_ORDERED
						    : READ_LINEARIZABLE;
	return valid;
}

void server_take_read(struct server *server, struct client *client, const struct kv_frame_item *item,
		      struct read_counts counts[READ_KINDS])
{
	struct read_item read;
	enum read_kind kind;
	if (!decode_read(server, item, &read, &kind)) {
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
		return;
	}
	struct read_counts *reads = &counts[kind];
	reads->n++;
	reads->size += sizeof read + read.size;
}

/* Copies the frame's reads of one kind: the frame does not outlive this turn. Those that follow a reload of the keys in the same frame were
 * refused. NULL: the account has no room for the copy, and the client was told so. */
static uint8_t *copy_reads(struct server *server, struct client *client, struct kv_frame_reader reader,
			   const struct read_counts *reads, enum read_kind kind)
{
	struct kv_frame_item item;
	struct read_item read;
	enum read_kind its_kind;
	uint8_t *items = account_alloc(&server->account, &client->kept, reads->size);
	uint8_t *cursor = items;
	uint32_t left = reads->n;
	while (left > 0 && kv_frame_next(&reader, &item)) {
		if (!decode_read(server, &item, &read, &its_kind) || its_kind != kind)
			continue;
		left--;
		if (items == NULL) {
			server->counters.reads[KV_ANSWER_BUSY]++;
			clients_answer_plain(&server->clients, client, item.id, KV_ANSWER_BUSY, 0, false);
			continue;
		}
		memcpy(cursor, &read, sizeof read);
		memcpy(cursor + sizeof read, read.bytes, read.size);
		cursor += sizeof read + read.size;
	}
	raft_assert(items == NULL || cursor == items + reads->size);
	return items;
}

/* Hands the batch to the replicator, or if it is stale to those that may be answered at once. */
static int start_reads(struct server *server, struct server_read_batch *batch, bool stale)
{
	if (server->reads_waiting + batch->n > SERVER_WAITING_MAX)
		return REPLICATOR_E_BUSY;
	if (stale && (server->status.former || !server_has_data(server)))
		return REPLICATOR_E_NOT_READY;
	batch->ticket = stale ? 0 : server->next_read_ticket;
	int r = pending_push(stale ? &server->ready_batches : &server->read_batches, batch);
	if (r < 0)
		return REPLICATOR_E_BUSY; /* no memory for more that wait */
	if (stale)
		return 0;
	r = replicator_read(server->replicator, batch->ticket);
	if (r == 0) {
		timing_begin(&server->counters.read_timing, batch->ticket);
		server->next_read_ticket++;
	} else {
		server->read_batches.count--; /* the one just pushed */
	}
	return r < 0 ? REPLICATOR_E_LOST : r;
}

void server_start_reads(struct server *server, struct client *client, const struct read_counts *reads,
			struct kv_frame_reader reader, enum read_kind kind)
{
	if (reads->n == 0)
		return;
	struct server_read_batch batch = {
		.client = client, .n = reads->n, .items = copy_reads(server, client, reader, reads, kind)};
	if (batch.items == NULL)
		return;
	if (kind == READ_ORDERED)
		batch.after = server->first_proposal_ticket + server->proposals.count;
	int r = start_reads(server, &batch, kind == READ_STALE);
	if (r != 0) {
		refuse_batch(server, &batch, r, false);
		return;
	}
	server->reads_waiting += reads->n;
	for (uint32_t k = 0; k < reads->n; k++)
		clients_hold(client);
}
