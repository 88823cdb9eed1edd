/*
 * A new cluster cannot have clients that rely on the behaviour of an earlier release, so its leader proposes KV_START_CLUSTER at once. That
 * switches Redis databases on. Any other cluster must wait for `raftctl upgrade-redis`, because an idle client cannot be detected.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_NEW_CLUSTER_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_NEW_CLUSTER_H

#include "daemon/raftd/member.h"

enum new_cluster_state {
	NEW_CLUSTER_UNKNOWN, /* The log cannot be read now. */
	NEW_CLUSTER_NO,	     /* The cluster was restored, recovered, or bootstrapped below feature level 10. */
	NEW_CLUSTER_NEEDS_START,
	NEW_CLUSTER_HAS_START, /* The log has KV_START_CLUSTER. */
};

/* This function may read from disk, so call it only once in a term unless it fails. */
enum new_cluster_state new_cluster_check(const struct member *member);

#endif
