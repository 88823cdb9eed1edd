/* The members: who belongs to the cluster, and the connections to them. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_MEMBERS_MEMBERS_H
#define RAFT_KV_DAEMON_REPLICATOR_MEMBERS_MEMBERS_H

#include "daemon/replicator/common.h"

/* membership.c ---------------------------------------------------------------------------------------- */

struct replica_membership {
	uint64_t hello_us; /* the next hellos are due then; UINT64_MAX: this member needs to send none */

	/* founding.c */
	uint64_t numbered_us; /* when the founder last took a new number */
	uint64_t missing_logged_us;
	uint64_t former_logged_us;
	uint64_t unlisted_greeted_us; /* when members that only the file names were last sent a hello */

	uint64_t leader_incarnation; /* inference.c: the directory that the last leader's entries came from */
};

void replica_membership_start(struct replica *replica);
int replica_tend_membership(struct replica *replica) __attribute__((warn_unused_result));
int replica_on_hello(struct replica *replica, const struct replica_frame *frame) __attribute__((warn_unused_result));
/* An answer to the core from a directory that the configuration does not name. It may show that the directory is the member's new one. */
int replica_probe_directory(struct replica *replica, const struct replica_frame *frame)
	__attribute__((warn_unused_result));
/* Tells the sender of a frame that the configuration at config_index does not name it. */
void replica_tell_outsider(struct replica *replica, const struct replica_frame *frame, uint64_t config_index);
void replica_on_not_a_member(struct replica *replica, const struct replica_frame *frame);
/* Sends "not a member" to a peer that the committed configuration lacks. Does nothing for members, or without a leader. */
void replica_tell_unasked(struct replica *replica, uint64_t id);
/* This member in the newest configuration of its log that names its id, and the index of that configuration. NULL: none names it. */
const struct raft_config_member *replica_find_self(const struct replica *replica, uint64_t *ret_index);
/* Asks the core for this configuration in place of the one in force. ret_index may be NULL. Results as replicator_change. */
int replica_propose_config(struct replica *replica, const struct raft_config *config, uint64_t *ret_index)
	__attribute__((warn_unused_result));

/* founding.c ------------------------------------------------------------------------------------------ */

void replica_number_hellos(struct replica *replica); /* before hellos are sent */
int replica_tend_founding(struct replica *replica) __attribute__((warn_unused_result));
/* A member of the file that was not heard, while there is no cluster yet; 0: none. */
uint64_t replica_missing_founder(const struct replica *replica);
void replica_look_for_other_clusters(struct replica *replica);
/* For a frame of SENDER_FORMER, SENDER_SUCCESSOR or SENDER_OTHER_FOUNDING. */
void replica_meet_other_cluster(struct replica *replica, const struct replica_frame *frame);
/* This member learned a moment ago that it is a former one. It announces no endpoint, so that other former members become guests, too. */
bool replica_lets_others_ask(const struct replica *replica);

/* inference.c: for frames without an identity, and for members without one ---------------------------- */

/* frame->sender is what the configuration says. Returns that, or the kind of another cluster if the frame shows one. */
enum replica_sender replica_infer_sender(const struct replica *replica, const struct replica_frame *frame);
/* The same after the core has refused the frame's message as impossible. */
enum replica_sender replica_infer_from_refusal(const struct replica *replica, const struct replica_frame *frame,
					       const struct raft_message *message);
void replica_note_leader_directory(struct replica *replica,
				   const struct wire_message *append); /* after the core has taken it */
uint64_t replica_leader_directory(const struct replica *replica);      /* its incarnation; 0: there is no leader */

/* connections.c --------------------------------------------------------------------------------------- */

struct replica_connections {
	uint64_t
		review_us; /* peers that left are disconnected then, and failed connections tried again; UINT64_MAX: no need */
	uint64_t settled_us; /* when this member last knew a leader */
	uint64_t announced_us;
	uint64_t corrected_us; /* when the leader last tried to put endpoints of the file into the log */
	bool doubts_log;       /* members did not answer at the log's endpoints, so those of the file are tried, too */
	bool has_strayed;      /* a peer may be connected at another endpoint than the log's */

	uint64_t guest; /* the one peer that neither the configuration nor the file names; 0: none */
	uint64_t guest_since_us, guest_heard_us;
};

/* Takes the endpoints of the log's configuration, or of the file's, into the lists of its members. Other peers are disconnected later. */
void replica_connect_members(struct replica *replica, const struct raft_config *config,
			     enum replica_endpoint_source source);
bool replica_is_connected(const struct replica *replica, uint64_t id);
void replica_on_endpoint(struct replica *replica, const struct replica_frame *frame);
int replica_tend_connections(struct replica *replica) __attribute__((warn_unused_result));

/* level.c --------------------------------------------------------------------------------------------- */

struct replica_levels {
	unsigned logged;	    /* the cluster's level, as the journal has it */
	uint64_t too_old_logged_us; /* about another member's old program */
	uint64_t too_new_logged_us; /* about entries of a newer level from a stranger */
	struct replica_claim newer; /* the cluster is at a level that this program does not support */
};

/* False: the append needs a newer program, and must not be looked at. replica->failed may say that the member must stop. */
bool replica_may_take(struct replica *replica, const struct replica_frame *append);
/* This program is too old for the cluster's level: the member must stop. Level 0: it is only known to be newer. */
void replica_fail_level(struct replica *replica, unsigned level);
/* False: the sender of the hello and this member cannot work together. */
bool replica_note_level(struct replica *replica, const struct replica_frame *hello);
/* The level that all members of the configuration agree to. RAFT_LEVEL_MIN if a member was not heard under the incarnation named there. */
unsigned replica_level_of_all(const struct replica *replica, const struct raft_config *config);
int replica_tend_level(struct replica *replica) __attribute__((warn_unused_result));

/* access_keys.c. member_keys.h has the owner's functions ---------------------------------------------- */

int replica_tend_keys(struct replica *replica) __attribute__((warn_unused_result));
uint64_t replica_keys_deadline_us(const struct replica *replica);
void replica_offer_keys(struct replica *replica,
			struct replica_peer *peer); /* the peer has said hello, so it may have been away */
void replica_on_keys(struct replica *replica, const struct replica_frame *frame);
void replica_keys_fini(struct replica *replica);

#endif
