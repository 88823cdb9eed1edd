/*
 * Rebuilds past states of the store in this process, for `history` and `export --at`. The store itself keeps no old versions.
 *
 * A replay starts from a base. That is the backup of --backup if given, the empty store while the log is complete, and otherwise the oldest
 * snapshot in the data directory of a member on this host. The replay then applies the committed log, which it fetches from a running
 * member.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_REPLAY_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_REPLAY_H

#include "daemon/raftctl/base/dates.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/cluster/survey.h"
#include "kv/store/store.h"

/* This advice ends the messages about a history that may be too short. */
#define REPLAY_KEEP_MORE_ADVICE                                                                                                            \
	"To keep more history from now on, raise snapshot_log_size, or export after each change; see raft-kv-export(7), \"How far the "    \
	"history reaches\""

struct replay {
	struct ctl *ctl;
	uint64_t member;		/* The log comes from this member. */
	struct kv_member_status status; /* The replay ends at status.commit. */
	struct kv_store *store;
	uint64_t memory_max;
	/* The base is the state at this point. Its time is 0 for the empty store. */
	struct history_point base;
	uint64_t revision; /* The store is the state at this revision. */
	bool has_output;   /* The user of the replay sets this when it has printed something, because it then cannot start again. */
	bool is_outrun;	   /* The member has removed the snapshot or the log that this replay needs, and no error was printed. */
};

/* Chooses the member, checks the memory, loads the base, and returns the result of `use`. If a compaction of the member's log gets in the
 * way, all that is repeated a few times with a newer base. */
int replay_with(struct ctl *ctl, int (*use)(void *arg, struct replay *replay), void *arg) __attribute__((warn_unused_result));

/* Applies the log up to `end`, or all of it. `applied`, unless NULL, is called after each command. */
int replay_run(struct replay *replay, struct history_point end, void (*applied)(void *arg, const struct kv_log_item *entry), void *arg)
	__attribute__((warn_unused_result));
/* Applies the log up to the last command whose time is not after `time_ms`. This reads the whole log, because the cluster time may have
 * been stepped back after a later command. */
int replay_run_to_time(struct replay *replay, uint64_t time_ms) __attribute__((warn_unused_result));

/* Finds the base that replay_with would load on this host, without loading it. If only other hosts have the snapshot, or if the disk
 * hangs, the time is 0. The survey must have a leader. */
struct history_point replay_find_base(struct ctl *ctl, const struct survey *survey);

/* Returns how much memory a replay may take beside the programs of this host. `member_bytes` is the memory of a member that may share this
 * process's cgroup. The functions below are in replay_base.c. */
uint64_t replay_memory_max(uint64_t member_bytes);
/* Prints that a replay needs more memory than it may take, and returns CTL_FAILED. */
int replay_lacks_memory(const struct replay *replay, uint64_t needed);
/* Sets replay->store and replay->base from the backup of --backup. Checks its cluster, or sets status.identity if replay->member is 0. */
int replay_load_backup(struct replay *replay) __attribute__((warn_unused_result));
/* Sets replay->store and replay->base from the oldest snapshot on this host that the member's log continues. */
int replay_load_snapshot(struct replay *replay) __attribute__((warn_unused_result));
/* Sets only replay->base from that snapshot's header. Returns false, and prints nothing, if it cannot be read. */
bool replay_peek_snapshot(struct replay *replay);

#endif
