/* Whether each follower answers its leader and keeps up: as the leader sees it, and as the follower is told. */
#ifndef RAFT_KV_REPLICA_FOLLOWERS_H
#define RAFT_KV_REPLICA_FOLLOWERS_H

#include "daemon/replicator/replica_internal.h"

struct replica_follower {
	uint64_t id;	      /* 0: the slot is free */
	uint64_t due_index;   /* a committed entry that the follower lacked at the last look */
	uint64_t due_us;      /* when the leader first saw that it lacks due_index */
	uint64_t warned_term; /* in which the journal said that the follower is missing; 0: it is not missing */
};

struct replica_followers {
	/* Leader */
	struct replica_follower all[RAFT_MEMBERS_MAX];
	uint64_t term;	  /* of the last look */
	uint64_t look_us; /* the next look */

	/* Follower: when a leader said that it hears nothing from this member, the last time and the time before. 0: never */
	uint64_t unheard_us, unheard_before_us;
};

/* Leader: warns when a follower has been silent or behind for some seconds, and when that is over. */
void replica_tend_followers(struct replica *replica);
/* Leader: what it sees of one follower. */
struct replicator_follower replica_see_follower(const struct replica *replica, const struct raft_progress *progress,
						uint64_t now_us);

/* Follower: its leader has announced its endpoint, which a leader does only for members that it does not hear. */
void replica_note_unheard(struct replica *replica, uint64_t leader);
bool replica_is_unheard(const struct replica *replica);

#endif
