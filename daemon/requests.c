/*
 * What clients ask: frames of requests in, proposals and reads to the replicator. Commands are answered in machine.c, reads in reads.c.
 * What this must not know: the loop, the disk, elections.
 */
#include "daemon/base/clock.h"
#include "daemon/reads.h"

#include "daemon/metrics/process.h"
#include "daemon/service/service.h"
#include "kv/protocol/access.h"
#include "kv/store/transaction.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SMALL_ANSWER_WORK 32u /* status, membership and the like */

void server_answer_result(struct server *server, struct client *client, uint64_t id, int result, bool held)
{
	uint64_t number = result == REPLICATOR_E_NOT_LEADER ? server->status.leader : 0;
	clients_answer_plain(&server->clients, client, id, server_answer_from(result), number, held);
}

/* What one frame asks for that is handed on as a whole. */
struct frame_work {
	struct client *client;
	bool leads;
	struct admission_limit store_limit;
	uint64_t now_us;
	bool out_of_order; /* a command of a session was refused: its next ones would be out of order, and come again */
	uint64_t returning; /* as in struct client */
	uint32_t n_commands;
	uint64_t answered_work; /* of the requests that were answered at once */
	struct read_counts reads[READ_KINDS];
};

static int reserve_commands(struct server *server, uint32_t n)
{
	if (n <= server->commands_capacity)
		return 0;
	struct replicator_command *commands = realloc(server->commands, n * sizeof *commands);
	if (commands == NULL)
		return -ENOMEM;
	server->commands = commands;
	struct server_proposal *proposals = realloc(server->command_proposals, n * sizeof *proposals);
	if (proposals == NULL)
		return -ENOMEM;
	server->command_proposals = proposals;
	server->commands_capacity = n;
	return 0;
}

static void refuse_command(struct server *server, struct frame_work *work, uint64_t id,
			   const struct kv_command *command, enum kv_answer answer, uint64_t number)
{
	work->out_of_order |= command->session != 0;
	clients_answer_plain(&server->clients, work->client, id, answer, number, false);
}

/* The client reads its answers slowly, or has asked for so much that the rest must wait. One is always taken. */
static bool returns_too_much(const struct frame_work *work, uint64_t returning)
{
	const struct client *client = work->client;
	uint64_t before = client->returning + work->returning;
	if (client->blocked)
		return returning > SERVER_RETURNING_SMALL;
	return returning > 0 && before > 0 && before + returning > SERVER_RETURNING_MAX;
}

/* A look at the store costs as much as the rest of a small read. So it is taken for a few, and for all when some are large. */
static uint64_t expect_size(struct server *server, struct client *client, const struct kv_command *command)
{
	if (client->looks > 0)
		client->looks--;
	else if (++client->unseen < SERVER_UNSEEN_MAX)
		return 0;
	client->unseen = 0;
	uint64_t size = kv_store_answer_size(server->store, command) +
			kv_store_rewritten_size(server->store, command) / SERVER_REWRITTEN_PER_RETURNED;
	if (size > SERVER_RETURNING_SMALL)
		client->looks = SERVER_LOOKS;
	return size;
}

static void refuse_quota(struct server *server, struct frame_work *work, uint64_t id, const struct kv_command *command,
			 const char *application)
{
	const struct kv_answer_body answer = {.answer = KV_ANSWER_DISK_FULL,
					      .number = KV_FULL_STORE,
					      .term = server->status.term,
					      .data = (const uint8_t *)application,
					      .size = (uint32_t)strlen(application)};
	work->out_of_order |= command->session != 0;
	clients_answer(&server->clients, work->client, id, &answer, false);
}

static bool has_time_to_live(const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	while (command->operation == KV_TRANSACTION && kv_steps_next(&steps, &step))
		if (step.deadline == KV_DEADLINE_AFTER || step.deadline == KV_DEADLINE_LATER)
			return true;
	return false;
}

/* A provisional time is behind by an unknown amount. A time to live that counts from it would end with the step that follows. */
static void refuse_time_to_live(struct server *server, struct frame_work *work, uint64_t id,
				const struct kv_command *command)
{
	const struct kv_answer_body answer = {.answer = KV_ANSWER_DISK_FULL,
					      .status = KV_FULL_NO_TIME,
					      .number = KV_FULL_STORE,
					      .term = server->status.term};
	work->out_of_order |= command->session != 0;
	clients_answer(&server->clients, work->client, id, &answer, false);
}

/* Only a leader refuses: a follower says who leads. True: the command was answered. */
static bool refuse_as_leader(struct server *server, struct frame_work *work, uint64_t id,
			     const struct kv_command *command, uint64_t returning)
{
	bool waits = (returning > 0 && returns_too_much(work, returning)) || (work->out_of_order && command->session != 0);
	const char *application = NULL;
	if (server->status.time_provisional && has_time_to_live(command)) {
		refuse_time_to_live(server, work, id, command);
		return true;
	}
	enum admission_verdict verdict =
		applications_judge(&server->applications, server->store, command, waits, work->now_us, &application);
	if (verdict == ADMISSION_FULL) {
		refuse_quota(server, work, id, command, application);
		return true;
	}
	if (verdict == ADMISSION_ACCEPT)
		verdict = admission_judge(&server->admission, &work->store_limit, server->store, command, work->now_us);
	else if (admission_is_too_large(&work->store_limit, server->store, command))
		verdict = ADMISSION_FULL; /* or the client would need a round for each write of its pipeline */
	if (verdict == ADMISSION_FULL) {
		server->counters.refused_growth++;
		refuse_command(server, work, id, command, KV_ANSWER_DISK_FULL, KV_FULL_STORE);
	} else if (verdict == ADMISSION_WAIT) {
		server->counters.proposals[KV_ANSWER_BUSY]++;
		refuse_command(server, work, id, command, KV_ANSWER_BUSY, 0);
	}
	return verdict != ADMISSION_ACCEPT;
}

static void take_command(struct server *server, struct frame_work *work, const struct kv_frame_item *item)
{
	struct kv_command command;
	/* A command that older members cannot decode must not reach the log before they are gone. */
	if (kv_command_decode(item->body, item->size, &command) != KV_DECODE_OK || command.operation == KV_EXPIRE ||
	    command.operation == KV_MOVE_DEADLINES || server->status.level < kv_command_level(&command)) {
		clients_answer_plain(&server->clients, work->client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
		return;
	}
	uint64_t returning = 0;
	if (work->leads && command.operation == KV_TRANSACTION)
		returning = expect_size(server, work->client, &command);
	if (work->leads && refuse_as_leader(server, work, item->id, &command, returning))
		return;
	server->commands[work->n_commands] = (struct replicator_command){item->body, item->size};
	server->command_proposals[work->n_commands] =
		(struct server_proposal){.client = work->client, .id = item->id, .returning = (uint32_t)returning};
	work->n_commands++;
	work->returning += returning;
}

static void take_transfer(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	uint64_t target;
	int r = REPLICATOR_E_TARGET;
	if (kv_transfer_decode(item->body, item->size, &target))
		r = replicator_transfer(server->replicator, target);
	server_answer_result(server, client, item->id, r, false);
}

static void take_leader(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	bool leads = server->status.role == RAFT_LEADER && !server->status.former;
	const struct kv_answer_body answer = {.answer = leads ? KV_ANSWER_OK : KV_ANSWER_NOT_LEADER,
					      .status = KV_LEADER_ORDERS_READS,
					      .number = server->status.leader,
					      .term = server->clients.term};
	clients_answer(&server->clients, client, item->id, &answer, false);
}

/* The answers that may be long. */
static void take_page(struct server *server, struct frame_work *work, const struct kv_frame_item *item)
{
	if (item->type == KV_REQUEST_STATUS)
		server_answer_status(server, work->client, item->id);
	else if (item->type == KV_REQUEST_USAGE || item->type == KV_REQUEST_APPLICATIONS)
		server_answer_applications(server, work->client, item);
	else if (item->type == KV_REQUEST_KEYS)
		server_answer_keys(server, work->client, item);
	else if (item->type == KV_REQUEST_DUMP)
		server_answer_dump(server, work->client, item);
	else if (item->type == KV_REQUEST_BACKUP)
		server_answer_backup(server, work->client, item);
	else
		server_answer_log(server, work->client, item);
}

/* Bridges ask now and then; one that does not reach the leader asks all others, again and again. */
static void note_caller(struct server *server, const struct client *client, bool asks_leader)
{
	uint64_t now = clock_us(CLOCK_MONOTONIC);
	if (server->status.leader == 0 || server->status.leader != server->callers_leader)
		callers_forget_questions(&server->callers);
	server->callers_leader = server->status.leader;
	callers_note(&server->callers, client->connection, asks_leader, now);
	replicator_set_clients(server->replicator, callers_count(&server->callers, now),
			       callers_count_lost(&server->callers, now));
}

/* The price of a request that is answered while its frame is taken. 0: it is queued, and paid for when it is carried out. */
static uint64_t price_at_once(const struct kv_frame_item *item)
{
	switch (item->type) {
	case KV_REQUEST_COMMAND:
	case KV_REQUEST_GET:
	case KV_REQUEST_READ:
	case KV_REQUEST_RANGE:
		return 0;
	case KV_REQUEST_WATCH:
		return kv_watch_waits(item->body, item->size) ? SMALL_ANSWER_WORK : 0;
	case KV_REQUEST_LEADER:
		return 1;
	case KV_REQUEST_DUMP:
	case KV_REQUEST_LOG:
	case KV_REQUEST_BACKUP:
	case KV_REQUEST_RELOAD:
	case KV_REQUEST_KEYS:
	case KV_REQUEST_CHANGE_KEYS:
		return SERVER_WORK_SHARE; /* a page of a mebibyte, a list of access keys, or files to read */
	default:
		return SMALL_ANSWER_WORK;
	}
}

/* A frame cannot be left half taken. So its requests beyond one share of work are refused. */
static bool pay(struct server *server, struct frame_work *work, const struct kv_frame_item *item)
{
	uint64_t price = price_at_once(item);
	if (price > 0 && work->answered_work >= SERVER_WORK_SHARE) {
		clients_answer_plain(&server->clients, work->client, item->id, KV_ANSWER_BUSY, 0, false);
		return false;
	}
	work->answered_work += price;
	server->work += price;
	return true;
}

static void take_item(struct server *server, struct frame_work *work, const struct kv_frame_item *item)
{
	if (server->caller != KV_CALLER_ANYBODY && !server_may_ask(server, work->client, item))
		return;
	if (!pay(server, work, item))
		return;
	if (item->type == KV_REQUEST_LEADER || item->type == KV_REQUEST_MEMBERS)
		note_caller(server, work->client, item->type == KV_REQUEST_LEADER);
	switch (item->type) {
	case KV_REQUEST_COMMAND:
		take_command(server, work, item);
		break;
	case KV_REQUEST_GET:
	case KV_REQUEST_READ:
	case KV_REQUEST_RANGE:
		server_take_read(server, work->client, item, work->reads);
		break;
	case KV_REQUEST_WATCH:
		if (!server_take_wait(server, work->client, item))
			server_take_read(server, work->client, item, work->reads);
		break;
	case KV_REQUEST_STATUS:
	case KV_REQUEST_DUMP:
	case KV_REQUEST_LOG:
	case KV_REQUEST_BACKUP:
	case KV_REQUEST_KEYS:
	case KV_REQUEST_USAGE:
	case KV_REQUEST_APPLICATIONS:
		take_page(server, work, item);
		break;
	case KV_REQUEST_CHANGE_KEYS:
		server_change_keys(server, work->client, item);
		break;
	case KV_REQUEST_TRANSFER:
		take_transfer(server, work->client, item);
		break;
	case KV_REQUEST_LEADER:
		take_leader(server, work->client, item);
		break;
	default:
		if (!server_take_admin(server, work->client, item))
			clients_answer_plain(&server->clients, work->client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
	}
}

static int queue_proposals(struct server *server, const struct server_proposal *proposals, uint32_t n)
{
	for (uint32_t k = 0; k < n; k++) {
		int r = pending_push(&server->proposals, &proposals[k]);
		if (r < 0) {
			server->proposals.count -= k;
			return REPLICATOR_E_BUSY; /* no memory for more that wait */
		}
	}
	return 0;
}

static int propose_some(struct server *server, uint32_t first, uint32_t n)
{
	uint64_t ticket = server->first_proposal_ticket + server->proposals.count;
	if (server->proposals.count + n > SERVER_WAITING_MAX)
		return REPLICATOR_E_BUSY;
	int r = queue_proposals(server, server->command_proposals + first, n);
	if (r != 0)
		return r;
	r = replicator_propose(server->replicator, server->commands + first, n, ticket);
	if (r != 0)
		server->proposals.count -= n;
	else
		timing_begin(&server->counters.write_timing, ticket);
	return r;
}

/* In order and in steps that the replicator takes whole; after one that is refused, so is the rest. */
static void propose_commands(struct server *server, const struct frame_work *work)
{
	int r = 0;
	for (uint32_t first = 0; first < work->n_commands;) {
		uint32_t left = work->n_commands - first;
		uint32_t n = left < SERVER_PROPOSALS_MAX ? left : SERVER_PROPOSALS_MAX;
		if (r == 0)
			r = propose_some(server, first, n);
		if (r != 0)
			server->counters.proposals[server_answer_from(r)] += n;
		for (uint32_t k = first; k < first + n; k++) {
			const struct server_proposal *proposal = &server->command_proposals[k];
			if (r != 0) {
				server_answer_result(server, work->client, proposal->id, r, false);
				continue;
			}
			clients_hold(work->client);
			work->client->returning += proposal->returning;
		}
		first += n;
	}
}

void server_take_frame(struct server *server, uint64_t from, const uint8_t *frame, size_t len)
{
	struct kv_frame_reader reader;
	struct kv_frame_item item;
	int r = kv_frame_read(frame, len, KV_FRAME_REQUESTS, server->status.cluster, &reader);
	if (r != KV_FRAME_OK) {
		server->bad_frames++;
		service_log_lasting(4, "bad-request-frame", NULL, "ignored a request of %zu bytes from a client: %s",
				    len, kv_frame_result_name(r));
		return;
	}
	server->counters.frames++;
	server->counters.frame_bytes += len;
	bool leads = server->status.role == RAFT_LEADER;
	struct frame_work work = {.client = clients_find(&server->clients, from),
				  .leads = leads,
				  .store_limit = admission_store_limit(server->store, server->store_max),
				  .now_us = clock_us(CLOCK_MONOTONIC)};
	if (work.client == NULL || reserve_commands(server, reader.left) < 0)
		return; /* too many wait, or no memory: the client's deadline tells it */
	struct kv_frame_reader second = reader;
	while (kv_frame_next(&reader, &item))
		take_item(server, &work, &item);
	if (work.n_commands > 0)
		propose_commands(server, &work);
	for (enum read_kind kind = 0; kind < READ_KINDS; kind++)
		server_start_reads(server, work.client, &work.reads[kind], second, kind);
}

void server_requests_fini(struct server *server)
{
	struct pending_queue *queues[] = {&server->read_batches, &server->ordered_batches, &server->ready_batches};
	for (unsigned k = 0; k < 3; k++) {
		struct server_read_batch *batch;
		while ((batch = pending_front(queues[k])) != NULL) {
			server_free_batch(server, batch);
			pending_pop(queues[k]);
		}
		pending_free(queues[k]);
	}
	pending_free(&server->proposals);
	applications_fini(&server->applications);
	changes_end_waits(&server->waits, NULL, NULL);
	free(server->page);
	free(server->commands);
	free(server->command_proposals);
}
