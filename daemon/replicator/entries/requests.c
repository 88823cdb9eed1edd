/*
 * Handles the requests of the embedding program, and reports their outcomes.
 *
 * A proposal, a read or a leadership transfer becomes one step of the core. Every proposal has a request id (its ticket), and ends in
 * exactly one call of `apply` or `dropped`. After `dropped` the entry may still be applied, but `apply` then gets no ticket.
 */
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "daemon/replicator/untagged.h"
#include "daemon/replicator/entries/entries.h"

#include <errno.h>
#include <string.h>

/* The APPLY_* limits bound how much of the log is read and applied at a time, because the network is not served meanwhile. */
#define APPLY_ENTRIES_MAX 1024u
#define APPLY_BYTES_MAX (2u * 1024u * 1024u)
#define APPLY_BATCHES_MAX 8u
#define REMINDER_US 50000u

/*
 * The program may forget to call replicator_process after a request. In a larger cluster the next heartbeat wakes it, but a sole member
 * needs a reminder. Later iterations leave the reminder in place, so a busy program does not set a timer for each request.
 */
static void remind(struct replicator *replica)
{
	if (replica->is_in_call || replica->armed_us <= replica->now_us + replica->options.raft.election_timeout_max_us)
		return;
	replica->reminder_us = replica->now_us + REMINDER_US;
	replica_arm_timer(replica, replica->reminder_us);
}

int replica_request(struct replicator *replica, const struct raft_event *event, const struct raft_entry *entries)
{
	static const int results[] = {
		[RAFT_E_NOT_LEADER] = REPLICATOR_E_NOT_LEADER,	[RAFT_E_BUSY] = REPLICATOR_E_BUSY,
		[RAFT_E_UNKNOWN_MEMBER] = REPLICATOR_E_TARGET,	[RAFT_E_NOT_READY] = REPLICATOR_E_NOT_READY,
		[RAFT_E_CONFIG_PENDING] = REPLICATOR_E_PENDING, [RAFT_E_STALE] = REPLICATOR_E_STALE,
		[RAFT_E_NO_QUORUM] = REPLICATOR_E_BUSY,
	};
	if (!replica_has_space(replica, event))
		return REPLICATOR_E_DISK_FULL;
	int r = replica_step(replica, event, entries);
	if (r == 0)
		remind(replica);
	if (r <= 0)
		return r;
	if (r == RAFT_E_BUSY && event->type == RAFT_EVENT_CONFIG)
		return REPLICATOR_E_NOT_LEADER; /* a transfer is in progress, so the client should ask the next leader */
	return (size_t)r < sizeof results / sizeof *results && results[r] != 0 ? results[r] : REPLICATOR_E_MEMBERSHIP;
}

int replica_admit(const struct replicator *replica)
{
	/* The role is checked first, because a client that gets "disk full" or "busy" would not look for the leader. */
	if (!replica_leads(replica) || replica_is_fenced(replica))
		return REPLICATOR_E_NOT_LEADER;
	if (!storage_has_room(replica->storage))
		return REPLICATOR_E_DISK_FULL;
	if (replica->log_size != REPLICA_LOG_FITS)
		return REPLICATOR_E_BUSY;
	if (replica_is_suspended(replica) || replica_awaits_level(replica))
		return REPLICATOR_E_NOT_READY;
	if (replica_clock_is_waiting(replica))
		return REPLICATOR_E_BUSY;
	return 0;
}

int replica_append_commands(struct replicator *replica, const struct raft_entry *entries, uint32_t n)
{
	struct raft_event event = {.type = RAFT_EVENT_PROPOSE, .propose = {.sizes = replica->sizes, .n_entries = n}};
	int r = replica_request(replica, &event, entries);
	if (r == REPLICATOR_E_BUSY)
		replica_record_busy(replica);
	if (r == 0)
		replica->counted.proposals += n;
	return r;
}

static int propose_at(struct replicator *replica, const struct replicator_command *commands, uint32_t n, uint64_t first_ticket,
		      uint64_t time_ms)
{
	if (!replica_are_tickets(n, first_ticket))
		return -EINVAL;
	int r = replica_admit(replica);
	if (r != 0)
		return r;
	for (uint32_t k = 0; k < n; k++) {
		if (commands[k].size > RAFT_ENTRY_SIZE_MAX)
			return -EINVAL;
		replica->sizes[k] = commands[k].size;
		replica->entries[k] = (struct raft_entry){
			.term = replica_term(replica),
			.time_ms = time_ms,
			.type = RAFT_ENTRY_COMMAND,
			.size = commands[k].size,
			.data = commands[k].data,
		};
	}
	struct pending_range range = {replica->status.last_index + 1, n, replica_term(replica), first_ticket};
	r = pending_push(&replica->requests.proposals, &range);
	if (r < 0)
		return r;
	r = replica_append_commands(replica, replica->entries, n);
	if (r != 0)
		replica->requests.proposals.count--; /* the commands were not appended */
	return r;
}

int replicator_propose(struct replicator *replica, const struct replicator_command *commands, uint32_t n, uint64_t first_ticket)
{
	if (n == 0)
		return 0;
	int r = replica_enter(replica, true);
	if (r == 0 && replica_clock_hides_lag(replica) && replica_admit(replica) == 0)
		return REPLICATOR_E_BUSY;
	return r != 0 ? r : propose_at(replica, commands, n, first_ticket, replica_clock_now_ms(replica));
}

int replicator_step_time(struct replicator *replica, int64_t step_ms, const struct replicator_command *command, uint64_t ticket)
{
	int r = replica_enter(replica, true);
	if (r != 0)
		return r;
	uint64_t time_ms = replica_clock_now_ms(replica) + (uint64_t)step_ms;
	if (replica_leads(replica) && (time_ms == 0 || time_ms > REPLICA_TIME_MAX_MS))
		return -EINVAL;
	/* publish_index is set first, so that the append with this proposal does not carry the old time. */
	uint64_t publish_index = replica->clock.publish_index;
	replica->clock.publish_index = replica->status.last_index + 1;
	r = propose_at(replica, command, 1, ticket, time_ms);
	if (r == 0)
		replica_clock_step(replica, step_ms);
	else
		replica->clock.publish_index = publish_index;
	return r;
}

uint64_t replicator_time_ms(struct replicator *replica)
{
	replica_read_now(replica);
	replica->wall_ms = replica_read_clock_us(replica, CLOCK_REALTIME) / 1000u;
	return replica_clock_now_ms(replica);
}

int replica_start_read(struct replicator *replica, struct pending_read read)
{
	struct replica_requests *requests = &replica->requests;
	if (replica_is_suspended(replica))
		return replica_is_fenced(replica) ? REPLICATOR_E_NOT_LEADER : REPLICATOR_E_NOT_READY;
	if (replica_leads(replica) && replica_awaits_level(replica))
		return REPLICATOR_E_NOT_READY;
	read.read_index = UINT64_MAX;
	if (pending_push(&requests->reads, &read) != 0)
		return -ENOMEM;
	struct raft_event event = {.type = RAFT_EVENT_READ, .read_id = requests->n_released_reads + requests->reads.count};
	int r = replica_request(replica, &event, NULL);
	if (r != 0)
		requests->reads.count--;
	return r;
}

int replicator_read(struct replicator *replica, uint64_t ticket)
{
	int r = replica_enter(replica, false);
	return r != 0 ? r : replica_start_read(replica, (struct pending_read){.ticket = ticket});
}

int replicator_transfer(struct replicator *replica, uint64_t target)
{
	int r = replica_enter(replica, false);
	struct raft_event event = {.type = RAFT_EVENT_TRANSFER, .transfer_target = target};
	return r != 0 ? r : replica_request(replica, &event, NULL);
}

void replicator_fail(struct replicator *replica)
{
	if (replica->failed == 0)
		replica->failed = -ECANCELED;
	replica_wake(replica);
}

/* Outcomes ---------------------------------------------------------------------------------------------- */

/* A member that has lost its leadership cannot know whether its pending proposals will be committed. */
void replica_drop_proposals(struct replicator *replica)
{
	const struct pending_range *range;
	while ((range = pending_front(&replica->requests.proposals)) != NULL) {
		if (replica_leads(replica) && replica_term(replica) == range->term)
			return;
		struct pending_range dropped = *range;
		pending_pop(&replica->requests.proposals);
		for (uint64_t k = 0; k < dropped.n; k++)
			replica->machine.dropped(replica->machine_arg, dropped.first_ticket + k, REPLICATOR_E_UNKNOWN);
	}
}

/* Removes and returns the entry's ticket. Returns 0 if another member proposed the entry. */
static uint64_t pop_ticket(struct replicator *replica, uint64_t index, uint64_t term)
{
	struct pending_range *range = pending_front(&replica->requests.proposals);
	if (range == NULL || range->first_index != index)
		return 0;
	raft_assert(range->term == term);
	uint64_t ticket = range->first_ticket;
	range->first_index++;
	range->first_ticket++;
	range->n--;
	if (range->n == 0)
		pending_pop(&replica->requests.proposals);
	return ticket;
}

void replica_release_reads(struct replicator *replica)
{
	const struct pending_read *front;
	while ((front = pending_front(&replica->requests.reads)) != NULL) {
		struct pending_read read = *front;
		if (!read.failed && read.read_index > replica->applied)
			return;
		/* A read that was confirmed by the leader's lease fails if the lease has expired since, for example during a pause of
		 * this process. Safety does not require this, but the client should then ask a possible new leader. */
		if (read.leased && !raft_lease_holds(replica->core, replica->now_us))
			read.failed = true;
		replica->counted.leased_reads += read.leased && !read.failed;
		pending_pop(&replica->requests.reads);
		replica->requests.n_released_reads++;
		if (read.asker != 0)
			replica_reply_to_read(replica, &read);
		else if (read.failed)
			replica->machine.unreadable(replica->machine_arg, read.ticket, REPLICATOR_E_LOST);
		else
			replica->machine.readable(replica->machine_arg, read.ticket);
	}
}

static struct pending_read *find_read(struct replicator *replica, uint64_t read_id)
{
	return pending_at(&replica->requests.reads, (size_t)(read_id - replica->requests.n_released_reads - 1));
}

void replica_mark_reads(struct replicator *replica, const struct raft_update *update)
{
	for (size_t k = 0; k < update->n_reads_ready; k++) {
		struct pending_read *read = find_read(replica, update->reads_ready[k].read_id);
		read->read_index = update->reads_ready[k].read_index;
		read->leased = update->reads_ready[k].leased;
	}
	for (size_t k = 0; k < update->n_reads_failed; k++)
		find_read(replica, update->reads_failed[k])->failed = true;
}

/* Applying -------------------------------------------------------------------------------------------- */

static void prefetch_commands(const struct replicator *replica, const struct raft_entry *entries, uint32_t n)
{
	struct replicator_command commands[REPLICATOR_AHEAD_MAX];
	uint32_t n_commands = 0;
	if (replica->machine.ahead == NULL || n < 2)
		return; /* prefetching helps only with several commands */
	for (uint32_t k = 0; k < n && k < REPLICATOR_AHEAD_MAX; k++) {
		struct raft_entry entry = raft_entry_untagged(entries[k]);
		if (entry.type == RAFT_ENTRY_COMMAND)
			commands[n_commands++] = (struct replicator_command){entry.data, entry.size};
	}
	if (n_commands > 0)
		replica->machine.ahead(replica->machine_arg, commands, n_commands);
}

/* Applies one batch of committed entries. Returns false if applying must pause until a later event loop iteration. */
static bool apply_some(struct replicator *replica, uint64_t stop)
{
	uint64_t left = stop - replica->applied;
	uint32_t wanted = left < APPLY_ENTRIES_MAX ? (uint32_t)left : APPLY_ENTRIES_MAX;
	uint32_t n = 0;
	int r = storage_read(replica->storage, replica->applied + 1, wanted, APPLY_BYTES_MAX, replica->entries, &n);
	if (r != 0) {
		replica_on_unreadable(replica, replica->applied + 1, r);
		replica->requests.apply_retry_us = replica->now_us + REPLICA_RETRY_US;
		return false;
	}
	raft_assert(n > 0);
	for (uint32_t k = 0; k < n; k++) {
		const struct raft_entry *entry = &replica->entries[k];
		if (k % REPLICATOR_AHEAD_MAX == 0)
			prefetch_commands(replica, entry, n - k);
		uint64_t index = replica->applied + 1;
		uint64_t ticket = pop_ticket(replica, index, entry->term);
		struct raft_entry command = raft_entry_untagged(*entry);
		if (command.type == RAFT_ENTRY_COMMAND && entry->type == RAFT_ENTRY_SUBMITTED)
			ticket = replica_pop_submitted_ticket(replica, index, entry);
		if (command.type == RAFT_ENTRY_COMMAND)
			replica->machine.apply(replica->machine_arg, index, command.time_ms, command.data, command.size, ticket);
		if (replica->failed != 0)
			return false;
		replica->applied = index;
		replica->applied_ms = entry->time_ms;
		replica_record_checkpoint(replica);
		if (replica->machine.turn_over != NULL && replica->machine.turn_over(replica->machine_arg))
			return false;
	}
	return true;
}

void replica_apply(struct replicator *replica)
{
	uint64_t before = replica->applied, most = replica->options.apply_entries_max;
	uint64_t stop = most > 0 ? min_u64(before + most, replica->status.commit) : replica->status.commit;
	bool continues = replica->now_us >= replica->requests.apply_retry_us;
	for (unsigned k = 0; k < APPLY_BATCHES_MAX && replica->applied < stop && continues; k++)
		continues = apply_some(replica, stop);
	replica->requests.n_applied_in_turn = replica->applied - before;
	if (replica->applied < replica->status.commit && replica->now_us >= replica->requests.apply_retry_us)
		replica->work_left = true;
}

void replica_notify_leader_change(struct replicator *replica)
{
	static const struct raft_config_member unnamed;
	struct replicator_member *reported = &replica->requests.reported_leader;
	if (replica->machine.leader_changed == NULL)
		return;
	const struct raft_config_member *leader = replica_find_member(replica, replica->status.leader);
	if (leader == NULL)
		leader = &unnamed;
	if (reported->id == replica->status.leader && strcmp(reported->peer, leader->peer_endpoint) == 0 &&
	    strcmp(reported->client, leader->client_endpoint) == 0)
		return;
	*reported = (struct replicator_member){.id = replica->status.leader, .role = REPLICATOR_VOTER, .incarnation = leader->incarnation};
	memcpy(reported->peer, leader->peer_endpoint, sizeof leader->peer_endpoint);
	memcpy(reported->client, leader->client_endpoint, sizeof leader->client_endpoint);
	replica->machine.leader_changed(replica->machine_arg, replica->status.leader != RAFT_NO_MEMBER ? reported : NULL);
}

/* A leader's first entry follows all entries that earlier leaders have committed (Raft paper, section 8). */
void replica_notify_leading(struct replicator *replica)
{
	uint64_t *reported = &replica->requests.leading_term;
	if (replica->machine.leading == NULL)
		return;
	bool is_leading = replica_leads(replica) && replica->applied >= replica->status.term_start && !replica_is_suspended(replica) &&
			  !replica_awaits_level(replica);
	uint64_t term = is_leading ? replica_term(replica) : 0, before = *reported;
	*reported = term;
	if (before != term && before != 0)
		replica->machine.leading(replica->machine_arg, false);
	if (before != term && term != 0)
		replica->machine.leading(replica->machine_arg, true);
}
