/*
 * Finds the members of the cluster, and opens connections to them.
 *
 * The cluster's log decides who the members are, and raft.conf may be outdated. So raftctl asks the members in raft.conf for the current
 * list. If no member answers in time, raftctl uses the list in raft.conf.
 */
#include "bridge/raftctl/raftctl.h"

#include "bridge/common/membership.h"
#include "bridge/raftctl/call.h"
#include "daemon/base/clock.h"
#include "daemon/base/minmax.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define CONNECT_US_MAX 5000000u

struct search {
	struct kv_membership *newest; /* the newest member list received; its count is 0 until a member has answered */
	bool first_will_do;
	bool answered[RAFT_MEMBERS_MAX]; /* which members have answered, indexed by their position in raft.conf */
};

/* Keeps the newest list of members, which is the list with the highest log index. That is true even after a recovery, because a
 * recovered cluster continues its log at a much higher index. */
static bool take_answer(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	struct search *search = arg;
	struct kv_membership told;
	if (!membership_from_answer(answer, &told))
		return false;
	search->answered[link] = true;
	if (search->newest->count == 0 || told.index > search->newest->index)
		*search->newest = told;
	return search->first_will_do;
}

/* Prefers a member's address in raft.conf to its address in the cluster's member list, if the member answered at the former. The member
 * list can be outdated: after all hosts have moved, it keeps their old addresses until a leader is elected. */
static void keep_places(struct config *config, const struct config *file, const struct search *search)
{
	for (unsigned k = 0; k < file->n_members; k++)
		for (unsigned j = 0; search->answered[k] && j < config->n_members; j++)
			if (config->members[j].id == file->members[k].id)
				config->members[j] = file->members[k];
}

/* Fills ctl->known with the members of the cluster, followed by the members that only raft.conf names. */
static void find_known(struct ctl *ctl, const struct config *file)
{
	struct config *known = &ctl->known;
	*known = ctl->config;
	for (unsigned k = 0; k < file->n_members && known->n_members < RAFT_MEMBERS_MAX; k++)
		if (config_find_member(&ctl->config, file->members[k].id) == NULL)
			known->members[known->n_members++] = file->members[k];
}

int ctl_read_config(struct ctl *ctl)
{
	if (config_read(ctl->options.config_path, &ctl->config, ctl_print_mistake, NULL) == 0)
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "cannot use the configuration %s. Correct it, or name another file with --config",
			ctl->options.config_path);
}

bool ctl_read_access(struct ctl *ctl)
{
	char path[KEY_PATH_SIZE], member[40];
	const char *given[] = {path, NULL};
	const char *usual[] = {"operator.key", "bridge.key", "bridge.key", NULL};
	const char *file = ctl->options.key_path;
	/* With --id, that member's key is tried too, because `systemctl reload` runs raftctl even on hosts without an operator key. */
	if (ctl->options.id != 0) {
		(void)snprintf(member, sizeof member, "member-%" PRIu64 ".key", ctl->options.id);
		usual[1] = member;
	}
	if (file != NULL)
		(void)snprintf(path, sizeof path, "%s%s", strchr(file, '/') != NULL ? "" : "./", file);
	if (access_read(&ctl->access, ctl->options.config_path, &ctl->config, file != NULL ? given : usual))
		return true;
	size_t len = strlen(ctl->access.why);
	if (file == NULL && geteuid() != 0)
		(void)snprintf(ctl->access.why + len, sizeof ctl->access.why - len,
			       ". Run raftctl as root, or name a key of your own with --key");
	return false;
}

uint64_t ctl_deadline_us(const struct ctl *ctl)
{
	return clock_us(CLOCK_MONOTONIC) + ctl->options.timeout_ms * 1000u;
}

static int open_links(const struct ctl *ctl, const struct config *config, uint64_t id, struct ctl_links *ret_links)
{
	uint64_t timeout_us = ctl->options.timeout_ms * 1000u;
	int r = ctl_links_open(&ctl->access, config, id, ret_links);
	if (ctl->options.timeout_given)
		ret_links->connect_us = min_u64(timeout_us, CONNECT_US_MAX);
	return r;
}

int ctl_open(const struct ctl *ctl, uint64_t id, struct ctl_links *ret_links)
{
	bool only_in_file = id != 0 && config_find_member(&ctl->config, id) == NULL;
	return open_links(ctl, only_in_file ? &ctl->known : &ctl->config, id, ret_links);
}

int ctl_open_known(const struct ctl *ctl, struct ctl_links *ret_links)
{
	return open_links(ctl, &ctl->known, 0, ret_links);
}

int ctl_ask_all(struct ctl_links *links, uint8_t type, uint64_t wait_us,
		bool (*take)(void *arg, unsigned link, const struct kv_answer_body *answer), void *arg)
{
	uint64_t end_us = clock_us(CLOCK_MONOTONIC) + wait_us;
	const struct ctl_round round = {
		.type = type, .connect_us = end_us, .answer_us = end_us, .take = take, .arg = arg};
	return ctl_call_all(links, &round);
}

int ctl_ask_status(const struct ctl *ctl, struct ctl_call *call, struct kv_member_status *ret)
{
	const struct ctl_question question = {.type = KV_REQUEST_STATUS};
	struct kv_answer_body answer;
	call->deadline_us = ctl_deadline_us(ctl);
	int code = ctl_call_any(call, &question, &answer);
	if (code != CTL_OK)
		return code;
	if (answer.answer != KV_ANSWER_OK)
		return ctl_call_refused(&answer);
	return kv_status_decode(answer.data, answer.size, ret) ? CTL_OK : ctl_unreadable_answer();
}

int ctl_call_membership(struct ctl_call *call, struct kv_membership *ret)
{
	struct ctl_question question = {.type = KV_REQUEST_MEMBERS};
	struct kv_answer_body answer;
	int code = ctl_call_leader(call, &question, &answer);
	if (code != CTL_OK)
		return code;
	if (!membership_from_answer(&answer, ret))
		return ctl_fail(CTL_FAILED, "member %llu sent a list of members that raftctl %s cannot read",
				(unsigned long long)call->links->links[call->link].member->id, RAFT_KV_VERSION);
	return CTL_OK;
}

static bool discover(struct ctl *ctl, bool first_will_do, bool report)
{
	static struct config file;
	struct ctl_links links = {0};
	struct search search = {.newest = &ctl->membership, .first_will_do = first_will_do};
	bool ready = ctl_read_access(ctl), reported = false;
	struct ctl_round round = {
		.type = KV_REQUEST_MEMBERS, .leader_will_do = !first_will_do, .take = take_answer, .arg = &search};
	file = ctl->config;
	if (ready && ctl_open(ctl, 0, &links) == 0) {
		round.connect_us = round.answer_us = clock_us(CLOCK_MONOTONIC) + links.connect_us;
		if (ctl_call_all(&links, &round) == 0 && ctl->membership.count > 0) {
			membership_to_config(&ctl->membership, &ctl->config);
			if (links.leader == CTL_NO_LEADER)
				keep_places(&ctl->config, &file, &search);
		} else {
			reported = report && ctl_links_report_refusal(&links);
		}
	}
	ctl_links_close(&links);
	find_known(ctl, &file);
	return !reported;
}

void ctl_discover(struct ctl *ctl)
{
	(void)discover(ctl, false, false);
}

void ctl_discover_any(struct ctl *ctl)
{
	(void)discover(ctl, true, false);
}

bool ctl_discover_or_report(struct ctl *ctl)
{
	return discover(ctl, false, true);
}

/* Finding running members with the data of a former cluster ------------------------------------------- */

struct neighbours {
	struct ctl_links links;
	struct ctl_neighbour newest;
};

/* Remembers the member with the newest entry. A member without a term and without entries has no data, and is ignored. */
static bool take_neighbour(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	struct neighbours *neighbours = arg;
	struct ctl_neighbour *newest = &neighbours->newest;
	struct kv_member_status status;
	if (!kv_status_decode(answer->data, answer->size, &status) || (status.term == 0 && status.last == 0))
		return false;
	newest->has_leader |= status.leader != 0;
	if (newest->id != 0 && status.last <= newest->last_index)
		return false;
	newest->id = neighbours->links.links[link].member->id;
	newest->last_index = status.last;
	return false;
}

int ctl_find_neighbour(const struct ctl *ctl, uint64_t id, struct ctl_neighbour *ret)
{
	static struct config others;
	struct neighbours neighbours = {.newest = {.id = 0}};
	*ret = neighbours.newest;
	others = ctl->config;
	others.n_members = 0;
	for (unsigned k = 0; k < ctl->config.n_members; k++)
		if (ctl->config.members[k].id != id)
			others.members[others.n_members++] = ctl->config.members[k];
	if (others.n_members == 0 || ctl->options.force)
		return CTL_OK;
	int r = ctl_links_open(&ctl->access, &others, 0, &neighbours.links);
	if (r == 0) {
		r = ctl_ask_all(&neighbours.links, KV_REQUEST_STATUS, 2 * neighbours.links.connect_us, take_neighbour,
				&neighbours);
		if (r < 0)
			(void)ctl_sockets_failed(r);
	}
	ctl_links_close(&neighbours.links);
	*ret = neighbours.newest;
	return r < 0 ? CTL_FAILED : CTL_OK;
}

int ctl_refuse_neighbour(const struct ctl *ctl, const struct ctl_neighbour *neighbour, const char *advice)
{
	const struct config_member *member = config_find_member(&ctl->config, neighbour->id);
	return ctl_fail(CTL_FAILED, "member %" PRIu64 " at %s is running and has data of cluster %s. %s", member->id,
			member->client, ctl->config.cluster_name, advice);
}
