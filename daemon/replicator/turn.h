/* Declarations shared by the files that run one turn of a replica. replica.h has their public interface. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_TURN_H
#define RAFT_KV_DAEMON_REPLICATOR_TURN_H

#include "daemon/replicator/common.h"

/* door.c ---------------------------------------------------------------------------------------------- */

struct replica_door {
	uint64_t n_received, received_bytes;
	uint64_t n_bad;		       /* the number of received frames that no correct member would send */
	uint64_t n_stale;	       /* the number of frames that were dropped because their sender is not entitled to send them */
	/* Tracks a leader that sends a very high term to this member while it has no data. The term is accepted only if the leader
	 * repeats it. */
	struct replica_claim far_term;
	uint64_t far_term_logged_us;
	/* tracks whether a leader of this cluster repeatedly sends entries that contradict committed entries */
	struct replica_claim contradiction;
};

int replica_receive(struct replica *replica) __attribute__((warn_unused_result));

/* start.c --------------------------------------------------------------------------------------------- */

/* Opens the storage and repairs a damaged directory. Loads the newest snapshot that the state machine accepts, creates the core, and
 * gives it the log. Results and message are as for replicator_new. */
int replica_start(struct replica *replica, char *message) __attribute__((warn_unused_result));

/* warnings.c. Its state is private, and only status.c asks for its findings --------------------------- */

struct replica_warnings *replica_warnings_new(void); /* the caller frees the result; NULL: no memory */
void replica_tend_warnings(struct replica *replica);
void replica_note_unheard(struct replica *replica, const struct wire_message *announcement);
void replica_note_connection(struct replica *replica, uint64_t from, const struct transport_event *arrived);

/* The state of one follower, as the leader sees it. */
struct replicator_follower replica_see_follower(const struct replica *replica, const struct raft_progress *progress,
						uint64_t now_us);
/* On the leader, returns the longest round-trip time to any other member. Returns 0 on other members. */
uint64_t replica_farthest_us(const struct raft_status *status);
/* True if the leader gets no answers from this member. */
bool replica_is_unheard(const struct replica *replica);
/* The id of a member that runs as two processes, or 0. */
uint64_t replica_duplicate(const struct replica *replica);

#endif
