/* The keys that streams hold. holds.h has the rules; this file ties them to streams, to the session and to watches. */
#include "bridge/engine/internal.h"

#include "bridge/base/memory.h"
#include "bridge/base/key_space.h"
#include "daemon/base/bytes.h"

#include <string.h>

#define MEND_MS 1000u /* from one attempt to watch again to the next */

static const char no_memory_text[] =
	"the clients of this host hold or wait for too many keys; the key is not held, try again later";

/* What holds.c asks for -------------------------------------------------------------------------------- */

static bool on_write(void *arg, struct holds_write *write)
{
	const struct engine *engine = arg;
	uint8_t lasts[KV_LEASE_VALUE_SIZE];
	struct request_call call = {.kind = REQUEST_WRITE, .operation = write->operation};
	/* Where clients write more than the members take, their keys must not be lost for it. The number of renewals is small. */
	bool renews = write->operation == KV_LEASE && write->lease != 0 && write->lasts_ms > 0;
	if (!renews && !session_has_room(engine->session))
		return false;
	if (write->operation == KV_LEASE) {
		put_le32(lasts, write->lasts_ms);
		call.expected = write->lease;
		call.value = (struct line_word){lasts, sizeof lasts};
	} else {
		call.steps = &write->step;
		call.n_steps = 1;
	}
	struct request *request = request_new(engine->options.pool, &call, &key_space_all);
	if (request == NULL)
		return false;
	request->own = write;
	request->urgent = renews;
	return session_submit(engine->session, request, engine->now_ms, engine->now_ms) ==
	       0; /* a write is always taken */
}

static void on_answered(void *arg, struct hold *hold, const struct hold_answer *answer)
{
	static const uint8_t kinds[] = {[HOLD_TAKEN] = ANSWER_OK,
					[HOLD_HELD] = ANSWER_VALUE,
					[HOLD_RELEASED] = ANSWER_OK,
					[HOLD_NOT_FOUND] = ANSWER_NOT_FOUND,
					[HOLD_PROBLEM] = ANSWER_PROBLEM};
	struct request *request = hold->request;
	(void)arg;
	if (answer->verdict != HOLD_TAKEN)
		LIST_REMOVE(hold, owned);
	hold->request = NULL;
	if (request == NULL)
		return; /* the connection ends */
	request->answer = kinds[answer->verdict];
	request->number = answer->number;
	request->problem = answer->problem;
	stream_take_answer(request, answer->value, answer->value_size);
}

static void on_ended(void *arg, struct hold *hold, const struct line_problem *why)
{
	const struct engine *engine = arg;
	struct stream *stream = hold->owner;
	LIST_REMOVE(hold, owned);
	if (why == NULL)
		return;
	engine->options.streams.lost(stream->owner, why);
	stream_give_up(stream);
}

/* Changes of keys -------------------------------------------------------------------------------------- */

/* One for each key that somebody holds or waits for. */
struct key_watch {
	TAILQ_ENTRY(key_watch) broken; /* if watch is NULL */
	struct engine *engine;
	struct watch *watch;
	bool begun; /* the watch tells changes */
	size_t size;
	uint8_t key[];
};

static void on_event(void *arg, const struct kv_event *event)
{
	const struct key_watch *watch = arg;
	if (event->key_size == watch->size) /* others only begin like it */
		holds_changed(watch->engine->holds, event->key, event->key_size, (enum kv_event_kind)event->kind,
			      event->index);
}

static void on_at(void *arg, uint64_t index)
{
	struct key_watch *watch = arg;
	if (!watch->begun)
		holds_began(watch->engine->holds, watch->key, watch->size, index);
	watch->begun = true;
}

static void on_broken(void *arg, const struct line_problem *why)
{
	struct key_watch *watch = arg;
	(void)why;
	watch->watch = NULL;
	TAILQ_INSERT_TAIL(&watch->engine->broken_watches, watch, broken);
}

static void open_watch(struct key_watch *watch)
{
	static const struct watch_events events = {.event = on_event, .at = on_at, .ended = on_broken};
	struct engine *engine = watch->engine;
	const struct watch_wish wish = {
		.events = &events, .arg = watch, .prefix = watch->key, .prefix_size = watch->size};
	watch->begun = false;
	watch->watch = watch_open(engine->watches, &wish, engine->now_ms);
	if (watch->watch == NULL)
		TAILQ_INSERT_TAIL(&engine->broken_watches, watch, broken);
}

static void *on_watch(void *arg, const uint8_t *key, size_t key_size)
{
	struct key_watch *watch = memory_zero(1, sizeof *watch + key_size);
	if (watch == NULL)
		return NULL;
	watch->engine = arg;
	watch->size = key_size;
	memcpy(watch->key, key, key_size);
	open_watch(watch);
	return watch;
}

static void on_unwatch(void *arg, void *key_watch)
{
	const struct engine *engine = arg;
	struct key_watch *watch = key_watch;
	if (watch->watch != NULL)
		(void)watch_close(engine->watches, watch->watch);
	else
		TAILQ_REMOVE(&watch->engine->broken_watches, watch, broken);
	memory_free(watch);
}

/* What was missed meanwhile is found by looking at the keys. */
static void mend_watches(struct engine *engine)
{
	struct key_watch_list broken = TAILQ_HEAD_INITIALIZER(broken);
	struct key_watch *watch;
	if (TAILQ_EMPTY(&engine->broken_watches) || engine->now_ms < engine->mend_ms)
		return;
	engine->mend_ms = engine->now_ms + MEND_MS;
	TAILQ_CONCAT(&broken, &engine->broken_watches, broken);
	while ((watch = TAILQ_FIRST(&broken)) != NULL) {
		TAILQ_REMOVE(&broken, watch, broken);
		open_watch(watch);
	}
	holds_unsure(engine->holds);
}

static void on_remember(void *arg, uint64_t lease)
{
	const struct engine *engine = arg;
	if (engine->options.events.leased != NULL)
		engine->options.events.leased(engine->options.events.arg, lease);
}

/* Life ------------------------------------------------------------------------------------------------- */

static bool make_holds(struct engine *engine, uint64_t former)
{
	const struct holds_options options = {.events = {.write = on_write,
							 .answered = on_answered,
							 .ended = on_ended,
							 .watch = on_watch,
							 .unwatch = on_unwatch,
							 .remember = on_remember,
							 .arg = engine},
					      .former = former,
					      .timeout_ms = engine->options.timeout_ms};
	engine->holds = holds_new(&options);
	return engine->holds != NULL;
}

bool stream_holds_start(struct engine *engine)
{
	uint64_t former = engine->options.former_lease;
	return former == 0 || make_holds(engine, former);
}

void stream_leave_holds(struct stream *stream)
{
	struct hold *hold;
	while ((hold = LIST_FIRST(&stream->holds)) != NULL) {
		LIST_REMOVE(hold, owned);
		hold_leave(stream->engine->holds, hold);
	}
}

/* Requests --------------------------------------------------------------------------------------------- */

static struct hold *find_hold(const struct stream *stream, const struct request *request)
{
	struct hold *hold;
	LIST_FOREACH(hold, &stream->holds, owned)
	{
		if (hold_has_key(hold, request->bytes, request->key_size))
			return hold;
	}
	return NULL;
}

void stream_hold(struct stream *stream, struct request *request, uint64_t since_ms)
{
	struct engine *engine = stream->engine;
	bool releases = request->operation == KV_DELETE;
	struct hold *hold = releases ? find_hold(stream, request) : NULL;
	if (hold != NULL) {
		hold_release(engine->holds, hold, request, since_ms);
		return;
	}
	const struct hold_wish wish = {.key = request->bytes,
				       .key_size = request->key_size,
				       .value = request->bytes + request->key_size,
				       .value_size = request->value_size,
				       .only_looks = releases,
				       .wait_ms = request->expected,
				       .owner = stream,
				       .request = request};
	if (engine->holds != NULL || make_holds(engine, 0))
		hold = hold_new(engine->holds, &wish, since_ms);
	if (hold != NULL)
		LIST_INSERT_HEAD(&stream->holds, hold, owned);
	else
		stream_fail(request, LINE_E_BUSY, no_memory_text);
}

/* The session ------------------------------------------------------------------------------------------ */

void stream_holds_written(struct engine *engine, struct request *request, const uint8_t *data, uint32_t size)
{
	struct holds_outcome outcome = {.fate = HOLDS_DONE, .number = request->number};
	struct kv_results results;
	switch ((enum answer_kind)request->answer) {
	case ANSWER_PROBLEM:
		outcome.fate = request->problem.error == LINE_E_UNKNOWN ? HOLDS_UNKNOWN : HOLDS_REFUSED;
		outcome.problem = request->problem;
		break;
	case ANSWER_RESULTS:
		if (!kv_results_decode(data, size, &results) || !kv_results_next(&results, &outcome.result))
			outcome.fate = HOLDS_UNKNOWN;
		break;
	case ANSWER_NOT_FOUND:
		outcome.number = 0;
		break;
	case ANSWER_OK:
	case ANSWER_MISMATCH:
	case ANSWER_VALUE:
	case ANSWER_CHECK_FAILED:
	case ANSWER_PAGE:
	case ANSWER_TEXT:
	case ANSWER_NONE:
		break;
	}
	holds_written(engine->holds, request->own, &outcome, engine->now_ms);
}

/* Turns ------------------------------------------------------------------------------------------------ */

void stream_holds_turn(struct engine *engine)
{
	if (engine->holds == NULL)
		return;
	mend_watches(engine);
	holds_turn(engine->holds, engine->now_ms);
}

uint64_t stream_holds_due_ms(const struct engine *engine)
{
	uint64_t due_ms = engine->holds != NULL ? holds_due_ms(engine->holds) : UINT64_MAX;
	return due_ms > engine->mend_ms && !TAILQ_EMPTY(&engine->broken_watches) ? engine->mend_ms : due_ms;
}
