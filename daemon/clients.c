/* See clients.h. */
#include "daemon/clients.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"

#include <errno.h>
#include <string.h>

/* How soon a client's full queue is tried again. ZeroMQ does not tell when one of many has room. */
#define RETRY_US 1000u

_Static_assert(KV_FRAME_SIZE_MAX == TRANSPORT_CLIENT_FRAME_MAX, "the transport takes every frame");

struct client *clients_find(struct clients *clients, uint64_t connection)
{
	struct client *empty = NULL;
	for (unsigned k = 0; k < clients->n_slots; k++) {
		struct client *client = &clients->slots[k];
		if (client->all != NULL && client->connection == connection)
			return client;
		if (client->all == NULL && empty == NULL)
			empty = client;
	}
	if (empty == NULL && clients->n_slots == CLIENTS_MAX)
		return NULL;
	if (empty == NULL)
		empty = &clients->slots[clients->n_slots++];
	*empty = (struct client){
		.all = clients, .connection = connection, .read_round = empty->read_round, .frame = empty->frame};
	return empty;
}

unsigned clients_count(const struct clients *clients)
{
	unsigned n = 0;
	for (unsigned k = 0; k < clients->n_slots; k++)
		n += clients->slots[k].all != NULL;
	return n;
}

/* False: the client's queue is full, the frame is kept. */
static bool client_send(struct client *client)
{
	struct transport *transport = client->all->transport;
	if (client->frame.n_items == 0)
		return true;
	kv_frame_finish(&client->frame, KV_FRAME_REPLIES, client->all->member->status.cluster);
	uint8_t *buf = transport->ops->prepare(transport, client->frame.len);
	if (buf != NULL)
		memcpy(buf, client->frame.buf, client->frame.len);
	int r = buf != NULL ? transport->ops->reply(transport, client->connection) : -EAGAIN;
	client->blocked = r == -EAGAIN;
	if (client->blocked)
		return false;
	if (r < 0)
		client->all->dropped_frames++; /* gone: if it comes back it asks again, under the same session */
	kv_frame_begin(&client->frame);
	return true;
}

static void log_refused_connections(struct clients *clients)
{
	uint64_t refused = transport_count_refused(clients->transport);
	if (refused == clients->refused_connections)
		return;
	struct service_fields fields = member_log_fields(clients->member);
	clients->refused_connections = refused;
	service_log_lasting(4, "connections-refused", &fields,
			    "refused connections: this member has too many. See which hosts they come from: ss -tnp");
}

uint64_t clients_tend(struct clients *clients)
{
	uint64_t wait_us = NO_TURN;
	for (unsigned k = 0; k < clients->n_slots; k++) {
		struct client *client = &clients->slots[k];
		if (client->all != NULL && !client_send(client))
			wait_us = RETRY_US;
		else if (client->waiting == 0)
			client->all = NULL; /* the next client in this slot gets its buffer */
	}
	while (clients->n_slots > 0 && clients->slots[clients->n_slots - 1].all == NULL) {
		clients->n_slots--;
		if (clients->n_slots > 0) /* the first slot's buffer stays: most hosts have one bridge */
			kv_frame_free(&clients->slots[clients->n_slots].frame);
	}
	log_refused_connections(clients);
	return wait_us;
}

void clients_fini(struct clients *clients)
{
	if (clients->transport != NULL)
		clients->transport->ops->close(clients->transport);
	for (unsigned k = 0; k < CLIENTS_MAX; k++)
		kv_frame_free(&clients->slots[k].frame);
}

/* Answers ---------------------------------------------------------------------------------------------- */

/* Adds an answer with room for size bytes of data, and returns that room. */
static uint8_t *client_add(struct client *client, uint64_t id, struct kv_answer_body *answer, uint32_t size)
{
	raft_assert(client->all != NULL);
	uint8_t *body = kv_frame_add(&client->frame, id, 0, KV_REPLY_BODY_SIZE(size));
	/* A full frame is sent first. A client that does not read gets one try a turn, because each costs a checksum of the frame. */
	if (body == NULL && !client->blocked && client_send(client))
		body = kv_frame_add(&client->frame, id, 0, KV_REPLY_BODY_SIZE(size));
	if (body == NULL) {
		client->all->dropped_frames++;
		return NULL;
	}
	answer->term = client->all->member->status.term;
	kv_reply_encode(body, answer);
	return body + KV_REPLY_HEADER_SIZE;
}

void client_answer(struct client *client, uint64_t id, struct kv_answer_body answer)
{
	(void)client_add(client, id, &answer, answer.size); /* a dropped answer is counted */
}

void client_answer_plain(struct client *client, uint64_t id, enum kv_answer answer, uint64_t number)
{
	client_answer(client, id, (struct kv_answer_body){.answer = (uint8_t)answer, .number = number});
}

uint8_t *client_answer_data(struct client *client, uint64_t id, size_t size)
{
	return client_add(client, id, &(struct kv_answer_body){.answer = KV_ANSWER_OK}, (uint32_t)size);
}

void client_refuse(struct client *client, uint64_t id, const char *text)
{
	client_answer(client, id,
		      (struct kv_answer_body){.answer = KV_ANSWER_REFUSED,
					      .number = client->all->member->status.leader,
					      .data = (const uint8_t *)text,
					      .size = (uint32_t)strlen(text)});
}

uint8_t *clients_page(void)
{
	static _Alignas(max_align_t) uint8_t page[CLIENTS_PAGE_SIZE]; /* takes no memory before it is used */
	return page;
}

/* Results of the replicator ---------------------------------------------------------------------------- */

static enum kv_answer answer_from(int result)
{
	switch (result) {
	case REPLICATOR_OK:
		return KV_ANSWER_OK;
	case REPLICATOR_E_NOT_LEADER:
		return KV_ANSWER_NOT_LEADER;
	case REPLICATOR_E_BUSY:
		return KV_ANSWER_BUSY;
	case REPLICATOR_E_NOT_READY:
		return KV_ANSWER_NOT_READY;
	case REPLICATOR_E_DISK_FULL:
		return KV_ANSWER_DISK_FULL;
	case REPLICATOR_E_LOST:
		return KV_ANSWER_LOST;
	case REPLICATOR_E_TARGET:
		return KV_ANSWER_BAD_REQUEST;
	case REPLICATOR_E_PENDING:
	case REPLICATOR_E_MEMBERSHIP:
	case REPLICATOR_E_STALE:
		return KV_ANSWER_REFUSED;
	default: /* also a failure with which the member stops, perhaps after something was appended */
		return KV_ANSWER_UNKNOWN;
	}
}

enum kv_answer client_answer_result(struct client *client, uint64_t id, int result)
{
	uint64_t leader = result == REPLICATOR_E_NOT_LEADER ? client->all->member->status.leader : 0;
	client_answer_plain(client, id, answer_from(result), leader);
	return answer_from(result);
}

const char *clients_explain(int result)
{
	switch (result) {
	case -EINVAL:
		return "the member's number or an endpoint is not valid";
	case REPLICATOR_E_BUSY:
		return "too few members answer to commit the change; start the missing members first";
	case REPLICATOR_E_NOT_READY:
		return "voters have not answered the leader yet, or do not have its newest entries; try again";
	case REPLICATOR_E_PENDING:
		return "the previous change of the membership is not committed yet; try again";
	case REPLICATOR_E_MEMBERSHIP:
		return "the membership does not allow this: add needs a new id; remove, promote and move need an id of "
		       "'raftctl member list'; the last voter cannot be removed; no two members can have the same "
		       "address";
	case REPLICATOR_E_STALE:
		return "the membership has changed meanwhile; see 'raftctl member list'";
	default:
		return answer_from(result) != KV_ANSWER_UNKNOWN ? kv_answer_text((uint8_t)answer_from(result))
								: "the leader cannot do this now; see its journal";
	}
}

/* Durations -------------------------------------------------------------------------------------------- */

void timing_begin(struct timing *timing, uint64_t ticket)
{
	if (timing->ticket != 0)
		return;
	timing->ticket = ticket;
	timing->began_us = clock_us(CLOCK_MONOTONIC);
}

void timing_count(struct timing *timing, bool success)
{
	timing->ticket = 0;
	timing->count += success;
	if (success)
		metrics_count(&timing->durations, clock_us(CLOCK_MONOTONIC) - timing->began_us);
}
