/* Queues and answers one client's request for a lock. */
#include "kv/client/engine/locks/holds_internal.h"

#include "common/base/bytes.h"

struct hold *hold_new(struct held_key *key, const struct request *request)
{
	struct hold *hold = memory_zero(1, sizeof *hold + request->value_size);
	if (hold == NULL)
		return NULL;
	LIST_INSERT_HEAD(&request->stream->holds, hold, owned);
	hold->owner = request->stream;
	hold->key = key;
	hold->ttl_ms = request->ttl_ms;
	hold->value_size = request->value_size;
	put_bytes(hold->value, request->bytes + request->key_size, request->value_size);
	key->holds->bytes += request->value_size;
	key->holds->stats.waiting++;
	if (request->operation == KV_DELETE) {
		hold->state = HOLD_INQUIRING;
		TAILQ_INSERT_TAIL(&key->inquiring, hold, waiting);
		return hold;
	}
	hold->state = request->expected > 0 ? HOLD_WAITING : HOLD_TRYING;
	if (key->holder != NULL && key->holder->owner == hold->owner)
		TAILQ_INSERT_HEAD(&key->waiting, hold, waiting);
	else
		TAILQ_INSERT_TAIL(&key->waiting, hold, waiting);
	return hold;
}

/* Removes the hold from the queue or field of its key that corresponds to its state. */
static void detach(struct hold *hold)
{
	struct held_key *key = hold->key;
	struct holds_stats *stats = &key->holds->stats;
	deadline_clear(&hold->deadline);
	switch (hold->state) {
	case HOLD_WAITING:
	case HOLD_TRYING:
		TAILQ_REMOVE(&key->waiting, hold, waiting);
		if (key->acquirer == hold)
			key->acquirer = NULL;
		key->reacquire_revision = 0; /* the next waiting request may want another value */
		stats->waiting--;
		break;
	case HOLD_INQUIRING:
		TAILQ_REMOVE(&key->inquiring, hold, waiting);
		stats->waiting--;
		break;
	case HOLD_GRANTED:
		key->holder = NULL;
		key->state = KEY_FREE;
		stats->held--;
		break;
	case HOLD_RELEASING:
	case HOLD_RELEASING_AGAIN:
		key->releaser = NULL;
		break;
	}
}

void hold_free(struct hold *hold)
{
	detach(hold);
	LIST_REMOVE(hold, owned);
	hold->key->holds->bytes -= hold->value_size;
	memory_free(hold);
}

/* Answers the stream's first request, which acquires or releases a lock. Such a request stays first until it is answered or dropped. */
static void answer_stream(const struct stream *stream, enum answer_kind kind, uint64_t number, const uint8_t *value, uint32_t value_size)
{
	if (!stream_awaits_key(stream))
		return; /* no request awaits a reply, because the stream's requests were dropped when its client lost another key */
	stream->head->answer = (uint8_t)kind;
	stream->head->number = number;
	request_finish(stream->engine, stream->head, value, value_size);
}

void hold_grant(struct hold *hold, uint64_t token)
{
	struct held_key *key = hold->key;
	if (key->holder != NULL)
		hold_free(key->holder);
	detach(hold);
	hold->state = HOLD_GRANTED;
	hold->token = token;
	key->holder = hold;
	key->state = KEY_HELD;
	key->holds->stats.held++;
	answer_stream(hold->owner, ANSWER_OK, token, NULL, 0);
}

void hold_begin_release(struct hold *holder)
{
	struct held_key *key = holder->key;
	raft_assert(key->releaser == NULL);
	detach(holder);
	holder->state = HOLD_RELEASING;
	key->releaser = holder;
	key->state = KEY_ABANDONED;
}

void hold_lose(struct hold *holder, const struct line_problem *why)
{
	struct stream *stream = holder->owner;
	struct hold *again = TAILQ_FIRST(&holder->key->waiting);
	holder->key->holds->stats.lost++;
	hold_free(holder);
	if (again != NULL && again->owner == stream)
		hold_free(again); /* the holder has asked for the key again, and that request is dropped with the others */
	stream->engine->options.streams.lost(stream->owner, why);
	stream_abort(stream);
}

void hold_answer(struct hold *hold, enum answer_kind kind, uint64_t number, const uint8_t *value, uint32_t value_size)
{
	const struct stream *stream = hold->owner;
	hold_free(hold);
	answer_stream(stream, kind, number, value, value_size);
}

void hold_fail(struct hold *hold, const struct line_problem *problem)
{
	if (stream_awaits_key(hold->owner))
		hold->owner->head->problem = *problem;
	hold_answer(hold, ANSWER_PROBLEM, 0, NULL, 0);
}
