/*
 * Accepts commands and reads on any member, and forwards them to the leader. A "run" is a submitter epoch: one start of the submitting
 * process. ../README.md, "Requests on any member", has the rules.
 */
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#define TIMEOUT_US 5000000u
#define COMMAND_OVERHEAD 64u /* bytes added to each command's size when the queue limit is checked */
#define WINDOW_BATCHES 4u    /* The most batches of commands in flight to the leader. A retry sends all these batches again. */
#define RETRY_DOUBLINGS 3u

/* The leader ignores further read requests while this many are waiting. Their senders retry. */
#define READ_REQUESTS_MAX 16384u

struct submission {
	uint64_t ticket;
	uint64_t submitted_us;
	uint8_t *bytes; /* a command's tag and data; NULL in a read */
	uint32_t size;
	uint64_t index; /* a read that the leader has confirmed completes when the entry at this index is applied */
};

/* The first RAFT_ENTRY_TAG_SIZE bytes of a submitted entry. */
struct submit_tag {
	uint64_t run;	 /* a random id for one lifetime of the submitting member's process */
	uint64_t number; /* the command's sequence number within the submitting process, starting at 1 */
};

static struct submit_tag submit_tag_read(const struct raft_entry *entry)
{
	return (struct submit_tag){get_le64(entry->data), get_le64(entry->data + 8)};
}

void replica_submitted_start(struct replicator *replica)
{
	const struct replica_queue empty = {.requests.element_size = sizeof(struct submission), .first_number = 1};
	replica->submitted =
		(struct replica_submitted){.run = replica->options.raft.seed, .timeout_us = TIMEOUT_US, .commands = empty, .reads = empty};
}

static bool is_idle(const struct replica_submitted *submitted)
{
	return submitted->commands.requests.count == 0 && submitted->reads.requests.count == 0;
}

/* Removes the newest commands until n are left. */
static void keep_commands(struct replica_queue *commands, size_t n)
{
	for (; commands->requests.count > n; commands->requests.count--) {
		struct submission *command = pending_at(&commands->requests, commands->requests.count - 1);
		commands->bytes -= command->size + COMMAND_OVERHEAD;
		free(command->bytes);
	}
}

void replica_submitted_fini(struct replicator *replica)
{
	keep_commands(&replica->submitted.commands, 0);
	pending_free(&replica->submitted.commands.requests);
	pending_free(&replica->submitted.reads.requests);
}

void replicator_set_submit_timeout(struct replicator *replica, uint32_t timeout_ms)
{
	replica->submitted.timeout_us = (uint64_t)timeout_ms * 1000u;
	replica_arm_timer(replica, 0);
}

/* Accepting requests ---------------------------------------------------------------------------------- */

static int add_command(struct replicator *replica, const struct replicator_command *given, uint64_t ticket)
{
	struct replica_queue *commands = &replica->submitted.commands;
	struct submission command = {ticket, replica->now_us, .size = RAFT_ENTRY_TAG_SIZE + given->size};
	command.bytes = malloc(command.size);
	if (command.bytes == NULL || pending_push(&commands->requests, &command) < 0) {
		free(command.bytes);
		return -ENOMEM;
	}
	put_le64(command.bytes, replica->submitted.run);
	put_le64(command.bytes + 8, commands->first_number + commands->requests.count - 1);
	put_bytes(command.bytes + RAFT_ENTRY_TAG_SIZE, given->data, given->size);
	commands->bytes += command.size + COMMAND_OVERHEAD;
	return 0;
}

int replicator_submit(struct replicator *replica, const struct replicator_command *commands, uint32_t n, uint64_t first_ticket)
{
	size_t n_before = replica->submitted.commands.requests.count;
	uint64_t bytes = replica->submitted.commands.bytes;
	int r = replica_enter(replica, false);
	if (r != 0 || n == 0)
		return r;
	if (!replica_are_tickets(n, first_ticket))
		return -EINVAL;
	for (uint32_t k = 0; k < n; k++) {
		if (commands[k].size > REPLICATOR_SUBMIT_SIZE_MAX)
			return -EINVAL;
		bytes += RAFT_ENTRY_TAG_SIZE + commands[k].size + COMMAND_OVERHEAD;
	}
	if (!storage_has_room(replica->storage))
		return REPLICATOR_E_DISK_FULL; /* this member could not store the entries, and would never apply them */
	if (n_before > 0 && bytes > replica->options.raft.uncommitted_bytes_max)
		return REPLICATOR_E_BUSY;
	for (uint32_t k = 0; k < n; k++) {
		if (add_command(replica, &commands[k], first_ticket + k) < 0) {
			keep_commands(&replica->submitted.commands, n_before);
			return -ENOMEM;
		}
	}
	replica_wake(replica);
	return 0;
}

int replicator_submit_read(struct replicator *replica, uint64_t ticket)
{
	int r = replica_enter(replica, false);
	if (r != 0)
		return r;
	if (replica->submitted.reads.requests.count == REPLICA_SUBMITTED_READS_MAX)
		return REPLICATOR_E_BUSY;
	replica_wake(replica);
	return pending_push(&replica->submitted.reads.requests, &(struct submission){.ticket = ticket, .submitted_us = replica->now_us});
}

/* Learning the outcomes of requests ------------------------------------------------------------------- */

/* Removes the oldest request and returns its ticket. */
static uint64_t pop(struct replica_queue *queue)
{
	struct submission request = *(struct submission *)pending_at(&queue->requests, 0);
	uint64_t bytes = request.bytes != NULL ? request.size + COMMAND_OVERHEAD : 0;
	pending_pop(&queue->requests);
	free(request.bytes);
	queue->first_number++;
	queue->bytes -= bytes;
	if (queue->n_at_leader > 0)
		queue->n_at_leader--;
	if (queue->n_sent > 0) {
		queue->n_sent--;
		queue->sent_bytes -= bytes;
	}
	return request.ticket;
}

static void drop_command(struct replicator *replica)
{
	int why = replica->submitted.commands.n_at_leader > 0 ? REPLICATOR_E_UNKNOWN : REPLICATOR_E_TIMEOUT;
	replica->machine.dropped(replica->machine_arg, pop(&replica->submitted.commands), why);
}

static uint64_t retry_time_us(const struct replicator *replica, unsigned n_retries)
{
	return replica->now_us + (replica->options.raft.election_timeout_min_us << min_u64(n_retries, RETRY_DOUBLINGS));
}

/* Returns runs->n if the run is missing. */
static uint32_t find_run(const struct snapshot_runs *runs, uint64_t run)
{
	uint32_t k = 0;
	while (k < runs->n && runs->at[k].run != run)
		k++;
	return k;
}

/* Moves the run to the front of `runs`. If that is full, a new run evicts the last one. */
static void record_applied(struct snapshot_runs *runs, struct submit_tag tag, uint64_t index)
{
	uint32_t k = find_run(runs, tag.run);
	if (k == SNAPSHOT_RUNS_MAX)
		k--;
	else if (k == runs->n)
		runs->n++;
	memmove(runs->at + 1, runs->at, k * sizeof *runs->at);
	runs->at[0] = (struct snapshot_run){.run = tag.run, .number = tag.number, .index = index};
}

uint64_t replica_pop_submitted_ticket(struct replicator *replica, uint64_t index, const struct raft_entry *entry)
{
	struct replica_submitted *submitted = &replica->submitted;
	struct submit_tag tag = submit_tag_read(entry);
	record_applied(&submitted->applied_runs, tag, index);
	if (submitted->commands.n_at_leader == 0 || tag.run != submitted->run || tag.number != submitted->commands.first_number)
		return 0;
	submitted->n_retries = 0;
	submitted->commands.retry_us = retry_time_us(replica, 0);
	return pop(&submitted->commands);
}

/* A leader appends a run's commands in order, so a snapshot contains exactly the commands up to the number that it records. */
void replica_complete_installed(struct replicator *replica, uint64_t applied_before)
{
	struct replica_submitted *submitted = &replica->submitted;
	const struct snapshot_runs *runs = &submitted->applied_runs;
	uint32_t k = find_run(runs, submitted->run);
	uint64_t newest = k < runs->n ? runs->at[k].number : 0;
	while (submitted->commands.n_at_leader > 0 && submitted->commands.first_number <= newest)
		replica->machine.dropped(replica->machine_arg, pop(&submitted->commands), REPLICATOR_E_APPLIED);
	bool may_be_forgotten = k == SNAPSHOT_RUNS_MAX && runs->at[k - 1].index > applied_before;
	while (may_be_forgotten && submitted->commands.n_at_leader > 0)
		drop_command(replica);
}

/* The leader will also reject the frames that are still in flight, because they carry the old count of rejections. */
void replica_on_submit_refusal(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_submitted *submitted = &replica->submitted;
	uint64_t next = wire->submit_refusal.next;
	if (wire->submit_refusal.run != submitted->run || wire->from != replica->status.leader || wire->term != submitted->term ||
	    wire->submit_refusal.refusals <= submitted->refusals)
		return;
	submitted->refusals = wire->submit_refusal.refusals;
	uint64_t n_appended = next > submitted->commands.first_number ? next - submitted->commands.first_number : 0;
	submitted->commands.n_at_leader = (size_t)min_u64(submitted->commands.n_at_leader, n_appended);
}

/* Once an entry of a later term is applied, the pending commands can never be committed. So they count as unsent. */
static void follow_state(struct replicator *replica)
{
	struct replica_submitted *submitted = &replica->submitted;
	uint64_t term = raft_term_at(replica->core, replica->applied);
	if (term == submitted->term)
		return;
	submitted->term = term;
	submitted->refusals = 0;
	submitted->commands.n_at_leader = submitted->commands.n_sent = 0;
	submitted->commands.sent_bytes = 0;
	submitted->n_retries = 0;
	submitted->reads.n_sent = submitted->reads.n_at_leader;
}

/* Returns the time at which the oldest request of the queue times out. */
static uint64_t end_us(const struct replica_submitted *submitted, const struct replica_queue *queue)
{
	const struct submission *oldest = pending_front(&queue->requests);
	return oldest != NULL && submitted->timeout_us != 0 ? oldest->submitted_us + submitted->timeout_us : UINT64_MAX;
}

void replica_complete_submitted(struct replicator *replica)
{
	struct replica_submitted *submitted = &replica->submitted;
	const struct submission *read;
	bool timed_out = false;
	if (is_idle(submitted))
		return;
	follow_state(replica);
	while (replica->now_us >= end_us(submitted, &submitted->commands)) {
		drop_command(replica);
		timed_out = true;
	}
	while ((read = pending_front(&submitted->reads.requests)) != NULL) {
		if (submitted->reads.n_at_leader > 0 && read->index <= replica->applied) {
			replica->machine.readable(replica->machine_arg, pop(&submitted->reads));
		} else if (replica->now_us >= end_us(submitted, &submitted->reads)) {
			replica->machine.unreadable(replica->machine_arg, pop(&submitted->reads), REPLICATOR_E_TIMEOUT);
			timed_out = true;
		} else {
			break;
		}
	}
	if (timed_out && replica->status.leader != RAFT_NO_MEMBER && replica_awaits_level(replica))
		replica_log_lasting(replica, ABOUT_NOTHING, LOG_WARNING, "submit-level",
				    "submitted requests time out: they need feature level %u, and the cluster is at "
				    "level %u. Upgrade and start all members, and remove feature_level_max",
				    RAFT_LEVEL_SERVED, replica->level);
	/* Unsent requests may be sendable now, because the send window has space again or an entry of the new leader's term was applied. */
	if ((timed_out || replica->requests.n_applied_in_turn > 0) &&
	    (submitted->commands.n_sent < submitted->commands.requests.count || submitted->reads.n_sent < submitted->reads.requests.count))
		replica->work_left = true;
}

/* A reply confirms every read that was submitted before its request, even if the leader has changed since. */
void replica_on_read_reply(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_queue *reads = &replica->submitted.reads;
	if (wire->read.run != replica->submitted.run || wire->from != replica->status.leader)
		return;
	while (reads->n_at_leader < reads->requests.count && reads->first_number + reads->n_at_leader <= wire->read.number)
		((struct submission *)pending_at(&reads->requests, reads->n_at_leader++))->index = wire->read.index;
	reads->n_sent = (size_t)max_u64(reads->n_sent, reads->n_at_leader);
}

/* The leader appends commands ------------------------------------------------------------------------- */

bool replica_is_submission(const struct wire_message *wire)
{
	const struct raft_entry *entries = wire->submit.entries;
	if (entries[0].type != RAFT_ENTRY_SUBMITTED)
		return false;
	struct submit_tag first = submit_tag_read(&entries[0]);
	for (uint32_t k = 1; k < wire->submit.n_entries; k++)
		if (entries[k].type != RAFT_ENTRY_SUBMITTED || submit_tag_read(&entries[k]).run != first.run ||
		    submit_tag_read(&entries[k]).number != first.number + k)
			return false;
	return wire->submit.oldest <= first.number && first.number <= RAFT_INDEX_MAX;
}

/* Returns the slot of `run`, or else the least recently used slot. */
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

static uint64_t *rejection_count(struct replicator *replica, uint64_t member)
{
	return &replica->submitters.refusals[member % REPLICA_RUNS_MAX];
}

/* True if the frame was sent before its sender learned of a rejection. The leader's own commands are never in flight. */
static bool is_rejected(struct replicator *replica, const struct wire_message *wire)
{
	return wire->from != wire->to && wire->submit.refusals != *rejection_count(replica, wire->from);
}

/* Returns `why`. The sender's later frames are rejected too, until they show that it has seen this rejection. */
static int reject(struct replicator *replica, const struct wire_message *wire, uint64_t next, int why)
{
	if (wire->from == wire->to)
		return why;
	if (!is_rejected(replica, wire))
		++*rejection_count(replica, wire->from);
	struct wire_message rejection = replica_wire_message(replica, WIRE_SUBMIT_REFUSAL, wire->from);
	rejection.term = wire->term;
	rejection.submit_refusal.run = submit_tag_read(&wire->submit.entries[0]).run;
	rejection.submit_refusal.next = next;
	rejection.submit_refusal.refusals = *rejection_count(replica, wire->from);
	replica_send_wire(replica, &rejection);
	return why;
}

static int append_submitted(struct replicator *replica, const struct wire_message *wire)
{
	struct replica_submitters *submitters = &replica->submitters;
	struct submit_tag first = submit_tag_read(&wire->submit.entries[0]);
	uint64_t term = replica_term(replica), last_index = replica->status.last_index;
	int r = replica_admit(replica);
	if (r == REPLICATOR_E_NOT_LEADER || wire->term != term)
		return REPLICATOR_E_NOT_LEADER;
	if (submitters->term != term) {
		memset(submitters->runs, 0, sizeof submitters->runs);
		memset(submitters->refusals, 0, sizeof submitters->refusals);
	}
	submitters->term = term;

	struct replica_run *slot = find_slot(submitters, first.run);
	bool is_known = slot->last_index != 0 && slot->run == first.run;
	/* The commands of an evicted run may be in the log before slot->last_index, so its member must have applied that far. */
	if (!is_known && wire->submit.applied < slot->last_index)
		return REPLICATOR_E_NOT_READY;
	uint64_t next = is_known && slot->next > wire->submit.oldest ? slot->next : wire->submit.oldest;
	if (first.number + wire->submit.n_entries <= next)
		return 0;
	if (r == 0 && is_rejected(replica, wire))
		r = REPLICATOR_E_BUSY;
	if (r != 0)
		return reject(replica, wire, next, r);
	if (first.number > next)
		return REPLICATOR_E_NOT_READY; /* an earlier frame of commands from this sender has not arrived */
	uint32_t n_old = (uint32_t)(next - first.number), n = wire->submit.n_entries - n_old;
	struct raft_entry *entries = replica->entries + n_old;
	uint64_t time_ms = replica_clock_now_ms(replica);
	for (uint32_t k = 0; k < n; k++) {
		entries[k].term = term;
		entries[k].time_ms = time_ms;
		replica->sizes[k] = entries[k].size;
	}
	r = replica_append_commands(replica, entries, n);
	if (r != 0)
		return r > 0 ? reject(replica, wire, next, r) : r;
	bool waits_already = is_known && slot->notified_index < slot->last_index;
	*slot = (struct replica_run){.run = first.run,
				     .member = wire->from,
				     .next = next + n,
				     .last_index = last_index + n,
				     .notified_index = waits_already ? slot->notified_index : last_index};
	submitters->some_wait = true;
	return 0;
}

/* The leader confirms reads and reports commits ------------------------------------------------------- */

/* Serves a WIRE_SUBMIT, whose entries are in replica->entries, or a WIRE_READ_REQUEST. Returns 0 if it was accepted now or earlier. */
static int serve(struct replicator *replica, const struct wire_message *wire)
{
	if (wire->type == WIRE_SUBMIT)
		return append_submitted(replica, wire);
	const struct pending_read read = {.ticket = wire->read.number, .asker = wire->from, .run = wire->read.run};
	int r = replica->submitters.n_reads < READ_REQUESTS_MAX ? replica_start_read(replica, read) : REPLICATOR_E_BUSY;
	replica->submitters.n_reads += r == 0;
	return r;
}

void replica_on_submission(struct replicator *replica, const struct replica_frame *frame)
{
	(void)serve(replica, &frame->wire); /* the sender retries a rejected request */
}

void replica_reply_to_read(struct replicator *replica, const struct pending_read *read)
{
	replica->submitters.n_reads--;
	if (read->failed)
		return; /* the asking member retries an unconfirmed read */
	struct replica_frame reply = {.wire = replica_wire_message(replica, WIRE_READ_REPLY, read->asker)};
	reply.wire.read.run = read->run;
	reply.wire.read.number = read->ticket;
	reply.wire.read.index = read->read_index;
	if (read->asker == replica->status.id) {
		replica_on_read_reply(replica, &reply);
		return;
	}
	replica_send_wire(replica, &reply.wire);
	const struct replica_peer *peer = replica_find_peer(replica, read->asker);
	if (peer != NULL)
		replica->submitters.readers |= 1u << (peer - replica->peers);
	replica->submitters.some_wait = replica->work_left = true;
}

/* Sends the commit index to waiting members at once, instead of with the next heartbeat. */
void replica_notify_submitters(struct replicator *replica)
{
	struct replica_submitters *submitters = &replica->submitters;
	const struct raft_event tick = {.type = RAFT_EVENT_TICK};
	uint32_t readers = submitters->readers;
	bool any = readers != 0;
	if (!submitters->some_wait)
		return;
	submitters->some_wait = false;
	submitters->readers = 0;
	if (!replica_leads(replica) || !replica_has_space(replica, &tick))
		return;
	for (; readers != 0; readers &= readers - 1)
		raft_hurry_append(replica->core, replica->peers[__builtin_ctz(readers)].id);
	for (struct replica_run *slot = submitters->runs; slot < submitters->runs + REPLICA_RUNS_MAX; slot++) {
		if (submitters->term != replica_term(replica) || slot->member == replica->status.id ||
		    slot->notified_index >= slot->last_index)
			continue;
		if (replica->status.commit > slot->notified_index) {
			raft_hurry_append(replica->core, slot->member);
			slot->notified_index = replica->status.commit;
			any = true;
		}
		submitters->some_wait |= slot->notified_index < slot->last_index;
	}
	if (any)
		replica_notify_core(replica, &tick);
}

/* Sending requests to the leader ---------------------------------------------------------------------- */

/* Returns the member to send requests to, or RAFT_NO_MEMBER if the requests must wait. */
static uint64_t find_leader(const struct replicator *replica)
{
	if (replica_term(replica) != replica->submitted.term || replica_awaits_level(replica))
		return RAFT_NO_MEMBER;
	/* A member that lacks committed entries may catch up by a snapshot, and would never learn the indexes of its commands. */
	if (!replica_leads(replica) && replica->status.last_index < replica->leader_commit)
		return RAFT_NO_MEMBER;
	return replica->status.leader;
}

/* Returns 0 if the leader may have received the request. Otherwise this member leads, and has rejected it. */
static int deliver(struct replicator *replica, const struct wire_message *wire)
{
	if (wire->to == wire->from)
		return serve(replica, wire);
	replica_send_wire(replica, wire);
	return 0;
}

/* Copies the next batch of unsent commands, at least one, into replica->entries. Returns their count. */
static uint32_t collect_batch(struct replicator *replica, uint64_t *ret_bytes)
{
	const struct replica_queue *commands = &replica->submitted.commands;
	uint32_t n = 0;
	*ret_bytes = 0;
	for (; n < WIRE_ENTRIES_MAX && commands->n_sent + n < commands->requests.count; n++) {
		const struct submission *command = pending_at(&commands->requests, commands->n_sent + n);
		if (n > 0 && *ret_bytes + command->size + COMMAND_OVERHEAD > replica->options.raft.batch_bytes_max)
			break;
		*ret_bytes += command->size + COMMAND_OVERHEAD;
		replica->entries[n] = (struct raft_entry){
			.term = replica->submitted.term, .type = RAFT_ENTRY_SUBMITTED, .size = command->size, .data = command->bytes};
	}
	return n;
}

static void send_commands(struct replicator *replica, uint64_t leader)
{
	struct replica_queue *commands = &replica->submitted.commands;
	uint64_t window = (uint64_t)WINDOW_BATCHES * replica->options.raft.batch_bytes_max;
	if (commands->n_sent > commands->n_at_leader)
		return; /* the leader rejected the commands; the next retry sends them again */
	while (commands->n_sent < commands->requests.count && commands->sent_bytes < window) {
		struct wire_message wire = replica_wire_message(replica, WIRE_SUBMIT, leader);
		uint64_t bytes;
		wire.term = replica->submitted.term;
		wire.submit.oldest = commands->first_number;
		wire.submit.applied = replica->applied;
		wire.submit.refusals = replica->submitted.refusals;
		wire.submit.n_entries = collect_batch(replica, &bytes);
		wire.submit.entries = replica->entries;
		if (deliver(replica, &wire) != 0)
			break;
		if (commands->n_sent == 0)
			commands->retry_us = retry_time_us(replica, replica->submitted.n_retries);
		commands->n_sent += wire.submit.n_entries;
		commands->sent_bytes += bytes;
		commands->n_at_leader = (size_t)max_u64(commands->n_at_leader, commands->n_sent);
	}
}

/* Sends one request that covers all reads submitted so far. */
static void send_read_request(struct replicator *replica, uint64_t leader)
{
	struct replica_queue *reads = &replica->submitted.reads;
	if (reads->n_sent == reads->requests.count)
		return;
	struct wire_message wire = replica_wire_message(replica, WIRE_READ_REQUEST, leader);
	wire.read.run = replica->submitted.run;
	wire.read.number = reads->first_number + reads->requests.count - 1;
	if (deliver(replica, &wire) == 0) {
		reads->n_sent = reads->requests.count;
		reads->retry_us = retry_time_us(replica, 0);
	}
}

void replica_forward_submitted(struct replicator *replica)
{
	struct replica_submitted *submitted = &replica->submitted;
	if (is_idle(submitted))
		return;
	follow_state(replica);
	if (submitted->commands.n_sent > 0 && replica->now_us >= submitted->commands.retry_us) {
		submitted->commands.n_sent = 0;
		submitted->commands.sent_bytes = 0;
		submitted->n_retries++;
	}
	if (replica->now_us >= submitted->reads.retry_us)
		submitted->reads.n_sent = submitted->reads.n_at_leader;
	uint64_t leader = find_leader(replica);
	if (leader == RAFT_NO_MEMBER)
		return;
	send_commands(replica, leader);
	if (replica->failed == 0)
		send_read_request(replica, leader);
}

uint64_t replica_submitted_deadline_us(const struct replicator *replica)
{
	const struct replica_submitted *submitted = &replica->submitted;
	uint64_t deadline = min_u64(end_us(submitted, &submitted->commands), end_us(submitted, &submitted->reads));
	if (submitted->commands.n_sent > 0)
		deadline = min_u64(deadline, submitted->commands.retry_us);
	if (submitted->reads.n_sent > submitted->reads.n_at_leader)
		deadline = min_u64(deadline, submitted->reads.retry_us);
	return deadline;
}
