/* Checks whether a member on this host could start again. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_NEXT_START_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_NEXT_START_H

#include "daemon/raftctl/cluster/survey.h"

/* Returns false if the member would not start, would start without its data, or would be rejected by the other members. `why` gets the
 * reason. */
bool ctl_check_next_start(struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE]);

/* Checks those of the survey's members whose address and data directory are on this host, if this user may read their files. ret_why[k]
 * gets the reason why member k could not start again, or the empty text. */
void ctl_check_local_members(struct ctl *ctl, const struct survey *survey, char ret_why[RAFT_MEMBERS_MAX][KEY_WHY_SIZE]);

#endif
