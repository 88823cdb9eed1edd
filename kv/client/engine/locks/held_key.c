/*
 * The state machine of one key that clients hold or wait for. A key has at most one write in flight, and a watch that reports its changes.
 *
 * Reading order: held_key_proceed decides what a key needs next, held_key_written handles the outcome of a write, and on_change handles a
 * watch event.
 */
#include "kv/client/engine/locks/holds_internal.h"

#include "common/base/hash.h"
#include "kv/format/operation_numbers.h"

/* NOLINTBEGIN(clang-analyzer-unix.Malloc): clang 14 does not follow TAILQ_REMOVE */

static bool is_writing(const struct held_key *key)
{
	return key->write.request != NULL;
}

void held_key_mark(struct held_key *key)
{
	if (key->dirty.tqe_prev == NULL)
		TAILQ_INSERT_TAIL(&key->holds->dirty, key, dirty);
}

void held_key_retry(struct held_key *key)
{
	if (key->state == KEY_FOREIGN)
		key->state = KEY_FREE;
	held_key_mark(key);
}

/* Changes ---------------------------------------------------------------------------------------------- */

/* Revokes the lock if the key has changed since its holder acquired it. */
static void check_holder(struct held_key *key)
{
	static const struct line_problem changed = {.error = LINE_E_LOST,
						    .text = "another request has changed the key. If this machine was "
							    "cloned while it held the key, the clone has taken it"};
	static const struct line_problem removed = {.error = LINE_E_LOST, .text = "another request has deleted the key"};
	static const struct line_problem expired = {
		.error = LINE_E_LOST, .text = "the key has expired, because it was not renewed in time; another client may hold it"};
	if (key->holder == NULL || key->change.index <= key->holder->token)
		return;
	if (key->holds->engine->now_ms >= key->holder->expires_ms)
		hold_lose(key->holder, &expired);
	else
		hold_lose(key->holder, key->change.removed ? &removed : &changed);
	if (!key->change.removed)
		key->state = KEY_ABANDONED; /* an overwritten key may still be attached to this bridge's lease */
}

/* Records that the key had its holder's revision at log index `index`. It must be checked again if the watch began later. */
static void record_verified(struct held_key *key, uint64_t index)
{
	key->state = index < key->watched_from ? KEY_UNVERIFIED : KEY_HELD;
}

/* Records a change that the outcome of a write has shown. */
static void record_change(struct held_key *key, const struct own_outcome *outcome)
{
	key->change = (struct known_change){.index = outcome->number, .removed = outcome->result.revision == 0};
}

static bool is_free_after(const struct known_change *change)
{
	return change->removed || change->released;
}

static void on_change(void *arg, const struct kv_event *event)
{
	struct held_key *key = arg;
	/* An event with the same index as the last one counts, because one transaction may change a key more than once. */
	if (event->key_size != key->size || event->kind > KV_EVENT_EXPIRE || event->index < key->change.index)
		return;
	bool ends_hold = key->holder != NULL && key->change.index <= key->holder->token && event->index > key->holder->token;
	if (ends_hold && event->kind != KV_EVENT_PUT)
		key->holder->expires_ms = event->kind == KV_EVENT_EXPIRE ? 0 : UINT64_MAX;
	key->change = (struct known_change){.index = event->index,
					    .removed = event->kind != KV_EVENT_PUT,
					    .released = event->details.lease == 0 && event->details.attributes.lock_index > 0};
	/* While the key's own write is in flight, the change may come from that write. */
	if (!is_writing(key))
		check_holder(key);
	if (is_free_after(&key->change))
		held_key_retry(key);
	else
		held_key_mark(key);
}

/* The first call reports that the watch has begun. The key may have been changed or released before that. */
static void on_position(void *arg, uint64_t index)
{
	struct held_key *key = arg;
	if (key->watched_from != 0)
		return;
	key->watched_from = index;
	if (key->holder != NULL)
		record_verified(key, key->holder->token);
	held_key_retry(key);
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
	const struct watch_options options = {
		.events = &events, .arg = key, .prefix = key->bytes, .prefix_size = key->size, .details = true};
	key->watched_from = 0;
	key->watch = watch_open(key->holds->engine->watches, &options, key->holds->engine->now_ms);
	key->holds->lacks_watch |= key->watch == NULL;
}

void held_key_reopen_watch(struct held_key *key)
{
	open_watch(key);
	if (key->holder != NULL)
		key->state = KEY_UNVERIFIED;
	held_key_retry(key);
}

/* The table of keys ------------------------------------------------------------------------------------ */

struct held_key *held_key_find(const struct holds *holds, const uint8_t *bytes, size_t size)
{
	struct held_key *key;
	LIST_FOREACH (key, &holds->buckets[hash_bytes(bytes, size) % HOLDS_BUCKETS], bucket) {
		if (key->size == size && memcmp(key->bytes, bytes, size) == 0)
			return key;
	}
	return NULL;
}

struct held_key *held_key_new(struct holds *holds, const uint8_t *bytes, size_t size)
{
	struct held_key *key = memory_zero(1, sizeof *key + size);
	if (key == NULL)
		return NULL;
	key->holds = holds;
	TAILQ_INIT(&key->waiting);
	TAILQ_INIT(&key->inquiring);
	key->size = (uint16_t)size;
	memcpy(key->bytes, bytes, size);
	LIST_INSERT_HEAD(&holds->buckets[hash_bytes(bytes, size) % HOLDS_BUCKETS], key, bucket);
	TAILQ_INSERT_TAIL(&holds->keys, key, all);
	holds->bytes += size;
	open_watch(key);
	return key;
}

void held_key_free(struct held_key *key)
{
	struct holds *holds = key->holds;
	raft_assert(key->holder == NULL && key->releaser == NULL && TAILQ_EMPTY(&key->waiting));
	if (key->watch != NULL)
		(void)watch_close(holds->engine->watches, key->watch);
	deadline_clear(&key->grace);
	LIST_REMOVE(key, bucket);
	TAILQ_REMOVE(&holds->keys, key, all);
	holds->bytes -= key->size;
	memory_free(key);
}

/* Writes ----------------------------------------------------------------------------------------------- */

static void submit(struct held_key *key, enum own_kind kind, struct kv_step step)
{
	step.key = key->bytes;
	step.key_size = key->size;
	step.flags |= KV_STEP_VALUE;
	key->write = (struct own_write){.kind = kind, .key = key, .lease = step.lease};
	const struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_TRANSACTION, .steps = &step, .n_steps = 1};
	const struct hold *client = kind == OWN_DROP ? key->releaser : key->acquirer;
	if (own_write_submit(key->holds->engine, &key->write, &call)) {
		if (client != NULL)
			key->write.request->user = stream_user(client->owner);
		return;
	}
	key->acquirer = NULL;
	held_key_mark(key);
}

/* Writes the key with the value of the first waiting hold, on condition that the key's revision is `own_revision`. If that is 0,
 * the key must be absent or a released lock. */
static void put_key(struct held_key *key, uint64_t own_revision)
{
	struct hold *first = TAILQ_FIRST(&key->waiting);
	const struct kv_step step = {.operation = KV_STEP_PUT,
				     .condition = KV_IF_REVISION,
				     .revision = own_revision != 0 ? own_revision : key->released_revision,
				     .deadline = first->ttl_ms > 0 ? KV_DEADLINE_AFTER : KV_DEADLINE_NONE,
				     .time = first->ttl_ms,
				     .flags = KV_STEP_LEASE,
				     .lease = key->holds->engine->lease.id,
				     .argument = first->value,
				     .argument_size = first->value_size};
	key->acquirer = first;
	key->reacquire_revision = key->released_revision = 0;
	submit(key, own_revision != 0 ? OWN_REACQUIRE : OWN_ACQUIRE, step);
}

/* Restarts the TTL for the first waiting hold, which is the holder's repeated request. Like the reply to a read, the reply guarantees the
 * lock for a while, so it needs lease_has_margin too. */
static void extend_key(struct held_key *key)
{
	if (!lease_has_margin(&key->holds->engine->lease, key->holds->engine->now_ms)) {
		held_key_mark(key);
		return;
	}
	key->acquirer = TAILQ_FIRST(&key->waiting);
	submit(key, OWN_EXTEND,
	       (struct kv_step){.operation = KV_STEP_EXPIRE,
				.condition = KV_IF_REVISION,
				.revision = key->holder->token,
				.deadline = KV_DEADLINE_AFTER,
				.time = key->acquirer->ttl_ms});
}

static void drop_key(struct held_key *key)
{
	submit(key, OWN_DROP, (struct kv_step){.operation = KV_STEP_DELETE, .condition = KV_IF_LEASED, .revision = key->lease});
}

/* Reads the key with the operation "delete it if it is absent", which changes nothing. A write is used instead of a read so that it is
 * ordered with the key's other writes. */
static void check_key(struct held_key *key)
{
	submit(key, OWN_CHECK, (struct kv_step){.operation = KV_STEP_DELETE, .condition = KV_IF_ABSENT});
}

/* Returns true if the request fails when another client has the key. */
static bool is_trying(const struct held_key *key, const struct hold *hold)
{
	return hold->state == HOLD_TRYING && (key->holder == NULL || hold->owner != key->holder->owner);
}

/* Reports the key's holder to the clients that do not wait, or no longer wait. */
static void answer_trying(struct held_key *key, uint64_t revision, const uint8_t *value, uint32_t value_size)
{
	struct hold *next;
	for (struct hold *hold = TAILQ_FIRST(&key->waiting); hold != NULL; hold = next) {
		next = TAILQ_NEXT(hold, waiting);
		if (is_trying(key, hold))
			hold_answer(hold, ANSWER_VALUE, revision, value, value_size);
	}
}

/* Revision 0 means that the key does not exist. */
static void answer_inquiring(struct held_key *key, uint64_t revision, const uint8_t *value, uint32_t value_size)
{
	while (!TAILQ_EMPTY(&key->inquiring))
		hold_answer(TAILQ_FIRST(&key->inquiring), revision != 0 ? ANSWER_VALUE : ANSWER_NOT_FOUND, revision, value, value_size);
}

static bool has_value(const struct hold *hold, const uint8_t *value, uint32_t size)
{
	return hold->value_size == size && (size == 0 || memcmp(hold->value, value, size) == 0);
}

static void report_holder(struct held_key *key)
{
	const struct hold *holder = key->holder;
	answer_trying(key, holder->token, holder->value, holder->value_size);
	answer_inquiring(key, holder->token, holder->value, holder->value_size);
}

/* Returns a request that report_holder would answer, or NULL. */
static struct hold *next_to_report_to(const struct held_key *key)
{
	struct hold *hold = TAILQ_FIRST(&key->waiting);
	while (hold != NULL && !is_trying(key, hold))
		hold = TAILQ_NEXT(hold, waiting);
	return hold != NULL ? hold : TAILQ_FIRST(&key->inquiring);
}

/* Once the holder's TTL may have run out, only the store knows whether the key is still held, because the watch can report that late. */
static bool may_be_overdue(const struct held_key *key)
{
	return key->holds->engine->now_ms >= key->holder->expires_ms;
}

static void proceed_with_holder(struct held_key *key)
{
	const struct hold *holder = key->holder;
	if (!may_be_overdue(key))
		report_holder(key);
	const struct hold *first = TAILQ_FIRST(&key->waiting);
	bool asks_again = first != NULL && first->owner == holder->owner;
	if (asks_again && first->ttl_ms > 0 && has_value(first, holder->value, holder->value_size))
		extend_key(key);
	else if (asks_again)
		put_key(key, holder->token);
	else if (key->state == KEY_UNVERIFIED || (may_be_overdue(key) && next_to_report_to(key) != NULL))
		check_key(key);
}

static void proceed_without_holder(struct held_key *key)
{
	if (!TAILQ_EMPTY(&key->inquiring))
		check_key(key);
	else if (TAILQ_EMPTY(&key->waiting) && !deadline_is_set(&key->grace))
		held_key_free(key);
	else if (!TAILQ_EMPTY(&key->waiting) && key->state == KEY_FREE && key->holds->engine->lease.id != 0)
		put_key(key, key->reacquire_revision);
}

void held_key_proceed(struct held_key *key)
{
	raft_assert((key->holder != NULL) == (key->state == KEY_HELD || key->state == KEY_UNVERIFIED));
	if (is_writing(key))
		return;
	if (key->state == KEY_ABANDONED)
		drop_key(key);
	else if (key->holder != NULL)
		proceed_with_holder(key);
	else
		proceed_without_holder(key);
}

/* Outcomes --------------------------------------------------------------------------------------------- */

/* Lets the first client that asks for the key's present value overwrite the key next. Returns false if there is no such client. */
static bool plan_reacquire(struct held_key *key, const struct kv_result *result)
{
	struct hold *hold = TAILQ_FIRST(&key->waiting);
	while (hold != NULL && !has_value(hold, result->value, result->value_size))
		hold = TAILQ_NEXT(hold, waiting);
	if (hold == NULL)
		return false;
	TAILQ_REMOVE(&key->waiting, hold, waiting);
	TAILQ_INSERT_HEAD(&key->waiting, hold, waiting);
	key->reacquire_revision = result->revision;
	return true;
}

/* Handles a put that failed because the key has another revision than expected. */
static void handle_mismatch(struct held_key *key, const struct own_outcome *outcome)
{
	const struct kv_result *result = &outcome->result;
	const struct lease *own = &key->holds->engine->lease;
	uint64_t lease = (uint64_t)result->number;
	bool ours = lease != 0 && lease == own->id;
	if (key->holder != NULL)
		record_change(key, outcome);
	check_holder(key);
	if (result->number == KV_LOCK_RELEASED) {
		key->released_revision = result->revision;
		return;
	}
	if (result->revision == 0 || ((ours || lease_is_former(own, lease)) && plan_reacquire(key, result)))
		return;
	if (ours && !deadline_is_set(&key->grace)) { /* the request that wrote the key was abandoned */
		key->state = KEY_ABANDONED;
		key->lease = lease;
		return;
	}
	/* The outcome is out of date if the key was removed or released since, or if the watch may have missed that. */
	if (outcome->number < key->watched_from || (is_free_after(&key->change) && key->change.index >= outcome->number))
		return;
	if (key->state == KEY_FREE)
		key->state = KEY_FOREIGN;
	answer_trying(key, result->revision, result->value, result->value_size);
}

/* Handles a put that may have written the key, although the lock was granted to no client. A current holder loses the key, because its
 * fencing token may no longer be valid. An overwritten key gets a grace period, for as long as a read has guaranteed the lock to its former
 * holder. */
static void abandon_put(struct held_key *key)
{
	static const struct line_problem unsure = {
		.error = LINE_E_LOST,
		.text = "the outcome of this host's last write to the key is unknown, so the fencing token may be invalid"};
	if (key->holder != NULL)
		hold_lose(key->holder, &unsure);
	if (key->write.kind == OWN_REACQUIRE)
		deadlines_set(&key->holds->grace, &key->grace, key->holds->engine->now_ms + LEASE_GUARANTEED_MS);
	if (!deadline_is_set(&key->grace))
		key->state = KEY_ABANDONED;
}

static void grant(struct held_key *key, const struct own_outcome *outcome)
{
	deadline_clear(&key->grace);
	key->acquirer->expires_ms = key->acquirer->ttl_ms > 0 ? key->write.submitted_ms + key->acquirer->ttl_ms : UINT64_MAX;
	hold_grant(key->acquirer, outcome->result.revision);
	record_verified(key, outcome->number);
}

/* Returns false if the put has failed because the current lease no longer exists. */
static bool handle_put(struct held_key *key, const struct own_outcome *outcome)
{
	const struct engine *engine = key->holds->engine;
	bool has_current_lease = key->write.lease == engine->lease.id;
	key->lease = key->write.lease;
	if (outcome->status == OWN_UNKNOWN) {
		abandon_put(key);
	} else if (outcome->status == OWN_REJECTED) {
		if (key->acquirer != NULL)
			hold_fail(key->acquirer, &outcome->problem);
	} else if (outcome->result.status == KV_STEP_NOT_FOUND) {
		return !has_current_lease;
	} else if (outcome->result.status != KV_STEP_OK) {
		handle_mismatch(key, outcome);
	} else if (key->acquirer != NULL && has_current_lease) {
		grant(key, outcome);
	} else if (!engine->stopping) {
		abandon_put(key);
	}
	return true;
}

/* If an extension fails, the holder keeps its key. After an unknown outcome the extension is retried, which is harmless. A success is not
 * reported if the watch has already seen a later change of the key, such as its expiry. */
static void handle_extend(struct held_key *key, const struct own_outcome *outcome)
{
	bool is_outdated = key->change.index > outcome->number;
	if (outcome->status == OWN_DONE && outcome->result.status != KV_STEP_OK)
		record_change(key, outcome);
	else if (outcome->status == OWN_DONE && key->acquirer != NULL && !is_outdated)
		grant(key, outcome);
	else if (outcome->status == OWN_REJECTED && key->acquirer != NULL)
		hold_fail(key->acquirer, &outcome->problem);
}

static void handle_drop(struct held_key *key, const struct own_outcome *outcome)
{
	const struct kv_result *result = &outcome->result;
	struct hold *hold = key->releaser;
	key->state = outcome->status == OWN_UNKNOWN ? KEY_ABANDONED : KEY_FREE;
	if (hold == NULL)
		return;
	bool is_released = result->status == KV_STEP_OK || hold->state == HOLD_RELEASING_AGAIN;
	bool key_exists = result->revision != 0;
	if (outcome->status == OWN_UNKNOWN)
		hold->state = HOLD_RELEASING_AGAIN;
	else if (outcome->status == OWN_REJECTED)
		hold_fail(hold, &outcome->problem);
	else if (result->status == KV_STEP_MISMATCH && key_exists)
		hold_answer(hold, ANSWER_VALUE, result->revision, result->value, result->value_size);
	else
		hold_answer(hold, is_released ? ANSWER_OK : ANSWER_NOT_FOUND, outcome->number, NULL, 0);
}

static void handle_check(struct held_key *key, const struct own_outcome *outcome)
{
	const struct kv_result *result = &outcome->result;
	if (outcome->status == OWN_UNKNOWN)
		return; /* the key's state is unchanged, so the check is repeated */
	if (outcome->status == OWN_REJECTED) {
		while (!TAILQ_EMPTY(&key->inquiring))
			hold_fail(TAILQ_FIRST(&key->inquiring), &outcome->problem);
		if (key->holder == NULL)
			return;
		key->state = KEY_HELD;
		for (struct hold *hold; may_be_overdue(key) && (hold = next_to_report_to(key)) != NULL;)
			hold_fail(hold, &outcome->problem);
	} else if (key->holder == NULL) {
		answer_inquiring(key, result->revision, result->value, result->value_size);
	} else if (result->revision == key->holder->token) {
		record_verified(key, outcome->number);
		if (key->change.index <= key->holder->token)
			report_holder(key);
	} else {
		record_change(key, outcome);
	}
}

bool held_key_written(struct held_key *key, const struct own_outcome *outcome)
{
	bool has_lease = true;
	if (key->write.kind == OWN_DROP)
		handle_drop(key, outcome);
	else if (key->write.kind == OWN_CHECK)
		handle_check(key, outcome);
	else if (key->write.kind == OWN_EXTEND)
		handle_extend(key, outcome);
	else
		has_lease = handle_put(key, outcome);
	key->acquirer = NULL;
	check_holder(key);
	held_key_mark(key);
	return has_lease;
}

/* Timers, and a new cluster ---------------------------------------------------------------------------- */

void held_key_end_grace(struct held_key *key)
{
	if (is_writing(key)) { /* the write may give the key back to its holder */
		deadlines_set(&key->holds->grace, &key->grace, key->holds->engine->now_ms + LEASE_RENEW_MS);
		return;
	}
	key->state = KEY_ABANDONED;
	key->reacquire_revision = 0;
	held_key_mark(key);
}

/* Lease ids, revisions and log indexes start over in a new cluster. So a pending or planned write that refers to one could affect another
 * host's lock. */
void held_key_forget(struct held_key *key)
{
	if (is_writing(key))
		session_fail(key->holds->engine, key->write.request, KV_ANSWER_NOT_LEADER);
	if (key->releaser != NULL)
		hold_answer(key->releaser, ANSWER_NOT_FOUND, 0, NULL, 0);
	deadline_clear(&key->grace);
	key->state = KEY_FREE;
	key->change.index = key->watched_from = key->reacquire_revision = key->released_revision = 0;
	held_key_mark(key);
}

/* NOLINTEND(clang-analyzer-unix.Malloc) */
