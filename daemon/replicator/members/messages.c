/* Carries the program's messages between members, outside the log. ../README.md, "Messages", has the rules. */
#include "daemon/replicator/members/members.h"

#include "daemon/replicator/for_raftd.h"

#include <errno.h>

#define OVERHEAD_BYTES 128U /* Each message counts with this many bytes more, for the headers of its frame. */
/* Both connections to a member share the queue of a slow link, so the window holds only one full message. It takes 66 ms at 2 Mbit/s. */
#define WINDOW_BYTES (WIRE_MESSAGE_SIZE_MAX + OVERHEAD_BYTES)
#define TURN_US 1000U /* After this time in the program's callback, further frames wait for the next event loop iteration. */

_Static_assert(REPLICATOR_SEND_SIZE_MAX == WIRE_MESSAGE_SIZE_MAX, "a message goes into one frame");

static void send_frame(struct replicator *replica, struct replica_peer *peer, bool is_probe, const uint8_t *data, uint32_t size)
{
	struct wire_message wire = replica_wire_message(replica, WIRE_MESSAGE, peer->id);

	wire.message.position = peer->messages.sent;
	wire.message.is_probe = is_probe;
	wire.message.data = data;
	wire.message.size = size;
	peer->messages.asked_us = replica->now_us;
	replica_send_wire(replica, &wire);
}

static int send_to(struct replicator *replica, uint64_t id, const uint8_t *data, uint32_t size)
{
	struct replica_peer *peer = replica_find_peer(replica, id);

	if (peer == NULL || !replica_is_connected(replica, id) || !replica_knows_level(replica, id))
		return REPLICATOR_E_BUSY;
	struct replica_messages *messages = &peer->messages;
	if (messages->sent - messages->confirmed + size + OVERHEAD_BYTES > WINDOW_BYTES) {
		if (replica->now_us >= messages->asked_us + replica->options.raft.election_timeout_min_us)
			send_frame(replica, peer, true, NULL, 0);
		return REPLICATOR_E_BUSY;
	}
	messages->sent += size + OVERHEAD_BYTES;
	raft_set_congested(replica->core, id, true);
	send_frame(replica, peer, false, data, size);
	return 0;
}

int replicator_send(struct replicator *replica, uint64_t to, const uint8_t *data, uint32_t size)
{
	int r = replica->is_in_call ? replica->failed : replica_enter(replica, false);
	if (r != 0)
		return r;
	const struct raft_config *config = replica_config(replica);
	uint64_t self = replica->options.raft.id;
	if (size > REPLICATOR_SEND_SIZE_MAX)
		return -EINVAL;
	if (config == NULL)
		return REPLICATOR_E_NOT_READY;
	if (replica->level < RAFT_LEVEL_MESSAGES)
		return REPLICATOR_E_LEVEL;
	if (to != REPLICATOR_TO_ALL)
		return to != self && raft_config_find(config, to) != NULL ? send_to(replica, to, data, size) : REPLICATOR_E_TARGET;
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].id != self)
			(void)send_to(replica, config->members[k].id, data, size); /* one busy member must not silence the sender */
	return 0;
}

void replica_send_to_peers(struct replicator *replica, const uint8_t *data, uint32_t size)
{
	if (replica_enter(replica, false) != 0)
		return;
	for (const struct replica_peer *peer = replica->peers; peer < replica->peers + REPLICA_PEERS_MAX; peer++)
		if (peer->id != 0 && (replica->level >= RAFT_LEVEL_MESSAGES || peer->level >= RAFT_LEVEL_MESSAGES))
			(void)send_to(replica, peer->id, data, size); /* A peer that is busy or disconnected misses this message. */
}

void replica_on_message(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;

	if (frame->peer != NULL) {
		frame->peer->messages.receipt_due = wire->message.position;
		replica->owes_receipts = true;
	}
	if (wire->message.is_probe || replica->machine.received == NULL)
		return;
	replica->machine.received(replica->machine_arg, wire->from, wire->message.data, wire->message.size);
	replica->has_received_enough = replica_read_clock_us(replica, CLOCK_BOOTTIME) >= replica->now_us + TURN_US;
}

void replica_send_receipts(struct replicator *replica)
{
	for (unsigned k = 0; replica->owes_receipts && k < REPLICA_PEERS_MAX; k++) {
		struct replica_peer *peer = &replica->peers[k];
		if (peer->messages.receipt_due == 0)
			continue;
		struct wire_message wire = replica_wire_message(replica, WIRE_MESSAGE_RECEIPT, peer->id);
		wire.message.position = peer->messages.receipt_due;
		peer->messages.receipt_due = 0;
		replica_send_wire(replica, &wire);
	}
	replica->owes_receipts = false;
}

static void confirm(struct replicator *replica, struct replica_peer *peer, uint64_t position)
{
	peer->messages.confirmed = position;
	raft_set_congested(replica->core, peer->id, position != peer->messages.sent);
}

void replica_on_message_receipt(struct replicator *replica, const struct replica_frame *frame)
{
	struct replica_peer *peer = frame->peer;
	uint64_t position = frame->wire.message.position;

	/* A receipt outside this range is for an earlier connection or process. */
	if (peer != NULL && position > peer->messages.confirmed && position <= peer->messages.sent)
		confirm(replica, peer, position);
}

void replica_forget_messages(struct replicator *replica, struct replica_peer *peer)
{
	confirm(replica, peer, peer->messages.sent);
}
