/*
 * The inside of a replica: what all groups may use. README.md has the groups.
 *
 * The rest of the state is in parts. A group's header defines its parts, so a file can look only into those of groups that it includes.
 */
#ifndef RAFT_KV_DAEMON_REPLICATOR_COMMON_H
#define RAFT_KV_DAEMON_REPLICATOR_COMMON_H

#include "daemon/replicator/member_keys.h"
#include "daemon/replicator/observer.h"
#include "daemon/replicator/pending.h"
#include "daemon/replicator/replica.h"
#include "daemon/replicator/snapshot_meta.h"
#include "daemon/storage/snapshots.h"
#include "daemon/transport/wire.h"

#define REPLICA_RETRY_US 1000000u /* retry delay after ENOSPC or ENOMEM */
/* The members of the configuration in force, those of the configuration file, and one guest. */
#define REPLICA_PEERS_MAX (2u * RAFT_MEMBERS_MAX + 1u)

/* Who has sent a frame. door.c decides it. */
enum replica_sender {
	SENDER_MEMBER,		/* the configuration in force names its id and its data directory */
	SENDER_INVITED,		/* the configuration names its id, and no directory yet */
	SENDER_OTHER_DIRECTORY, /* the configuration names its id with another directory */
	SENDER_LISTED,		/* only the configuration file names its id */
	SENDER_STRANGER,	/* neither names its id */
	SENDER_FORMER,		/* it has the data from before this cluster was recovered or restored */
	SENDER_SUCCESSOR,	/* its cluster was recovered or restored, and replaces this one */
	SENDER_OTHER_FOUNDING,	/* its cluster has the same name, and neither replaces the other */
};

/* A time that goes on with the clock of the timeouts. */
struct replica_running_time {
	uint64_t ms, at_us;
};

/* The hash of the state after an entry. */
struct replica_checkpoint {
	uint64_t index; /* 0: none */
	uint64_t hash;
};

enum replica_endpoint_source { ENDPOINT_ANNOUNCED, ENDPOINT_LOG, ENDPOINT_FILE, ENDPOINT_SOURCES };

/* What the replicator remembers about another member. The core keeps its own notes. */
struct replica_peer {
	uint64_t id;	     /* 0: the slot is free */
	unsigned level;	     /* the newest feature level that the peer agrees to; 0: no hello on this connection */
	uint64_t named_us;   /* when the directory that the configuration names last sent a message to the core */
	uint64_t greeted_us; /* when the peer was last sent a hello as an answer */
	uint64_t told_us;    /* when the peer was last told that it is no member */
	uint64_t snapshot_offered_us;
	uint64_t next_keys_offer_us;
	uint64_t lost_clients; /* clients that ask the peer for the leader and cannot reach the leader */

	struct {
		uint64_t heard_us; /* 0: no hello has come */
		uint64_t incarnation;
		uint64_t number; /* a founder's number: the peer's own, or this member's, repeated; 0: none */
		bool blank;
	} hello;

	/* A directory that said hello and is not the configured one. It counts after it has answered an append of this term and round. */
	struct replica_returned {
		uint64_t incarnation, term, round; /* 0: there is no such directory */
		uint64_t numbered_us;		   /* when the round began */
	} returned;

	/* The peer's newest answer to the question for its clocks. */
	struct replica_reading {
		uint64_t asked_us; /* 0: there is no answer */
		struct replica_running_time wall;
		struct replica_running_time time; /* the cluster's time; 0 ms: the peer does not know it */
	} reading;

	/* The peer's answer to the leader's question which access keys it uses. */
	struct replica_peer_keys {
		uint64_t question;
		uint64_t file_digest;
		struct replica_own_keys used;
	} keys;

	struct replica_checkpoint checkpoint; /* the peer's answer in the current comparison of states */

	/* Where the peer may be. members/connections.c has the rule for which endpoint is tried next. */
	enum replica_endpoint_source source; /* of the endpoint in use */
	uint64_t tried_us;		     /* when that endpoint was chosen, or last seen to work */
	char endpoints[ENDPOINT_SOURCES][RAFT_ENDPOINT_MAX + 1];
};

/* A frame behind the door. */
struct replica_frame {
	struct wire_message wire;
	enum replica_sender sender;
	struct replica_peer *peer; /* the slot of the sender's id, or NULL */
};

/* A statement of another member that this member believes only after it was repeated. */
struct replica_claim {
	uint64_t from;
	uint64_t first_us, last_us;
};

/* Frames have shown that another cluster with this name exists. */
struct replica_meeting {
	uint64_t peer;	   /* the sender of the last such frame */
	uint64_t first_us; /* when the first one came */
	uint64_t until_us; /* the meeting is over then, unless another such frame comes */
	bool is_certain;
};

struct replica {
	struct replica_options options;
	struct raft *core;
	struct raft_status status; /* the core's, after the last call that changed it; without `peers` */
	uint64_t core_deadline_us; /* when the core wants its next tick */
	struct storage *storage;
	struct disk *disk; /* belongs to the storage */
	struct transport *transport;
	const struct replicator_machine *machine;
	void *machine_arg;
	struct observer observer;

	/* What start.c found in the data directory. */
	uint64_t incarnation;
	bool has_set_aside;	  /* the directory has damaged data, so no cluster is founded with it */
	uint64_t promises_end_us; /* longer promises of earlier starts are over then; 0: there were none */

	/* The cluster that this member belongs to. */
	uint64_t identity; /* 0: no configuration with an identity is known to be committed */
	bool is_removed;
	uint64_t
		followed_config_index; /* the connections follow this configuration; UINT64_MAX: they must be updated */
	uint64_t founding_number;      /* in a founder's hellos: a member that repeats it is blank now */
	struct replica_meeting successor, other_founding;
	struct replica_peer *peers; /* REPLICA_PEERS_MAX */

	unsigned level;	      /* the feature level of the configuration in force */
	unsigned heard_level; /* the cluster's level, from a member whose log is newer */
	uint64_t
		level_look_us; /* when members/level.c next asks the others, or tells the leader; UINT64_MAX: no need */

	/* The log and the state machine. */
	uint64_t leader_commit; /* as the leader said last; this member may lack entries up to it */
	uint64_t applied;
	uint64_t applied_ms; /* the time of the last applied entry */
	enum replica_log_size {
		REPLICA_LOG_FITS,
		REPLICA_LOG_LONG,  /* a leader takes no proposals until the snapshot is durable */
		REPLICA_LOG_LIMIT, /* a follower takes no entries either */
	} log_size;

	/* The current call. */
	uint64_t now_us;
	uint64_t wall_ms;
	bool work_left; /* frames or entries were left over */
	int failed;	/* why the member must stop: nothing is done any more */

	/* Scratch memory for WIRE_ENTRIES_MAX entries. */
	struct raft_entry *entries;
	uint32_t *sizes;

	/* entries/entries.h */
	struct replica_clock *clock;
	struct replica_damage *damage;
	struct replica_divergence *divergence;
	struct replica_every_entry *every_entry; /* NULL: states are not compared after every entry */
	struct replica_poll *poll;
	struct replica_reach *reach;
	struct replica_requests *requests;
	struct replica_room *room;
	struct replica_submitted *submitted;
	struct replica_submitters *submitters;
	struct replica_trace *trace;
	struct replica_writes *writes;
	/* members/members.h */
	struct replica_connections *connections;
	struct replica_keys *keys;
	struct replica_levels *levels;
	struct replica_membership *membership;
	/* snapshots/snapshots.h */
	struct replica_installing *installing;
	struct replica_sending *sending;
	struct replica_taking *taking;
	/* turn.h */
	struct replica_door *door;
	struct replica_warnings *warnings;
};

static inline bool replica_leads(const struct replica *replica)
{
	return replica->status.role == RAFT_LEADER;
}

static inline uint64_t replica_term(const struct replica *replica)
{
	return replica->status.hard_state.term;
}

/* For things that are done at most once in an interval. True: it is time, and *last_us is now. *last_us is 0 before the first time. */
bool replica_is_due(const struct replica *replica, uint64_t *last_us, uint64_t interval_us);
/* One frame proves nothing: a faulty program may send any number. True: the member has repeated the claim for half a second. */
bool replica_is_repeated(const struct replica *replica, struct replica_claim *claim, uint64_t from);

/* The configuration ----------------------------------------------------------------------------------- */

/* The configuration in force, which is that of entry status.config_index; NULL: there is none. */
const struct raft_config *replica_config(const struct replica *replica);
/* The configuration in force. A member without one goes by its configuration file. */
const struct raft_config *replica_config_or_file(const struct replica *replica);
/* The newest configuration that is known to be committed, or NULL. */
const struct raft_config *replica_committed_config(const struct replica *replica, uint64_t *ret_index);
/* NULL: the configuration in force has no such member. */
const struct raft_config_member *replica_find_member(const struct replica *replica, uint64_t id);
/* This directory never belonged to a cluster, and has promised nothing. */
bool replica_is_blank(const struct replica *replica);
bool replica_is_first_founder(const struct replica *replica);
/* The newest level to which this member lets the cluster rise. */
unsigned replica_agreed_level(const struct replica *replica);

bool replica_meets(const struct replica *replica, const struct replica_meeting *meeting);
/* This member has the data from before a recovery or a restore: it serves nobody. */
bool replica_is_former(const struct replica *replica);
/* This member takes neither writes nor reads: it is a former one, or its founding has met another one and has no majority. */
bool replica_yields(const struct replica *replica);

/* Peers, and frames to them --------------------------------------------------------------------------- */

/* NULL: the id has no slot. This member has none. */
struct replica_peer *replica_find_peer(const struct replica *replica, uint64_t id);
/* False: that member may not know the cluster's feature level, and so gets no entries, no snapshot and no identity. */
bool replica_knows_level(const struct replica *replica, uint64_t id);
/* The header of a frame to another member. Its term is 0: the newest term may not be durable yet, and only the core knows when others may
 * learn it. */
struct wire_message replica_wire_message(const struct replica *replica, uint8_t type, uint64_t to);
void replica_send_wire(struct replica *replica, const struct wire_message *wire);
void replica_send_hello(struct replica *replica, uint64_t to);
/* Sends a hello, at most one in a second. The peer answers with a hello, which corrects what an old one made this member believe. */
void replica_greet(struct replica *replica, struct replica_peer *peer);

/* The journal. The owner of the member writes the lines ----------------------------------------------- */

/* What a line is about. 0: no entry, no member. */
struct replica_about {
	uint64_t index; /* of an entry or a snapshot */
	uint64_t peer;
};

/* level: as in syslog(3). event: the name that raft.catalog explains. */
void replica_log(const struct replica *replica, int level, const char *event, const char *format, ...)
	__attribute__((format(printf, 4, 5)));
void replica_log_about(const struct replica *replica, struct replica_about about, int level, const char *event,
		       const char *format, ...) __attribute__((format(printf, 5, 6)));
/* For a condition that is noticed again and again while it lasts: the owner writes one line now and then. */
void replica_log_lasting(const struct replica *replica, struct replica_about about, int level, const char *event,
			 const char *format, ...) __attribute__((format(printf, 5, 6)));

#endif
