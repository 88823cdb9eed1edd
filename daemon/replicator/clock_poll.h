/* The members' wall clocks, and the majority's time. */
#ifndef RAFT_KV_REPLICA_CLOCK_POLL_H
#define RAFT_KV_REPLICA_CLOCK_POLL_H

#include "daemon/replicator/clock.h"

/* A member's newest answer. */
struct replica_reading {
	uint64_t asked_us; /* 0: there is none */
	struct replica_running_time wall;
	struct replica_running_time time; /* the cluster's, as that member knows it; 0 ms: it does not */
};

struct replica_poll {
	uint64_t term;	      /* in which this member leads and asks; 0: it does not */
	uint64_t began_us;    /* when it began to ask in that term */
	uint64_t asked_us;    /* when it asked last; 0: never */
	uint64_t due_us;      /* when it asks next, while it leads */
	uint64_t majority_us; /* since when a majority's answers are there; 0: they are not */
	bool has_news;	      /* an answer has come since the last look */

	/* What the leader found: this member, or the one that asked it last. */
	struct replica_running_time majority; /* at_us 0: too few clocks were heard */
	bool is_provisional;
};

void replica_tend_poll(struct replica *replica);
void replica_poll_soon(struct replica *replica); /* the others are to learn what has changed */
uint64_t replica_poll_deadline_us(const struct replica *replica);
void replica_on_clock_question(struct replica *replica, const struct wire_message *wire);
void replica_on_clock_answer(struct replica *replica, const struct wire_message *wire);

/* The time that a majority's clocks allow and that is nearest to the cluster's. False: too few clocks were heard lately. */
bool replica_poll_majority_ms(const struct replica *replica, uint64_t *ret_time_ms);
/* The leader has said that its time is provisional. */
bool replica_poll_is_provisional(const struct replica *replica);

/* May this member write a configuration of that level now? One that starts the cluster's clock needs the majority's time. False: the
 * members were asked for their clocks, try again. */
bool replica_poll_allows_level(struct replica *replica, unsigned level);
/* The time for such a configuration. */
uint64_t replica_poll_first_time_ms(struct replica *replica);

#endif
