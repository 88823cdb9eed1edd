/*
 * What the transport brings: frames and news of its connections. Each frame is checked here, and then goes to the file that handles it.
 */
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"
#include "daemon/replicator/snapshots/snapshots.h"
#include "daemon/replicator/turn.h"

#define FRAMES_MAX 256u /* received in one call of replica_process */
#define FAR_TERM_TOLD_US 60000000u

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
	replica->frames->n_bad++;
	if (replica->frames->far_term_told_us != 0 &&
	    replica->now_us < replica->frames->far_term_told_us + FAR_TERM_TOLD_US)
		return;
	replica->frames->far_term_told_us = replica->now_us;
	replica_log_lasting(
		replica, (struct replica_about){.peer = wire->from}, 3, "far-term",
		"ignored member %llu: it is at term %llu, this member at term %llu, and no elections lead from "
		"one to the other. Stop the one that the other members do not follow, put its data directory away "
		"and start it again",
		(unsigned long long)wire->from, (unsigned long long)wire->term,
		(unsigned long long)replica->status.hard_state.term);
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
	replica_message_from_wire(wire, &message);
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
	if (writes && replica->log_size == REPLICA_LOG_LIMIT)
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

/* Decodes a frame into *ret_wire and its entries into replica->entries. False: the frame is bad or for another member, and was counted. */
static bool replica_decode(struct replica *replica, const uint8_t *frame, size_t len, struct wire_message *ret_wire)
{
	int r = wire_decode(frame, len, replica->entries, WIRE_ENTRIES_MAX, ret_wire);
	struct replica_about about = {.peer = r == WIRE_OK ? ret_wire->from : 0};
	unsigned long long from = about.peer, self = replica->options.raft.id;

	if (r == WIRE_OK && ret_wire->cluster == replica->options.cluster && ret_wire->to == self &&
	    ret_wire->from != self && ret_wire->from != RAFT_NO_MEMBER)
		return true;
	replica->frames->n_bad++;
	if (r != WIRE_OK)
		replica_log_lasting(replica, about, 4, "bad-frame", "ignored a frame of %zu bytes: %s", len,
				    wire_result_name(r));
	else if (ret_wire->cluster != replica->options.cluster)
		replica_log_lasting(
			replica, about, 4, "bad-frame",
			"ignored member %llu of another cluster: its raft.conf has the address of this member", from);
	else if (ret_wire->from == self)
		replica_log_lasting(
			replica, about, 3, "bad-frame",
			"another process runs as member %llu, too: stop one of them. A copied machine needs an "
			"id of its own",
			from);
	else
		replica_log_lasting(replica, about, 4, "bad-frame",
				    "ignored a frame from member %llu to member %llu: raft.conf on its host has the "
				    "address of this member, %llu, for that one",
				    from, (unsigned long long)ret_wire->to, self);
	return false;
}

static void replica_refuse_sender(struct replica *replica, const struct wire_message *wire,
				  const struct transport_event *arrived)
{
	replica->frames->n_bad++;
	replica_log_about(
		replica, (struct replica_about){.peer = arrived->sender}, 3, "wrong-sender",
		"ignored a message from %s: it names member %llu as its sender, and came with the key of member "
		"%llu",
		arrived->address, (unsigned long long)wire->from, (unsigned long long)arrived->sender);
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
		replica_note_unheard(replica, &wire);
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

static void replica_note_refused(const struct replica *replica, const struct transport_event *refused)
{
	static const char *const reasons[] = {
		[TRANSPORT_REFUSAL_KEY] =
			"it does not accept this member's key. Run 'raftctl member list' on its host. If this member "
			"is "
			"not in the list, it was removed: disable its unit. Otherwise make that member accept the key",
		[TRANSPORT_REFUSAL_HANDSHAKE] = "only one of the two ports uses keys, or the two hosts have different "
						"cluster keys",
	};
	replica_log_lasting(replica, (struct replica_about){.peer = refused->peer}, 4, "refused-by-member",
			    "member %llu refuses the connection: %s", (unsigned long long)refused->peer,
			    reasons[refused->refusal]);
}

static void replica_note_closed(const struct replica *replica, const struct transport_event *closed)
{
	if (closed->type == TRANSPORT_KEY_REMOVED)
		replica_log(replica, 5, "refused-key",
			    "closed the connection of a member at %s: its key %s was removed", closed->address,
			    closed->text);
	else
		replica_log(replica, 4, "refused-handshake", "closed a connection from %s in its handshake: %s",
			    closed->address, closed->text);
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

/* What keys keep out ---------------------------------------------------------------------------------- */

void replica_note_stranger(const struct replica *replica, const struct key_refused *refused)
{
	char text[KEY_TEXT_SIZE];
	replica_log(replica, 4, "refused-key", "refused a connection from %s to the members' port: key %s %s",
		    refused->address, key_format(&refused->key, text),
		    refused->has_line ? "is not a member's" : "is not in the list of access keys");
}
