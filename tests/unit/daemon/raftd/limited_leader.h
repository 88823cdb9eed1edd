/* A test fixture that plays a leader with raftd's limits on memory. Its log is a queue, from which the test applies entries one by one. */
#ifndef RAFT_KV_TESTS_UNIT_DAEMON_RAFTD_LIMITED_LEADER_H
#define RAFT_KV_TESTS_UNIT_DAEMON_RAFTD_LIMITED_LEADER_H

#include "common/base/minmax.h"
#include "common/base/role.h"
#include "daemon/raftd/limits/reserve.h"
#include "daemon/raftd/limits/write_limits.h"
#include "kv/format/extended_app_table.h"
#include "tests/unit/kv/store/kv_steps.h"

#define CACHE KV_DATABASES_FOLDER "shop/@1/"
#define SESSIONS KV_DATABASES_FOLDER "shop/@2/"
#define KIB UINT64_C(1024)
#define MIB (1024 * KIB)

struct logged {
	uint8_t *bytes;
	size_t size;
	bool is_eviction;
};

static struct {
	struct bench bench;
	struct config config;
	struct kv_app_table table; /* the table with all changes that were proposed */
	struct write_limits limits;
	struct pending_queue log; /* the entries that are not applied yet */
	uint64_t term, now_us, store_max, disk_limit;
	int rejection;			 /* If this is not 0, the replicator rejects evictions with it. */
	uint64_t wait_us;		 /* the last result of eviction_tick */
	uint64_t n_new_keys, n_commands; /* the keys that offer_new_key has named, and the evictions that were proposed */
	struct write_decision decision;
} leader;

static inline void append_entry(const void *bytes, size_t size, bool is_eviction)
{
	assert_int_equal(pending_push(&leader.log, &(struct logged){.size = size, .is_eviction = is_eviction}), 0);
	struct logged *entry = pending_at(&leader.log, leader.log.count - 1);
	entry->bytes = malloc(size);
	raft_assert(entry->bytes != NULL);
	memcpy(entry->bytes, bytes, size);
}

static inline int propose_eviction(void *arg, uint8_t *command, uint32_t size)
{
	(void)arg;
	kv_command_mark(command, KV_COMMAND_LEVEL_DATABASES, false);
	if (leader.rejection == 0)
		append_entry(command, size, true);
	leader.n_commands += leader.rejection == 0;
	return leader.rejection;
}

static inline void tick(void)
{
	const struct replicator_status status = {.role = RAFT_LEADER,
						 .term = leader.term,
						 .applied = leader.bench.index,
						 .last_index = leader.bench.index + leader.log.count};
	write_limits_update(&leader.limits, leader.bench.store, status.term, status.last_index, status.applied);
	const struct eviction_context context = {.status = &status,
						 .store = leader.bench.store,
						 .caches = &leader.limits.applications.caches,
						 .store_max = leader.store_max,
						 .store_target = min_u64(eviction_store_target(leader.store_max), leader.disk_limit),
						 .has_inherited_entries = leader.limits.store.inherited != 0,
						 .now_us = ++leader.now_us,
						 .command_size_max = KV_COMMAND_SIZE_MAX,
						 .propose = propose_eviction};
	leader.wait_us = eviction_tick(&leader.limits.eviction, &context);
}

/* Applies the next entries in one event loop iteration. */
static inline void apply_entries(size_t n)
{
	for (; n > 0; n--) {
		const struct logged entry = *(struct logged *)pending_at(&leader.log, 0);
		pending_pop(&leader.log);
		const struct kv_reply reply = kv_store_apply(leader.bench.store, ++leader.bench.index, NOW, entry.bytes, entry.size);
		assert_true(reply.status == KV_OK || reply.status == KV_DONE);
		if (entry.is_eviction)
			eviction_finished(&leader.limits.eviction, &leader.limits.applications.caches, leader.bench.store, &reply);
		free(entry.bytes);
	}
	tick();
}

static inline void apply_all(void)
{
	while (leader.log.count > 0)
		apply_entries(leader.log.count);
}

static inline enum admission_verdict offer_command(const struct kv_command *command)
{
	static uint8_t bytes[KV_COMMAND_SIZE_MAX];
	struct kv_command decoded;
	const struct admission_limit store_limit = admission_store_limit(leader.bench.store, leader.store_max);
	kv_command_encode(command, bytes);
	assert_int_equal(kv_command_decode(bytes, kv_command_size(command), &decoded), KV_DECODE_OK);
	const struct write_offer write = {.store = leader.bench.store,
					  .command = &decoded,
					  .store_limit = &store_limit,
					  .reserve = reserve_size(leader.store_max),
					  .applied = leader.bench.index,
					  .now_us = leader.now_us};
	leader.decision = write_limits_check(&leader.limits, &write);
	if (leader.decision.verdict == ADMISSION_ACCEPT)
		append_entry(bytes, kv_command_size(command), false);
	return leader.decision.verdict;
}

static inline enum admission_verdict offer(struct kv_step step)
{
	size_t size;
	uint8_t *bytes = encode_steps(&step, 1, &size);
	(void)offer_command(&(struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size});
	free(bytes);
	return leader.decision.verdict;
}

static inline enum admission_verdict offer_value(const char *key, uint64_t size)
{
	static const uint8_t value[KV_VALUE_SIZE_MAX];
	return offer(STEP(KV_STEP_PUT, key, .argument = value, .argument_size = (uint32_t)size));
}

static inline enum admission_verdict offer_new_key(const char *folder, uint64_t size)
{
	char key[80];
	(void)snprintf(key, sizeof key, "%s%u", folder, (unsigned)(leader.n_new_keys++ * 7919 % 1000003));
	return offer_value(key, size);
}

static inline enum admission_verdict offer_lock(const char *key, uint32_t size)
{
	static const uint8_t value[64 * KIB];
	return offer(STEP(KV_STEP_GRANT, key, .argument = value, .argument_size = size, .attributes.attachment = KV_ATTACH_ANCHOR));
}

/* Proposes a change of an application, and does not apply it. */
static inline void propose_app(struct kv_app app)
{
	static uint8_t bytes[KV_EXTENDED_APPS_SIZE_MAX];
	const uint64_t version = leader.table.extended_version;
	assert_true(kv_app_table_put(&leader.table, &app));
	kv_extended_apps_encode(&leader.table, bytes);
	const uint32_t size = kv_extended_apps_size(&leader.table);
	assert_true(kv_extended_apps_decode(bytes, size, &leader.table));
	assert_int_equal(offer_command(&(struct kv_command){
				 .operation = KV_SET_EXTENDED_APPS, .expected = version, .value = bytes, .value_size = size}),
			 ADMISSION_ACCEPT);
}

static inline void define(struct kv_app app)
{
	propose_app(app);
	apply_entries(leader.log.count);
}

static inline struct kv_usage usage_of(const char *folder)
{
	return kv_prefix_usage(leader.bench.store, (const uint8_t *)folder, strlen(folder));
}

/* Writes new keys one at a time until the leader rejects one for lack of space, and returns their number. */
static inline unsigned fill(const char *folder, uint64_t size)
{
	unsigned n = 0;
	for (; offer_new_key(folder, size) == ADMISSION_ACCEPT; n++) {
		assert_true(n < 100000);
		apply_all();
	}
	assert_int_equal(leader.decision.verdict, ADMISSION_FULL);
	return n;
}

static inline int start(void **state)
{
	(void)state;
	memset(&leader, 0, sizeof leader);
	leader.bench = bench_new();
	leader.log.element_size = sizeof(struct logged);
	leader.term = 1;
	leader.store_max = 1024 * MIB;
	leader.disk_limit = UINT64_MAX;
	assert_true(applications_configure(&leader.limits.applications, &leader.config));
	tick();
	return 0;
}

static inline int stop(void **state)
{
	(void)state;
	apply_all();
	pending_free(&leader.log);
	write_limits_fini(&leader.limits);
	bench_free(&leader.bench);
	return 0;
}

#define LEADER_TEST(name) cmocka_unit_test_setup_teardown(name, start, stop)

#endif
