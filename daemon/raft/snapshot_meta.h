/*
 * What Raft itself keeps in a snapshot, in the storage's eyes the configuration: the time of its last entry, in
 * milliseconds since 1970, u64 little-endian, then the runs, if there are any, then the encoded configuration, if there is one.
 *
 * The runs are a zero byte, with which no configuration begins, a byte with their count, and three u64 for each. They need feature
 * level 5, as the submitted commands that they stand for do.
 *
 * Pure functions over bytes, shared with raftctl, which makes data directories.
 */
#ifndef RAFT_KV_DAEMON_RAFT_SNAPSHOT_META_H
#define RAFT_KV_DAEMON_RAFT_SNAPSHOT_META_H

#include "daemon/raft/config_codec.h"

#define SNAPSHOT_META_HEADER_SIZE 8u
#define SNAPSHOT_META_SIZE_MAX (SNAPSHOT_META_HEADER_SIZE + RAFT_CONFIG_SIZE_MAX) /* without access keys and runs */
#define SNAPSHOT_RUNS_MAX 64u

/* The newest applied command of one start of one member (../replicator/entries/submit.c). */
struct snapshot_run {
	uint64_t run, number, index;
};

/* The runs whose commands were applied last, the newest first. */
struct snapshot_runs {
	uint32_t n;
	struct snapshot_run at[SNAPSHOT_RUNS_MAX];
};

/* Into SNAPSHOT_META_HEADER_SIZE + raft_config_size_max bytes; config NULL, or without members: none. Returns how many were used. */
uint32_t snapshot_meta_encode(uint64_t time_ms, const struct raft_config *config, uint8_t *buf);
/* False: the bytes are malformed. Without a configuration *ret_config has no members. ret_config->keys points into the bytes. */
bool snapshot_meta_decode(const uint8_t *bytes, size_t len, uint64_t *ret_time_ms, struct raft_config *ret_config);

/* Encoding and decoding with runs, which take at most sizeof *runs bytes more. */
uint32_t snapshot_meta_encode_with_runs(uint64_t time_ms, const struct snapshot_runs *runs, const struct raft_config *config, uint8_t *buf);
bool snapshot_meta_decode_with_runs(const uint8_t *bytes, size_t len, uint64_t *ret_time_ms, struct snapshot_runs *ret_runs,
				    struct raft_config *ret_config);

#endif
