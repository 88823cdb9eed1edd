/*
 * Test fixture that runs transactions on a store and decodes their results.
 */
#ifndef RAFT_KV_TESTS_UNIT_KV_STORE_KV_STEPS_H
#define RAFT_KV_TESTS_UNIT_KV_STORE_KV_STEPS_H

#include "kv/format/operation_numbers.h"
#include "kv/store/snapshots/snapshot_stream.h"
#include "kv/format/transaction.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#define NOW 1000000u /* default timestamp of log entries, in ms */

struct bench {
	struct kv_store *store;
	uint64_t index;
	uint64_t time_ms;
	struct kv_reply reply; /* reply to the last transaction */
	struct kv_results results;
};

/* Builds a transaction step from an operation, a key and further field initializers. */
#define STEP(op, name, ...)                                                                                                                \
	(struct kv_step)                                                                                                                   \
	{                                                                                                                                  \
		.operation = (op), .key = (const uint8_t *)(name), .key_size = (uint16_t)strlen(name), __VA_ARGS__                         \
	}
#define ARGUMENT(text) .argument = (const uint8_t *)(text), .argument_size = (uint32_t)strlen(text)
#define ANCHOR(text) .anchor = (const uint8_t *)(text), .anchor_size = (uint16_t)strlen(text)
#define WANTED(text) .wanted = (const uint8_t *)(text), .wanted_size = (uint32_t)strlen(text)

static inline struct bench bench_new(void)
{
	struct bench bench = {.store = kv_store_new(), .time_ms = NOW};

	assert_non_null(bench.store);
	return bench;
}

static inline void bench_free(struct bench *bench)
{
	kv_store_check(bench->store);
	bench->store = kv_store_free(bench->store);
}

static inline uint8_t *encode_steps(const struct kv_step *steps, unsigned n, size_t *ret_size)
{
	size_t size = 0, at = 0;
	uint8_t *bytes;

	for (unsigned i = 0; i < n; i++)
		size += kv_step_size(&steps[i]);
	bytes = malloc(size > 0 ? size : 1);
	assert_non_null(bytes);
	for (unsigned i = 0; i < n; i++) {
		kv_step_encode(&steps[i], bytes + at);
		at += kv_step_size(&steps[i]);
	}
	*ret_size = size;
	return bytes;
}

static inline struct kv_reply bench_apply(struct bench *bench, const struct kv_command *command)
{
	size_t size = kv_command_size(command);
	uint8_t *bytes = malloc(size);

	assert_non_null(bytes);
	kv_command_encode(command, bytes);
	bench->reply = kv_store_apply(bench->store, ++bench->index, bench->time_ms, bytes, size);
	free(bytes);
	if (bench->reply.results != NULL)
		assert_true(kv_results_decode(bench->reply.results, bench->reply.results_size, &bench->results));
	return bench->reply;
}

static inline struct kv_reply bench_steps(struct bench *bench, const struct kv_step *steps, unsigned n)
{
	size_t size;
	uint8_t *bytes = encode_steps(steps, n, &size);
	struct kv_command command = {.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size};

	(void)bench_apply(bench, &command);
	free(bytes);
	return bench->reply;
}

/* Returns the next result of the last transaction. */
static inline struct kv_result bench_next(struct bench *bench)
{
	struct kv_result result;

	assert_true(kv_results_next(&bench->results, &result));
	return result;
}

/* Runs a single operation and returns its result. */
static inline struct kv_result run(struct bench *bench, struct kv_step step)
{
	assert_int_equal(bench_steps(bench, &step, 1).status, KV_DONE);
	return bench_next(bench);
}

static inline void expire(struct bench *bench)
{
	assert_int_equal(bench_apply(bench, &(struct kv_command){.operation = KV_EXPIRE}).status, KV_OK);
}

static inline void put(struct bench *bench, const char *key, const char *value)
{
	struct kv_command command = {.operation = KV_PUT,
				     .key = (const uint8_t *)key,
				     .key_size = (uint16_t)strlen(key),
				     .value = (const uint8_t *)value,
				     .value_size = (uint32_t)strlen(value)};

	assert_int_equal(bench_apply(bench, &command).status, KV_OK);
}

/* Returns the key's value in a static buffer. A missing key gives "", and an empty value gives "-". */
static inline const char *get(const struct bench *bench, const char *key)
{
	static char text[200];
	struct kv_value value;

	if (!kv_store_get(bench->store, (const uint8_t *)key, strlen(key), &value))
		return "";
	assert_true(value.size < sizeof(text));
	memcpy(text, value.data, value.size);
	text[value.size] = '\0';
	return value.size > 0 ? text : "-";
}

static inline void assert_value(struct kv_result result, const char *value)
{
	if (value == NULL) {
		assert_false(result.has_value);
		return;
	}
	assert_true(result.has_value);
	assert_int_equal(result.value_size, strlen(value));
	assert_memory_equal(result.value, value, result.value_size);
}

#endif
