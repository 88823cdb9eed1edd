/*
 * The engine's turn and its streams. A stream is the queue of requests of one connection.
 *
 * A read sees the earlier writes of its connection, and no later write. Four rules ensure that:
 *
 * 1. Requests are sent in the order of their arrival, and none overtakes a request that waits.
 * 2. The answer to a read is accepted only if all earlier requests are answered, and the connection has room for it.
 * 3. If the answer is not accepted, that read and all later reads are sent again.
 * 4. A write waits until the earlier reads of its keys are answered.
 *
 * A member sends its answers in the order in which it executed the requests. So rule 2 proves that the read was executed after all
 * earlier requests. A read that follows a write asks the leader to wait for that write (KV_GET_ORDERED). That flag only saves a retry.
 */
#include "kv/client/engine/internal.h"

#include "kv/client/base/key_space.h"
#include "common/base/hash.h"

#include <errno.h>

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
#define SEND_AGAIN_MS 2u
#define MANY_KEYS 1u /* The key_hash of a request that may touch several keys. Real hashes are larger. */

/* Requests -------------------------------------------------------------------------------------------- */

/* Returns the size of the call's steps or range. */
static size_t body_size(const struct request_call *call, const struct key_space *space)
{
	struct key_space_whole whole;
	if (call->range == NULL)
		return key_space_steps_size(space, call->steps, call->n_steps);
	const struct kv_range *range = key_space_range(space, call->range, &whole);
	return KV_RANGE_BODY_SIZE(range->from_size, range->end_size);
}

static void write_body(struct request *request, const struct request_call *call, const struct key_space *space)
{
	struct key_space_whole whole;
	uint8_t *bytes = request->bytes + request->key_size;
	for (size_t k = 0; k < call->n_steps; k++) {
		const struct kv_step *step = key_space_step(space, &call->steps[k], &whole);
		kv_step_encode(step, bytes);
		bytes += kv_step_size(step);
		if (call->kind == REQUEST_WRITE && ((step->flags & KV_STEP_VALUE) != 0 || step->operation == KV_STEP_PART))
			request->returns = true;
	}
	if (call->range != NULL)
		kv_range_encode(bytes, key_space_range(space, call->range, &whole));
}

struct request *request_new(struct pool *pool, const struct request_call *call, const struct key_space *space)
{
	size_t capacity;
	bool is_plain = call->n_steps == 0 && call->range == NULL;
	size_t size = is_plain ? call->value.size : body_size(call, space);
	size_t key_size = call->key.size > 0 ? space->prefix_size + call->key.size : 0;
	raft_assert(key_size <= KV_KEY_SIZE_MAX && size <= KV_STEPS_SIZE_MAX);
	struct request *request = pool_get(pool, sizeof(struct request) + key_size + size + call->notes_size, &capacity);
	if (request == NULL)
		return NULL;
	raft_assert(capacity <= UINT32_MAX);
	*request = (struct request){
		.kind = (uint8_t)call->kind,
		.operation = call->operation,
		.type = call->type,
		.form = call->form,
		.repeats = call->repeats,
		.expected = call->expected,
		.key_size = (uint16_t)key_size,
		.value_size = (uint32_t)size,
		.asked_size = (uint32_t)size,
		.notes_size = call->notes_size,
		.timeout_ms = call->timeout_ms,
		.capacity = (uint32_t)capacity,
	};
	if (key_size > 0)
		(void)key_space_add(space, call->key.data, call->key.size, request->bytes);
	if (is_plain)
		put_bytes(request->bytes + key_size, call->value.data, size);
	else
		write_body(request, call, space);
	put_bytes(request->bytes + key_size + size, call->notes, call->notes_size);
	return request;
}

static bool is_read(const struct request *request)
{
	return request->kind == REQUEST_READ || request->kind == REQUEST_STALE;
}

static size_t owner_room(const struct stream *stream)
{
	return stream->engine->options.streams.room(stream->owner);
}

/* Moves the stream to the list, or out of any list if `list` is NULL. */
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

/* Stores the data of an answer until the earlier answers are handed out. Returns false without memory. */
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

/* Takes `first` and the stream's later reads out of the session, to be sent again. If `first` is a write, later writes go with it. */
static void rewind_to(struct stream *stream, struct request *first)
{
	bool is_before_next = stream->next == NULL;
	first->answer = ANSWER_NONE;
	first->again = is_read(first);
	for (struct request *request = first; request != NULL; request = request->next) {
		is_before_next |= request == stream->next;
		if (request->in_session && is_read(request)) {
			reads_withdraw(stream->engine, request);
			request->again = true;
			stream->n_reads_sent--;
		} else if (request->in_session && !is_read(first)) {
			session_withdraw(stream->engine, request);
			stream->n_writes_sent--;
		}
	}
	if (is_before_next)
		stream->next = first;
	stream->rewound = true;
}

void stream_wake(struct stream *stream)
{
	enlist(stream, &stream->engine->resumed);
}

void stream_take_back(struct request *write)
{
	rewind_to(write->stream, write);
	stream_wake(write->stream);
}

/* Returns true if the answer to this read can be accepted: all earlier requests are answered, and the connection has room. Also updates
 * the estimates of value sizes. */
static bool takes_value(struct stream *stream, const struct request *request, uint32_t size)
{
	expect(&stream->estimate, size, 8);
	expect(&stream->engine->estimate, size, 64);
	return request == stream->head && owner_room(stream) > 0;
}

static void finish(struct stream *stream, struct request *request, const uint8_t *data, uint32_t size)
{
	stream->n_writes_sent -= request->kind == REQUEST_WRITE;
	stream->n_reads -= is_read(request);
	stream->n_stale -= request->kind == REQUEST_STALE;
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

void request_finish(struct engine *engine, struct request *request, const uint8_t *data, uint32_t size)
{
	struct stream *stream = request->stream;
	raft_assert(request->answer != ANSWER_NONE);
	deadline_clear(&request->deadline);
	if (request->returns && request->in_session) {
		engine->session.n_returning--;
		expect(&engine->session.returned_bytes, size, 64);
	}
	if (request->own != NULL)
		holds_written(engine->holds, request, data, size);
	if (stream == NULL) {
		request_release(engine->options.pool, request);
		return;
	}
	stream->n_reads_sent -= is_read(request);
	if (is_read(request) && request->answer != ANSWER_PROBLEM && !takes_value(stream, request, size))
		rewind_to(stream, request);
	else
		finish(stream, request, data, size);
	if (stream->next != NULL && stream->list != &engine->starved)
		stream_wake(stream);
}

void request_fail(struct engine *engine, struct request *request, struct line_problem problem)
{
	static const struct line_problem partly = {.error = LINE_E_UNKNOWN,
						   .text = "some of the keys were deleted, and others not; send the request again"};
	if (request->answer != ANSWER_NONE)
		return;
	request->answer = ANSWER_PROBLEM;
	request->problem = request->total > 0 ? partly : problem;
	if (request->kind <= REQUEST_STALE)
		*(request->problem.error == LINE_E_UNKNOWN ? &engine->counters.unknown : &engine->counters.failed) += 1;
	request_finish(engine, request, NULL, 0);
}

static void refuse_as_busy(struct request *request, const char *text)
{
	request_fail(request->stream->engine, request, (struct line_problem){.error = LINE_E_BUSY, .text = text});
}

bool stream_add_answer(struct stream *stream, const struct answer *answer)
{
	const struct engine_options *options = &stream->engine->options;
	if (stream->head == NULL) {
		options->streams.answered(stream->owner, answer);
		return true;
	}
	struct request *request = request_new(options->pool, &(struct request_call){.kind = REQUEST_LOCAL}, &key_space_all);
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
	request_fail(stream->engine, stream->head, *why);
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

static uint32_t hash_key(const uint8_t *key, size_t size)
{
	return (uint32_t)hash_bytes(key, size) | 2u;
}

static uint32_t hash_keys(const struct request *request)
{
	struct kv_steps steps = {.cursor = request->bytes, .size = request->asked_size};
	struct kv_step step;
	uint32_t hash = 0;
	if (request->key_size > 0)
		return hash_key(request->bytes, request->key_size);
	if (request->kind != REQUEST_WRITE && request->type == KV_REQUEST_RANGE)
		return MANY_KEYS;
	while (kv_steps_next(&steps, &step)) {
		uint32_t before = hash;
		hash = hash_key(step.key, step.key_size);
		if ((before != 0 && before != hash) ||
		    step.operation >= KV_STEP_COPY) /* Operations from KV_STEP_COPY upwards touch other keys besides step.key. */
			return MANY_KEYS;
	}
	return hash != 0 ? hash : MANY_KEYS;
}

/* Returns true unless the two requests each touch a single key, and these keys differ. */
static bool requests_may_share_key(struct request *a, struct request *b)
{
	if (a->key_hash == 0)
		a->key_hash = hash_keys(a);
	if (b->key_hash == 0)
		b->key_hash = hash_keys(b);
	return a->key_hash == b->key_hash || a->key_hash == MANY_KEYS || b->key_hash == MANY_KEYS;
}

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
		return n > 0 && (n + 1) * stream->estimate > owner_room(stream);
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
	return session_has_room(engine) && (!request->returns || has_room_for_values(engine));
}

/* Returns true if the request need not wait any longer. It waits for room in the session for one timeout at most. */
static bool may_send(struct stream *stream, struct request *request)
{
	struct engine *engine = stream->engine;
	if (waits_for_earlier(stream, request))
		return false;
	if (request->again && owner_room(stream) == 0) {
		stream->lacked_room = true;
		return false;
	}
	if (has_room_for(engine, request) || request->overdue)
		return true;
	enlist(stream, session_has_room(engine) ? &engine->returning : &engine->starved);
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
	if (stream->next != NULL || stream->n_requests >= REQUESTS_MAX || stream->kept_bytes >= owner_room(stream))
		return false;
	if (session_has_room(stream->engine))
		return true;
	enlist(stream, &stream->engine->starved);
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
	append(stream, request);
	stream->n_reads += is_read(request);
	stream->n_stale += request->kind == REQUEST_STALE;
	stream->next = request;
	send_next(stream);
	return true;
}

void stream_resume(struct stream *stream)
{
	if (stream->watch != NULL && owner_room(stream) > 0)
		watch_resume(stream->engine->watches, stream->watch);
	if (stream->lacked_room && stream->list == NULL && owner_room(stream) > 0)
		stream_wake(stream);
}

/* Returns a stream that may be able to send its next request now, or NULL. */
static struct stream *next_to_resume(const struct engine *engine)
{
	if (!TAILQ_EMPTY(&engine->starved) && session_has_room(engine))
		return TAILQ_FIRST(&engine->starved);
	if (!TAILQ_EMPTY(&engine->returning) && has_room_for_values(engine))
		return TAILQ_FIRST(&engine->returning);
	return TAILQ_FIRST(&engine->resumed);
}

static void resume_streams(struct engine *engine)
{
	struct stream *stream;
	while ((stream = next_to_resume(engine)) != NULL) {
		enlist(stream, NULL);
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

void stream_give_up(struct stream *stream)
{
	if (stream->watch != NULL)
		(void)watch_close(stream->engine->watches, stream->watch);
	while (stream->head != NULL) {
		struct request *request = take_head(stream);
		/* A write that was submitted stays in the session until it completes. */
		if (request->in_session && is_read(request))
			reads_withdraw(stream->engine, request);
		if (!request->in_session)
			deadline_clear(&request->deadline);
		request_release(stream->engine->options.pool, request);
	}
	enlist(stream, NULL);
	*stream = (struct stream){.engine = stream->engine, .owner = stream->owner, .holds = stream->holds, .write_limit = REQUESTS_MAX};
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

bool stream_is_paced(const struct stream *stream)
{
	return stream->write_limit < REQUESTS_MAX;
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

/* The life of the engine ------------------------------------------------------------------------------ */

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
	TAILQ_INIT(&engine->reads.all);
	TAILQ_INIT(&engine->stale.all);
	TAILQ_INIT(&engine->status.requests);
	engine->reads.lane = &engine->lanes[REQUEST_READ];
	engine->stale.lane = &engine->lanes[REQUEST_STALE];
	session_start(engine);
	engine->watches = watches_new(engine);
	engine->holds = holds_new(engine);
	int r = engine->watches == NULL || engine->holds == NULL ? -ENOMEM : members_start(engine);
	*ret_engine = r == 0 ? engine : engine_free(engine);
	return r;
}

struct engine *engine_free(struct engine *engine)
{
	struct request *request;
	if (engine == NULL)
		return NULL;
	while ((request = TAILQ_FIRST(&engine->status.requests)) != NULL) {
		TAILQ_REMOVE(&engine->status.requests, request, entry);
		request->in_session = false;
		request_release(engine->options.pool, request);
	}
	holds_free(engine->holds);
	memory_free(engine->watches);
	session_stop(engine);
	members_stop(engine);
	memory_free(engine);
	return NULL;
}

void engine_stop(struct engine *engine, uint64_t now_ms)
{
	engine->now_ms = now_ms;
	engine->stopping = true;
	holds_stop(engine->holds);
}

/* Frames ---------------------------------------------------------------------------------------------- */

static void take_reply(struct engine *engine, unsigned member, const struct kv_frame_item *item)
{
	struct kv_answer_body answer;
	unsigned type = request_id_type(item->id);
	if (!kv_reply_decode(item->body, item->size, &answer))
		return; /* a malformed reply is ignored, as if it had never arrived */
	answer.pace = (item->type & KV_REPLY_PACE) != 0;
	if (type == ID_WRITE || type == ID_REGISTER)
		session_reply(engine, member, item->id, &answer);
	else if (type == ID_READ)
		reads_reply(engine, member, item->id, &answer);
	else if (type == ID_WATCH)
		watches_reply(engine->watches, member, item->id, &answer);
	else if (type == ID_STATUS)
		status_reply(engine, member, item->id, &answer);
	else
		members_reply(engine, member, item->id, &answer);
}

void engine_receive(struct engine *engine, unsigned member, const uint8_t *frame, size_t size, uint64_t now_ms)
{
	struct member_link *sender = &engine->members.all[member];
	struct kv_frame_reader replies;
	struct kv_frame_item item;
	engine->now_ms = now_ms;
	/* Check the lease of the held keys before reading a member's frame. The lease may have expired while the process was paused. A
	 * client must then learn that it has lost its key before it gets any other answer. */
	if (holds_due_ms(engine->holds) <= now_ms)
		holds_turn(engine->holds);
	int r = kv_frame_read(frame, size, KV_FRAME_REPLIES, engine->options.cluster, &replies);
	if (r != KV_FRAME_OK) {
		engine_log(engine, (struct engine_note){.level = 4, .event = "bad-reply-frame", .lasting = true, .peer = sender->id},
			   "dropped an answer of %zu bytes from member %llu at %s: %s; check that both are of "
			   "the same cluster and version",
			   size, (unsigned long long)sender->id, sender->endpoint, kv_frame_result_name(r));
		return;
	}
	sender->sent_ms = 0;
	engine->members.news_ms = now_ms;
	while (kv_frame_next(&replies, &item))
		take_reply(engine, member, &item);
}

/* Sends the queue's reads to the member in as few frames as possible. The leader gets the writes first. */
static void send_to(struct engine *engine, int member, struct read_queue *queue)
{
	for (bool is_all = member == MEMBERS_NONE; !is_all && engine->send_again_ms == 0 && !engine->gathers;) {
		unsigned k = (unsigned)member;
		uint64_t first_write = engine->session.window.next, read_counter = engine->read_counter;
		is_all = (queue == &engine->stale || session_add(engine, k)) && reads_add(engine, queue, k);
		if (is_all && engine->members.all[k].frame.n_items == 0)
			return;
		if (members_send(engine, k)) {
			engine->counters.frames++;
		} else {
			session_unsend(engine, first_write);
			reads_unsend(engine, queue, read_counter);
			engine->send_again_ms = engine->now_ms + SEND_AGAIN_MS;
		}
	}
}

/* Turns ----------------------------------------------------------------------------------------------- */

static bool wants_leader(const struct engine *engine)
{
	return !window_is_empty(&engine->session.window) || !TAILQ_EMPTY(&engine->reads.all) || engine->wants_leader ||
	       watches_want_leader(engine->watches);
}

void engine_turn(struct engine *engine, uint64_t now_ms)
{
	engine->now_ms = now_ms;
	members_follow(engine);
	resume_streams(engine);
	holds_turn(engine->holds);
	watches_turn(engine->watches);
	timeouts_turn(engine);
	status_turn(engine);
	session_turn(engine);
	reads_turn(engine);
	if (now_ms >= engine->send_again_ms)
		engine->send_again_ms = 0;
	send_to(engine, members_leader(engine), &engine->reads);
	if (engine->stale.cursor != NULL)
		send_to(engine, members_any(engine), &engine->stale);
	members_turn(engine, wants_leader(engine));
}

void engine_gather(struct engine *engine, bool gathers)
{
	engine->gathers = gathers;
}

uint64_t engine_due_ms(struct engine *engine, uint64_t now_ms)
{
	const struct session *session = &engine->session;
	engine->now_ms = now_ms;
	if (next_to_resume(engine) != NULL)
		return now_ms;
	uint64_t due_ms = min_u64(engine->deadlines.next_ms, members_due_ms(engine, wants_leader(engine)));
	due_ms = min_u64(due_ms, lane_due_ms(engine, &engine->lanes[REQUEST_WRITE], session->window.n_in_flight > 0 || session->registers));
	due_ms = min_u64(due_ms, lane_due_ms(engine, engine->reads.lane, engine->reads.n_in_flight > 0));
	due_ms = min_u64(due_ms, lane_due_ms(engine, engine->stale.lane, engine->stale.n_in_flight > 0));
	if (!TAILQ_EMPTY(&engine->status.requests))
		due_ms = min_u64(due_ms, engine->status.deadline_ms);
	if (engine->send_again_ms != 0)
		due_ms = min_u64(due_ms, engine->send_again_ms);
	return min_u64(due_ms, min_u64(watches_due_ms(engine->watches), holds_due_ms(engine->holds)));
}

struct watches *engine_watches(const struct engine *engine)
{
	return engine->watches;
}

struct engine_stats engine_get_stats(const struct engine *engine)
{
	const struct window *window = &engine->session.window;
	return (struct engine_stats){.counters = engine->counters,
				     .queues = {.writes_waiting = window->n_waiting,
						.waiting_bytes = window->waiting_bytes,
						.writes_sent = window->tail - window->head,
						.sent_bytes = window->numbered_bytes,
						.reads = engine->n_reads},
				     .holds = holds_get_stats(engine->holds),
				     .watches = watches_get_stats(engine->watches)};
}

size_t engine_kept_bytes(const struct engine *engine)
{
	return engine->kept_bytes;
}
