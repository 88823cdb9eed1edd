/* See overview.h. */
#include "bridge/overview.h"

#include "bridge/engine/request.h"
#include "daemon/base/assert.h"

/* Ids of the questions: the number of the round, and in the lowest bit which question it is. */
#define STORY_BIT 1u

static bool ask_status(const struct overview *overview, unsigned k)
{
	uint64_t id = request_id(ID_PAGE, overview->round << 1);
	return members_add(overview->members, k, id, KV_REQUEST_STATUS, 0) != NULL;
}

static bool ask_story(const struct overview *overview, unsigned k)
{
	uint64_t id = request_id(ID_PAGE, overview->round << 1 | STORY_BIT);
	uint8_t *body = members_add(overview->members, k, id, KV_REQUEST_STORY, KV_STORY_BODY_SIZE);
	if (body != NULL)
		kv_story_request_encode(body, overview->all[k].newest);
	return body != NULL;
}

void overview_begin(struct overview *overview, uint64_t now_ms)
{
	struct members *members = overview->members;
	overview->round++;
	overview->deadline_ms = now_ms + OVERVIEW_WAIT_MS;
	for (unsigned k = 0; k < members_count(members); k++) {
		struct overview_member *member = &overview->all[k];
		if (member->id != members_id(members, k))
			*member = (struct overview_member){.id = members_id(members, k)};
		member->told = false;
		member->owes_status = member->owes_story = false;
		if (member->id == 0 || !members_is_up(members, k))
			continue;
		member->owes_status = ask_status(overview, k);
		member->owes_story = ask_story(overview, k);
		if (members_send(members, k, now_ms) < 0)
			member->owes_status = member->owes_story = false;
	}
}

void overview_take(struct overview *overview, unsigned k, const struct kv_frame_item *item, uint64_t now_ms)
{
	struct kv_answer_body answer;
	uint64_t question = item->id & ID_REST_MASK;
	raft_assert(k < RAFT_MEMBERS_MAX);
	struct overview_member *member = &overview->all[k];
	if (question >> 1 != overview->round || !kv_reply_decode(item->body, item->size, &answer))
		return;
	bool good = answer.answer == KV_ANSWER_OK; /* members before 0.3 have no story */
	if ((question & STORY_BIT) == 0) {
		member->owes_status = false;
		member->told = good && kv_status_decode(answer.data, answer.size, &member->status);
		return;
	}
	member->owes_story = false;
	if (good)
		(void)kv_story_merge(&overview->story, member->id, answer.data, answer.size, now_ms,
				     &member->newest); /* a malformed one adds nothing */
}

bool overview_is_complete(const struct overview *overview, uint64_t now_ms)
{
	if (overview->deadline_ms == 0 || now_ms >= overview->deadline_ms)
		return overview->deadline_ms != 0;
	for (unsigned k = 0; k < members_count(overview->members); k++)
		if ((overview->all[k].owes_status || overview->all[k].owes_story) &&
		    members_is_up(overview->members, k))
			return false;
	return true;
}

void overview_write(struct overview *overview, struct metrics_text *text, uint64_t now_ms)
{
	struct page_member members[RAFT_MEMBERS_MAX];
	struct page_state state = {
		.cluster = overview->cluster, .members = members, .story = &overview->story, .now_ms = now_ms};
	for (unsigned k = 0; k < members_count(overview->members); k++) {
		const struct overview_member *member = &overview->all[k];
		if (member->id == 0 || member->id != members_id(overview->members, k))
			continue;
		members[state.n_members++] = (struct page_member){.id = member->id,
								  .client = members_endpoint(overview->members, k),
								  .reachable = member->told,
								  .told = member->told,
								  .status = member->status};
	}
	overview->deadline_ms = 0;
	page_write(&state, text);
}
