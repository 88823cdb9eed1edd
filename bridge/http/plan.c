#include "bridge/http/plan.h"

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
	entry->acquired = false;
}

void entry_remove(struct http_entry *entry)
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
		n += entry_is_held_by(&plan->entries[k], plan->session.id);
	return n;
}

static const char *acquire(struct http_plan *plan, struct http_entry *entry)
{
	const struct http_session *session = &plan->session;
	if (session->revision == 0)
		return plan_invalid_session;
	if (entry_is_held_by(entry, session->id))
		return NULL;
	if (entry->holder.size > 0)
		return "another session holds the key";
	if (entry->delayed)
		return "the lock-delay of the previous holder is still running";
	if (count_held(plan) == plan->held_max)
		return plan_too_many_locks;
	entry->holder = session->id;
	entry->lock_index++;
	entry->acquired = entry->written = true;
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
		entry_remove(entry);
		return NULL;
	case VERB_CAS:
		if (operation->index == 0 ? entry->exists : !has_index(entry, operation->index))
			return stale;
		break;
	case VERB_LOCK:
		error = acquire(plan, entry);
		break;
	case VERB_UNLOCK:
		if (!entry_is_held_by(entry, operation->session))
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

bool plan_evaluate(struct http_plan *plan)
{
	bool writes = plan->action == PLAN_SESSION_CREATE;
	plan->failed = false;
	for (unsigned k = 0; k < plan->n_operations; k++) {
		struct http_operation *operation = &plan->operations[k];
		struct http_entry *entry = find_entry(plan, operation->key);
		operation->error = apply(plan, entry, operation);
		operation->result = entry->exists ? *entry : (struct http_entry){.key = entry->key};
		plan->failed |= operation->error != NULL;
		writes |= entry->written || entry->removed || entry->unchanged;
	}
	return !plan->failed && (writes || (plan->action >= PLAN_SESSION_RENEW && plan->session.revision != 0));
}
