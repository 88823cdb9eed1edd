/*
 * At the end of a run, a site overflows two caches, beside its sessions and locks. Meanwhile the leader is killed, a cache is undeclared or
 * shrunk while its evictions are in flight, and a faulty leader's eviction names any keys. Then other keys fill the store.
 *
 * The model checks which keys each eviction deletes. This file checks that the caches accept every write, keep their size and give way, and
 * that the reserve serves the locks of the full store.
 */
#include "tests/sim/faults/endings/ending.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "daemon/raftd/limits/reserve.h"
#include "kv/format/extended_app_table.h"
#include "kv/format/key_list.h"
#include "kv/format/operation_numbers.h"

#include <inttypes.h>
#include <string.h>

#define CACHE_A KV_DATABASES_FOLDER "a/@1/"
#define CACHE_B KV_DATABASES_FOLDER "b/@1/"
#define SESSIONS KV_DATABASES_FOLDER "a/@2/"
#define KEY_SIZE_MAX 48U
#define NAMES 150U /* Each folder has this many names, so that keys are often rewritten. */
#define CACHE_SIZE KV_APP_QUOTA_MIN
#define STORE_SPACE (7 * CACHE_SIZE)
#define VALUE_SIZE_MAX 2400U
#define FILLER_SIZE 6000U
#define WINDOW 12U /* the number of writes in flight */
#define WINDOW_BYTES ((uint64_t)WINDOW * (VALUE_SIZE_MAX + 100))
#define ROUNDS 36U
#define ATTEMPTS_MAX 200U
#define SETTLE_TIMEOUTS 100U
#define DISK_BYTES_MIN 10000000U

struct site {
	struct sim *sim;
	struct sim_random *random;
	uint64_t size_of_a; /* the declared size of CACHE_A */
	bool may_exceed;    /* A lowered size or an election may have left a cache far above its size. */
};

static const struct kv_store *leader_store(const struct sim *sim)
{
	return sim->members[sim_fault_leader(sim)].store;
}

static uint64_t bytes_in(const struct sim *sim, const char *folder)
{
	return kv_prefix_usage(leader_store(sim), (const uint8_t *)folder, strlen(folder)).bytes;
}

static bool has_applied_all(const struct sim *sim)
{
	const struct raft_status *status = ending_leader(sim);
	return status != NULL && sim->members[sim_fault_leader(sim)].replica->applied == status->last_index;
}

/* Waits until the leader has applied the entries that it has now, and leaves later evictions in flight. */
static void await_replies(struct sim *sim)
{
	const uint64_t last = ending_leader(sim) != NULL ? ending_leader(sim)->last_index : UINT64_MAX;
	const uint64_t end_us = sim->now_us + (SETTLE_TIMEOUTS * ending_timeout_us(sim));
	while (!has_applied_all(sim) && (ending_leader(sim) == NULL || sim->members[sim_fault_leader(sim)].replica->applied < last)) {
		if (sim->now_us > end_us)
			sim_fail(sim, "liveness: the writes of a site are not applied");
		sim_run_for(sim, max_u64(sim->plan.delay_min_us, 100));
	}
}

/* Offers the command until the leader accepts it, or rejects it for lack of space. Returns false in the second case. */
static bool send_command(struct sim *sim, const struct kv_command *command)
{
	uint8_t bytes[SIM_COMMAND_MAX];
	kv_command_encode(command, bytes);
	for (unsigned attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
		sim->last_verdict = ADMISSION_WAIT;
		if (ending_leader(sim) != NULL)
			sim_member_write(sim, sim_fault_leader(sim), sim_ticket_nobody(),
					 &(struct replicator_command){bytes, (uint32_t)kv_command_size(command)}, 1);
		if (sim->last_verdict != ADMISSION_WAIT && ending_leader(sim) != NULL)
			return sim->last_verdict == ADMISSION_ACCEPT;
		await_replies(sim);
		sim_run_for(sim, (uint64_t)attempt * sim->plan.heartbeat_us / 10);
	}
	sim_fail(sim, "liveness: a write waits for ever");
}

static bool send_step(struct sim *sim, const char *folder, uint64_t number, struct kv_step step)
{
	static const uint8_t value[FILLER_SIZE];
	uint8_t bytes[SIM_COMMAND_MAX - KV_COMMAND_HEADER_SIZE];
	char key[KEY_SIZE_MAX];
	step.key_size = (uint16_t)snprintf(key, sizeof key, "%s%" PRIu64, folder, number);
	step.key = (const uint8_t *)key;
	step.argument = value;
	kv_step_encode(&step, bytes);
	return send_command(sim,
			    &(struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)kv_step_size(&step)});
}

static bool put(struct sim *sim, const char *folder, uint64_t number, uint64_t size)
{
	return send_step(sim, folder, number, (struct kv_step){.operation = KV_STEP_PUT, .argument_size = (uint32_t)size});
}

static bool take_lock(struct sim *sim, const char *folder, uint64_t number)
{
	return send_step(sim, folder, number, (struct kv_step){.operation = KV_STEP_GRANT, .attributes.attachment = KV_ATTACH_ANCHOR});
}

/* Proposes new sizes for both caches, where 0 undeclares one. It returns before the entry is applied, so the leader can still propose
 * evictions for the old sizes. */
static void declare(struct sim *sim, uint64_t size_of_a, uint64_t size_of_b)
{
	const struct kv_app_table table = {
		.n = 2, .rows = {{.name = "a", .prefix = "a/", .cache = size_of_a}, {.name = "b", .prefix = "b/", .cache = size_of_b}}};
	uint8_t bytes[KV_EXTENDED_APPS_HEADER_SIZE + (2 * KV_EXTENDED_APP_ROW_SIZE)];
	kv_extended_apps_encode(&table, bytes);
	(void)send_command(sim, &(struct kv_command){.operation = KV_SET_EXTENDED_APPS,
						     .expected = kv_store_apps(leader_store(sim))->extended_version,
						     .value = bytes,
						     .value_size = sizeof bytes});
}

/* Repeats the declaration until it is applied, because a change of the leader can drop it. */
static void declare_and_wait(struct sim *sim, uint64_t size_of_a, uint64_t size_of_b)
{
	for (unsigned attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
		await_replies(sim);
		const struct kv_app_table *table = kv_store_apps(leader_store(sim));
		if (table->n == 2 && table->rows[0].cache == size_of_a && table->rows[1].cache == size_of_b)
			return;
		declare(sim, size_of_a, size_of_b);
	}
	sim_fail(sim, "liveness: the caches cannot be declared");
}

/* The overflow ----------------------------------------------------------------------------------------- */

static void write_window(struct site *site)
{
	static const char *const folders[] = {CACHE_A, CACHE_A, CACHE_A, CACHE_B};
	for (unsigned k = 0; k < WINDOW; k++) {
		const char *folder = folders[sim_random_below(site->random, 4)];
		const uint64_t number = sim_random_below(site->random, NAMES);
		if (!put(site->sim, folder, number, sim_random_below(site->random, VALUE_SIZE_MAX)))
			sim_fail(site->sim, "a cache rejects a write for lack of space");
	}
}

static void evict_anything(struct site *site)
{
	static const char *const folders[] = {CACHE_A, CACHE_B, SESSIONS, CACHE_A "lock", KV_DATABASES_FOLDER "a/b@1/"};
	uint8_t list[WINDOW * KV_KEY_LIST_ITEM_SIZE(KEY_SIZE_MAX)];
	char key[KEY_SIZE_MAX];
	uint32_t size = 0;
	for (unsigned k = 0; k < WINDOW; k++) {
		const size_t key_size =
			(size_t)snprintf(key, sizeof key, "%s%u", folders[k % 5], (unsigned)sim_random_below(site->random, 2));
		kv_key_list_encode((const uint8_t *)key, key_size, list + size);
		size += (uint32_t)KV_KEY_LIST_ITEM_SIZE(key_size);
	}
	(void)send_command(site->sim,
			   &(struct kv_command){.operation = KV_EVICT, .expected = KV_REVISION_MAX, .value = list, .value_size = size});
}

static void kill_leader(struct sim *sim)
{
	const unsigned leader = sim_fault_leader(sim);
	sim_member_crash(sim, leader, SIM_KILL);
	ending_await(sim, ending_is_committed, SETTLE_TIMEOUTS, "a killed leader is not replaced");
	sim_member_start(sim, leader);
	ending_await(sim, ending_is_settled, SETTLE_TIMEOUTS, "a member does not catch up");
}

static bool caches_have_their_size(const struct sim *sim)
{
	if (!has_applied_all(sim))
		return false;
	const struct kv_app_table *table = kv_store_apps(leader_store(sim));
	return bytes_in(sim, CACHE_A) <= table->rows[0].cache && bytes_in(sim, CACHE_B) <= table->rows[1].cache;
}

static void await_sizes(struct site *site)
{
	ending_await(site->sim, caches_have_their_size, SETTLE_TIMEOUTS, "a cache does not return to its size");
	site->may_exceed = false;
}

/* Injects a random fault or change while writes and evictions are in flight. */
static void disturb(struct site *site, bool has_spare)
{
	struct sim *sim = site->sim;
	const uint64_t choice = sim_random_below(site->random, 12);
	if (choice == 0 && has_spare) {
		kill_leader(sim);
		await_sizes(site);
	} else if (choice == 1) {
		declare(sim, 0, CACHE_SIZE);
		write_window(site);
		declare_and_wait(sim, site->size_of_a, CACHE_SIZE);
		await_sizes(site);
	} else if (choice == 2) {
		site->size_of_a = site->size_of_a == CACHE_SIZE ? 2 * CACHE_SIZE : CACHE_SIZE;
		declare_and_wait(sim, site->size_of_a, CACHE_SIZE);
		site->may_exceed = true;
	} else if (choice == 3) {
		evict_anything(site);
	}
}

static void overflow_caches(struct site *site, bool has_spare)
{
	struct sim *sim = site->sim;
	uint64_t term = ending_leader(sim)->hard_state.term;
	for (unsigned round = 0; round < ROUNDS; round++) {
		write_window(site);
		disturb(site, has_spare);
		await_replies(sim);
		site->may_exceed |= term != ending_leader(sim)->hard_state.term;
		term = ending_leader(sim)->hard_state.term;
		if (!site->may_exceed && bytes_in(sim, CACHE_A) > site->size_of_a + (2 * WINDOW_BYTES))
			sim_fail(sim, "a cache of %" PRIu64 " bytes has grown to %" PRIu64, site->size_of_a, bytes_in(sim, CACHE_A));
		if (round % 8 == 7)
			await_sizes(site);
	}
	await_sizes(site);
}

/* The full store --------------------------------------------------------------------------------------- */

/* The store may reject a write only when nothing but the cache's locks is left. */
static void fill_store(struct sim *sim)
{
	for (uint64_t number = 0; put(sim, "~filler/", number, FILLER_SIZE); number++)
		if (number > 2 * STORE_SPACE / FILLER_SIZE)
			sim_fail(sim, "the store accepts more than its limit");
	const uint64_t cached = bytes_in(sim, CACHE_A) + bytes_in(sim, CACHE_B) - bytes_in(sim, CACHE_A "lock");
	if (cached > 0)
		sim_fail(sim, "a full store rejects a write, although its caches could give up %" PRIu64 " bytes", cached);
}

static void use_reserve(struct sim *sim)
{
	uint64_t n_locks = 0;
	if (!take_lock(sim, "~service/leader", 0))
		sim_fail(sim, "a full store rejects a lock");
	await_replies(sim);
	bool has_lock = bytes_in(sim, "~service/") > 0; /* An election may have dropped the write of the lock. */
	if (has_lock && !put(sim, "~service/history", 0, 200))
		sim_fail(sim, "a full store rejects a small key beside a lock");
	if (put(sim, "~filler/", UINT32_MAX, FILLER_SIZE))
		sim_fail(sim, "the reserve accepts an ordinary write");
	while (take_lock(sim, "~leaked/with-a-long-name-", n_locks))
		if (++n_locks > STORE_SPACE / 100)
			sim_fail(sim, "the reserve has no limit");
	await_replies(sim);
	if (kv_store_memory(leader_store(sim)) > sim->store_max + reserve_size(sim->store_max))
		sim_fail(sim, "the store exceeds its limit and its reserve");
}

static void clean_up(struct sim *sim)
{
	static const char *const folders[] = {"~", KV_DATABASES_FOLDER};
	uint8_t bytes[SIM_SMALL_BYTES];
	for (unsigned k = 0; k < 2; k++) {
		const struct kv_step step = {.operation = KV_STEP_CLEAR,
					     .key = (const uint8_t *)folders[k],
					     .key_size = (uint16_t)strlen(folders[k]),
					     .first = KV_REMOVED_KEYS_MAX};
		kv_step_encode(&step, bytes);
		(void)send_command(sim, &(struct kv_command){
						.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)kv_step_size(&step)});
	}
	declare_and_wait(sim, 0, 0);
	ending_await(sim, ending_is_settled, SETTLE_TIMEOUTS, "a member does not catch up with a site");
	sim->store_max = 0;
}

void sim_full_cache(struct sim *sim)
{
	struct site site = {.sim = sim, .random = &sim->random_client, .size_of_a = CACHE_SIZE};
	if (sim->plan.full_cache == 0 || sim->plan.disk_bytes < DISK_BYTES_MIN || !ending_is_settled(sim))
		return;
	const bool has_spare = ending_can_begin(sim);
	sim_note(sim, "a site overflows its caches");
	sim->store_max = kv_store_memory(leader_store(sim)) / 4 * 5 + STORE_SPACE;
	declare_and_wait(sim, CACHE_SIZE, CACHE_SIZE);
	for (unsigned k = 0; k < 2; k++)
		if (!take_lock(sim, CACHE_A "lock", k) || !put(sim, SESSIONS, k, 100) || !put(sim, KV_DATABASES_FOLDER "a/b@1/", k, 100))
			sim_fail(sim, "an empty store rejects a write");
	overflow_caches(&site, has_spare);
	fill_store(sim);
	use_reserve(sim);
	clean_up(sim);
	sim_await_usual_timeouts(sim);
}
