/* Test fixture for client leases and attributes. */
#ifndef RAFT_KV_TESTS_UNIT_KV_STORE_CLIENT_LEASES_H
#define RAFT_KV_TESTS_UNIT_KV_STORE_CLIENT_LEASES_H

#include "tests/unit/kv/store/kv_steps.h"
#include "tests/unit/kv/store/kv_world.h"

#define GRANT(name, ttl, delay)                                                                                                            \
	STEP(KV_STEP_GRANT, name, .attributes = {.attachment = KV_ATTACH_ANCHOR, .ttl_ms = (ttl), .delay_ms = (delay)})

static inline void succeed(struct bench *bench, struct kv_step step)
{
	assert_int_equal(run(bench, step).status, KV_STEP_OK);
}

static inline struct kv_reply read_step(struct bench *bench, struct kv_step step)
{
	size_t size;
	uint8_t *bytes = encode_steps(&step, 1, &size);
	struct kv_reply reply = kv_store_read(bench->store, bench->time_ms, bytes, size);

	free(bytes);
	return reply;
}

static inline struct kv_result inspect(struct bench *bench, const char *key)
{
	struct kv_reply reply = read_step(bench, STEP(KV_STEP_INSPECT, key, .flags = KV_STEP_VALUE));

	assert_true(kv_results_decode(reply.results, reply.results_size, &bench->results));
	return bench_next(bench);
}

/* Returns "VALUE FLAGS LOCK_INDEX MODE:HOLDER" in a static buffer, or "" for a missing key. */
static inline const char *describe(struct bench *bench, const char *key)
{
	static const char *const modes[] = {"hold", "delete", "detach", "linger", "anchor"};
	static char text[300];
	struct kv_result result = inspect(bench, key);
	const struct kv_attributes *attributes = &result.details.attributes;

	if (result.status == KV_STEP_NOT_FOUND)
		return "";
	(void)snprintf(text, sizeof text, "%.*s %ju %ju %s:%.*s", (int)result.value_size, result.value, attributes->flags,
		       kv_lock_index(attributes), result.details.lease != 0 ? modes[attributes->attachment] : "free",
		       attributes->holder_size, attributes->holder);
	return text;
}

/* Lets time pass, and applies KV_EXPIRE whenever a leader would do so for the leases. */
static inline void pass_time(struct bench *bench, uint64_t ms)
{
	uint64_t end = bench->time_ms + ms;

	for (uint64_t due; (due = kv_store_lease_due(bench->store)) <= end; expire(bench))
		bench->time_ms = due > bench->time_ms ? due : bench->time_ms;
	bench->time_ms = end;
}

/* Replaces the store with one that is loaded from its snapshot. */
static inline void restart(struct bench *bench)
{
	struct bytes written = bytes_of(bench->store);

	bench_free(bench);
	bench->store = load(written, 1000);
	struct bytes again = bytes_of(bench->store);
	assert_bytes_equal(again, written);
	free(written.data);
	free(again.data);
}

/* Returns the prefix and 36 digits in a static buffer. */
static inline const char *numbered(const char *prefix, unsigned number)
{
	static char text[100];

	(void)snprintf(text, sizeof text, "%s%036u", prefix, number);
	return text;
}

#endif
