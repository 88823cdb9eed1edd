/* What replica.c and status.c need of the other files of their group. */
#ifndef RAFT_KV_REPLICA_TURN_H
#define RAFT_KV_REPLICA_TURN_H

#include "daemon/replicator/common.h"

/* warnings.c ------------------------------------------------------------------------------------------ */

struct replica_distance {
	uint64_t look_us; /* when the round trips are compared with the timeouts again */
};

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

struct replica_duplicates {
	uint64_t id; /* the last member as which two processes ran; 0: none */
	uint64_t noticed_us;
};

void replica_tend_distance(struct replica *replica);
/* A leader's longest round trip to another member; 0 on other members. */
uint64_t replica_farthest_us(const struct raft_status *status);
/* Leader: warns when a follower has been silent or behind for some seconds, and when that is over. */
void replica_tend_followers(struct replica *replica);
/* Leader: what it sees of one follower. */
struct replicator_follower replica_see_follower(const struct replica *replica, const struct raft_progress *progress,
						uint64_t now_us);
/* Follower: its leader has announced its endpoint, which a leader does only for members that it does not hear. */
void replica_note_unheard(struct replica *replica, const struct wire_message *announcement);
bool replica_is_unheard(const struct replica *replica);
void replica_note_sender(struct replica *replica, uint64_t from, const struct transport_event *arrived);
/* The member as which two processes run now; 0: none. */
uint64_t replica_duplicate(const struct replica *replica);

/* door.c ---------------------------------------------------------------------------------------------- */

int replica_receive(struct replica *replica) __attribute__((warn_unused_result));

/* start.c --------------------------------------------------------------------------------------------- */

#define PROMISE_FILE "promise"
/* Before anything is promised, and before anything else happens to the directory. Results and message as replicator_new. */
int replica_begin_promises(struct replica *replica, char *message) __attribute__((warn_unused_result));
/* Opens the storage and heals a damaged directory. Loads the newest snapshot, or an older one if the state machine refuses that. Then
 * creates the core and tells it the log. Results and message as replicator_new. */
int replica_start(struct replica *replica, uint64_t now_us, char *message) __attribute__((warn_unused_result));
/* From now on promises of up to promise_us (0: none) are given. *ret_promised_us: the longest that may have been given before.
 * When it returns 0 the directory durably says the greater of both. -EBADMSG: the file is none of ours, or damaged; other
 * negative errno: it could not be read, or written. */
int promise_begin(struct disk *disk, uint64_t promise_us, uint64_t *ret_promised_us)
	__attribute__((warn_unused_result));
/* All promises longer than promise_us are over. 0, or a negative errno: then the directory says more than is true, which only
 * makes the next start wait longer. */
int promise_end(struct disk *disk, uint64_t promise_us);

#endif
