/*
 * The table of leases, and the clock by which they expire.
 *
 * A sorted array is enough, because each bridge has only one lease, and only KV_EXPIRE scans all of them.
 */
#include "kv/store/lease.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/hash.h"

#include <stdlib.h>

#define CAPACITY_MIN 16u
/* The hashes of leases have their own seeds, so that they differ from the hashes of records and sessions with identical bytes. */
#define HASH_SEED 2u
#define TIME_HASH_SEED 3u

void kv_leases_fini(struct kv_leases *leases)
{
	free(leases->slots);
	kv_deadlines_fini(&leases->keys);
	*leases = (struct kv_leases){.count = 0};
}

/* Returns the index of the first lease whose id is at least `id`. */
static uint32_t slot_of(const struct kv_leases *leases, uint64_t id)
{
	uint32_t begin = 0, end = leases->count;

	while (begin < end) {
		uint32_t middle = begin + (end - begin) / 2;

		if (leases->slots[middle].id < id)
			begin = middle + 1;
		else
			end = middle;
	}
	return begin;
}

static struct kv_lease *find(const struct kv_leases *leases, uint64_t id)
{
	uint32_t slot = slot_of(leases, id);

	return slot < leases->count && leases->slots[slot].id == id ? &leases->slots[slot] : NULL;
}

void kv_leases_advance(struct kv_leases *leases, uint64_t time_ms)
{
	uint64_t elapsed_ms = time_ms > leases->time_ms ? time_ms - leases->time_ms : 0;

	raft_assert(leases->count > 0);
	leases->now += elapsed_ms < KV_LEASE_STEP_MAX_MS ? elapsed_ms : KV_LEASE_STEP_MAX_MS;
	leases->time_ms = time_ms;
}

bool kv_leases_reserve(struct kv_leases *leases, uint32_t count)
{
	uint32_t capacity = leases->capacity < CAPACITY_MIN ? CAPACITY_MIN : leases->capacity;
	struct kv_lease *slots;

	if (count <= leases->capacity)
		return true;
	while (capacity < count)
		capacity *= 2;
	slots = realloc(leases->slots, capacity * sizeof(*slots));
	if (slots == NULL)
		return false;
	leases->slots = slots;
	leases->capacity = capacity;
	return true;
}

static void record_expiry(struct kv_leases *leases, uint64_t ends)
{
	if (ends < leases->soonest)
		leases->soonest = ends;
}

bool kv_leases_open(struct kv_leases *leases, uint64_t index, uint64_t time_ms, uint64_t lasts_ms)
{
	bool reserved;

	raft_assert(leases->count == 0 || leases->slots[leases->count - 1].id < index);
	if (leases->count == KV_LEASES_MAX)
		return false;
	if (leases->count == 0) {
		leases->now = 0;
		leases->time_ms = time_ms;
		leases->soonest = UINT64_MAX;
	}
	reserved = kv_leases_reserve(leases, leases->count + 1);
	raft_assert(reserved);
	leases->slots[leases->count++] = (struct kv_lease){.id = index, .ends = leases->now + lasts_ms};
	record_expiry(leases, leases->now + lasts_ms);
	return true;
}

bool kv_leases_renew(struct kv_leases *leases, uint64_t id, uint64_t lasts_ms)
{
	struct kv_lease *lease = find(leases, id);

	if (lease == NULL || lease->ends == 0)
		return false;
	lease->ends = lasts_ms > 0 ? leases->now + lasts_ms : 0;
	if (lasts_ms > 0)
		record_expiry(leases, lease->ends);
	else
		leases->ended++;
	return true;
}

bool kv_leases_contains(const struct kv_leases *leases, uint64_t id)
{
	return find(leases, id) != NULL;
}

bool kv_leases_has(const struct kv_leases *leases, uint64_t id)
{
	const struct kv_lease *lease = find(leases, id);

	return lease != NULL && lease->ends != 0;
}

void kv_leases_end(struct kv_leases *leases)
{
	if (leases->soonest > leases->now)
		return;
	leases->soonest = UINT64_MAX;
	for (uint32_t i = 0; i < leases->count; i++) {
		struct kv_lease *lease = &leases->slots[i];

		if (lease->ends == 0)
			continue;
		if (lease->ends > leases->now) {
			record_expiry(leases, lease->ends);
			continue;
		}
		leases->ended++;
		lease->ends = 0;
	}
}

uint64_t kv_leases_ended(const struct kv_leases *leases)
{
	if (leases->ended > 0)
		for (uint32_t i = 0; i < leases->count; i++)
			if (leases->slots[i].ends == 0)
				return leases->slots[i].id;
	return 0;
}

void kv_leases_close(struct kv_leases *leases, uint64_t id)
{
	struct kv_lease *lease = find(leases, id);

	raft_assert(lease != NULL && lease->ends == 0 && leases->ended > 0);
	leases->count--;
	leases->ended--;
	memmove(lease, lease + 1, (size_t)(leases->slots + leases->count - lease) * sizeof(*lease));
}

uint64_t kv_leases_due(const struct kv_leases *leases)
{
	uint64_t left;

	if (leases->count == 0)
		return UINT64_MAX;
	if (leases->ended > 0 || leases->soonest <= leases->now)
		return leases->time_ms;
	left = leases->soonest - leases->now;
	return leases->time_ms + (left < KV_LEASE_STEP_MAX_MS ? left : KV_LEASE_STEP_MAX_MS);
}

uint64_t kv_leases_hash(const struct kv_leases *leases)
{
	uint8_t bytes[16];
	uint64_t hash;

	if (leases->count == 0)
		return 0;
	put_le64(bytes, leases->now);
	put_le64(bytes + 8, leases->time_ms);
	hash = hash_seeded(bytes, sizeof(bytes), TIME_HASH_SEED);
	for (uint32_t i = 0; i < leases->count; i++) {
		put_le64(bytes, leases->slots[i].id);
		put_le64(bytes + 8, leases->slots[i].ends);
		hash += hash_seeded(bytes, sizeof(bytes), HASH_SEED);
	}
	return hash;
}

bool kv_leases_restore(struct kv_leases *leases, const struct kv_lease *lease)
{
	if (lease->id == 0 || (leases->count > 0 && lease->id <= leases->slots[leases->count - 1].id) ||
	    lease->ends > leases->now + KV_LEASE_MAX_MS)
		return false;
	raft_assert(leases->count < leases->capacity);
	if (leases->count == 0)
		leases->soonest = UINT64_MAX;
	leases->slots[leases->count++] = *lease;
	leases->ended += lease->ends == 0;
	if (lease->ends != 0)
		record_expiry(leases, lease->ends);
	return true;
}

void kv_leases_check(const struct kv_leases *leases)
{
	uint32_t ended = 0;

	for (uint32_t i = 0; i < leases->count; i++) {
		raft_assert(i == 0 || leases->slots[i - 1].id < leases->slots[i].id);
		ended += leases->slots[i].ends == 0;
		raft_assert(leases->slots[i].ends == 0 || leases->slots[i].ends >= leases->soonest);
	}
	raft_assert(ended == leases->ended);
	raft_assert(leases->count > 0 || leases->keys.count == 0);
	kv_tree_check(&leases->keys.tree);
}
