/*
 * Rate-limits the logging of persistent problems, such as a full disk or a member that sends frames of another cluster. A condition is
 * logged when it begins, once an hour while it lasts, and when it is over.
 *
 * The caller passes in the time. This code must not depend on where log lines go.
 */
#ifndef RAFT_KV_COMMON_SERVICE_CONDITIONS_H
#define RAFT_KV_COMMON_SERVICE_CONDITIONS_H

#include <stdbool.h>
#include <stdint.h>

#define CONDITIONS_MAX 64u /* When all slots are in use, the least recently seen condition is evicted. */
#define CONDITION_OVER_US 60000000u
#define CONDITION_REPEAT_US 3600000000u
#define CONDITION_EVENT_MAX 40u
#define CONDITION_TEXT_MAX 400u

/* A condition is identified by its event name and peer. Its text may differ between occurrences. */
struct condition {
	char event[CONDITION_EVENT_MAX]; /* An empty name marks a free slot. */
	uint64_t peer;
	char text[CONDITION_TEXT_MAX]; /* the message that was last logged */
	uint64_t began_us, seen_us, logged_us;
	uint64_t times;
};

/* A zeroed struct is a valid empty state. */
struct conditions {
	struct condition slots[CONDITIONS_MAX];
};

/* Records an occurrence of a condition. Returns true if the caller should log it. *ret_times counts the occurrences, starting at 1. */
bool conditions_record(struct conditions *conditions, const char *event, uint64_t peer, const char *text, uint64_t now_us,
		       uint64_t *ret_times);
/* Removes a condition that has not occurred for CONDITION_OVER_US, and copies it to *ret_ended with only the first sentence of its text.
 * Returns false if no condition has ended. */
bool conditions_pop_ended(struct conditions *conditions, uint64_t now_us, struct condition *ret_ended);

#endif
