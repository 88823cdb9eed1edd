#include "kv/format/attributes.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/format/limits.h"

enum {
	OFFSET_FLAGS = 0,
	OFFSET_LOCK_INDEX = 8,
	OFFSET_TTL = 16,
	OFFSET_DELAY = 20,
	OFFSET_ATTACHMENT = 22,
	OFFSET_HOLDER_SIZE = 23,
	OFFSET_HOLDER = 24,
	OFFSET_LEASE = KV_ATTRIBUTES_SIZE,
	OFFSET_LEASE_LEFT = OFFSET_LEASE + 8,
};
_Static_assert(OFFSET_HOLDER + KV_HOLDER_SIZE_MAX == KV_ATTRIBUTES_SIZE, "the holder ends the attributes");

void kv_attributes_encode(const struct kv_attributes *attributes, uint8_t *buf)
{
	raft_assert(attributes->holder_size <= KV_HOLDER_SIZE_MAX);
	put_le64(buf + OFFSET_FLAGS, attributes->flags);
	put_le64(buf + OFFSET_LOCK_INDEX, attributes->lock_index);
	put_le32(buf + OFFSET_TTL, attributes->ttl_ms);
	put_le16(buf + OFFSET_DELAY, attributes->delay_ms);
	buf[OFFSET_ATTACHMENT] = attributes->attachment;
	buf[OFFSET_HOLDER_SIZE] = attributes->holder_size;
	memset(buf + OFFSET_HOLDER, 0, KV_HOLDER_SIZE_MAX);
	put_bytes(buf + OFFSET_HOLDER, attributes->holder, attributes->holder_size);
}

static bool are_consistent(const struct kv_attributes *attributes)
{
	if (attributes->attachment == KV_ATTACH_ANCHOR)
		return attributes->ttl_ms <= KV_CLIENT_LEASE_MAX_MS && attributes->delay_ms <= KV_LEASE_DELAY_MAX_MS;
	if (attributes->attachment > KV_ATTACH_ANCHOR || attributes->ttl_ms != 0 || attributes->delay_ms != 0)
		return false;
	return attributes->attachment != KV_ATTACH_NONE || attributes->holder_size == 0;
}

bool kv_attributes_decode(const uint8_t *bytes, struct kv_attributes *ret_attributes)
{
	uint8_t holder_size = bytes[OFFSET_HOLDER_SIZE];

	*ret_attributes = (struct kv_attributes){
		.flags = get_le64(bytes + OFFSET_FLAGS),
		.lock_index = get_le64(bytes + OFFSET_LOCK_INDEX),
		.ttl_ms = get_le32(bytes + OFFSET_TTL),
		.delay_ms = get_le16(bytes + OFFSET_DELAY),
		.attachment = bytes[OFFSET_ATTACHMENT],
		.holder_size = holder_size,
		.holder = bytes + OFFSET_HOLDER,
	};
	return holder_size <= KV_HOLDER_SIZE_MAX && all_zero(bytes + OFFSET_HOLDER + holder_size, KV_HOLDER_SIZE_MAX - holder_size) &&
	       are_consistent(ret_attributes);
}

bool kv_attributes_equal(const struct kv_attributes *a, const struct kv_attributes *b)
{
	uint8_t left[KV_ATTRIBUTES_SIZE], right[KV_ATTRIBUTES_SIZE];

	kv_attributes_encode(a, left);
	kv_attributes_encode(b, right);
	return memcmp(left, right, KV_ATTRIBUTES_SIZE) == 0;
}

void kv_details_encode(const struct kv_details *details, uint8_t *buf)
{
	kv_attributes_encode(&details->attributes, buf);
	put_le64(buf + OFFSET_LEASE, details->lease);
	put_le64(buf + OFFSET_LEASE_LEFT, details->lease_left_ms);
}

bool kv_details_decode(const uint8_t *bytes, struct kv_details *ret_details)
{
	ret_details->lease = get_le64(bytes + OFFSET_LEASE);
	ret_details->lease_left_ms = get_le64(bytes + OFFSET_LEASE_LEFT);
	return kv_attributes_decode(bytes, &ret_details->attributes);
}
