/*
 * Whether a member that runs on this host could start again, with the files and addresses that the host has now.
 */
#ifndef RAFTCTL_NEXT_START_H
#define RAFTCTL_NEXT_START_H

#include "bridge/raftctl/raftctl.h"

/* The member has its data directory and its address on this host, and this user may look at its files. */
bool ctl_is_member_here(const struct ctl *ctl, uint64_t id);

/* False: the member would not start, or would start without its data, or the others would refuse it. `why` has the reason. */
bool ctl_check_next_start(struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE]);

/* The part of that for a member that does not answer: raft.conf and authorized_keys. Without the second, raftctl reaches no member. */
bool ctl_check_start_files(const struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE]);

#endif
