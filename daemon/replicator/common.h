/*
 * State and helpers that all parts of a replica share. README.md lists the groups of files.
 *
 * Each group defines its own state in its own header. So a file can access only the state of groups whose header it includes.
 */
#ifndef RAFT_KV_DAEMON_REPLICATOR_COMMON_H
#define RAFT_KV_DAEMON_REPLICATOR_COMMON_H

#include "daemon/raft/snapshot_meta.h"
#include "daemon/replicator/observer.h"
#include "daemon/replicator/replica.h"
#include "daemon/storage/snapshots.h"
#include "daemon/transport/member_keys.h"
#include "daemon/transport/wire.h"

#define REPLICA_RETRY_US 1000000u /* retry delay after ENOSPC or ENOMEM */
/* Enough slots for the current configuration, the configuration file, and one guest (a sender that is in neither). */
#define REPLICA_PEERS_MAX (2u * RAFT_MEMBERS_MAX + 1u)

/* The kind of a frame's sender. README.md, "The door", says who each is. */
enum replica_sender {
	SENDER_MEMBER,
	SENDER_INVITED,
	SENDER_OTHER_DIRECTORY,
	SENDER_LISTED,
	SENDER_STRANGER,
	SENDER_FORMER, /* this kind and the next two belong to other clusters */
	SENDER_SUCCESSOR,
	SENDER_OTHER_FOUNDING,
};

/* A time in milliseconds that was read at the monotonic time at_us, and advances with the monotonic clock. */
struct replica_running_time {
	uint64_t ms, at_us;
};

/* The hash of the state after the entry `index`; 0: none. */
struct replica_checkpoint {
	uint64_t index, hash;
};

enum replica_endpoint_source { ENDPOINT_ANNOUNCED, ENDPOINT_LOG, ENDPOINT_FILE, ENDPOINT_SOURCES };

/* The replicator's state for another member. The consensus core keeps separate state. */
struct replica_peer {
	uint64_t id;	   /* 0: this slot is free */
	unsigned level;	   /* the highest feature level that the peer accepts; 0: no hello has come on this connection */
	uint64_t named_us; /* the last Raft message from the data directory that the configuration names */
	uint64_t greeted_us;
	uint64_t told_us; /* when the peer was last told that it is no member */
	uint64_t snapshot_offered_us;
	uint64_t next_keys_offer_us;
	uint64_t lost_clients; /* clients that cannot reach the leader, and keep asking this peer for it */

	struct {
		uint64_t heard_us; /* 0: no hello has arrived */
		uint64_t incarnation;
		uint64_t number; /* a founder's nonce, or the echo of this member's; 0: none */
		bool blank;
	} hello;

	/* The leader accepts this new data directory once it has answered an append with this term and round. All 0: there is none. */
	struct replica_returned {
		uint64_t incarnation, term, round;
		uint64_t numbered_us; /* when the round began */
	} returned;

	/* The peer's latest answer to a clock poll. */
	struct replica_reading {
		uint64_t asked_us; /* when that poll was sent; 0: no answer yet */
		struct replica_running_time wall;
		struct replica_running_time time; /* the cluster's time; ms is 0 if the peer does not know it */
	} reading;

	/* The access keys that the peer has reported to the leader. */
	struct replica_peer_keys {
		uint64_t question;
		uint64_t file_digest;
		struct member_public_keys used;
	} keys;

	struct replica_checkpoint checkpoint; /* the peer's answer in the current comparison of states */

	char endpoints[ENDPOINT_SOURCES][RAFT_ENDPOINT_MAX + 1];
	enum replica_endpoint_source source; /* of the endpoint in use */
	uint64_t tried_us;		     /* when that endpoint was chosen or last checked */
	bool answered_at_file;		     /* the file's endpoint is newer and worked, but this leader has returned to the log's */
};

/* A received frame whose sender door.c has named. */
struct replica_frame {
	struct wire_message wire;
	enum replica_sender sender;
	enum replica_sender by_config; /* differs from `sender` only if that belongs to another cluster */
	bool is_inferred;	       /* the frame or this member has no identity */
	struct replica_peer *peer;     /* the state for the sender's id; NULL: there is none */
};

/* Something that frames say or show, such as a very high term or another cluster. One frame may come from a faulty program, so a claim is
 * believed only when it has been repeated. */
struct replica_claim {
	uint64_t from; /* the sender of the latest frame */
	uint64_t first_us;
	uint64_t until_us; /* when the claim is forgotten, unless another frame comes */
	bool is_certain;
};

struct replica {
	struct replica_options options;
	struct raft *core;
	struct raft_status status; /* a copy of the core's current status, without `peers` */
	uint64_t core_deadline_us; /* when the core wants its next tick */
	struct storage *storage;
	struct disk *disk; /* owned and freed by `storage` */
	struct transport *transport;
	const struct replicator_machine *machine;
	void *machine_arg;
	struct observer observer;

	uint64_t incarnation;
	bool has_set_aside;	  /* damaged files were set aside, so this member must not found a cluster */
	uint64_t promises_end_us; /* when the longer promises from before this start expire; 0: there are none */

	uint64_t identity; /* the cluster's; 0 until a configuration with it is known to be committed */
	bool is_removed;
	uint64_t followed_config_index; /* the configuration that the connections match; UINT64_MAX: they need an update */
	uint64_t founding_number;	/* the nonce in a founder's hellos; a reply that echoes it is fresh */
	struct replica_claim successor, other_founding;
	struct replica_peer *peers; /* REPLICA_PEERS_MAX */

	unsigned level;		/* the feature level of the configuration in force */
	unsigned heard_level;	/* the cluster's feature level, as reported by a member with a newer log */
	uint64_t level_look_us; /* when to check whether the feature level can rise; UINT64_MAX: never */

	uint64_t leader_commit; /* the commit index in the leader's last append; it may be past the local log */
	uint64_t applied;
	uint64_t applied_ms; /* the time of the last applied entry */
	enum replica_log_size {
		REPLICA_LOG_FITS,
		REPLICA_LOG_LONG,  /* a leader refuses proposals until the next snapshot is durable */
		REPLICA_LOG_LIMIT, /* the log is so long that even a follower refuses new entries */
	} log_size;
	uint64_t snapshot_moved_us; /* when a snapshot last made progress, or entries began to wait for one */

	uint64_t now_us, wall_ms; /* as passed to the current call into the replica */
	bool work_left;		  /* the event loop must call the replica again without waiting */
	int failed;		  /* the error that stops the member; 0: none. See replica_process. */

	struct raft_entry *entries; /* two scratch arrays with WIRE_ENTRIES_MAX elements */
	uint32_t *sizes;

	/* entries/entries.h */
	struct replica_clock *clock;
	struct replica_divergence *divergence;
	struct replica_every_entry *every_entry; /* NULL unless the members compare their states after every entry */
	struct replica_poll *poll;
	struct replica_requests *requests;
	struct replica_room *room;
	struct replica_steps *steps;
	struct replica_submitted *submitted;
	struct replica_submitters *submitters;
	/* members/members.h */
	struct replica_connections *connections;
	struct replica_keys *keys;
	struct replica_membership *membership;
	/* snapshots/snapshots.h */
	struct replica_installing *installing;
	struct replica_sending *sending;
	struct replica_taking *taking;
	/* turn.h */
	struct replica_door *door;
	struct replica_warnings *warnings;
};

/* Begins a call from outside. Returns false if the member has failed. */
static inline bool replica_enter(struct replica *replica, uint64_t now_us, uint64_t wall_ms)
{
	replica->now_us = now_us;
	replica->wall_ms = wall_ms;
	return replica->failed == 0;
}

/* Stops the member if `result` is a negative errno. */
static inline void replica_stop_on_error(struct replica *replica, int result)
{
	if (result < 0)
		replica->failed = result;
}

static inline bool replica_leads(const struct replica *replica)
{
	return replica->status.role == RAFT_LEADER;
}

static inline uint64_t replica_term(const struct replica *replica)
{
	return replica->status.hard_state.term;
}

/* The time from `from_us` to `to_us`, or 0 if that is negative. */
static inline uint64_t span_us(uint64_t from_us, uint64_t to_us)
{
	return to_us > from_us ? to_us - from_us : 0;
}

/* A rate limit. Returns true and sets *last_us to now if the interval has passed, or if *last_us is 0. */
bool replica_is_due(const struct replica *replica, uint64_t *last_us, uint64_t interval_us);
/* Records a frame that makes the claim. Returns true once, when such frames have kept arriving for certain_us. */
bool replica_note_claim(const struct replica *replica, struct replica_claim *claim, uint64_t from, uint64_t certain_us,
			uint64_t kept_us);
bool replica_believes(const struct replica *replica, const struct replica_claim *claim);
/* Records a claim that one sender must repeat for half a second. Returns true if it has. */
bool replica_is_repeated(const struct replica *replica, struct replica_claim *claim, uint64_t from);

/* The configuration ----------------------------------------------------------------------------------- */

/* The newest configuration in the log, at status.config_index. Returns NULL if there is none. */
const struct raft_config *replica_config(const struct replica *replica);
const struct raft_config *replica_config_or_file(const struct replica *replica);
/* The newest configuration that is known to be committed, or NULL. */
const struct raft_config *replica_committed_config(const struct replica *replica, uint64_t *ret_index);
const struct raft_config_member *replica_find_member(const struct replica *replica, uint64_t id);
/* True if this member's data directory never belonged to a cluster, and has no term, entries or snapshot. */
bool replica_is_blank(const struct replica *replica);
bool replica_is_first_founder(const struct replica *replica);
/* The highest feature level that this member accepts for the cluster. */
unsigned replica_agreed_level(const struct replica *replica);

/* True if this member has data from before a recovery or a restore. Such a member serves no requests. */
bool replica_is_former(const struct replica *replica);
/* True if this member must refuse reads and writes (README.md, "Several clusters with one name"). */
bool replica_yields(const struct replica *replica);

/* Peers, and frames to them --------------------------------------------------------------------------- */

/* Returns this member's state for the peer `id`, or NULL if there is none. The result is always NULL for this member's own id. */
struct replica_peer *replica_find_peer(const struct replica *replica, uint64_t id);
/* True if the member is known to support the cluster's level. Others are sent no entries, snapshots or identity. */
bool replica_knows_level(const struct replica *replica, uint64_t id);
/* Fills in the header. The term stays 0, because only the core knows when a term is durable and may be sent. */
struct wire_message replica_wire_message(const struct replica *replica, uint8_t type, uint64_t to);
void replica_send_wire(struct replica *replica, const struct wire_message *wire);
void replica_send_hello(struct replica *replica, uint64_t to);
/* Sends a hello, at most once a second. The peer replies with its own. */
void replica_greet(struct replica *replica, struct replica_peer *peer);

/* The journal. The embedding program writes the lines -------------------------------------------------- */

/* The entry and the member that a journal line is about. Each is 0 if there is none. */
struct replica_about {
	uint64_t index, peer;
};
#define ABOUT(index, peer) ((struct replica_about){index, peer})
#define ABOUT_ENTRY(index) ABOUT(index, 0)
#define ABOUT_PEER(peer) ABOUT(0, peer)
#define ABOUT_NOTHING ABOUT(0, 0)

/* `level` is a syslog(3) priority, and `name` is from raft.catalog. The embedding program limits the rate of lines that last. */
void replica_log_event(const struct replica *replica, struct replica_about about, bool lasts, int level,
		       const char *name, const char *format, ...) __attribute__((format(printf, 6, 7)));
#define replica_log(replica, ...) replica_log_event(replica, ABOUT_NOTHING, false, __VA_ARGS__)
#define replica_log_about(replica, about, ...) replica_log_event(replica, about, false, __VA_ARGS__)
#define replica_log_lasting(replica, about, ...) replica_log_event(replica, about, true, __VA_ARGS__)

#endif
