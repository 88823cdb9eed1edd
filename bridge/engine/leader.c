/* See leader.h. */
#include "bridge/engine/leader.h"

#include "daemon/base/assert.h"

#define PACE_MS_MIN 5u
#define UNANSWERED_MAX 3u   /* the queue of a stopped member does not fill with questions */
#define UNANSWERED_MS 1000u /* but one is sent after this time in any case */
/* A claim of a lower term is believed after this long without any leader: the cluster may have been founded again. Until then it may
 * come from a leader that was paused and does not know that it was replaced. */
#define LOWER_TERM_MS 1000u

void leader_search_init(struct leader_search *search)
{
	*search = (struct leader_search){.leader = LEADER_NONE, .pace_ms = PACE_MS_MIN};
}

uint64_t leader_search_due_ms(const struct leader_search *search)
{
	return search->round_ms + search->pace_ms;
}

void leader_search_hurry(struct leader_search *search)
{
	search->pace_ms = PACE_MS_MIN;
}

void leader_search_begin_anew(struct leader_search *search)
{
	leader_search_hurry(search);
	search->round_ms = 0;
}

bool leader_search_begin_round(struct leader_search *search, uint64_t pace_max_ms, uint64_t now_ms)
{
	if (search->pace_ms > pace_max_ms)
		leader_search_hurry(search); /* somebody has begun to wait */
	if (now_ms < leader_search_due_ms(search))
		return false;
	search->round_ms = now_ms;
	search->pace_ms = search->pace_ms * 2 < pace_max_ms ? search->pace_ms * 2 : pace_max_ms;
	return true;
}

bool leader_search_may_ask(const struct leader_search *search, unsigned member, uint64_t now_ms)
{
	raft_assert(member < RAFT_MEMBERS_MAX);
	return search->members[member].unanswered < UNANSWERED_MAX ||
	       now_ms >= search->members[member].asked_ms + UNANSWERED_MS;
}

void leader_search_note_question(struct leader_search *search, unsigned member, bool sent, uint64_t now_ms)
{
	raft_assert(member < RAFT_MEMBERS_MAX);
	search->members[member].asked_ms = now_ms;
	search->members[member].unanswered += sent ? 1 : 0;
}

void leader_search_deny(struct leader_search *search, unsigned member, uint64_t now_ms)
{
	if (search->leader != (int)member)
		return;
	search->leader = LEADER_NONE;
	search->lost_ms = now_ms;
	leader_search_hurry(search);
}

void leader_search_forget(struct leader_search *search, unsigned member, uint64_t now_ms)
{
	raft_assert(member < RAFT_MEMBERS_MAX);
	search->members[member].asked_ms = 0;
	search->members[member].unanswered = 0;
	leader_search_deny(search, member, now_ms);
}

bool leader_search_take(struct leader_search *search, unsigned member, const struct kv_answer_body *answer,
			uint64_t now_ms)
{
	raft_assert(member < RAFT_MEMBERS_MAX);
	search->members[member].unanswered = 0;
	if (answer->answer == KV_ANSWER_NOT_LEADER)
		leader_search_deny(search, member, now_ms);
	if (answer->answer != KV_ANSWER_OK)
		return false;
	bool newer = answer->term > search->term;
	if (search->leader == (int)member) {
		search->term = newer ? answer->term : search->term;
		return false;
	}
	bool believable = answer->term == search->term || now_ms >= search->lost_ms + LOWER_TERM_MS;
	if (!newer && (search->leader != LEADER_NONE || !believable))
		return false;
	search->leader = (int)member;
	search->term = answer->term;
	leader_search_hurry(search);
	return true;
}
