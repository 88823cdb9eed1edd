/*
 * Fuzzes the reader of snapshots (kv/store/snapshots/snapshot_stream.h): no bytes may crash it, and a store that it makes is sound and
 * writes the very bytes that it was made of.
 *
 * The first byte of an input says in how large blocks the rest is fed, and whether checksum and hash are made to fit,
 * which random bytes never do.
 */
#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/store/snapshots/snapshot_stream.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#define END_SIZE 16u
#define VERSION_OFFSET 4u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void assert_writes(struct kv_store *store, const uint8_t *data, size_t size)
{
	struct kv_snapshot *snapshot = kv_store_snapshot(store);
	struct kv_snapshot_stream *stream = kv_snapshot_stream_new(snapshot);
	uint8_t *again = malloc(size + 1);

	raft_assert(again != NULL && snapshot != NULL && stream != NULL);
	size_t written = kv_snapshot_stream_read(stream, again, size + 1);
	raft_assert(written == kv_snapshot_stream_size(snapshot) && again[VERSION_OFFSET] <= data[VERSION_OFFSET]);
	/* A reader also takes a state in a higher version than it needs. A writer uses the lowest. */
	raft_assert(again[VERSION_OFFSET] < data[VERSION_OFFSET] || (written == size && memcmp(again, data, size) == 0));
	kv_snapshot_stream_free(stream);
	kv_snapshot_free(snapshot);
	free(again);
}

static int try_load(const uint8_t *data, size_t size, size_t block)
{
	struct kv_store_loader *loader = kv_store_load_new();
	struct kv_store *store = NULL;
	int r = KV_LOAD_OK;

	raft_assert(loader != NULL);
	for (size_t at = 0; at < size && r == KV_LOAD_OK; at += block)
		r = kv_store_load_feed(loader, data + at, size - at < block ? size - at : block);
	if (r == KV_LOAD_OK)
		r = kv_store_load_finish(loader, &store);
	raft_assert(kv_load_result_name(r) != NULL);
	raft_assert(kv_store_load_offset(loader) <= size);
	kv_store_load_free(loader);
	if (r == KV_LOAD_OK) {
		kv_store_check(store);
		assert_writes(store, data, size);
		kv_store_free(store);
	}
	return r;
}

/* The state's hash, as README.md defines it, of what the bytes say; they are known to be well-formed up to the hash. False: the snapshot ends
 * before the bytes do. The fuzzer finds such an end, with its checksum, by itself. */
static bool hash_of(const uint8_t *data, size_t size, uint64_t *ret_hash)
{
	uint32_t sessions = get_le32(data + 24);
	const uint8_t *at = data + 32;

	*ret_hash = 0;
	for (; sessions > 0; sessions--) {
		*ret_hash += XXH3_64bits_withSeed(at, 32, 1);
		at += 32 + 8 * (get_le64(at + 8) + 1 - get_le64(at + 16));
	}
	for (uint64_t keys = get_le64(data + 16); keys > 0; keys--) {
		size_t record = 14 + (size_t)get_le32(at) + get_le16(at + 12);

		*ret_hash += XXH3_64bits(at, record);
		at += record;
	}
	return at == data + size - END_SIZE;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t *copy;
	size_t block;
	uint64_t hash;

	if (size < 1)
		return 0;
	block = 1 + (data[0] >> 1);
	size--;
	copy = malloc(size + 1);
	raft_assert(copy != NULL);
	memcpy(copy, data + 1, size);
	if ((data[0] & 1) != 0 && size >= 32 + END_SIZE) {
		memcpy(copy, "RKVS\1\0\0\0", 8);
		put_le64(copy + size - 8, XXH3_64bits(copy, size - END_SIZE));
		if (try_load(copy, size, block) == KV_LOAD_HASH && hash_of(copy, size, &hash)) {
			put_le64(copy + size - END_SIZE, hash);
			raft_assert(try_load(copy, size, block) == KV_LOAD_OK);
		}
	} else {
		(void)try_load(copy, size, block);
	}
	free(copy);
	return 0;
}
