/* The other members: who they are, and what each file remembers about them. */
#ifndef RAFT_KV_REPLICA_PEERS_H
#define RAFT_KV_REPLICA_PEERS_H

#include "daemon/replicator/access_keys.h"
#include "daemon/replicator/clock_poll.h"
#include "daemon/replicator/replica_internal.h"

/* The hash of the state after an entry. */
struct replica_checkpoint {
	uint64_t index; /* 0: none */
	uint64_t hash;
};

/* A data directory that said hello and is not the one that the configuration names. It counts after it has answered an append of this term
 * and of this round or a later one. */
struct replica_returned {
	uint64_t incarnation, term, round; /* 0: none */
	uint64_t numbered_us;		   /* when the round began */
};

/* A connection over which a member sends to this one. */
#define REPLICA_SENDERS_MAX 4u
struct replica_sender {
	uint64_t connection; /* 0: the slot is free */
	uint64_t since_us, seen_us;
	char address[48];
};

/* A member's answer to the leader's question which access keys it uses. */
struct replica_peer_keys {
	uint64_t question; /* the number of that question */
	uint64_t file_digest;
	struct replica_own_keys used;
};

/* What the replicator remembers about another member. The core keeps its own notes. */
struct replica_peer {
	uint64_t id; /* 0: the slot is free */

	/* membership.c: its last hello */
	uint64_t heard_us;    /* when that came */
	uint64_t incarnation; /* 0: it never came */
	bool blank;
	uint64_t number; /* its own number, or this member's number that it repeats; 0: none */

	/* membership.c */
	uint64_t named_us; /* when the directory that the configuration names last sent a message to the core */
	struct replica_returned returned;
	uint64_t stranger_told_us; /* when it was last told that it is no member */

	unsigned level;	     /* level.c: the newest feature level that it agrees to; 0: no hello on this connection */
	uint64_t greeted_us; /* level.c: when a hello of it was answered with one */
	bool is_far;	     /* distance.c: too far for the election timeouts, which was reported */
	uint64_t offered_us; /* snapshot_send.c: when a snapshot was last offered to it */
	bool uses_announced_endpoint; /* connections.c: not the endpoint of the configuration */
	uint64_t lost_clients;	      /* reach.c: clients that ask it for the leader and cannot reach the leader */
	struct replica_reading reading;			    /* clock_poll.c */
	struct replica_checkpoint checkpoint;		    /* divergence.c: its answer in the current round */
	struct replica_sender senders[REPLICA_SENDERS_MAX]; /* duplicates.c */
	struct replica_peer_keys keys;			    /* access_keys.c */
	uint64_t keys_offer_us;	    /* access_keys.c: it gets no list of access keys before this time */
	uint64_t duplicate_told_us; /* duplicates.c: when two processes with its id were last reported */
};

/* Members of the configuration in force and of the configuration file. */
#define REPLICA_PEERS_MAX (2u * RAFT_MEMBERS_MAX)

/* The slot of that member; a known member without a slot gets one. NULL: a stranger, or this member. */
struct replica_peer *replica_find_peer(struct replica *replica, uint64_t id);
/* The same, but nobody gets a slot. */
struct replica_peer *replica_look_up_peer(const struct replica *replica, uint64_t id);

#endif
