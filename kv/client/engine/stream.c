/*
 * Decides when the requests of a stream are sent. A stream is the queue of requests of one connection.
 *
 * A read sees the earlier writes of its connection, and no later write. Four rules ensure that:
 *
 * 1. Requests are sent in the order of their arrival, and none overtakes a request that waits.
 * 2. The answer to a read is accepted only if all earlier requests are answered, and the connection has room for it. A read of
 *    the connection's own lock also needs a recently renewed lease (lease.h).
 * 3. If the answer is not accepted, that read and all later reads are sent again.
 * 4. A write waits until the earlier reads of its keys are answered.
 *
 * A member sends its answers in the order in which it executed the requests. So rule 2 proves that the read was executed after all
 * earlier requests. A read that follows a write asks the leader to wait for that write (KV_GET_ORDERED). That flag only saves a retry.
 */
#include "kv/client/engine/internal.h"

/* A stream stops sending reads while the expected size of its outstanding answers reaches this many bytes. */
#define VALUES_EXPECTED (2u * 1024u * 1024u)
/* A stream may always have this many reads in flight, however large the expected values are. */
#define READS_MIN 4u
/* The most reads that a stream may have in flight after a write. The number is limited because a write may have made the values much
 * larger than the stream expects. */
#define READS_AFTER_WRITES_MAX 200u
/* A bridge may always have this many unanswered writes that return stored values. Four bridges with 16 results of 1 MiB each fill the 64
 * MiB that members keep for results. */
#define RETURNING_MIN 16u
#define RETURNING_BYTES_EXPECTED (16u * 1024u * 1024u)

static void refuse_as_busy(struct request *request, const char *text)
{
	request_fail(request->stream->engine, request, (struct line_problem){.error = LINE_E_BUSY, .text = text});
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
	request_fail(stream->engine, stream->head, *why);
}

static bool watch_has_room(void *arg)
{
	return stream_room(arg) > 0;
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
		refuse_as_busy(request, engine->stopping ? "the bridge is stopping; connect again"
							 : "the bridge has no room for another watch; try again later");
}

void stream_end_watch(struct stream *stream)
{
	stream->head->number = watch_close(stream->engine->watches, stream->watch);
	stream->head->answer = ANSWER_OK;
	stream->watch = NULL;
	request_finish(stream->engine, stream->head, NULL, 0);
}

/* Sending ---------------------------------------------------------------------------------------------- */

/* Returns true if an earlier, unanswered read may touch a key of this write. The write must then wait, or the read could see it. */
static bool follows_read_of_its_key(const struct stream *stream, struct request *write)
{
	int left = stream->n_reads;
	for (struct request *request = stream->head; left > 0 && request != write; request = request->next) {
		if (!is_read(request) || request->answer != ANSWER_NONE)
			continue;
		if (requests_may_share_key(request, write))
			return true;
		left--;
	}
	return false;
}

/* Returns true if the stream must not send another read yet. Reads in flight are limited, because a value that does not fit the
 * connection's output buffer must be read again. Until the stream's first answer arrives, all values are assumed to be large. */
static bool expects_enough(const struct stream *stream, const struct request *read)
{
	uint64_t n = (uint64_t)stream->n_reads_sent;
	if (read->again)
		return n > 0 && (n + 1) * stream->estimate > stream_room(stream);
	if (read->follows_write && n >= READS_AFTER_WRITES_MAX)
		return true;
	return n >= READS_MIN && (stream->estimate == 0 || n * stream->estimate >= VALUES_EXPECTED);
}

/* Returns true if this read, sent now, would probably be answered before earlier requests of its stream. */
static bool would_be_early(const struct stream *stream, const struct request *read)
{
	if (read->kind == REQUEST_STALE)
		return read->follows_write || stream->n_reads > stream->n_stale;
	return read->follows_write && !stream->engine->members.orders_reads;
}

static bool waits_for_earlier(const struct stream *stream, struct request *request)
{
	if (request == stream->head)
		return false;
	if (stream->exclusive || stream->rewound)
		return true;
	if (request->kind == REQUEST_WRITE)
		return stream->n_writes_sent >= stream->write_limit || follows_read_of_its_key(stream, request);
	return !is_read(request) || would_be_early(stream, request) || expects_enough(stream, request);
}

static bool has_room_for_values(const struct engine *engine)
{
	uint64_t n = engine->session.n_returning, size = engine->session.returned_bytes;
	return n < RETURNING_MIN || (size > 0 && n * size < RETURNING_BYTES_EXPECTED);
}

static bool has_room_for(const struct engine *engine, const struct request *request)
{
	return session_has_room(engine) && (!request->returns || has_room_for_values(engine)) && !awaits_renewal(engine, request);
}

/* Returns true if the request need not wait any longer. It waits for room in the session for one timeout at most. */
static bool may_send(struct stream *stream, struct request *request)
{
	struct engine *engine = stream->engine;
	if (waits_for_earlier(stream, request))
		return false;
	if (request->again && stream_room(stream) == 0) {
		stream->lacked_room = true;
		return false;
	}
	if (has_room_for(engine, request) || request->overdue)
		return true;
	if (awaits_renewal(engine, request))
		stream_enlist(stream, &engine->unrenewed);
	else
		stream_enlist(stream, session_has_room(engine) ? &engine->returning : &engine->starved);
	if (!deadline_is_set(&request->deadline))
		timeouts_start(engine, request);
	return false;
}

static void send_request(struct stream *stream, struct request *request)
{
	struct engine *engine = stream->engine;
	bool fails = request->overdue && !has_room_for(engine, request);
	if (stream->lacked_room)
		stream->room_since_ms = engine->now_ms;
	request->arrived_ms = max_u64(request->arrived_ms, stream->room_since_ms);
	request->overdue = stream->rewound = stream->lacked_room = false;
	deadline_clear(&request->deadline);
	stream->exclusive = request->kind == REQUEST_HOLD || request->repeats;
	stream->n_writes_sent += request->kind == REQUEST_WRITE;
	stream->n_reads_sent += is_read(request);
	if (fails) {
		request_fail(engine, request, failure_of(engine, request, timeouts_note_failure(engine, request)));
	} else if (request->kind == REQUEST_WRITE) {
		session_submit(engine, request);
	} else if (is_read(request)) {
		request->expected_size = stream->estimate != 0 ? stream->estimate : engine->estimate;
		request->reads_lock = holds_is_own_read(engine->holds, request);
		reads_submit(engine, request);
	} else if (request->kind == REQUEST_STATUS) {
		status_submit(engine, request);
	} else if (request->kind == REQUEST_WATCH) {
		begin_watch(stream, request);
	} else if (!holds_submit(engine->holds, request)) {
		refuse_as_busy(request, "the clients of this host hold or wait for too many keys; the key is not held, "
					"try again later");
	}
}

/* Sends the stream's requests in order, and stops at the first request that must wait. */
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
	if (stream->next != NULL || stream->n_requests >= REQUESTS_MAX || stream->kept_bytes >= stream_room(stream))
		return false;
	if (session_has_room(stream->engine))
		return true;
	stream_enlist(stream, &stream->engine->starved);
	return false;
}

bool stream_submit(struct stream *stream, const struct request_call *call, const struct key_space *space, uint64_t read_ms, uint64_t now_ms)
{
	struct request *request = request_new(stream->engine->options.pool, call, space);
	raft_assert(stream->next == NULL && stream->watch == NULL && call->kind != REQUEST_LOCAL);
	if (request == NULL)
		return false;
	stream->engine->now_ms = now_ms;
	request->arrived_ms = read_ms;
	request->follows_write = stream->n_writes_sent > 0;
	stream_append(stream, request);
	stream->n_reads += is_read(request);
	stream->n_stale += request->kind == REQUEST_STALE;
	stream->next = request;
	send_next(stream);
	return true;
}

void stream_resume(struct stream *stream)
{
	if (stream->watch != NULL && stream_room(stream) > 0)
		watch_resume(stream->engine->watches, stream->watch);
	if (stream->lacked_room && stream->list == NULL && stream_room(stream) > 0)
		stream_wake(stream);
}

/* Returns a stream that may be able to send its next request now, or NULL. */
static struct stream *next_to_resume(const struct engine *engine)
{
	if (!TAILQ_EMPTY(&engine->starved) && session_has_room(engine))
		return TAILQ_FIRST(&engine->starved);
	if (!TAILQ_EMPTY(&engine->returning) && has_room_for_values(engine))
		return TAILQ_FIRST(&engine->returning);
	if (!TAILQ_EMPTY(&engine->unrenewed) && lease_has_margin(&engine->lease, engine->now_ms))
		return TAILQ_FIRST(&engine->unrenewed);
	return TAILQ_FIRST(&engine->resumed);
}

bool streams_are_due(const struct engine *engine)
{
	return next_to_resume(engine) != NULL;
}

void streams_turn(struct engine *engine)
{
	struct stream *stream;
	while ((stream = next_to_resume(engine)) != NULL) {
		stream_enlist(stream, NULL);
		send_next(stream);
		if (engine->options.streams.ready != NULL)
			engine->options.streams.ready(stream->owner);
	}
}

/* The life of a stream -------------------------------------------------------------------------------- */

struct stream *stream_new(struct engine *engine, void *owner)
{
	size_t capacity;
	struct stream *stream = pool_get(engine->options.pool, sizeof *stream, &capacity);
	if (stream != NULL)
		*stream = (struct stream){.engine = engine, .owner = owner, .write_limit = REQUESTS_MAX};
	return stream;
}

struct stream *stream_free(struct stream *stream)
{
	_Static_assert(sizeof *stream <= POOL_SIZE_MIN, "the pool gave it this size");
	if (stream == NULL)
		return NULL;
	holds_leave(stream->engine->holds, stream);
	stream_give_up(stream);
	pool_put(stream->engine->options.pool, stream, POOL_SIZE_MIN);
	return NULL;
}
