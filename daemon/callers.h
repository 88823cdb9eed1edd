/*
 * Which clients reach this member, and which ask it for a leader that they do not reach.
 *
 * Bridges ask the leader for the membership every few seconds. One that cannot connect to the leader asks all other members who leads, at
 * least once a second, for as long as that lasts.
 *
 * Pure: the time is handed in. What this must not know: who leads, what clients want besides.
 */
#ifndef RAFT_KV_CALLERS_H
#define RAFT_KV_CALLERS_H

#include <stdbool.h>
#include <stdint.h>

#define CALLERS_MAX 64u /* more than this are not counted */

struct caller {
	uint64_t connection;
	uint64_t last_us;	/* of any question; 0: the slot is free */
	uint64_t asks_since_us; /* who leads, again and again; 0: it does not */
	uint64_t asked_us;	/* that, the last time */
};

/* Zero-initialise. */
struct callers {
	struct caller slots[CALLERS_MAX];
};

/* A client asked who leads, or (asks_leader is false) who the members are. */
void callers_note(struct callers *callers, uint64_t connection, bool asks_leader, uint64_t now_us);
/* Another leader is known: whoever asks after this has not been told of it. */
void callers_forget_questions(struct callers *callers);
/* Clients that asked anything in the last seconds. */
unsigned callers_count(const struct callers *callers, uint64_t now_us);
/* Clients that go on asking who leads. */
unsigned callers_count_lost(const struct callers *callers, uint64_t now_us);

#endif
