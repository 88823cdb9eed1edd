/* Carries reads to the members and back. A read may be sent many times; only the answer to the last attempt is used. */
#include "kv/client/engine/internal.h"

#include "kv/protocol/watch.h"

/* No further read is sent while the answers to the reads in flight are expected to total this many bytes. */
#define READS_EXPECTED_MAX ((uint64_t)64 * 1024 * 1024)
#define LACKS_DATA_MS 1000U /* stale reads avoid a member for this long after it said that it has no data yet */

_Static_assert((READS_MAX & (READS_MAX - 1)) == 0, "the low bits of an id are those of its counter");

/* Sending ---------------------------------------------------------------------------------------------- */

static bool add_read(struct engine *engine, const struct request *request, unsigned member, uint64_t id)
{
	uint32_t size = request->asked_size;
	uint8_t flags = request->follows_write && engine->members.orders_reads ? KV_GET_ORDERED : 0;
	if (request->kind == REQUEST_STALE)
		flags = KV_GET_STALE;
	if (request->type == KV_REQUEST_GET)
		size = KV_GET_BODY_SIZE(request->key_size);
	else if (request->type == KV_REQUEST_READ)
		size = KV_READ_BODY_SIZE(request->asked_size);
	uint8_t *body = members_add(engine, member, id, request->type, size);
	if (body == NULL)
		return false;
	if (request->type == KV_REQUEST_GET)
		kv_get_encode(body, flags, request->bytes, request->key_size);
	else if (request->type == KV_REQUEST_READ)
		kv_read_encode(body, flags, request->bytes, request->asked_size);
	else
		memcpy(body, request->bytes, size);
	if (request->type == KV_REQUEST_RANGE)
		body[0] |= flags; /* the first byte of an encoded range holds its flags */
	return true;
}

bool reads_add(struct engine *engine, struct read_queue *queue, unsigned member)
{
	if (engine->now_ms < queue->lane->paused_until_ms)
		return true;
	for (; queue->cursor != NULL && queue->expected_bytes < READS_EXPECTED_MAX; queue->cursor = TAILQ_NEXT(queue->cursor, entry)) {
		struct request *request = queue->cursor;
		if (request->id != 0)
			continue;
		while (engine->reads_in_flight[++engine->read_counter % READS_MAX] != NULL)
			; /* a slot is free, because there are at most READS_MAX reads */
		uint64_t id = request_id(ID_READ, engine->read_counter);
		if (!add_read(engine, request, member, id))
			return false;
		engine->reads_in_flight[id % READS_MAX] = request;
		if (queue->n_in_flight++ == 0)
			queue->lane->progress_ms = engine->now_ms;
		queue->expected_bytes += request->expected_size;
		queue->member = member;
		request->member = (uint8_t)member;
		request->id = id;
		request->copies++;
	}
	return true;
}

void reads_unsend(struct engine *engine, struct read_queue *queue, uint64_t counter)
{
	for (uint64_t k = engine->read_counter; k > counter; k--) {
		struct request *request = engine->reads_in_flight[k % READS_MAX];
		if (request == NULL || request->id != request_id(ID_READ, k))
			continue;
		reads_land(engine, queue, request);
		request->copies--;
		queue->cursor = request;
	}
}

static void check_stale_progress(struct engine *engine, struct read_queue *queue)
{
	const struct request *oldest = TAILQ_FIRST(&queue->all);
	while (oldest->id == 0)
		oldest = TAILQ_NEXT(oldest, entry);
	if (is_question(oldest))
		/* An operator's question is not resent, because its answer (a page of a backup, a snapshot) may take a long time. */
		return;
	int other = members_any(engine);
	if (lane_is_stuck(engine, queue->lane, oldest->member))
		reads_restart(engine, queue, MEMBERS_NONE);
	else if (members_is_silent(engine, oldest->member) && other != MEMBERS_NONE && !members_is_silent(engine, (unsigned)other))
		/* The reads are resent only to a member that answers, because a silent member would just queue them. */
		reads_restart(engine, queue, oldest->member);
}

void reads_turn(struct engine *engine)
{
	if (engine->reads.n_in_flight > 0 && lane_is_stuck(engine, engine->reads.lane, members_leader(engine)))
		reads_restart(engine, &engine->reads, MEMBERS_NONE);
	if (engine->stale.n_in_flight > 0 && engine->now_ms >= engine->stale.lane->progress_ms + (engine->options.silence_ms / 2))
		check_stale_progress(engine, &engine->stale);
}

/* Replies ---------------------------------------------------------------------------------------------- */

/* Returns the kind of the answer to a read, or ANSWER_NONE if the answer is malformed. */
static enum answer_kind kind_of(const struct request *request, const struct kv_answer_body *answer)
{
	struct kv_results results;
	struct kv_range_page page;
	if (is_question(request))
		return ANSWER_OK;
	if (answer->size > KV_RESULTS_SIZE_MAX)
		return ANSWER_NONE;
	if (answer->answer == KV_ANSWER_NOT_FOUND)
		return ANSWER_NOT_FOUND;
	if (request->type == KV_REQUEST_GET)
		return answer->size <= KV_VALUE_SIZE_MAX ? ANSWER_VALUE : ANSWER_NONE;
	if (request->type == KV_REQUEST_RANGE)
		return kv_range_page_decode(answer->data, answer->size, &page) ? ANSWER_PAGE : ANSWER_NONE;
	if (request->type == KV_REQUEST_WATCH)
		return kv_watch_page_decode(answer->data, answer->size, &(struct kv_watch_page){0}) ? ANSWER_PAGE : ANSWER_NONE;
	if (!kv_results_decode(answer->data, answer->size, &results))
		return ANSWER_NONE;
	return answer->status == KV_DONE ? ANSWER_RESULTS : ANSWER_CHECK_FAILED;
}

static void finish_read(struct engine *engine, struct request *request, const struct kv_answer_body *answer)
{
	const struct engine_events *events = &engine->options.events;
	const struct read_queue *queue = reads_queue_of(engine, request);
	request->answer = (uint8_t)kind_of(request, answer);
	if (request->answer == ANSWER_NONE)
		return; /* a malformed answer is ignored, and the read is sent again later */
	lane_worked(queue->lane, request == TAILQ_FIRST(&queue->all), engine->now_ms);
	reads_withdraw(engine, request);
	request->number = answer->number;
	if (request->answer == ANSWER_OK) {
		events->replied(events->arg, request->member, request->expected, answer);
		request->number = request->copies;
	}
	request_finish(engine, request, answer->data, answer->size);
}

/* Sends a refused read again: to the next leader, or after a pause. */
static void retry(struct engine *engine, struct request *request, uint8_t cause)
{
	struct read_queue *queue = reads_queue_of(engine, request);
	bool is_deposed = cause == KV_ANSWER_NOT_LEADER || cause == KV_ANSWER_LOST || cause == KV_ANSWER_UNKNOWN;
	request->cause = queue->lane->refusal = cause;
	reads_land(engine, queue, request);
	queue->cursor = TAILQ_FIRST(&queue->all);
	if (request->kind == REQUEST_STALE && cause == KV_ANSWER_NOT_READY)
		engine->members.all[request->member].lacks_data_until_ms = engine->now_ms + LACKS_DATA_MS;
	if (request->kind == REQUEST_READ && is_deposed)
		members_deny(engine, request->member);
	else if (queue->lane->paused_until_ms <= engine->now_ms) /* an earlier refusal in the same frame may have begun the pause */
		lane_pause(queue->lane, engine->now_ms);
}

void reads_reply(struct engine *engine, unsigned member, uint64_t id, const struct kv_answer_body *answer)
{
	struct request *request = engine->reads_in_flight[id % READS_MAX];
	if (request == NULL || request->id != id || request->member != member)
		return; /* the read was sent again since, or its client is gone */
	bool is_invalid = answer->answer == KV_ANSWER_BAD_REQUEST || answer->answer == KV_ANSWER_REFUSED;
	if (answer->answer != KV_ANSWER_UNKNOWN)
		request->copies--;
	if (answer->answer == KV_ANSWER_OK || answer->answer == KV_ANSWER_NOT_FOUND || (is_invalid && is_question(request))) {
		finish_read(engine, request, answer);
	} else if (is_invalid) {
		reads_withdraw(engine, request);
		request_fail(engine, request, failure_of(engine, request, KV_ANSWER_BAD_REQUEST));
	} else {
		retry(engine, request, answer->answer);
	}
}
