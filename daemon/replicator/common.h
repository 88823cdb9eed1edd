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

/* The kind of a frame's sender, as classified by door.c. */
enum replica_sender {
	SENDER_MEMBER,		/* the current configuration has the sender's id and data directory */
	SENDER_INVITED,		/* the current configuration has the sender's id, but records no data directory for it yet */
	SENDER_OTHER_DIRECTORY, /* the current configuration has the sender's id, but records a different data directory for it */
	SENDER_LISTED,		/* the sender's id is in the configuration file, but not in the log's current configuration */
	SENDER_STRANGER,	/* the sender's id is neither in the log's current configuration nor in the configuration file */
	SENDER_FORMER,		/* the sender has data from before this cluster was recovered or restored */
	SENDER_SUCCESSOR,	/* the sender's cluster was recovered or restored, and replaces this cluster */
	SENDER_OTHER_FOUNDING,	/* the sender's cluster has the same name, but was founded separately */
};

/* A time in milliseconds that was read at the monotonic time at_us, and advances with the monotonic clock. */
struct replica_running_time {
	uint64_t ms, at_us;
};

/* The hash of the state machine's state after the log entry `index` was applied. */
struct replica_checkpoint {
	uint64_t index; /* 0: none */
	uint64_t hash;
};

enum replica_endpoint_source { ENDPOINT_ANNOUNCED, ENDPOINT_LOG, ENDPOINT_FILE, ENDPOINT_SOURCES };

/* The replicator's state for another member. The consensus core keeps separate state. */
struct replica_peer {
	uint64_t id;	/* the peer's member id; 0: this slot holds no peer */
	unsigned level; /* the highest feature level that the peer accepts; 0: no hello has come on this connection */
	/* when the peer last sent a Raft message while using the data directory that the configuration records for it */
	uint64_t named_us;
	uint64_t greeted_us; /* when replica_greet last sent the peer a hello */
	uint64_t told_us;    /* when the peer was last told that it is no member */
	uint64_t snapshot_offered_us;
	uint64_t next_keys_offer_us;
	uint64_t lost_clients; /* the number of clients that cannot reach the leader and keep asking this peer for it */

	struct {
		uint64_t heard_us; /* when the peer's last hello arrived; 0: no hello has arrived */
		uint64_t incarnation;
		/* The nonce in the peer's hello; 0: none. A founding peer sends its own nonce, and other peers echo this member's nonce. */
		uint64_t number;
		bool blank;
	} hello;

	/* Used when the peer runs with another data directory than the one that the configuration records for it. The leader accepts the
	 * new directory once the peer, using that directory, has answered an append with this `term` and heartbeat `round`. */
	struct replica_returned {
		uint64_t incarnation, term, round; /* all 0 if the leader is not waiting to accept a new data directory */
		uint64_t numbered_us;		   /* when the leader began the heartbeat round `round` */
	} returned;

	/* The peer's latest answer to a clock poll. */
	struct replica_reading {
		uint64_t asked_us; /* when this member sent the clock poll that the peer answered; 0: no answer yet */
		struct replica_running_time wall;
		struct replica_running_time time; /* the cluster's time according to the peer; time.ms is 0 if the peer does not know it */
	} reading;

	/* The access keys that the peer has reported to the leader. */
	struct replica_peer_keys {
		uint64_t question;
		uint64_t file_digest;
		struct member_public_keys used;
	} keys;

	/* the state hash that the peer has reported for the current comparison of the members' states */
	struct replica_checkpoint checkpoint;

	enum replica_endpoint_source source; /* index of the entry of `endpoints` that is in use; members/connections.c chooses it */
	uint64_t tried_us;		     /* when the endpoint in use was chosen or last checked */
	/* The peer answered at its endpoint from the configuration file, which is newer than its endpoint in the log. This member, as
	 * leader, has switched back to the log's endpoint nevertheless. */
	bool answered_at_file;
	char endpoints[ENDPOINT_SOURCES][RAFT_ENDPOINT_MAX + 1];
};

/* A received frame whose sender door.c has classified. */
struct replica_frame {
	struct wire_message wire;
	enum replica_sender sender;
	struct replica_peer *peer; /* this member's state for the peer with the sender's id; NULL if there is none */
};

/* Tracks a claim that another member makes in its frames, such as a very high term. The claim is believed only once that member has
 * repeated it. */
struct replica_claim {
	uint64_t from;
	uint64_t first_us, last_us;
};

/* Records frames which show that another cluster with the same name exists. */
struct replica_meeting {
	uint64_t peer;	   /* the sender of the latest frame from the other cluster */
	uint64_t first_us; /* when the first frame from the other cluster arrived */
	uint64_t until_us; /* when this record of the other cluster expires, unless that cluster sends another frame */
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

	/* the id of this member's data directory */
	uint64_t incarnation;
	bool has_set_aside;	  /* damaged files were set aside, so this member must not found a cluster */
	/* For leader leases, a member promises not to help elect another leader for some time. This field is the time at which the
	 * promises from before this member's restart expire. It is 0 unless the member now makes shorter promises. */
	uint64_t promises_end_us;

	uint64_t identity; /* the id of this member's cluster; 0 until a configuration with that id is known to be committed */
	bool is_removed;
	/* log index of the configuration that the connections to peers match; UINT64_MAX: the connections need an update */
	uint64_t followed_config_index;
	/* the nonce that this member sends in hellos while founding a cluster; a reply that echoes the nonce is fresh */
	uint64_t founding_number;
	struct replica_meeting successor, other_founding;
	struct replica_peer *peers; /* REPLICA_PEERS_MAX */

	unsigned level;	      /* the feature level of the configuration in force */
	unsigned heard_level; /* the cluster's feature level, as reported by a member with a newer log */
	/* When members/level.c next checks whether the feature level can rise; UINT64_MAX: never. */
	uint64_t level_look_us;

	uint64_t leader_commit; /* the commit index in the leader's last append; it may be past the local log */
	uint64_t applied;
	uint64_t applied_ms; /* the time of the last applied entry */
	enum replica_log_size {
		REPLICA_LOG_FITS,
		REPLICA_LOG_LONG,  /* a leader refuses proposals until the next snapshot is durable */
		REPLICA_LOG_LIMIT, /* the log is so long that even a follower refuses new entries */
	} log_size;

	/* the monotonic time that was passed to the current call into the replica */
	uint64_t now_us;
	uint64_t wall_ms;
	bool work_left; /* work remains, so the event loop must call the replica again without waiting */
	int failed;	/* a fatal error that stops the member; 0: none */

	/* `entries` and `sizes` are scratch arrays with WIRE_ENTRIES_MAX elements each. */
	struct raft_entry *entries;
	uint32_t *sizes;

	/* entries/entries.h */
	struct replica_clock *clock;
	struct replica_damage *damage;
	struct replica_divergence *divergence;
	struct replica_every_entry *every_entry; /* NULL unless the members compare their state hashes after every log entry */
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

/* A rate limit. Returns true and sets *last_us to now if the interval has passed, or if *last_us is 0. */
bool replica_is_due(const struct replica *replica, uint64_t *last_us, uint64_t interval_us);
/* Returns true once member `from` has kept making the same claim for half a second. A single frame is not believed, because it may come
 * from a faulty program. */
bool replica_is_repeated(const struct replica *replica, struct replica_claim *claim, uint64_t from);

/* The configuration ----------------------------------------------------------------------------------- */

/* The newest configuration in the log, at status.config_index. Returns NULL if there is none. */
const struct raft_config *replica_config(const struct replica *replica);
/* Returns the newest configuration in the log. If the log has none, returns the members that the configuration file lists. */
const struct raft_config *replica_config_or_file(const struct replica *replica);
/* The newest configuration that is known to be committed, or NULL. */
const struct raft_config *replica_committed_config(const struct replica *replica, uint64_t *ret_index);
/* Returns NULL if the current configuration has no member with this id. */
const struct raft_config_member *replica_find_member(const struct replica *replica, uint64_t id);
/* True if this member's data directory never belonged to a cluster, and has no term, entries or snapshot. */
bool replica_is_blank(const struct replica *replica);
bool replica_is_first_founder(const struct replica *replica);
/* The highest feature level that this member accepts for the cluster. */
unsigned replica_agreed_level(const struct replica *replica);

bool replica_meets(const struct replica *replica, const struct replica_meeting *meeting);
/* True if this member has data from before a recovery or a restore. Such a member serves no requests. */
bool replica_is_former(const struct replica *replica);
/* True if this member must refuse reads and writes, which it must in two cases. Either a recovered cluster has replaced this member's
 * cluster, or this member's cluster lacks a majority while another cluster with the same name exists. */
bool replica_yields(const struct replica *replica);

/* Peers, and frames to them --------------------------------------------------------------------------- */

/* Returns this member's state for the peer `id`, or NULL if there is none. The result is always NULL for this member's own id. */
struct replica_peer *replica_find_peer(const struct replica *replica, uint64_t id);
/* Returns false unless member `id` is known to support the cluster's feature level. After false, the member is sent no entries, no
 * snapshots and no cluster identity. */
bool replica_knows_level(const struct replica *replica, uint64_t id);
/* Fills in the header of a frame to another member. The term stays 0, because a term may be sent only once it is durable, and only the
 * Raft core knows when it is. */
struct wire_message replica_wire_message(const struct replica *replica, uint8_t type, uint64_t to);
void replica_send_wire(struct replica *replica, const struct wire_message *wire);
void replica_send_hello(struct replica *replica, uint64_t to);
/* Sends the peer a hello, at most once a second. The peer replies with a hello, which refreshes this member's information about the
 * peer. */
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
