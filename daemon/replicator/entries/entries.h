/* The way of an entry: propose, carry out, apply, answer. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_ENTRIES_ENTRIES_H
#define RAFT_KV_DAEMON_REPLICATOR_ENTRIES_ENTRIES_H

#include "daemon/replicator/common.h"

/* step.c ---------------------------------------------------------------------------------------------- */

/* Entries that are applied need no log once a snapshot holds them. Both are 0 without damage. */
struct replica_damage {
	uint64_t at;	/* a snapshot of this entry or a later one is due at once: other members may need it */
	uint64_t until; /* a second snapshot is due when this entry is applied */
};

struct replica_writes {
	uint64_t durable_seq;	/* the newest write that the core knows to be durable */
	bool is_held;		/* a newer write is durable, but there is no room for the core's reaction */
	bool is_stall_reported; /* the core knows that the disk does not answer */
};

struct replica_trace {
	uint64_t n_elections;
	uint64_t n_leader_changes;
	unsigned own_role; /* enum replicator_member_role, as last reported */
	bool leaderless_logged;
};

/* Takes the feature level and the identity from the core's configurations. */
void replica_follow_configs(struct replica *replica);
/* entries: those that the event appends, NULL if there are none. ret_index: of the first appended entry; may be NULL. Returns the core's
 * result, or a negative errno. An errno of the disk is also kept in replica->failed. */
int replica_step(struct replica *replica, const struct raft_event *event, const struct raft_entry *entries,
		 uint64_t *ret_index) __attribute__((warn_unused_result));
/* A step without entries whose refusal does not matter. 0 or a negative errno. */
int replica_tell_core(struct replica *replica, const struct raft_event *event) __attribute__((warn_unused_result));
/* storage_read failed for this entry. Either the log heals itself, or replica->failed says that the member must stop. */
void replica_on_unreadable(struct replica *replica, uint64_t index, int error);
int replica_note_durable(struct replica *replica) __attribute__((warn_unused_result));
/* A write has become durable since the core was last told. */
bool replica_has_durable_news(const struct replica *replica);
int replica_watch_disk(struct replica *replica) __attribute__((warn_unused_result));
/* For the five types of frames that carry a message of the core. */
void replica_message_from_wire(const struct wire_message *wire, struct raft_message *ret);

/* requests.c ------------------------------------------------------------------------------------------ */

struct replica_requests {
	struct pending_queue runs;  /* struct pending_run */
	struct pending_queue reads; /* struct pending_read, with consecutive read ids */
	uint64_t next_read_id;
	uint64_t n_proposed;
	uint64_t n_leased_reads;
	uint64_t n_applied_in_turn; /* entries, in the current or last call of replica_process */
	uint64_t
		apply_retry_us; /* nothing is applied before then, because there was no memory to read the next entry */
	struct replicator_member told_leader; /* id 0: the owner knows of no leader */
};

void replica_requests_start(struct replica *replica);
void replica_requests_fini(struct replica *replica);
/* 0: this member leads and takes commands now. Otherwise the result that refuses them. */
int replica_admit(const struct replica *replica) __attribute__((warn_unused_result));
/* After replica_admit: appends commands that have their term and time, and their sizes in replica->sizes.
 * Results as replicator_propose. */
int replica_append_commands(struct replica *replica, const struct raft_entry *entries, uint32_t n)
	__attribute__((warn_unused_result));
/* Has the core confirm the leadership for a read that a member has submitted. Results as replicator_read. */
int replica_confirm_submitted_read(struct replica *replica) __attribute__((warn_unused_result));
/* After a loss of leadership: tells the owner of its proposals that their outcome is unknown. */
void replica_drop_proposals(struct replica *replica);
/* Notes which reads the core has confirmed or given up. */
void replica_mark_reads(struct replica *replica, const struct raft_update *update);
/* Answers the reads that are confirmed and whose entries are applied. */
void replica_release_reads(struct replica *replica);
int replica_apply(struct replica *replica) __attribute__((warn_unused_result));
/* At the end of a turn, if the machine has leader_changed. */
void replica_tell_leader_news(struct replica *replica);

/* submit.c -------------------------------------------------------------------------------------------- */

#define REPLICA_SUBMITTED_READS_MAX 65536u

/* The counts n_* are of elements at the front of their queue. */
struct replica_submitted {
	uint64_t run;
	uint64_t timeout_us; /* 0: none */
	uint64_t term;	     /* of the last applied entry: requests go to the leader of this term only */
	uint64_t refusals;   /* as that leader has counted them in its newest refusal */

	struct pending_queue commands;
	uint64_t first_command; /* the number of the oldest command */
	uint64_t bytes;		/* of all commands in the queue */
	size_t n_exposed;	/* commands that were sent in this term and not refused, and so may be in the log */
	size_t n_sent;		/* commands sent since the last retry began; more than n_exposed after a refusal */
	uint64_t sent_bytes;
	uint64_t commands_retry_us;
	unsigned n_retries; /* since a command was applied */

	struct pending_queue reads;
	uint64_t first_read; /* the number of the oldest read */
	size_t n_asked;
	size_t n_confirmed;
	uint64_t reads_retry_us;

	struct snapshot_runs applied_runs; /* of all members; a snapshot replaces them */
};

/* One more than there can be members: the run that makes room for a new one has ended. */
#define REPLICA_RUNS_MAX (RAFT_MEMBERS_MAX + 1u)

/* One start of one member, whose commands this leader has appended. */
struct replica_run {
	uint64_t run, member;
	uint64_t next;	     /* commands with lower numbers are not appended any more */
	uint64_t last_index; /* of its newest command; 0: the slot is free */
	uint64_t told_index; /* the member need not be told of commits up to here */
};

struct replica_submitters {
	uint64_t term; /* of the runs and the refusals */
	struct replica_run runs[REPLICA_RUNS_MAX];
	uint64_t refusals[REPLICA_RUNS_MAX]; /* by member id, modulo their number: never forgotten within a term */
	struct pending_queue askers; /* one for each submitted read in replica_requests.reads, in the same order */
	bool some_wait;		     /* a member waits to hear of a commit */
	uint32_t n_readers;
	uint64_t readers[RAFT_MEMBERS_MAX]; /* members that may lack the commit index of their read */
};

static inline bool replica_has_submitted(const struct replica *replica)
{
	return (replica->submitted->commands.count | replica->submitted->reads.count) != 0;
}

void replica_submitted_start(struct replica *replica);
void replica_submitted_fini(struct replica *replica);
/* In each turn before entries are applied: sends what the leader may lack. */
int replica_pass_on_submitted(struct replica *replica) __attribute__((warn_unused_result));
/* Notes a submitted entry that is about to be applied, and returns its ticket; 0: nobody waits for it here. */
uint64_t replica_take_submitted_ticket(struct replica *replica, uint64_t index, const struct raft_entry *entry);
/* A snapshot has replaced the state as of entry applied_before: answers the commands that are in it. */
void replica_answer_installed(struct replica *replica, uint64_t applied_before);
void replica_on_submit_refusal(struct replica *replica, const struct wire_message *wire);
/* In each turn after entries are applied: answers reads, and requests whose time is over. */
void replica_answer_submitted(struct replica *replica);
void replica_on_read_reply(struct replica *replica, const struct wire_message *wire);
uint64_t replica_submitted_deadline_us(const struct replica *replica);
/* The entries of a WIRE_SUBMIT are commands of one run, with consecutive numbers. */
bool replica_is_submission(const struct wire_message *wire);
/* Takes a WIRE_SUBMIT, whose entries are in replica->entries, or a WIRE_READ_REQUEST. This member may be the sender.
 * 0: the request is taken, now or earlier. Otherwise nothing was appended. */
int replica_serve_submission(struct replica *replica, const struct wire_message *wire);
/* The oldest submitted read is confirmed, or has failed. */
void replica_reply_to_read(struct replica *replica, const struct pending_read *read);
/* Sends the commit index to members that wait for it. Otherwise they would learn it from the next heartbeat. */
int replica_tell_submitters(struct replica *replica) __attribute__((warn_unused_result));

/* hand_over.c ----------------------------------------------------------------------------------------- */

/* The clients that the owner counts. */
struct replica_reach {
	unsigned n_served; /* clients that use this leader */
	unsigned n_lost;   /* clients that ask this follower for the leader and cannot reach the leader */
	uint64_t counted_us;
	uint64_t look_us; /* when the leader compares itself with the others again */
};

struct replica_room {
	uint64_t tick_held_us; /* no tick comes before then, because its write would have no room */
	bool full;	       /* as last reported */
	bool refused_entries;  /* entries were refused since the disk is full; smaller ones may still fit */
	uint64_t tried;	       /* the voter that leadership was offered to last */
	uint64_t again_us;     /* no further voter is tried before then */

	/* A proposal was refused because too much waits for the disk, and the disk has written nothing since. */
	bool refused;
	uint64_t refused_us;
	uint64_t written_bytes; /* to the log, at the time of the refusal */
};

uint64_t replica_lost_clients(const struct replica *replica);
int replica_tend_reach(struct replica *replica) __attribute__((warn_unused_result));
/* False: the step may have to write more than there is room for. */
bool replica_has_room(struct replica *replica, const struct raft_event *event);
uint64_t replica_tick_deadline_us(const struct replica *replica);
int replica_tick(struct replica *replica) __attribute__((warn_unused_result));
/* log_waits_in_vain: new entries wait for a snapshot that makes no progress. */
int replica_tend_room(struct replica *replica, bool log_waits_in_vain) __attribute__((warn_unused_result));
/* The core refused a proposal because too much waits. If it waits for this member's disk, the disk should make progress soon. */
void replica_note_refusal(struct replica *replica);

/* compare.c ------------------------------------------------------------------------------------------- */

#define REPLICA_CHECKPOINTS 64u /* hashes kept: enough for some heartbeats under the heaviest load */
struct replica_divergence {
	struct replica_checkpoint ring[REPLICA_CHECKPOINTS]; /* by number */
	uint64_t newest;

	/* The leader's question about an entry that is not applied yet. */
	uint64_t wanted; /* 0: none */
	uint64_t wanted_by, wanted_term;

	/* On the leader: the current round, or the last one. */
	bool open;
	uint64_t asked, asked_hash, asked_us, asked_term;
	uint64_t again_us;
	uint64_t reported; /* the entry whose differences were reported */
};

void replica_note_checkpoint(struct replica *replica); /* after each entry that was applied */
/* replica->failed may say that this member must stop. The same holds for replica_tend_divergence. */
void replica_on_checkpoint(struct replica *replica, const struct wire_message *wire);
void replica_tend_divergence(struct replica *replica);
/* These two are called only if replica->every_entry is set. */
void replica_note_hash(struct replica *replica);   /* after each entry that was applied */
void replica_send_hashes(struct replica *replica); /* at the end of a turn */
/* replica->failed may say afterwards that this member must stop. */
void replica_on_hashes(struct replica *replica, const struct wire_message *wire);

/* clock.c --------------------------------------------------------------------------------------------- */

#define REPLICA_TIME_MAX_MS 253402300800000u /* the year 10000 */

enum replica_time_state {
	REPLICA_TIME_UNKNOWN,	  /* the log's time stands in for it, and a leader takes no commands */
	REPLICA_TIME_PROVISIONAL, /* counted on from the log's time, until a majority's clocks are heard */
	REPLICA_TIME_KNOWN,
};

struct replica_clock {
	uint64_t last_ms;   /* of the newest entry of the log */
	bool shared;	    /* the log's configuration is of RAFT_LEVEL_CLOCK or above */
	uint64_t set_index; /* the entry that raised the configuration to that level and may be truncated; 0: none */

	enum replica_time_state state;
	struct replica_running_time time;
	int64_t slew_ms; /* leader: the correction that the time still has to take, little by little */
	uint64_t n_steps;

	bool has_led;	     /* this member has led since it last heard another leader's time */
	uint64_t tell_index; /* leader: appends carry the time once this entry is committed */
	uint64_t heard_term; /* of the newest append whose time was taken; 0: none */
	uint64_t heard_round, heard_ms;
};

struct replica_poll {
	uint64_t term;	      /* the term in which this member leads and asks for clocks; 0: it does not */
	uint64_t began_us;    /* when this member began to ask in that term */
	uint64_t asked_us;    /* when the last questions were sent; 0: never */
	uint64_t due_us;      /* when the next questions are due */
	uint64_t majority_us; /* since when a majority's answers are there; 0: they are not */
	bool has_news;	      /* an answer has come since the last look */

	/* The leader's findings. A follower has them from its last question. */
	struct replica_running_time majority; /* at_us 0: too few clocks were heard */
	bool is_provisional;
};

static inline uint64_t replica_running_ms(const struct replica *replica, struct replica_running_time time)
{
	return time.ms + (replica->now_us - time.at_us) / 1000u;
}

/* The log got these entries, or has them at the start. */
void replica_clock_entries(struct replica *replica, uint64_t first_index, const struct raft_entry *entries, uint32_t n);
/* The log loses all entries from this index on, and gets others in the same step. */
void replica_clock_truncate(struct replica *replica, uint64_t from);
/* The log begins after a snapshot of that time and level. */
void replica_clock_restore(struct replica *replica, uint64_t time_ms, unsigned level);
/* The core has taken this append, which carries a time. */
void replica_clock_hear(struct replica *replica, const struct wire_message *append);
/* The cluster's time now, as far as this member knows it. */
uint64_t replica_clock_now_ms(const struct replica *replica);
/* True: a leader cannot date commands yet. */
bool replica_clock_is_waiting(const struct replica *replica);
/* For a leader: the time for an append with this commit index; 0: it carries none. */
uint64_t replica_clock_tell(const struct replica *replica, uint64_t commit);
/* For a leader: the time of the core's own entry at index. Only the entry's type and data count. */
uint64_t replica_clock_stamp(struct replica *replica, uint64_t index, const struct raft_entry *entry);
/* For a leader: the entry that it has just appended has moved the time by step_ms. */
void replica_clock_step(struct replica *replica, int64_t step_ms);
void replica_tend_poll(struct replica *replica);
uint64_t replica_poll_deadline_us(const struct replica *replica);
void replica_on_clock_question(struct replica *replica, const struct wire_message *wire);
void replica_on_clock_answer(struct replica *replica, const struct wire_message *wire);
/* The time that a majority's clocks allow and that is nearest to the cluster's. False: too few clocks were heard lately. */
bool replica_poll_majority_ms(const struct replica *replica, uint64_t *ret_time_ms);
/* May this member write a configuration of that level now? One that starts the cluster's clock needs the majority's time. False: the
 * members were asked for their clocks, try again. */
bool replica_poll_allows_level(struct replica *replica, unsigned level);

#endif
