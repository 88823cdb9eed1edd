/* Declarations shared by the files that manage cluster membership and the connections between members. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_MEMBERS_MEMBERS_H
#define RAFT_KV_DAEMON_REPLICATOR_MEMBERS_MEMBERS_H

#include "daemon/replicator/common.h"
#include "daemon/replicator/members/access_keys.h"

/* membership.c ---------------------------------------------------------------------------------------- */

struct replica_membership {
	uint64_t hello_us; /* when the next hellos are due; UINT64_MAX: no hellos are needed */

	/* founding.c */
	uint64_t numbered_us; /* when this member last changed the nonce that its hellos carry while it tries to found a cluster */
	uint64_t missing_logged_us;
	uint64_t former_logged_us;
	/* when this member last sent hellos to the members that the configuration file lists but the log does not */
	uint64_t unlisted_greeted_us;

	/* the incarnation of the last leader's data directory, which inference.c uses to recognise other clusters */
	uint64_t leader_incarnation;
};

void replica_membership_start(struct replica *replica);
int replica_tend_membership(struct replica *replica) __attribute__((warn_unused_result));
int replica_on_hello(struct replica *replica, const struct replica_frame *frame) __attribute__((warn_unused_result));
/* Handles a reply from a data directory that is not in the configuration. The reply may prove that the member has a new directory. */
int replica_probe_directory(struct replica *replica, const struct replica_frame *frame)
	__attribute__((warn_unused_result));
/* Sends "not a member" with config_index to the sender of the frame, at most once a second. */
void replica_tell_outsider(struct replica *replica, const struct replica_frame *frame, uint64_t config_index);
void replica_on_not_a_member(struct replica *replica, const struct replica_frame *frame);
/* Sends "not a member" to a peer that the committed configuration lacks. Does nothing for members, or without a leader. */
void replica_tell_unasked(struct replica *replica, uint64_t id);
/* Finds this member in the newest configuration that has its id, and stores that configuration's index. Returns NULL if no configuration
 * has the id. */
const struct raft_config_member *replica_find_self(const struct replica *replica, uint64_t *ret_index);
/* Proposes a replacement for the current configuration. ret_index may be NULL. Results are as for replicator_change. */
int replica_propose_config(struct replica *replica, const struct raft_config *config, uint64_t *ret_index)
	__attribute__((warn_unused_result));

/* founding.c ------------------------------------------------------------------------------------------ */

/* Periodically changes the nonce that hellos carry while this member tries to found a cluster. Call it before sending hellos. */
void replica_number_hellos(struct replica *replica);
int replica_tend_founding(struct replica *replica) __attribute__((warn_unused_result));
/* Returns the id of a member that the configuration file lists but that was not heard recently. Returns 0 if there is no such member, or
 * if this member's data directory has ever belonged to a cluster. */
uint64_t replica_missing_founder(const struct replica *replica);
void replica_look_for_other_clusters(struct replica *replica);
/* Handles a frame from SENDER_FORMER, SENDER_SUCCESSOR or SENDER_OTHER_FOUNDING. */
void replica_meet_other_cluster(struct replica *replica, const struct replica_frame *frame);
/* True if this member was recently told that a recovered cluster has replaced its cluster. It then stops announcing its endpoint,
 * because the new cluster can answer only one former member at a time. */
bool replica_lets_others_ask(const struct replica *replica);

/* inference.c: for frames without an identity, and for members without one ---------------------------- */

/* Classifies the frame's sender. If the frame's contents show that it comes from another cluster, returns the SENDER_ value for that
 * kind of cluster. Otherwise returns frame->sender, which was derived from the configuration. */
enum replica_sender replica_infer_sender(const struct replica *replica, const struct replica_frame *frame);
/* Returns the configuration index to put into a "not a member" reply. `request` is an append or a vote request from a member of the
 * cluster that existed before a recovery. */
uint64_t replica_index_for_former(const struct replica *replica, const struct wire_message *request);
/* Classifies the sender of a message that the Raft core has refused as impossible. A message that contradicts this member's state comes
 * from another cluster, and yields SENDER_SUCCESSOR or SENDER_OTHER_FOUNDING. Any other message yields frame->sender. */
enum replica_sender replica_infer_from_refusal(const struct replica *replica, const struct replica_frame *frame,
					       const struct raft_message *message);
/* Records the incarnation of the leader's data directory. Call it after the Raft core has accepted the append. */
void replica_note_leader_directory(struct replica *replica, const struct wire_message *append);
/* Returns the incarnation of the leader's data directory, or 0 if no leader is known. */
uint64_t replica_leader_directory(const struct replica *replica);

/* connections.c --------------------------------------------------------------------------------------- */

struct replica_connections {
	/* When removed peers are disconnected and failed connections are retried; UINT64_MAX: never. */
	uint64_t review_us;
	uint64_t settled_us; /* when this member last knew a leader */
	uint64_t announced_us;
	uint64_t corrected_us; /* when endpoints in the log were last compared with the configuration file */
	/* the endpoints in the Raft log may be outdated, so the endpoints in the configuration file are tried, too */
	bool doubts_log;
	bool has_strayed;      /* some peer may be connected at an endpoint that is not in the Raft log */

	uint64_t guest; /* the id of the one connected peer that neither the Raft configuration nor the configuration file lists; 0: none */
	uint64_t guest_since_us, guest_heard_us;
};

/* Records each member's endpoint from `config` under `source`, and reconnects if it has changed. Removed peers are disconnected later. */
void replica_connect_members(struct replica *replica, const struct raft_config *config,
			     enum replica_endpoint_source source);
bool replica_is_connected(const struct replica *replica, uint64_t id);
void replica_on_endpoint(struct replica *replica, const struct replica_frame *frame);
int replica_tend_connections(struct replica *replica) __attribute__((warn_unused_result));

/* level.c --------------------------------------------------------------------------------------------- */

struct replica_levels {
	unsigned logged;	    /* the feature level that was last logged */
	uint64_t too_old_logged_us; /* when the journal last reported that another member's program is too old */
	uint64_t too_new_logged_us; /* when this member last logged that an unknown sender's entries have too high a feature level */
	/* Records that a peer reported a feature level too high for this program. This member stops if the peer repeats the report. */
	struct replica_claim newer;
};

/* Returns false if the append needs a newer program and must be ignored. May set replica->failed. */
bool replica_may_take(struct replica *replica, const struct replica_frame *append);
/* Stops the member because this program is too old for the cluster. `level` is 0 if the cluster's exact level is unknown. */
void replica_fail_level(struct replica *replica, unsigned level);
/* Records the feature levels in a hello. Returns false if the sender and this member are incompatible. */
bool replica_note_level(struct replica *replica, const struct replica_frame *hello);
/* The highest feature level that all members accept. Returns RAFT_LEVEL_MIN if some member has sent no hello from the data directory
 * that `config` records for it. */
unsigned replica_level_of_all(const struct replica *replica, const struct raft_config *config);
int replica_tend_level(struct replica *replica) __attribute__((warn_unused_result));

/* access_keys.c. Its public functions are in access_keys.h --------------------------------------------- */

int replica_tend_keys(struct replica *replica) __attribute__((warn_unused_result));
uint64_t replica_keys_deadline_us(const struct replica *replica);
/* Sends the committed key list to the peer. Call it after the peer's hello, because the peer may have missed a key change. */
void replica_offer_keys(struct replica *replica, struct replica_peer *peer);
void replica_on_keys(struct replica *replica, const struct replica_frame *frame);
void replica_keys_fini(struct replica *replica);

#endif
