/* The time that entries carry. */
#ifndef RAFT_KV_REPLICA_CLOCK_H
#define RAFT_KV_REPLICA_CLOCK_H

#include "daemon/replicator/replica_internal.h"

#define REPLICA_TIME_MAX_MS 253402300800000u /* the year 10000 */

enum replica_time_state {
	REPLICA_TIME_UNKNOWN,	  /* the log's time stands in for it, and a leader takes no commands */
	REPLICA_TIME_PROVISIONAL, /* counted on from the log's time, until a majority's clocks are heard */
	REPLICA_TIME_KNOWN,
};

/* A time that goes on with the clock of the timeouts. */
struct replica_running_time {
	uint64_t ms, at_us;
};

static inline uint64_t replica_running_ms(const struct replica *replica, struct replica_running_time time)
{
	return time.ms + (replica->now_us - time.at_us) / 1000u;
}

struct replica_clock {
	uint64_t last_ms;   /* of the newest entry of the log */
	bool shared;	    /* the log's configuration is of RAFT_LEVEL_CLOCK or above */
	uint64_t set_index; /* the entry that raised the configuration to that level and may be truncated; 0: none */

	enum replica_time_state state;
	struct replica_running_time time;
	int64_t slew_ms; /* leader: the time gains so much on the clock of the timeouts, little by little */
	uint64_t n_steps;

	bool has_led; /* since it last heard another leader's time */
	uint64_t
		tell_index; /* leader: appends carry the time once this entry is committed. requests.c sets it for a step */
	uint64_t heard_term; /* of the newest append whose time was taken; 0: none */
	uint64_t heard_round, heard_ms;
};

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
/* For a leader: the time goes on from time_ms, or from the log's if that is later. */
void replica_clock_start(struct replica *replica, enum replica_time_state state, uint64_t time_ms);
/* For a leader: the time approaches target_ms by a thousandth of the time that passes. */
void replica_clock_slew(struct replica *replica, uint64_t target_ms);
/* For a leader: the entry that it has just appended has stepped the time by so much. */
void replica_clock_step(struct replica *replica, int64_t step_ms);

#endif
