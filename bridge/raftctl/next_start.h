/*
 * Checks whether a member on this host could start again with the host's present files and addresses.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_NEXT_START_H
#define RAFT_KV_BRIDGE_RAFTCTL_NEXT_START_H

#include "bridge/raftctl/raftctl.h"

/* Returns true if the member's data directory and address are on this host, and this user may read its files. */
bool ctl_is_member_here(const struct ctl *ctl, uint64_t id);

/* Returns false if the member would not start, would start without its data, or would be refused by the other members. `why` gets the
 * reason. */
bool ctl_check_next_start(struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE]);

/* Checks only raft.conf and authorized_keys, for a member that does not answer. A missing authorized_keys may be the reason why raftctl
 * cannot reach it. */
bool ctl_check_start_files(const struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE]);

#endif
