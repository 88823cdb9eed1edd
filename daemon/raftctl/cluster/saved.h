/* Finds the cluster through the membership that this host's members and bridge have saved, because raft.conf may lack newer members. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_SAVED_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_SAVED_H

#include "daemon/raftctl/cluster/ctl.h"

#define CTL_BRIDGE_STATE_FOLDER "/var/lib/raft-bridge/" /* StateDirectory= of raft-bridge.service */

/* Reads the newest saved membership that ctl->config does not contradict. Returns false if this user can read none. A file on a disk that
 * hangs is skipped with a warning. */
bool ctl_read_saved_members(const struct ctl *ctl, struct kv_membership *ret);

/* Copies ctl->config, but with the saved members. Returns false if there are none, or if ctl->config names them all. */
bool ctl_make_saved_config(const struct ctl *ctl, struct kv_membership *ret_saved, struct config *ret_config);

/* Asks the saved members for the present membership. Returns false if raft.conf names them all, or if none of them replies. */
bool ctl_ask_saved_members(const struct ctl *ctl, struct kv_membership *ret);

#endif
