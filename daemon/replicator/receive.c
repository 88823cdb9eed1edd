/*
 * What the transport brings: frames and news of its connections. Each frame is checked here, and then goes to the file that handles it.
 */
#include "daemon/replicator/receive.h"

#include "daemon/replicator/access_keys.h"
#include "daemon/replicator/apply.h"
#include "daemon/replicator/clock.h"
#include "daemon/replicator/clock_poll.h"
#include "daemon/replicator/connections.h"
#include "daemon/replicator/divergence.h"
#include "daemon/replicator/duplicates.h"
#include "daemon/replicator/every_entry.h"
#include "daemon/replicator/former.h"
#include "daemon/replicator/founding.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/level.h"
#include "daemon/replicator/membership.h"
#include "daemon/replicator/message.h"
#include "daemon/replicator/new_directory.h"
#include "daemon/replicator/other_founding.h"
#include "daemon/replicator/peers.h"
#include "daemon/replicator/room.h"
#include "daemon/replicator/snapshot_install.h"
#include "daemon/replicator/snapshot_send.h"
#include "daemon/replicator/snapshot_take.h"
#include "daemon/replicator/strangers.h"
#include "daemon/replicator/submit.h"
#include "daemon/replicator/submit_leader.h"
#include "daemon/replicator/update.h"

#include "daemon/transport/wire.h"

#define FRAMES_MAX 256u /* received in one call of replica_process */
#define FAR_TERM_TOLD_US 60000000u
#define REPEATED_US 500000u
#define PAUSE_US 5000000u /* after a longer pause the claim counts from the start again */

static void refuse_impossible(struct replica *replica, uint64_t from)
{
	replica->frames->n_bad++;
	replica_log_lasting(replica, (struct replica_about){.peer = from}, 4, "bad-message",
			    "ignored an impossible message from member %llu", (unsigned long long)from);
}

static void refuse_message(struct replica *replica, const struct raft_message *message)
{
	if (replica_note_contradiction(replica, message))
		replica->frames->n_bad++;
	else
		refuse_impossible(replica, message->from);
}

/* Each frame of that member is ignored, and one line a minute says why. */
static void refuse_far_term(struct replica *replica, const struct wire_message *wire)
{
	struct raft_status status;
	replica->frames->n_bad++;
	if (replica->frames->far_term_told_us != 0 &&
	    replica->now_us < replica->frames->far_term_told_us + FAR_TERM_TOLD_US)
		return;
	replica->frames->far_term_told_us = replica->now_us;
	raft_get_own_status(replica->core, &status);
	replica_log_lasting(
		replica, (struct replica_about){.peer = wire->from}, 3, "far-term",
		"ignored member %llu: it is at term %llu, this member at term %llu, and no elections lead from "
		"one to the other. Stop the one that the other members do not follow, put its data directory away "
		"and start it again",
		(unsigned long long)wire->from, (unsigned long long)wire->term,
		(unsigned long long)status.hard_state.term);
}

bool replica_is_repeated(const struct replica *replica, struct replica_claim *claim, uint64_t from)
{
	if (claim->from != from || replica->now_us >= claim->last_us + PAUSE_US)
		*claim = (struct replica_claim){.from = from, .first_us = replica->now_us};
	claim->last_us = replica->now_us;
	return replica->now_us >= claim->first_us + REPEATED_US;
}

/* A blank member has no term of its own to compare a leader's term with. The core lets it follow such a high term, because older releases
 * have led clusters there. */
static bool doubts_term(struct replica *replica, const struct wire_message *wire)
{
	return wire->type == WIRE_APPEND && wire->term > RAFT_TERMS_AHEAD_MAX && replica_is_blank(replica) &&
	       !replica_is_repeated(replica, &replica->frames->far_term, wire->from);
}

static int replica_take_message(struct replica *replica, const struct wire_message *wire)
{
	struct raft_message message;
	if (!replica_message_from_wire(wire, &message))
		return 0;
	if (replica_refuse_former(replica, wire) || doubts_term(replica, wire))
		return 0;
	replica_note_named(replica, wire);
	/* Requests are judged by their term and log: this member may lack the configuration that made their sender a member. Answers from a
	 * data directory that is no member count for nothing. */
	bool counts = message.type == RAFT_MESSAGE_VOTE_REPLY || message.type == RAFT_MESSAGE_APPEND_REPLY;
	if (counts && replica_is_foreign(replica, wire) && !replica_unseats(replica, wire))
		return replica_on_foreign_answer(replica, wire);
	if (message.type == RAFT_MESSAGE_APPEND)
		replica->applying->leader_commit = message.append.commit;
	struct raft_event event = {.type = RAFT_EVENT_MESSAGE, .now_us = replica->now_us, .message = &message};
	if (!replica_has_room(replica, &event))
		return 0; /* as if the network had lost it: the sender repeats it, and there may be room then */
	bool writes = message.type == RAFT_MESSAGE_APPEND && message.append.n_entries > 0;
	if (writes && replica->taking->log_size == REPLICA_LOG_LIMIT)
		return 0; /* as if lost, too. Heartbeats have no entries, so the leader stays in contact and sends these again */
	int r = replica_step(replica, &event, writes ? message.append.entries : NULL, NULL);
	if (r == RAFT_OK && wire->type == WIRE_APPEND && wire->append.time_ms != 0)
		replica_clock_hear(replica, wire);
	if (r == RAFT_E_FAR_TERM)
		refuse_far_term(replica, wire);
	if (r == RAFT_E_INVALID)
		refuse_message(replica, &message);
	if (r == RAFT_OK)
		replica_note_leader_directory(replica, wire);
	return r < 0 ? r : 0;
}

/* The frame has numbers that no correct member sends. The core checks its own messages (../raft/check.c). */
static bool is_impossible(const struct replica *replica, const struct wire_message *wire)
{
	switch ((enum wire_type)wire->type) {
	case WIRE_HELLO:
		return wire->hello.version_min > RAFT_LEVEL_LIMIT;
	case WIRE_SNAPSHOT_OFFER:
		return wire->snapshot_offer.index == 0 || wire->snapshot_offer.index > RAFT_INDEX_MAX ||
		       wire->snapshot_offer.term == 0 || wire->snapshot_offer.term > wire->term ||
		       raft_is_far_term(replica->core, wire->term, true);
	case WIRE_ENDPOINT:
		return raft_is_far_term(replica->core, wire->term, true);
	case WIRE_APPEND:
		return wire->append.time_ms > REPLICA_TIME_MAX_MS;
	case WIRE_CLOCK_QUESTION:
		return wire->clock_question.majority_ms > REPLICA_TIME_MAX_MS;
	case WIRE_CLOCK_ANSWER:
		return wire->clock_answer.wall_ms > REPLICA_TIME_MAX_MS ||
		       wire->clock_answer.time_ms > REPLICA_TIME_MAX_MS;
	case WIRE_CHECKPOINT:
		return wire->checkpoint.index > RAFT_INDEX_MAX;
	case WIRE_NOT_A_MEMBER:
		return wire->not_a_member.config_index > RAFT_INDEX_MAX;
	case WIRE_SUBMIT:
		return !replica_is_submission(wire);
	case WIRE_READ_REPLY:
		return wire->read.index > RAFT_INDEX_MAX;
	case WIRE_HASHES:
		return wire->hashes.first_index > RAFT_INDEX_MAX;
	case WIRE_SUBMIT_REFUSAL:
	case WIRE_READ_REQUEST:
	case WIRE_VOTE_REQUEST:
	case WIRE_VOTE_REPLY:
	case WIRE_APPEND_REPLY:
	case WIRE_TIMEOUT_NOW:
	case WIRE_KEYS:
	case WIRE_SNAPSHOT_REQUEST: /* for a snapshot that this member has or does not have */
	case WIRE_SNAPSHOT_CHUNK:   /* ignored unless this member has requested it */
		break;
	}
	return false;
}

static int replica_take_frame(struct replica *replica, const struct transport_event *arrived)
{
	struct wire_message wire;
	if (!replica_decode(replica, arrived->data, arrived->len, &wire))
		return 0;
	if (arrived->sender != 0 && arrived->sender != wire.from) {
		replica_refuse_sender(replica, &wire, arrived);
		return 0;
	}
	replica_note_sender(replica, wire.from, arrived);
	if (is_impossible(replica, &wire)) {
		refuse_impossible(replica, wire.from);
		return 0;
	}
	if (!replica_may_take(replica, &wire))
		return replica->failed;
	switch ((enum wire_type)wire.type) {
	case WIRE_VOTE_REQUEST:
	case WIRE_VOTE_REPLY:
	case WIRE_APPEND:
	case WIRE_APPEND_REPLY:
	case WIRE_TIMEOUT_NOW:
		return replica_take_message(replica, &wire);
	case WIRE_HELLO:
		return replica_on_hello(replica, &wire);
	case WIRE_NOT_A_MEMBER:
		replica_on_not_a_member(replica, &wire);
		return 0;
	case WIRE_SNAPSHOT_OFFER:
		return replica_on_snapshot_offer(replica, &wire);
	case WIRE_SNAPSHOT_REQUEST:
		replica_on_snapshot_request(replica, &wire);
		return 0;
	case WIRE_ENDPOINT:
		replica_on_endpoint(replica, &wire);
		return 0;
	case WIRE_KEYS:
		replica_on_keys(replica, &wire);
		return 0;
	case WIRE_CHECKPOINT:
		replica_on_checkpoint(replica, &wire);
		return replica->failed;
	case WIRE_SNAPSHOT_CHUNK:
		return replica_on_snapshot_chunk(replica, &wire);
	case WIRE_CLOCK_QUESTION:
		replica_on_clock_question(replica, &wire);
		return 0;
	case WIRE_CLOCK_ANSWER:
		replica_on_clock_answer(replica, &wire);
		return 0;
	case WIRE_SUBMIT:
	case WIRE_READ_REQUEST:
		return replica_on_submission(replica, &wire);
	case WIRE_SUBMIT_REFUSAL:
		replica_on_submit_refusal(replica, &wire);
		return 0;
	case WIRE_READ_REPLY:
		replica_on_read_reply(replica, &wire);
		return 0;
	case WIRE_HASHES:
		replica_on_hashes(replica, &wire);
		return replica->failed;
	}
	return 0;
}

static int replica_take_event(struct replica *replica, const struct transport_event *arrived)
{
	switch (arrived->type) {
	case TRANSPORT_FRAME:
		replica->frames->n_received++;
		replica->frames->received_bytes += arrived->len;
		return replica_take_frame(replica, arrived);
	case TRANSPORT_PEER_UP:
		replica_log_about(replica, (struct replica_about){.peer = arrived->peer}, 7, "peer-up",
				  "connected to member %llu", (unsigned long long)arrived->peer);
		replica_send_hello(replica, arrived->peer);
		replica_tell_if_removed(replica, arrived->peer);
		return 0;
	case TRANSPORT_PEER_UNKNOWN_HOST:
		replica_note_unknown_host(replica, arrived->peer);
		return 0;
	case TRANSPORT_PEER_REFUSED:
		replica_note_refused(replica, arrived);
		return 0;
	case TRANSPORT_KEY_REMOVED:
	case TRANSPORT_STRANGER_CLOSED:
		replica_note_closed(replica, arrived);
		return 0;
	case TRANSPORT_PEER_DOWN: {
		struct replica_peer *peer = replica_find_peer(replica, arrived->peer);
		if (peer != NULL)
			peer->level = 0; /* another version may start there next */
		replica_log_about(replica, (struct replica_about){.peer = arrived->peer}, 6, "peer-down",
				  "the connection to member %llu closed", (unsigned long long)arrived->peer);
		struct raft_event event = {
			.type = RAFT_EVENT_PEER_DOWN, .now_us = replica->now_us, .peer = arrived->peer};
		return replica_tell_core(replica, &event);
	}
	}
	return 0;
}

int replica_receive(struct replica *replica)
{
	struct transport_event arrived;
	for (unsigned k = 0; k < FRAMES_MAX; k++) {
		if (replica->transport->ops->receive(replica->transport, &arrived) == 0)
			return 0;
		int r = replica_take_event(replica, &arrived);
		if (r != 0)
			return r;
	}
	replica->work_left = true;
	return 0;
}
