/*
 * Decides which log lines are repetition, so that a lasting problem or a faulty peer cannot flood the journal. A limiter is a table of
 * sources, each of which may write a few lines in a time window.
 *
 * The caller passes in the time and writes the lines, so libraries and other threads can have limiters of their own.
 */
#ifndef RAFT_KV_COMMON_SERVICE_LIMITER_H
#define RAFT_KV_COMMON_SERVICE_LIMITER_H

#include <stdbool.h>
#include <stdint.h>

#define LIMITER_SOURCES_MAX 64U
#define LIMITER_NAME_SIZE 128U
#define LIMITER_TEXT_SIZE 400U

#define LIMITER_BURST_LINES 10U
#define LIMITER_BURST_US 5000000U
#define LIMITER_REMINDER_US 3600000000U
#define LIMITER_QUIET_US 60000000U
#define LIMITER_REJECTION_US 600000000U
#define LIMITER_REJECTIONS_MAX 16U

enum limiter_policy {
	/* A source may write LIMITER_BURST_LINES lines, and ends after LIMITER_BURST_US. */
	LIMITER_BURSTS,
	/* A source writes a line every LIMITER_REMINDER_US, and ends when it has not occurred for LIMITER_QUIET_US. */
	LIMITER_CONDITIONS,
	/* A source writes one line, and ends after LIMITER_REJECTION_US. Strangers choose these sources, such as addresses and keys, so
	 * those beyond LIMITER_REJECTIONS_MAX write nothing. Under the other policies, a new source evicts the quietest. */
	LIMITER_REJECTIONS,
};

/* A source is identified by its name and number. */
struct limiter_source {
	uint64_t times; /* The source has occurred this often. 0 marks a free slot. */
	uint64_t number;
	uint64_t began_us, seen_us, window_began_us;
	uint32_t window_lines;
	char name[LIMITER_NAME_SIZE]; /* A longer name is truncated. */
	char text[LIMITER_TEXT_SIZE]; /* The caller may describe the source here, for the line that reports its end. */
};

/* Set the policy, and zero the rest. */
struct limiter {
	enum limiter_policy policy;
	struct limiter_source sources[LIMITER_SOURCES_MAX];
};

/* Records an occurrence. Returns its source if the caller should log it, and otherwise NULL. */
struct limiter_source *limiter_admit(struct limiter *limiter, const char *name, uint64_t number, uint64_t now_us);
/* Returns true if the source has occurred and has not ended. */
bool limiter_has(const struct limiter *limiter, const char *name, uint64_t number, uint64_t now_us);
/* Removes a source that has ended, and copies it to *ret_source. Returns false if there is none. A caller that reports such sources must
 * fetch them before each limiter_admit, which reuses their slots. */
bool limiter_pop_ended(struct limiter *limiter, uint64_t now_us, struct limiter_source *ret_source);

#endif
