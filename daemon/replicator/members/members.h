/* The members: who belongs to the cluster, and the connections to them. */
#ifndef RAFT_KV_REPLICA_MEMBERS_H
#define RAFT_KV_REPLICA_MEMBERS_H

#include "daemon/replicator/common.h"

/* membership.c ---------------------------------------------------------------------------------------- */

/* Asks the core for this configuration in place of the one at previous_index. Results as replicator_change. */
int replica_propose_config(struct replica *replica, const struct raft_config *config, uint64_t previous_index,
			   uint64_t *ret_index) __attribute__((warn_unused_result));
/* True: the answer ends this leadership all the same, because it has a later term. */
bool replica_unseats(const struct replica *replica, const struct wire_message *wire);
/* For each message to the core, whether it counts or not. */
void replica_note_named(struct replica *replica, const struct wire_message *wire);
int replica_on_foreign_answer(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));
/* This member in the newest configuration of its log that names its id; *ret_index: of that configuration. NULL: none does. */
const struct raft_config_member *replica_find_self(const struct replica *replica, const struct raft_status *status,
						   uint64_t *ret_index);
void replica_membership_start(struct replica *replica);
int replica_tend_membership(struct replica *replica) __attribute__((warn_unused_result));
int replica_on_hello(struct replica *replica, const struct wire_message *wire) __attribute__((warn_unused_result));
/* Tells a sender that the configuration at config_index does not name it. peer: its slot, or NULL. */
void replica_tell_stranger(struct replica *replica, uint64_t config_index, struct replica_peer *peer, uint64_t to);
void replica_on_not_a_member(struct replica *replica, const struct wire_message *wire);
/* A connection to this peer is up. If the committed configuration does not name the peer, it is told so without asking. */
void replica_tell_if_removed(struct replica *replica, uint64_t id);

/* founding.c ------------------------------------------------------------------------------------------ */

void replica_number_hellos(struct replica *replica); /* before they are sent */
int replica_tend_founding(struct replica *replica) __attribute__((warn_unused_result));
/* A configured member that was not heard, while there is no cluster yet; 0: none. */
uint64_t replica_missing_founder(const struct replica *replica);

/* inference.c ----------------------------------------------------------------------------------------- */

/* A leader or candidate with the data from before this cluster was recovered sent the message: it counts for nothing. */
bool replica_refuse_former(struct replica *replica, const struct wire_message *wire);
/* A message of that member was refused lately for that reason. */
bool replica_refused_lately(const struct replica *replica, uint64_t id);
/* The answer of a member whose configuration does not name this one. True: one of the two has the data from before a recovery. */
bool replica_note_recovery(struct replica *replica, const struct wire_message *wire);
/* This member learned that a moment ago. It announces no endpoint: the recovered cluster has one connection at a time for such members, and
 * others need it, too. */
bool replica_lets_others_ask(const struct replica *replica);
/* The core refused the message. True: it shows another founding. */
bool replica_note_contradiction(struct replica *replica, const struct raft_message *message);
void replica_note_leader_directory(struct replica *replica, const struct wire_message *wire); /* the core accepted it */
uint64_t replica_leader_directory(const struct replica *replica); /* incarnation; 0: there is no leader */
/* A member whose configuration does not name this one says which leader it follows. */
void replica_note_other_leader(struct replica *replica, const struct wire_message *wire);
void replica_tend_other_founding(struct replica *replica);

/* connections.c --------------------------------------------------------------------------------------- */

struct replica_connections {
	bool unconnected;	 /* not all members could be connected to */
	uint64_t disconnect_us;	 /* members that left are disconnected then, and the others tried again */
	bool any_uses_announced; /* a peer has uses_announced_endpoint */
	uint64_t endpoint_told_us;

	/* The one member that no configuration here names, connected to at the endpoint that it announced. 0: none */
	uint64_t unlisted_peer_id;
	uint64_t unlisted_until_us; /* disconnected then; UINT64_MAX: when another one takes its place */
	uint64_t told_id, told_us;  /* the last removed member that got this connection, and when */
};

struct replica_config_file {
	uint64_t difference_us; /* the file is compared with the configuration in force then; UINT64_MAX: never */
	bool difference_told;

	bool is_used;	       /* members are looked for at the endpoints of the file */
	bool doubts_log;       /* some members did not answer at the log's endpoints, and the file has others */
	uint64_t tried_us;     /* since when the endpoints in use are tried */
	uint64_t corrected_us; /* when the leader last tried to put the file's endpoints into the log */
};

/* The transport stays connected to other members until others_until_us; UINT64_MAX: there are none. */
void replica_connect_members(struct replica *replica, const struct raft_config *config, uint64_t others_until_us);
bool replica_is_connected(const struct replica *replica, uint64_t id);
void replica_on_endpoint(struct replica *replica, const struct wire_message *wire);
void replica_tend_connections(struct replica *replica);
/* The name in the endpoint of that member has had no address for some seconds. */
void replica_note_unknown_host(const struct replica *replica, uint64_t id);
void replica_start_config_file(struct replica *replica);
/* The leader puts endpoints of the file at which members answer into the log. 0 or a negative errno. */
int replica_correct_endpoints(struct replica *replica) __attribute__((warn_unused_result));
/* The log has another configuration. */
void replica_compare_config_file(struct replica *replica);
void replica_report_differences(struct replica *replica);

/* level.c --------------------------------------------------------------------------------------------- */

/* False: the frame needs a newer program, and must not be looked at. replica->failed may say that the member must stop. */
bool replica_may_take(struct replica *replica, const struct wire_message *wire);
/* This program is too old for the cluster's level: the member must stop. 0: the level is unknown. */
void replica_fail_level(struct replica *replica, unsigned level);
/* For a hello. False: its sender and this member cannot work together. */
bool replica_note_level(struct replica *replica, const struct wire_message *wire);
/* The level that all members of the configuration agree to. RAFT_LEVEL_MIN if a member was not heard under the incarnation named there. */
unsigned replica_level_of_all(struct replica *replica, const struct raft_config *config);
/* The members have changed: the leader is told what this member knows, and may have to ask a new one. */
void replica_note_members(struct replica *replica);
int replica_tend_level(struct replica *replica) __attribute__((warn_unused_result));

/* access_keys.c --------------------------------------------------------------------------------------- */

int replica_tend_keys(struct replica *replica) __attribute__((warn_unused_result));
uint64_t replica_keys_deadline_us(const struct replica *replica);
void replica_offer_keys(struct replica *replica, uint64_t peer); /* it has said hello, so it may have been away */
void replica_on_keys(struct replica *replica, const struct wire_message *wire);
void replica_keys_fini(struct replica *replica);

#endif
