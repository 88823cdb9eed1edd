/*
 * See engine.h: the requests of one connection. A read sees the writes before it on its connection, and none after it. Four rules do that:
 *
 * 1. Requests are sent in the order in which they came, and none overtakes a request that waits.
 * 2. The answer to a read counts only if every request before it is answered.
 * 3. Otherwise, or if the owner has no room, the read and all reads after it are asked again.
 * 4. A write waits until the earlier reads of its keys are answered.
 *
 * A member sends its answers in the order in which it executed the requests, so rule 2 puts the read after everything before it. A read that
 * follows a write asks the leader to wait for that write (KV_GET_ORDERED). That saves a repetition, and nothing rests on it.
 */
#include "bridge/engine/internal.h"

#include "bridge/base/key_space.h"
#include "daemon/base/assert.h"

#include <string.h>

#define REQUESTS_MAX 1024u		     /* unanswered, of one stream */
#define VALUES_EXPECTED (2u * 1024u * 1024u) /* reads under way, times the size of recent values */
#define READS_MIN 4u			     /* may be under way whatever size is expected */
#define READS_AFTER_WRITES_MAX 200u	     /* the writes may have made the values much larger than expected */

static bool is_read(const struct request *request)
{
	return request->kind == REQUEST_READ || request->kind == REQUEST_STALE;
}

static size_t owner_room(const struct stream *stream)
{
	return stream->engine->options.streams.room(stream->owner);
}

/* list: NULL takes it out of all. */
static void enlist(struct stream *stream, struct stream_list *list)
{
	if (stream->list == list)
		return;
	if (stream->list != NULL)
		TAILQ_REMOVE(stream->list, stream, entry);
	stream->list = list;
	if (list != NULL)
		TAILQ_INSERT_TAIL(list, stream, entry);
}

/* The queue -------------------------------------------------------------------------------------------- */

/* change: 1 for a request that is added, -1 for one that is answered. */
static void count_unanswered(struct stream *stream, const struct request *request, int change)
{
	if (request->kind == REQUEST_WRITE)
		stream->n_writes = (uint16_t)(stream->n_writes + change);
	else if (is_read(request))
		stream->n_reads = (uint16_t)(stream->n_reads + change);
	if (request->kind == REQUEST_STALE)
		stream->n_stale = (uint16_t)(stream->n_stale + change);
}

static void append(struct stream *stream, struct request *request)
{
	request->stream = stream;
	*(stream->tail != NULL ? &stream->tail->next : &stream->head) = request;
	stream->tail = request;
	stream->n_requests++;
}

static struct request *take_head(struct stream *stream)
{
	struct request *request = stream->head;
	stream->head = request->next;
	if (stream->head == NULL)
		stream->tail = NULL;
	stream->n_requests--;
	stream->kept_bytes -= request->kept_capacity;
	stream->engine->kept_bytes -= request->kept_capacity;
	request->next = NULL;
	request->stream = NULL;
	return request;
}

/* Keeps the data of an answer until its turn. False: no memory. */
static bool keep(struct stream *stream, struct request *request, const uint8_t *data, uint32_t size)
{
	size_t capacity;
	if (size == 0)
		return true;
	request->kept = pool_get(stream->engine->options.pool, size, &capacity);
	if (request->kept == NULL)
		return false;
	memcpy(request->kept, data, size);
	request->kept_size = size;
	request->kept_capacity = (uint32_t)capacity;
	stream->kept_bytes += capacity;
	stream->engine->kept_bytes += capacity;
	return true;
}

/* Answers ---------------------------------------------------------------------------------------------- */

static void hand_out_head(struct stream *stream, const uint8_t *data, uint32_t size)
{
	const struct engine_options *options = &stream->engine->options;
	const struct answer answer = request_answer(stream->head, data, size);
	options->streams.answered(stream->owner, &answer);
	request_release(options->pool, take_head(stream));
}

/* Rule 3. The session has just let go of the first one. */
static void rewind_to(struct stream *stream, struct request *first)
{
	first->answer = ANSWER_NONE;
	first->again = true;
	for (struct request *request = first->next; request != NULL; request = request->next) {
		if (!is_read(request) || !request->in_session)
			continue;
		session_withdraw(stream->engine->session, request);
		stream->n_reads_sent--;
		request->again = true;
	}
	stream->next = first;
	stream->rewound = true;
}

/* Grows at once, and fades slowly. */
static void expect(uint32_t *estimate, uint32_t size, uint32_t fading)
{
	uint32_t faded = *estimate - *estimate / fading;
	*estimate = size >= faded ? size + 1 : faded;
}

/* Rule 2. */
static bool takes_value(struct stream *stream, const struct request *request, uint32_t size)
{
	expect(&stream->estimate, size, 8);
	expect(&stream->engine->estimate, size, 64);
	return request == stream->head && owner_room(stream) > 0;
}

static void finish(struct stream *stream, struct request *request, const uint8_t *data, uint32_t size)
{
	count_unanswered(stream, request, -1);
	if (request->kind == REQUEST_HOLD || request->repeats)
		stream->exclusive = false;
	if (request == stream->head) {
		hand_out_head(stream, data, size);
		while (stream->head != NULL && stream->head->answer != ANSWER_NONE)
			hand_out_head(stream, stream->head->kept, stream->head->kept_size);
	} else if (!keep(stream, request, data, size)) {
		request->answer = ANSWER_PROBLEM;
		request->problem = (struct line_problem){
			.error = LINE_E_UNKNOWN,
			.text = "the transaction was executed, but there is no memory for its results; read its keys"};
	}
}

void stream_take_answer(struct request *request, const uint8_t *data, uint32_t size)
{
	struct stream *stream = request->stream;
	raft_assert(request->answer != ANSWER_NONE);
	if (is_read(request))
		stream->n_reads_sent--;
	if (is_read(request) && request->answer != ANSWER_PROBLEM && !takes_value(stream, request, size))
		rewind_to(stream, request);
	else
		finish(stream, request, data, size);
	if (stream->next != NULL && stream->list != &stream->engine->starved)
		enlist(stream, &stream->engine->resumed);
}

void stream_fail(struct request *request, enum line_error error, const char *text)
{
	request->answer = ANSWER_PROBLEM;
	request->problem = (struct line_problem){.error = error, .text = text};
	stream_take_answer(request, NULL, 0);
}

bool stream_add_answer(struct stream *stream, const struct answer *answer)
{
	const struct engine_options *options = &stream->engine->options;
	if (stream->head == NULL) {
		options->streams.answered(stream->owner, answer);
		return true;
	}
	struct request *request =
		request_new(options->pool, &(struct request_call){.kind = REQUEST_LOCAL}, &key_space_all);
	if (request == NULL)
		return false;
	if (!keep(stream, request, answer->data, answer->size)) {
		request_release(options->pool, request);
		return false;
	}
	request->answer = (uint8_t)answer->kind;
	request->form = answer->form;
	if (answer->problem != NULL)
		request->problem = *answer->problem;
	append(stream, request);
	return true;
}

/* A watch stays at the head of the queue until it ends ------------------------------------------------- */

static void on_change(void *arg, const struct kv_event *event)
{
	const struct stream *stream = arg;
	stream->engine->options.streams.changed(stream->owner, stream->head->form, event, 0);
}

static void on_position(void *arg, uint64_t index)
{
	const struct stream *stream = arg;
	stream->engine->options.streams.changed(stream->owner, stream->head->form, NULL, index);
}

static void on_watch_ended(void *arg, const struct line_problem *why)
{
	struct stream *stream = arg;
	stream->watch = NULL;
	stream_fail(stream->head, why->error, why->text);
}

static bool watch_has_room(void *arg)
{
	return owner_room(arg) > 0;
}

static void begin_watch(struct stream *stream, struct request *request)
{
	static const struct watch_events events = {
		.event = on_change, .at = on_position, .ended = on_watch_ended, .has_room = watch_has_room};
	const struct engine *engine = stream->engine;
	struct kv_range range;
	bool valid = kv_range_decode(request->bytes, request->asked_size, &range);
	raft_assert(valid && stream->head == request);
	const struct watch_wish wish = {.events = &events,
					.arg = stream,
					.prefix = range.from,
					.prefix_size = range.from_size,
					.list = (request->type & WATCH_CALL_LIST) != 0,
					.has_after = (request->type & WATCH_CALL_AFTER) != 0,
					.after = request->expected};
	stream->watch = engine->stopping ? NULL : watch_open(engine->watches, &wish, engine->now_ms);
	if (stream->watch == NULL)
		stream_fail(request, LINE_E_BUSY,
			    engine->stopping ? "the bridge is stopping; connect again"
					     : "the bridge has no room for another watch; try again later");
}

void stream_end_watch(struct stream *stream)
{
	stream->head->number = watch_close(stream->engine->watches, stream->watch);
	stream->head->answer = ANSWER_OK;
	stream->watch = NULL;
	stream_take_answer(stream->head, NULL, 0);
}

/* Sending ---------------------------------------------------------------------------------------------- */

/* Rule 4. */
static bool follows_read_of_its_key(const struct stream *stream, struct request *write)
{
	unsigned left = stream->n_reads;
	for (struct request *request = stream->head; left > 0 && request != write; request = request->next) {
		if (!is_read(request) || request->answer != ANSWER_NONE)
			continue;
		if (requests_may_share_key(request, write))
			return true;
		left--;
	}
	return false;
}

/* Values for which the owner has no room are read in vain. A client that has not read any may be about to ask for a thousand large ones. */
static bool expects_enough(const struct stream *stream, const struct request *read)
{
	uint64_t n = stream->n_reads_sent;
	if (read->again)
		return n > 0 && (n + 1) * stream->estimate > owner_room(stream);
	if (read->follows_write && n >= READS_AFTER_WRITES_MAX)
		return true;
	return n >= READS_MIN && (stream->estimate == 0 || n * stream->estimate >= VALUES_EXPECTED);
}

/* Whether the answer to the read would probably come before those to earlier requests. */
static bool would_be_early(const struct stream *stream, const struct request *read)
{
	if (read->kind == REQUEST_STALE)
		return read->follows_write || stream->n_reads > stream->n_stale;
	return read->follows_write && !members_orders_reads(stream->engine->members);
}

static bool waits_for_earlier(const struct stream *stream, struct request *request)
{
	if (request == stream->head)
		return false;
	if (stream->exclusive || stream->rewound)
		return true;
	if (request->kind == REQUEST_WRITE)
		return follows_read_of_its_key(stream, request);
	return !is_read(request) || would_be_early(stream, request) || expects_enough(stream, request);
}

/* If it waits for what all streams share, the stream joins the list for that. */
static bool may_send(struct stream *stream, struct request *request)
{
	struct engine *engine = stream->engine;
	if (waits_for_earlier(stream, request))
		return false;
	if (request->again && owner_room(stream) == 0)
		stream->lacked_room = true;
	else if (!session_has_room(engine->session))
		enlist(stream, &engine->starved);
	else if (request->returns && !session_has_room_for_values(engine->session))
		enlist(stream, &engine->returning);
	else
		return true;
	return false;
}

static void send_request(struct stream *stream, struct request *request)
{
	struct engine *engine = stream->engine;
	if (stream->lacked_room)
		stream->room_since_ms = engine->now_ms;
	uint64_t read_ms = request->since_ms > stream->room_since_ms ? request->since_ms : stream->room_since_ms;
	stream->rewound = stream->lacked_room = false;
	stream->exclusive = request->kind == REQUEST_HOLD || request->repeats;
	if (is_read(request)) {
		stream->n_reads_sent++;
		request->expected_size = stream->estimate != 0 ? stream->estimate : engine->estimate;
	}
	if (request->kind == REQUEST_HOLD)
		stream_hold(stream, request, session_write_begins_ms(engine->session, read_ms, engine->now_ms));
	else if (request->kind == REQUEST_WATCH)
		begin_watch(stream, request);
	else if (session_submit(engine->session, request, read_ms, engine->now_ms) < 0)
		stream_fail(request, LINE_E_BUSY, request_no_memory_text);
}

/* Rule 1. */
static void send_next(struct stream *stream)
{
	struct request *request;
	while ((request = stream->next) != NULL && may_send(stream, request)) {
		do
			stream->next = stream->next->next;
		while (stream->next != NULL && (stream->next->in_session || stream->next->answer != ANSWER_NONE));
		send_request(stream, request);
	}
}

bool stream_takes(struct stream *stream)
{
	if (stream->next != NULL || stream->n_requests >= REQUESTS_MAX || stream->kept_bytes >= owner_room(stream))
		return false;
	if (session_has_room(stream->engine->session))
		return true;
	enlist(stream, &stream->engine->starved);
	return false;
}

bool stream_submit(struct stream *stream, const struct request_call *call, const struct key_space *space,
		   uint64_t read_ms, uint64_t now_ms)
{
	struct request *request = request_new(stream->engine->options.pool, call, space);
	raft_assert(stream->next == NULL && stream->watch == NULL && call->kind != REQUEST_LOCAL);
	if (request == NULL)
		return false;
	stream->engine->now_ms = now_ms;
	request->since_ms = read_ms;
	request->follows_write = stream->n_writes > 0;
	append(stream, request);
	count_unanswered(stream, request, 1);
	stream->next = request;
	send_next(stream);
	return true;
}

void stream_resume(struct stream *stream)
{
	if (stream->watch != NULL && owner_room(stream) > 0)
		watch_resume(stream->engine->watches, stream->watch);
	if (stream->lacked_room && stream->list == NULL && owner_room(stream) > 0)
		enlist(stream, &stream->engine->resumed);
}

static void go_on(struct stream *stream)
{
	enlist(stream, NULL);
	send_next(stream);
	if (stream->engine->options.streams.ready != NULL)
		stream->engine->options.streams.ready(stream->owner);
}

void streams_turn(struct engine *engine)
{
	while (!TAILQ_EMPTY(&engine->starved) && session_has_room(engine->session))
		go_on(TAILQ_FIRST(&engine->starved));
	while (!TAILQ_EMPTY(&engine->returning) && session_has_room_for_values(engine->session))
		go_on(TAILQ_FIRST(&engine->returning));
	while (!TAILQ_EMPTY(&engine->resumed))
		go_on(TAILQ_FIRST(&engine->resumed));
}

bool streams_are_due(const struct engine *engine)
{
	return !TAILQ_EMPTY(&engine->resumed) ||
	       (!TAILQ_EMPTY(&engine->starved) && session_has_room(engine->session)) ||
	       (!TAILQ_EMPTY(&engine->returning) && session_has_room_for_values(engine->session));
}

/* Life ------------------------------------------------------------------------------------------------- */

struct stream *stream_new(struct engine *engine, void *owner)
{
	size_t capacity;
	struct stream *stream = pool_get(engine->options.pool, sizeof *stream, &capacity);
	if (stream != NULL)
		*stream = (struct stream){.engine = engine, .owner = owner};
	return stream;
}

void stream_give_up(struct stream *stream)
{
	struct hold *hold;
	if (stream->watch != NULL)
		(void)watch_close(stream->engine->watches, stream->watch);
	LIST_FOREACH(hold, &stream->holds, owned)
	hold->request = NULL;
	while (stream->head != NULL)
		session_leave(stream->engine->session, take_head(stream));
	enlist(stream, NULL);
	*stream = (struct stream){.engine = stream->engine, .owner = stream->owner, .holds = stream->holds};
}

struct stream *stream_free(struct stream *stream)
{
	_Static_assert(sizeof *stream <= POOL_SIZE_MIN, "the pool gave it this size");
	if (stream == NULL)
		return NULL;
	stream_leave_holds(stream);
	stream_give_up(stream);
	pool_put(stream->engine->options.pool, stream, POOL_SIZE_MIN);
	return NULL;
}

bool stream_is_idle(const struct stream *stream)
{
	return stream->head == NULL;
}

bool stream_watches(const struct stream *stream)
{
	return stream->watch != NULL;
}

bool stream_holds(const struct stream *stream)
{
	return !LIST_EMPTY(&stream->holds) || (stream->next != NULL && stream->next->kind == REQUEST_HOLD);
}

bool stream_awaits_key(const struct stream *stream)
{
	return stream->head != NULL && stream->head->kind == REQUEST_HOLD;
}

size_t stream_request_bytes(const struct stream *stream)
{
	size_t bytes = 0;
	for (const struct request *request = stream->head; request != NULL; request = request->next)
		bytes += request->capacity;
	return bytes;
}

size_t stream_kept_bytes(const struct stream *stream)
{
	return stream->kept_bytes;
}
