/*
 * The decisions of raftctl restart --rolling: which member is next, whether the cluster can spare it now, and whether it is back. Pure:
 * the input is the members' status. Knows nothing of connections or of systemd.
 *
 * A member can be spared when a majority of the voters is well without it. They answer, follow the leader in its term, and have
 * applied the entries that were committed when the wait began. The leader has heard them confirm these entries since then.
 * The member itself need not be well: restarting one that hangs is no
 * loss. A cluster of one or two voters has no majority without one of them. There all others must be well, and clients wait until the
 * member is back. No member is restarted while another one joins, as after the loss of a disk: soon it has a vote again.
 */
#ifndef RAFTCTL_ROLLING_H
#define RAFTCTL_ROLLING_H

#include "daemon/base/entry.h"

#include <stdbool.h>
#include <stdint.h>

struct rolling_member {
	uint64_t id;
	bool voter;
	bool answered;	 /* the rest is meaningful only then */
	bool leads;	 /* by its own account */
	bool joins;	 /* by its own account it has no vote yet; it gets one when it has caught up */
	bool unheard;	 /* by the leader's account it has not answered since the wait began, or lacks the target */
	uint64_t leader; /* 0: none known */
	uint64_t term;
	uint64_t commit;
	uint64_t applied;
};

struct rolling_view {
	unsigned n;
	struct rolling_member members[RAFT_MEMBERS_MAX];
};

struct rolling_verdict {
	bool led;	  /* there is a leader */
	unsigned well;	  /* voters besides the one in question that are well */
	unsigned needed;  /* of them */
	unsigned silent;  /* voters that did not answer, without the one in question */
	unsigned unheard; /* voters that answered, but not to the leader, without the one in question */
	bool joining;	  /* another member joins, and is needed */
	bool can_be_spared;
};

/* The leader in the highest known term. NULL: there is none. */
const struct rolling_member *rolling_find_leader(const struct rolling_view *view);
/* NULL: the cluster has no such member. */
const struct rolling_member *rolling_find_member(const struct rolling_view *view, uint64_t id);

/* It follows the leader and is heard by it, or is the leader, and has applied `target`. */
bool rolling_is_well(const struct rolling_view *view, uint64_t id, uint64_t target);
/* Whether `id` can be spared. `target`: the leader's commit index at an earlier look. */
void rolling_judge(const struct rolling_view *view, uint64_t id, uint64_t target, struct rolling_verdict *ret_verdict);

/* The index of the next member among `ids`. The leader is last, so that the leadership moves once at most. n > 0. */
unsigned rolling_choose(const struct rolling_view *view, const uint64_t *ids, unsigned n);

#endif
