/*
 * Fuzzes the steps of transactions (kv/format/transaction.h).
 * No input may crash the decoder or the store, and the store's results must be decodable.
 */
#include "common/base/assert.h"
#include "kv/store/snapshots/snapshot_stream.h"
#include "kv/format/transaction.h"

#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void apply(struct kv_store *store, uint64_t index, const struct kv_command *command)
{
	size_t size = kv_command_size(command);
	uint8_t *bytes = malloc(size);
	struct kv_results results;

	raft_assert(bytes != NULL);
	kv_command_encode(command, bytes);
	struct kv_reply reply = kv_store_apply(store, index, 1000, bytes, size);
	struct kv_command decoded;
	raft_assert(kv_command_decode(bytes, size, &decoded) == KV_DECODE_OK);
	raft_assert(reply.status != KV_BAD_COMMAND || decoded.http_layouts != 0);
	if (reply.results != NULL)
		raft_assert(kv_results_decode(reply.results, reply.results_size, &results));
	free(bytes);
}

static void put(struct kv_store *store, uint64_t index, const char *key, const char *value)
{
	apply(store, index,
	      &(struct kv_command){.operation = KV_PUT,
				   .key = (const uint8_t *)key,
				   .key_size = (uint16_t)strlen(key),
				   .value = (const uint8_t *)value,
				   .value_size = (uint32_t)strlen(value)});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct kv_store *store;

	if (!kv_steps_valid(data, size))
		return 0;
	store = kv_store_new();
	raft_assert(store != NULL);
	put(store, 1, "a", "12");
	put(store, 2, "b", "1.5");
	apply(store, 3, &(struct kv_command){.operation = KV_REGISTER});
	struct kv_command command = {.operation = KV_TRANSACTION,
				     .session = 3,
				     .sequence = 1,
				     .acknowledged = 1,
				     .value = data,
				     .value_size = (uint32_t)size,
				     .is_strict = size % 2 == 0};
	apply(store, 4, &command);
	apply(store, 5, &command);
	apply(store, 6, &(struct kv_command){.operation = KV_EXPIRE});
	apply(store, 7, &(struct kv_command){.operation = KV_CONVERT_HTTP});
	kv_store_check(store);
	kv_store_free(store);
	return 0;
}
