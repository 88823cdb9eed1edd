/*
 * The embeddable replicator: a member of a Raft cluster inside your program.
 *
 * Create it with an id and a configuration. Hand it commands with replicator_submit, on any member; every member's
 * state machine, yours included, is handed the committed ones in one and the same order. The state machine is a table
 * of functions, all called on your thread.
 *
 * It fits any event loop: watch one descriptor for reading, and when it is readable call replicator_process. Call it as well
 * after replicator_propose, _read, _transfer, _change and _bootstrap, once for all of them and before you wait again. Without
 * that call, what you asked for may wait for up to an election timeout.
 *
 *     struct replicator *r;
 *     replicator_new(1, "counter.conf", &machine, arg, &r, message);
 *     while (replicator_process(r) == 0) { poll(replicator_fd(r) and yours); submit what you like; }
 *
 * Thread rules: one thread makes all calls for one replicator. The replicator runs three disk threads, ZeroMQ's threads, and one
 * thread for each member that has a host name in its endpoint. A backup runs one more.
 * Functions of the machine may look at the replicator (replicator_get_* and the like), and call replicator_send, replicator_backup and
 * replicator_fail. Other calls that ask it for something return -EDEADLK there.
 * After fork() or daemon(), the child cannot use what replicator_new made before: call it after them.
 *
 * What a newer libreplicator.so.0 may change: the structs replicator_machine, _config, _status and _metrics can grow at their ends, so
 * the library is told how large the program knows them to be; results and functions may be added. Nothing else changes
 * under this name: tests/e2e/test_library.py runs programs of every release.
 */
#ifndef RAFT_KV_REPLICATOR_H
#define RAFT_KV_REPLICATOR_H

#include "../../common/base/entry.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif
/* What is declared here is all that the shared library shows. */
#pragma GCC visibility push(default)

#define REPLICATOR_MESSAGE_MAX 8192u
#define REPLICATOR_ENDPOINT_MAX 200u /* characters */

/* Documented outcomes. Negative values are errno numbers and fatal unless a function says otherwise. */
enum replicator_result {
	REPLICATOR_OK = 0,
	REPLICATOR_E_NOT_LEADER = 1,  /* definite: nothing was appended; replicator_status names the leader */
	REPLICATOR_E_BUSY = 2,	      /* definite: a queue is full or a hand-over is under way; try again */
	REPLICATOR_E_NOT_READY = 3,   /* definite: this leader has committed nothing in its term yet; try again */
	REPLICATOR_E_DISK_FULL = 4,   /* definite: no room for the log */
	REPLICATOR_E_UNKNOWN = 5,     /* this member cannot know whether the command takes effect */
	REPLICATOR_E_LOST = 6,	      /* a read whose leader lost its leadership; try again */
	REPLICATOR_E_TARGET = 7,      /* the target of a hand-over is no other voter, or that of a message no other member */
	REPLICATOR_E_CONFIG = 8,      /* the configuration is wrong */
	REPLICATOR_E_DAMAGED = 9,     /* the data directory is damaged */
	REPLICATOR_E_CLUSTER = 10,    /* the data directory belongs to another cluster or member */
	REPLICATOR_E_PENDING = 11,    /* membership: another change is not committed yet; try again */
	REPLICATOR_E_MEMBERSHIP = 12, /* membership: impossible change (unknown or known member, an endpoint of another one, the last voter …) */
	REPLICATOR_E_STALE = 13,      /* membership: it has changed since the one that the change was meant for */
	REPLICATOR_E_REMOVED = 14,    /* this member was removed from the cluster: stop, and do not start again */
	REPLICATOR_E_DIVERGED = 15,   /* this member's state differs from the others': stop, keep the directory */
	REPLICATOR_E_LEVEL = 16,      /* the data directory, or the cluster, needs a newer program than this one */
	REPLICATOR_E_TIMEOUT = 17,    /* definite: no leader has served the submitted request in time */
	REPLICATOR_E_APPLIED = 18,    /* the submitted command has taken effect: it came here within a snapshot */
};
const char *replicator_result_name(int result);

/* Something worth a line in the journal, as things stood when it happened. It may grow at its end. */
struct replicator_event {
	int level;	  /* syslog number */
	const char *name; /* a short machine-readable word */
	const char *text;
	uint64_t term;
	unsigned role;	 /* as in struct replicator_status */
	uint64_t leader; /* 0: none known */
	uint64_t index;	 /* of the entry or snapshot that it is about; 0: none */
	uint64_t peer;	 /* the member that it is about; 0: none */
	bool lasts;	 /* a condition: the event comes again and again while it lasts */
};

struct replicator_command {
	const uint8_t *data; /* copied */
	uint32_t size;	     /* at most RAFT_ENTRY_SIZE_MAX */
};
#define REPLICATOR_COMMANDS_MAX 16384u /* of one call of replicator_propose or replicator_submit */
#define REPLICATOR_SUBMIT_SIZE_MAX (RAFT_ENTRY_SIZE_MAX - RAFT_ENTRY_TAG_SIZE) /* of a command for replicator_submit */
#define REPLICATOR_AHEAD_MAX 16u
#define REPLICATOR_SNAPSHOT_FAILED SIZE_MAX

struct replicator_member;

/* The state machine. arg is the pointer given to replicator_new. Those up to log must not be NULL. */
struct replicator_machine {
	size_t size; /* sizeof(struct replicator_machine) where the program was compiled */
	/* A command is committed: apply it. Indexes increase; other members see the same. ticket: the one under which this
	 * member was given it; 0 if another member was, or dropped was called for it. data lives until the return.
	 * After a restart the commands since the newest snapshot are applied again, with ticket 0. If the command cannot be applied on this
	 * member, call replicator_fail. */
	void (*apply)(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket);
	/* REPLICATOR_E_UNKNOWN: the command may take effect, once, without its ticket. Only of submitted commands,
	 * REPLICATOR_E_TIMEOUT: it never takes effect; REPLICATOR_E_APPLIED: it has, and the state that was just restored
	 * contains it. */
	void (*dropped)(void *arg, uint64_t ticket, int why);
	/* The read with this ticket may be answered from the state now: it is linearizable (dissertation, section 6.4). */
	void (*readable)(void *arg, uint64_t ticket);
	/* The read cannot be answered: REPLICATOR_E_LOST, or REPLICATOR_E_TIMEOUT if it was submitted. */
	void (*unreadable)(void *arg, uint64_t ticket, int why);
	/* The event and its texts live until the return. */
	void (*log)(void *arg, const struct replicator_event *event);

	/*
	 * Snapshots. A machine that has none leaves all six of these NULL; then its log grows for ever, and a member that fell
	 * behind its beginning cannot catch up. All members' machines must write and read the same bytes.
	 */
	/* The state as of the last applied entry, in constant time and unchanged by what is applied later; NULL: no memory
	 * (it is tried again). */
	void *(*snapshot_take)(void *arg);
	/* The next bytes of the snapshot into buf, up to capacity (at least 64 KiB). Returns the count, 0 at the end, or
	 * REPLICATOR_SNAPSHOT_FAILED: the snapshot is discarded, and another one is taken a second later. */
	size_t (*snapshot_read)(void *arg, void *snapshot, uint8_t *buf, size_t capacity);
	void (*snapshot_free)(void *arg, void *snapshot);
	/* Loading: restore_begin with the entry that the snapshot is said to be of, then restore_feed with the bytes in any
	 * pieces, then restore_end with success = true, upon which the machine's state is the snapshot's; false: forget it,
	 * the state is as before. Between begin and end nothing is applied, but stale reads may be asked. 0, or a negative
	 * errno, with which the state is as before, too. -ENOMEM: there is no memory now. -EPROTONOSUPPORT: a newer program
	 * wrote this, and the member stops. Any other: these bytes are no state as of that entry. Then the snapshot counts no
	 * more, nothing rests on it, and the member goes on, or starts, with what else it has. So refuse whatever apply would
	 * not bear: the bytes may be another member's, and nothing in them is to be trusted. */
	int (*restore_begin)(void *arg, uint64_t index);
	int (*restore_feed)(void *arg, const uint8_t *buf, size_t len);
	int (*restore_end)(void *arg, bool success);
	/* A hash of the whole state, equal on members that applied the same entries; NULL: divergence is not detected. */
	uint64_t (*state_hash)(void *arg);

	/* While replicator_new reads the data directory, again and again: so many bytes were read, of at most so many. May be
	 * NULL. */
	void (*starting)(void *arg, uint64_t read_bytes, uint64_t bytes_max);
	/* After each entry that was applied, also one that has no command of the program: true: that is enough for this call of
	 * replicator_process, and the next call goes on. For commands that take long: heartbeats wait until the call returns.
	 * NULL: never. */
	bool (*turn_over)(void *arg);
	/* Some commands that are applied next, unless turn_over says otherwise, at most REPLICATOR_AHEAD_MAX. For a machine that can fetch from
	 * memory what several of them need at once. It must not change anything. NULL: never called. */
	void (*ahead)(void *arg, const struct replicator_command *commands, uint32_t n);
	/* Another member leads, or the leader has other endpoints. leader: NULL if none is known; it lives until the return. Its
	 * endpoints are "" while this member's log does not name it yet. A new leader's state may still be incomplete. May be NULL. */
	void (*leader_changed)(void *arg, const struct replicator_member *leader);
	/* true: this member leads, and its state has every command that was acknowledged before its election. false: that leadership has
	 * ended, which is not reported if the member stops. The calls alternate, beginning with true. May be NULL. */
	void (*leading)(void *arg, bool is_leading);
	/* Member `from` has sent this message with replicator_send. data lives until the return. Only some members get a message, so it must
	 * not change the replicated state. NULL: messages are discarded. */
	void (*received)(void *arg, uint64_t from, const uint8_t *data, uint32_t size);
};

/* Who belongs to the cluster. The log decides; the configuration file only says whom to expect at the very first start. */
enum replicator_member_role {
	REPLICATOR_VOTER = 1,
	REPLICATOR_LEARNER = 2, /* receives everything, never votes; stays one until it is promoted */
	REPLICATOR_JOINING = 3, /* a learner that the leader promotes by itself once it has caught up */
};
struct replicator_member {
	uint64_t id;
	unsigned role;	      /* enum replicator_member_role */
	uint64_t incarnation; /* of its data directory; 0: not heard yet */
	char peer[REPLICATOR_ENDPOINT_MAX + 1];
	char client[REPLICATOR_ENDPOINT_MAX + 1];
};
struct replicator_membership {
	uint64_t index; /* of the entry that made it so; 0: no cluster yet */
	bool committed;
	unsigned n_members; /* ascending by id */
	struct replicator_member members[RAFT_MEMBERS_MAX];
};

enum replicator_change_type {
	REPLICATOR_ADD = 1,	/* id, peer, client, stay_learner; joins as a learner */
	REPLICATOR_REMOVE = 2,	/* id */
	REPLICATOR_PROMOTE = 3, /* id: a learner that is to become a voter when it has caught up */
	REPLICATOR_MOVE = 4,	/* id, peer, client: the member has other endpoints from now on */
};
struct replicator_change {
	enum replicator_change_type type;
	uint64_t id;
	bool stay_learner;
	const char *peer;
	const char *client;
	/* Only if the membership is still the one of this index; 0: whatever it is. It is to be one that was seen committed: before
	 * that, another one may still come to stand at the same index. */
	uint64_t if_index;
};

struct replicator_peer_status {
	uint64_t id;
	bool voter;
	bool connected;
	uint64_t match; /* on the leader */
	uint64_t dropped_frames;
	uint64_t silent_us; /* since it was last heard; UINT64_MAX: never */
};

struct replicator_status {
	uint64_t id;
	uint64_t cluster;
	uint64_t incarnation;
	unsigned role;	 /* 0 follower, 1 pre-candidate, 2 candidate, 3 leader, 4 learner */
	uint64_t leader; /* 0: none known */
	uint64_t term;
	uint64_t first_index; /* of the log */
	uint64_t last_index;
	uint64_t durable_index;
	uint64_t commit;
	uint64_t applied;
	uint64_t elections;  /* started by this member since its start */
	uint64_t proposals;  /* entries appended as leader since start */
	uint64_t bad_frames; /* received and refused since start */
	uint64_t flushes, flushed_entries, flushed_bytes, sync_us_total, sync_us_max;
	uint64_t disk_bytes, log_cache_bytes;
	uint64_t snapshot_index;		 /* of the newest durable one; 0: none */
	uint64_t snapshot_bytes;		 /* of its file */
	uint64_t snapshots;			 /* taken since start */
	uint64_t installed;			 /* received from a leader and installed since start */
	bool snapshotting;			 /* one is being written */
	uint64_t transfer_bytes, transfer_total; /* of the snapshot being received; 0 0: none */
	bool blank;				 /* no cluster yet: waits to be founded or to hear from a leader */
	bool voter;				 /* this member is one */
	unsigned n_voters;			 /* of the membership in force */
	unsigned n_peers;
	struct replicator_peer_status peers[RAFT_MEMBERS_MAX];
	unsigned level;		 /* feature level of the cluster: what all of its members know */
	unsigned level_max;	 /* the newest that this program knows */
	bool lease;		 /* it is configured to answer reads by lease while it leads */
	uint64_t lease_us;	 /* leader: how long its lease lasts at least; 0: it has none, and reads need a round */
	uint64_t promise_us;	 /* for how long it helps nobody to become leader, whatever happens; 0: it may */
	uint64_t late_vote_us;	 /* no leader: a vote took so long, and came too late; 0: none did */
	uint64_t round_trip_us;	 /* leader: to the farthest member and back; 0: not known */
	uint64_t leased_reads;	 /* confirmed by a lease since start */
	uint64_t other_founding; /* a member that belongs to another founding of this cluster; 0: none is known */
	bool yields; /* this member is fenced, or gives way to the leader of another cluster: it takes no proposals and reads */
	uint64_t missing;   /* while there is no cluster: a configured member that was not heard; 0: none */
	uint64_t duplicate; /* another member as which two processes run; 0: none */
	bool former; /* this member is fenced: its cluster was recovered without it, or it has bootstrapped beside its real cluster */
	unsigned level_held; /* this member holds the cluster at that feature level (feature_level_max); 0: it does not */
	uint64_t identity; /* random number that tells the cluster from others with its name; 0 until the cluster has one */
	uint64_t time_ms;	   /* the cluster's time, as of the last call; 0: this member does not know it */
	uint64_t time_steps;	   /* how often this member has started or stepped it as leader */
	bool time_provisional;	   /* it goes on from the log's time, because too few members have shown their clocks */
	bool majority_heard;	   /* the leader has lately heard the wall clocks of a majority */
	/* This leader has not compared the time with those clocks since its election, or since its own clock was set forward. So a timer
	 * that is set now might end early. That risk remains while majority_ahead_ms is above 2, until the program removes the lag with
	 * replicator_step_time(). */
	bool time_may_lag;
	int64_t majority_ahead_ms; /* they are ahead of the cluster's time by so much; 0 if they were not heard */
	int64_t clock_ahead_ms;	   /* the wall clock of this host is ahead of the cluster's time by so much */
	bool displaced; /* it listens at another address than its log gives it. It may be a clone, and avoids the log's addresses */
};

/* Which timeouts raft.conf needs when a message and its answer take so long: a sentence. */
#define REPLICATOR_ADVICE_MAX 200u
void replicator_advise_timeouts(uint64_t round_trip_us, char ret_text[REPLICATOR_ADVICE_MAX]);

/* What is counted beyond the status, for monitoring: put together only when asked for. Counters run since the start. */
#define REPLICATOR_SYNC_BUCKETS 20u
struct replicator_peer_metrics {
	uint64_t id;
	uint64_t silence_us; /* since this member last heard it; UINT64_MAX: never */
	uint64_t inflight_bytes; /* leader: of entries sent and not acknowledged; at most window_bytes_max, or one entry */
	bool needs_snapshot;	/* leader: what it lacks is not in the log any more */
	uint64_t sent_frames, sent_bytes;
	uint64_t dropped_full;	      /* frames: too many wait for this peer, or no memory */
	uint64_t dropped_unconnected; /* frames */
};
/* What a leader sees of another member. */
enum replicator_follower_state {
	REPLICATOR_FOLLOWER_CURRENT,
	REPLICATOR_FOLLOWER_BEHIND,   /* The follower replies, but its replication has lagged or stalled for five seconds. */
	REPLICATOR_FOLLOWER_SNAPSHOT, /* it answers, and needs entries that the log no longer has */
	REPLICATOR_FOLLOWER_SILENT,   /* no answer for a second and an election timeout */
};
struct replicator_follower {
	unsigned state;	     /* enum replicator_follower_state */
	uint64_t lag_us;     /* how long it has lacked a committed entry */
	uint64_t silence_us; /* since its last answer; without one, since the leader's election */
};
struct replicator_metrics {
	unsigned n_voters;
	uint64_t beat;		 /* beats of this member as leader */
	uint64_t leader_changes; /* leaders seen, this member included */
	bool transferring;
	bool disk_full; /* no room for the next segment of the log: large writes are refused, soon all */
	uint64_t received_frames, received_bytes;	   /* from other members, refused ones included */
	uint64_t stale_frames;				   /* of directories that are no member any more */
	uint64_t uncommitted_bytes, uncommitted_bytes_max; /* leader: entries; full means REPLICATOR_E_BUSY */
	uint64_t window_bytes_max;
	uint64_t write_queue_bytes; /* entries not durable here yet; bounded like uncommitted ones */
	uint64_t log_cache_bytes_max;
	uint64_t log_segments;
	uint64_t log_bytes_since_snapshot; /* written; a snapshot is due above … */
	uint64_t snapshot_due_bytes;	   /* … this */
	uint64_t reads_waiting;		   /* for a round of heartbeats, or for what is committed to be applied */
	uint64_t write_age_us;		   /* of the oldest write that the disk has not answered */
	uint64_t sync_buckets[REPLICATOR_SYNC_BUCKETS]; /* bucket k: syncs of less than 2^(k + 4) us; the last: the rest */
	unsigned n_peers;
	struct replicator_peer_metrics peers[RAFT_MEMBERS_MAX]; /* in the order of the status */
	bool snapshot_no_room; /* the last snapshot found no room on the disk: the log grows until there is some */
	struct replicator_follower followers[RAFT_MEMBERS_MAX]; /* followers[k] describes peers[k]; all zero unless this member leads */
	uint64_t submitted_bytes, submitted_bytes_max; /* of commands without an answer; full means REPLICATOR_E_BUSY */
	uint64_t submitted_reads, submitted_reads_max; /* reads without an answer; full means REPLICATOR_E_BUSY */
	bool data_deleted; /* a file of the data directory was deleted: nothing is written any more, and the state is only in memory */
	uint64_t election_timeout_us;	     /* the shortest one in effect: election_timeout_min_ms, or a multiple after slowness */
	bool slow_disk, slow_cpu, slow_link; /* what was slower than the election timeout within the last 30 s */
	bool other_cluster_key; /* connections to the peer port keep expecting another cluster key; they are not authenticated */
	uint64_t conflict_index;	     /* the commit index while REPLICATOR_CHECK_LOG fails; otherwise 0 */
};

/* A leader's beat: see replicator_get_beats. */
struct replicator_beat {
	uint64_t number; /* increases by 1; begins anew when the member is started */
	uint64_t term;
	uint64_t age_us;    /* since it began */
	bool quorum;	    /* enough voters have answered, this member counted in … */
	uint64_t quorum_us; /* … so long after it began */
	unsigned n_answers; /* in the order of their arrival; this member itself is not among them */
	struct {
		uint64_t id;
		uint64_t after_us; /* since the beat began */
	} answers[RAFT_MEMBERS_MAX];
};

struct replicator;

/* Reads the configuration, opens and recovers member id's data directory (which must exist), binds its peer endpoint.
 * message: REPLICATOR_MESSAGE_MAX bytes; on failure says what is wrong and what to do (lines separated by newlines).
 * Returns 0; REPLICATOR_E_CONFIG, _E_DAMAGED, _E_CLUSTER, _E_LEVEL, _E_DISK_FULL; or negative errno (-EINVAL: the
 * machine lacks a function or its size). The table is copied; its functions and arg must outlive the replicator. */
int replicator_new(uint64_t id, const char *config_path, const struct replicator_machine *machine, void *arg,
		   struct replicator **ret_replicator, char *message) __attribute__((warn_unused_result));

/* A configuration without a file. All texts are copied. */
struct replicator_address {
	uint64_t id;
	const char *peer;   /* where the other members reach it: tcp://host:port or ipc:///path */
	const char *client; /* where the program's clients reach it, only for leader_changed and the membership; may be NULL */
};
struct replicator_keys {
	const char *cluster_private; /* the same on all members */
	const char *member_private;  /* of this member */
	const char *authorized;	     /* public keys, as in authorized_keys: lines "cluster KEY" and "member ID KEY" */
};
struct replicator_config {
	size_t size;	       /* sizeof(struct replicator_config) where the program was compiled */
	const char *cluster;   /* its name */
	uint64_t id;	       /* of this member */
	const char *directory; /* of this member's data; it must exist */
	const struct replicator_address *members; /* this member among them */
	unsigned n_members;
	const struct replicator_keys *keys; /* NULL: none; then all members must be on this host, or … */
	bool open_to_network;		    /* … everybody who reaches the endpoints may act as a member */
	const char *settings;		    /* lines like "bootstrap = no", see replicator(3); may be NULL */
};
/* As replicator_new. */
int replicator_open(const struct replicator_config *config, const struct replicator_machine *machine, void *arg,
		    struct replicator **ret_replicator, char *message) __attribute__((warn_unused_result));

/* A new pair of keys, as text. 0, or -ENOTSUP: libzmq was built without encryption. */
#define REPLICATOR_KEY_SIZE 45u
int replicator_make_key(char ret_private[REPLICATOR_KEY_SIZE], char ret_public[REPLICATOR_KEY_SIZE])
	__attribute__((warn_unused_result));
/* As replicator_reload_keys, for a member that replicator_open gave keys. For any other member -EINVAL. */
int replicator_set_keys(struct replicator *replicator, const struct replicator_keys *keys, char *message)
	__attribute__((warn_unused_result));

/* Stops: closes sockets, waits for writes under way. Proposals and reads that wait are forgotten without a call. NULL is
 * fine. Returns NULL; called from a function of the machine, it does nothing and returns its argument. */
struct replicator *replicator_free(struct replicator *replicator);

/* Readable (watch it by level, not by edge): call replicator_process. */
int replicator_fd(const struct replicator *replicator);

/* Does all that is due and returns without blocking. 0, or the member must stop now: a negative errno, the disk failed (a
 * failed sync is never retried); REPLICATOR_E_REMOVED, it was removed from the cluster; _E_DIVERGED, _E_LEVEL. -ECHILD: the
 * process has forked since replicator_new. -ECANCELED: the program has called replicator_fail. */
int replicator_process(struct replicator *replicator) __attribute__((warn_unused_result));

/* Stops the member, because its state can no longer be trusted. Called from apply, it leaves that command unapplied. Nothing more is
 * applied or written to a snapshot, and the data directory stays intact, so the next start applies the command again. */
void replicator_fail(struct replicator *replicator);

/* On any member: has n commands replicated. The library passes them on to the leader, and again to the next leader. Each takes effect at
 * most once, in the order of their submission on this member. The k-th has ticket first_ticket + k; tickets are the caller's, never 0.
 * Returns 0: every one ends in apply or dropped, in this order. Otherwise none was taken: _E_BUSY, _E_DISK_FULL, -ENOMEM; -EINVAL: a
 * command is too large, there are too many, or a ticket is 0. With the data of a release before 1.1, it waits for feature
 * level 10 as for a leader. */
int replicator_submit(struct replicator *replicator, const struct replicator_command *commands, uint32_t n,
		      uint64_t first_ticket) __attribute__((warn_unused_result));

/* On any member: asks for a linearizable read of this member's state. Returns 0: it ends in readable or unreadable. _E_BUSY, -ENOMEM. */
int replicator_submit_read(struct replicator *replicator, uint64_t ticket) __attribute__((warn_unused_result));

/* How long submitted commands and reads wait for their outcome, those that wait already included. At first 5000; 0: for ever. */
void replicator_set_submit_timeout(struct replicator *replicator, uint32_t timeout_ms);

/* Sends a message to another member, or to all others, outside the log. The data are copied. A message arrives at most once, and may be
 * lost. Returns 0: it was sent; with REPLICATOR_TO_ALL, to those members for which the result would not be _E_BUSY. Otherwise nothing was
 * sent. _E_BUSY: the member is not connected, or more than 16 KiB would be in flight to it; _E_TARGET: it is no other member; _E_NOT_READY:
 * this member belongs to no cluster yet; _E_LEVEL: the cluster is below feature level 11; -EINVAL: the message is too large. */
#define REPLICATOR_TO_ALL 0u
#define REPLICATOR_SEND_SIZE_MAX 16384u
int replicator_send(struct replicator *replicator, uint64_t to, const uint8_t *data, uint32_t size) __attribute__((warn_unused_result));

/* For tests of a program: from now on this member compares its state after every entry with the members that do so, too. A member that
 * finds a difference names the entry and stops with _E_DIVERGED. 0, -ENOMEM, or -EOPNOTSUPP: the machine has no state_hash. */
int replicator_compare_every_entry(struct replicator *replicator) __attribute__((warn_unused_result));

/* On the leader only: proposes n commands in this order, all or none. The k-th has ticket first_ticket + k; tickets are the caller's,
 * never 0. Returns 0: every one ends in apply or dropped. Otherwise _E_NOT_LEADER, _E_NOT_READY, _E_BUSY, _E_DISK_FULL: nothing
 * was appended; -EINVAL: a command is too large, there are too many, or a ticket is 0; -ENOMEM. */
int replicator_propose(struct replicator *replicator, const struct replicator_command *commands, uint32_t n,
		       uint64_t first_ticket) __attribute__((warn_unused_result));

/* The cluster's time in milliseconds since 1970: what a command that is proposed now gets as its time. It agrees between members up to
 * a message's delay, whatever their wall clocks show. */
uint64_t replicator_time_ms(struct replicator *replicator);

/* Steps the cluster's time, forward or back, and proposes the first command with the new time: the machine can move its deadlines there. The
 * library itself never sets the time back. To correct the time, step by majority_ahead_ms of the status. Results as
 * replicator_propose; -EINVAL also: the new time is not between 1970 and the year 10000. */
int replicator_step_time(struct replicator *replicator, int64_t step_ms, const struct replicator_command *command,
			 uint64_t ticket) __attribute__((warn_unused_result));

/* On the leader only: asks for a linearizable read, which ends in readable or unreadable. Returns 0, _E_NOT_LEADER, _E_NOT_READY or -ENOMEM. */
int replicator_read(struct replicator *replicator, uint64_t ticket) __attribute__((warn_unused_result));

/* Hands leadership to target (0: the best follower). 0: begun; the status shows the outcome. _E_NOT_LEADER, _E_TARGET, _E_BUSY. */
int replicator_transfer(struct replicator *replicator, uint64_t target) __attribute__((warn_unused_result));

/* Changes the membership by one member (dissertation, section 4.1). 0 and *ret_index: the change is appended at this index; it is done
 * when replicator_get_membership shows that index or a later one as committed, and undone if it shows neither it nor a later
 * one. _E_NOT_LEADER, _E_NOT_READY, _E_PENDING, _E_MEMBERSHIP, _E_STALE, _E_DISK_FULL; -EINVAL: no such type, an
 * endpoint is malformed, or the id is too large. client may be "". */
int replicator_change(struct replicator *replicator, const struct replicator_change *change, uint64_t *ret_index)
	__attribute__((warn_unused_result));
void replicator_get_membership(const struct replicator *replicator, struct replicator_membership *ret_membership);

/* Founds the cluster although not every configured member was heard: this member becomes its first voter, the others join when
 * they come. Only for a member with a blank directory, and only once and on one member of a cluster: two foundings are
 * two clusters. 0; _E_MEMBERSHIP: this member belongs to a cluster already, or a cluster has contacted it. */
int replicator_bootstrap(struct replicator *replicator) __attribute__((warn_unused_result));

/* Reads again who the members are, for a cluster that is not founded yet: corrected endpoints of the others take effect. This member's
 * own stay until it is started again. 0; _E_CONFIG; _E_MEMBERSHIP: there is a cluster, and replicator_change changes it. */
int replicator_reload_members(struct replicator *replicator, const char *config_path)
	__attribute__((warn_unused_result));

/* Reads authorized_keys, beside the configuration file, and this member's private keys again. From then on no message that comes with a
 * removed key is taken. 0, also without keys; else the keys of before stay in force, and message (REPLICATOR_MESSAGE_MAX bytes) has the
 * mistakes, one a line. */
int replicator_reload_keys(struct replicator *replicator, char *message) __attribute__((warn_unused_result));

/* From now on, instead of snapshot_log_size and snapshot_log_percent of the configuration. */
void replicator_set_snapshot_limits(struct replicator *replicator, uint64_t log_bytes, uint32_t log_percent);

/* From now on, instead of feature_level_max of the configuration; 0: nothing holds the cluster back any more. A level below 10
 * counts as 10. */
void replicator_set_feature_level_max(struct replicator *replicator, unsigned level);

/* How many clients the program counts: those that reach this member, and those that ask it for the leader again and again because they cannot
 * reach it. Repeat it at least once a second while there are any of the second kind. A leader that more clients miss than reach hands over to
 * the member that they ask. A program whose clients all reach every member need not call this. */
void replicator_set_clients(struct replicator *replicator, unsigned n_reaching, unsigned n_lost);

/* Takes a snapshot now, whatever the size of the log. 0: begun, or one is being taken; _E_DISK_FULL; -EOPNOTSUPP: the machine
 * has no functions for it. */
int replicator_snapshot(struct replicator *replicator) __attribute__((warn_unused_result));

/*
 * Backup, restore and recovery. replicator-recovery(7) has the procedures. They work with and without snapshots.
 */
/* Begins to write all commands that this member knows to be committed to the file `path`, which gets the mode 0600. Call it from readable,
 * and the backup has every command that was acknowledged before that read. Returns 0, _E_BUSY if a backup is under way, -EINVAL or -ENOMEM.
 *
 * After 0, replicator_process later calls `done` like a function of the machine. If its result is 0, the file is complete and durable.
 * Otherwise an earlier file at `path` is unchanged, and `message` says why. replicator_free abandons a backup without that call. */
int replicator_backup(struct replicator *replicator, const char *path, void (*done)(void *arg, int result, const char *message))
	__attribute__((warn_unused_result));

/* The next four functions block, and need all members to be stopped. Each makes this member the only member of a new cluster, in which the
 * commands keep their indexes and times. Start the member afterwards, and add the others with replicator_change. If a call is interrupted,
 * repeat it. `message` (REPLICATOR_MESSAGE_MAX bytes) says what was done, or what is wrong.
 *
 * They return 0; _E_BUSY if another member runs; -EWOULDBLOCK if this one does; _E_CONFIG, _E_DAMAGED, _E_CLUSTER, _E_LEVEL, _E_DISK_FULL;
 * or another negative errno. */

/* Fills the member's directory from a file of replicator_backup. Returns -EEXIST if the directory has data. */
int replicator_restore(const struct replicator_config *config, const char *backup_path, char *message) __attribute__((warn_unused_result));
/* Continues from the member's own data, after a quorum is lost for good. The old files are kept in a subdirectory. Returns -ENODATA if the
 * directory has no data. */
int replicator_recover(const struct replicator_config *config, char *message) __attribute__((warn_unused_result));
/* These variants read a configuration file, as replicator_new does. */
int replicator_restore_member(uint64_t id, const char *config_path, const char *backup_path, char *message)
	__attribute__((warn_unused_result));
int replicator_recover_member(uint64_t id, const char *config_path, char *message) __attribute__((warn_unused_result));

/* size: sizeof *ret_status where the program was compiled; more than the library knows of is zeroed. */
void replicator_get_status(const struct replicator *replicator, struct replicator_status *ret_status, size_t size);
/* The beats of this member as leader, for people that watch: those with a number larger than `after`, oldest first, at most
 * max, as far as they are kept (64). A beat begins with the first message that is sent to another member a heartbeat's
 * time or more after the one before began; so an idle leader's beats are its rounds of heartbeats. A member's first message
 * of acknowledgement counts for the beat under way when it arrives. Returns their number. */
unsigned replicator_get_beats(const struct replicator *replicator, uint64_t after, struct replicator_beat *ret_beats,
			      unsigned max);
void replicator_get_metrics(const struct replicator *replicator, struct replicator_metrics *ret_metrics, size_t size);

/* Reads entries of the log from first_index on. Data stay valid until the next call. 0 and *ret_n (0 beyond the end), or a
 * negative errno. */
int replicator_read_log(struct replicator *replicator, uint64_t first_index, struct raft_entry *ret_entries,
			uint32_t max_entries, uint64_t bytes_max, uint32_t *ret_n) __attribute__((warn_unused_result));

/* Age in microseconds of the oldest disk write under way: a watchdog must not be fed when it is too old. */
uint64_t replicator_oldest_write_age_us(const struct replicator *replicator);

/* Health checks of a member: bits. Later versions may add some. */
enum replicator_check {
	REPLICATOR_CHECK_DISK = 1, /* fails: a write has waited for the disk for five seconds; a restart may help */
	REPLICATOR_CHECK_RECOVERED = 2, /* fails: a snapshot is being loaded, the state is incomplete */
	REPLICATOR_CHECK_MEMBER = 4,	/* fails: the member belongs to no cluster yet */
	REPLICATOR_CHECK_LEADER = 8,	/* fails: it knows no leader */
	REPLICATOR_CHECK_APPLIED = 16, /* fails: it replays its log, or its state lags far behind what the leader has committed */
	REPLICATOR_CHECK_FOUNDING = 32, /* fails: it yields, or knows only the leader of another cluster with the same name */
	REPLICATOR_CHECK_ROOM = 64,	/* fails: its disk is full, and it takes no new entries */
	REPLICATOR_CHECK_HEARD = 128,	/* fails: its leader gets no answers from it */
	REPLICATOR_CHECK_LOG = 256,	/* fails: its leader lacks entries that it has committed; keep its data */
	REPLICATOR_CHECK_LEVEL = 512,	/* fails: its data are from a release before 1.1, and the feature level has not risen to 10 yet */
};
/* The checks that fail; 0: the member is ready. */
uint64_t replicator_failed_checks(const struct replicator *replicator);

#pragma GCC visibility pop
#ifdef __cplusplus
}
#endif

#endif
