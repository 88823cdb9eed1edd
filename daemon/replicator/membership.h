/* Who belongs to the cluster: the configuration in force, hellos, removed members. */
#ifndef RAFT_KV_REPLICA_MEMBERSHIP_H
#define RAFT_KV_REPLICA_MEMBERSHIP_H

#include "daemon/replicator/replica_internal.h"

struct replica_membership {
	uint64_t hello_us; /* the next hello is due then; UINT64_MAX: this member needs none */
	bool removed;	   /* the cluster has removed this member */

	bool followed_config;		/* the transport's peers are those of a configuration of the log … */
	uint64_t followed_config_index; /* … and of this one; UINT64_MAX: look again */

	uint64_t stranger_told_us; /* when a sender that has no slot was last told that it is no member */
};

const struct raft_config *replica_config(const struct replica *replica, uint64_t *ret_index); /* in force; NULL: none */
/* In the configuration in force; NULL: it has no such member. */
const struct raft_config_member *replica_find_member(const struct replica *replica, uint64_t id);
unsigned replica_own_role(const struct replica *replica); /* enum replicator_member_role; 0: no member */
/* The configuration in force or the file has this id. */
bool replica_is_known(const struct replica *replica, uint64_t id);
/* This member in the newest configuration of its log that names its id; *ret_index: of that configuration. NULL: none does. */
const struct raft_config_member *replica_find_self(const struct replica *replica, const struct raft_status *status,
						   uint64_t *ret_index);

/* After each step of the core: the log may have lost a configuration, and the cluster may have removed this member. */
void replica_note_membership(struct replica *replica, const struct raft_update *update);
void replica_membership_start(struct replica *replica);
int replica_tend_membership(struct replica *replica) __attribute__((warn_unused_result));
void replica_send_hello(struct replica *replica, uint64_t peer);
int replica_on_hello(struct replica *replica, const struct wire_message *wire) __attribute__((warn_unused_result));
/* Tells a sender that the configuration at config_index does not name it. peer: its slot, or NULL. */
void replica_tell_stranger(struct replica *replica, uint64_t config_index, struct replica_peer *peer, uint64_t to);
void replica_on_not_a_member(struct replica *replica, const struct wire_message *wire);
/* A connection to this peer is up. If the committed configuration does not name the peer, it is told so without asking. */
void replica_tell_if_removed(struct replica *replica, uint64_t id);

#endif
