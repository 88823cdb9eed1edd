/*
 * Commands and reads on any member: the side of the member that was asked. README.md, "Requests on any member", has the reasoning.
 *
 * A command is sent to the leader of one term only, as often as needed; that leader appends it at most once (submit_leader.c). This member
 * recognises it by its tag when it applies the log, or by the runs in a snapshot. When it applies an entry of a later term first, the
 * command can never be committed. Only then is it sent to the next leader.
 *
 * What this must not know: what a command means.
 */
#include "daemon/replicator/submit.h"

#include "daemon/replicator/apply.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/message.h"
#include "daemon/replicator/submit_leader.h"

#include "daemon/base/assert.h"
#include "daemon/base/minmax.h"

#include <errno.h>
#include <stdlib.h>

#define TIMEOUT_US 5000000u
#define COMMAND_OVERHEAD 64u /* bytes that count for a command besides its tag and data */
#define WINDOW_BATCHES 4u    /* on their way to the leader: a retry sends all of them again */
#define RETRY_DOUBLINGS 3u

struct command {
	uint64_t ticket;
	uint64_t submitted_us;
	uint8_t *bytes; /* tag and data */
	uint32_t size;
};

struct read {
	uint64_t ticket;
	uint64_t submitted_us;
	uint64_t index; /* once it is confirmed: the state must have this entry */
};

void replica_submitted_start(struct replica *replica)
{
	*replica->submitted = (struct replica_submitted){.run = replica->options.seed,
							 .timeout_us = TIMEOUT_US,
							 .commands.element_size = sizeof(struct command),
							 .first_command = 1,
							 .reads.element_size = sizeof(struct read),
							 .first_read = 1};
}

/* Removes the newest commands until so many are left. */
static void keep_commands(struct replica_submitted *submitted, size_t n)
{
	for (; submitted->commands.count > n; submitted->commands.count--) {
		struct command *command = pending_at(&submitted->commands, submitted->commands.count - 1);
		submitted->bytes -= command->size + COMMAND_OVERHEAD;
		free(command->bytes);
	}
}

void replica_submitted_fini(struct replica *replica)
{
	keep_commands(replica->submitted, 0);
	pending_free(&replica->submitted->commands);
	pending_free(&replica->submitted->reads);
}

void replica_set_submit_timeout(struct replica *replica, uint64_t timeout_us)
{
	replica->submitted->timeout_us = timeout_us;
}

/* Taking requests -------------------------------------------------------------------------------------- */

static int add_command(struct replica_submitted *submitted, const struct replicator_command *given, uint64_t ticket,
		       uint64_t now_us)
{
	const uint64_t tag[2] = {htole64(submitted->run),
				 htole64(submitted->first_command + submitted->commands.count)};
	struct command command = {.ticket = ticket, .submitted_us = now_us, .size = RAFT_ENTRY_TAG_SIZE + given->size};
	command.bytes = malloc(command.size);
	if (command.bytes == NULL || pending_push(&submitted->commands, &command) < 0) {
		free(command.bytes);
		return -ENOMEM;
	}
	memcpy(command.bytes, tag, sizeof tag);
	if (given->size > 0)
		memcpy(command.bytes + sizeof tag, given->data, given->size);
	submitted->bytes += command.size + COMMAND_OVERHEAD;
	return 0;
}

int replica_submit(struct replica *replica, const struct replicator_command *commands, uint32_t n,
		   uint64_t first_ticket, uint64_t now_us)
{
	struct replica_submitted *submitted = replica->submitted;
	size_t n_before = submitted->commands.count;
	uint64_t bytes = submitted->bytes;
	raft_assert(n > 0 && first_ticket > 0);
	if (replica->failed != 0)
		return replica->failed;
	if (n > REPLICATOR_COMMANDS_MAX)
		return -EINVAL;
	for (uint32_t k = 0; k < n; k++) {
		if (commands[k].size > REPLICATOR_SUBMIT_SIZE_MAX)
			return -EINVAL;
		bytes += RAFT_ENTRY_TAG_SIZE + commands[k].size + COMMAND_OVERHEAD;
	}
	if (!storage_has_room(replica->storage))
		return REPLICATOR_E_DISK_FULL; /* this member could not store the entry, and so never apply it */
	if (n_before > 0 && bytes > replica->options.raft.uncommitted_bytes_max)
		return REPLICATOR_E_BUSY;
	for (uint32_t k = 0; k < n; k++) {
		if (add_command(submitted, &commands[k], first_ticket + k, now_us) < 0) {
			keep_commands(submitted, n_before);
			return -ENOMEM;
		}
	}
	replica->work_left = true;
	return 0;
}

int replica_submit_read(struct replica *replica, uint64_t ticket, uint64_t now_us)
{
	const struct read read = {.ticket = ticket, .submitted_us = now_us};
	if (replica->failed != 0)
		return replica->failed;
	if (replica->submitted->reads.count == REPLICA_SUBMITTED_READS_MAX)
		return REPLICATOR_E_BUSY;
	replica->work_left = true;
	return pending_push(&replica->submitted->reads, &read);
}

/* Outcomes --------------------------------------------------------------------------------------------- */

/* Removes the oldest command and returns its ticket. */
static uint64_t pop_command(struct replica_submitted *submitted)
{
	struct command command = *(struct command *)pending_at(&submitted->commands, 0);
	pending_pop(&submitted->commands);
	free(command.bytes);
	submitted->first_command++;
	submitted->bytes -= command.size + COMMAND_OVERHEAD;
	if (submitted->n_exposed > 0)
		submitted->n_exposed--;
	if (submitted->n_sent > 0) {
		submitted->n_sent--;
		submitted->sent_bytes -= command.size + COMMAND_OVERHEAD;
	}
	return command.ticket;
}

static void drop_command(struct replica *replica)
{
	int why = replica->submitted->n_exposed > 0 ? REPLICATOR_E_UNKNOWN : REPLICATOR_E_TIMEOUT;
	replica->machine->dropped(replica->machine_arg, pop_command(replica->submitted), why);
}

static uint64_t pop_read(struct replica_submitted *submitted)
{
	uint64_t ticket = ((struct read *)pending_at(&submitted->reads, 0))->ticket;
	pending_pop(&submitted->reads);
	submitted->first_read++;
	if (submitted->n_asked > 0)
		submitted->n_asked--;
	if (submitted->n_confirmed > 0)
		submitted->n_confirmed--;
	return ticket;
}

static uint64_t retry_time_us(const struct replica *replica, unsigned n_retries)
{
	unsigned doublings = n_retries < RETRY_DOUBLINGS ? n_retries : RETRY_DOUBLINGS;
	return replica->now_us + (replica->options.raft.election_timeout_min_us << doublings);
}

/* The position of that run; runs->n if it is not there. */
static uint32_t find_run(const struct snapshot_runs *runs, uint64_t run)
{
	uint32_t k = 0;
	while (k < runs->n && runs->at[k].run != run)
		k++;
	return k;
}

/* Moves the run to the front. A new one may push the last one out. */
static void note_applied(struct snapshot_runs *runs, struct submit_tag tag, uint64_t index)
{
	uint32_t k = find_run(runs, tag.run);
	if (k == SNAPSHOT_RUNS_MAX)
		k--;
	else if (k == runs->n)
		runs->n++;
	memmove(runs->at + 1, runs->at, k * sizeof *runs->at);
	runs->at[0] = (struct snapshot_run){.run = tag.run, .number = tag.number, .index = index};
}

uint64_t replica_take_submitted_ticket(struct replica *replica, uint64_t index, const struct raft_entry *entry)
{
	struct replica_submitted *submitted = replica->submitted;
	struct submit_tag tag = submit_tag_read(entry);
	note_applied(&submitted->applied_runs, tag, index);
	if (submitted->n_exposed == 0 || tag.run != submitted->run || tag.number != submitted->first_command)
		return 0;
	submitted->n_retries = 0;
	submitted->commands_retry_us = retry_time_us(replica, 0);
	return pop_command(submitted);
}

/* A leader skips no command that this member waits for: all of them up to the run's newest are in the snapshot, and no others. */
void replica_answer_installed(struct replica *replica, uint64_t applied_before)
{
	struct replica_submitted *submitted = replica->submitted;
	const struct snapshot_runs *runs = &submitted->applied_runs;
	uint32_t k = find_run(runs, submitted->run);
	uint64_t newest = k < runs->n ? runs->at[k].number : 0;
	while (submitted->n_exposed > 0 && submitted->first_command <= newest)
		replica->machine->dropped(replica->machine_arg, pop_command(submitted), REPLICATOR_E_APPLIED);
	bool may_be_forgotten = k == SNAPSHOT_RUNS_MAX && runs->at[k - 1].index > applied_before;
	while (may_be_forgotten && submitted->n_exposed > 0)
		drop_command(replica);
}

/* All frames that this member has sent carry a lower count, so the leader appends none of them any more. */
void replica_on_submit_refusal(struct replica *replica, const struct wire_message *wire)
{
	struct replica_submitted *submitted = replica->submitted;
	uint64_t next = wire->submit_refusal.next;
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	if (wire->submit_refusal.run != submitted->run || wire->from != status.leader ||
	    wire->term != submitted->term || wire->submit_refusal.refusals <= submitted->refusals)
		return;
	submitted->refusals = wire->submit_refusal.refusals;
	uint64_t n_appended = next > submitted->first_command ? next - submitted->first_command : 0;
	if (submitted->n_exposed > n_appended)
		submitted->n_exposed = (size_t)n_appended;
}

/* Draws the conclusions from what the state machine has got. */
static void follow_state(struct replica *replica)
{
	struct replica_submitted *submitted = replica->submitted;
	uint64_t term = raft_term_at(replica->core, replica->applying->applied);
	if (term == submitted->term)
		return;
	submitted->term = term;
	submitted->refusals = 0;
	submitted->n_exposed = submitted->n_sent = 0;
	submitted->sent_bytes = 0;
	submitted->n_retries = 0;
	submitted->n_asked = submitted->n_confirmed;
}

static uint64_t end_us(const struct replica_submitted *submitted, uint64_t submitted_us)
{
	return submitted->timeout_us != 0 ? submitted_us + submitted->timeout_us : UINT64_MAX;
}

static void explain_timeout(const struct replica *replica)
{
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	if (status.leader != RAFT_NO_MEMBER && replica->level < RAFT_LEVEL_SUBMIT)
		replica_log_lasting(replica, (struct replica_about){0}, 4, "submit-level",
				    "submitted requests time out: they need feature level %u, and the cluster is at "
				    "level %u. Upgrade and start all members, and remove feature_level_max",
				    RAFT_LEVEL_SUBMIT, replica->level);
}

void replica_answer_submitted(struct replica *replica)
{
	struct replica_submitted *submitted = replica->submitted;
	const struct command *command;
	const struct read *read;
	bool timed_out = false;
	follow_state(replica);
	while ((command = pending_front(&submitted->commands)) != NULL &&
	       replica->now_us >= end_us(submitted, command->submitted_us)) {
		drop_command(replica);
		timed_out = true;
	}
	while ((read = pending_front(&submitted->reads)) != NULL) {
		if (submitted->n_confirmed > 0 && read->index <= replica->applying->applied) {
			replica->machine->readable(replica->machine_arg, pop_read(submitted));
		} else if (replica->now_us >= end_us(submitted, read->submitted_us)) {
			replica->machine->unreadable(replica->machine_arg, pop_read(submitted), REPLICATOR_E_TIMEOUT);
			timed_out = true;
		} else {
			break;
		}
	}
	if (timed_out)
		explain_timeout(replica);
	/* The window may have room again, or the new leader's term may have been reached. */
	if ((timed_out || replica->applying->n_in_turn > 0) &&
	    (submitted->n_sent < submitted->commands.count || submitted->n_asked < submitted->reads.count))
		replica->work_left = true;
}

/* A reply counts for every read that was submitted before its request left, whichever leader gives it. */
void replica_on_read_reply(struct replica *replica, const struct wire_message *wire)
{
	struct replica_submitted *submitted = replica->submitted;
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	if (wire->read.run != submitted->run || wire->from != status.leader)
		return;
	while (submitted->n_confirmed < submitted->reads.count &&
	       submitted->first_read + submitted->n_confirmed <= wire->read.number)
		((struct read *)pending_at(&submitted->reads, submitted->n_confirmed++))->index = wire->read.index;
	if (submitted->n_asked < submitted->n_confirmed)
		submitted->n_asked = submitted->n_confirmed;
}

/* Sending ---------------------------------------------------------------------------------------------- */

/* To whom requests go now; RAFT_NO_MEMBER: they wait. */
static uint64_t find_leader(const struct replica *replica)
{
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	if (status.hard_state.term != replica->submitted->term || replica->level < RAFT_LEVEL_SUBMIT)
		return RAFT_NO_MEMBER;
	/* A member that lacks committed entries may get a snapshot next, and then has no index for its commands. */
	if (status.role != RAFT_LEADER && status.last_index < replica->applying->leader_commit)
		return RAFT_NO_MEMBER;
	return status.leader;
}

/* 0: the leader may have got it. A positive result: this member leads, and has not taken it. */
static int deliver(struct replica *replica, const struct wire_message *wire)
{
	if (wire->to == wire->from)
		return replica_serve_submission(replica, wire);
	replica_send_wire(replica, wire);
	return 0;
}

/* Puts the next commands that were not sent into replica->entries: one, and more if they fit a batch. Returns their count. */
static uint32_t collect_batch(struct replica *replica, uint64_t *ret_bytes)
{
	const struct replica_submitted *submitted = replica->submitted;
	uint32_t n = 0;
	*ret_bytes = 0;
	for (; n < WIRE_ENTRIES_MAX && submitted->n_sent + n < submitted->commands.count; n++) {
		const struct command *command = pending_at(&submitted->commands, submitted->n_sent + n);
		if (n > 0 && *ret_bytes + command->size + COMMAND_OVERHEAD > replica->options.raft.batch_bytes_max)
			break;
		*ret_bytes += command->size + COMMAND_OVERHEAD;
		replica->entries[n] = (struct raft_entry){.term = submitted->term,
							  .type = RAFT_ENTRY_SUBMITTED,
							  .size = command->size,
							  .data = command->bytes};
	}
	return n;
}

static int send_commands(struct replica *replica, uint64_t leader)
{
	struct replica_submitted *submitted = replica->submitted;
	uint64_t window = (uint64_t)WINDOW_BATCHES * replica->options.raft.batch_bytes_max;
	if (submitted->n_sent > submitted->n_exposed)
		return replica->failed; /* refused: the next retry sends them again */
	while (submitted->n_sent < submitted->commands.count && submitted->sent_bytes < window) {
		struct wire_message wire = replica_wire_message(replica, WIRE_SUBMIT, leader);
		uint64_t bytes;
		wire.term = submitted->term;
		wire.submit.oldest = submitted->first_command;
		wire.submit.applied = replica->applying->applied;
		wire.submit.refusals = submitted->refusals;
		wire.submit.n_entries = collect_batch(replica, &bytes);
		wire.submit.entries = replica->entries;
		if (deliver(replica, &wire) != 0)
			break;
		if (submitted->n_sent == 0)
			submitted->commands_retry_us = retry_time_us(replica, submitted->n_retries);
		submitted->n_sent += wire.submit.n_entries;
		submitted->sent_bytes += bytes;
		if (submitted->n_exposed < submitted->n_sent)
			submitted->n_exposed = submitted->n_sent;
	}
	return replica->failed;
}

/* One request stands for all reads so far. */
static int ask_for_reads(struct replica *replica, uint64_t leader)
{
	struct replica_submitted *submitted = replica->submitted;
	if (submitted->n_asked == submitted->reads.count)
		return 0;
	struct wire_message wire = replica_wire_message(replica, WIRE_READ_REQUEST, leader);
	wire.read.run = submitted->run;
	wire.read.number = submitted->first_read + submitted->reads.count - 1;
	if (deliver(replica, &wire) == 0) {
		submitted->n_asked = submitted->reads.count;
		submitted->reads_retry_us = retry_time_us(replica, 0);
	}
	return replica->failed;
}

int replica_pass_on_submitted(struct replica *replica)
{
	struct replica_submitted *submitted = replica->submitted;
	follow_state(replica);
	if (submitted->n_sent > 0 && replica->now_us >= submitted->commands_retry_us) {
		submitted->n_sent = 0;
		submitted->sent_bytes = 0;
		submitted->n_retries++;
	}
	if (replica->now_us >= submitted->reads_retry_us)
		submitted->n_asked = submitted->n_confirmed;
	uint64_t leader = find_leader(replica);
	if (leader == RAFT_NO_MEMBER)
		return 0;
	int r = send_commands(replica, leader);
	return r != 0 ? r : ask_for_reads(replica, leader);
}

uint64_t replica_submitted_deadline_us(const struct replica *replica)
{
	const struct replica_submitted *submitted = replica->submitted;
	const struct command *command = pending_front(&submitted->commands);
	const struct read *read = pending_front(&submitted->reads);
	uint64_t deadline = command != NULL ? end_us(submitted, command->submitted_us) : UINT64_MAX;
	if (read != NULL)
		deadline = min_u64(deadline, end_us(submitted, read->submitted_us));
	if (submitted->n_sent > 0)
		deadline = min_u64(deadline, submitted->commands_retry_us);
	if (submitted->n_asked > submitted->n_confirmed)
		deadline = min_u64(deadline, submitted->reads_retry_us);
	return deadline;
}
