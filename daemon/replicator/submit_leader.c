/*
 * Commands and reads on any member: the leader's side. submit.c has the other side.
 *
 * A leader appends only commands that were sent for its own term, each at most once, and in the order of their numbers. It needs only its
 * memory for that, because a leader that restarts never leads that term again. It answers only to refuse: the sender finds its commands in
 * the log, and repeats what is missing there.
 */
#include "daemon/replicator/submit_leader.h"

#include "daemon/replicator/clock.h"
#include "daemon/replicator/membership.h"
#include "daemon/replicator/message.h"
#include "daemon/replicator/new_directory.h"
#include "daemon/replicator/requests.h"
#include "daemon/replicator/room.h"
#include "daemon/replicator/submit.h"
#include "daemon/replicator/update.h"

/* Requests for reads that wait for a round. More are ignored, and their senders repeat them. */
#define ASKERS_MAX 16384u

struct asker {
	uint64_t member, run, number;
};

void replica_submitters_start(struct replica *replica)
{
	replica->submitters->askers.element_size = sizeof(struct asker);
}

void replica_submitters_fini(struct replica *replica)
{
	pending_free(&replica->submitters->askers);
}

/* Commands --------------------------------------------------------------------------------------------- */

bool replica_is_submission(const struct wire_message *wire)
{
	const struct raft_entry *entries = wire->submit.entries;
	for (uint32_t k = 0; k < wire->submit.n_entries; k++)
		if (entries[k].type != RAFT_ENTRY_SUBMITTED)
			return false;
	struct submit_tag first = submit_tag_read(&entries[0]);
	for (uint32_t k = 1; k < wire->submit.n_entries; k++) {
		struct submit_tag tag = submit_tag_read(&entries[k]);
		if (tag.run != first.run || tag.number != first.number + k)
			return false;
	}
	return wire->submit.oldest <= first.number && first.number <= RAFT_INDEX_MAX;
}

/* The slot of that run. If it has none, the slot that has been unused for longest. */
static struct replica_run *find_slot(struct replica_submitters *submitters, uint64_t run)
{
	struct replica_run *oldest = submitters->runs;
	for (struct replica_run *slot = submitters->runs; slot < submitters->runs + REPLICA_RUNS_MAX; slot++) {
		if (slot->last_index != 0 && slot->run == run)
			return slot;
		if (slot->last_index < oldest->last_index)
			oldest = slot;
	}
	return oldest;
}

static uint64_t *refusals_of(struct replica *replica, uint64_t member)
{
	return &replica->submitters->refusals[member % REPLICA_RUNS_MAX];
}

/* The frame left before its sender knew of the newest refusal. This member's own commands are never on their way. */
static bool is_refused(struct replica *replica, const struct wire_message *wire)
{
	return wire->from != wire->to && wire->submit.refusals != *refusals_of(replica, wire->from);
}

/* Refuses this frame, and all with the same count that may still arrive. Returns why. */
static int refuse(struct replica *replica, const struct wire_message *wire, uint64_t next, int why)
{
	if (wire->from == wire->to)
		return why;
	if (!is_refused(replica, wire))
		++*refusals_of(replica, wire->from);
	struct wire_message refusal = replica_wire_message(replica, WIRE_SUBMIT_REFUSAL, wire->from);
	refusal.term = wire->term;
	refusal.submit_refusal.run = submit_tag_read(&wire->submit.entries[0]).run;
	refusal.submit_refusal.next = next;
	refusal.submit_refusal.refusals = *refusals_of(replica, wire->from);
	replica_send_wire(replica, &refusal);
	return why;
}

static int append_submitted(struct replica *replica, const struct wire_message *wire)
{
	struct replica_submitters *submitters = replica->submitters;
	struct submit_tag first = submit_tag_read(&wire->submit.entries[0]);
	struct raft_status status;
	int r = replica_admit(replica, &status);
	if (r == REPLICATOR_E_NOT_LEADER || wire->term != status.hard_state.term)
		return REPLICATOR_E_NOT_LEADER;
	if (submitters->term != status.hard_state.term) {
		memset(submitters->runs, 0, sizeof submitters->runs);
		memset(submitters->refusals, 0, sizeof submitters->refusals);
	}
	submitters->term = status.hard_state.term;

	struct replica_run *slot = find_slot(submitters, first.run);
	bool is_known = slot->last_index != 0 && slot->run == first.run;
	/* The run may have lost its slot. Then its commands are all before this slot's newest, and a sender that has applied so far has
	 * seen them. */
	if (!is_known && wire->submit.applied < slot->last_index)
		return REPLICATOR_E_NOT_READY;
	uint64_t next = is_known && slot->next > wire->submit.oldest ? slot->next : wire->submit.oldest;
	if (first.number + wire->submit.n_entries <= next)
		return 0;
	if (r == 0 && is_refused(replica, wire))
		r = REPLICATOR_E_BUSY;
	if (r != 0)
		return refuse(replica, wire, next, r);
	if (first.number > next)
		return REPLICATOR_E_NOT_READY; /* an earlier frame is missing */
	uint32_t n_old = (uint32_t)(next - first.number), n = wire->submit.n_entries - n_old;
	struct raft_entry *entries = replica->entries + n_old;
	uint64_t time_ms = replica_clock_now_ms(replica);
	for (uint32_t k = 0; k < n; k++) {
		entries[k].term = status.hard_state.term;
		entries[k].time_ms = time_ms;
		replica->sizes[k] = entries[k].size;
	}
	r = replica_append_commands(replica, &status, entries, n);
	if (r != 0)
		return r > 0 ? refuse(replica, wire, next, r) : r;
	bool waits_already = is_known && slot->told_index < slot->last_index;
	*slot = (struct replica_run){.run = first.run,
				     .member = wire->from,
				     .next = next + n,
				     .last_index = status.last_index + n,
				     .told_index = waits_already ? slot->told_index : status.last_index};
	submitters->some_wait = true;
	return 0;
}

/* Reads ------------------------------------------------------------------------------------------------ */

static int confirm_read(struct replica *replica, const struct wire_message *wire)
{
	struct pending_queue *askers = &replica->submitters->askers;
	const struct asker asker = {.member = wire->from, .run = wire->read.run, .number = wire->read.number};
	if (askers->count == ASKERS_MAX || pending_push(askers, &asker) < 0)
		return REPLICATOR_E_BUSY;
	int r = replica_confirm_submitted_read(replica);
	if (r != 0)
		askers->count--;
	return r;
}

static void add_reader(struct replica *replica, uint64_t member)
{
	struct replica_submitters *submitters = replica->submitters;
	for (uint32_t k = 0; k < submitters->n_readers; k++)
		if (submitters->readers[k] == member)
			return;
	if (submitters->n_readers < RAFT_MEMBERS_MAX)
		submitters->readers[submitters->n_readers++] = member;
	submitters->some_wait = replica->work_left = true;
}

void replica_reply_to_read(struct replica *replica, const struct pending_read *read)
{
	struct asker asker = *(struct asker *)pending_at(&replica->submitters->askers, 0);
	pending_pop(&replica->submitters->askers);
	if (read->failed)
		return; /* the member asks again */
	struct wire_message wire = replica_wire_message(replica, WIRE_READ_REPLY, asker.member);
	wire.read.run = asker.run;
	wire.read.number = asker.number;
	wire.read.index = read->read_index;
	if (wire.to == wire.from) {
		replica_on_read_reply(replica, &wire);
		return;
	}
	replica_send_wire(replica, &wire);
	add_reader(replica, asker.member); /* a round, if there was one, may not have gone to that member */
}

/* Both ------------------------------------------------------------------------------------------------- */

int replica_serve_submission(struct replica *replica, const struct wire_message *wire)
{
	if (replica->level < RAFT_LEVEL_SUBMIT)
		return REPLICATOR_E_NOT_READY;
	return wire->type == WIRE_SUBMIT ? append_submitted(replica, wire) : confirm_read(replica, wire);
}

int replica_on_submission(struct replica *replica, const struct wire_message *wire)
{
	if (replica_find_member(replica, wire->from) == NULL || replica_is_foreign(replica, wire))
		return 0;
	/* The sender repeats a request that was not taken. */
	return replica_serve_submission(replica, wire) < 0 ? replica->failed : 0;
}

int replica_tell_submitters(struct replica *replica)
{
	struct replica_submitters *submitters = replica->submitters;
	const struct raft_event tick = {.type = RAFT_EVENT_TICK, .now_us = replica->now_us};
	struct raft_status status;
	uint32_t n_readers = submitters->n_readers;
	bool any = n_readers > 0;
	submitters->some_wait = false;
	submitters->n_readers = 0;
	raft_get_own_status(replica->core, &status);
	if (status.role != RAFT_LEADER || !replica_has_room(replica, &tick))
		return 0;
	for (uint32_t k = 0; k < n_readers; k++)
		raft_hurry_append(replica->core, submitters->readers[k]);
	for (struct replica_run *slot = submitters->runs; slot < submitters->runs + REPLICA_RUNS_MAX; slot++) {
		if (submitters->term != status.hard_state.term || slot->member == status.id ||
		    slot->told_index >= slot->last_index)
			continue;
		if (status.commit > slot->told_index) {
			raft_hurry_append(replica->core, slot->member);
			slot->told_index = status.commit;
			any = true;
		}
		submitters->some_wait |= slot->told_index < slot->last_index;
	}
	return any ? replica_tell_core(replica, &tick) : 0;
}
