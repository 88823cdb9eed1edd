#include "kv/format/lock_conflict.h"

#include "common/base/bytes.h"

#define KEY_SIZE_SIZE 2U

enum kv_lock_kind kv_lock_kind_of(const struct kv_attributes *attributes)
{
	if (attributes->attachment == KV_ATTACH_NONE)
		return KV_LOCK_HELD;
	if (attributes->attachment == KV_ATTACH_ANCHOR)
		return KV_LOCK_ANCHOR;
	if (attributes->attachment == KV_ATTACH_LINGER || attributes->lock_index == 0)
		return KV_LOCK_NONE;
	return attributes->holder_size > 0 ? KV_LOCK_SESSION : KV_LOCK_LEASE;
}

size_t kv_lock_conflict_size(const struct kv_lock_conflict *conflict)
{
	return KV_RESULT_HEADER_SIZE + KEY_SIZE_SIZE + conflict->key_size + conflict->holder_size;
}

void kv_lock_conflict_encode(const struct kv_lock_conflict *conflict, uint8_t *buf)
{
	const struct kv_result result = {.status = KV_STEP_LOCKED,
					 .has_value = true,
					 .value_size = (uint32_t)(kv_lock_conflict_size(conflict) - KV_RESULT_HEADER_SIZE),
					 .revision = conflict->token,
					 .number = conflict->kind};
	uint8_t *value = buf + KV_RESULT_HEADER_SIZE;

	kv_result_encode(&result, buf);
	put_le16(value, (uint16_t)conflict->key_size);
	put_bytes(value + KEY_SIZE_SIZE, conflict->key, conflict->key_size);
	put_bytes(value + KEY_SIZE_SIZE + conflict->key_size, conflict->holder, conflict->holder_size);
}

bool kv_lock_conflict_decode(const uint8_t *results, size_t size, struct kv_lock_conflict *ret_conflict)
{
	struct kv_results decoded;
	struct kv_result result;

	if (!kv_results_decode(results, size, &decoded) || !kv_results_next(&decoded, &result) || result.status != KV_STEP_LOCKED)
		return false;
	if (result.number < KV_LOCK_HELD || result.number > KV_LOCK_ANCHOR || result.value_size < KEY_SIZE_SIZE)
		return false;
	const size_t key_size = get_le16(result.value);
	const size_t names_size = result.value_size - KEY_SIZE_SIZE;
	if (key_size > KV_KEY_SIZE_MAX || key_size > names_size || names_size - key_size > KV_KEY_SIZE_MAX)
		return false;
	*ret_conflict = (struct kv_lock_conflict){.kind = (enum kv_lock_kind)result.number,
						  .token = result.revision,
						  .key = result.value + KEY_SIZE_SIZE,
						  .key_size = key_size,
						  .holder = result.value + KEY_SIZE_SIZE + key_size,
						  .holder_size = names_size - key_size};
	return true;
}
