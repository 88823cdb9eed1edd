/* Keys that are due, and a cluster's time that is wrong: the leader proposes to remove them, and to step it. expiry.c says when. */
#include "daemon/server.h"

#include "kv/protocol/admin.h"

#include <stdlib.h>

/* The cluster's time may gain a thousandth on the timer: 10 ms in this time. */
#define WAIT_MAX_MS 10000u

/* Without a step, the command removes keys. */
static int propose(struct server *server, const struct server_proposal *proposal, struct kv_time_step step)
{
	uint8_t bytes[EXPIRY_COMMAND_SIZE];
	struct replicator_command command = {bytes, sizeof bytes};
	uint64_t ticket = server->first_proposal_ticket + server->proposals.count;
	expiry_encode(step.moves_deadlines ? step.step_ms : 0, bytes);
	if (pending_push(&server->proposals, proposal) != 0)
		return REPLICATOR_E_BUSY; /* no memory */
	int r = step.step_ms != 0 ? replicator_step_time(server->replicator, step.step_ms, &command, ticket)
				  : replicator_propose(server->replicator, &command, 1, ticket);
	if (r != 0)
		server->proposals.count--;
	return r;
}

static void propose_own(struct server *server, int64_t step_ms, uint64_t time_ms)
{
	int r = propose(server, &(struct server_proposal){.client = NULL},
			(struct kv_time_step){.step_ms = step_ms, .moves_deadlines = true});
	expiry_proposed(&server->expiry, r, time_ms);
}

static void arm_expiry(struct server *server, uint64_t due_ms, uint64_t time_ms)
{
	uint64_t wait_ms = due_ms - time_ms < WAIT_MAX_MS ? due_ms - time_ms : WAIT_MAX_MS;
	struct timeval wait = {.tv_sec = (time_t)(wait_ms / 1000u), .tv_usec = (suseconds_t)(wait_ms % 1000u * 1000u)};
	(void)event_add(server->expiry_event, &wait); /* an event that was added once can be added again */
	server->expiry_armed_ms = due_ms;
	server->expiry_armed_steps = server->status.time_steps;
}

bool server_tend_deadlines(struct server *server)
{
	int64_t step_ms = expiry_step_ms(&server->expiry, &server->status, server->store);
	if (step_ms != 0) {
		propose_own(server, step_ms, replicator_time_ms(server->replicator));
		return true;
	}
	uint64_t due_ms = expiry_due_ms(&server->expiry, &server->status, server->store);
	if (due_ms == EXPIRY_NEVER ||
	    (due_ms == server->expiry_armed_ms && server->status.time_steps == server->expiry_armed_steps))
		return false;
	uint64_t time_ms = replicator_time_ms(server->replicator);
	bool proposed = false;
	while (due_ms <= time_ms) {
		propose_own(server, 0, time_ms);
		proposed = true;
		due_ms = expiry_due_ms(&server->expiry, &server->status, server->store);
	}
	if (due_ms != EXPIRY_NEVER)
		arm_expiry(server, due_ms, time_ms);
	return proposed;
}

/* Operators -------------------------------------------------------------------------------------------- */

/* NULL: the leader may step the time. A request that is repeated finds no difference any more, so it steps once. */
static const char *step_refusal(const struct replicator_status *status, const struct kv_time_step *step)
{
	int64_t ahead_ms = status->majority_ahead_ms;
	if (status->level < RAFT_LEVEL_MAJORITY_TIME)
		return "the cluster is below feature level 5";
	if (!status->majority_heard || status->time_provisional)
		return "the leader has not heard the clocks of a majority; start the other members";
	if (llabs(ahead_ms) <= KV_TIME_TOLERANCE_MS || step->step_ms < ahead_ms - KV_TIME_TOLERANCE_MS ||
	    step->step_ms > ahead_ms + KV_TIME_TOLERANCE_MS)
		return "the difference has changed meanwhile; see 'raftctl time'";
	if (ahead_ms < 0 && !step->moves_deadlines)
		return "the cluster's time is ahead, so no time has passed unnoticed";
	return NULL;
}

void server_take_time_step(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	struct replicator_status status; /* not the server's: an earlier request of this turn may have stepped */
	struct kv_time_step step;
	if (!kv_time_step_decode(item->body, item->size, &step)) {
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
		return;
	}
	replicator_get_status(server->replicator, &status, sizeof status);
	const char *refusal = status.role == RAFT_LEADER ? step_refusal(&status, &step) : NULL;
	if (refusal != NULL) {
		server_refuse(server, client, item->id, refusal);
		return;
	}
	step.step_ms = status.majority_ahead_ms;
	int r = status.role == RAFT_LEADER
			? propose(server, &(struct server_proposal){.client = client, .id = item->id}, step)
			: REPLICATOR_E_NOT_LEADER;
	if (r == 0)
		clients_hold(client);
	else
		server_answer_result(server, client, item->id, r, false);
}

/* Below feature level 5 nobody asks a majority, so a host's clock is compared with the cluster's time. */
uint64_t server_time_alarms(const struct server *server)
{
	const struct replicator_status *status = &server->status;
	bool can_judge = status->majority_heard || status->level < RAFT_LEVEL_MAJORITY_TIME;
	if (status->time_provisional)
		return llabs(status->clock_ahead_ms) > KV_TIME_ALARM_MS ? KV_ALARM_CLUSTER_TIME : 0;
	return (llabs(status->majority_ahead_ms) > KV_TIME_ALARM_MS ? KV_ALARM_CLUSTER_TIME : 0) |
	       (can_judge && llabs(status->clock_ahead_ms - status->majority_ahead_ms) > KV_TIME_TOLERANCE_MS
			? KV_ALARM_HOST_CLOCK
			: 0);
}
