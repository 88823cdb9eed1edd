/* The state of a replica, and helpers that all its parts share. A file uses only the state of its own and lower groups (README.md). */
#ifndef RAFT_KV_DAEMON_REPLICATOR_STATE_H
#define RAFT_KV_DAEMON_REPLICATOR_STATE_H

#include "common/base/clock.h"
#include "common/base/pending.h"
#include "daemon/raft/raft.h"
#include "daemon/raft/snapshot_meta.h"
#include "daemon/replicator/members/access_keys.h"
#include "daemon/replicator/replicator.h"
#include "daemon/replicator/steady_clock.h"
#include "daemon/storage/snapshots/snapshots.h"
#include "daemon/replicator/wire.h"

#define REPLICA_RETRY_US 1000000u /* retry delay after ENOSPC or ENOMEM */
/* There are slots for the current configuration, the configuration file, and one temporary peer, which is in neither. */
#define REPLICA_PEERS_MAX (2u * RAFT_MEMBERS_MAX + 1u)
/*
 * A "run" is a submitter epoch: one start of a member that submits commands. The leader remembers one more run than there can be members,
 * so that it evicts only runs that have ended.
 */
#define REPLICA_RUNS_MAX (RAFT_MEMBERS_MAX + 1u)
/* The number of snapshot bytes that one event loop iteration produces or loads. This bounds the delay of heartbeats. */
#define REPLICA_SNAPSHOT_CHUNK (256u * 1024u)
#define REPLICA_INCOMING_MAX 4u /* incoming connections remembered for each peer */
#define REPLICA_BEATS_KEPT 64u
#define REPLICA_CHECKPOINTS 64u /* enough state hashes for several heartbeats under the heaviest load */

struct replica_options {
	struct raft_config file_config;	       /* the members of the configuration file; their roles do not matter */
	char also_peer[RAFT_ENDPOINT_MAX + 1]; /* this member's second peer endpoint; may be empty */
	uint64_t snapshot_log_bytes;	       /* a snapshot is due when the log since the last one is larger than this */
	uint32_t snapshot_log_percent;	       /* a snapshot is due only when the log is also larger than this share of the last one */
	uint64_t checkpoint_entries;	       /* states are compared at multiples of this index, which all members share; 0: 1024 */
	uint32_t apply_entries_max;	       /* the most entries that one iteration applies; 0: the default */
	unsigned level_max;		       /* the newest feature level that this member supports; 0: RAFT_LEVEL_MAX */
	unsigned level_limit;		       /* the highest feature level that this member allows; 0: level_max */
	/* Reads one of the host's clocks. `arg` is the state machine's. NULL: the system's clocks are read. */
	uint64_t (*read_clock_us)(void *arg, clockid_t clock);
	bool is_embedded;	  /* the member runs in another program than raftd, so raftctl does not operate it */
	bool no_bootstrap;	  /* an empty member waits for a leader, and only replicator_bootstrap creates a cluster */
	bool heal;		  /* a corrupted data directory is quarantined, and the member rejoins as a new one (README.md says when) */
	struct raft_options raft; /* raft.incarnation and raft.promised_us are read from the directory at startup */
	struct storage_options storage;
};

/* The kind of a frame's sender. README.md, "Inbound dispatch", explains each kind. */
enum replica_sender {
	SENDER_MEMBER,
	SENDER_INVITED,
	SENDER_OTHER_DIRECTORY,
	SENDER_LISTED,
	SENDER_UNKNOWN,
	SENDER_OTHER_CLUSTER,
};

/* A time in milliseconds that was read when the steady clock showed at_us, and advances with that clock. */
struct replica_running_time {
	uint64_t ms, at_us;
};

/* The hash of the state after the entry `index`. An index of 0 means that there is no hash. */
struct replica_checkpoint {
	uint64_t index, hash;
};

enum replica_endpoint_source { ENDPOINT_ANNOUNCED, ENDPOINT_LOG, ENDPOINT_FILE, ENDPOINT_SOURCES };

/* The replicator's state for another member. The consensus core keeps separate state. */
struct replica_peer {
	uint64_t id;	   /* 0: this slot is free */
	unsigned level;	   /* the highest feature level that the peer accepts; 0: no hello has come on this connection */
	uint64_t named_us; /* when the data directory that the configuration names last sent a Raft message */
	uint64_t greeted_us;
	uint64_t too_old_logged_us;
	uint64_t closed_us;   /* when the connection to the peer last closed; 0: never */
	uint64_t notified_us; /* when the peer was last sent "not a member" */
	uint64_t origin_asked_us;
	uint64_t snapshot_offered_us;
	uint64_t next_keys_offer_us;
	uint64_t lost_clients; /* clients that cannot reach the leader, and keep asking this peer for it */

	struct {
		uint64_t heard_us; /* 0: no hello has arrived */
		uint64_t incarnation;
		uint64_t number; /* the bootstrap nonce of the peer, or its echo of this member's; 0: none */
		bool blank;
	} hello;

	/*
	 * The leader accepts this new data directory once it has replied to an append with this term and heartbeat sequence number
	 * (`round`). All fields are 0 if there is no new directory.
	 */
	struct replica_returned {
		uint64_t incarnation, term, round;
		uint64_t numbered_us; /* when that sequence number was issued */
	} returned;

	/* The peer's latest reply to a clock poll. */
	struct replica_reading {
		uint64_t asked_us;	/* when the query was sent; 0: no reply yet */
		uint64_t round_trip_ms; /* the peer's clock is ahead of `wall` by at most this */
		struct replica_running_time wall;
		struct replica_running_time time; /* the cluster's time; ms is 0 if the peer does not know it */
	} reading;

	/* The credentials that the peer has reported to the leader. */
	struct replica_peer_keys {
		uint64_t question;
		uint64_t file_digest;
		struct member_public_keys used;
	} keys;

	/* The positions of the program's messages to the peer. Those between the two are in flight. */
	struct replica_messages {
		uint64_t sent, confirmed;
		uint64_t asked_us;    /* when the last message or probe was sent */
		uint64_t receipt_due; /* the position of the peer's last message, until its receipt is sent; otherwise 0 */
	} messages;

	struct replica_checkpoint checkpoint; /* the peer's reply in the current consistency check */

	char endpoints[ENDPOINT_SOURCES][RAFT_ENDPOINT_MAX + 1];
	enum replica_endpoint_source source; /* the endpoint in use is endpoints[source] */
	uint64_t tried_us;		     /* when the endpoint in use was chosen or last checked */

	/* What warnings.c has seen of the peer as a follower, and of the connections over which the peer sends to this member. */
	struct replica_follower {
		uint64_t due_term, due_index, due_us; /* a follower that lacks entry due_index at due_us, in due_term, is behind */
		uint64_t warned_term; /* the term in which the leader warned that this follower is silent or behind; 0: no warning */
		bool far_logged;
		/* In stall_term, the follower has had entries to acknowledge since stall_us, but its match index has stayed at stall_match.
		 */
		uint64_t stall_term, stall_match, stall_us;
	} follower;
	struct replica_incoming {
		uint64_t number; /* the transport's number for the connection; 0: this slot holds no connection */
		uint64_t since_us, seen_us;
		char address[48];
	} incoming[REPLICA_INCOMING_MAX];
};

/* A received frame whose sender inbound.c has classified. */
struct replica_frame {
	struct wire_message wire;
	enum replica_sender sender;
	enum replica_sender by_config; /* the sender's kind by the configuration alone, even if it belongs to another cluster */
	bool is_inferred;	       /* the frame or this member has no identity */
	struct replica_peer *peer;     /* the state for the sender's id; NULL: there is none */
	const char *address;	       /* the address of the sender's host; NULL: unknown */
};

/*
 * Something that frames state or imply, such as a very high term or the existence of another cluster. A single frame may come from a faulty
 * program, so a claim is believed only when it has been repeated.
 */
struct replica_claim {
	uint64_t from; /* the sender of the latest frame */
	uint64_t first_us;
	uint64_t until_us; /* when the claim is forgotten, unless another frame comes */
	bool is_certain;
};

/* The parts of a replica ------------------------------------------------------------------------------ */

struct replica_steps {
	uint64_t written_seq;	  /* the newest write that the core has requested */
	uint64_t durable_seq;	  /* the newest write that the core knows to be durable */
	bool is_durable_held;	  /* a newer durable write is withheld, because the core's reaction would not fit on the disk */
	uint64_t watched_us;	  /* when write_age_us was updated */
	uint64_t write_age_us;	  /* how long this process has run since the oldest pending disk write began; 0: none */
	uint64_t reported_age_us; /* that age, as last reported to the core */
	uint64_t damaged_at;	  /* an applied entry that cannot be read; 0: none */
	uint64_t damaged_until;	  /* the last entry of the log when the corruption was found; 0: none */
	unsigned logged_role;	  /* this member's enum replicator_member_role; 0: none */
	bool leaderless_logged;
};

struct replica_requests {
	struct pending_queue proposals; /* struct pending_range */
	struct pending_queue reads;	/* struct pending_read */
	uint64_t n_released_reads; /* the count of completed or failed reads; the oldest waiting read has this count plus one as its id */
	uint64_t n_applied_in_turn;
	uint64_t apply_retry_us;		  /* when applying resumes after an entry could not be read */
	struct replicator_member reported_leader; /* the leader that leader_changed last reported; id 0: none */
	uint64_t leading_term;			  /* the term for which `leading` was called with true; 0: none, or it has ended */
};

/* The commands, or the reads, that were submitted on this member and have no outcome yet. The n_ fields count from the front. */
struct replica_queue {
	struct pending_queue requests;
	uint64_t first_number;
	size_t n_sent;	    /* requests sent since the last retry began, including rejected ones */
	size_t n_at_leader; /* the number of commands that may be in the leader's log, or of reads that a leader has confirmed */
	uint64_t bytes, sent_bytes;
	uint64_t retry_us;
};

struct replica_submitted {
	uint64_t run;
	uint64_t timeout_us; /* 0: none */
	uint64_t term;	     /* the term of the last applied entry; requests go only to that term's leader */
	uint64_t refusals;   /* the count in that leader's newest rejection */
	unsigned n_retries;  /* retries since a command was last applied */
	struct replica_queue commands, reads;
	struct snapshot_runs applied_runs; /* the newest applied command of each run; a snapshot replaces this table */
};

/* The leader's state for the members that submit requests. */
struct replica_submitters {
	uint64_t term; /* `runs` and `refusals` are valid only in this term */
	struct replica_run {
		uint64_t run, member;
		uint64_t next;		 /* commands with a lower number are not appended */
		uint64_t last_index;	 /* the index of the run's newest command; 0: this slot is free */
		uint64_t notified_index; /* the member needs no notice of commits up to this index */
	} runs[REPLICA_RUNS_MAX];
	uint64_t refusals[REPLICA_RUNS_MAX]; /* a count for each member id modulo REPLICA_RUNS_MAX */
	uint32_t n_reads;		     /* submitted reads in replica_requests.reads */
	bool some_wait;			     /* a member waits to learn a new commit index */
	uint32_t readers;		     /* bit k: peers[k] may not know yet that its read index is committed */
};

struct replica_lag {
	uint64_t round_index;	 /* the commit index at the beginning of the current catch-up round */
	uint64_t round_began_us; /* 0 until the member knows a leader */
	bool is_behind;
};

struct replica_space {
	uint64_t tick_held_us; /* the core's ticks are deferred until then, because the disk has no space for their writes */
	bool full;	       /* whether the journal last reported a full disk */
	bool deletion_logged;
	bool rejected_entries; /* entries did not fit on the disk; smaller ones may still fit */
	uint64_t tried;	       /* the last voter to which leadership was offered */
	uint64_t retry_us;     /* no other voter is tried before this time */
	/* The time from which the unapplied entries count as a backlog. It is UINT64_MAX if there are none, and 0 for the log of a start.
	 */
	uint64_t backlog_us;

	uint64_t busy_us;	  /* when a proposal was rejected as "busy", if the disk has written nothing since; otherwise 0 */
	uint64_t written_at_busy; /* the bytes that the disk had written by busy_us */

	unsigned n_served, n_lost; /* the clients that the program has counted */
	uint64_t counted_us, next_check_us;
};

struct replica_observer {
	uint64_t newest_beat; /* the number of the latest round of heartbeats; 0: this member has never led */
	struct replica_beat {
		struct replicator_beat shown; /* the heartbeat round as operators see it, without age_us */
		uint64_t began_us;
		unsigned n_voters; /* the number of voters that have replied */
	} beats[REPLICA_BEATS_KEPT];

	uint64_t campaign_term;
	uint64_t votes_asked_us;
};

struct replica_divergence {
	struct replica_checkpoint ring[REPLICA_CHECKPOINTS];
	uint64_t newest;
	uint64_t wanted, wanted_by, wanted_term; /* the leader's query about an entry that is not applied yet; 0: none */

	bool open; /* this leader is comparing; the asked fields describe the current or last comparison */
	uint64_t asked, asked_hash, asked_us, asked_term;
	uint64_t retry_us;
	uint64_t reported; /* the last entry for which differing hashes were logged */
};

enum replica_time_state {
	REPLICA_TIME_UNKNOWN,	  /* the time stays at that of the last entry, and a leader rejects commands */
	REPLICA_TIME_PROVISIONAL, /* the time advances from the last entry until a quorum has reported its clocks */
	REPLICA_TIME_KNOWN,
};

struct replica_clock {
	uint64_t last_ms; /* the time of the newest log entry */

	enum replica_time_state state;
	struct replica_running_time time;
	int64_t slew_ms;     /* the correction that the leader still has to apply gradually */
	uint64_t stepped_us; /* when this member last stepped the time; 0: never */

	bool is_inherited; /* this leader's time is from before its term or a jump of its wall clock, and may lag; see follow_majority */

	bool may_have_stepped;			    /* since it last received a leader's time, this member has led or followed a step */
	uint64_t publish_index;			    /* appends carry the time only after this entry is committed */
	uint64_t heard_term, heard_round, heard_ms; /* the newest append that gave the time; term 0: none */

	/* Returns the lag that the state machine has recorded (replica_set_lag_source). NULL: the machine records none. */
	uint64_t (*recorded_lag_ms)(void *arg, uint64_t time_ms);
};

/* The leader's poll of the members' wall clocks. */
struct replica_poll {
	uint64_t term; /* 0: this member is not polling */
	uint64_t began_us, asked_us, due_us;
	uint64_t majority_us;	/* when a quorum of the members had first reported their clocks; 0: not yet */
	bool has_new_reply;	/* a reply has arrived since the clocks were last counted */
	int64_t wall_offset_ms; /* the wall clock minus CLOCK_BOOTTIME, in the last event loop iteration */

	struct replica_running_time majority; /* the quorum's time; followers copy it from the leader's poll; at_us 0: none */
	bool is_provisional;
};

struct replica_membership {
	uint64_t hello_us;     /* when the next hellos are due; UINT64_MAX: none are needed */
	uint64_t numbered_us;  /* when replica->bootstrap_nonce last changed */
	unsigned n_listened;   /* for how many rounds of hellos this uninitialised member has waited for a cluster to contact it */
	uint64_t claimed_by;   /* a member of some cluster that has contacted this uninitialised member; 0: none */
	bool has_rejected_key; /* the peer port has rejected a key since the credentials were last set */
	uint64_t unlisted_greeted_us;
	uint64_t leader_incarnation; /* the data directory of the last leader that this member followed */
	unsigned logged_level;
	struct replica_claim newer; /* a peer says that the cluster's level is too high for this program */
	uint64_t missing_logged_us, too_old_logged_us, too_new_logged_us;
	uint64_t held_since_us; /* since when this leader has waited for RAFT_LEVEL_SERVED, or has last logged that; 0: it does not wait */

	bool (*level_guard)(void *arg); /* see replica_set_level_guard; NULL: the machine has none */
};

struct replica_connections {
	uint64_t review_us;  /* when removed peers are disconnected and failed connections are retried; UINT64_MAX: never */
	uint64_t settled_us; /* when this member last knew a leader */
	uint64_t announced_us;
	uint64_t first_config_index; /* the index of the configuration that this member started with */
	uint64_t move_tried_us;	     /* when this leader last tried to log the addresses of the configuration file */
	uint64_t hung_up_us;	     /* when a misdirected connection was last closed */
	bool has_strayed;	     /* some peer may be connected at an endpoint that is not in the log */

	uint64_t temporary_peer; /* the one connected peer that is in neither the log nor the file; 0: none */
	uint64_t temporary_since_us, temporary_heard_us;
};

struct replica_fence {
	bool is_saved; /* the file FENCE_FILE exists */
	uint64_t save_tried_us;
};

/* The snapshot file that is open for sending to other members. */
struct replica_sending {
	struct snapshot_reader *reader; /* NULL: none */
	struct storage_snapshot_info info;
	uint64_t used_us;
};

struct replica_taking {
	uint64_t background_jobs; /* the storage's count when progress was last recorded */
	void *snapshot;		  /* the state machine's handle; NULL: no snapshot is being taken */
	size_t filled, taken;	  /* the bytes in replica->chunk, and how many of them the storage has accepted */
	uint64_t next_us;	  /* when the next chunk may be produced */
	bool finishing;		  /* the storage has all bytes, and is making them durable */
	uint64_t retry_us;
	bool no_space;	 /* the last snapshot failed for lack of space, and that was logged */
	bool has_failed; /* snapshot_read has failed since the last snapshot was written */
	bool wanted;	 /* a snapshot is due, whatever the size of the log */
	uint64_t begun_index;
	uint64_t known_index; /* this process has written or loaded the snapshot of this entry, so it is intact */
};

/* A snapshot that is being received from the leader. */
struct replica_receiving {
	uint64_t index, term, total; /* index 0: none */
	uint64_t from, leader_term;
	uint64_t requested;  /* the snapshot file was requested up to this offset */
	uint64_t retry_us;   /* an offer that arrives after this time shows that the requested chunks were lost */
	bool is_lost;	     /* such an offer has arrived */
	uint64_t stalled_us; /* after this time a newer snapshot may replace the transfer; UINT64_MAX: chunks are arriving */
};

/* The snapshot that the state machine is loading, between its restore_begin and restore_end. */
struct replica_load {
	uint64_t index, term;		  /* index 0: none */
	uint64_t fed_until, fed_checksum; /* the file offset that the machine received during the transfer, and the checksum there */
};

/* The snapshot file that is open for loading. */
struct replica_restoring {
	struct snapshot_reader *reader; /* NULL: none */
	struct storage_snapshot_info info;
	uint64_t time_ms; /* the time of the snapshot's last entry */
	struct snapshot_runs runs;
	struct raft_config config;	   /* config.keys points into the reader */
	struct replica_receiving received; /* the transfer that brought the file; at startup only the index is set */
};

struct replica_installing {
	struct replica_receiving receiving;
	struct replica_load load;
	struct replica_restoring restoring;
	/* The last offer whose snapshot failed to load, `times` times in a row. The same offer is ignored until after_us. */
	struct replica_rejected {
		uint64_t index, from, term, after_us;
		unsigned times;
	} rejected;
	uint64_t receive_after_us; /* the end of a pause after a full disk, a failed load or an installation */
	uint64_t full_until_us;	   /* until then, a snapshot is received only if the disk reports enough free space for it */
	uint64_t unloaded_index;   /* a received snapshot that was not loaded because the log caught up; 0: none */
};

struct replica_inbound {
	struct replica_claim far_term; /* a leader sends a very high term to this member, which has no data */
	uint64_t far_term_logged_us;
	struct replica_claim contradiction; /* a leader of this cluster contradicts the known leader or membership */
};

struct replica_conflict {
	struct replica_claim claim; /* a leader of this cluster contradicts committed entries */
	uint64_t commit;	    /* the claim holds until the commit index exceeds this */
	uint64_t logged_us;
	bool is_saved;
};

struct replica_warnings {
	uint64_t looked_us;
	/* These are the times of the leader's last two endpoint announcements to this member, or 0. */
	uint64_t unheard_us, unheard_before_us;
	uint64_t duplicate, duplicate_logged_us;
	uint64_t config_index, config_since_us;
	bool file_compared;
};

enum replica_slow_cause { REPLICA_SLOW_DISK, REPLICA_SLOW_CPU, REPLICA_SLOW_LINK, REPLICA_SLOW_CAUSES };

struct replica_slowness {
	uint64_t until_us[REPLICA_SLOW_CAUSES]; /* when the episode of each cause ends */
	uint64_t due_us;			/* the deadline that the last iteration set for the next one; 0: unknown */
	uint64_t timeout_us;			/* the minimum election timeout that was in effect in the last iteration */
	uint64_t commit, waits_since_us;	/* since when bulk data after this commit index has waited for a quorum */
};

/* One replica of the state machine. */
struct replicator {
	struct replica_options options;
	struct raft *core;
	struct raft_status status; /* a copy of the core's current status, without `peers` */
	uint64_t core_deadline_us; /* when the core wants its next tick */
	struct storage *storage;
	struct disk *disk; /* `storage` owns and frees the disk */
	struct transport *transport;
	struct replicator_machine machine; /* functions that the program does not provide are NULL */
	void *machine_arg;

	uint64_t incarnation;
	bool has_quarantined;	  /* corrupted files were quarantined, so this member must not bootstrap a cluster */
	uint64_t promises_end_us; /* when the longer lease grants from before this start expire; 0: there are none */

	uint64_t identity; /* the cluster's identity; 0 until a configuration with it is known to be committed */
	bool is_removed;
	uint64_t followed_config_index;	      /* the configuration that the connections match; UINT64_MAX: they need an update */
	uint64_t bootstrap_nonce;	      /* the nonce in the bootstrap member's hellos; a reply that echoes it is fresh */
	struct replica_claim other_cluster;   /* frames arrive from a member of another cluster with this name */
	struct replica_claim other_leader;    /* frames arrive from the leader of such a cluster, which is not this cluster's origin */
	struct replica_claim claiming_leader; /* that leader treats this embedded founder as one of its members */
	bool is_fenced;			      /* another cluster has superseded the data of this member (members/fence.c) */
	bool is_displaced;		      /* this member has started at another address than its log gives it, and may be a clone */
	struct replica_peer peers[REPLICA_PEERS_MAX];

	unsigned level;		 /* the feature level of the configuration in effect */
	unsigned heard_level;	 /* the cluster's feature level, as reported by a member with a newer log */
	uint64_t level_check_us; /* when to check whether the feature level can rise; UINT64_MAX: never */

	uint64_t leader_commit; /* the commit index in the leader's last append; it may be past the local log */
	uint64_t applied;
	uint64_t applied_ms; /* the time of the last applied entry */
	struct replica_lag lag;
	enum replica_log_size {
		REPLICA_LOG_FITS,
		REPLICA_LOG_LONG,  /* a leader rejects proposals until the next snapshot is durable */
		REPLICA_LOG_LIMIT, /* the log is so long that even a follower rejects new entries */
	} log_size;
	uint64_t snapshot_moved_us; /* when a snapshot last made progress, or entries began to wait for one */

	struct steady_clock steady;

	uint64_t now_us, wall_ms; /* the clocks at the beginning of the current call into the replica */
	bool work_left;		  /* the event loop must call the replica again without waiting */
	int failed;		  /* the error that stops the member; 0: none. See replica_process. */

	/* These hold the counters of status and metrics, and late_vote_us. status.c fills in the other fields on demand. */
	struct replicator_status counted;
	struct replicator_metrics measured;

	bool is_in_call;	       /* if this is set on entry, the caller is a callback of the state machine */
	unsigned forks;		       /* replica_n_forks when this replica was made */
	int epoll_fd, timer_fd;	       /* both descriptors are -1 in the simulator */
	uint64_t armed_us;	       /* when the timer fires or has fired; UINT64_MAX: it is not armed */
	uint64_t reminder_us;	       /* the timer fires at this time at the latest, unless it has passed */
	struct member_keys *port_keys; /* NULL: no port uses keys */
	struct replica_keys keys;      /* only members/access_keys.c changes the list */

	/* The state of the group "entries" */
	struct replica_clock clock;
	struct replica_divergence divergence;
	struct replica_every_entry *every_entry; /* NULL unless the members compare their states after every entry */
	struct replica_observer observer;
	struct replica_poll poll;
	struct replica_requests requests;
	struct replica_space space;
	struct replica_steps steps;
	struct replica_submitted submitted;
	struct replica_submitters submitters;
	/* The state of the group "members" */
	struct replica_connections connections;
	struct replica_fence fence;
	bool has_received_enough; /* the program's messages have used up this event loop iteration */
	bool owes_receipts;	  /* some peer has a receipt_due */
	struct replica_membership membership;
	/* The state of the group "snapshots" */
	struct replica_installing installing;
	struct replica_sending sending;
	struct replica_taking taking;
	/* The state of the group "turn" */
	struct replica_conflict conflict;
	struct replica_inbound inbound;
	struct replica_slowness slowness;
	struct replica_warnings warnings;

	/* Buffers. They come last and are not zeroed, so that they take memory only where they are used. */
	struct raft_entry entries[WIRE_ENTRIES_MAX];
	uint32_t sizes[WIRE_ENTRIES_MAX];
	uint8_t chunk_to_send[WIRE_CHUNK_BYTES_MAX];
	uint8_t chunk[REPLICA_SNAPSHOT_CHUNK];
};

/* A fork copies neither the threads of a replica nor its ZeroMQ sockets, so libzmq would block forever in the child. */
extern unsigned replica_n_forks;

/* Returns -ECHILD or -EDEADLK if the program must not call this replica now, and otherwise 0. */
static inline int replica_check_caller(const struct replicator *replica)
{
	return replica->forks != replica_n_forks ? -ECHILD : replica->is_in_call ? -EDEADLK : 0;
}

static inline uint64_t replica_read_clock_us(const struct replicator *replica, clockid_t clock)
{
	const struct replica_options *options = &replica->options;
	return options->read_clock_us != NULL ? options->read_clock_us(replica->machine_arg, clock) : clock_us(clock);
}

/* Begins a call from the embedding program, and reads the clocks that it needs. Returns 0, or the error that the call must return. */
int replica_enter(struct replicator *replica, bool needs_wall_clock) __attribute__((warn_unused_result));
/* Sets the timer so that replicator_fd becomes readable at deadline_us at the latest; 0: at once. */
void replica_arm_timer(struct replicator *replica, uint64_t deadline_us);
/* Requests another event loop iteration at once. */
void replica_wake(struct replicator *replica);

/* Stops the member if `result` is a negative errno. */
static inline void replica_stop_on_error(struct replicator *replica, int result)
{
	if (result < 0)
		replica->failed = result;
}

static inline bool replica_leads(const struct replicator *replica)
{
	return replica->status.role == RAFT_LEADER;
}

static inline uint64_t replica_term(const struct replicator *replica)
{
	return replica->status.hard_state.term;
}

/* The time from `from_us` to `to_us`, or 0 if that is negative. */
static inline uint64_t span_us(uint64_t from_us, uint64_t to_us)
{
	return to_us > from_us ? to_us - from_us : 0;
}

/* Replaces a file in the data directory atomically. This blocks, so it is only for a member that has stopped serving. */
int replica_save_file(struct replicator *replica, const char *name, const uint8_t *bytes, size_t size);
/* A rate limit. Returns true and sets *last_us to now if the interval has passed, or if *last_us is 0. */
bool replica_is_due(const struct replicator *replica, uint64_t *last_us, uint64_t interval_us);
/* Records a frame that makes the claim. Returns true once, when such frames have kept arriving for certain_us. */
bool replica_record_claim(const struct replicator *replica, struct replica_claim *claim, uint64_t from, uint64_t certain_us,
			  uint64_t kept_us);
bool replica_believes(const struct replicator *replica, const struct replica_claim *claim);
/* Records a claim that one sender must repeat for half a second. Returns true if it has. */
bool replica_is_repeated(const struct replicator *replica, struct replica_claim *claim, uint64_t from);

/* The configuration ----------------------------------------------------------------------------------- */

/* The newest configuration in the log, at status.config_index. Returns NULL if there is none. */
const struct raft_config *replica_config(const struct replicator *replica);
const struct raft_config *replica_config_or_file(const struct replicator *replica);
/* The newest configuration that is known to be committed, or NULL. */
const struct raft_config *replica_committed_config(const struct replicator *replica, uint64_t *ret_index);
const struct raft_config_member *replica_find_member(const struct replicator *replica, uint64_t id);
/* True if the data directory is uninitialised: it never belonged to a cluster, and has no term, entries or snapshot. */
bool replica_is_blank(const struct replicator *replica);
bool replica_is_bootstrap_member(const struct replicator *replica);
/* The highest feature level that this member accepts for the cluster. */
unsigned replica_agreed_level(const struct replicator *replica);
/* True if `level` is below RAFT_LEVEL_SERVED. Tests write old data with members that accept only a lower level, for which it is false. */
bool replica_is_too_low(const struct replicator *replica, unsigned level);
/* True while the cluster has old data and must raise its feature level, before which it accepts no command or read. */
static inline bool replica_awaits_level(const struct replicator *replica)
{
	return replica->level < RAFT_LEVEL_SERVED && replica_is_too_low(replica, replica->level);
}
/* True if the peer's hello shows a program older than 1.1, or one that feature_level_max holds below RAFT_LEVEL_SERVED. */
bool replica_is_too_old(const struct replicator *replica, const struct replica_peer *peer);

/* True if this member is fenced. Such a member serves no requests. */
bool replica_is_fenced(const struct replicator *replica);
/* True if this member must reject reads and writes (README.md, "Several clusters with one name"). */
bool replica_is_suspended(const struct replicator *replica);

/* Peers, and frames to them --------------------------------------------------------------------------- */

/* Returns this member's state for the peer `id`, or NULL if there is none. The result is always NULL for this member's own id. */
struct replica_peer *replica_find_peer(const struct replicator *replica, uint64_t id);
/* True if the member is known to support the cluster's feature level. Other members are sent no entries or snapshots. */
bool replica_knows_level(const struct replicator *replica, uint64_t id);
/* Fills in the header. The term stays 0, because only the core knows when a term is durable and may be sent. */
struct wire_message replica_wire_message(const struct replicator *replica, uint8_t type, uint64_t to);
/* True for the types of frames that are small and need no order with entries or snapshot chunks. */
bool replica_is_control_type(uint8_t type);
/* Sends the frame through the connection for its type. */
void replica_send_wire(struct replicator *replica, const struct wire_message *wire);
/* Sends the frame through the control connection. */
void replica_send_control(struct replicator *replica, const struct wire_message *wire);
void replica_send_hello(struct replicator *replica, uint64_t to);
/* Sends a hello through each of the two new connections to a peer. */
void replica_send_first_hello(struct replicator *replica, uint64_t to);
/* Sends a hello, at most once a second. The peer replies with its own. */
void replica_greet(struct replicator *replica, struct replica_peer *peer);

/* The journal. The embedding program writes the lines -------------------------------------------------- */

/* Chooses the advice in a message, because raftctl and most of the manual concern only raftd. */
static inline const char *replica_advice(const struct replicator *replica, const char *for_raftd, const char *for_program)
{
	return replica->options.is_embedded ? for_program : for_raftd;
}

/* The entry and the member that a journal line is about. Each is 0 if there is none. */
struct replica_about {
	uint64_t index, peer;
};
#define ABOUT(index, peer) ((struct replica_about){index, peer})
#define ABOUT_ENTRY(index) ABOUT(index, 0)
#define ABOUT_PEER(peer) ABOUT(0, peer)
#define ABOUT_NOTHING ABOUT(0, 0)

/*
 * `level` is a syslog(3) priority, and `name` is an event of raft.catalog. `lasts` marks a persistent condition, whose lines the embedding
 * program rate-limits.
 */
void replica_log_event(struct replicator *replica, struct replica_about about, bool lasts, int level, const char *name, const char *format,
		       ...) __attribute__((format(printf, 6, 7)));
#define replica_log(replica, ...) replica_log_event(replica, ABOUT_NOTHING, false, __VA_ARGS__)
#define replica_log_about(replica, about, ...) replica_log_event(replica, about, false, __VA_ARGS__)
#define replica_log_lasting(replica, about, ...) replica_log_event(replica, about, true, __VA_ARGS__)

#endif
