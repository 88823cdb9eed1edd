#include "bridge/http/plan.h"

#include <inttypes.h>

/* The lock key alone decides when a session's key is gone. The key itself and then its meta key expire this much later, so that a reader
 * never finds the key without them. */
#define EXPIRY_STAGGER_MS 1000u

const char plan_invalid_session[] = "invalid session: it has expired, was destroyed, or never existed";
const char plan_too_many_locks[] = "the session holds 128 keys, which is the limit; use another session";

static struct http_entry *find_entry(const struct http_plan *plan, struct line_word key)
{
	for (unsigned k = 0; k < plan->n_entries; k++)
		if (word_equals(plan->entries[k].key, key))
			return &plan->entries[k];
	return NULL;
}

void plan_list_entries(struct arena *arena, struct http_plan *plan)
{
	unsigned n_keys = plan->action == PLAN_SESSION_READ ? 0 : plan->session.n_keys;
	plan->entries = arena_get(arena, (plan->n_operations + n_keys) * sizeof *plan->entries);
	plan->n_entries = 0;
	for (unsigned k = 0; k < plan->n_operations + n_keys; k++) {
		bool named = k < plan->n_operations;
		struct line_word key = named ? plan->operations[k].key : plan->session.keys[k - plan->n_operations];
		if (find_entry(plan, key) == NULL)
			plan->entries[plan->n_entries++] = (struct http_entry){.key = key, .named = named};
	}
}

/* Operations ------------------------------------------------------------------------------------------- */

static bool is_held_by(const struct http_entry *entry, struct line_word session)
{
	return entry->holder.size > 0 && word_equals(entry->holder, session);
}

static void set_value(struct http_entry *entry, const struct http_operation *operation)
{
	/* As in Consul, a write that names no session resets the lock index. */
	uint64_t lock_index = operation->verb == VERB_SET || operation->verb == VERB_CAS ? 0 : entry->lock_index;
	if (entry->exists && !entry->expired && entry->flags == operation->flags && entry->lock_index == lock_index &&
	    word_equals(entry->value, operation->value))
		entry->unchanged = true;
	else
		entry->written = true;
	entry->exists = true;
	entry->value = operation->value;
	entry->flags = operation->flags;
	entry->lock_index = lock_index;
}

static void clear_holder(struct http_entry *entry)
{
	entry->holder = (struct line_word){0};
	entry->life_ms = 0;
	entry->acquired = false;
}

static void remove_entry(struct http_entry *entry)
{
	clear_holder(entry);
	entry->removed = entry->revision != 0;
	entry->exists = entry->written = entry->unchanged = false;
	entry->flags = entry->lock_index = 0;
}

/* A write in the same transaction has given the key a revision that no client can know yet. */
static bool has_index(const struct http_entry *entry, uint64_t index)
{
	return entry->exists && !entry->written && entry->revision == index;
}

static unsigned count_held(const struct http_plan *plan)
{
	unsigned n = 0;
	for (unsigned k = 0; k < plan->n_entries; k++)
		n += is_held_by(&plan->entries[k], plan->session.id);
	return n;
}

static const char *acquire(struct http_plan *plan, struct http_entry *entry)
{
	const struct http_session *session = &plan->session;
	if (session->revision == 0)
		return plan_invalid_session;
	if (is_held_by(entry, session->id))
		return NULL;
	if (entry->holder.size > 0)
		return "another session holds the key";
	/* While the lock key exists, the delay has not begun. The lock was then broken or released, which causes no delay. */
	if (entry->delay_revision != 0 && entry->lock_revision == 0)
		return "the lock-delay of the previous holder is still running";
	if (count_held(plan) == SESSION_KEYS_MAX)
		return plan_too_many_locks;
	entry->holder = session->id;
	entry->life_ms = session->deletes ? session->life_ms : 0;
	entry->lock_index++;
	entry->acquired = entry->written = plan->session_changed = true;
	return NULL;
}

/* Returns NULL, or the reason why the operation fails. */
static const char *apply(struct http_plan *plan, struct http_entry *entry, const struct http_operation *operation)
{
	static const char absent[] = "the key does not exist", stale[] = "the index is stale",
			  other[] = "the session does not hold the key";
	const char *error = NULL;
	entry->observed |= operation->verb != VERB_SET && operation->verb != VERB_DELETE;
	switch (operation->verb) {
	case VERB_GET:
		return entry->exists ? NULL : absent;
	case VERB_GET_OR_EMPTY:
		return NULL;
	case VERB_CHECK_INDEX:
		return !entry->exists ? absent : has_index(entry, operation->index) ? NULL : stale;
	case VERB_CHECK_SESSION:
		return !entry->exists ? absent : word_equals(entry->holder, operation->session) ? NULL : other;
	case VERB_CHECK_NOT_EXISTS:
		return entry->exists ? "the key exists" : NULL;
	case VERB_DELETE_CAS:
	case VERB_DELETE:
		if (operation->verb == VERB_DELETE_CAS && entry->exists && !has_index(entry, operation->index))
			return stale;
		remove_entry(entry);
		return NULL;
	case VERB_CAS:
		if (operation->index == 0 ? entry->exists : !has_index(entry, operation->index))
			return stale;
		break;
	case VERB_LOCK:
		error = acquire(plan, entry);
		break;
	case VERB_UNLOCK:
		if (!is_held_by(entry, operation->session))
			return other;
		clear_holder(entry);
		entry->written = true;
		break;
	case VERB_SET:
		break;
	}
	if (error == NULL)
		set_value(entry, operation);
	return error;
}

/* Brings the session's list up to date, or takes its keys away if it is destroyed. */
static void update_session(struct http_plan *plan)
{
	struct http_session *session = &plan->session;
	unsigned n_before = session->n_keys;
	session->n_keys = 0;
	for (unsigned k = 0; k < plan->n_entries; k++) {
		struct http_entry *entry = &plan->entries[k];
		if (!is_held_by(entry, session->id) || session->n_keys == SESSION_KEYS_MAX)
			continue;
		session->keys[session->n_keys++] = entry->key;
		if (plan->action != PLAN_SESSION_DESTROY)
			continue;
		entry->orphaned = true;
		if (session->deletes)
			remove_entry(entry);
	}
	plan->session_changed |= session->n_keys != n_before;
}

bool plan_evaluate(struct http_plan *plan)
{
	bool writes = plan->action == PLAN_SESSION_CREATE;
	plan->failed = false;
	plan->session_changed = writes;
	for (unsigned k = 0; k < plan->n_operations; k++) {
		struct http_operation *operation = &plan->operations[k];
		struct http_entry *entry = find_entry(plan, operation->key);
		operation->error = apply(plan, entry, operation);
		operation->result = entry->exists ? *entry : (struct http_entry){.key = entry->key};
		plan->failed |= operation->error != NULL;
		writes |= entry->written || entry->removed || entry->unchanged;
	}
	if (plan->failed)
		return false;
	if (plan->action < PLAN_SESSION_RENEW || plan->session.revision == 0)
		return writes;
	update_session(plan);
	return true;
}

/* The request ------------------------------------------------------------------------------------------ */

static void write_check(struct evbuffer *out, const char *prefix, struct line_word key, uint64_t revision)
{
	append_text(out, " if");
	write_key(out, prefix, key);
	write_number(out, revision);
}

/* The caller appends the value. A `ttl_ms` of 0 means no TTL, here and in write_expire. */
static void write_put(struct evbuffer *out, const char *prefix, struct line_word key, uint64_t ttl_ms)
{
	if (ttl_ms != 0)
		evbuffer_add_printf(out, " put -t %" PRIu64 "ms --", ttl_ms);
	else
		append_text(out, " put --");
	write_key(out, prefix, key);
}

static void write_expire(struct evbuffer *out, const char *prefix, struct line_word key, uint64_t ttl_ms)
{
	append_text(out, " expire --");
	write_key(out, prefix, key);
	if (ttl_ms != 0)
		evbuffer_add_printf(out, " %" PRIu64 "ms", ttl_ms);
	else
		append_text(out, " never");
}

static void write_delete(struct evbuffer *out, const char *prefix, struct line_word key)
{
	append_text(out, " delete");
	write_key(out, prefix, key);
}

/* An unconditional write depends only on the lock, so clients that overwrite one key do not make each other retry. There are two
 * exceptions. A large plan must know the sizes of the values that it replaces. And a key that is deleted with its session is checked by
 * each renewal, which must not lose every race. */
static bool is_blind_write(const struct http_plan *plan, const struct http_entry *entry)
{
	return (entry->written || entry->removed) && !entry->observed && !entry->orphaned && entry->life_ms == 0 &&
	       plan->n_entries <= PLAN_SMALL_ENTRIES_MAX && key_has_side_keys(entry->key);
}

/* Returns true if the session has the lock key, although a write through another protocol has ended its lock. */
static bool is_broken_lock(const struct http_plan *plan, const struct http_entry *entry)
{
	return entry->lock_revision != 0 && entry->holder.size == 0 && word_equals(entry->lock, plan->session.id);
}

static void write_conditions(struct evbuffer *out, const struct http_entry *entry, bool is_blind)
{
	if (!is_blind)
		write_check(out, "", entry->key, entry->revision);
	if (is_blind || entry->lock_revision != 0)
		write_check(out, LOCK_PREFIX, entry->key, entry->lock_revision);
	if (entry->acquired)
		write_check(out, DELAY_PREFIX, entry->key, entry->delay_revision);
}

static uint64_t staggered(const struct http_entry *entry, unsigned steps)
{
	return entry->life_ms != 0 ? entry->life_ms + steps * EXPIRY_STAGGER_MS : 0;
}

/* Writes the operations for the key and its meta key. */
static void write_content(struct evbuffer *out, const struct http_entry *entry, bool renews)
{
	bool has_meta = entry->flags != 0 || entry->lock_index != 0 || entry->holder.size > 0;
	if (entry->written) {
		write_put(out, "", entry->key, staggered(entry, 1));
		write_word(out, entry->value);
	} else if (entry->removed) {
		write_delete(out, "", entry->key);
	} else if (entry->unchanged || (renews && entry->life_ms != 0)) {
		/* A write that changes nothing keeps the revision. Like any write, it removes a TTL that another protocol has set. */
		write_expire(out, "", entry->key, staggered(entry, 1));
		if (entry->life_ms != 0)
			write_expire(out, META_PREFIX, entry->key, staggered(entry, 2));
	}
	if (entry->written && has_meta) {
		write_put(out, META_PREFIX, entry->key, staggered(entry, 2));
		write_meta(out, entry);
	} else if ((entry->written || entry->removed) && key_has_side_keys(entry->key)) {
		write_delete(out, META_PREFIX, entry->key);
	}
}

/* Writes the operations for the lock key and the delay key. */
static void write_lock(struct evbuffer *out, const struct http_entry *entry, const struct http_plan *plan, bool renews)
{
	const struct http_session *session = &plan->session;
	if (entry->acquired) {
		write_put(out, LOCK_PREFIX, entry->key, session->life_ms);
		write_word(out, session->id);
		if (session->delay_ms != 0) {
			write_put(out, DELAY_PREFIX, entry->key, session->life_ms + session->delay_ms);
			write_word(out, session->id);
		} else if (entry->delay_revision != 0) {
			write_delete(out, DELAY_PREFIX, entry->key);
		}
	} else if (entry->orphaned) {
		write_delete(out, LOCK_PREFIX, entry->key);
		if (session->delay_ms != 0)
			write_expire(out, DELAY_PREFIX, entry->key, session->delay_ms);
	} else if (renews) {
		write_expire(out, LOCK_PREFIX, entry->key, session->life_ms);
		if (session->delay_ms != 0)
			write_expire(out, DELAY_PREFIX, entry->key, session->life_ms + session->delay_ms);
	} else if (((entry->written || entry->removed) && entry->lock_revision != 0 && entry->holder.size == 0) ||
		   is_broken_lock(plan, entry)) {
		write_delete(out, LOCK_PREFIX, entry->key);
		write_delete(out, DELAY_PREFIX, entry->key);
	}
}

void plan_write(struct evbuffer *out, const struct http_plan *plan, bool writes)
{
	const struct http_session *session = &plan->session;
	append_text(out, "txn");
	if (plan->action != PLAN_SESSION_NONE)
		write_check(out, SESSION_PREFIX, session->id, session->revision);
	for (unsigned k = 0; k < plan->n_entries; k++) {
		const struct http_entry *entry = &plan->entries[k];
		if (entry->named || entry->removed || (is_held_by(entry, session->id) && session->deletes))
			write_conditions(out, entry, writes && is_blind_write(plan, entry));
		/* Only the side keys change here, so writes to the key need not delay a renewal. */
		else if (is_held_by(entry, session->id) || is_broken_lock(plan, entry))
			write_check(out, LOCK_PREFIX, entry->key, entry->lock_revision);
	}
	for (unsigned k = 0; writes && k < plan->n_entries; k++) {
		const struct http_entry *entry = &plan->entries[k];
		bool renews = plan->action == PLAN_SESSION_RENEW && is_held_by(entry, session->id);
		write_content(out, entry, renews);
		write_lock(out, entry, plan, renews);
	}
	if (writes && plan->action == PLAN_SESSION_DESTROY) {
		write_delete(out, SESSION_PREFIX, session->id);
	} else if (writes && plan->session_changed) {
		write_put(out, SESSION_PREFIX, session->id, session->life_ms);
		write_session(out, session);
	} else if (writes && plan->action == PLAN_SESSION_RENEW) {
		write_expire(out, SESSION_PREFIX, session->id, session->life_ms);
	}
	append_text(out, "\n");
}

void plan_write_expiry(struct evbuffer *out, const struct http_entry *entry)
{
	struct http_entry after = *entry;
	after.written = entry->exists;
	after.removed = !entry->exists;
	append_text(out, "txn");
	write_check(out, "", entry->key, entry->revision);
	write_content(out, &after, false);
	append_text(out, "\n");
}
