/*
 * The table of leases, and the clock by which they expire.
 *
 * A sorted array is enough, because client leases are appended to it, and only KV_EXPIRE scans and compacts it, once for each entry.
 */
#include "kv/store/lease.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"

#include <stdlib.h>

#define CAPACITY_MIN 16u
/* The hashes of leases have their own seeds, so that they differ from the hashes of records and sessions with identical bytes. */
#define HASH_SEED 2u
#define TIME_HASH_SEED 3u
#define OWNER_HASH_SEED 6u

static const uint32_t count_max[KV_LEASE_KINDS] = {
	[KV_LEASE_OF_BRIDGE] = KV_LEASES_MAX,
	[KV_LEASE_OF_CLIENT] = KV_CLIENT_LEASES_MAX,
	[KV_LEASE_OF_DELAY] = KV_LEASE_DELAYS_MAX,
};

void kv_leases_fini(struct kv_leases *leases)
{
	free(leases->slots);
	kv_lease_owners_fini(&leases->owners);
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

void kv_leases_advance(struct kv_leases *leases, uint64_t time_ms, bool is_stalled)
{
	uint64_t elapsed_ms = time_ms > leases->time_ms ? time_ms - leases->time_ms : 0;

	raft_assert(leases->count > 0);
	if (!is_stalled)
		leases->now += elapsed_ms < KV_LEASE_STEP_MAX_MS ? elapsed_ms : KV_LEASE_STEP_MAX_MS;
	leases->time_ms = time_ms;
}

bool kv_leases_reserve(struct kv_leases *leases, uint32_t count)
{
	uint32_t capacity = leases->capacity < CAPACITY_MIN ? CAPACITY_MIN : leases->capacity;
	struct kv_lease *slots;

	if (count <= leases->capacity)
		return true;
	if (!kv_lease_owners_reserve(&leases->owners))
		return false;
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

static uint64_t hash_pair(uint64_t first, uint64_t second, uint64_t seed)
{
	uint8_t bytes[16];

	put_le64(bytes, first);
	put_le64(bytes + 8, second);
	return hash_seeded(bytes, sizeof(bytes), seed);
}

static enum kv_owned_state owned_state(const struct kv_lease *lease)
{
	if (kv_lease_kind(lease->id) == KV_LEASE_OF_CLIENT)
		return lease->ends != 0 ? KV_OWNED_LIVE : KV_OWNED_ENDING;
	return lease->ends == KV_LEASE_ENDLESS ? KV_OWNED_UNUSED : KV_OWNED_ENDING;
}

static void count_lease(struct kv_leases *leases, const struct kv_lease *lease)
{
	leases->of_kind[kv_lease_kind(lease->id)]++;
	leases->ended += lease->ends == 0;
	leases->endless += lease->ends == KV_LEASE_ENDLESS;
	leases->hash += hash_pair(lease->id, lease->ends, HASH_SEED);
	if (lease->owner != 0) {
		leases->hash += hash_pair(lease->id, lease->owner, OWNER_HASH_SEED);
		kv_lease_owners_add(&leases->owners, lease->owner, owned_state(lease));
	}
	if (lease->ends != 0)
		record_expiry(leases, lease->ends);
}

static void discount_lease(struct kv_leases *leases, const struct kv_lease *lease)
{
	leases->of_kind[kv_lease_kind(lease->id)]--;
	leases->ended -= lease->ends == 0;
	leases->endless -= lease->ends == KV_LEASE_ENDLESS;
	leases->hash -= hash_pair(lease->id, lease->ends, HASH_SEED);
	if (lease->owner != 0) {
		leases->hash -= hash_pair(lease->id, lease->owner, OWNER_HASH_SEED);
		kv_lease_owners_remove(&leases->owners, lease->owner, owned_state(lease));
	}
}

static void set_end(struct kv_leases *leases, struct kv_lease *lease, uint64_t ends)
{
	discount_lease(leases, lease);
	lease->ends = ends;
	count_lease(leases, lease);
}

/* The lease is endless if `lasts_ms` is 0. */
static void insert(struct kv_leases *leases, uint64_t id, uint64_t time_ms, uint64_t lasts_ms, uint32_t owner)
{
	bool reserved = kv_leases_reserve(leases, leases->count + 1);
	uint32_t slot = slot_of(leases, id);

	raft_assert(reserved && (slot == leases->count || leases->slots[slot].id > id));
	if (leases->count == 0) {
		leases->now = 0;
		leases->time_ms = time_ms;
		leases->soonest = UINT64_MAX;
	}
	memmove(&leases->slots[slot + 1], &leases->slots[slot], (leases->count - slot) * sizeof(leases->slots[0]));
	leases->slots[slot] = (struct kv_lease){.id = id, .ends = lasts_ms > 0 ? leases->now + lasts_ms : KV_LEASE_ENDLESS, .owner = owner};
	leases->count++;
	count_lease(leases, &leases->slots[slot]);
}

static bool fit(const struct kv_leases *leases, enum kv_lease_kind kind, uint64_t count)
{
	return leases->of_kind[kind] + count <= count_max[kind];
}

bool kv_leases_open(struct kv_leases *leases, uint64_t index, uint64_t time_ms, uint64_t lasts_ms)
{
	raft_assert(lasts_ms > 0);
	if (!fit(leases, KV_LEASE_OF_BRIDGE, 1))
		return false;
	insert(leases, index, time_ms, lasts_ms, 0);
	return true;
}

bool kv_leases_can_grant(const struct kv_leases *leases, uint64_t count)
{
	return fit(leases, KV_LEASE_OF_CLIENT, count) && fit(leases, KV_LEASE_OF_DELAY, count);
}

uint64_t kv_leases_grant(struct kv_leases *leases, uint64_t time_ms, uint64_t lasts_ms, bool has_delay, uint32_t owner)
{
	uint64_t id = KV_CLIENT_LEASE_BASE + KV_CLIENT_LEASE_STRIDE * ++leases->granted;

	raft_assert(fit(leases, KV_LEASE_OF_CLIENT, 1) && fit(leases, KV_LEASE_OF_DELAY, has_delay));
	if (!kv_lease_owners_can_add(&leases->owners, owner))
		owner = 0;
	insert(leases, id, time_ms, lasts_ms, owner);
	if (has_delay)
		insert(leases, KV_DELAY_ID(id), time_ms, 0, owner);
	return id;
}

bool kv_leases_renew(struct kv_leases *leases, uint64_t id, uint64_t lasts_ms)
{
	struct kv_lease *lease = find(leases, id);

	if (lease == NULL || lease->ends == 0)
		return false;
	set_end(leases, lease, lasts_ms > 0 ? leases->now + lasts_ms : 0);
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

uint64_t kv_leases_left(const struct kv_leases *leases, uint64_t id, uint64_t time_ms)
{
	const struct kv_lease *lease = id != 0 ? find(leases, id) : NULL;
	uint64_t now = leases->now + min_u64(max_u64(time_ms, leases->time_ms) - leases->time_ms, KV_LEASE_STEP_MAX_MS);

	if (lease == NULL || lease->ends == 0)
		return 0;
	if (lease->ends == KV_LEASE_ENDLESS)
		return KV_LEASE_ENDLESS;
	return lease->ends > now ? lease->ends - now : 1; /* An overdue lease is alive until a KV_EXPIRE ends it. */
}

uint32_t kv_leases_live_clients(const struct kv_leases *leases)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < leases->count; i++)
		count += kv_lease_kind(leases->slots[i].id) == KV_LEASE_OF_CLIENT && leases->slots[i].ends != 0;
	return count;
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
		set_end(leases, lease, 0);
	}
}

uint32_t kv_leases_next_ended(const struct kv_leases *leases, uint32_t slot)
{
	while (slot < leases->count && leases->slots[slot].ends != 0)
		slot++;
	return slot;
}

void kv_leases_close(struct kv_leases *leases, uint32_t end)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < leases->count; i++) {
		if (i < end && leases->slots[i].ends == 0)
			discount_lease(leases, &leases->slots[i]);
		else
			leases->slots[kept++] = leases->slots[i];
	}
	leases->count = kept;
}

uint64_t kv_leases_due(const struct kv_leases *leases)
{
	uint64_t left;

	if (leases->count == leases->endless)
		return UINT64_MAX;
	if (leases->ended > 0 || leases->soonest <= leases->now)
		return leases->time_ms;
	left = leases->soonest - leases->now;
	return leases->time_ms + (left < KV_LEASE_STEP_MAX_MS ? left : KV_LEASE_STEP_MAX_MS);
}

uint64_t kv_leases_hash(const struct kv_leases *leases)
{
	return leases->count > 0 ? leases->hash + hash_pair(leases->now, leases->time_ms, TIME_HASH_SEED) : 0;
}

static bool is_possible(const struct kv_leases *leases, const struct kv_lease *lease)
{
	if (kv_lease_kind(lease->id) == KV_LEASE_OF_BRIDGE)
		return lease->id != 0 && lease->owner == 0 && lease->ends <= leases->now + KV_LEASE_MAX_MS;
	if (lease->owner != 0 && !kv_lease_owners_can_add(&leases->owners, lease->owner))
		return false;
	uint64_t number = (lease->id - KV_CLIENT_LEASE_BASE) / KV_CLIENT_LEASE_STRIDE;
	if (number == 0 || number > leases->granted || lease->id % KV_CLIENT_LEASE_STRIDE > KV_DELAY_ID(0))
		return false;
	return lease->ends == KV_LEASE_ENDLESS || lease->ends <= leases->now + KV_CLIENT_LEASE_MAX_MS;
}

bool kv_leases_restore(struct kv_leases *leases, const struct kv_lease *lease)
{
	if (!is_possible(leases, lease) || !fit(leases, kv_lease_kind(lease->id), 1) ||
	    (leases->count > 0 && lease->id <= leases->slots[leases->count - 1].id))
		return false;
	raft_assert(leases->count < leases->capacity);
	if (leases->count == 0)
		leases->soonest = UINT64_MAX;
	leases->slots[leases->count++] = *lease;
	count_lease(leases, lease);
	return true;
}

void kv_leases_check(const struct kv_leases *leases)
{
	struct kv_lease_owner owners[KV_LEASE_OWNERS_MAX];
	struct kv_leases totals = {.owners.rows = owners};

	for (uint32_t i = 0; i < leases->count; i++) {
		raft_assert(i == 0 || leases->slots[i - 1].id < leases->slots[i].id);
		count_lease(&totals, &leases->slots[i]);
		raft_assert(leases->slots[i].ends == 0 || leases->slots[i].ends >= leases->soonest);
	}
	raft_assert(totals.ended == leases->ended && totals.endless == leases->endless && totals.hash == leases->hash);
	raft_assert(memcmp(totals.of_kind, leases->of_kind, sizeof totals.of_kind) == 0);
	raft_assert(totals.owners.n == leases->owners.n);
	for (uint32_t k = 0; k < totals.owners.n; k++)
		for (enum kv_owned_state state = 0; state < KV_OWNED_STATES; state++)
			raft_assert(owners[k].counts[state] == kv_lease_owners_count(&leases->owners, owners[k].id, state));
	raft_assert(leases->count > 0 || leases->keys.count == 0);
	kv_tree_check(&leases->keys.tree);
}
