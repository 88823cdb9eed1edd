/*
 * The engine's turn and its streams. A stream is the queue of requests of one connection. session.c takes each request from here to the
 * members and back.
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
#include "bridge/engine/internal.h"

#include "bridge/base/key_space.h"
#include "daemon/base/hash.h"
#include "daemon/base/minmax.h"

#include <errno.h>

#define REQUESTS_MAX 1024u		     /* the limit on the unanswered requests of one stream */
/* A stream stops sending reads while the expected size of its outstanding answers reaches this many bytes. */
#define VALUES_EXPECTED (2u * 1024u * 1024u)
/* A stream may always have this many reads in flight, however large the expected values are. */
#define READS_MIN 4u
/* The most reads that a stream may have in flight after a write. The number is limited because a write may have made the values much
 * larger than the stream expects. */
#define READS_AFTER_WRITES_MAX 200u
#define PACE_MS_MIN 2u			     /* After a throttled write, the pause lasts as long as the write took, plus this time. */
/* the longest time that a throttled write waits for the answer to the previous throttled write */
#define PACE_MS_MAX 100u
#define MANY_KEYS 1u			     /* The key_hash of a request that may touch several keys. Real hashes are larger. */

/* Requests -------------------------------------------------------------------------------------------- */

/* Returns the size of the request's bytes after the key: a value, steps or a range. */
static size_t body_size(const struct request_call *call, const struct key_space *space)
{
	struct key_space_whole whole;
	if (call->range == NULL)
		return call->value.size + key_space_steps_size(space, call->steps, call->n_steps);
	const struct kv_range *range = key_space_range(space, call->range, &whole);
	return KV_RANGE_BODY_SIZE(range->from_size, range->end_size);
}

static void write_body(const struct request_call *call, const struct key_space *space, uint8_t *bytes)
{
	struct key_space_whole whole;
	if (call->value.size > 0)
		memcpy(bytes, call->value.data, call->value.size);
	for (size_t k = 0; k < call->n_steps; k++) {
		const struct kv_step *step = key_space_step(space, &call->steps[k], &whole);
		kv_step_encode(step, bytes);
		bytes += kv_step_size(step);
	}
	if (call->range != NULL)
		kv_range_encode(bytes, key_space_range(space, call->range, &whole));
}

/* Returns true if the call is a write whose answer contains values from the store, and not just numbers. */
static bool returns_values(const struct request_call *call)
{
	if (call->kind != REQUEST_WRITE)
		return false;
	for (size_t k = 0; k < call->n_steps; k++)
		if ((call->steps[k].flags & KV_STEP_VALUE) != 0 || call->steps[k].operation == KV_STEP_PART)
			return true;
	return false;
}

struct request *request_new(struct pool *pool, const struct request_call *call, const struct key_space *space)
{
	size_t capacity;
	size_t size = body_size(call, space);
	size_t key_size = call->key.size > 0 ? space->prefix_size + call->key.size : 0;
	raft_assert(key_size <= KV_KEY_SIZE_MAX && size <= KV_STEPS_SIZE_MAX);
	struct request *request =
		pool_get(pool, sizeof(struct request) + key_size + size + call->notes_size, &capacity);
	if (request == NULL)
		return NULL;
	raft_assert(capacity <= UINT32_MAX);
	*request = (struct request){
		.kind = (uint8_t)call->kind,
		.operation = call->operation,
		.type = call->type,
		.form = call->form,
		.repeats = call->repeats,
		.returns = returns_values(call),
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
	write_body(call, space, request->bytes + key_size);
	if (call->notes_size > 0)
		memcpy(request->bytes + key_size + size, call->notes, call->notes_size);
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

/* Updates the stream's counts of unanswered requests. `change` is 1 if the request was added, and -1 if the request was answered. */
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

/* Pacing ---------------------------------------------------------------------------------------------- */

/*
 * A write of 50 bytes can make every member rewrite a megabyte, or wait because a quota is nearly full. That delays all later writes of
 * the session, so the leader asks the bridge to throttle ("pace") the stream that sent the write. The throttled writes of all streams
 * are sent one at a time. While other streams are active, a pause follows each throttled write.
 */

/* Returns true if writes are throttled now. Throttling stops while there is no leader, because a write that is held back in its stream
 * cannot time out. */
static bool is_pacing(const struct engine *engine)
{
	return members_leader(engine->members, engine->now_ms) != MEMBERS_NONE;
}

static bool paced_write_may_go(const struct engine *engine)
{
	return engine->now_ms >= engine->pace_ms || !is_pacing(engine);
}

static void begin_paced(struct stream *stream, struct request *request)
{
	struct engine *engine = stream->engine;
	if (stream->paced == 0)
		engine->unpaced_ms = engine->now_ms;
	request->paced = stream->paced > 0 && request->kind == REQUEST_WRITE && is_pacing(engine);
	if (!request->paced)
		return;
	stream->paced--;
	engine->pace_ms = engine->now_ms + PACE_MS_MAX;
}

static void end_paced(struct engine *engine, const struct request *write)
{
	bool others_are_active = engine->now_ms < engine->unpaced_ms + PACE_MS_MAX;
	uint64_t pause_ms = others_are_active ? PACE_MS_MIN + engine->now_ms - write->since_ms : 0;
	engine->pace_ms = min_u64(engine->pace_ms, engine->now_ms + pause_ms);
}

/* Answers ---------------------------------------------------------------------------------------------- */

static void hand_out_head(struct stream *stream, const uint8_t *data, uint32_t size)
{
	const struct engine_options *options = &stream->engine->options;
	const struct answer answer = request_answer(stream->head, data, size);
	options->streams.answered(stream->owner, &answer);
	request_release(options->pool, take_head(stream));
}

/* Marks `first` and the stream's later reads to be sent again. If `first` is a write, later writes are marked too. The caller has
 * already taken `first` out of the session. */
static void rewind_to(struct stream *stream, struct request *first)
{
	bool is_before_next = stream->next == NULL;
	first->answer = ANSWER_NONE;
	first->again = is_read(first);
	for (struct request *request = first->next; request != NULL; request = request->next) {
		is_before_next |= request == stream->next;
		if (!request->in_session || (is_read(first) && !is_read(request)))
			continue;
		session_withdraw(stream->engine->session, request);
		request->again = is_read(request);
		stream->n_reads_sent = (uint16_t)(stream->n_reads_sent - request->again);
	}
	if (is_before_next)
		stream->next = first;
	stream->rewound = true;
}

void stream_take_back(struct request *write)
{
	struct stream *stream = write->stream;
	session_withdraw(stream->engine->session, write);
	rewind_to(stream, write);
	enlist(stream, &stream->engine->resumed);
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
	count_unanswered(stream, request, -1);
	if (request->paced)
		end_paced(stream->engine, request);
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

static void stream_fail(struct request *request, enum line_error error, const char *text)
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

/* Returns true if the stream must not send another read yet. Reads in flight are limited, because a value that does not fit the
 * connection's output buffer must be read again. Until the stream's first answer arrives, all values are assumed to be large. */
static bool expects_enough(const struct stream *stream, const struct request *read)
{
	uint64_t n = stream->n_reads_sent;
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

/* Returns true if the request may be sent now. If it must wait for room in the session, or because its stream is throttled, the stream
 * is put on the engine's waiting list for that cause. */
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
	else if (stream->paced > 0 && request->kind == REQUEST_WRITE && !paced_write_may_go(engine))
		enlist(stream, &engine->paced);
	else
		return true;
	return false;
}

static void begin_hold(struct engine *engine, struct request *request, uint64_t since_ms)
{
	if (engine->holds == NULL)
		engine->holds = holds_new(engine);
	if (engine->holds == NULL || !holds_submit(engine->holds, request, since_ms))
		stream_fail(request, LINE_E_BUSY,
			    "the clients of this host hold or wait for too many keys; the key is not held, try again "
			    "later");
}

static void send_request(struct stream *stream, struct request *request)
{
	struct engine *engine = stream->engine;
	if (stream->lacked_room)
		stream->room_since_ms = engine->now_ms;
	uint64_t read_ms = request->since_ms > stream->room_since_ms ? request->since_ms : stream->room_since_ms;
	stream->rewound = stream->lacked_room = false;
	stream->exclusive = request->kind == REQUEST_HOLD || request->repeats;
	begin_paced(stream, request);
	if (is_read(request)) {
		stream->n_reads_sent++;
		request->expected_size = stream->estimate != 0 ? stream->estimate : engine->estimate;
	}
	if (request->kind == REQUEST_HOLD)
		begin_hold(engine, request, session_write_begins_ms(engine->session, read_ms, engine->now_ms));
	else if (request->kind == REQUEST_WATCH)
		begin_watch(stream, request);
	else if (!session_submit(engine->session, request, read_ms, engine->now_ms))
		stream_fail(request, LINE_E_BUSY, CALL_NO_MEMORY_TEXT);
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

static void streams_turn(struct engine *engine)
{
	while (!TAILQ_EMPTY(&engine->starved) && session_has_room(engine->session))
		go_on(TAILQ_FIRST(&engine->starved));
	while (!TAILQ_EMPTY(&engine->returning) && session_has_room_for_values(engine->session))
		go_on(TAILQ_FIRST(&engine->returning));
	while (!TAILQ_EMPTY(&engine->paced) && paced_write_may_go(engine))
		go_on(TAILQ_FIRST(&engine->paced));
	while (!TAILQ_EMPTY(&engine->resumed))
		go_on(TAILQ_FIRST(&engine->resumed));
}

static bool streams_are_due(const struct engine *engine)
{
	return !TAILQ_EMPTY(&engine->resumed) ||
	       (!TAILQ_EMPTY(&engine->starved) && session_has_room(engine->session)) ||
	       (!TAILQ_EMPTY(&engine->returning) && session_has_room_for_values(engine->session));
}

/* The life of a stream -------------------------------------------------------------------------------- */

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
	if (stream->watch != NULL)
		(void)watch_close(stream->engine->watches, stream->watch);
	while (stream->head != NULL) {
		struct request *request = take_head(stream);
		/* Only reads are withdrawn from the session. A write that was submitted stays there until it completes. */
		if (request->in_session && is_read(request))
			session_withdraw(stream->engine->session, request);
		request_release(stream->engine->options.pool, request);
	}
	enlist(stream, NULL);
	*stream = (struct stream){.engine = stream->engine, .owner = stream->owner, .holds = stream->holds};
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
	return stream->paced > 0;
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
	TAILQ_INIT(&engine->paced);
	int r = members_new(&engine->options, &engine->members);
	if (r == 0) {
		engine->session = session_new(engine);
		engine->watches = watches_new(engine->members, options->timeout_ms);
		engine->holds = options->former_lease != 0 ? holds_new(engine) : NULL;
		if (engine->session == NULL || engine->watches == NULL ||
		    (options->former_lease != 0 && engine->holds == NULL))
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

static void send_question(struct engine *engine, unsigned member)
{
	const struct question *question = &engine->questions[member];
	if (question->type != 0 && members_is_up(engine->members, member))
		(void)engine_ask(engine, member, question->id, question->type, question->body, question->size,
				 engine->now_ms);
}

void engine_link(struct engine *engine, unsigned member, enum engine_link link, uint64_t now_ms)
{
	engine->now_ms = now_ms;
	members_link(engine->members, member, link, now_ms);
	if (link == ENGINE_LINK_UP)
		send_question(engine, member);
}

static void take_reply(struct engine *engine, unsigned member, const struct kv_frame_item *item)
{
	const struct engine_events *events = &engine->options.events;
	struct kv_answer_body answer;
	if (!kv_reply_decode(item->body, item->size, &answer))
		return; /* a malformed reply is ignored, as if it had never arrived */
	answer.pace = (item->type & KV_REPLY_PACE) != 0;
	switch (request_id_type(item->id)) {
	case ID_MEMBERS:
		members_reply(engine->members, member, item->id, &answer, engine->now_ms);
		break;
	case ID_WATCH:
		watches_reply(engine->watches, member, item->id, &answer, engine->now_ms);
		break;
	case ID_OWNER:
		if (engine->questions[member].id == (item->id & ID_REST_MASK))
			engine->questions[member].type = 0;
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
	/* Check the lease of the held keys before reading a member's frame. The lease may have expired while the process was paused. A
	 * client must then learn that it has lost its key before it gets any other answer. */
	if (engine->holds != NULL && holds_due_ms(engine->holds) <= now_ms)
		holds_turn(engine->holds, now_ms);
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
	if (engine->holds != NULL)
		holds_turn(engine->holds, now_ms);
	watches_turn(engine->watches, now_ms);
	session_turn(engine->session, now_ms);
}

uint64_t engine_due_ms(struct engine *engine, uint64_t now_ms)
{
	if (streams_are_due(engine))
		return now_ms;
	uint64_t due_ms = min_u64(session_due_ms(engine->session, now_ms), watches_due_ms(engine->watches, now_ms));
	if (!TAILQ_EMPTY(&engine->paced))
		due_ms = min_u64(due_ms, engine->pace_ms);
	return engine->holds != NULL ? min_u64(due_ms, holds_due_ms(engine->holds)) : due_ms;
}

/* Access to individual members, and statistics ---------------------------------------------------------- */

struct engine_member engine_get_member(const struct engine *engine, unsigned member, uint64_t now_ms)
{
	return members_describe(engine->members, member, now_ms);
}

void engine_want_leader(struct engine *engine, uint64_t not_id)
{
	engine->wants_leader = true;
	members_pass_over(engine->members, not_id, engine->now_ms);
}

uint64_t engine_leader_id(const struct engine *engine)
{
	return members_leader_id(engine->members);
}

bool engine_ask(struct engine *engine, unsigned member, uint64_t id, uint8_t type, const uint8_t *body, uint32_t size,
		uint64_t now_ms)
{
	return members_ask(engine->members, member, request_id(ID_OWNER, id), type, body, size, now_ms);
}

void engine_keep_asking(struct engine *engine, unsigned member, uint64_t id, uint8_t type, const uint8_t *body,
			uint32_t size, uint64_t now_ms)
{
	engine->now_ms = now_ms;
	engine->questions[member] = (struct question){.id = id, .body = body, .size = size, .type = type};
	send_question(engine, member);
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
	struct engine_stats stats = {.watches = watches_get_stats(engine->watches)};
	session_get_stats(engine->session, &stats);
	if (engine->holds != NULL)
		stats.holds = holds_get_stats(engine->holds);
	return stats;
}

size_t engine_kept_bytes(const struct engine *engine)
{
	return engine->kept_bytes;
}
