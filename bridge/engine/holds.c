/* See holds.h: keys, the clients that hold them or wait for them, and their lease. */
#include "bridge/engine/holds.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"
#include "daemon/base/hash.h"
#include "daemon/base/bytes.h"
#include "kv/store/command.h"

#define HOLDS_LEASE_MS 10000u
#define HOLDS_RENEW_MS 3000u /* from one renewal to the next */
/* After the last renewal that was acknowledged was handed over. The two seconds up to the end of the lease are for clocks that run
 * differently, and for an outage, which counts as one second however short it was. */
#define HOLDS_LOST_MS 8000u
#define HOLDS_FORMER_MAX 4u
#define HOLDS_LEASE_WRITES_MAX 8u
#define HOLDS_BUCKETS 4096u
#define HOLDS_AGAIN_MS 5u /* after a write for which there was no room */

enum holds_write_kind {
	WRITE_OPEN,
	WRITE_RENEW,
	WRITE_END,
	WRITE_TAKE,   /* puts a key that is not there */
	WRITE_RETAKE, /* puts a key again that this host had, or that the client holds */
	WRITE_DROP,   /* removes a key of the lease */
	WRITE_LOOK,   /* changes nothing: whose is the key? */
};

struct held_key {
	TAILQ_ENTRY(held_key) bucket;
	TAILQ_ENTRY(held_key) all;
	TAILQ_ENTRY(held_key) dirty; /* if is_dirty */
	bool is_dirty;
	TAILQ_HEAD(, hold) waiting; /* in the order of their requests */
	TAILQ_HEAD(, hold) lookers;
	struct hold *holder;
	void *watch;
	struct hold *taker;    /* whose put is under way, among those that wait; NULL: it has left */
	struct hold *releaser; /* waits for the end of a WRITE_DROP */
	struct holds_write write;
	uint64_t
		retake; /* this host had the key at this revision, and the first that waits wants it with the same value; 0: no */
	uint64_t changed; /* index of the newest change by somebody else … */
	bool gone;	  /* … which removed it */
	bool foreign;	  /* it is somebody else's as far as is known */
	bool drop;	  /* it may be there without a holder */
	uint64_t lease;	  /* that it is on, if `drop` */
	bool look;	  /* whether it is still the one that is held */
	uint16_t size;
	uint8_t bytes[];
};

struct holds {
	struct holds_options options;
	TAILQ_HEAD(, held_key) buckets[HOLDS_BUCKETS];
	TAILQ_HEAD(, held_key) keys;
	TAILQ_HEAD(, held_key) dirty; /* to be looked at in the next turn */
	struct deadlines deadlines;
	struct holds_stats stats;
	size_t bytes;
	bool stopping;
	uint64_t now_ms; /* of the last turn */

	uint64_t lease;	     /* 0: none */
	uint64_t renewed_ms; /* its last renewal that was acknowledged was handed over then */
	uint64_t next_ms;    /* when to renew it, or to open one */
	bool opening;
	uint64_t former[HOLDS_FORMER_MAX]; /* leases that this host had, the newest first; 0: none */
	bool renews_former;
	struct holds_write writes[HOLDS_LEASE_WRITES_MAX]; /* of leases */
};

/* NOLINTBEGIN(clang-analyzer-unix.Malloc): clang 14 does not follow TAILQ_REMOVE */

/* Keys ------------------------------------------------------------------------------------------------- */

static struct held_key *find_key(struct holds *holds, const uint8_t *bytes, size_t size)
{
	struct held_key *key;
	TAILQ_FOREACH(key, &holds->buckets[hash_bytes(bytes, size) % HOLDS_BUCKETS], bucket)
	{
		if (key->size == size && memcmp(key->bytes, bytes, size) == 0)
			return key;
	}
	return NULL;
}

static struct held_key *make_key(struct holds *holds, const uint8_t *bytes, size_t size)
{
	struct held_key *key = memory_zero(1, sizeof *key + size);
	if (key != NULL)
		key->watch = holds->options.events.watch(holds->options.events.arg, bytes, size);
	if (key == NULL || key->watch == NULL) {
		memory_free(key);
		return NULL;
	}
	TAILQ_INIT(&key->waiting);
	TAILQ_INIT(&key->lookers);
	key->size = (uint16_t)size;
	memcpy(key->bytes, bytes, size);
	TAILQ_INSERT_TAIL(&holds->buckets[hash_bytes(bytes, size) % HOLDS_BUCKETS], key, bucket);
	TAILQ_INSERT_TAIL(&holds->keys, key, all);
	holds->bytes += size;
	return key;
}

/* The next turn looks at the key. */
static void mark(struct holds *holds, struct held_key *key)
{
	if (key->is_dirty)
		return;
	key->is_dirty = true;
	TAILQ_INSERT_TAIL(&holds->dirty, key, dirty);
}

static void free_key(struct holds *holds, struct held_key *key)
{
	raft_assert(!key->is_dirty && !key->write.busy && key->holder == NULL && key->releaser == NULL);
	holds->options.events.unwatch(holds->options.events.arg, key->watch);
	TAILQ_REMOVE(&holds->buckets[hash_bytes(key->bytes, key->size) % HOLDS_BUCKETS], key, bucket);
	TAILQ_REMOVE(&holds->keys, key, all);
	holds->bytes -= key->size;
	memory_free(key);
}

/* Clients ---------------------------------------------------------------------------------------------- */

static void free_hold(struct holds *holds, struct hold *hold)
{
	deadlines_clear(&holds->deadlines, &hold->deadline);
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
	key->retake = 0; /* the next one may want another value */
}

/* Any verdict but HOLD_TAKEN. */
static void answer(struct holds *holds, struct hold *hold, const struct hold_answer *answer)
{
	if (hold->key->releaser == hold)
		hold->key->releaser = NULL;
	else
		stop_waiting(holds, hold);
	holds->options.events.answered(holds->options.events.arg, hold, answer);
	free_hold(holds, hold);
}

static void answer_problem(struct holds *holds, struct hold *hold, const struct line_problem *problem)
{
	answer(holds, hold, &(struct hold_answer){.verdict = HOLD_PROBLEM, .problem = *problem});
}

/* Who waits no longer is told whose the key is. */
static void answer_expired(struct holds *holds, struct held_key *key, uint64_t revision, const uint8_t *value,
			   uint32_t value_size)
{
	const struct hold_answer held = {
		.verdict = HOLD_HELD, .number = revision, .value = value, .value_size = value_size};
	struct hold *next;
	for (struct hold *hold = TAILQ_FIRST(&key->waiting); hold != NULL; hold = next) {
		next = TAILQ_NEXT(hold, waiting);
		if (hold->expired && (key->holder == NULL || hold->owner != key->holder->owner))
			answer(holds, hold, &held);
	}
}

/* The same for who only looks. revision 0: there is no such key. */
static void answer_lookers(struct holds *holds, struct held_key *key, uint64_t revision, const uint8_t *value,
			   uint32_t value_size)
{
	const struct hold_answer found = {.verdict = revision != 0 ? HOLD_HELD : HOLD_NOT_FOUND,
					  .number = revision,
					  .value = value,
					  .value_size = value_size};
	while (!TAILQ_EMPTY(&key->lookers))
		answer(holds, TAILQ_FIRST(&key->lookers), &found);
}

static void end_hold(struct holds *holds, struct held_key *key, const struct line_problem *why)
{
	struct hold *hold = key->holder;
	key->holder = NULL;
	holds->stats.held--;
	holds->stats.lost += why != NULL;
	holds->options.events.ended(holds->options.events.arg, hold, why);
	free_hold(holds, hold);
}

/* Whether another request has changed the key since its client got it. */
static void judge(struct holds *holds, struct held_key *key)
{
	static const struct line_problem changed = {.error = LINE_E_LOST,
						    .text = "another request has changed the key. If this machine was "
							    "cloned while it held the key, the clone has taken it"},
					 removed = {.error = LINE_E_LOST,
						    .text = "another request has deleted the key"};
	if (key->holder == NULL || key->changed <= key->holder->token)
		return;
	end_hold(holds, key, key->gone ? &removed : &changed);
	key->drop = !key->gone; /* what changes a value leaves the key on the lease */
}

/* Everybody who holds a key has lost it; what waits needs another lease. */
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

/* The same problem for everybody who waits. */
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

/* Writes of leases ------------------------------------------------------------------------------------- */

/* False: there is no room for it. */
static bool hand_over_lease(struct holds *holds, enum holds_write_kind kind, uint64_t lease, uint32_t lasts_ms,
			    uint64_t now_ms)
{
	struct holds_write *write = holds->writes;
	while (write < holds->writes + HOLDS_LEASE_WRITES_MAX && write->busy)
		write++;
	if (write == holds->writes + HOLDS_LEASE_WRITES_MAX)
		return false;
	*write = (struct holds_write){.operation = KV_LEASE,
				      .lease = lease,
				      .lasts_ms = lasts_ms,
				      .handed_ms = now_ms,
				      .kind = (uint8_t)kind};
	write->busy = holds->options.events.write(holds->options.events.arg, write);
	return write->busy;
}

static void remember(struct holds *holds, uint64_t lease)
{
	holds->options.events.remember(holds->options.events.arg, lease);
}

/* The lease: Life -------------------------------------------------------------------------------------- */

static bool holds_lease_is_former(const struct holds *holds, uint64_t lease)
{
	for (unsigned k = 0; k < HOLDS_FORMER_MAX; k++)
		if (lease != 0 && holds->former[k] == lease)
			return true;
	return false;
}

/* The lease ends `lasts_ms` after the members hear of this. */
static void leave_lease(struct holds *holds, uint32_t lasts_ms, uint64_t now_ms)
{
	for (unsigned k = HOLDS_FORMER_MAX - 1; k > 0; k--)
		holds->former[k] = holds->former[k - 1];
	holds->former[0] = holds->lease;
	/* If there is no room for this, the lease ends by itself: nobody renews it. */
	(void)hand_over_lease(holds, WRITE_END, holds->lease, lasts_ms, now_ms);
	holds->lease = 0;
	holds->next_ms = now_ms;
}

/* It ends, or has ended: the store has forgotten it, or it was not renewed in time. */
static void holds_lease_lose(struct holds *holds, const struct line_problem *why, uint64_t now_ms)
{
	raft_assert(holds->lease != 0);
	leave_lease(holds, HOLDS_LEASE_MS - HOLDS_LOST_MS, now_ms); /* clients need time to stop their work */
	holds_lose_all(holds, why);
}

/* Clients that held keys when the bridge before ended get the time of a whole lease to come back. */
static void renew_former(struct holds *holds, uint64_t now_ms)
{
	holds->renews_former = !hand_over_lease(holds, WRITE_RENEW, holds->former[0], HOLDS_LEASE_MS, now_ms);
}

static void renew(struct holds *holds, uint64_t now_ms)
{
	if (TAILQ_EMPTY(&holds->keys)) {
		leave_lease(holds, 0, now_ms);
		remember(holds, 0);
		return;
	}
	(void)hand_over_lease(holds, WRITE_RENEW, holds->lease, HOLDS_LEASE_MS, now_ms);
	holds->next_ms = now_ms + HOLDS_RENEW_MS;
}

static void holds_lease_turn(struct holds *holds, uint64_t now_ms)
{
	static const struct line_problem late = {
		.error = LINE_E_LOST,
		.text = "the members have not confirmed for 8 s that the key is still held; another "
			"client may get it"};
	if (holds->lease != 0 && now_ms >= holds->renewed_ms + HOLDS_LOST_MS)
		holds_lease_lose(holds, &late, now_ms);
	if (holds->renews_former)
		renew_former(holds, now_ms);
	if (now_ms < holds->next_ms)
		return;
	if (holds->lease != 0)
		renew(holds, now_ms);
	else if (!TAILQ_EMPTY(&holds->keys) && !holds->opening && !holds->stopping)
		holds->opening = hand_over_lease(holds, WRITE_OPEN, 0, HOLDS_LEASE_MS, now_ms);
}

static uint64_t holds_lease_due_ms(const struct holds *holds)
{
	uint64_t lost_ms = holds->renewed_ms + HOLDS_LOST_MS;
	if (holds->lease == 0) /* there was no room to open one, if one is necessary */
		return holds->opening || holds->stopping || TAILQ_EMPTY(&holds->keys) ? UINT64_MAX
										      : holds->now_ms + HOLDS_AGAIN_MS;
	return lost_ms < holds->next_ms ? lost_ms : holds->next_ms;
}

/* The lease: Outcomes ---------------------------------------------------------------------------------- */

static void take_opened(struct holds *holds, const struct holds_write *write, const struct holds_outcome *outcome,
			uint64_t now_ms)
{
	static const struct line_problem too_many = {
		.error = LINE_E_BUSY,
		.text = "clients of too many hosts hold keys; the key is not held, try again later"};
	holds->opening = false;
	if (outcome->fate == HOLDS_REFUSED || (outcome->fate == HOLDS_DONE && outcome->number == 0)) {
		holds_refuse_all(holds, outcome->fate == HOLDS_REFUSED ? &outcome->problem : &too_many);
		return;
	}
	if (outcome->fate == HOLDS_DONE) {
		holds->lease = outcome->number;
		holds->renewed_ms = write->handed_ms;
		holds->next_ms = write->handed_ms + HOLDS_RENEW_MS;
		remember(holds, holds->lease);
	}
	holds_lease_turn(holds, now_ms);
	holds_try_all(holds);
}

static void take_renewed(struct holds *holds, const struct holds_write *write, const struct holds_outcome *outcome,
			 uint64_t now_ms)
{
	static const struct line_problem ended = {
		.error = LINE_E_LOST,
		.text = "the members have not heard of this host for 10 s; another client may have the key"};
	if (write->lease != holds->lease || outcome->fate != HOLDS_DONE)
		return;
	if (outcome->number == 0)
		holds_lease_lose(holds, &ended, now_ms);
	else if (write->handed_ms > holds->renewed_ms)
		holds->renewed_ms = write->handed_ms;
}

static void holds_lease_written(struct holds *holds, struct holds_write *write, const struct holds_outcome *outcome,
				uint64_t now_ms)
{
	raft_assert(write->busy);
	write->busy = false;
	if (write->kind == WRITE_OPEN)
		take_opened(holds, write, outcome, now_ms);
	else if (write->kind == WRITE_RENEW)
		take_renewed(holds, write, outcome, now_ms);
}

/* Writes ----------------------------------------------------------------------------------------------- */

static void hand_over(struct holds *holds, struct held_key *key, enum holds_write_kind kind, struct kv_step step,
		      uint64_t now_ms)
{
	step.key = key->bytes;
	step.key_size = key->size;
	step.flags |= KV_STEP_VALUE;
	key->write = (struct holds_write){.operation = KV_TRANSACTION,
					  .lease = step.lease,
					  .step = step,
					  .key = key,
					  .handed_ms = now_ms,
					  .kind = (uint8_t)kind};
	key->write.busy = holds->options.events.write(holds->options.events.arg, &key->write);
	if (!key->write.busy)
		mark(holds, key);
}

/* Puts the key for the first that waits. revision: that this host has it at; 0: nobody has it. */
static void put_key(struct holds *holds, struct held_key *key, uint64_t revision, uint64_t now_ms)
{
	struct hold *first = TAILQ_FIRST(&key->waiting);
	const struct kv_step step = {.operation = KV_STEP_PUT,
				     .condition = KV_IF_REVISION,
				     .revision = revision,
				     .flags = KV_STEP_LEASE,
				     .lease = holds->lease,
				     .argument = first->value,
				     .argument_size = first->value_size};
	key->taker = first;
	key->retake = 0;
	hand_over(holds, key, revision != 0 ? WRITE_RETAKE : WRITE_TAKE, step, now_ms);
	if (!key->write.busy)
		key->taker = NULL;
}

static void drop_key(struct holds *holds, struct held_key *key, uint64_t now_ms)
{
	hand_over(holds, key, WRITE_DROP,
		  (struct kv_step){.operation = KV_STEP_DELETE, .condition = KV_IF_LEASED, .revision = key->lease},
		  now_ms);
}

/* Deletes the key if it is absent. */
static void look_at_key(struct holds *holds, struct held_key *key, uint64_t now_ms)
{
	hand_over(holds, key, WRITE_LOOK, (struct kv_step){.operation = KV_STEP_DELETE, .condition = KV_IF_ABSENT},
		  now_ms);
}

/* What the key needs next. */
static void proceed(struct holds *holds, struct held_key *key, uint64_t now_ms)
{
	if (key->write.busy)
		return;
	if (key->drop) {
		drop_key(holds, key, now_ms);
		return;
	}
	if (key->holder != NULL) {
		const struct hold *holder = key->holder;
		answer_expired(holds, key, holder->token, holder->value, holder->value_size);
		answer_lookers(holds, key, holder->token, holder->value, holder->value_size);
	} else if (!TAILQ_EMPTY(&key->lookers)) {
		look_at_key(holds, key, now_ms);
		return;
	}
	struct hold *first = TAILQ_FIRST(&key->waiting);
	if (key->holder != NULL) {
		if (first != NULL && first->owner == key->holder->owner)
			put_key(holds, key, key->holder->token, now_ms);
		else if (key->look)
			look_at_key(holds, key, now_ms);
		return;
	}
	if (first == NULL)
		free_key(holds, key);
	else if (holds->lease != 0 && !key->foreign)
		put_key(holds, key, key->retake, now_ms);
}

/* Outcomes --------------------------------------------------------------------------------------------- */

static void take_key(struct holds *holds, struct held_key *key, uint64_t token)
{
	struct hold *taker = key->taker;
	if (key->holder != NULL)
		end_hold(holds, key, NULL);
	stop_waiting(holds, taker);
	deadlines_clear(&holds->deadlines, &taker->deadline);
	taker->token = token;
	key->holder = taker;
	key->look = token < key->write.began; /* else no change since then can have been missed */
	holds->stats.held++;
	holds->options.events.answered(holds->options.events.arg, taker,
				       &(struct hold_answer){.verdict = HOLD_TAKEN, .number = token});
}

/* The first that waits and wants this very value. */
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

/* The key is there, and not on the revision that was expected. index: of the entry that found that out. */
static void meet_other(struct holds *holds, struct held_key *key, const struct kv_result *result, uint64_t index)
{
	uint64_t lease = (uint64_t)result->number;
	if (result->revision == 0)
		return; /* it was to be put again, and is gone */
	bool ours = lease != 0 && lease == holds->lease;
	if (ours || holds_lease_is_former(holds, lease)) {
		struct hold *hold = find_value(key, result);
		if (hold != NULL) {
			TAILQ_REMOVE(&key->waiting, hold, waiting);
			TAILQ_INSERT_HEAD(&key->waiting, hold, waiting);
			key->retake = result->revision;
			return;
		}
	}
	if (ours) { /* nobody on this host has it: what put it there was given up */
		key->drop = true;
		key->lease = lease;
		return;
	}
	key->foreign = index >= key->write.began && (!key->gone || key->changed < index);
	if (key->foreign)
		answer_expired(holds, key, result->revision, result->value, result->value_size);
}

static void take_put(struct holds *holds, struct held_key *key, const struct holds_outcome *outcome, uint64_t now_ms)
{
	static const struct line_problem unsure = {.error = LINE_E_LOST,
						   .text = "the members have forgotten what this host wrote last"};
	static const struct line_problem ended = {
		.error = LINE_E_LOST,
		.text = "the members have not heard of this host for 10 s; another client may have the key"};
	const struct kv_result *result = &outcome->result;
	bool valid = key->taker != NULL && key->write.lease == holds->lease;
	key->lease = key->write.lease;
	if (outcome->fate == HOLDS_UNKNOWN) {
		if (key->holder != NULL)
			end_hold(holds, key, &unsure);
		key->drop = true;
	} else if (outcome->fate == HOLDS_REFUSED) {
		if (key->taker != NULL)
			answer_problem(holds, key->taker, &outcome->problem);
	} else if (result->status == KV_STEP_OK && valid) {
		take_key(holds, key, result->revision);
	} else if (result->status == KV_STEP_OK && !holds->stopping) {
		if (key->holder != NULL) /* its connection asked for the key again, and left */
			end_hold(holds, key, &unsure);
		key->drop = true;
	} else if (result->status == KV_STEP_NOT_FOUND) {
		if (key->write.lease == holds->lease)
			holds_lease_lose(holds, &ended, now_ms);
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

static void take_drop(struct holds *holds, struct held_key *key, const struct holds_outcome *outcome)
{
	const struct kv_result *result = &outcome->result;
	struct hold_answer released = {.verdict = HOLD_RELEASED, .number = outcome->number};
	key->drop = outcome->fate == HOLDS_UNKNOWN; /* once more: then it is sure */
	if (key->releaser == NULL)
		return;
	if (key->drop) {
		key->releaser->expired = true;
		return;
	}
	if (outcome->fate == HOLDS_REFUSED)
		released = (struct hold_answer){.verdict = HOLD_PROBLEM, .problem = outcome->problem};
	else if (result->status == KV_STEP_MISMATCH)
		released = (struct hold_answer){.verdict = HOLD_HELD,
						.number = result->revision,
						.value = result->value,
						.value_size = result->value_size};
	else if (result->status != KV_STEP_OK && !key->releaser->expired)
		released.verdict = HOLD_NOT_FOUND;
	answer(holds, key->releaser, &released);
}

static void take_look(struct holds *holds, struct held_key *key, const struct holds_outcome *outcome)
{
	const struct kv_result *result = &outcome->result;
	key->look =
		outcome->fate == HOLDS_UNKNOWN || (outcome->fate == HOLDS_DONE && outcome->number < key->write.began);
	if (outcome->fate == HOLDS_DONE && key->holder == NULL)
		answer_lookers(holds, key, result->revision, result->value, result->value_size);
	while (outcome->fate == HOLDS_REFUSED && !TAILQ_EMPTY(&key->lookers))
		answer_problem(holds, TAILQ_FIRST(&key->lookers), &outcome->problem);
	if (outcome->fate != HOLDS_DONE || key->holder == NULL || outcome->result.revision == key->holder->token)
		return;
	key->changed = outcome->number;
	key->gone = outcome->result.revision == 0;
}

void holds_written(struct holds *holds, struct holds_write *write, const struct holds_outcome *outcome, uint64_t now_ms)
{
	struct held_key *key = write->key;
	if (key == NULL) {
		holds_lease_written(holds, write, outcome, now_ms);
		return;
	}
	raft_assert(write->busy);
	write->busy = false;
	if (write->kind == WRITE_DROP)
		take_drop(holds, key, outcome);
	else if (write->kind == WRITE_LOOK)
		take_look(holds, key, outcome);
	else
		take_put(holds, key, outcome, now_ms);
	judge(holds, key);
	mark(holds, key);
}

/* Requests --------------------------------------------------------------------------------------------- */

struct hold *hold_new(struct holds *holds, const struct hold_wish *wish, uint64_t now_ms)
{
	struct held_key *key = find_key(holds, wish->key, wish->key_size);
	size_t bytes = wish->value_size + (key == NULL ? wish->key_size : 0);
	raft_assert(wish->key_size > 0 && wish->key_size <= KV_KEY_SIZE_MAX);
	if (holds->stats.held + holds->stats.waiting >= HOLDS_MAX || holds->bytes + bytes > HOLDS_BYTES_MAX)
		return NULL;
	struct hold *hold = memory_zero(1, sizeof *hold + wish->value_size);
	if (hold != NULL && key == NULL)
		key = make_key(holds, wish->key, wish->key_size);
	if (hold == NULL || key == NULL) {
		memory_free(hold);
		return NULL;
	}
	hold->owner = wish->owner;
	hold->request = wish->request;
	hold->key = key;
	hold->value_size = wish->value_size;
	put_bytes(hold->value, wish->value, wish->value_size);
	holds->bytes += wish->value_size;
	holds->stats.waiting++;
	hold->only_looks = wish->only_looks;
	if (hold->only_looks)
		TAILQ_INSERT_TAIL(&key->lookers, hold, waiting);
	else if (key->holder != NULL && key->holder->owner == hold->owner)
		TAILQ_INSERT_HEAD(&key->waiting, hold, waiting);
	else
		TAILQ_INSERT_TAIL(&key->waiting, hold, waiting);
	hold->expired = wish->wait_ms == 0;
	deadlines_set(&holds->deadlines, &hold->deadline,
		      now_ms + (hold->expired ? holds->options.timeout_ms : wish->wait_ms));
	key->foreign = false; /* who comes back to a key that it had must try */
	mark(holds, key);
	return hold;
}

bool hold_has_key(const struct hold *hold, const uint8_t *key, size_t key_size)
{
	return hold->key->size == key_size && memcmp(hold->key->bytes, key, key_size) == 0;
}

void hold_release(struct holds *holds, struct hold *hold, void *request, uint64_t now_ms)
{
	struct held_key *key = hold->key;
	raft_assert(key->holder == hold && key->releaser == NULL);
	key->holder = NULL;
	key->releaser = hold;
	key->drop = true;
	holds->stats.held--;
	hold->request = request;
	hold->expired = false;
	deadlines_set(&holds->deadlines, &hold->deadline, now_ms + holds->options.timeout_ms);
	mark(holds, key);
}

void hold_leave(struct holds *holds, struct hold *hold)
{
	struct held_key *key = hold->key;
	if (key->holder == hold) {
		key->holder = NULL;
		key->drop = !holds->stopping;
		holds->stats.held--;
	} else if (key->releaser == hold) {
		key->releaser = NULL;
	} else {
		stop_waiting(holds, hold);
	}
	free_hold(holds, hold);
	mark(holds, key);
}

/* Changes ---------------------------------------------------------------------------------------------- */

void holds_changed(struct holds *holds, const uint8_t *bytes, size_t size, enum kv_event_kind kind, uint64_t index)
{
	struct held_key *key = find_key(holds, bytes, size);
	if (key == NULL || kind == KV_EVENT_TIME || kind == KV_EVENT_TIMELESS || index < key->changed)
		return; /* a transaction may change the key more than once: the last change counts */
	key->changed = index;
	key->gone = kind != KV_EVENT_PUT;
	if (key->gone)
		key->foreign = false;
	if (!key->write.busy) /* or its outcome says first whose change this was */
		judge(holds, key);
	mark(holds, key);
}

void holds_began(struct holds *holds, const uint8_t *bytes, size_t size, uint64_t index)
{
	struct held_key *key = find_key(holds, bytes, size);
	if (key == NULL)
		return;
	key->look = key->holder != NULL && key->holder->token < index;
	key->write.began = index;
	key->foreign = false; /* it may be free by now */
	mark(holds, key);
}

void holds_unsure(struct holds *holds)
{
	struct held_key *key;
	TAILQ_FOREACH(key, &holds->keys, all)
	{
		key->look = key->holder != NULL;
		key->foreign = false;
		mark(holds, key);
	}
}

void holds_forget(struct holds *holds, uint64_t now_ms)
{
	static const struct line_problem restored = {
		.error = LINE_E_LOST, .text = "the cluster was restored or founded anew; the key may be gone"};
	struct held_key *key;
	if (holds->lease != 0)
		holds_lease_lose(holds, &restored, now_ms);
	memset(holds->former, 0, sizeof holds->former);
	TAILQ_FOREACH(key, &holds->keys, all)
	key->changed = 0; /* indexes begin again */
}

/* Turns ------------------------------------------------------------------------------------------------ */

static struct hold *hold_of_deadline(struct deadline *deadline)
{
	return (struct hold *)(void *)((uint8_t *)deadline - offsetof(struct hold, deadline));
}

static void expire(struct holds *holds, struct hold *hold)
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
		deadlines_set(&holds->deadlines, &hold->deadline, hold->deadline.ms + holds->options.timeout_ms);
	} else {
		bool unsure = key->releaser == hold || key->taker == hold;
		answer_problem(holds, hold, unsure ? &unknown : &no_quorum);
	}
	mark(holds, key);
}

static bool is_idle(const struct holds *holds)
{
	return TAILQ_EMPTY(&holds->keys) && holds->lease == 0 && !holds->renews_former;
}

void holds_turn(struct holds *holds, uint64_t now_ms)
{
	TAILQ_HEAD(, held_key) dirty = TAILQ_HEAD_INITIALIZER(dirty);
	struct deadline *deadline;
	struct held_key *key;
	if (is_idle(holds))
		return;
	while ((deadline = deadlines_take(&holds->deadlines, now_ms)) != NULL)
		expire(holds, hold_of_deadline(deadline));
	holds_lease_turn(holds, now_ms);
	/* Those for which there is no room are left for the next turn. */
	TAILQ_CONCAT(&dirty, &holds->dirty, dirty);
	while ((key = TAILQ_FIRST(&dirty)) != NULL) {
		TAILQ_REMOVE(&dirty, key, dirty);
		key->is_dirty = false;
		proceed(holds, key, now_ms);
	}
	holds->now_ms = now_ms;
}

uint64_t holds_due_ms(const struct holds *holds)
{
	uint64_t due_ms = deadlines_due_ms(&holds->deadlines), lease_ms = holds_lease_due_ms(holds);
	if (is_idle(holds))
		return UINT64_MAX;
	if (lease_ms < due_ms)
		due_ms = lease_ms;
	if ((!TAILQ_EMPTY(&holds->dirty) || holds->renews_former) && holds->now_ms + HOLDS_AGAIN_MS < due_ms)
		due_ms = holds->now_ms + HOLDS_AGAIN_MS;
	return due_ms;
}

/* Life ------------------------------------------------------------------------------------------------- */

struct holds *holds_new(const struct holds_options *options)
{
	struct holds *holds = memory_zero(1, sizeof *holds);
	if (holds == NULL)
		return NULL;
	holds->options = *options;
	holds->former[0] = options->former;
	holds->renews_former = options->former != 0;
	for (unsigned k = 0; k < HOLDS_BUCKETS; k++)
		TAILQ_INIT(&holds->buckets[k]);
	TAILQ_INIT(&holds->keys);
	TAILQ_INIT(&holds->dirty);
	deadlines_init(&holds->deadlines);
	return holds;
}

struct holds *holds_free(struct holds *holds)
{
	if (holds == NULL)
		return NULL;
	struct held_key *key;
	while ((key = TAILQ_FIRST(&holds->keys)) != NULL) {
		/* Their clients are gone already. */
		raft_assert(key->holder == NULL && key->releaser == NULL && TAILQ_EMPTY(&key->waiting) &&
			    TAILQ_EMPTY(&key->lookers));
		holds->options.events.unwatch(holds->options.events.arg, key->watch);
		TAILQ_REMOVE(&holds->keys, key, all);
		memory_free(key);
	}
	memory_free(holds);
	return NULL;
}

void holds_stop(struct holds *holds, uint64_t now_ms)
{
	static const struct line_problem stopping = {.error = LINE_E_BUSY,
						     .text = "the bridge stops; the key is not held, ask the next one"};
	holds->stopping = true;
	holds_refuse_all(holds, &stopping);
	if (holds->lease != 0)
		holds->next_ms = now_ms; /* a whole lease for the clients to come back in */
}

struct holds_stats holds_get_stats(const struct holds *holds)
{
	struct holds_stats stats = holds->stats;
	stats.renewed_ms = holds->lease != 0 ? holds->renewed_ms : 0;
	return stats;
}

/* NOLINTEND(clang-analyzer-unix.Malloc) */
