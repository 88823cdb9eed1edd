/* The group "entries": proposing, writing, applying and answering log entries. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_ENTRIES_ENTRIES_H
#define RAFT_KV_DAEMON_REPLICATOR_ENTRIES_ENTRIES_H

#include "daemon/base/pending.h"
#include "daemon/replicator/common.h"

/* step.c ---------------------------------------------------------------------------------------------- */

struct replica_steps {
	uint64_t durable_seq;	/* the newest write that the core knows to be durable */
	bool is_durable_held;	/* a newer one is kept from the core, because its reaction would find no room */
	bool is_stall_reported; /* the core has been told that the disk does not answer */
	uint64_t damaged_at;	/* an applied entry that cannot be read; 0: none */
	uint64_t damaged_until; /* the last entry of the log when the damage was found; 0: none */
	uint64_t n_elections, n_leader_changes;
	unsigned own_role; /* enum replicator_member_role, as last logged */
	bool leaderless_logged;
};

/* Updates the feature level and the cluster identity from the core's configurations. */
void replica_follow_configs(struct replica *replica);
/* Passes one event to the core and carries out the result. `entries` are the event's new entries, or NULL. Returns the core's
 * result or a negative errno. A disk error also stops the member. */
int replica_step(struct replica *replica, const struct raft_event *event, const struct raft_entry *entries)
	__attribute__((warn_unused_result));
/* A step without entries, for which no caller waits. A refusal is ignored, and an error stops the member. */
void replica_tell_core(struct replica *replica, const struct raft_event *event);
/* Handles an error of storage_read. Unless this stops the member, the caller retries later. */
void replica_on_unreadable(struct replica *replica, uint64_t index, int error);
void replica_note_durable(struct replica *replica);
void replica_watch_disk(struct replica *replica);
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
	uint64_t ticket;     /* of a submitted read: its number in the asker's run */
	uint64_t asker, run; /* of a submitted read; otherwise 0 */
	bool failed;	     /* leadership was lost first */
	bool leased;	     /* a lease has confirmed the read, not a round */
};

struct replica_requests {
	struct pending_queue runs;  /* struct pending_run */
	struct pending_queue reads; /* struct pending_read, with consecutive read ids */
	uint64_t last_read_id;
	uint64_t n_proposed, n_leased_reads;
	uint64_t n_applied_in_turn;
	uint64_t apply_retry_us;	      /* when applying resumes after an entry could not be read */
	struct replicator_member told_leader; /* as last passed to leader_changed; id 0: none */
};

/* A step that a caller asks for, with an enum replicator_result. The core is not asked if the disk has no room for the step. */
int replica_request(struct replica *replica, const struct raft_event *event, const struct raft_entry *entries)
	__attribute__((warn_unused_result));
/* Returns 0 if this member leads and accepts commands, and otherwise the error for the client. */
int replica_admit(const struct replica *replica) __attribute__((warn_unused_result));
/* Appends commands after replica_admit. The caller sets their term and time, and puts their sizes in replica->sizes. */
int replica_append_commands(struct replica *replica, const struct raft_entry *entries, uint32_t n)
	__attribute__((warn_unused_result));
/* Asks the core to confirm leadership for a read, of which the caller sets ticket, asker and run. */
int replica_start_read(struct replica *replica, struct pending_read read) __attribute__((warn_unused_result));
void replica_drop_proposals(struct replica *replica);
void replica_mark_reads(struct replica *replica, const struct raft_update *update);
void replica_release_reads(struct replica *replica);
void replica_apply(struct replica *replica);
void replica_tell_leader_news(struct replica *replica);

/* submit.c -------------------------------------------------------------------------------------------- */

#define REPLICA_SUBMITTED_READS_MAX 65536u
#define REPLICA_RUNS_MAX                                                                                               \
	(RAFT_MEMBERS_MAX + 1u) /* one more than members, so that only runs that have ended are evicted */

/* The commands and reads that were submitted on this member. The n_ fields count from the front of their queue. */
struct replica_submitted {
	uint64_t run;
	uint64_t timeout_us; /* 0: none */
	uint64_t term;	     /* the term of the last applied entry; requests go only to that term's leader */
	uint64_t refusals;   /* the count in that leader's newest refusal */

	struct pending_queue commands;
	uint64_t first_command; /* the number of the oldest queued command */
	uint64_t bytes;
	size_t n_exposed; /* commands that may be in the leader's log, because they were sent in this term and not refused */
	size_t n_sent;	  /* commands sent since the last retry began, including refused ones */
	uint64_t sent_bytes;
	uint64_t commands_retry_us;
	unsigned n_retries; /* since a command was last applied */

	struct pending_queue reads;
	uint64_t first_read; /* the number of the oldest queued read */
	size_t n_asked, n_confirmed;
	uint64_t reads_retry_us;

	struct snapshot_runs applied_runs; /* the newest applied command of each run; a snapshot replaces this table */
};

/* The leader's state for the members that submit. */
struct replica_submitters {
	uint64_t term; /* in which `runs` and `refusals` were filled */
	struct replica_run {
		uint64_t run, member;
		uint64_t next;	     /* commands with a lower number are not appended */
		uint64_t last_index; /* of the run's newest command; 0: this slot is free */
		uint64_t told_index; /* the member needs no notice of commits up to this index */
	} runs[REPLICA_RUNS_MAX];
	uint64_t refusals[REPLICA_RUNS_MAX]; /* a count for each member id modulo REPLICA_RUNS_MAX */
	uint32_t n_reads;		     /* submitted reads in replica_requests.reads */
	bool some_wait;			     /* a member waits to learn a new commit index */
	uint32_t n_readers;
	uint64_t readers[RAFT_MEMBERS_MAX]; /* members that may not know yet that their read index is committed */
};

void replica_submitted_start(struct replica *replica);
void replica_submitted_fini(struct replica *replica);
void replica_pass_on_submitted(struct replica *replica);
/* Records that a submitted command is about to be applied. Returns its ticket, or 0 if nobody here waits for it. */
uint64_t replica_take_submitted_ticket(struct replica *replica, uint64_t index, const struct raft_entry *entry);
/* Answers the submitted commands that a newly installed snapshot contains. */
void replica_answer_installed(struct replica *replica, uint64_t applied_before);
void replica_answer_submitted(struct replica *replica);
uint64_t replica_submitted_deadline_us(const struct replica *replica);
/* True if the entries of a WIRE_SUBMIT are commands of one run, with consecutive numbers. */
bool replica_is_submission(const struct wire_message *wire);
void replica_on_submission(struct replica *replica, const struct replica_frame *frame);
void replica_on_submit_refusal(struct replica *replica, const struct replica_frame *frame);
void replica_on_read_reply(struct replica *replica, const struct replica_frame *frame);
void replica_reply_to_read(struct replica *replica, const struct pending_read *read);
void replica_tell_submitters(struct replica *replica);

/* hand_over.c ----------------------------------------------------------------------------------------- */

struct replica_room {
	uint64_t tick_held_us; /* the core's ticks wait until then, because the disk has no room for their writes */
	bool full;	       /* as last logged */
	bool refused_entries;  /* entries found no room; smaller ones may still fit */
	uint64_t tried;	       /* the last voter to which leadership was offered */
	uint64_t again_us;     /* no other voter is tried before this time */

	bool refused; /* a proposal was answered "busy", and the disk has written nothing since */
	uint64_t refused_us;
	uint64_t written_bytes; /* the disk's total at that time */

	unsigned n_served, n_lost; /* as passed to replica_set_clients */
	uint64_t counted_us, next_check_us;
};

uint64_t replica_lost_clients(const struct replica *replica);
void replica_tend_reach(struct replica *replica);
/* Returns false if the disk may lack room for the write that this event causes. */
bool replica_has_room(struct replica *replica, const struct raft_event *event);
uint64_t replica_tick_deadline_us(const struct replica *replica);
void replica_tick(struct replica *replica);
void replica_tend_room(struct replica *replica);
/* Records that the core refused a proposal as "busy", and starts watching the disk for progress. */
void replica_note_refusal(struct replica *replica);

/* compare.c ------------------------------------------------------------------------------------------- */

#define REPLICA_CHECKPOINTS 64u /* enough for several heartbeat intervals under the heaviest load */

struct replica_divergence {
	struct replica_checkpoint ring[REPLICA_CHECKPOINTS];
	uint64_t newest;
	uint64_t wanted, wanted_by, wanted_term; /* the leader's question about an entry that is not applied yet; 0: none */

	bool open; /* this leader is comparing; the asked fields describe the current or last comparison */
	uint64_t asked, asked_hash, asked_us, asked_term;
	uint64_t again_us;
	uint64_t reported; /* the last entry for which differing hashes were logged */
};

/* Records the state's hash if it is to be compared. Call this after each applied entry. */
void replica_note_checkpoint(struct replica *replica);
void replica_on_checkpoint(struct replica *replica, const struct replica_frame *frame);
void replica_tend_divergence(struct replica *replica);
void replica_send_hashes(struct replica *replica);
void replica_on_hashes(struct replica *replica, const struct replica_frame *frame);

/* clock.c --------------------------------------------------------------------------------------------- */

#define REPLICA_TIME_MAX_MS 253402300800000u /* the year 10000 */

enum replica_time_state {
	REPLICA_TIME_UNKNOWN,	  /* the time stands at that of the last entry, and a leader refuses commands */
	REPLICA_TIME_PROVISIONAL, /* it runs on from the last entry, until a majority has reported its clocks */
	REPLICA_TIME_KNOWN,
};

struct replica_clock {
	uint64_t last_ms;   /* the time of the newest log entry */
	bool shared;	    /* the members share one clock, because the feature level is at least RAFT_LEVEL_CLOCK */
	uint64_t set_index; /* the entry that enabled the shared clock, kept to detect its truncation; 0: none */

	enum replica_time_state state;
	struct replica_running_time time;
	int64_t slew_ms; /* the correction that the leader still has to apply gradually */
	uint64_t n_steps;

	bool has_led;				    /* this member has led since it last heard another leader's time */
	uint64_t tell_index;			    /* appends carry the time only after this entry is committed */
	uint64_t heard_term, heard_round, heard_ms; /* the newest append that gave the time; term 0: none */
};

/* The leader's poll of the members' wall clocks. */
struct replica_poll {
	uint64_t term; /* 0: this member is not polling */
	uint64_t began_us, asked_us, due_us;
	uint64_t majority_us; /* since when a majority's readings are there; 0: there are too few */
	bool has_news;	      /* an answer has come since the clocks were last counted */

	struct replica_running_time majority; /* the result, which followers copy from the question; at_us 0: none */
	bool is_provisional;
};

/* These three follow the log: entries that were appended or read at the start, a truncation, and a loaded snapshot. */
void replica_clock_entries(struct replica *replica, uint64_t first_index, const struct raft_entry *entries, uint32_t n);
void replica_clock_truncate(struct replica *replica, uint64_t from);
void replica_clock_restore(struct replica *replica, uint64_t time_ms, unsigned level);
/* Takes the leader's time from an append that the core has accepted. */
void replica_clock_hear(struct replica *replica, const struct wire_message *append);
/* The cluster's time now, as far as this member knows it. */
uint64_t replica_clock_now_ms(const struct replica *replica);
/* True while a leader does not know the time, and so cannot accept commands. */
bool replica_clock_is_waiting(const struct replica *replica);
/* The time for an append with this commit index; 0: it must carry none. */
uint64_t replica_clock_tell(const struct replica *replica, uint64_t commit);
/* The time for the leader's no-op or configuration entry at `index`. */
uint64_t replica_clock_stamp(struct replica *replica, uint64_t index, const struct raft_entry *entry);
/* Moves the leader's clock after it has appended an entry that steps the time. */
void replica_clock_step(struct replica *replica, int64_t step_ms);
void replica_tend_poll(struct replica *replica);
void replica_on_clock_question(struct replica *replica, const struct replica_frame *frame);
void replica_on_clock_answer(struct replica *replica, const struct replica_frame *frame);
/* The time in the majority's range that is nearest to the cluster's time; 0: too few clocks were heard recently. */
uint64_t replica_poll_majority_ms(const struct replica *replica);
/* False while a level that starts the cluster's clock waits for a majority's wall clocks. They are being polled then. */
bool replica_poll_allows_level(struct replica *replica, unsigned level);

#endif
