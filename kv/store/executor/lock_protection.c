#include "kv/store/executor/lock_protection.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "kv/format/http_layout.h"
#include "kv/format/operations.h"
#include "kv/store/anchor.h"
#include "kv/store/executor/condition.h"
#include "kv/store/executor/step.h"

#include <stdlib.h>

enum kv_lock_kind kv_record_lock_kind(const struct kv_store *store, const struct kv_record *record)
{
	if (record == NULL || (kv_record_flags(record) & KV_RECORD_HAS_LEASE) == 0 || kv_record_is_orphaned(store, record))
		return KV_LOCK_NONE;
	const struct kv_attributes attributes = kv_record_attributes(record);
	return kv_lock_kind_of(&attributes);
}

static const struct kv_record *find_key(struct kv_store *store, const uint8_t *key, size_t size)
{
	kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * (uint64_t)size);
	return kv_tree_find(store->tree.root, key, size);
}

/* The locks that a transaction names ------------------------------------------------------------------------- */

static int compare_named(const void *a, const void *b)
{
	const struct kv_named_key *left = a;
	const struct kv_named_key *right = b;

	if (left->size != right->size)
		return left->size < right->size ? -1 : 1;
	return memcmp(left->bytes, right->bytes, left->size);
}

/* The checks have passed already. The condition of an operation counts too, because EXEC turns the checks of its commands into reads. */
static bool names_its_key(struct kv_store *store, const struct kv_step *step)
{
	const struct kv_condition_type *condition = kv_condition_type(step->condition);

	if (condition->on_lock != KV_CONDITION_NAMES_LOCK)
		return false;
	return step->operation == KV_STEP_CHECK ||
	       (!condition->hashes && kv_condition_holds(store, find_key(store, step->key, step->key_size), step));
}

static void collect_named(struct kv_store *store, const struct kv_command *command, struct kv_named_keys *named)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;

	if (named->keys != NULL)
		return;
	named->keys = calloc(command->n_steps, sizeof *named->keys);
	raft_assert(named->keys != NULL);
	while (kv_steps_next(&steps, &step)) {
		kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * (uint64_t)step.key_size);
		if (names_its_key(store, &step))
			named->keys[named->n++] = (struct kv_named_key){step.key, step.key_size};
	}
	qsort(named->keys, named->n, sizeof *named->keys, compare_named);
}

static bool has_key(const struct kv_named_keys *named, const struct kv_record *record)
{
	const struct kv_named_key key = {kv_record_key(record), kv_record_key_size(record)};

	return bsearch(&key, named->keys, named->n, sizeof key, compare_named) != NULL;
}

/* A transaction names a lease by naming its anchor. */
static bool is_named(struct kv_store *store, const struct kv_named_keys *named, const struct kv_record *lock, enum kv_lock_kind kind)
{
	if (named->n == 0)
		return false;
	kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * (uint64_t)kv_record_key_size(lock));
	return has_key(named, lock) || (kind != KV_LOCK_HELD && has_key(named, kv_anchor_of(store, kv_record_lease(lock))));
}

/* What a step does to a lock --------------------------------------------------------------------------------- */

/* A held key ends with any change, because its bridge sees the new revision. An anchor is treated alike. Any other lock lasts as long as
 * its key stays under its lease. */
static bool ends_lock(const struct kv_store *store, const struct kv_step *step, const struct kv_record *lock, enum kv_lock_kind kind)
{
	const bool ends_by_change = kind == KV_LOCK_HELD || kind == KV_LOCK_ANCHOR;

	switch ((enum kv_step_operation)step->operation) {
	case KV_STEP_DELETE:
	case KV_STEP_COPY:
	case KV_STEP_MOVE:
		return true;
	case KV_STEP_PUT:
		return ends_by_change || step->deadline != KV_DEADLINE_KEEP || (step->flags & KV_STEP_LEASE) != 0;
	case KV_STEP_ADD:
	case KV_STEP_ADD_DECIMAL:
	case KV_STEP_APPEND:
	case KV_STEP_OVERWRITE:
		return ends_by_change;
	case KV_STEP_EXPIRE: /* A key under a client lease accepts no TTL. */
		return kind == KV_LOCK_HELD && step->deadline != KV_DEADLINE_NONE;
	case KV_STEP_SET:
		if (step->attributes.attachment != KV_ATTACH_NONE)
			return kv_anchor_find(store, step->anchor, step->anchor_size) != kv_record_lease(lock);
		if ((step->flags & KV_SET_KEEP_HOLDER) == 0)
			return true;
		return ends_by_change && ((step->flags & KV_SET_IF_CHANGED) == 0 || !kv_set_puts_back(step, lock));
	case KV_STEP_CHECK:
	case KV_STEP_GET:
	case KV_STEP_SIZE:
	case KV_STEP_PART:
	case KV_STEP_KEYS:
	case KV_STEP_INSPECT:
	case KV_STEP_PUBLISH:
	case KV_STEP_GRANT: /* It needs a missing key. */
	case KV_STEP_RENEW:
	case KV_STEP_REVOKE: /* The client has chosen this lease explicitly. */
	case KV_STEP_CLEAR:  /* It spares locks. */
		break;
	}
	return false;
}

bool kv_step_breaks_lock(struct kv_store *store, const struct kv_command *command, const struct kv_step *step,
			 const struct kv_record *record, struct kv_named_keys *named)
{
	const enum kv_lock_kind kind = kv_record_lock_kind(store, record);

	if (kind == KV_LOCK_NONE || kv_condition_type(step->condition)->on_lock != KV_CONDITION_IGNORES_LOCK ||
	    !ends_lock(store, step, record, kind))
		return false;
	collect_named(store, command, named);
	return !is_named(store, named, record, kind);
}

/* A MOVE also deletes its source. That can end only a held key, because a key under a client lease cannot be moved. */
static const struct kv_record *find_moved_lock(struct kv_store *store, const struct kv_command *command, const struct kv_step *move,
					       struct kv_named_keys *named)
{
	const struct kv_record *source = find_key(store, move->argument, move->argument_size);
	const struct kv_step deletion = {.operation = KV_STEP_DELETE};

	return kv_record_lock_kind(store, source) == KV_LOCK_HELD && kv_step_breaks_lock(store, command, &deletion, source, named) ? source
																   : NULL;
}

const struct kv_record *kv_find_broken_lock(struct kv_store *store, const struct kv_command *command, struct kv_steps operations,
					    struct kv_named_keys *named)
{
	struct kv_step step;

	while (kv_steps_next(&operations, &step)) {
		const struct kv_step_type *type = kv_step_type(step.operation);

		if (kv_writes_prefix(type))
			collect_named(store, command, named);
		if (!type->writes || type->target != KV_TARGET_KEY)
			continue;
		const struct kv_record *record = find_key(store, step.key, step.key_size);
		if (kv_step_breaks_lock(store, command, &step, record, named))
			return record;
		if (step.operation == KV_STEP_MOVE && (record = find_moved_lock(store, command, &step, named)) != NULL)
			return record;
	}
	return NULL;
}

enum kv_sparing kv_clear_spares(struct kv_store *store, const struct kv_record *record, const struct kv_named_keys *named)
{
	const enum kv_lock_kind kind = kv_record_lock_kind(store, record);

	if (kind != KV_LOCK_NONE)
		return is_named(store, named, record, kind) ? KV_SPARING_NONE : KV_SPARING_LOCK;
	bool is_delay = kv_lease_kind(kv_record_lease(record)) == KV_LEASE_OF_DELAY && !kv_record_is_orphaned(store, record) &&
			kv_http_folder_of(kv_record_key(record), kv_record_key_size(record), &(size_t){0}) == KV_HTTP_LAST;
	return is_delay ? KV_SPARING_DELAY : KV_SPARING_NONE;
}

/* The reply -------------------------------------------------------------------------------------------------- */

void kv_report_lock(struct kv_store *store, uint64_t time_ms, const struct kv_record *lock)
{
	const struct kv_attributes attributes = kv_record_attributes(lock);
	struct kv_lock_conflict conflict = {.kind = kv_lock_kind_of(&attributes),
					    .token = kv_record_revision(lock),
					    .key = kv_record_key(lock),
					    .key_size = kv_record_key_size(lock)};

	if (conflict.kind == KV_LOCK_HELD) {
		conflict.holder = kv_record_value(lock);
		conflict.holder_size = min_u64(kv_record_value_size(lock), KV_KEY_SIZE_MAX);
	} else if (conflict.kind == KV_LOCK_SESSION) {
		conflict.holder = attributes.holder;
		conflict.holder_size = attributes.holder_size;
	} else if (conflict.kind == KV_LOCK_LEASE) {
		const struct kv_record *anchor = kv_anchor_of(store, kv_record_lease(lock));

		conflict.holder = kv_record_key(anchor);
		conflict.holder_size = kv_record_key_size(anchor);
	}
	store->results.size = 0;
	put_le64(kv_buffer_extend(&store->results, KV_RESULTS_HEADER_SIZE), time_ms);
	kv_lock_conflict_encode(&conflict, kv_buffer_extend(&store->results, kv_lock_conflict_size(&conflict)));
}
