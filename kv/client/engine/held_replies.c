/*
 * Holds the leader's replies to linearizable reads until witnesses.c has confirmed them. If the witnesses are late, the reads are resent
 * without a premise, and the leader uses ReadIndex.
 *
 * The replies to linearizable reads keep their order. Those to writes and to stale reads overtake them, because they should not wait for
 * distant witnesses. So rule 2 of stream.c is also checked when a reply arrives.
 */
#include "kv/client/engine/internal.h"

#define LATE_MS 5U /* The oldest held reply waits for at most two round trips to the witnesses, plus this time. */

/* A reply that waits for its confirmation is stored in engine->held.buffer as this header, followed by the reply's data. */
struct held_reply {
	uint64_t id;
	unsigned member;
	struct kv_answer_body answer;
};

static void resend(struct engine *engine, struct request *read)
{
	struct read_queue *queue = &engine->reads.linear;
	read->copies--;
	reads_clear_in_flight(engine, queue, read);
	queue->cursor = TAILQ_FIRST(&queue->all);
	engine->counters.unconfirmed_reads++;
}

void held_replies_release(struct engine *engine)
{
	struct buffer *buffer = &engine->held.buffer;
	struct held_reply reply;
	while (buffer->len > 0) {
		memcpy(&reply, buffer->bytes + buffer->at, sizeof reply);
		reply.answer.data = buffer->bytes + buffer->at + sizeof reply;
		struct request *read = reads_find_in_flight(engine, reply.member, reply.id);
		enum witnesses_verdict verdict = read != NULL ? witnesses_judge(&engine->witnesses, read) : WITNESSES_CONFIRMED;
		if (verdict == WITNESSES_PENDING)
			return;
		if (verdict == WITNESSES_ABANDONED)
			resend(engine, read);
		else
			reads_reply(engine, reply.member, reply.id, &reply.answer);
		buffer->at += (uint32_t)sizeof reply + reply.answer.size;
		buffer->len -= (uint32_t)sizeof reply + reply.answer.size;
		engine->held.since_ms = engine->now_ms;
	}
	buffer_release(engine->options.pool, buffer);
}

/* Returns false if too much is held, or if out of memory. */
static bool hold(struct engine *engine, const struct held_reply *reply)
{
	struct buffer *buffer = &engine->held.buffer;
	const size_t size = sizeof *reply + reply->answer.size;
	if (buffer->len + size > HELD_REPLIES_BYTES_MAX || !buffer_reserve(engine->options.pool, buffer, size))
		return false;
	if (buffer->len == 0)
		engine->held.since_ms = engine->now_ms;
	struct output output = {.pool = engine->options.pool, .buffer = buffer};
	output_add(&output, reply, sizeof *reply);
	output_add(&output, reply->answer.data, reply->answer.size);
	return true;
}

/* Returns true if an earlier write or stale read of the stream is unanswered, so that the read may have been executed before it. */
static bool is_early(const struct request *read)
{
	const struct stream *stream = read->stream;
	if (stream->n_writes_sent == 0 && stream->n_stale == 0)
		return false;
	for (const struct request *earlier = stream->head; earlier != read; earlier = earlier->next)
		if (!request_is_answered(earlier) && earlier->kind != REQUEST_READ)
			return true;
	return false;
}

bool held_replies_take(struct engine *engine, unsigned member, uint64_t id, const struct kv_answer_body *answer)
{
	struct request *read = reads_find_in_flight(engine, member, id);
	const bool has_result = answer->answer == KV_ANSWER_OK || answer->answer == KV_ANSWER_NOT_FOUND;
	/* A request to try again needs no confirmation, unless it has data: that is the leader's time, by which keys expire. */
	const bool asks_to_retry = !has_result && answer->answer != KV_ANSWER_BAD_REQUEST && answer->size == 0;
	if (read == NULL || read->kind != REQUEST_READ || asks_to_retry)
		return false;
	const enum witnesses_verdict verdict = witnesses_judge(&engine->witnesses, read);
	if (verdict == WITNESSES_CONFIRMED && engine->held.buffer.len == 0)
		return false;
	if (has_result && is_early(read))
		return false; /* Its stream drops the result, and resends the read in its turn. */
	if (verdict == WITNESSES_ABANDONED) {
		resend(engine, read);
	} else if (!hold(engine, &(struct held_reply){.id = id, .member = member, .answer = *answer})) {
		witnesses_suspend(&engine->witnesses);
		resend(engine, read);
	}
	return true;
}

uint64_t held_replies_due_ms(const struct engine *engine)
{
	return engine->held.buffer.len > 0 ? engine->held.since_ms + (2 * engine->witnesses.round_trip_ms) + LATE_MS : UINT64_MAX;
}

void held_replies_tick(struct engine *engine)
{
	held_replies_release(engine);
	if (engine->now_ms < held_replies_due_ms(engine))
		return;
	witnesses_give_up(engine);
	held_replies_release(engine);
}
