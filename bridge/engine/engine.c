/* See engine.h: the parts of the engine, and the order in which they have their turn. */
#include "bridge/engine/internal.h"

#include "bridge/base/memory.h"

#include <errno.h>
#include <string.h>

static void on_answered(void *arg, struct request *request, const uint8_t *data, uint32_t size)
{
	if (request->own != NULL)
		stream_holds_written(arg, request, data, size);
	else if (request->stream != NULL)
		stream_take_answer(request, data, size);
}

static void on_replaced(void *arg)
{
	const struct engine *engine = arg;
	if (engine->holds != NULL)
		holds_forget(engine->holds, engine->now_ms);
}

int engine_new(const struct engine_options *options, struct engine **ret_engine)
{
	struct engine *engine = memory_zero(1, sizeof *engine);
	if (engine == NULL)
		return -ENOMEM;
	engine->options = *options;
	engine->estimate = KV_VALUE_SIZE_MAX;
	TAILQ_INIT(&engine->resumed);
	TAILQ_INIT(&engine->starved);
	TAILQ_INIT(&engine->returning);
	TAILQ_INIT(&engine->broken_watches);
	int r = members_new(&engine->options, &engine->members);
	if (r == 0) {
		engine->session = session_new(&(struct session_options){.members = engine->members,
									.pool = options->pool,
									.timeout_ms = options->timeout_ms,
									.nonce = options->nonce,
									.answered = on_answered,
									.replaced = on_replaced,
									.arg = engine});
		engine->watches = watches_new(engine->members, options->timeout_ms);
		if (engine->session == NULL || engine->watches == NULL || !stream_holds_start(engine))
			r = -ENOMEM;
	}
	*ret_engine = r == 0 ? engine : engine_free(engine);
	return r;
}

struct engine *engine_free(struct engine *engine)
{
	if (engine == NULL)
		return NULL;
	holds_free(engine->holds);
	watches_free(engine->watches);
	session_free(engine->session);
	members_free(engine->members);
	memory_free(engine);
	return NULL;
}

void engine_configure(struct engine *engine, const struct kv_membership *configured)
{
	members_configure(engine->members, configured);
}

void engine_stop(struct engine *engine, uint64_t now_ms)
{
	engine->now_ms = now_ms;
	engine->stopping = true;
	if (engine->holds != NULL)
		holds_stop(engine->holds, now_ms);
}

/* What comes from members ------------------------------------------------------------------------------ */

void engine_link(struct engine *engine, unsigned member, enum engine_link link, uint64_t now_ms)
{
	engine->now_ms = now_ms;
	members_link(engine->members, member, link, now_ms);
}

static void take_reply(struct engine *engine, unsigned member, const struct kv_frame_item *item)
{
	const struct engine_events *events = &engine->options.events;
	struct kv_answer_body answer;
	if (!kv_reply_decode(item->body, item->size, &answer))
		return; /* as if it was lost */
	switch (request_id_type(item->id)) {
	case ID_MEMBERS:
		members_reply(engine->members, member, item->id, &answer, engine->now_ms);
		break;
	case ID_WATCH:
		watches_reply(engine->watches, member, item, engine->now_ms);
		break;
	case ID_OWNER:
		if (answer.answer == KV_ANSWER_NOT_LEADER || answer.answer == KV_ANSWER_UNKNOWN ||
		    answer.answer == KV_ANSWER_LOST)
			members_deny(engine->members, member, engine->now_ms);
		if (events->replied != NULL)
			events->replied(events->arg, member, item->id & ID_REST_MASK, &answer);
		break;
	default:
		session_reply(engine->session, member, item->id, &answer, engine->now_ms);
	}
}

void engine_receive(struct engine *engine, unsigned member, const uint8_t *frame, size_t size, uint64_t now_ms)
{
	struct kv_frame_reader replies;
	struct kv_frame_item item;
	engine->now_ms = now_ms;
	/* After a pause of the process, a client hears that its key is lost before it gets any other answer. */
	if (stream_holds_due_ms(engine) <= now_ms)
		stream_holds_turn(engine);
	if (!members_read_frame(engine->members, member, frame, size, &replies, now_ms))
		return;
	while (kv_frame_next(&replies, &item))
		take_reply(engine, member, &item);
}

/* Turns ------------------------------------------------------------------------------------------------ */

void engine_turn(struct engine *engine, uint64_t now_ms)
{
	engine->now_ms = now_ms;
	members_follow(engine->members, now_ms);
	streams_turn(engine);
	stream_holds_turn(engine);
	watches_turn(engine->watches, now_ms);
	session_want_leader(engine->session, engine->wants_leader || watches_want_leader(engine->watches));
	session_turn(engine->session, now_ms);
}

uint64_t engine_due_ms(struct engine *engine, uint64_t now_ms)
{
	if (streams_are_due(engine))
		return now_ms;
	uint64_t due = session_due_ms(engine->session, now_ms);
	uint64_t holds = stream_holds_due_ms(engine), watches = watches_due_ms(engine->watches, now_ms);
	due = holds < due ? holds : due;
	return watches < due ? watches : due;
}

/* Single members, and numbers -------------------------------------------------------------------------- */

struct engine_member engine_get_member(const struct engine *engine, unsigned member, uint64_t now_ms)
{
	return members_describe(engine->members, member, now_ms);
}

void engine_want_leader(struct engine *engine)
{
	engine->wants_leader = true;
}

uint64_t engine_leader_id(const struct engine *engine)
{
	return members_leader_id(engine->members);
}

bool engine_ask(struct engine *engine, unsigned member, uint64_t id, uint8_t type, const uint8_t *body, uint32_t size,
		uint64_t now_ms)
{
	uint8_t *room = members_add(engine->members, member, request_id(ID_OWNER, id), type, size);
	if (room != NULL && size > 0)
		memcpy(room, body, size);
	return room != NULL && members_send(engine->members, member, now_ms) == 0;
}

void engine_probe(struct engine *engine, uint64_t now_ms)
{
	int leader = members_leader(engine->members, now_ms);
	if (leader != MEMBERS_NONE)
		members_poke(engine->members, (unsigned)leader, now_ms);
}

struct watches *engine_watches(const struct engine *engine)
{
	return engine->watches;
}

struct engine_stats engine_get_stats(const struct engine *engine)
{
	return (struct engine_stats){
		.counters = *session_get_counters(engine->session),
		.queues = session_get_queues(engine->session),
		.holds = engine->holds != NULL ? holds_get_stats(engine->holds) : (struct holds_stats){0},
		.watches = watches_get_stats(engine->watches),
	};
}

size_t engine_kept_bytes(const struct engine *engine)
{
	return engine->kept_bytes;
}
