/* Changes the membership, and finds out whether a member runs. Functions that return an int print their errors, and return an exit status.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_MEMBERSHIP_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_MEMBERSHIP_H

#include "daemon/raftctl/cluster/ctl.h"

/* Removes a member, and waits until that is committed. */
int join_remove_member(struct ctl *ctl, uint64_t id) __attribute__((warn_unused_result));
/* Adds the member as a learner, and waits until that is committed. */
int join_add_learner(struct ctl *ctl, const struct config_member *member) __attribute__((warn_unused_result));
/* Works like join_add_learner, but the leader gives the member a vote as soon as it has the data. */
int join_add_future_voter(struct ctl *ctl, const struct config_member *member) __attribute__((warn_unused_result));
/* Waits until the running member has the data. It then gets a vote, unless it would be the second voter. */
int join_catch_up(struct ctl *ctl, const struct config_member *member) __attribute__((warn_unused_result));

/* Returns the id of the member that replies at the address `client`, or at the known address of member `id` if `client` is empty. Returns 0
 * if none replies. */
uint64_t ctl_who_responds(const struct ctl *ctl, uint64_t id, const char *client);
/* Waits until the leader hears from the member, or has not heard from it for ten seconds. */
int ctl_member_is_gone(struct ctl *ctl, const struct kv_member *member, bool *ret_gone) __attribute__((warn_unused_result));

#endif
