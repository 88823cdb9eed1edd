/* Puts writes and reads into the queues from which session.c and reads.c send them, and takes them out again. */
#include "kv/client/engine/internal.h"

void session_submit(struct engine *engine, struct request *request)
{
	struct session *session = &engine->session;
	if (engine->now_ms < session->muted_until_ms && request->operation == KV_TRANSACTION)
		(void)kv_steps_mute(request->bytes, request->asked_size);
	request->write.size = KV_COMMAND_HEADER_SIZE + request->key_size + request->value_size;
	request->in_session = true;
	window_push(&session->window, &request->write, request->urgent);
	if (request->own == NULL)
		timeouts_start(engine, request);
	session->n_returning += request->returns;
	engine->counters.submitted[REQUEST_WRITE]++;
}

void session_withdraw(struct engine *engine, struct request *request)
{
	deadline_clear(&request->deadline);
	request->in_session = false;
	window_remove(&engine->session.window, &request->write);
	engine->session.n_returning -= request->returns;
	engine->counters.submitted[REQUEST_WRITE]--;
}

void reads_land(struct engine *engine, struct read_queue *queue, struct request *request)
{
	if (request->id == 0)
		return;
	raft_assert(engine->reads_in_flight[request->id % READS_MAX] == request);
	engine->reads_in_flight[request->id % READS_MAX] = NULL;
	queue->n_in_flight--;
	queue->expected_bytes -= request->expected_size;
	request->id = 0;
}

void reads_submit(struct engine *engine, struct request *request)
{
	struct read_queue *queue = reads_queue_of(engine, request);
	TAILQ_INSERT_TAIL(&queue->all, request, entry);
	if (queue->cursor == NULL)
		queue->cursor = request;
	request->in_session = true;
	engine->n_reads++;
	engine->counters.submitted[request->kind]++;
	timeouts_start(engine, request);
}

void reads_withdraw(struct engine *engine, struct request *request)
{
	struct read_queue *queue = reads_queue_of(engine, request);
	reads_land(engine, queue, request);
	if (queue->cursor == request)
		queue->cursor = TAILQ_NEXT(request, entry);
	TAILQ_REMOVE(&queue->all, request, entry);
	deadline_clear(&request->deadline);
	request->in_session = false;
	engine->n_reads--;
}

void reads_restart(struct engine *engine, struct read_queue *queue, int member)
{
	queue->cursor = TAILQ_FIRST(&queue->all);
	for (struct request *request = queue->cursor; request != NULL && queue->n_in_flight > 0; request = TAILQ_NEXT(request, entry))
		if (member == MEMBERS_NONE || request->member == member)
			reads_land(engine, queue, request);
}
