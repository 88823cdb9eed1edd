/* The group "entries": proposing, writing, applying and answering log entries. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_ENTRIES_ENTRIES_H
#define RAFT_KV_DAEMON_REPLICATOR_ENTRIES_ENTRIES_H

#include "daemon/base/pending.h"
#include "daemon/replicator/common.h"

/* step.c ---------------------------------------------------------------------------------------------- */

/* Schedules snapshots to replace log entries that were applied and later found damaged. Both fields are 0 if no entry is damaged. */
struct replica_damage {
	/* The index of a damaged log entry. A snapshot that includes this entry is due at once, because followers may need the entry. */
	uint64_t at;
	/* The last log index at the time when a damaged entry was found. Entries up to this index may be damaged too, so a snapshot is
	 * due once they are applied. */
	uint64_t until;
};

struct replica_writes {
	uint64_t durable_seq;	/* the newest write that the core knows to be durable */
	/* True if the Raft core has not yet been told that a write is durable, because the disk lacks room for the write that the core
	 * would make in response. */
	bool is_held;
	bool is_stall_reported; /* the Raft core has been told that the disk does not answer */
};

struct replica_trace {
	uint64_t n_elections;
	uint64_t n_leader_changes;
	unsigned own_role; /* this member's role (enum replicator_member_role), as last reported */
	bool leaderless_logged;
};

/* Updates the feature level and the cluster identity from the core's configurations. */
void replica_follow_configs(struct replica *replica);
/* Passes one event to the core and carries out the result. `entries` are the event's new entries, or NULL. ret_index may be NULL, and
 * gets the first appended index. Returns the core's result or a negative errno. A disk error also sets replica->failed. */
int replica_step(struct replica *replica, const struct raft_event *event, const struct raft_entry *entries,
		 uint64_t *ret_index) __attribute__((warn_unused_result));
/* Passes an event without entries to the consensus core, and carries out the result. A refusal by the core is ignored. Returns 0 or a
 * negative errno. */
int replica_tell_core(struct replica *replica, const struct raft_event *event) __attribute__((warn_unused_result));
/* Handles an error of storage_read for the log entry at `index`. If the entry is damaged, either a snapshot will replace it, or
 * replica->failed is set. Otherwise the caller retries the read. */
void replica_on_unreadable(struct replica *replica, uint64_t index, int error);
int replica_note_durable(struct replica *replica) __attribute__((warn_unused_result));
/* True if a write has become durable since the core was last told. */
bool replica_has_durable_news(const struct replica *replica);
int replica_watch_disk(struct replica *replica) __attribute__((warn_unused_result));
/* Converts a frame of one of the five types that carry Raft messages. */
struct raft_message replica_message_of(const struct wire_message *wire);

/* requests.c ------------------------------------------------------------------------------------------ */

/* Consecutive entries proposed together: index first_index + k has ticket first_ticket + k. */
struct pending_run {
	uint64_t first_index;
	uint64_t n;
	uint64_t term;
	uint64_t first_ticket;
};

struct pending_read {
	uint64_t read_id;
	uint64_t read_index; /* UINT64_MAX while leadership is not confirmed */
	uint64_t ticket;
	bool failed;	/* leadership was lost first */
	bool leased;	/* a lease has confirmed the read, not a round */
	bool submitted; /* a member has submitted the read, so it has no ticket */
};

struct replica_requests {
	struct pending_queue runs;  /* struct pending_run */
	struct pending_queue reads; /* struct pending_read, with consecutive read ids */
	uint64_t next_read_id;
	uint64_t n_proposed;
	uint64_t n_leased_reads;
	uint64_t n_applied_in_turn; /* entries applied in the current or last call of replica_process */
	uint64_t apply_retry_us;    /* If reading a log entry fails for lack of memory, the member resumes applying entries at this time. */
	/* the leader that was last passed to the state machine's leader_changed callback; id 0: none */
	struct replicator_member told_leader;
};

void replica_requests_start(struct replica *replica);
void replica_requests_fini(struct replica *replica);
/* Returns 0 if this member leads and accepts commands, and otherwise the error for the client. */
int replica_admit(const struct replica *replica) __attribute__((warn_unused_result));
/* Appends commands after replica_admit has succeeded. The caller sets their term and time, and puts their sizes in replica->sizes.
 * Results are as for replicator_propose. */
int replica_append_commands(struct replica *replica, const struct raft_entry *entries, uint32_t n)
	__attribute__((warn_unused_result));
/* Asks the core to confirm leadership for a submitted read. Results are as for replicator_read. */
int replica_confirm_submitted_read(struct replica *replica) __attribute__((warn_unused_result));
/* After a loss of leadership, reports all pending proposals as dropped with an unknown outcome. */
void replica_drop_proposals(struct replica *replica);
/* Notes which reads the core has confirmed or given up. */
void replica_mark_reads(struct replica *replica, const struct raft_update *update);
/* Answers the reads that are confirmed and whose entries are applied. */
void replica_release_reads(struct replica *replica);
int replica_apply(struct replica *replica) __attribute__((warn_unused_result));
/* Calls the machine's leader_changed if the leader or its endpoints have changed. */
void replica_tell_leader_news(struct replica *replica);

/* submit.c -------------------------------------------------------------------------------------------- */

#define REPLICA_SUBMITTED_READS_MAX 65536u

/* The commands and reads that were submitted on this member. The fields n_exposed, n_sent, n_asked and n_confirmed count requests from
 * the front of their queue. */
struct replica_submitted {
	uint64_t run;
	uint64_t timeout_us; /* 0: none */
	uint64_t term;	     /* the term of the last applied entry; requests go only to that term's leader */
	/* The number of times that the leader has refused this member's commands. The leader sends this count in each refusal. */
	uint64_t refusals;

	struct pending_queue commands;
	uint64_t first_command; /* the sequence number of the oldest queued command */
	uint64_t bytes;		/* the total size of the queued commands */
	/* the number of queued commands that may be in the leader's log, because they were sent in this term and not refused */
	size_t n_exposed;
	size_t n_sent;		/* the number of commands sent since the last retry began, including refused ones */
	uint64_t sent_bytes;
	uint64_t commands_retry_us;
	unsigned n_retries; /* retries since a command was last applied */

	struct pending_queue reads;
	uint64_t first_read; /* the sequence number of the oldest queued read */
	size_t n_asked;
	size_t n_confirmed;
	uint64_t reads_retry_us;

	/* The newest applied command of each run (one lifetime of a member's process). Installing a snapshot replaces this table. */
	struct snapshot_runs applied_runs;
};

/* The number of runs that the leader tracks. A run is one lifetime of a member's process. The limit exceeds the number of members by
 * one, so that only runs that have ended are evicted. */
#define REPLICA_RUNS_MAX (RAFT_MEMBERS_MAX + 1u)

/* The leader's state for one run (one lifetime of a member's process) that submits commands. */
struct replica_run {
	uint64_t run, member;
	/* The leader does not append a command from the submitting process if the command's sequence number is below `next`. */
	uint64_t next;
	uint64_t last_index; /* the log index of the submitting process's newest command; 0: this struct is unused */
	uint64_t told_index; /* The submitting member needs no notice of commits up to this log index. */
};

struct replica_submitters {
	uint64_t term; /* the Raft term in which the arrays `runs` and `refusals` were filled */
	struct replica_run runs[REPLICA_RUNS_MAX];
	/* How often the leader has refused each member's commands in this term. The index is the member id modulo REPLICA_RUNS_MAX. */
	uint64_t refusals[REPLICA_RUNS_MAX];
	/* A queue of struct asker, which names the member that submitted a read. The queue has the same order as the submitted reads in
	 * replica_requests.reads. */
	struct pending_queue askers;
	bool some_wait;		     /* a member that submitted a command or a read is waiting to learn a new commit index */
	uint32_t n_readers;
	/* The ids of members whose reads were confirmed, but who may not know yet that the read index is committed. */
	uint64_t readers[RAFT_MEMBERS_MAX];
};

static inline bool replica_has_submitted(const struct replica *replica)
{
	return (replica->submitted->commands.count | replica->submitted->reads.count) != 0;
}

void replica_submitted_start(struct replica *replica);
void replica_submitted_fini(struct replica *replica);
/* Sends submitted requests to the leader. Call this in each turn before applying entries. */
int replica_pass_on_submitted(struct replica *replica) __attribute__((warn_unused_result));
/* Records that a submitted command is about to be applied. Returns the command's ticket, or 0 if no request on this member waits for the
 * command. */
uint64_t replica_take_submitted_ticket(struct replica *replica, uint64_t index, const struct raft_entry *entry);
/* Answers the submitted commands that a newly installed snapshot contains. applied_before is the applied index from before the snapshot. */
void replica_answer_installed(struct replica *replica, uint64_t applied_before);
void replica_on_submit_refusal(struct replica *replica, const struct wire_message *wire);
/* Answers submitted reads, and fails requests that timed out. Call this in each turn after applying entries. */
void replica_answer_submitted(struct replica *replica);
void replica_on_read_reply(struct replica *replica, const struct wire_message *wire);
uint64_t replica_submitted_deadline_us(const struct replica *replica);
/* True if the entries of a WIRE_SUBMIT are commands of one run, with consecutive numbers. */
bool replica_is_submission(const struct wire_message *wire);
/* Handles a WIRE_SUBMIT, whose entries are in replica->entries, or a WIRE_READ_REQUEST. This member may be the sender. Returns 0 if the
 * request was accepted now or earlier. Otherwise nothing was appended. */
int replica_serve_submission(struct replica *replica, const struct wire_message *wire);
/* Replies to the oldest submitted read, after the core has confirmed or failed it. */
void replica_reply_to_read(struct replica *replica, const struct pending_read *read);
/* Sends the commit index to waiting members at once, instead of with the next heartbeat. */
int replica_tell_submitters(struct replica *replica) __attribute__((warn_unused_result));

/* hand_over.c ----------------------------------------------------------------------------------------- */

/* Client counts that the embedding program reports through replica_set_clients. */
struct replica_reach {
	unsigned n_served; /* clients that use this leader */
	unsigned n_lost;   /* the number of clients that cannot reach the leader, and keep asking this follower who leads */
	uint64_t counted_us;
	/* At this time the leader checks again whether it should hand over because most clients cannot connect to it. */
	uint64_t next_check_us;
};

struct replica_room {
	/* The Raft core's ticks are delayed until this time, because the disk has no room for the writes that a tick may cause. */
	uint64_t tick_held_us;
	bool full;	       /* the last journal line about disk space said that the disk is full */
	bool refused_entries;  /* A write of log entries was refused for lack of disk space. Smaller entries may still fit. */
	uint64_t tried;	       /* the last voter to which leadership was offered */
	uint64_t again_us;     /* The leader does not offer its leadership to another voter before this time. */

	/* True from when a proposal is refused because of the disk's backlog until the disk makes progress. */
	bool refused;
	uint64_t refused_us;
	uint64_t written_bytes; /* the total bytes written to the log when the Raft core refused a proposal as "busy" */
};

uint64_t replica_lost_clients(const struct replica *replica);
int replica_tend_reach(struct replica *replica) __attribute__((warn_unused_result));
/* Returns false if the disk may lack room for the write that this event causes. */
bool replica_has_room(struct replica *replica, const struct raft_event *event);
uint64_t replica_tick_deadline_us(const struct replica *replica);
int replica_tick(struct replica *replica) __attribute__((warn_unused_result));
/* Hands over leadership if the disk is full or stuck. log_waits_in_vain is true if the Raft log has reached its size limit and the
 * snapshot that would shorten it has stalled. */
int replica_tend_room(struct replica *replica, bool log_waits_in_vain) __attribute__((warn_unused_result));
/* Records that the core refused a proposal as "busy", and starts watching the disk for progress. */
void replica_note_refusal(struct replica *replica);

/* compare.c ------------------------------------------------------------------------------------------- */

/* The number of state hashes that a member keeps. They cover several heartbeat intervals under the heaviest load. */
#define REPLICA_CHECKPOINTS 64u
struct replica_divergence {
	/* The most recent state hashes. The index is the checkpoint's number modulo REPLICA_CHECKPOINTS. */
	struct replica_checkpoint ring[REPLICA_CHECKPOINTS];
	uint64_t newest;

	/* The leader has asked for the state hash at this log index, but this member has not applied that entry yet. */
	uint64_t wanted; /* 0: none */
	uint64_t wanted_by, wanted_term;

	/* True while the leader is comparing the members' state hashes. The asked* fields describe the current or last comparison. */
	bool open;
	uint64_t asked, asked_hash, asked_us, asked_term;
	uint64_t again_us;
	uint64_t reported; /* the last entry for which differing state hashes were logged */
};

/* Records the state hash if the applied index is a checkpoint. Call this after each applied entry. */
void replica_note_checkpoint(struct replica *replica);
/* replica_on_checkpoint and replica_tend_divergence set replica->failed if this member's state differs from the other members' state. */
void replica_on_checkpoint(struct replica *replica, const struct wire_message *wire);
void replica_tend_divergence(struct replica *replica);
/* Records the state hash. Call this after each applied entry, but only if replica->every_entry is set. */
void replica_note_hash(struct replica *replica);
/* Sends the recorded state hashes to the other members. Call this at the end of each turn of the event loop, but only if
 * replica->every_entry is set. */
void replica_send_hashes(struct replica *replica);
/* Sets replica->failed if the received hashes differ from this member's hashes. */
void replica_on_hashes(struct replica *replica, const struct wire_message *wire);

/* clock.c --------------------------------------------------------------------------------------------- */

#define REPLICA_TIME_MAX_MS 253402300800000u /* the year 10000 */

enum replica_time_state {
	/* The member does not know the cluster's time, and uses the last log entry's time instead. A leader in this state refuses
	 * commands. */
	REPLICA_TIME_UNKNOWN,
	/* The cluster's time runs on from the last log entry's time, until a majority of the members have reported their clocks. */
	REPLICA_TIME_PROVISIONAL,
	REPLICA_TIME_KNOWN,
};

struct replica_clock {
	uint64_t last_ms;   /* the time of the newest log entry */
	bool shared;	    /* The members share one clock, because the feature level is at least RAFT_LEVEL_CLOCK. */
	uint64_t set_index; /* index of the entry that enabled the shared clock, kept to detect its truncation; 0: none */

	enum replica_time_state state;
	struct replica_running_time time;
	int64_t slew_ms; /* the correction to the cluster's time that the leader still has to apply gradually */
	uint64_t n_steps;

	bool has_led;	     /* this member has led since it last heard another leader's time */
	uint64_t tell_index; /* The leader sends the cluster's time in its appends only after the entry at this index is committed. */
	uint64_t heard_term; /* the term of the newest append from which this member took the cluster's time; 0: none */
	uint64_t heard_round, heard_ms;
};

struct replica_poll {
	uint64_t term;	      /* the term in which this leader polls the members' clocks; 0: this member is not polling */
	uint64_t began_us;    /* when the leader began to poll the members' clocks in the current term */
	uint64_t asked_us;    /* when the leader last asked the members for their clocks; 0: never */
	uint64_t due_us;      /* when the leader next asks the members for their clocks */
	/* Since this time the leader has had clock readings from a majority of the members. 0: it has too few readings. */
	uint64_t majority_us;
	bool has_news;	      /* a member has reported its clock since the leader last evaluated the members' clocks */

	/* The time that the leader found by polling the members' clocks. A follower copies this time from the leader's last clock
	 * question. majority.at_us is 0 if too few members reported their clocks. */
	struct replica_running_time majority;
	bool is_provisional;
};

static inline uint64_t replica_running_ms(const struct replica *replica, struct replica_running_time time)
{
	return time.ms + (replica->now_us - time.at_us) / 1000u;
}

/* Updates the cluster's clock for log entries that were just appended, or that were read from disk at startup. */
void replica_clock_entries(struct replica *replica, uint64_t first_index, const struct raft_entry *entries, uint32_t n);
/* Updates the cluster's clock before the log entries from index `from` on are replaced. */
void replica_clock_truncate(struct replica *replica, uint64_t from);
/* Resets the clock to the time and feature level of a loaded snapshot. */
void replica_clock_restore(struct replica *replica, uint64_t time_ms, unsigned level);
/* Takes the leader's time from an append that the core has accepted. */
void replica_clock_hear(struct replica *replica, const struct wire_message *append);
/* The cluster's time now, as far as this member knows it. */
uint64_t replica_clock_now_ms(const struct replica *replica);
/* True while a leader does not know the time, and so cannot accept commands. */
bool replica_clock_is_waiting(const struct replica *replica);
/* Returns the cluster's time for the leader to send in an append with this commit index. Returns 0 if the append must carry no time. */
uint64_t replica_clock_tell(const struct replica *replica, uint64_t commit);
/* Returns the timestamp that the leader gives to a no-op or configuration entry at `index`. The function reads only the type and the
 * data of `entry`. */
uint64_t replica_clock_stamp(struct replica *replica, uint64_t index, const struct raft_entry *entry);
/* Moves the leader's clock after it has appended an entry that steps the time by step_ms. */
void replica_clock_step(struct replica *replica, int64_t step_ms);
void replica_tend_poll(struct replica *replica);
uint64_t replica_poll_deadline_us(const struct replica *replica);
void replica_on_clock_question(struct replica *replica, const struct wire_message *wire);
void replica_on_clock_answer(struct replica *replica, const struct wire_message *wire);
/* The wall clocks of a majority of the members span a range of times. Sets *ret_time_ms to the time in that range that is nearest to the
 * cluster's time. Returns false if too few members have reported their clocks recently. */
bool replica_poll_majority_ms(const struct replica *replica, uint64_t *ret_time_ms);
/* Returns true if this member may now write a configuration with feature level `level`. A level that starts the cluster's clock must
 * wait until a majority of the members have reported their wall clocks. After a false result the members are being polled, and the
 * caller should retry. */
bool replica_poll_allows_level(struct replica *replica, unsigned level);

#endif
