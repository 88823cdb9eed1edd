/*
 * A history is all that a backup or a new cluster needs from a member: the bytes of one snapshot, the log entries after it, and the latest
 * membership. It is passed on as a sequence of parts, each in a struct raft_entry: the chunks of the snapshot, the entries, and an end.
 */
#ifndef RAFT_KV_DAEMON_REPLICATOR_RECOVERY_HISTORY_H
#define RAFT_KV_DAEMON_REPLICATOR_RECOVERY_HISTORY_H

#include "daemon/raft/config_codec.h"
#include "daemon/replicator/recovery/backup_format.h"
#include "daemon/storage/snapshots/snapshots.h"

/* history_read passes on at most this many parts at once, and at most RAFT_ENTRY_SIZE_MAX bytes of data. */
#define HISTORY_PARTS_MAX 4096U

struct member_history {
	uint64_t cluster;	 /* the hash of the cluster's name */
	uint64_t term;		 /* the highest term that the member has seen */
	uint64_t snapshot_index; /* 0: there is no snapshot, and the entries begin with index 1 */
	uint64_t snapshot_time_ms;
	uint64_t last_index;
	struct raft_config config; /* the configuration at last_index, without a list of credentials */
};

/* Receives the next part, whose data live until the return. Any result other than 0 ends the reading. */
typedef int history_visit(void *arg, const struct raft_entry *part);

/* Reads a history from a storage. */
struct history_reader {
	struct storage *storage;
	struct snapshot_reader *snapshot; /* NULL once the snapshot has been read */
	uint64_t next_index, last_index;
	bool has_ended;
	struct raft_entry entries[HISTORY_PARTS_MAX];
};

/* These functions return 0, a STORAGE_E_ value, a negative errno, or the result of `visit`. */

/* Opens the history from history->snapshot_index to history->last_index, and fills in the snapshot's time and configuration. Call
 * history_close also after an error. */
int history_open(struct history_reader *ret, struct storage *storage, struct member_history *history) __attribute__((warn_unused_result));
/* Passes the next few parts to `visit`. Call it until reader->has_ended. */
int history_read(struct history_reader *reader, history_visit *visit, void *arg) __attribute__((warn_unused_result));
void history_close(struct history_reader *reader);

/* Copies a configuration without its list of credentials, which only raftd uses. */
void history_set_config(struct member_history *history, const struct raft_config *config);

#endif
