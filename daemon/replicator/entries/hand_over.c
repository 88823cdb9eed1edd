/* Handles a full disk, and automatic leadership transfers. ../README.md, "A full disk", has the rules. */
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"

#include <syslog.h>

#define MORE_THAN_ANY ((uint64_t)1 << 40) /* a write size that is too large for the free room of any log segment */
#define PATIENCE 4u			  /* extra election timeouts that a follower with a full disk waits before it campaigns */
#define HELD_TICK_US 500000u
#define HAND_OVER_PAUSE_US 5000000u /* after leadership was offered to all voters */

#define LOST_KEPT_US 3000000u	 /* how long a count of lost clients is valid */
#define SERVED_KEPT_US 12000000u /* a count of served clients lasts longer: they send only a frame every few seconds */
#define LOOK_US 500000u
#define AGAIN_US 30000000u /* between transfers for the sake of lost clients */

static bool disk_is_full(const struct replicator *replica)
{
	return !storage_takes(replica->storage, 0, MORE_THAN_ANY, false);
}

/* False if the disk is full for clients' entries, even if only large ones were refused. */
static bool takes_entries(const struct replicator *replica)
{
	return storage_has_room(replica->storage) && !replica->room.refused_entries;
}

bool replica_has_room(struct replicator *replica, const struct raft_event *event)
{
	if (!disk_is_full(replica))
		return true;
	if (event->type == RAFT_EVENT_MESSAGE && event->message->type == RAFT_MESSAGE_TIMEOUT_NOW)
		return takes_entries(replica); /* a member with a full disk must not take over leadership */
	struct raft_write_need need = raft_write_need(replica->core, event);
	if (!need.any || storage_takes(replica->storage, need.n_entries, need.data_bytes, need.own))
		return true;
	replica->room.refused_entries |= need.n_entries > 0 && !need.own;
	return false;
}

uint64_t replica_tick_deadline_us(const struct replicator *replica)
{
	uint64_t deadline = replica->core_deadline_us;
	if (deadline == UINT64_MAX || takes_entries(replica) || replica_leads(replica))
		return deadline;
	return max_u64(deadline + PATIENCE * replica->options.raft.election_timeout_max_us, replica->room.tick_held_us);
}

void replica_tick(struct replicator *replica)
{
	struct raft_event event = {.type = RAFT_EVENT_TICK};
	if (replica->now_us < replica_tick_deadline_us(replica))
		return;
	if (replica_has_room(replica, &event))
		replica_tell_core(replica, &event);
	else
		replica->room.tick_held_us = replica->now_us + HELD_TICK_US;
}

/* Returns the next voter to offer leadership to, or RAFT_NO_MEMBER after all voters were tried. Only voters that have answered recently
 * are chosen, and voters with all committed entries come first. */
static uint64_t next_target(const struct replicator *replica)
{
	struct raft_status status;
	raft_get_status(replica->core, &status);
	for (unsigned k = 0; k < 2 * status.n_peers; k++) {
		const struct raft_progress *peer = &status.peers[k < status.n_peers ? k : k - status.n_peers];
		bool lags = peer->match < status.commit;
		if (peer->voter && peer->id > replica->room.tried && lags == (k >= status.n_peers) &&
		    replica->now_us < peer->last_contact_us + replica->options.raft.election_timeout_min_us)
			return peer->id;
	}
	return RAFT_NO_MEMBER;
}

static void hand_over(struct replicator *replica, uint64_t target)
{
	struct raft_event event = {.type = RAFT_EVENT_TRANSFER, .transfer_target = target};
	replica_tell_core(replica, &event);
}

static uint64_t written_bytes(const struct replicator *replica)
{
	struct storage_stats stats;
	storage_get_stats(replica->storage, &stats);
	return stats.flushed_bytes;
}

void replica_note_refusal(struct replicator *replica)
{
	struct replica_room *room = &replica->room;
	if (room->refused_us != 0)
		return;
	room->refused_us = replica->now_us;
	room->written_at_refusal = written_bytes(replica);
}

/* True if the disk has written nothing for an election timeout since a proposal was refused. Any written log record counts as progress,
 * because a large write consists of many records and may take long to complete. */
static bool queue_waits_in_vain(struct replicator *replica)
{
	struct replica_room *room = &replica->room;
	if (room->refused_us == 0)
		return false;
	if (written_bytes(replica) != room->written_at_refusal || replica->status.durable_index == replica->status.last_index)
		room->refused_us = 0;
	return room->refused_us != 0 && replica->now_us - room->refused_us > replica->status.election_timeout_max_us;
}

void replica_tend_room(struct replicator *replica)
{
	struct replica_room *room = &replica->room;
	if (!disk_is_full(replica))
		room->refused_entries = false;
	bool full = !takes_entries(replica);
	const char *deleted = storage_deleted_file(replica->storage);
	if (deleted != NULL && !room->deletion_logged)
		replica_log(replica, LOG_ERR, "data-deleted",
			    "the data directory or its file %s was deleted, so this member acknowledges no more writes. Its data is "
			    "still in memory: before you stop it, save the data with 'raftctl --id %ju backup FILE'",
			    deleted, replica->options.raft.id);
	room->deletion_logged = deleted != NULL;
	if (full && !room->full && deleted == NULL)
		replica_log(replica, LOG_ERR, "disk-full",
			    "the disk is full: this member accepts no new entries until there is room for a "
			    "segment file. Free some space");
	if (!full && room->full)
		replica_log(replica, LOG_NOTICE, "disk-has-room", "the disk has room again: this member accepts new entries");
	room->full = full;
	bool log_waits_in_vain = replica->log_size != REPLICA_LOG_FITS &&
				 replica->now_us - replica->snapshot_moved_us > replica->status.election_timeout_max_us;
	bool refuses = full || log_waits_in_vain || queue_waits_in_vain(replica);
	if (!refuses || replica->now_us < room->again_us || !replica_leads(replica) || replica->status.transferring)
		return;
	room->tried = next_target(replica);
	if (room->tried != RAFT_NO_MEMBER)
		hand_over(replica, room->tried);
	else
		room->again_us = replica->now_us + HAND_OVER_PAUSE_US;
}

/* Clients that cannot reach the leader ---------------------------------------------------------------- */

/* A client that keeps asking a follower for the leader, although it got an answer, evidently cannot reach the leader. The embedding
 * program counts such clients, and each follower reports its count to the leader. */

void replicator_set_clients(struct replicator *replica, unsigned n_reaching, unsigned n_lost)
{
	replica->room.n_served = n_reaching;
	replica->room.n_lost = n_lost;
	replica->room.counted_us = replica_read_clock_us(replica, CLOCK_BOOTTIME);
}

uint64_t replica_lost_clients(const struct replicator *replica)
{
	return replica->now_us < replica->room.counted_us + LOST_KEPT_US ? replica->room.n_lost : 0;
}

/* The recently heard voter with the most lost clients, or NULL. */
static const struct replica_peer *most_asked(struct replicator *replica)
{
	const struct replica_peer *best = NULL;
	const struct raft_config *config = replica_config_or_file(replica);
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct replica_peer *peer = replica_find_peer(replica, config->members[k].id);
		if (config->members[k].role != RAFT_MEMBER_VOTER || peer == NULL || peer->lost_clients == 0 ||
		    replica->now_us >= peer->named_us + replica->options.raft.election_timeout_max_us)
			continue;
		if (best == NULL || peer->lost_clients > best->lost_clients)
			best = peer;
	}
	return best;
}

void replica_tend_reach(struct replicator *replica)
{
	struct replica_room *room = &replica->room;
	if (replica->now_us < room->next_check_us)
		return;
	room->next_check_us = replica->now_us + LOOK_US;
	const struct replica_peer *target = most_asked(replica);
	uint64_t served = replica->now_us < room->counted_us + SERVED_KEPT_US ? room->n_served : 0;
	if (!replica_leads(replica) || replica->status.transferring || target == NULL || target->lost_clients <= served)
		return;
	replica_log_about(replica, ABOUT_PEER(target->id), LOG_WARNING, "leader-unreachable",
			  "clients cannot connect to the client endpoint of this leader (%ju ask member %ju instead, %ju are "
			  "connected here): handing leadership over. Open its port to the other hosts",
			  target->lost_clients, target->id, served);
	room->next_check_us = replica->now_us + AGAIN_US;
	hand_over(replica, target->id);
}
