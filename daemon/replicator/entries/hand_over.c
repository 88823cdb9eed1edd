/*
 * Handles a full disk, and automatic leadership transfers. ../README.md, "A full disk", has the rules.
 *
 * An event is withheld from the core if the disk has no room for the write that it would cause. Such a message is dropped, and such a
 * tick or write completion is delayed. So a member with a full disk goes silent instead of stopping. A leader hands over leadership as
 * soon as it refuses any entry, although smaller entries may still fit.
 */
#include "daemon/replicator/entries/entries.h"

#define MORE_THAN_ANY ((uint64_t)1 << 40) /* a write size that is too large for the free room of any log segment */
/* a follower with a full disk waits this many extra election timeouts before it starts an election */
#define PATIENCE 4u
/* A tick of the Raft core is postponed by this time if the disk has no room for the write that the tick would cause. */
#define HELD_TICK_US 500000u
#define HAND_OVER_PAUSE_US 5000000u	  /* the pause after leadership was offered to all voters */

#define COUNT_KEPT_US 3000000u	 /* a member's count of the clients that cannot reach the leader is valid for this time */
/* The leader's count of its own clients expires after this time. Connected clients send a frame every few seconds. */
#define SERVED_KEPT_US 12000000u
#define LOOK_US 500000u
#define AGAIN_US 30000000u /* the shortest interval between leadership transfers made because clients cannot reach the leader */

static bool disk_is_full(const struct replica *replica)
{
	return !storage_takes(replica->storage, 0, MORE_THAN_ANY, false);
}

/* Returns false if the disk is too full for new log entries from clients. The disk counts as too full even if only large entries were
 * refused. */
static bool takes_entries(const struct replica *replica)
{
	return storage_has_room(replica->storage) && !replica->room->refused_entries;
}

bool replica_has_room(struct replica *replica, const struct raft_event *event)
{
	if (!disk_is_full(replica))
		return true;
	if (event->type == RAFT_EVENT_MESSAGE && event->message->type == RAFT_MESSAGE_TIMEOUT_NOW)
		return takes_entries(replica); /* a member with a full disk must not take over leadership */
	struct raft_write_need need = raft_write_need(replica->core, event);
	if (!need.any || storage_takes(replica->storage, need.n_entries, need.data_bytes, need.own))
		return true;
	replica->room->refused_entries |= need.n_entries > 0 && !need.own;
	return false;
}

uint64_t replica_tick_deadline_us(const struct replica *replica)
{
	uint64_t deadline = replica->core_deadline_us;
	if (deadline == UINT64_MAX || takes_entries(replica) || replica_leads(replica))
		return deadline;
	deadline += PATIENCE * replica->options.raft.election_timeout_max_us;
	return deadline > replica->room->tick_held_us ? deadline : replica->room->tick_held_us;
}

int replica_tick(struct replica *replica)
{
	struct raft_event event = {.type = RAFT_EVENT_TICK, .now_us = replica->now_us};
	if (replica->now_us < replica_tick_deadline_us(replica))
		return 0;
	if (!replica_has_room(replica, &event)) {
		replica->room->tick_held_us = replica->now_us + HELD_TICK_US;
		return 0;
	}
	return replica_tell_core(replica, &event);
}

/* Returns the next voter to offer leadership to, or RAFT_NO_MEMBER after all voters were tried. Only voters that have answered recently
 * are chosen, and voters with all committed entries come first. */
static uint64_t next_target(const struct replica *replica, const struct raft_status *status)
{
	for (unsigned k = 0; k < 2 * status->n_peers; k++) {
		const struct raft_progress *peer = &status->peers[k < status->n_peers ? k : k - status->n_peers];
		bool lags = peer->match < status->commit;
		if (peer->voter && peer->id > replica->room->tried && lags == (k >= status->n_peers) &&
		    replica->now_us < peer->last_contact_us + replica->options.raft.election_timeout_min_us)
			return peer->id;
	}
	return RAFT_NO_MEMBER;
}

static int hand_over(struct replica *replica)
{
	struct raft_status status;
	struct raft_event event = {.type = RAFT_EVENT_TRANSFER, .now_us = replica->now_us};
	raft_get_status(replica->core, &status);
	if (status.role != RAFT_LEADER || status.transferring)
		return 0;
	event.transfer_target = next_target(replica, &status);
	replica->room->tried = event.transfer_target;
	if (event.transfer_target == RAFT_NO_MEMBER) {
		replica->room->again_us = replica->now_us + HAND_OVER_PAUSE_US;
		return 0;
	}
	return replica_tell_core(replica, &event);
}

static uint64_t written_bytes(const struct replica *replica)
{
	struct storage_stats stats;
	storage_get_stats(replica->storage, &stats);
	return stats.flushed_bytes;
}

void replica_note_refusal(struct replica *replica)
{
	struct replica_room *room = replica->room;
	if (room->refused)
		return;
	room->refused = true;
	room->refused_us = replica->now_us;
	room->written_bytes = written_bytes(replica);
}

/* True if the disk has written nothing for an election timeout since a proposal was refused. Any written log record counts as progress,
 * because a large write consists of many records and may take long to complete. */
static bool queue_waits_in_vain(struct replica *replica)
{
	struct replica_room *room = replica->room;
	if (!room->refused)
		return false;
	if (written_bytes(replica) != room->written_bytes ||
	    replica->status.durable_index == replica->status.last_index)
		room->refused = false;
	return room->refused && replica->now_us - room->refused_us > replica->options.raft.election_timeout_max_us;
}

int replica_tend_room(struct replica *replica, bool log_waits_in_vain)
{
	if (!disk_is_full(replica))
		replica->room->refused_entries = false;
	bool full = !takes_entries(replica);
	if (full != replica->room->full) {
		replica->room->full = full;
		if (full)
			replica_log(replica, 3, "disk-full",
				    "the disk is full: this member accepts no new entries until there is room for a "
				    "segment file. Free some space");
		else
			replica_log(replica, 5, "disk-has-room",
				    "the disk has room again: this member accepts new entries");
	}
	bool refuses = full || log_waits_in_vain || queue_waits_in_vain(replica);
	return refuses && replica->now_us >= replica->room->again_us ? hand_over(replica) : 0;
}

/* Clients that cannot reach the leader ---------------------------------------------------------------- */

/* A client that keeps asking a follower for the leader, although it got an answer, evidently cannot reach the leader. The program that
 * embeds the replica counts such clients, and each follower reports its count to the leader. The leader hands over leadership only to a
 * follower whose count exceeds the leader's own number of clients. If no follower qualifies, the clients just log the unreachable
 * endpoint. */

void replica_set_clients(struct replica *replica, unsigned n_served, unsigned n_lost, uint64_t now_us)
{
	replica->reach->n_served = n_served;
	replica->reach->n_lost = n_lost;
	replica->reach->counted_us = now_us;
}

uint64_t replica_lost_clients(const struct replica *replica)
{
	return replica->now_us < replica->reach->counted_us + COUNT_KEPT_US ? replica->reach->n_lost : 0;
}

/* Returns the voter that reports the most clients that cannot reach the leader, or NULL if no voter reports any. Only voters that have
 * answered recently count. */
static const struct replica_peer *most_asked(struct replica *replica, const struct raft_status *status)
{
	const struct replica_peer *best = NULL;
	for (unsigned k = 0; k < status->n_peers; k++) {
		const struct replica_peer *peer = replica_find_peer(replica, status->peers[k].id);
		if (!status->peers[k].voter || peer == NULL || peer->lost_clients == 0 ||
		    replica->now_us >= peer->named_us + replica->options.raft.election_timeout_max_us)
			continue;
		if (best == NULL || peer->lost_clients > best->lost_clients)
			best = peer;
	}
	return best;
}

int replica_tend_reach(struct replica *replica)
{
	struct replica_reach *reach = replica->reach;
	struct raft_status status;
	if (replica->now_us < reach->next_check_us)
		return 0;
	reach->next_check_us = replica->now_us + LOOK_US;
	raft_get_status(replica->core, &status);
	if (status.role != RAFT_LEADER || status.transferring)
		return 0;
	const struct replica_peer *target = most_asked(replica, &status);
	uint64_t served = replica->now_us < reach->counted_us + SERVED_KEPT_US ? reach->n_served : 0;
	if (target == NULL || target->lost_clients <= served)
		return 0;
	struct raft_event event = {
		.type = RAFT_EVENT_TRANSFER, .now_us = replica->now_us, .transfer_target = target->id};
	replica_log_about(
		replica, ABOUT_PEER(target->id), 4, "leader-unreachable",
		"clients cannot connect to the client endpoint of this leader (%ju ask member %ju instead, %ju are "
		"connected here): handing leadership over. Open its port to the other hosts",
		target->lost_clients, target->id, served);
	reach->next_check_us = replica->now_us + AGAIN_US;
	return replica_tell_core(replica, &event);
}
