/*
 * Keys that streams hold: locks and registrations. A key is in the store as long as its client is connected, and one client holds it at
 * a time. Its revision is the fencing token: a write on the condition that the key still has this revision is safe, whatever happened to
 * the client.
 *
 * All held keys of a bridge are attached to one lease (lease.h). If renewals fail, clients are told that they have lost their keys before
 * the lease can end, unless the bridge itself was paused. A watch on each key reports changes by other requests.
 *
 * Clients of one bridge get a key in the order in which they asked. After a restart of the bridge, a client gets its key back if it asks
 * with the same value.
 *
 * Reading order: proceed() decides what a key needs next, and holds_written() what an answer means.
 */
#include "kv/client/engine/internal.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"

#define HOLDS_BYTES_MAX (64u * 1024u * 1024u) /* the limit for the total size of the keys and values of all holds */
#define HOLDS_BUCKETS 4096u
#define HOLDS_MEND_MS 1000u /* the interval between attempts to reopen the watches of keys that have lost their watch */

/* A stream's request for a key. Once it is granted, this is the stream's hold on the key. */
struct hold {
	LIST_ENTRY(hold) owned; /* links the holds of one stream */
	TAILQ_ENTRY(hold) waiting;
	struct stream *owner;
	struct held_key *key;
	struct deadline deadline;
	uint64_t token;	 /* the key's revision at the time when the client got the key; 0 while the client waits */
	bool expired;	 /* the wait has timed out: the client is answered as soon as the key's state is known */
	bool only_looks; /* True if the client tried to release a key that it does not hold. The answer then only says who holds the key. */
	uint32_t value_size;
	uint8_t value[];
};

struct held_key {
	LIST_ENTRY(held_key) bucket;
	TAILQ_ENTRY(held_key) all;
	TAILQ_ENTRY(held_key) dirty; /* links the key into the list of keys to process in the next turn, while is_dirty is set */
	struct holds *holds;
	TAILQ_HEAD(, hold) waiting; /* the requests that wait for this key, in the order of their arrival */
	TAILQ_HEAD(, hold) lookers;
	struct hold *holder;
	/* the waiting request whose put is in flight; NULL if no put is in flight, or if that request's client has left */
	struct hold *taker;
	struct hold *releaser; /* the hold whose release waits for the outcome of a OWN_DROP */
	struct watch *watch;   /* reports changes to the key; NULL if the watch has ended or could not be opened */
	struct own_write write;
	/* The log index at which the key's watch began, if the watch began while `write` was in flight. If the write gets a lower index,
	 * the watch has missed any change between those two indexes. */
	uint64_t began;
	/* While this timer runs, the key is not deleted although it has no holder, because its former holder may still rely on it. */
	struct deadline spared;
	/* The revision at which the first waiting request may overwrite the key, or 0. A revision is set if this host wrote the key
	 * earlier, with the value that the waiting request asks for. */
	uint64_t retake;
	uint64_t changed; /* the log index of the newest change that another request made to the key */
	uint64_t lease;	  /* the lease to which the key is attached; valid only while the key awaits deletion (`drop`) */
	bool gone;	  /* the newest known change to the key removed the key */
	bool foreign;	  /* the key was last seen to belong to another client, so this bridge does not try to write the key for now */
	bool drop;	  /* the key must be deleted, because it may be in the store without a holder */
	/* The key's revision in the store must be compared with the revision that its holder got, because a change to the key may have
	 * been missed. */
	bool look;
	bool watch_begun;
	bool is_dirty;
	uint16_t size;
	uint8_t bytes[];
};

struct holds {
	struct engine *engine;
	LIST_HEAD(, held_key) buckets[HOLDS_BUCKETS];
	TAILQ_HEAD(, held_key) keys;
	TAILQ_HEAD(, held_key) dirty; /* the keys that must be processed in the next turn of the event loop */
	struct deadlines deadlines;   /* of the holds */
	struct deadlines spared;      /* of the keys */
	struct holds_stats stats;
	size_t bytes;
	uint64_t turned_ms; /* the time of the last holds_turn */
	bool lacks_watch;   /* at least one key has no open watch */
	uint64_t mend_ms;   /* the earliest time for the next attempt to reopen the keys' watches */
};

static const struct line_problem lease_ended = {
	.error = LINE_E_LOST, .text = "the members have not heard of this host for 10 s; another client may have the key"};

/* NOLINTBEGIN(clang-analyzer-unix.Malloc): clang 14 does not follow TAILQ_REMOVE */

/* Keys ------------------------------------------------------------------------------------------------- */

static struct held_key *find_key(struct holds *holds, const uint8_t *bytes, size_t size)
{
	struct held_key *key;
	LIST_FOREACH(key, &holds->buckets[hash_bytes(bytes, size) % HOLDS_BUCKETS], bucket)
	{
		if (key->size == size && memcmp(key->bytes, bytes, size) == 0)
			return key;
	}
	return NULL;
}

static void open_watch(struct held_key *key);

static struct held_key *make_key(struct holds *holds, const uint8_t *bytes, size_t size)
{
	struct held_key *key = memory_zero(1, sizeof *key + size);
	if (key == NULL)
		return NULL;
	key->holds = holds;
	TAILQ_INIT(&key->waiting);
	TAILQ_INIT(&key->lookers);
	key->size = (uint16_t)size;
	memcpy(key->bytes, bytes, size);
	LIST_INSERT_HEAD(&holds->buckets[hash_bytes(bytes, size) % HOLDS_BUCKETS], key, bucket);
	TAILQ_INSERT_TAIL(&holds->keys, key, all);
	holds->bytes += size;
	open_watch(key);
	return key;
}

/* Queues the key for proceed() in the next turn. */
static void mark(struct holds *holds, struct held_key *key)
{
	if (key->is_dirty)
		return;
	key->is_dirty = true;
	TAILQ_INSERT_TAIL(&holds->dirty, key, dirty);
}

static void free_key(struct holds *holds, struct held_key *key)
{
	raft_assert(key->holder == NULL && key->releaser == NULL && TAILQ_EMPTY(&key->waiting));
	if (key->watch != NULL)
		(void)watch_close(holds->engine->watches, key->watch);
	deadline_clear(&key->spared);
	LIST_REMOVE(key, bucket);
	TAILQ_REMOVE(&holds->keys, key, all);
	holds->bytes -= key->size;
	memory_free(key);
}

/* Clients ---------------------------------------------------------------------------------------------- */

static void free_hold(struct holds *holds, struct hold *hold)
{
	LIST_REMOVE(hold, owned);
	deadline_clear(&hold->deadline);
	holds->bytes -= hold->value_size;
	memory_free(hold);
}

static void stop_waiting(struct holds *holds, struct hold *hold)
{
	struct held_key *key = hold->key;
	holds->stats.waiting--;
	if (hold->only_looks) {
		TAILQ_REMOVE(&key->lookers, hold, waiting);
		return;
	}
	TAILQ_REMOVE(&key->waiting, hold, waiting);
	if (key->taker == hold)
		key->taker = NULL;
	key->retake = 0; /* cancel any planned overwrite of the key, because the next waiting request may want another value */
}

/* Answers the stream's first request, which takes or releases a key. Such a request stays first until it is answered or dropped. */
static void answer_stream(const struct stream *stream, enum answer_kind kind, uint64_t number, const uint8_t *value, uint32_t value_size)
{
	if (!stream_awaits_key(stream))
		return; /* no request awaits an answer, because the stream's requests were dropped when its client lost another key */
	stream->head->answer = (uint8_t)kind;
	stream->head->number = number;
	request_finish(stream->engine, stream->head, value, value_size);
}

/* Answers a client's request without granting the key, and frees the request's hold. The kind ANSWER_VALUE tells the client that another
 * client has the key. */
static void answer(struct holds *holds, struct hold *hold, enum answer_kind kind, uint64_t number, const uint8_t *value,
		   uint32_t value_size)
{
	const struct stream *stream = hold->owner;
	if (hold->key->releaser == hold)
		hold->key->releaser = NULL;
	else
		stop_waiting(holds, hold);
	free_hold(holds, hold);
	answer_stream(stream, kind, number, value, value_size);
}

static void answer_problem(struct holds *holds, struct hold *hold, const struct line_problem *problem)
{
	if (stream_awaits_key(hold->owner))
		hold->owner->head->problem = *problem;
	answer(holds, hold, ANSWER_PROBLEM, 0, NULL, 0);
}

/* Sends the key's present value to each waiting client whose wait has timed out. */
static void answer_expired(struct holds *holds, struct held_key *key, uint64_t revision, const uint8_t *value, uint32_t value_size)
{
	struct hold *next;
	for (struct hold *hold = TAILQ_FIRST(&key->waiting); hold != NULL; hold = next) {
		next = TAILQ_NEXT(hold, waiting);
		if (hold->expired && (key->holder == NULL || hold->owner != key->holder->owner))
			answer(holds, hold, ANSWER_VALUE, revision, value, value_size);
	}
}

/* Answers the requests that only ask who holds the key. Revision 0 means that the key does not exist. */
static void answer_lookers(struct holds *holds, struct held_key *key, uint64_t revision, const uint8_t *value, uint32_t value_size)
{
	while (!TAILQ_EMPTY(&key->lookers))
		answer(holds, TAILQ_FIRST(&key->lookers), revision != 0 ? ANSWER_VALUE : ANSWER_NOT_FOUND, revision, value, value_size);
}

/* Takes the key from its holder, and reports `why` to the client. `why` is NULL if the same client has asked for the key again: its new
 * hold replaces the old hold, and nothing is reported. */
static void end_hold(struct holds *holds, struct held_key *key, const struct line_problem *why)
{
	struct stream *stream = key->holder->owner;
	free_hold(holds, key->holder);
	key->holder = NULL;
	holds->stats.held--;
	if (why == NULL)
		return;
	holds->stats.lost++;
	holds->engine->options.streams.lost(stream->owner, why);
	stream_give_up(stream);
}

/* Takes the key from its holder if another request has changed the key since the holder got it. */
static void judge(struct holds *holds, struct held_key *key)
{
	static const struct line_problem changed = {.error = LINE_E_LOST,
						    .text = "another request has changed the key. If this machine was "
							    "cloned while it held the key, the clone has taken it"},
					 removed = {.error = LINE_E_LOST,
						    .text = "another request has deleted the key, or its TTL has run out"};
	if (key->holder == NULL || key->changed <= key->holder->token)
		return;
	end_hold(holds, key, key->gone ? &removed : &changed);
	/* a key that another request overwrote must be deleted, because it is still attached to this bridge's lease */
	key->drop = !key->gone;
}

/* Takes all keys from their holders. Clients that wait for a key can get it once a new lease is open. */
static void holds_lose_all(struct holds *holds, const struct line_problem *why)
{
	struct held_key *key;
	TAILQ_FOREACH(key, &holds->keys, all)
	{
		if (key->holder != NULL)
			end_hold(holds, key, why);
		key->foreign = false;
		mark(holds, key);
	}
}

/* Answers all waiting requests with this error. */
static void holds_refuse_all(struct holds *holds, const struct line_problem *problem)
{
	struct held_key *key;
	TAILQ_FOREACH(key, &holds->keys, all)
	{
		while (!TAILQ_EMPTY(&key->waiting))
			answer_problem(holds, TAILQ_FIRST(&key->waiting), problem);
		while (!TAILQ_EMPTY(&key->lookers))
			answer_problem(holds, TAILQ_FIRST(&key->lookers), problem);
		mark(holds, key);
	}
}

static void holds_try_all(struct holds *holds)
{
	struct held_key *key;
	TAILQ_FOREACH(key, &holds->keys, all)
	mark(holds, key);
}

/* The lease -------------------------------------------------------------------------------------------- */

/* Handles a lost lease: the store has forgotten it, or it was not renewed in time. */
static void lose_lease(struct holds *holds, const struct line_problem *why)
{
	lease_abandon(&holds->engine->lease);
	holds_lose_all(holds, why);
}

static void tend_lease(struct holds *holds)
{
	static const struct line_problem late = {.error = LINE_E_LOST,
						 .text = "the members have not confirmed for 8 s that the key is still held; another "
							 "client may get it"};
	if (lease_is_late(&holds->engine->lease, holds->engine->now_ms))
		lose_lease(holds, &late);
	lease_turn(&holds->engine->lease, !TAILQ_EMPTY(&holds->keys));
}

static void take_lease_outcome(struct holds *holds, const struct own_write *write, const struct own_outcome *outcome)
{
	static const struct line_problem too_many = {.error = LINE_E_BUSY,
						     .text = "clients of too many hosts hold keys; the key is not held, try again later"};
	switch (lease_written(&holds->engine->lease, write, outcome)) {
	case LEASE_UNCHANGED:
		break;
	case LEASE_OPENED:
		tend_lease(holds); /* the answer may have taken so long that the lease is already late */
		holds_try_all(holds);
		break;
	case LEASE_REFUSED:
		holds_refuse_all(holds, outcome->fate == OWN_REFUSED ? &outcome->problem : &too_many);
		break;
	case LEASE_ENDED:
		lose_lease(holds, &lease_ended);
		break;
	}
}

/* Writes ----------------------------------------------------------------------------------------------- */

static void hand_over(struct holds *holds, struct held_key *key, enum own_kind kind, struct kv_step step)
{
	step.key = key->bytes;
	step.key_size = key->size;
	step.flags |= KV_STEP_VALUE;
	key->write = (struct own_write){.kind = kind, .key = key, .lease = step.lease};
	key->began = 0;
	const struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_TRANSACTION, .steps = &step, .n_steps = 1};
	if (!own_write_submit(holds->engine, &key->write, &call))
		mark(holds, key);
}

/* Writes the key with the value of the first waiting hold, on condition that the key's revision is `revision`. */
static void put_key(struct holds *holds, struct held_key *key, uint64_t revision)
{
	struct hold *first = TAILQ_FIRST(&key->waiting);
	const struct kv_step step = {.operation = KV_STEP_PUT,
				     .condition = KV_IF_REVISION,
				     .revision = revision,
				     .flags = KV_STEP_LEASE,
				     .lease = holds->engine->lease.id,
				     .argument = first->value,
				     .argument_size = first->value_size};
	key->taker = first;
	key->retake = 0;
	hand_over(holds, key, revision != 0 ? OWN_RETAKE : OWN_TAKE, step);
	if (key->write.request == NULL)
		key->taker = NULL;
}

static void drop_key(struct holds *holds, struct held_key *key)
{
	hand_over(holds, key, OWN_DROP, (struct kv_step){.operation = KV_STEP_DELETE, .condition = KV_IF_LEASED, .revision = key->lease});
}

/* Reads the key with the step "delete it if it is absent", which changes nothing. A write is used instead of a read so that it is
 * ordered with this module's other writes. */
static void look_at_key(struct holds *holds, struct held_key *key)
{
	hand_over(holds, key, OWN_LOOK, (struct kv_step){.operation = KV_STEP_DELETE, .condition = KV_IF_ABSENT});
}

/* Submits the write that the key needs next, or frees the key. */
static void proceed(struct holds *holds, struct held_key *key)
{
	if (key->write.request != NULL)
		return;
	if (key->drop) {
		drop_key(holds, key);
		return;
	}
	if (key->holder != NULL) {
		const struct hold *holder = key->holder;
		answer_expired(holds, key, holder->token, holder->value, holder->value_size);
		answer_lookers(holds, key, holder->token, holder->value, holder->value_size);
	} else if (!TAILQ_EMPTY(&key->lookers)) {
		look_at_key(holds, key);
		return;
	}
	struct hold *first = TAILQ_FIRST(&key->waiting);
	if (key->holder != NULL) {
		if (first != NULL && first->owner == key->holder->owner)
			put_key(holds, key, key->holder->token);
		else if (key->look)
			look_at_key(holds, key);
		return;
	}
	if (first == NULL && !deadline_is_set(&key->spared))
		free_key(holds, key);
	else if (first != NULL && holds->engine->lease.id != 0 && !key->foreign)
		put_key(holds, key, key->retake);
}

/* Outcomes --------------------------------------------------------------------------------------------- */

static void take_key(struct holds *holds, struct held_key *key, uint64_t token)
{
	struct hold *taker = key->taker;
	if (key->holder != NULL)
		end_hold(holds, key, NULL);
	stop_waiting(holds, taker);
	deadline_clear(&taker->deadline);
	deadline_clear(&key->spared);
	taker->token = token;
	key->holder = taker;
	/* If the key's watch began after the key was written, a change between the write and the start of the watch may have been
	 * missed. */
	key->look = token < key->began;
	holds->stats.held++;
	answer_stream(taker->owner, ANSWER_OK, token, NULL, 0);
}

/* Returns the first request that waits for the key and asks for the value in `result`, or NULL. */
static struct hold *find_value(const struct held_key *key, const struct kv_result *result)
{
	struct hold *hold;
	TAILQ_FOREACH(hold, &key->waiting, waiting)
	{
		if (hold->value_size == result->value_size &&
		    (hold->value_size == 0 || memcmp(hold->value, result->value, hold->value_size) == 0))
			return hold;
	}
	return NULL;
}

/* Handles a put that failed because the key has another revision than expected. `index` is the log index of that put. */
static void meet_other(struct holds *holds, struct held_key *key, const struct kv_result *result, uint64_t index)
{
	uint64_t lease = (uint64_t)result->number;
	if (result->revision == 0)
		return; /* the key has been deleted, so there is nothing to take over */
	bool ours = lease != 0 && lease == holds->engine->lease.id;
	if (ours || lease_is_former(&holds->engine->lease, lease)) {
		struct hold *hold = find_value(key, result);
		if (hold != NULL) {
			TAILQ_REMOVE(&key->waiting, hold, waiting);
			TAILQ_INSERT_HEAD(&key->waiting, hold, waiting);
			key->retake = result->revision;
			return;
		}
	}
	if (ours && !deadline_is_set(&key->spared)) { /* Delete the key, because it is attached to this host's lease but the request that
							 wrote it was abandoned. */
		key->drop = true;
		key->lease = lease;
		return;
	}
	key->foreign = index >= key->began && (!key->gone || key->changed < index);
	if (key->foreign)
		answer_expired(holds, key, result->revision, result->value, result->value_size);
}

/* Handles a put that may have written the key, but that no client was granted. A current holder loses the key, because its token may no
 * longer be valid. A key that was overwritten is spared for as long as a read has promised to its former holder. */
static void abandon_put(struct holds *holds, struct held_key *key)
{
	static const struct line_problem unsure = {.error = LINE_E_LOST, .text = "the members have forgotten what this host wrote last"};
	if (key->holder != NULL)
		end_hold(holds, key, &unsure);
	if (key->write.kind == OWN_RETAKE)
		deadlines_set(&holds->spared, &key->spared, holds->engine->now_ms + LEASE_PROMISED_MS);
	key->drop |= !deadline_is_set(&key->spared);
}

static void take_put(struct holds *holds, struct held_key *key, const struct own_outcome *outcome)
{
	const struct kv_result *result = &outcome->result;
	bool valid = key->taker != NULL && key->write.lease == holds->engine->lease.id;
	key->lease = key->write.lease;
	if (outcome->fate == OWN_UNKNOWN) {
		abandon_put(holds, key);
	} else if (outcome->fate == OWN_REFUSED) {
		if (key->taker != NULL)
			answer_problem(holds, key->taker, &outcome->problem);
	} else if (result->status == KV_STEP_OK && valid) {
		take_key(holds, key, result->revision);
	} else if (result->status == KV_STEP_OK && !holds->engine->stopping) {
		abandon_put(holds, key);
	} else if (result->status == KV_STEP_NOT_FOUND) {
		if (key->write.lease == holds->engine->lease.id)
			lose_lease(holds, &lease_ended);
	} else if (result->status != KV_STEP_OK) {
		if (key->holder != NULL) {
			key->changed = outcome->number;
			key->gone = result->revision == 0;
			judge(holds, key);
		}
		meet_other(holds, key, result, outcome->number);
	}
	key->taker = NULL;
}

static void take_drop(struct holds *holds, struct held_key *key, const struct own_outcome *outcome)
{
	const struct kv_result *result = &outcome->result;
	struct hold *hold = key->releaser;
	key->drop = outcome->fate == OWN_UNKNOWN; /* the key is deleted again if it is unknown whether the last delete took effect */
	if (hold == NULL)
		return;
	if (key->drop)
		hold->expired = true;
	else if (outcome->fate == OWN_REFUSED)
		answer_problem(holds, hold, &outcome->problem);
	else if (result->status == KV_STEP_MISMATCH)
		answer(holds, hold, ANSWER_VALUE, result->revision, result->value, result->value_size);
	else
		answer(holds, hold, result->status == KV_STEP_OK || hold->expired ? ANSWER_OK : ANSWER_NOT_FOUND, outcome->number, NULL, 0);
}

static void take_look(struct holds *holds, struct held_key *key, const struct own_outcome *outcome)
{
	const struct kv_result *result = &outcome->result;
	key->look = outcome->fate == OWN_UNKNOWN || (outcome->fate == OWN_DONE && outcome->number < key->began);
	if (outcome->fate == OWN_DONE && key->holder == NULL)
		answer_lookers(holds, key, result->revision, result->value, result->value_size);
	while (outcome->fate == OWN_REFUSED && !TAILQ_EMPTY(&key->lookers))
		answer_problem(holds, TAILQ_FIRST(&key->lookers), &outcome->problem);
	if (outcome->fate != OWN_DONE || key->holder == NULL || outcome->result.revision == key->holder->token)
		return;
	key->changed = outcome->number;
	key->gone = outcome->result.revision == 0;
}

void holds_written(struct holds *holds, const struct request *request, const uint8_t *data, uint32_t size)
{
	const struct own_outcome taken = own_write_finish(request, data, size), *outcome = &taken;
	const struct own_write *write = request->own;
	struct held_key *key = write->key;
	if (key == NULL) {
		take_lease_outcome(holds, write, outcome);
		return;
	}
	if (write->kind == OWN_DROP)
		take_drop(holds, key, outcome);
	else if (write->kind == OWN_LOOK)
		take_look(holds, key, outcome);
	else
		take_put(holds, key, outcome);
	judge(holds, key);
	mark(holds, key);
}

/* Requests --------------------------------------------------------------------------------------------- */

/* Queues a client's request for a key. Returns false if memory runs out, or if the holds would exceed their limit in number or bytes. */
static bool add_hold(struct holds *holds, struct stream *stream, const struct request *request, uint64_t since_ms)
{
	struct held_key *key = find_key(holds, request->bytes, request->key_size);
	size_t bytes = request->value_size + (key == NULL ? request->key_size : 0u);
	if (holds->stats.held + holds->stats.waiting >= HOLDS_MAX || holds->bytes + bytes > HOLDS_BYTES_MAX)
		return false;
	struct hold *hold = memory_zero(1, sizeof *hold + request->value_size);
	if (hold != NULL && key == NULL)
		key = make_key(holds, request->bytes, request->key_size);
	if (hold == NULL || key == NULL) {
		memory_free(hold);
		return false;
	}
	LIST_INSERT_HEAD(&stream->holds, hold, owned);
	hold->owner = stream;
	hold->key = key;
	hold->value_size = request->value_size;
	put_bytes(hold->value, request->bytes + request->key_size, request->value_size);
	holds->bytes += request->value_size;
	holds->stats.waiting++;
	hold->only_looks = request->operation == KV_DELETE;
	if (hold->only_looks)
		TAILQ_INSERT_TAIL(&key->lookers, hold, waiting);
	else if (key->holder != NULL && key->holder->owner == hold->owner)
		TAILQ_INSERT_HEAD(&key->waiting, hold, waiting);
	else
		TAILQ_INSERT_TAIL(&key->waiting, hold, waiting);
	hold->expired = request->expected == 0;
	deadlines_set(&holds->deadlines, &hold->deadline,
		      since_ms + (hold->expired ? holds->engine->options.timeout_ms : request->expected));
	/* Try to take the key even if it seemed to belong to another host, because the client may be reclaiming its own key. */
	key->foreign = false;
	mark(holds, key);
	return true;
}

static void release(struct holds *holds, struct held_key *key, uint64_t since_ms)
{
	struct hold *hold = key->holder;
	raft_assert(key->releaser == NULL);
	key->holder = NULL;
	key->releaser = hold;
	key->drop = true;
	holds->stats.held--;
	hold->expired = false;
	deadlines_set(&holds->deadlines, &hold->deadline, since_ms + holds->engine->options.timeout_ms);
	mark(holds, key);
}

bool holds_submit(struct holds *holds, struct request *request)
{
	uint64_t since_ms = timeouts_begin_ms(holds->engine, request);
	struct held_key *key = find_key(holds, request->bytes, request->key_size);
	if (request->operation != KV_DELETE || key == NULL || key->holder == NULL || key->holder->owner != request->stream)
		return add_hold(holds, request->stream, request, since_ms);
	release(holds, key, since_ms);
	return true;
}

static bool holds_key(struct holds *holds, const struct stream *stream, const uint8_t *bytes, size_t size)
{
	const struct held_key *key = find_key(holds, bytes, size);
	return key != NULL && key->holder != NULL && key->holder->owner == stream;
}

bool holds_is_own_read(struct holds *holds, const struct request *read)
{
	struct kv_steps steps = {.cursor = read->bytes, .size = read->asked_size};
	struct kv_step step;
	if (LIST_EMPTY(&read->stream->holds) || is_question(read))
		return false;
	if (read->type == KV_REQUEST_RANGE)
		return true;
	if (read->type == KV_REQUEST_GET)
		return holds_key(holds, read->stream, read->bytes, read->key_size);
	while (kv_steps_next(&steps, &step))
		if (step.operation == KV_STEP_KEYS || holds_key(holds, read->stream, step.key, step.key_size))
			return true;
	return false;
}

/* Ends a hold whose connection is closing. A held key is deleted, unless the bridge is stopping. */
static void leave_hold(struct holds *holds, struct hold *hold)
{
	struct held_key *key = hold->key;
	if (key->holder == hold) {
		key->holder = NULL;
		key->drop = !holds->engine->stopping;
		holds->stats.held--;
	} else if (key->releaser == hold) {
		key->releaser = NULL;
	} else {
		stop_waiting(holds, hold);
	}
	free_hold(holds, hold);
	mark(holds, key);
}

void holds_leave(struct holds *holds, struct stream *stream)
{
	while (!LIST_EMPTY(&stream->holds))
		leave_hold(holds, LIST_FIRST(&stream->holds));
}

/* Changes ---------------------------------------------------------------------------------------------- */

static void on_change(void *arg, const struct kv_event *event)
{
	struct held_key *key = arg;
	if (event->key_size != key->size || event->kind > KV_EVENT_EXPIRE || event->index < key->changed)
		/* Events for other keys, of other kinds or with an older index are ignored. An event with the index key->changed is
		 * handled, because one transaction may change a key more than once. */
		return;
	key->changed = event->index;
	key->gone = event->kind != KV_EVENT_PUT;
	if (key->gone)
		key->foreign = false;
	/* While this module's own write to the key is in flight, do not decide whether the holder has lost the key. The reported change
	 * may come from that write. */
	if (key->write.request == NULL)
		judge(key->holds, key);
	mark(key->holds, key);
}

/* Called when a key's watch has begun, and reports every change after log index `index`. If a client got the key before that index, the
 * key is checked once for a missed change. */
static void on_position(void *arg, uint64_t index)
{
	struct held_key *key = arg;
	if (key->watch_begun)
		return;
	key->watch_begun = true;
	key->look = key->holder != NULL && key->holder->token < index;
	key->began = index;
	key->foreign = false; /* try to take the key again, because its owner may have released it before the watch began */
	mark(key->holds, key);
}

static void on_watch_ended(void *arg, const struct line_problem *why)
{
	struct held_key *key = arg;
	(void)why;
	key->watch = NULL;
	key->holds->lacks_watch = true;
}

static void open_watch(struct held_key *key)
{
	static const struct watch_events events = {.event = on_change, .at = on_position, .ended = on_watch_ended};
	const struct watch_wish wish = {.events = &events, .arg = key, .prefix = key->bytes, .prefix_size = key->size};
	key->watch_begun = false;
	key->watch = watch_open(key->holds->engine->watches, &wish, key->holds->engine->now_ms);
	key->holds->lacks_watch |= key->watch == NULL;
}

/* Opens the missing watches again, and checks their keys for changes that were missed. */
static void mend_watches(struct holds *holds)
{
	struct held_key *key;
	holds->lacks_watch = false;
	holds->mend_ms = holds->engine->now_ms + HOLDS_MEND_MS;
	TAILQ_FOREACH(key, &holds->keys, all)
	{
		if (key->watch != NULL)
			continue;
		open_watch(key);
		key->look = key->holder != NULL;
		key->foreign = false;
		mark(holds, key);
	}
}

void holds_forget(struct holds *holds)
{
	static const struct line_problem restored = {.error = LINE_E_LOST,
						     .text = "the cluster was restored or founded anew; the key may be gone"};
	struct held_key *key;
	if (holds->engine->lease.id != 0)
		lose_lease(holds, &restored);
	lease_forget_former(&holds->engine->lease);
	/* Lease ids, revisions and log indexes start over. So a write or a plan that names one could hit the lock of another host. */
	TAILQ_FOREACH(key, &holds->keys, all)
	{
		if (key->write.request != NULL)
			session_fail(holds->engine, key->write.request, KV_ANSWER_NOT_LEADER);
		if (key->releaser != NULL)
			answer(holds, key->releaser, ANSWER_NOT_FOUND, 0, NULL, 0);
		deadline_clear(&key->spared);
		key->drop = false;
		key->changed = key->retake = 0;
		mark(holds, key);
	}
}

/* Turns ------------------------------------------------------------------------------------------------ */

static struct hold *hold_of_deadline(struct deadline *deadline)
{
	return (struct hold *)(void *)((uint8_t *)deadline - offsetof(struct hold, deadline));
}

static void expire_hold(struct holds *holds, struct hold *hold)
{
	static const struct line_problem unknown = {
		.error = LINE_E_UNKNOWN,
		.text = "no answer within request_timeout_ms; the key may be there for a moment, and is then released"};
	static const struct line_problem no_quorum = {.error = LINE_E_NO_QUORUM,
						      .text = "no leader with a majority within request_timeout_ms; "
							      "the key is not held, see 'status' and try again"};
	struct held_key *key = hold->key;
	if (key->releaser != hold && !hold->expired) {
		hold->expired = true;
		key->foreign = false;
		deadlines_set(&holds->deadlines, &hold->deadline, hold->deadline.ms + holds->engine->options.timeout_ms);
	} else {
		bool unsure = key->releaser == hold || key->taker == hold;
		answer_problem(holds, hold, unsure ? &unknown : &no_quorum);
	}
	mark(holds, key);
}

static void end_sparing(struct holds *holds, struct deadline *deadline)
{
	struct held_key *key = (struct held_key *)(void *)((uint8_t *)deadline - offsetof(struct held_key, spared));
	if (key->write.request != NULL) { /* the write may give the key back to its holder */
		deadlines_set(&holds->spared, deadline, holds->engine->now_ms + LEASE_RENEW_MS);
		return;
	}
	key->drop = true;
	key->foreign = false;
	key->retake = 0;
	mark(holds, key);
}

void holds_turn(struct holds *holds)
{
	TAILQ_HEAD(, held_key) dirty = TAILQ_HEAD_INITIALIZER(dirty);
	struct deadline *deadline;
	struct held_key *key;
	if (holds->lacks_watch && holds->engine->now_ms >= holds->mend_ms)
		mend_watches(holds);
	while ((deadline = deadlines_take(&holds->deadlines, holds->engine->now_ms)) != NULL)
		expire_hold(holds, hold_of_deadline(deadline));
	while ((deadline = deadlines_take(&holds->spared, holds->engine->now_ms)) != NULL)
		end_sparing(holds, deadline);
	tend_lease(holds);
	/* The queued keys are moved to a separate list, so that a key that proceed() queues again waits for the next turn of the event
	 * loop. proceed() does that if it has no room to submit a write. */
	TAILQ_CONCAT(&dirty, &holds->dirty, dirty);
	while ((key = TAILQ_FIRST(&dirty)) != NULL) {
		TAILQ_REMOVE(&dirty, key, dirty);
		key->is_dirty = false;
		proceed(holds, key);
	}
	holds->turned_ms = holds->engine->now_ms;
}

uint64_t holds_due_ms(const struct holds *holds)
{
	if (TAILQ_EMPTY(&holds->keys))
		return lease_due_ms(&holds->engine->lease, false);
	uint64_t due_ms = min_u64(min_u64(holds->deadlines.next_ms, holds->spared.next_ms), lease_due_ms(&holds->engine->lease, true));
	if (!TAILQ_EMPTY(&holds->dirty))
		due_ms = min_u64(due_ms, holds->turned_ms + OWN_AGAIN_MS);
	return holds->lacks_watch ? min_u64(due_ms, holds->mend_ms) : due_ms;
}

/* Life ------------------------------------------------------------------------------------------------ */

struct holds *holds_new(struct engine *engine)
{
	struct holds *holds = memory_zero(1, sizeof *holds);
	if (holds == NULL)
		return NULL;
	holds->engine = engine;
	lease_start(&engine->lease, engine);
	TAILQ_INIT(&holds->keys);
	TAILQ_INIT(&holds->dirty);
	return holds;
}

void holds_free(struct holds *holds)
{
	while (holds != NULL && !TAILQ_EMPTY(&holds->keys))
		free_key(holds, TAILQ_FIRST(&holds->keys));
	memory_free(holds);
}

void holds_stop(struct holds *holds)
{
	static const struct line_problem stopping = {.error = LINE_E_BUSY,
						     .text = "the bridge stops; the key is not held, ask the next one"};
	holds_refuse_all(holds, &stopping);
	lease_stop(&holds->engine->lease);
}

struct holds_stats holds_get_stats(const struct holds *holds)
{
	struct holds_stats stats = holds->stats;
	stats.renewed_ms = holds->engine->lease.id != 0 ? holds->engine->lease.renewed_ms : 0;
	return stats;
}

/* NOLINTEND(clang-analyzer-unix.Malloc) */
