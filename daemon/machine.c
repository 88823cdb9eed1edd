/*
 * The store as the replicator's state machine: commands are applied here, and their clients answered. Its snapshots and its hash: state.c.
 */
#include "daemon/reads.h"

#include "daemon/base/assert.h"
#include "daemon/service/service.h"

#include <string.h>

static struct server_proposal take_proposal(struct server *server, uint64_t ticket)
{
	struct server_proposal *front = pending_front(&server->proposals);
	raft_assert(front != NULL && ticket == server->first_proposal_ticket);
	struct server_proposal proposal = *front;
	if (proposal.client != NULL)
		proposal.client->returning -= proposal.returning;
	pending_pop(&server->proposals);
	server->first_proposal_ticket++;
	return proposal;
}

/* Whatever the entry at index is, the state before the first command at or behind a mark is the same everywhere. */
static void note_mark(struct server *server, uint64_t index)
{
	uint64_t mark = index / KV_MARK_ENTRIES * KV_MARK_ENTRIES;
	struct kv_stats stats;
	if (mark == server->mark_passed)
		return;
	server->mark_passed = mark;
	kv_store_stats(server->store, &stats);
	if (stats.applied >= mark)
		return; /* it was passed before this member was started */
	server->mark_index = mark;
	server->mark_hash = kv_store_hash(server->store);
}

static bool machine_turn_over(void *arg)
{
	const struct server *server = arg;
	return kv_store_effort(server->store) - server->effort_before >= SERVER_WORK_SHARE;
}

static void finish_expiry(struct server *server)
{
	expiry_finished(&server->expiry, server->proposals.count >= server->expiry.under_way);
}

static void machine_apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size,
			  uint64_t ticket)
{
	struct server *server = arg;
	note_mark(server, index);
	struct kv_reply reply = kv_store_apply(server->store, index, time_ms, data, size);
	if (ticket == 0)
		return;
	struct server_proposal proposal = take_proposal(server, ticket);
	timing_end(&server->counters.write_timing, ticket, true);
	if (proposal.client == NULL) {
		finish_expiry(server);
		return;
	}
	server->counters.proposals[KV_ANSWER_OK]++;
	struct kv_answer_body answer = {.answer = KV_ANSWER_OK,
					.status = reply.status,
					.number = reply.revision,
					.term = server->clients.term,
					.data = reply.results,
					.size = reply.results_size};
	clients_answer(&server->clients, proposal.client, proposal.id, &answer, true);
}

static void machine_ahead(void *arg, const struct replicator_command *commands, uint32_t n)
{
	const struct server *server = arg;
	struct kv_expected expected[REPLICATOR_AHEAD_MAX];
	_Static_assert(REPLICATOR_AHEAD_MAX <= KV_EXPECTED_MAX, "the store takes them all");
	for (uint32_t k = 0; k < n; k++)
		expected[k] = (struct kv_expected){commands[k].data, commands[k].size};
	kv_store_expect(server->store, expected, n);
}

static void machine_dropped(void *arg, uint64_t ticket, int why)
{
	struct server *server = arg;
	struct server_proposal proposal = take_proposal(server, ticket);
	timing_end(&server->counters.write_timing, ticket, false);
	if (proposal.client == NULL) {
		finish_expiry(server);
		return;
	}
	server->counters.proposals[server_answer_from(why)]++;
	server_answer_result(server, proposal.client, proposal.id, why, true);
}

static void machine_log(void *arg, const struct replicator_event *event)
{
	struct service_fields fields = {.term = event->term,
					.role = raft_role_name(event->role),
					.leader = event->leader,
					.index = event->index,
					.peer = event->peer};
	(void)arg;
	if (strcmp(event->name, "slow-turn") == 0)
		return; /* advice for programmers: the store bounds the work of a turn */
	if (event->lasts)
		service_log_lasting(event->level, event->name, &fields, "%s", event->text);
	else
		service_log_fields(event->level, event->name, &fields, "%s", event->text);
}

const struct replicator_machine server_machine = {
	.size = sizeof(struct replicator_machine),
	.apply = machine_apply,
	.dropped = machine_dropped,
	.readable = server_readable,
	.unreadable = server_unreadable,
	.log = machine_log,
	.snapshot_take = server_snapshot_take,
	.snapshot_read = server_snapshot_read,
	.snapshot_free = server_snapshot_free,
	.restore_begin = server_restore_begin,
	.restore_feed = server_restore_feed,
	.restore_end = server_restore_end,
	.state_hash = server_state_hash,
	.starting = server_machine_starting,
	.turn_over = machine_turn_over,
	.ahead = machine_ahead,
};
