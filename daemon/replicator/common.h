/* The inside of a replica: what all groups may use. README.md has the groups. */
#ifndef RAFT_KV_REPLICA_COMMON_H
#define RAFT_KV_REPLICA_COMMON_H

#include "daemon/replicator/member_keys.h"
#include "daemon/replicator/observer.h"
#include "daemon/replicator/pending.h"
#include "daemon/replicator/replica.h"
#include "daemon/replicator/snapshot_meta.h"
#include "daemon/storage/snapshots.h"
#include "daemon/transport/wire.h"

/* A time that goes on with the clock of the timeouts. */
struct replica_running_time {
	uint64_t ms, at_us;
};

/* A member's newest answer. */
struct replica_reading {
	uint64_t asked_us; /* 0: there is none */
	struct replica_running_time wall;
	struct replica_running_time time; /* the cluster's, as that member knows it; 0 ms: it does not */
};

/* Something that another member says, and that this member believes only after it was repeated. */
struct replica_claim {
	uint64_t from;
	uint64_t first_us, last_us;
};

struct replica_levels {
	uint64_t look_us;	    /* when this member next asks others, or tells the leader; UINT64_MAX: no need */
	unsigned reported;	    /* the cluster's level, as the journal has it */
	unsigned heard;		    /* the cluster's level, from a member whose log is newer */
	uint64_t too_old_told_us;   /* when another member's old program was last reported */
	uint64_t too_new_told_us;   /* when entries of a newer level from a stranger were last reported */
	struct replica_claim newer; /* the cluster is at a level that this program does not support */
};

#define REPLICA_RETRY_US 1000000u /* retry delay after ENOSPC or ENOMEM */
#define KEPT_US 15000000u	  /* and is over when it has not shown for this long */
#define FORMER_KEPT_US 60000000u  /* members that no file names any more are told in turn */

struct replica {
	struct replica_options options;
	struct raft *core;
	struct raft_status status; /* the core's, after the last call that changed it; without `peers` */
	uint64_t core_deadline_us; /* when the core wants its next tick */
	struct storage *storage;
	struct disk *disk; /* the storage's */
	struct transport *transport;
	const struct replicator_machine *machine;
	void *machine_arg;

	/* What start.c found in the data directory. */
	uint64_t incarnation;
	bool has_set_aside; /* damaged data, or a snapshot that cannot be read: no cluster is founded with this directory */
	uint64_t promises_end_us; /* longer promises of earlier starts are over then; 0: there were none */

	struct observer observer;

	unsigned level; /* the feature level of the configuration in force */

	enum replica_log_size {
		REPLICA_LOG_FITS,
		REPLICA_LOG_LONG,  /* a leader takes no proposals until the snapshot is durable */
		REPLICA_LOG_LIMIT, /* nor does a follower take entries */
	} log_size;

	/* The current call. */
	uint64_t now_us;
	uint64_t wall_ms;
	bool work_left; /* frames or entries were left over */
	int failed;	/* why the member must stop: nothing is done any more */

	/* Scratch memory for WIRE_ENTRIES_MAX entries. */
	struct raft_entry *entries;
	uint32_t *sizes;

	struct replica_applying *applying;
	struct replica_clock *clock;
	struct replica_config_file *config_file;
	struct replica_connections *connections;
	struct replica_damage *damage;
	struct replica_distance *distance;
	struct replica_divergence *divergence;
	struct replica_duplicates *duplicates;
	struct replica_every_entry *every_entry; /* NULL: states are not compared after every entry */
	struct replica_followers *followers;
	struct replica_former *former;
	struct replica_founding *founding;
	struct replica_frames *frames;
	struct replica_installing *installing;
	struct replica_leader_news *leader_news;
	struct replica_keys *keys;
	struct replica_levels *levels;
	struct replica_membership *membership;
	struct replica_other_founding *other_founding;
	struct replica_peer *peers; /* REPLICA_PEERS_MAX */
	struct replica_poll *poll;
	struct replica_reach *reach;
	struct replica_requests *requests;
	struct replica_room *room;
	struct replica_sending *sending;
	struct replica_submitted *submitted;
	struct replica_submitters *submitters;
	struct replica_taking *taking;
	struct replica_trace *trace;
	struct replica_writes *writes;
};

struct replica_applying {
	uint64_t commit;
	uint64_t leader_commit; /* as the leader said last; this member may lack entries up to it */
	uint64_t applied;
	uint64_t n_in_turn;  /* entries that the current or last call of replica_process has applied */
	uint64_t applied_ms; /* the time of the last applied entry */
	uint64_t retry_us;   /* nothing is applied before: the next entry could not be read for want of memory */
};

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
	bool uses_announced_endpoint;	/* connections.c: not the endpoint of the configuration */
	uint64_t lost_clients;		/* reach.c: clients that ask it for the leader and cannot reach the leader */
	struct replica_reading reading; /* clock_poll.c */
	struct replica_checkpoint checkpoint;		    /* divergence.c: its answer in the current round */
	struct replica_sender senders[REPLICA_SENDERS_MAX]; /* duplicates.c */
	struct replica_peer_keys keys;			    /* access_keys.c */
	uint64_t keys_offer_us;	    /* access_keys.c: it gets no list of access keys before this time */
	uint64_t duplicate_told_us; /* duplicates.c: when two processes with its id were last reported */
};

/* Members of the configuration in force and of the configuration file. */
#define REPLICA_PEERS_MAX (2u * RAFT_MEMBERS_MAX)

/* What the line is about. 0: no entry, no member. */
struct replica_about {
	uint64_t index; /* of an entry or a snapshot */
	uint64_t peer;
};
void replica_log_about(const struct replica *replica, struct replica_about about, int level, const char *event,
		       const char *format, ...) __attribute__((format(printf, 5, 6)));

struct replica_frames {
	uint64_t n_received, received_bytes;
	uint64_t n_bad;
	uint64_t n_stale;	       /* from a data directory that is no member */
	struct replica_claim far_term; /* a leader's very high term, heard by a blank member */
	uint64_t far_term_told_us;     /* 0: never */
};

struct replica_former {
	/* Signs that the cluster was recovered without this member. */
	uint64_t first_us, last_us; /* 0: none */
	bool is_certain;

	uint64_t reported_us; /* when another member with such data was last reported */
	uint64_t refused;     /* the member whose message was refused last for such data */
	uint64_t refused_us;
};

struct replica_membership {
	uint64_t hello_us; /* the next hello is due then; UINT64_MAX: this member needs none */
	bool removed;	   /* the cluster has removed this member */

	bool followed_config;		/* the transport's peers are those of a configuration of the log … */
	uint64_t followed_config_index; /* … and of this one; UINT64_MAX: look again */

	uint64_t stranger_told_us; /* when a sender that has no slot was last told that it is no member */
};

struct replica_founding {
	uint64_t number;	  /* in the hellos of the founder: a member that repeats it is blank now */
	uint64_t number_until_us; /* then the founder takes another one */
	uint64_t missing_told_us; /* when missing members were last reported; 0: this member has just begun to wait */
};

struct replica_other_founding {
	uint64_t leader_incarnation; /* of the directory that the last leader's entries came from */

	uint64_t peer;		    /* the member that showed the last sign */
	uint64_t first_us, last_us; /* the first and the last sign; 0: none */
	bool is_certain;	    /* and reported */
	uint64_t told_us;	    /* when a leader was last told that its entries contradict the log here */
	uint64_t greeted_us;	    /* when members that only the file has were last sent a hello */
};

static inline bool replica_leads(const struct replica *replica)
{
	return replica->status.role == RAFT_LEADER;
}

/* The newest level to which this member lets the cluster rise. */
unsigned replica_agreed_level(const struct replica *replica);
/* False: that member would misread the log, or may. */
bool replica_may_send_log(struct replica *replica, uint64_t peer);
void replica_greet(struct replica *replica, struct replica_peer *peer);
/* True: the message comes from a data directory that is not the member's. An answer from there counts for nothing. */
bool replica_is_foreign(struct replica *replica, const struct wire_message *wire);
/* The slot of that member; a known member without a slot gets one. NULL: a stranger, or this member. */
struct replica_peer *replica_find_peer(struct replica *replica, uint64_t id);
/* The same, but nobody gets a slot. */
struct replica_peer *replica_look_up_peer(const struct replica *replica, uint64_t id);
/* level: as in syslog(3). event: the name that raft.catalog explains. */
void replica_log(const struct replica *replica, int level, const char *event, const char *format, ...)
	__attribute__((format(printf, 4, 5)));
/* For a condition that is noticed again and again while it lasts: the owner writes one line now and then. */
void replica_log_lasting(const struct replica *replica, struct replica_about about, int level, const char *event,
			 const char *format, ...) __attribute__((format(printf, 5, 6)));
void replica_send_wire(struct replica *replica, const struct wire_message *wire);
/* The header of a frame to another member. Its term is 0: the newest term may not be durable yet, and only the core knows when others may
 * learn it. */
struct wire_message replica_wire_message(const struct replica *replica, uint8_t type, uint64_t to);
/* One frame proves nothing: a faulty program may send any number. True: the member has repeated the claim for half a second. */
bool replica_is_repeated(const struct replica *replica, struct replica_claim *claim, uint64_t from);
/* This member has the data from before: it serves nobody. */
bool replica_is_former(const struct replica *replica);
const struct raft_config *replica_config(const struct replica *replica, uint64_t *ret_index); /* in force; NULL: none */
/* In the configuration in force; NULL: it has no such member. */
const struct raft_config_member *replica_find_member(const struct replica *replica, uint64_t id);
/* The configuration in force or the file has this id. */
bool replica_is_known(const struct replica *replica, uint64_t id);
void replica_send_hello(struct replica *replica, uint64_t peer);
/* This directory never belonged to a cluster, and has promised nothing. */
bool replica_is_blank(const struct replica *replica);
bool replica_is_first_founder(const struct replica *replica);
bool replica_meets_other_founding(const struct replica *replica);
/* There is another founding, or a recovered cluster, and this member's founding has no majority: it takes neither writes nor reads. */
bool replica_yields_to_other_founding(const struct replica *replica);

#endif
