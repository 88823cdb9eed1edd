/* The operations on client leases, and on the attributes with which keys belong to them. */
#include "kv/store/executor/step.h"

#include "kv/store/anchor.h"
#include "kv/store/executor/grant_limits.h"

uint8_t kv_execute_grant(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	const struct kv_step *step = operation->step;
	struct kv_content content = {
		.value = step->argument, .value_size = step->argument_size, .revision = execution->index, .attributes = step->attributes};

	if (operation->record != NULL)
		return KV_STEP_MISMATCH;
	if (!step_may_touch(execution, step->argument_size))
		return KV_STEP_LIMIT;
	content.lease = kv_leases_grant(&execution->store->leases, execution->time_ms, step->attributes.ttl_ms,
					step->attributes.delay_ms > 0, kv_grant_owner(execution->command));
	step_write_key(operation, &content);
	return KV_STEP_OK;
}

uint8_t kv_execute_renew(struct step_execution *operation)
{
	struct kv_store *store = operation->execution->store;
	uint64_t lease = kv_anchor_lease(store, operation->record);
	uint32_t ttl_ms = step_old_attributes(operation).ttl_ms;

	if (lease == 0)
		return KV_STEP_NO_LEASE;
	if (ttl_ms > 0)
		(void)kv_leases_renew(&store->leases, lease, ttl_ms);
	operation->result.number = ttl_ms;
	return KV_STEP_OK;
}

uint8_t kv_execute_revoke(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	uint64_t lease = kv_anchor_lease(execution->store, operation->record);
	uint64_t removed_before = execution->removed.keys;

	if (lease == 0)
		return KV_STEP_NO_LEASE;
	if (!step_may_touch(execution, step_old_size(operation)))
		return KV_STEP_LIMIT;
	step_drop_key(operation);
	operation->result.more = !kv_store_release(execution->store, lease, &execution->removed);
	operation->result.number = (int64_t)(execution->removed.keys - removed_before);
	return KV_STEP_OK;
}

static bool set_keeps_holder(const struct step_execution *operation)
{
	uint8_t attachment = step_old_attributes(operation).attachment;

	if ((operation->step->flags & KV_SET_KEEP_HOLDER) == 0 || step_old_lease(operation) == 0)
		return false;
	if (attachment == KV_ATTACH_DELETE || attachment == KV_ATTACH_DETACH)
		return true;
	return operation->execution->command->is_marked &&
	       (attachment == KV_ATTACH_LINGER || kv_set_puts_back(operation->step, operation->record));
}

/* Returns true for `lease lock`, and for a holder's write to its own lock. */
static bool set_marks_lock(const struct step_execution *operation, uint64_t lease)
{
	bool is_own_lock = step_old_lease(operation) == lease && step_old_attributes(operation).lock_index != 0;

	return operation->execution->command->protects_locks && (operation->step->condition == KV_IF_LOCKABLE || is_own_lock);
}

uint8_t kv_execute_set(struct step_execution *operation)
{
	const struct kv_store *store = operation->execution->store;
	const struct kv_step *step = operation->step;
	struct kv_content content = {.attributes = step->attributes};
	struct kv_attributes old = step_old_attributes(operation);

	if (step->attributes.attachment != KV_ATTACH_NONE) {
		uint64_t lease = kv_anchor_find(store, step->anchor, step->anchor_size);

		if (lease == 0)
			return KV_STEP_NO_LEASE;
		kv_anchor_attach(store, lease, &content);
		operation->marks_lock = set_marks_lock(operation, lease);
	} else if (set_keeps_holder(operation)) {
		step_keep_holder(operation, &content);
		content.attributes.flags = step->attributes.flags;
		content.attributes.lock_index = step->attributes.lock_index;
		operation->keeps_ttl = content.lease != 0 && operation->execution->command->keeps_lock_ttl;
	}
	if (content.lease != 0 && step->deadline != KV_DEADLINE_NONE)
		return step_fail_as_leased(operation, KV_STEP_MISMATCH);
	if (operation->marks_lock || ((step->flags & KV_SET_KEEP_HOLDER) != 0 && old.lock_index != 0))
		kv_set_lock_index(&content.attributes, step->attributes.lock_index);
	return step_store_argument(operation, &content);
}

uint8_t kv_execute_inspect(struct step_execution *operation)
{
	struct execution *execution = operation->execution;
	struct kv_details details = {.attributes = step_old_attributes(operation), .lease = step_old_lease(operation)};
	uint64_t size = KV_DETAILS_SIZE + ((operation->step->flags & KV_STEP_VALUE) != 0 ? step_old_size(operation) : 0);

	if (operation->record == NULL)
		return KV_STEP_NOT_FOUND;
	if (size > KV_RETURNED_SIZE_MAX - execution->returned)
		return KV_STEP_LIMIT;
	(void)kv_execute_get(operation); /* The key exists, and its value fits. */
	details.lease_left_ms = kv_leases_left(&execution->store->leases, details.lease, execution->time_ms);
	kv_details_encode(&details, kv_buffer_extend(&execution->store->results, KV_DETAILS_SIZE));
	execution->returned += KV_DETAILS_SIZE;
	operation->result.has_details = true;
	return KV_STEP_OK;
}
