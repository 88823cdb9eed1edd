/*
 * Rate limit for logging rejected connections. A host with a wrong key reconnects constantly, and must not flood the journal. Within
 * REPORT_AGAIN_US, each subject (a key or an address) is logged once, and at most REPORTS_MAX subjects are logged.
 *
 * The caller passes in the time. The functions are not thread-safe.
 */
#ifndef RAFT_KV_COMMON_KEYS_REPORTS_H
#define RAFT_KV_COMMON_KEYS_REPORTS_H

#include <stdbool.h>
#include <stdint.h>

#define REPORT_AGAIN_US 600000000u
#define REPORTS_MAX 16u
#define REPORT_SUBJECT_SIZE 48u

/* A zeroed struct is a valid empty state. */
struct reports {
	unsigned n;
	struct {
		char subject[REPORT_SUBJECT_SIZE];
		uint64_t at_us;
	} list[REPORTS_MAX]; /* oldest first */
};

/* Forgets the rejected keys and addresses that were logged at least REPORT_AGAIN_US ago. */
void reports_expire(struct reports *reports, uint64_t now_us);
bool reports_has(const struct reports *reports, const char *subject);
/* Records a rejected key or address. Returns true if the caller should log it, or false if REPORTS_MAX subjects are already recorded. */
bool reports_add(struct reports *reports, const char *subject, uint64_t now_us);

#endif
