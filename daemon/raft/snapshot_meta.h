/*
 * Encodes the metadata that Raft keeps in a snapshot, which the storage calls its configuration. raftctl uses these pure functions too.
 *
 * The metadata begins with the time of the last entry, in milliseconds since 1970, as a little-endian u64. The submitter epochs ("runs")
 * follow if there are any, and then the encoded configuration if there is one. The epochs are a zero byte, with which no configuration
 * begins, a byte with their count, and three u64 for each. They need feature level 5, as submitted commands do.
 */
#ifndef RAFT_KV_DAEMON_RAFT_SNAPSHOT_META_H
#define RAFT_KV_DAEMON_RAFT_SNAPSHOT_META_H

#include "daemon/raft/config_codec.h"

#define SNAPSHOT_META_HEADER_SIZE 8u
#define SNAPSHOT_META_SIZE_MAX (SNAPSHOT_META_HEADER_SIZE + RAFT_CONFIG_SIZE_MAX) /* without credentials and epochs */
#define SNAPSHOT_RUNS_MAX 64u

/* The newest applied command of one submitter epoch, which is one start of a member (../replicator/entries/submit.c). */
struct snapshot_run {
	uint64_t run, number, index;
};

/* The epochs whose commands were applied most recently, with the newest first. */
struct snapshot_runs {
	uint32_t n;
	struct snapshot_run at[SNAPSHOT_RUNS_MAX];
};

/* Returns the number of bytes written to buf, which must hold SNAPSHOT_META_HEADER_SIZE + raft_config_size_max bytes. No configuration
 * is encoded if config is NULL or has no members. */
uint32_t snapshot_meta_encode(uint64_t time_ms, const struct raft_config *config, uint8_t *buf);
/* Returns false if the bytes are malformed. Without a configuration, *ret_config has no members. ret_config->keys points into the bytes. */
bool snapshot_meta_decode(const uint8_t *bytes, size_t len, uint64_t *ret_time_ms, struct raft_config *ret_config);

/* These variants include the epochs, which take at most sizeof *runs more bytes. */
uint32_t snapshot_meta_encode_with_runs(uint64_t time_ms, const struct snapshot_runs *runs, const struct raft_config *config, uint8_t *buf);
bool snapshot_meta_decode_with_runs(const uint8_t *bytes, size_t len, uint64_t *ret_time_ms, struct snapshot_runs *ret_runs,
				    struct raft_config *ret_config);

#endif
