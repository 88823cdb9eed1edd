/* See survey.h. */
#include "daemon/raftctl/cluster/survey.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/named_leaders.h"
#include "daemon/raftctl/cluster/saved.h"
#include "kv/client/links/member_connections.h"

#include <inttypes.h>

/* A member that is in raft.conf but not in the cluster was usually removed and does not run, so raftctl waits only briefly for it. Once
 * the cluster's members have replied, raftctl waits as long again as they took, but at least 200 ms. */
#define OTHERS_US_MIN 200000u

void survey_ask(struct links *links, unsigned n_members, uint64_t connect_us, uint64_t answer_us, struct survey *ret)
{
	uint64_t start_us = clock_us(CLOCK_MONOTONIC);
	*ret = (struct survey){.n = links->n, .n_members = n_members};
	links_ask_all(links, KV_REQUEST_STATUS, connect_us, answer_us);
	for (const struct link *link; (link = links_next_answer(links)) != NULL;) {
		struct status_member *member = &ret->members[link - links->links];
		uint64_t now_us = clock_us(CLOCK_MONOTONIC);
		member->reachable = member->has_status = kv_status_decode(link->answer.data, link->answer.size, &member->status);
		if (survey_reachable(ret) == n_members)
			links->connect_end_us = min_u64(links->connect_end_us, now_us + max_u64(now_us - start_us, OTHERS_US_MIN));
	}
	for (unsigned k = 0; k < links->n; k++) {
		ret->members[k].id = links->links[k].member->id;
		ret->members[k].client = links->links[k].member->client;
		ret->refuses[k] = links_describe(links, k).rejected;
		ret->refusals[k] = member_connections_refusal(links->wires, k);
	}
}

int survey_others(const struct client_credentials *access, const struct config *config, struct survey *ret)
{
	struct links links;
	*ret = (struct survey){0};
	int code = links_open(access, config, 0, &links);
	if (code == CTL_OK)
		survey_ask(&links, links.n, 2 * links.connect_us, 2 * links.connect_us, ret);
	links_close(&links);
	return code;
}

void survey_ask_replication(struct links *links, uint64_t leader, struct ctl_replication *ret)
{
	struct kv_member_status status;
	*ret = (struct ctl_replication){0};
	const struct kv_answer_body *answer = links_ask_one(links, leader, KV_REQUEST_STATUS, links->connect_us);
	if (answer != NULL && kv_status_decode(answer->data, answer->size, &status) && status.id == leader) {
		ret->leader = status;
		ret->asked_us = clock_us(CLOCK_MONOTONIC);
		answer = links_ask_one(links, leader, KV_REQUEST_REPLICATION, links->connect_us);
		if (answer != NULL)
			(void)kv_replication_decode(answer->data, answer->size, &ret->table);
	}
}

void ctl_ask_replication(const struct ctl *ctl, uint64_t leader, struct ctl_replication *ret)
{
	struct links links;
	*ret = (struct ctl_replication){0};
	if (leader == 0 || config_find_member(&ctl->known, leader) == NULL || ctl_open(ctl, &ctl->known, leader, &links) != CTL_OK)
		return;
	survey_ask_replication(&links, leader, ret);
	links_close(&links);
}

/* A short silence_us does not prove that the leader has heard from the member, because a new leader starts counting at its election. So
 * the member must also have acknowledged an entry, or be receiving a snapshot. */
const struct kv_follower *ctl_heard_since(const struct ctl_replication *replication, uint64_t id, uint64_t since_us)
{
	const struct kv_follower *row = kv_replication_find(&replication->table, id);
	bool heard = row != NULL && (row->match > 0 || row->state == KV_FOLLOWER_SNAPSHOT) && replication->asked_us >= since_us &&
		     row->silence_us <= replication->asked_us - since_us;
	return heard ? row : NULL;
}

/* A member that has taken over another one's address must not be shown under that one's id. */
static void drop_replies_of_others(struct survey *survey)
{
	for (unsigned k = 0; k < survey->n; k++) {
		struct status_member *member = &survey->members[k];
		survey->is_other[k] = member->has_status && member->status.id != member->id;
		if (survey->is_other[k])
			*member = (struct status_member){.id = member->id, .client = member->client};
	}
}

int survey_take(struct ctl *ctl, struct survey *ret)
{
	struct links *links = &ctl->links;
	uint64_t id = ctl->options.id, timeout_us = ctl->options.timeout_ms * 1000u;
	links_close(links);
	if (ctl_open(ctl, &ctl->known, id, links) != CTL_OK)
		return CTL_FAILED;
	survey_ask(links, id != 0 ? 1 : ctl->config.n_members, min_u64(timeout_us, links->connect_us),
		   min_u64(timeout_us, links->connect_us + LINKS_REPLY_US), ret);
	(void)links_report_refusal(links);
	drop_replies_of_others(ret);
	ret->leader = status_leader(ret->members, ret->n_members);
	uint64_t leader_id = ret->leader != NULL ? ret->leader->id : id != 0 ? ret->members[0].status.leader : 0;
	ctl_ask_replication(ctl, ctl->options.live ? 0 : leader_id, &ret->replication);
	for (unsigned k = 0; k < ret->n_members; k++)
		ret->members[k].replication = kv_replication_find(&ret->replication.table, ret->members[k].id);
	named_leaders_check(ret);
	return CTL_OK;
}

/* Evaluating the replies ------------------------------------------------------------------------------ */

unsigned survey_reachable(const struct survey *survey)
{
	unsigned n = 0;
	for (unsigned k = 0; k < survey->n_members; k++)
		n += survey->members[k].has_status ? 1 : 0;
	return n;
}

const char *survey_explain_absence(const struct survey *survey, unsigned link)
{
	if (survey->is_other[link])
		return "unreachable, because another member replies";
	return survey->refuses[link] ? "is running, but rejects the credentials of this host," : "unreachable";
}

bool survey_shows(const struct survey *survey, unsigned link)
{
	return link < survey->n_members || survey->members[link].has_status;
}

/* Finding running members with the data of a former cluster ------------------------------------------ */

static int check_members(const struct ctl *ctl, const struct config *config, uint64_t id, const struct neighbour_advice *advice)
{
	static struct config others;
	struct survey survey;
	const struct status_member *newest = NULL;
	const char *text = advice->text;
	others = *config;
	others.n_members = 0;
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].id != id)
			others.members[others.n_members++] = config->members[k];
	if (others.n_members == 0 || ctl->options.force)
		return CTL_OK;
	int code = survey_others(&ctl->access, &others, &survey);
	for (const struct status_member *member = survey.members; member < survey.members + survey.n; member++) {
		if (!member->has_status || (member->status.term == 0 && member->status.last == 0))
			continue; /* A member without a term and without entries has no data. */
		if (member->status.leader != 0 && advice->with_leader != NULL)
			text = advice->with_leader;
		if (newest == NULL || member->status.last > newest->status.last)
			newest = member;
	}
	if (newest == NULL)
		return code;
	if (advice->far_ahead != NULL && newest->status.last >= advice->far_index)
		text = advice->far_ahead;
	return ctl_fail(CTL_FAILED, "member %" PRIu64 " at %s is running and has data of cluster %s. %s", newest->id, newest->client,
			ctl->config.cluster_name, text);
}

/* After joins, raft.conf may name only this host's member, so the saved members are asked too. */
int ctl_check_neighbours(const struct ctl *ctl, uint64_t id, const struct neighbour_advice *advice)
{
	static struct config config;
	struct kv_membership saved;
	CTL_TRY(check_members(ctl, &ctl->config, id, advice));
	return ctl_make_saved_config(ctl, &saved, &config) ? check_members(ctl, &config, id, advice) : CTL_OK;
}

uint64_t survey_rejects_writes(const struct status_member *member)
{
	uint64_t alarms = member->has_status ? member->status.alarms & (KV_ALARM_STORE_FULL | KV_ALARM_DISK_FULL) : 0;
	return alarms & -alarms;
}
