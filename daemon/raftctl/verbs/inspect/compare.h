/*
 * Decides whether the members' copies of the data agree. The input is samples: a sample is the hash of a member's state at one log index.
 * Two members can be compared if both have a sample at the same index.
 *
 * This module does no I/O and reads no clock.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_INSPECT_COMPARE_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_INSPECT_COMPARE_H

#include "common/base/entry.h"

#include <stdbool.h>
#include <stdint.h>

#define COMPARE_SAMPLES 64u /* Number of samples kept per member. A further sample replaces the oldest one. */

struct compare_sample {
	uint64_t index; /* 0: the slot is unused */
	uint64_t hash;
};

struct compare {
	struct compare_member {
		unsigned n_ever_added;
		struct compare_sample samples[COMPARE_SAMPLES];
	} members[RAFT_MEMBERS_MAX];
};

enum compare_verdict {
	COMPARE_SAME,	 /* Both members have a sample at the same index, and all such pairs of samples are equal. */
	COMPARE_UNKNOWN, /* There is no index at which both members have a sample. */
	COMPARE_DIFFERENT,
};

void compare_add(struct compare *compare, unsigned member, uint64_t index, uint64_t hash);
/* Compares members a and b. If they differ, *ret_index is an index with different hashes. If they agree, it is any common index. */
enum compare_verdict compare_two(const struct compare *compare, unsigned a, unsigned b, uint64_t *ret_index);
/* Returns COMPARE_DIFFERENT if any two members differ. Returns COMPARE_SAME if all n members agree, directly or through others: if a
 * agrees with b, and b with c, then a agrees with c. */
enum compare_verdict compare_all(const struct compare *compare, const unsigned *members, unsigned n);

#endif
