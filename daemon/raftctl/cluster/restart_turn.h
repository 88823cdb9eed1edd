/*
 * The restart lock, which messages and the manual call the turn, is a cluster-wide lock. A host holds it while it restarts its programs,
 * and for a trial period in which they must not crash. It keeps several hosts from passing the quorum check at the same moment, and it
 * keeps raftd from raising the feature level.
 *
 * The lock has no lease and no TTL, because a release that fails must not reach a second host, however long its repair takes. The key lies
 * among the records of sync, which exports, gateways and sync leave out in every release that has them, and for which a full store has a
 * reserve.
 *
 * The value is MEMBER[:failed] while a member is restarted, and 0[:failed]:HOST/MACHINE_ID/ for the other programs. The raftctl of 1.1
 * understands the first form, and takes the second for a free lock, so a rollback can begin on any host.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_RESTART_TURN_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_RESTART_TURN_H

#include "common/base/fixed_string.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "kv/format/http_layout.h"

#define RESTART_TURN_ADVICE "See \"If a restart fails\" in raft-kv-upgrading(7)"

struct restart_turn {
	uint64_t revision; /* This is the revision of the key's last write. If the key does not exist, all fields are 0. */
	uint64_t member;
	struct fixed_string host; /* This is empty unless `member` is 0. */
	bool has_failed;	  /* The holder's raftctl has given up. */
};

/* The next two functions return false if the store has rejected the request or has not replied. */
bool restart_turn_read(struct ctl *ctl, struct restart_turn *turn);
/* Writes `next` with a compare-and-swap on the revision in `turn`. *ret_is_written is false if the key has changed meanwhile. */
bool restart_turn_write(struct ctl *ctl, struct restart_turn *turn, struct restart_turn next, bool *ret_is_written);
/* Deletes the key, unless it has changed since it was written. Returns false if it may still exist unchanged. */
bool restart_turn_give_back(struct ctl *ctl, const struct restart_turn *turn);

/* Returns a text such as "the restart of member 3 has failed". The host name in it comes from the store, so the caller must escape control
 * characters when it prints the text. */
struct fixed_string restart_turn_describe(const struct restart_turn *turn);

#endif
