/* See rolling.h. */
#include "daemon/raftctl/verbs/members/rolling.h"

#include "common/base/assert.h"

#include <stddef.h>

#define SLOT_MS 7000u
/* A member's restart may begin only in the first three seconds of its time slot. That leaves enough time to poll the members' status,
 * even if one of them is dead. */
#define SLOT_BEGINNING_MS 3000u

const struct rolling_member *rolling_find_leader(const struct rolling_view *view)
{
	const struct rolling_member *leader = NULL;
	uint64_t term = 0;
	for (unsigned k = 0; k < view->n; k++)
		if (view->members[k].replied && view->members[k].term > term)
			term = view->members[k].term;
	for (unsigned k = 0; k < view->n; k++)
		if (view->members[k].replied && view->members[k].leads && view->members[k].term == term)
			leader = &view->members[k];
	return leader;
}

const struct rolling_member *rolling_find_member(const struct rolling_view *view, uint64_t id)
{
	for (unsigned k = 0; k < view->n; k++)
		if (view->members[k].id == id)
			return &view->members[k];
	return NULL;
}

bool rolling_is_healthy(const struct rolling_view *view, uint64_t id, uint64_t target)
{
	const struct rolling_member *leader = rolling_find_leader(view);
	const struct rolling_member *member = rolling_find_member(view, id);
	if (leader == NULL || member == NULL || !member->replied)
		return false;
	return (member == leader || (member->leader == leader->id && !member->unheard)) &&
	       member->term == leader->term && member->applied >= target;
}

void rolling_evaluate(const struct rolling_view *view, uint64_t id, uint64_t target, struct rolling_verdict *ret_verdict)
{
	struct rolling_verdict verdict = {.led = rolling_find_leader(view) != NULL};
	unsigned voters = 0;
	unsigned others = 0;
	for (unsigned k = 0; k < view->n; k++) {
		const struct rolling_member *member = &view->members[k];
		bool joins = member->replied && member->joins;
		voters += member->voter ? 1 : 0;
		verdict.joining = verdict.joining || (joins && member->id != id);
		if (!member->voter || member->id == id)
			continue;
		others++;
		verdict.silent += member->replied ? 0 : 1;
		verdict.unheard += member->replied && member->unheard ? 1 : 0;
		verdict.healthy += !joins && rolling_is_healthy(view, member->id, target) ? 1 : 0;
	}
	unsigned majority = voters / 2 + 1;
	verdict.needed = majority < others ? majority : others;
	raft_assert(verdict.healthy + verdict.silent <= others);
	verdict.joining = verdict.joining && majority > others;
	verdict.can_restart = verdict.led && verdict.healthy >= verdict.needed && !verdict.joining;
	*ret_verdict = verdict;
}

unsigned rolling_choose(const struct rolling_view *view, const uint64_t *ids, unsigned n)
{
	const struct rolling_member *leader = rolling_find_leader(view);
	raft_assert(n > 0);
	for (unsigned k = 0; k < n; k++)
		if (leader == NULL || ids[k] != leader->id)
			return k;
	return 0;
}

bool rolling_is_time_slot(const struct rolling_view *view, uint64_t id, uint64_t wall_ms)
{
	unsigned rank = 0, n_slots = 1;
	for (unsigned k = 0; k < view->n; k++) {
		rank += view->members[k].id < id ? 1 : 0;
		n_slots += view->members[k].id != id ? 1 : 0;
	}
	return wall_ms / SLOT_MS % n_slots == rank && wall_ms % SLOT_MS < SLOT_BEGINNING_MS;
}
