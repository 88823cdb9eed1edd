/* See overview.h. */
#include "bridge/overview.h"

#include "daemon/base/assert.h"

/* The id of a question is the number of its round, from 1 on, with its kind in the lowest bits. */
enum question { ASK_STATUS, ASK_STORY, ASK_APPLICATIONS };
#define KIND_BITS 2u

/* A member with access keys writes a warning about a request that it does not know. */
static bool may_know_applications(const struct overview_member *member)
{
	return member->status.told == 0 || kv_status_tells(&member->status, KV_FACT_identity);
}

void overview_begin(struct overview *overview, uint64_t now_ms)
{
	uint8_t story[KV_STORY_BODY_SIZE];
	uint64_t id = ++overview->round << KIND_BITS;
	overview->applications.n = 0;
	overview->deadline_ms = now_ms + OVERVIEW_WAIT_MS;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		struct overview_member *member = &overview->all[k];
		struct engine_member known = engine_get_member(overview->engine, k, now_ms);
		if (member->id != known.id)
			*member = (struct overview_member){.id = known.id};
		kv_story_request_encode(story, member->newest);
		member->told = false;
		member->owes_status =
			known.up && engine_ask(overview->engine, k, id | ASK_STATUS, KV_REQUEST_STATUS, NULL, 0, now_ms);
		member->owes_story = known.up && engine_ask(overview->engine, k, id | ASK_STORY, KV_REQUEST_STORY,
							    story, sizeof story, now_ms);
		member->owes_applications =
			known.up && known.leads && may_know_applications(member) &&
			engine_ask(overview->engine, k, id | ASK_APPLICATIONS, KV_REQUEST_APPLICATIONS, NULL, 0, now_ms);
	}
}

void overview_take(struct overview *overview, unsigned k, uint64_t question, const struct kv_answer_body *answer,
		   uint64_t now_ms)
{
	raft_assert(k < RAFT_MEMBERS_MAX);
	struct overview_member *member = &overview->all[k];
	uint64_t kind = question & ((1u << KIND_BITS) - 1);
	if (question >> KIND_BITS != overview->round)
		return;
	bool good = answer->answer == KV_ANSWER_OK; /* members before 0.3 have no story */
	if (kind == ASK_APPLICATIONS) {
		member->owes_applications = false;
		if (good)
			(void)kv_applications_decode(answer->data, answer->size, &overview->applications);
		return;
	}
	if (kind == ASK_STATUS) {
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
		if ((overview->all[k].owes_status || overview->all[k].owes_story || overview->all[k].owes_applications) &&
		    engine_get_member(overview->engine, k, now_ms).up)
			return false;
	return true;
}

void overview_write(struct overview *overview, struct metrics_text *text, uint64_t now_ms)
{
	struct page_member members[RAFT_MEMBERS_MAX];
	struct page_state state = {.cluster = overview->cluster,
				   .members = members,
				   .applications = &overview->applications,
				   .story = &overview->story,
				   .now_ms = now_ms};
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
