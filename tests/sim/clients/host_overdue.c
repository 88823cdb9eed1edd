#include "tests/sim/clients/host_overdue.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "kv/format/operation_numbers.h"
#include "tests/sim/checks/check.h"
#include "tests/sim/members/cluster_internal.h"

#include <inttypes.h>
#include <stdlib.h>

#define RETRY_US 5000u
#define WAIT_LIMIT_US 600000u /* No read may wait for a removal that has been in flight for this long. */

/* Fails the run if the member's store has the key with an expiry time up to `time_ms`. */
static void check_key(struct sim *sim, unsigned member, uint64_t time_ms, const uint8_t *key, size_t key_size)
{
	uint8_t bytes[KV_STEP_HEADER_SIZE + KV_KEY_SIZE_MAX];
	const struct kv_step get = {.operation = KV_STEP_GET, .key = key, .key_size = (uint16_t)key_size};
	struct kv_results results;
	struct kv_result result;
	kv_step_encode(&get, bytes);
	const struct kv_reply reply = kv_store_read(sim->members[member].store, time_ms, bytes, kv_step_size(&get));
	bool is_valid = kv_results_decode(reply.results, reply.results_size, &results) && kv_results_next(&results, &result);
	raft_assert(is_valid);
	if (result.number != 0 && (uint64_t)result.number <= time_ms)
		sim_fail(sim, "member %u serves a linearizable read of a key that has expired %" PRIu64 " ms ago", member + 1,
			 time_ms - (uint64_t)result.number);
}

/* A read must not see a key that had expired at the read's own time, or else at its arrival. If the member does not know the cluster time,
 * its wall clock counts. */
static void check_served(struct sim *sim, unsigned member, const struct replicator_status *status, const struct host_item *read)
{
	struct kv_steps steps = {.cursor = read->bytes + KV_GET_BODY_SIZE(0), .size = read->size - KV_GET_BODY_SIZE(0)};
	bool has_no_time = read->arrival_ms == 0 && status->time_ms == 0;
	uint64_t time_ms = has_no_time ? sim_clock_wall_ms(sim, member) : read->arrival_ms;
	struct kv_step step;
	if (read->type == KV_REQUEST_GET)
		check_key(sim, member, time_ms, steps.cursor, steps.size);
	while (read->type == KV_REQUEST_READ && kv_steps_next(&steps, &step))
		if (step.operation != KV_STEP_KEYS)
			check_key(sim, member, time_ms, step.key, step.key_size);
}

enum host_read_verdict host_overdue_decide(struct host *host, unsigned member, struct host_item *read, struct kv_answer_body *ret_rejection)
{
	struct sim *sim = host->sim;
	struct sim_member *server = &sim->members[member];
	struct replicator_status status;
	if ((read->type != KV_REQUEST_GET && read->type != KV_REQUEST_READ) || (read->flags & KV_GET_STALE) != 0)
		return HOST_READ_SERVE;
	if (server->overdue == NULL)
		server->overdue = calloc(1, sizeof *server->overdue);
	raft_assert(server->overdue != NULL);
	replicator_get_status(server->replica, &status, sizeof status);
	/* A step back of the cluster time also moves the expiry times. */
	if (status.time_ms != 0)
		read->arrival_ms = read->arrival_ms != 0 ? min_u64(read->arrival_ms, status.time_ms) : status.time_ms;
	bool asks_for_time = (read->flags & KV_GET_TIMED) != 0 && read->time_ms == 0;
	read->time_ms = overdue_time_ms(server->overdue, &status, read->time_ms);
	if (!overdue_collect(server->overdue, server->store, read->time_ms, read->type, read->bytes + KV_GET_BODY_SIZE(0),
			     read->size - KV_GET_BODY_SIZE(0))) {
		check_served(sim, member, &status, read);
		return HOST_READ_SERVE;
	}
	sim->counts.overdue_reads++;
	uint64_t now_us = sim_clock_us(sim, member);
	bool lacks_memory = host_draw_fault(host, 20);
	if (asks_for_time || lacks_memory || !overdue_may_wait(server->overdue, &status, now_us)) {
		*ret_rejection = overdue_rejection(server->overdue, &status, now_us, sim->hosts->page);
		return HOST_READ_REJECT;
	}
	if (server->overdue->is_in_flight && now_us - server->overdue->since_us > WAIT_LIMIT_US)
		sim_miss(sim, "member %u lets a read occupy its bridge's window, although no removal commits", member + 1);
	host_wake(host, sim->now_us + RETRY_US);
	return HOST_READ_WAIT;
}

struct host_moment host_overdue_moment(const struct sim *sim)
{
	struct host_moment moment = {.epoch = sim->counts.elections + sim->counts.time_steps};
	struct replicator_status status;
	uint64_t term = 0;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		if (!sim->members[k].up || sim->checks->members[k].retired)
			continue;
		replicator_get_status(sim->members[k].replica, &status, sizeof status);
		if (status.role != RAFT_LEADER || status.term < term)
			continue;
		term = status.term;
		moment.time_ms = status.time_ms;
	}
	return moment;
}

void host_overdue_check_expiry(struct sim *sim, struct host_moment sent, int64_t expiry_ms)
{
	if (expiry_ms > 0 && (uint64_t)expiry_ms <= sent.time_ms && host_overdue_moment(sim).epoch == sent.epoch)
		sim_fail(sim, "a program sees a key that had expired %" PRIu64 " ms before its request",
			 sent.time_ms - (uint64_t)expiry_ms);
}

void host_overdue_remove(struct host *host, unsigned member)
{
	struct sim *sim = host->sim;
	struct overdue *overdue = sim->members[member].overdue;
	if (overdue == NULL || !overdue_is_due(overdue))
		return;
	uint8_t *bytes = malloc(KV_COMMAND_HEADER_SIZE + overdue->keys_size);
	raft_assert(bytes != NULL);
	const struct replicator_command command = overdue_encode(overdue, bytes);
	int r = sim_member_propose(sim, member, &command, 1, sim_ticket_removal());
	free(bytes);
	overdue_proposed(overdue, r, sim_clock_us(sim, member));
	if (r == 0)
		sim_check_write_taken(sim, member);
	sim_member_go_on(sim, member, r);
}
