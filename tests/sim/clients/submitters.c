/*
 * Simulated programs that call replicator_submit() and replicator_submit_read() on any member. Their commands bypass the store and its
 * sessions, which would hide duplicates. Each command carries a unique number, by which it is recognised when applied.
 *
 * The checks are:
 * - A command is applied at most once, and never if it was rejected. The commands of one process are applied in order.
 * - Each request gets exactly one result, in order.
 * - The result is "unknown" only after a timeout, or after installing a snapshot that may have no record of the submitting process.
 * - The result is REPLICATOR_E_APPLIED only if the member has installed a snapshot that contains the command.
 * - A read sees everything that was committed before it was submitted.
 */
#include "tests/sim/clients/submitters.h"

#include "tests/sim/checks/check.h"
#include "tests/sim/members/cluster_internal.h"
#include "tests/sim/faults/fault_steps.h"

#include "daemon/raft/snapshot_meta.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* The top byte of the ids of submitted requests. It cannot clash with a simulated client's request ids, because no client has the id
 * 0xff. */
#define REQUEST_ID_TAG ((uint64_t)0xff << 56)
#define COMMANDS_MAX 4u /* maximum number of commands per replicator_submit() call */
#define SIZE_MAX_BYTES 300u
#define OPEN_MAX 80u /* maximum number of pending commands per process; their total size stays below SIM_PROPOSAL_MAX */

static const uint8_t magic[4] = {0xff, 'S', 'U', 'B'};

struct request {
	unsigned member, life;
	bool is_read, is_complete, is_refused;
	uint64_t submitted_us; /* the time of submission, on the clock of the member that took the request */
	uint64_t installed;    /* number of snapshots that the member had installed at submission */
	uint64_t index;	       /* For a command, the log index at which it was applied, or 0. For a read, the commit index at submission. */
};

/* The state of one member process, from its start to its crash or stop. */
struct process {
	unsigned life;
	uint64_t timeout_us;
	unsigned n_open[2];	    /* number of pending commands [0] and reads [1] */
	uint32_t last_completed[2]; /* number of the last completed command [0] and read [1] */
};

struct sim_submitters {
	struct request *requests; /* indexed by request number, starting at 1 */
	uint64_t n, capacity;
	uint64_t n_processes; /* number of member processes that have submitted requests */
	struct process processes[SIM_MEMBERS_MAX];
};

void sim_submitters_new(struct sim *sim)
{
	sim->submitters = calloc(1, sizeof *sim->submitters);
	raft_assert(sim->submitters != NULL);
}

void sim_submitters_free(struct sim *sim)
{
	free(sim->submitters->requests);
	free(sim->submitters);
	sim->submitters = NULL;
}

static struct replicator_status get_status(const struct sim *sim, unsigned member)
{
	struct replicator_status status;
	replicator_get_status(sim->members[member].replica, &status, sizeof status);
	return status;
}

/* Submitting requests ----------------------------------------------------------------------------------- */

static struct process *find_process(struct sim *sim, unsigned member, struct sim_random *random)
{
	static const uint64_t timeouts_us[] = {0, 0, 30000, 400000, 5000000};
	struct process *process = &sim->submitters->processes[member];
	if (process->life != sim->members[member].life) {
		*process = (struct process){.life = sim->members[member].life, .timeout_us = timeouts_us[sim_random_below(random, 5)]};
		sim->submitters->n_processes++;
		replicator_set_submit_timeout(sim->members[member].replica, (uint32_t)(process->timeout_us / 1000));
	}
	return process;
}

static void add_request(struct sim *sim, unsigned member, bool is_read)
{
	struct sim_submitters *all = sim->submitters;
	all->requests = sim_check_grow(all->requests, &all->capacity, ++all->n, sizeof *all->requests);
	all->requests[all->n] = (struct request){.member = member,
						 .life = sim->members[member].life,
						 .is_read = is_read,
						 .submitted_us = sim_clock_us(sim, member),
						 .installed = get_status(sim, member).installed,
						 .index = is_read ? sim->checks->committed_last : 0};
	all->processes[member].n_open[is_read]++;
}

static int submit_commands(struct sim *sim, unsigned member, struct sim_random *random)
{
	uint8_t bytes[COMMANDS_MAX][SIZE_MAX_BYTES] = {0};
	struct replicator_command commands[COMMANDS_MAX];
	uint32_t first = (uint32_t)sim->submitters->n + 1, n = 1 + (uint32_t)sim_random_below(random, COMMANDS_MAX);
	for (uint32_t k = 0; k < n; k++) {
		uint32_t number = first + k;
		memcpy(bytes[k], magic, sizeof magic);
		memcpy(bytes[k] + sizeof magic, &number, sizeof number);
		commands[k] = (struct replicator_command){bytes[k], 8 + (uint32_t)sim_random_below(random, SIZE_MAX_BYTES - 8)};
	}
	int r = replicator_submit(sim->members[member].replica, commands, n, REQUEST_ID_TAG | first);
	sim_note(sim, "%u is given commands %u to %u: %s", member + 1, first, first + n - 1, replicator_result_name(r));
	for (uint32_t k = 0; r == 0 && k < n; k++)
		add_request(sim, member, false);
	return r;
}

static int submit_read(struct sim *sim, unsigned member)
{
	uint64_t number = sim->submitters->n + 1;
	int r = replicator_submit_read(sim->members[member].replica, REQUEST_ID_TAG | number);
	sim_note(sim, "%u is given read %" PRIu64 ": %s", member + 1, number, replicator_result_name(r));
	if (r == 0)
		add_request(sim, member, true);
	return r;
}

/* Isolates the member just after its commands have reached the leader. The isolation is so long that the member may need a snapshot to
 * catch up. */
static void cut_off(struct sim *sim, unsigned member, struct sim_random *random)
{
	uint64_t delay_us = sim->plan.delay_min_us + sim->plan.delay_spread_us + 1;
	uint64_t links = sim_fault_between(sim, (uint64_t)1 << member, ~0u, 0);
	sim_note(sim, "%u is cut off after its commands have left", member + 1);
	sim_fault_cut(sim, links, delay_us, 500000 + sim_random_below(random, 4000000));
}

int sim_fault_submit(struct sim *sim, const struct sim_fault *fault)
{
	struct sim_random random = {fault->b};
	unsigned member = sim_fault_which(sim, fault);
	if (!sim_member_listens(sim, member))
		return 0;
	const struct process *process = find_process(sim, member, &random);
	bool is_read = sim_random_below(&random, 3) == 0;
	if (process->n_open[is_read] >= OPEN_MAX)
		return 0;
	if (!is_read && process->n_open[0] == 0 && sim_random_below(&random, 30) == 0 && get_status(sim, member).role == RAFT_FOLLOWER)
		cut_off(sim, member, &random);
	sim_member_go_on(sim, member, is_read ? submit_read(sim, member) : submit_commands(sim, member, &random));
	return 1;
}

/* Checks ----------------------------------------------------------------------------------------------- */

/* Marks the request with this id as complete and returns it. Returns NULL if the id does not belong to a submitted request. */
static struct request *complete_request(struct sim *sim, unsigned member, uint64_t ticket)
{
	struct process *process = &sim->submitters->processes[member];
	uint32_t number = (uint32_t)ticket;
	if ((ticket & REQUEST_ID_TAG) != REQUEST_ID_TAG)
		return NULL;
	raft_assert(number > 0 && number <= sim->submitters->n);
	struct request *request = &sim->submitters->requests[number];
	if (request->member != member || request->life != sim->members[member].life || number <= process->last_completed[request->is_read])
		sim_fail(sim, "member %u answers submitted request %u twice, out of order, or for another process", member + 1, number);
	request->is_complete = true;
	process->last_completed[request->is_read] = number;
	process->n_open[request->is_read]--;
	return request;
}

static void check_first_copy(struct sim *sim, uint32_t number, uint64_t index)
{
	const struct sim_submitters *all = sim->submitters;
	const struct request *request = &all->requests[number];
	for (const struct request *later = request + 1; later <= all->requests + all->n; later++)
		if (!later->is_read && later->member == request->member && later->life == request->life && later->index != 0 &&
		    later->index < index)
			sim_fail(sim, "submitted command %u is applied after a later one of its process", number);
}

bool sim_submitters_applied(struct sim *sim, unsigned member, uint64_t index, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	uint32_t number = 0;
	if (size >= 8 && memcmp(data, magic, sizeof magic) == 0)
		memcpy(&number, data + sizeof magic, sizeof number);
	bool has_ticket = complete_request(sim, member, ticket) != NULL;
	if (has_ticket && (uint32_t)ticket != number)
		sim_fail(sim, "member %u applies command %u with the request id of another", member + 1, number);
	if (number == 0)
		return false;
	struct request *request = &sim->submitters->requests[number];
	if (request->index == 0)
		check_first_copy(sim, number, index);
	else if (request->index != index)
		sim_fail(sim, "submitted command %u is applied twice, as entries %" PRIu64 " and %" PRIu64, number, request->index, index);
	request->index = index;
	if (request->is_refused)
		sim_fail(sim, "submitted command %u was rejected, but is applied", number);
	if (!request->is_complete && request->member == member && request->life == sim->members[member].life)
		sim_fail(sim, "member %u applies its submitted command %u without its request id", member + 1, number);
	sim->counts.submitted_elsewhere += has_ticket && get_status(sim, member).role != RAFT_LEADER;
	return has_ticket;
}

static void check_in_snapshot(struct sim *sim, const struct request *request, uint32_t number)
{
	struct replicator_status status = get_status(sim, request->member);
	if (request->is_read || status.installed == request->installed || request->index == 0 || request->index > status.applied)
		sim_fail(sim, "submitted request %u is reported as applied, but is in no snapshot of member %u", number,
			 request->member + 1);
	sim->counts.submitted_in_snapshot++;
}

bool sim_submitters_dropped(struct sim *sim, unsigned member, uint64_t ticket, int why)
{
	struct request *request = complete_request(sim, member, ticket);
	if (request == NULL)
		return false;
	uint64_t timeout_us = sim->submitters->processes[member].timeout_us;
	bool is_late = timeout_us != 0 && sim_clock_us(sim, member) >= request->submitted_us + timeout_us;
	bool is_hidden = why == REPLICATOR_E_UNKNOWN && get_status(sim, member).installed > request->installed &&
			 sim->submitters->n_processes >= SNAPSHOT_RUNS_MAX;
	sim_note(sim, "%u drops request %u: %s", member + 1, (uint32_t)ticket, replicator_result_name(why));
	if (why == REPLICATOR_E_APPLIED) {
		check_in_snapshot(sim, request, (uint32_t)ticket);
		return true;
	}
	if (!is_late && !is_hidden)
		sim_fail(sim, "member %u gives up submitted request %u without a reason", member + 1, (uint32_t)ticket);
	request->is_refused = why != REPLICATOR_E_UNKNOWN;
	if (request->is_refused && !request->is_read && request->index != 0)
		sim_fail(sim, "submitted command %u was applied, but is rejected", (uint32_t)ticket);
	sim->counts.submitted_unknown += !request->is_refused;
	return true;
}

bool sim_submitters_readable(struct sim *sim, unsigned member, uint64_t ticket)
{
	const struct request *request = complete_request(sim, member, ticket);
	if (request != NULL && get_status(sim, member).applied < request->index)
		sim_fail(sim, "member %u answers a submitted read before entry %" PRIu64 ", which was committed by then", member + 1,
			 request->index);
	return request != NULL;
}

static bool is_submitted_entry(const struct sim_submitters *all, uint64_t index)
{
	for (uint64_t number = 1; number <= all->n; number++)
		if (!all->requests[number].is_read && all->requests[number].index == index)
			return true;
	return false;
}

size_t sim_submitters_check_runs(struct sim *sim, uint64_t index, const uint8_t *meta, size_t len)
{
	struct snapshot_runs runs;
	struct raft_config config;
	uint64_t time_ms;
	if (!snapshot_meta_decode_with_runs(meta, len, &time_ms, &runs, &config) || runs.n == 0)
		return 0;
	for (uint32_t k = 0; k < runs.n; k++)
		if (runs.at[k].index > index || !is_submitted_entry(sim->submitters, runs.at[k].index))
			sim_fail(sim, "the snapshot of entry %" PRIu64 " names a submitted command that is not in it", index);
	return 2 + runs.n * sizeof *runs.at;
}

void sim_submitters_check_calm(struct sim *sim)
{
	for (unsigned k = 0; k < sim_members(sim); k++) {
		const struct process *process = &sim->submitters->processes[k];
		if (!sim->members[k].up || process->life != sim->members[k].life)
			continue;
		if (process->n_open[0] + process->n_open[1] > 0 && (sim_member_belongs(sim, k) || process->timeout_us != 0))
			sim_fail(sim, "liveness: member %u has %u submitted commands and %u reads without an answer", k + 1,
				 process->n_open[0], process->n_open[1]);
	}
}
