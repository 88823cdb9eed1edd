/* What the files of the group "turn" share. replica.h has the interface of the group. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_TURN_H
#define RAFT_KV_DAEMON_REPLICATOR_TURN_H

#include "daemon/replicator/common.h"

/* door.c ---------------------------------------------------------------------------------------------- */

struct replica_door {
	uint64_t n_received, received_bytes;
	uint64_t n_bad;		       /* frames that no correct member sends */
	uint64_t n_stale;	       /* frames that were not taken because of their sender */
	struct replica_claim far_term; /* a leader's very high term, heard by a blank member */
	uint64_t far_term_logged_us;
	struct replica_claim contradiction; /* entries of a leader with this identity that contradict committed ones */
};

int replica_receive(struct replica *replica) __attribute__((warn_unused_result));

/* start.c --------------------------------------------------------------------------------------------- */

#define PROMISE_FILE "promise"

/* Opens the storage and heals a damaged directory. Loads the newest snapshot, or an older one if the state machine refuses that. Then
 * creates the core and tells it the log. Results and message as replicator_new. */
int replica_start(struct replica *replica, char *message) __attribute__((warn_unused_result));
/* From now on promises of up to promise_us (0: none) are given. *ret_promised_us: the longest that may have been given before.
 * On success the directory durably says the greater of both. -EBADMSG: the file is damaged; other negative errno: I/O failed. */
int promise_begin(struct disk *disk, uint64_t promise_us, uint64_t *ret_promised_us)
	__attribute__((warn_unused_result));
/* All promises longer than promise_us are over. 0 or a negative errno. After a failure the next start only waits longer than it must. */
int promise_end(struct disk *disk, uint64_t promise_us);

/* warnings.c. Its state is private, and only status.c asks for its findings --------------------------- */

struct replica_warnings *replica_warnings_new(void); /* to be freed; NULL: no memory */
void replica_tend_warnings(struct replica *replica);
void replica_note_unheard(struct replica *replica, const struct wire_message *announcement);
void replica_note_connection(struct replica *replica, uint64_t from, const struct transport_event *arrived);

/* What a leader sees of one follower. */
struct replicator_follower replica_see_follower(const struct replica *replica, const struct raft_progress *progress,
						uint64_t now_us);
/* A leader's longest round trip to another member; 0 on other members. */
uint64_t replica_farthest_us(const struct raft_status *status);
/* The leader gets no answers from this follower. */
bool replica_is_unheard(const struct replica *replica);
/* The member as which two processes run now; 0: none. */
uint64_t replica_duplicate(const struct replica *replica);

#endif
