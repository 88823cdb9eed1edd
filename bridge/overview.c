/* See overview.h. */
#include "bridge/overview.h"

#include "daemon/base/assert.h"

/* Ids of the questions: the number of the round, and in the lowest bit which question it is. */
#define STORY_BIT 1u

void overview_begin(struct overview *overview, uint64_t now_ms)
{
	uint8_t story[KV_STORY_BODY_SIZE];
	uint64_t id = ++overview->round << 1;
	overview->deadline_ms = now_ms + OVERVIEW_WAIT_MS;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		struct overview_member *member = &overview->all[k];
		struct engine_member known = engine_get_member(overview->engine, k, now_ms);
		if (member->id != known.id)
			*member = (struct overview_member){.id = known.id};
		kv_story_request_encode(story, member->newest);
		member->told = false;
		member->owes_status =
			known.up && engine_ask(overview->engine, k, id, KV_REQUEST_STATUS, NULL, 0, now_ms);
		member->owes_story = known.up && engine_ask(overview->engine, k, id | STORY_BIT, KV_REQUEST_STORY,
							    story, sizeof story, now_ms);
	}
}

void overview_take(struct overview *overview, unsigned k, uint64_t question, const struct kv_answer_body *answer,
		   uint64_t now_ms)
{
	raft_assert(k < RAFT_MEMBERS_MAX);
	struct overview_member *member = &overview->all[k];
	if (question >> 1 != overview->round)
		return;
	bool good = answer->answer == KV_ANSWER_OK; /* members before 0.3 have no story */
	if ((question & STORY_BIT) == 0) {
		member->owes_status = false;
		member->told = good && kv_status_decode(answer->data, answer->size, &member->status);
		return;
	}
	member->owes_story = false;
	if (good)
		(void)kv_story_merge(&overview->story, member->id, answer->data, answer->size, now_ms,
				     &member->newest); /* a malformed one adds nothing */
}

bool overview_is_complete(const struct overview *overview, uint64_t now_ms)
{
	if (overview->deadline_ms == 0 || now_ms >= overview->deadline_ms)
		return overview->deadline_ms != 0;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		if ((overview->all[k].owes_status || overview->all[k].owes_story) &&
		    engine_get_member(overview->engine, k, now_ms).up)
			return false;
	return true;
}

void overview_write(struct overview *overview, struct metrics_text *text, uint64_t now_ms)
{
	struct page_member members[RAFT_MEMBERS_MAX];
	struct page_state state = {
		.cluster = overview->cluster, .members = members, .story = &overview->story, .now_ms = now_ms};
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		const struct overview_member *member = &overview->all[k];
		struct engine_member known = engine_get_member(overview->engine, k, now_ms);
		if (member->id == 0 || member->id != known.id)
			continue;
		members[state.n_members++] = (struct page_member){.id = member->id,
								  .client = known.endpoint,
								  .reachable = member->told,
								  .told = member->told,
								  .status = member->status};
	}
	overview->deadline_ms = 0;
	page_write(&state, text);
}
