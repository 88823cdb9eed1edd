/* See survey.h. */
#include "bridge/raftctl/survey.h"

#include "bridge/raftctl/call.h"
#include "daemon/base/clock.h"
#include "daemon/base/minmax.h"

#include <string.h>

/* A connected member gets this extra time to answer, because its host may be busy. */
#define ANSWER_US 500000u

/* A member that is in raft.conf but not in the cluster was usually removed and does not run, so raftctl waits only briefly for it. Once
 * the cluster's members have answered, raftctl waits as long again as they took, but at least 200 ms. */
#define OTHERS_US_MIN 200000u

struct questions {
	struct survey *survey;
	struct ctl_round round;
	uint64_t start_us;
};

static bool take_answer(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	struct questions *questions = arg;
	struct survey *survey = questions->survey;
	struct page_member *member = &survey->members[link];
	member->told = kv_status_decode(answer->data, answer->size, &member->status);
	member->reachable = member->told;
	if (link >= survey->n_members || survey_reachable(survey) < survey->n_members)
		return false;
	uint64_t now_us = clock_us(CLOCK_MONOTONIC);
	uint64_t taken_us = now_us - questions->start_us;
	uint64_t end_us = now_us + max_u64(taken_us, OTHERS_US_MIN);
	if (end_us < questions->round.connect_us)
		questions->round.connect_us = end_us;
	return false;
}

/* Asks all members for their status. Returns 0 or a negative errno. */
static int ask_all(struct survey *survey, uint64_t timeout_ms)
{
	uint64_t start = clock_us(CLOCK_MONOTONIC);
	uint64_t timeout_us = timeout_ms * 1000u;
	uint64_t patience_us = survey->links.connect_us;
	struct questions questions = {.survey = survey, .start_us = start};
	questions.round = (struct ctl_round){
		.type = KV_REQUEST_STATUS,
		.connect_us = start + min_u64(timeout_us, patience_us),
		.answer_us = start + (timeout_us < patience_us + ANSWER_US ? timeout_us : patience_us + ANSWER_US),
		.take = take_answer,
		.arg = &questions,
	};
	int r = ctl_call_all(&survey->links, &questions.round);
	if (r < 0)
		(void)ctl_sockets_failed(r);
	return r;
}

static bool take_status(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	(void)link;
	return kv_status_decode(answer->data, answer->size, arg);
}

static bool take_table(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	(void)link;
	return kv_replication_decode(answer->data, answer->size, arg);
}

/* Reads the leader's status first, to see whether the leader knows KV_REQUEST_REPLICATION. An older leader is not sent that request,
 * because it would complain in its journal. */
void ctl_ask_replication(const struct ctl *ctl, uint64_t leader, struct ctl_replication *ret)
{
	struct ctl_links links;
	struct kv_member_status status = {0};
	*ret = (struct ctl_replication){0};
	if (leader == 0 || config_find_member(&ctl->known, leader) == NULL)
		return;
	if (ctl_open(ctl, leader, &links) == 0 &&
	    ctl_ask_all(&links, KV_REQUEST_STATUS, links.connect_us, take_status, &status) == 0 &&
	    status.id == leader) {
		ret->leader_is_old = !kv_status_tells(&status, KV_FACT_missing_followers);
		ret->asked_us = clock_us(CLOCK_MONOTONIC);
		if (!ret->leader_is_old)
			(void)ctl_ask_all(&links, KV_REQUEST_REPLICATION, links.connect_us, take_table, &ret->table);
	}
	ctl_links_close(&links);
}

/* A short silence_us does not prove that the leader has heard from the member, because a new leader starts counting at its election. So
 * the member must also have confirmed an entry, or be receiving a snapshot. */
const struct kv_follower *ctl_heard_since(const struct ctl_replication *replication, uint64_t id, uint64_t since_us)
{
	const struct kv_follower *row = kv_replication_find(&replication->table, id);
	bool heard = row != NULL && (row->match > 0 || row->state == KV_FOLLOWER_SNAPSHOT) &&
		     replication->asked_us >= since_us && row->silence_us <= replication->asked_us - since_us;
	return heard ? row : NULL;
}

static void ask_leader(const struct ctl *ctl, struct survey *survey)
{
	const struct kv_member_status *leader = page_leader(survey->members, survey->n_members);
	uint64_t id = leader != NULL ? leader->id : ctl->options.id != 0 ? survey->members[0].status.leader : 0;
	ctl_ask_replication(ctl, id, &survey->replication);
	for (unsigned k = 0; k < survey->n_members; k++)
		survey->members[k].replication = kv_replication_find(&survey->replication.table, survey->members[k].id);
}

int survey_take(const struct ctl *ctl, struct survey *ret_survey)
{
	*ret_survey = (struct survey){.config = &ctl->config};
	uint64_t id = ctl->options.id;
	int r = id != 0 ? ctl_open(ctl, id, &ret_survey->links) : ctl_open_known(ctl, &ret_survey->links);
	ret_survey->n_members = id != 0 ? 1 : ctl->config.n_members;
	for (unsigned k = 0; k < ret_survey->links.n; k++) {
		ret_survey->members[k].id = ret_survey->links.links[k].member->id;
		ret_survey->members[k].client = ret_survey->links.links[k].member->client;
	}
	if (r == 0)
		r = ask_all(ret_survey, ctl->options.timeout_ms);
	if (r == 0)
		ret_survey->refused = ctl_links_report_refusal(&ret_survey->links);
	if (r == 0 && !ctl->options.live)
		ask_leader(ctl, ret_survey);
	return r;
}

/* Evaluating the answers ------------------------------------------------------------------------------ */

unsigned survey_reachable(const struct survey *survey)
{
	unsigned n = 0;
	for (unsigned k = 0; k < survey->n_members; k++)
		n += survey->members[k].told ? 1 : 0;
	return n;
}

const char *survey_explain_absence(const struct survey *survey, unsigned link)
{
	return survey->links.links[link].refused ? "runs, but refuses the keys of this host," : "unreachable";
}

bool survey_shows(const struct survey *survey, unsigned link)
{
	return link < survey->n_members || survey->members[link].told;
}
