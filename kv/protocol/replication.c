#include "kv/protocol/replication.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"

#define HEADER_SIZE 16u
#define ROW_NUMBERS 6u

const char *kv_follower_state_name(uint64_t state)
{
	static const char *const names[] = {[KV_FOLLOWER_CURRENT] = "current",
					    [KV_FOLLOWER_BEHIND] = "behind",
					    [KV_FOLLOWER_SNAPSHOT] = "snapshot",
					    [KV_FOLLOWER_SILENT] = "silent"};
	return state < sizeof names / sizeof names[0] ? names[state] : "unknown";
}

size_t kv_replication_size(const struct kv_replication *replication)
{
	raft_assert(replication->count <= KV_MEMBERS_MAX);
	return HEADER_SIZE + (size_t)replication->count * ROW_NUMBERS * sizeof(uint64_t);
}

void kv_replication_encode(uint8_t *data, const struct kv_replication *replication)
{
	put_le64(data, replication->count);
	put_le64(data + 8, ROW_NUMBERS);
	data += HEADER_SIZE;
	for (uint64_t k = 0; k < replication->count; k++) {
		const struct kv_follower *follower = &replication->followers[k];
		const uint64_t row[ROW_NUMBERS] = {follower->id,	  follower->state,  follower->match,
						   follower->lag_entries, follower->lag_us, follower->silence_us};
		for (unsigned j = 0; j < ROW_NUMBERS; j++, data += sizeof(uint64_t))
			put_le64(data, row[j]);
	}
}

bool kv_replication_decode(const uint8_t *data, size_t size, struct kv_replication *ret_replication)
{
	if (size < HEADER_SIZE)
		return false;
	uint64_t count = get_le64(data), numbers = get_le64(data + 8);
	if (count > KV_MEMBERS_MAX || numbers < ROW_NUMBERS || numbers > UINT16_MAX ||
	    size != HEADER_SIZE + count * numbers * sizeof(uint64_t))
		return false;
	*ret_replication = (struct kv_replication){.count = count};
	for (uint64_t k = 0; k < count; k++) {
		const uint8_t *row = data + HEADER_SIZE + k * numbers * sizeof(uint64_t);
		ret_replication->followers[k] = (struct kv_follower){.id = get_le64(row),
								     .state = get_le64(row + 8),
								     .match = get_le64(row + 16),
								     .lag_entries = get_le64(row + 24),
								     .lag_us = get_le64(row + 32),
								     .silence_us = get_le64(row + 40)};
	}
	return true;
}

const struct kv_follower *kv_replication_find(const struct kv_replication *replication, uint64_t id)
{
	for (uint64_t k = 0; k < replication->count; k++)
		if (replication->followers[k].id == id)
			return &replication->followers[k];
	return NULL;
}
