/*
 * Finds out who the members are, sends a command's requests to them through the engine, and explains why no reply came.
 *
 * The cluster's log decides who the members are, and raft.conf may be outdated. So raftctl asks the members in raft.conf for the current
 * list. If none responds in time, raftctl asks the members that this host has saved, and failing that uses the list in raft.conf.
 */
#include "daemon/raftctl/cluster/ask.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "daemon/raftctl/cluster/saved.h"
#include "kv/client/links/membership.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* If no connection succeeds in this time, raftctl reports the members as unreachable. It waits longer for members on other hosts. */
#define CONNECT_US_MIN 1000000u
#define CONNECT_US_MAX 5000000u /* ZeroMQ gives up an attempt to connect after this time. */

uint64_t ctl_deadline_us(const struct ctl *ctl)
{
	return clock_us(CLOCK_MONOTONIC) + ctl->options.timeout_ms * 1000u;
}

uint64_t ctl_local_wait_ms(const struct ctl *ctl)
{
	return ctl->budget != NULL ? time_budget_local_wait_ms(ctl->budget) : ctl->options.timeout_ms;
}

/* Connecting ----------------------------------------------------------------------------------------- */

int ctl_read_config(struct ctl *ctl)
{
	if (config_read(ctl->options.config_path, &ctl->config, ctl_print_error, NULL) == 0)
		return CTL_OK;
	if (ctl->options.config_is_from_variable)
		return ctl_fail(CTL_USAGE,
				"cannot use the configuration %s, which the environment variable " CTL_CONFIG_VARIABLE
				" names. Correct the file, or change or unset the variable",
				ctl->options.config_path);
	return ctl_fail(CTL_USAGE, "cannot use the configuration %s. Correct it, or name another file with --config",
			ctl->options.config_path);
}

bool ctl_read_access(struct ctl *ctl)
{
	char path[KEY_PATH_SIZE], member[40];
	const char *given[] = {path, NULL};
	const char *usual[] = {"operator.key", "bridge.key", "bridge.key", NULL};
	const char *file = ctl->options.key_path;
	links_close(&ctl->links);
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
			       ". Run raftctl as root, or name a credential of your own with --key");
	return false;
}

int ctl_open(const struct ctl *ctl, const struct config *config, uint64_t only_id, struct links *ret)
{
	int code = links_open(&ctl->access, config, only_id, ret);
	ret->budget = ctl->budget;
	if (ctl->options.timeout_given)
		ret->connect_us = min_u64(ctl->options.timeout_ms * 1000u, CONNECT_US_MAX);
	return code;
}

int ctl_connect(struct ctl *ctl, uint64_t only_id)
{
	const struct config *config = only_id != 0 ? &ctl->known : &ctl->config;
	if (ctl->links.config == config && ctl->links.only_id == only_id)
		return CTL_OK;
	links_close(&ctl->links);
	return ctl_open(ctl, config, only_id, &ctl->links);
}

static int await_connection(struct links *links, uint64_t deadline_us)
{
	uint64_t until_us = min_u64(clock_us(CLOCK_MONOTONIC) + max_u64(links->connect_us, CONNECT_US_MIN), deadline_us);
	const struct config_member *first = links->links[0].member;
	while (links_count_up(links) == 0 && links_count_refused(links) < links->n && clock_us(CLOCK_MONOTONIC) < until_us)
		links_wait(links, until_us);
	if (links_count_up(links) > 0)
		return CTL_OK;
	if (links_report_refusal(links))
		return CTL_UNREACHABLE;
	if (links->n == 1)
		return ctl_fail(CTL_UNREACHABLE,
				"cannot connect to member %" PRIu64 " at %s. Is it running, and does its firewall let this host through?",
				first->id, first->client);
	return ctl_fail(CTL_UNREACHABLE, "cannot connect to any of the %u members (the first is at %s). " CTL_ARE_THEY_RUNNING, links->n,
			first->client);
}

/* Finding the members -------------------------------------------------------------------------------- */

/* Stores the newest list of members in ctl->config. The newest list has the highest log index, even after a recovery, because a
 * recovered cluster continues its log at a much higher index. */
static void ask_for_members(struct ctl *ctl, bool first_will_do)
{
	static struct config file;
	struct links *links = &ctl->links;
	bool answered[RAFT_MEMBERS_MAX] = {false}, is_displaced[RAFT_MEMBERS_MAX] = {false};
	/* With a time budget, a member that misses this poll is not awaited in the next one, so this poll gets the time of both. */
	uint64_t wait_us = ctl->budget != NULL ? 2 * links->connect_us : links->connect_us;
	links_ask_all(links, KV_REQUEST_MEMBERS, wait_us, ctl->budget != NULL ? wait_us + LINKS_REPLY_US : wait_us);
	links->leader_will_do = !first_will_do;
	if (!first_will_do)
		engine_want_leader(links->engine, 0);
	for (const struct link *link; (link = links_next_answer(links)) != NULL;) {
		struct kv_membership reported;
		if (!membership_from_answer(&link->answer, &reported))
			continue;
		answered[link - links->links] = true;
		is_displaced[link - links->links] = kv_membership_lacks_endpoints(&reported);
		bool adds_endpoints = reported.index == ctl->membership.index && kv_membership_lacks_endpoints(&ctl->membership);
		if (ctl->membership.count == 0 || reported.index > ctl->membership.index || adds_endpoints)
			ctl->membership = reported;
		if (first_will_do && !kv_membership_lacks_endpoints(&reported))
			break;
	}
	if (ctl->membership.count == 0)
		return;
	bool has_leader = engine_leader_id(links->engine) != 0;
	links_close(links);
	file = ctl->config;
	membership_to_config(&ctl->membership, &ctl->config);
	/* Without a leader, a member keeps its address from raft.conf if it responded there. The member list can be outdated: after all
	 * hosts have moved, it keeps their old addresses until a leader is elected. A displaced member is never at its listed address. */
	for (unsigned k = 0; k < file.n_members; k++)
		for (unsigned j = 0; answered[k] && (!has_leader || is_displaced[k]) && j < ctl->config.n_members; j++)
			if (ctl->config.members[j].id == file.members[k].id)
				ctl->config.members[j] = file.members[k];
}

/* Returns true if another member has taken over the address of member `id`, as a replacement does. */
static bool is_replaced(struct ctl *ctl, uint64_t id)
{
	struct kv_member_status status;
	if (ctl_connect(ctl, id) != CTL_OK)
		return false;
	const struct kv_answer_body *answer = links_ask_one(&ctl->links, id, KV_REQUEST_STATUS, ctl->links.connect_us);
	bool replaced = answer != NULL && kv_status_decode(answer->data, answer->size, &status) && status.id != id;
	links_close(&ctl->links);
	return replaced;
}

static void list_known_members(struct ctl *ctl, const struct config *file)
{
	ctl->known = ctl->config;
	for (unsigned k = 0; k < file->n_members && ctl->known.n_members < RAFT_MEMBERS_MAX; k++) {
		uint64_t id = file->members[k].id;
		if (config_find_member(&ctl->config, id) != NULL)
			continue;
		ctl->known.members[ctl->known.n_members++] = file->members[k];
		if (id == ctl->options.id && is_replaced(ctl, id))
			ctl->known.n_members--;
	}
}

void ctl_discover(struct ctl *ctl, enum ctl_list which)
{
	static struct config file;
	struct kv_membership found;
	ctl->known = file = ctl->config;
	if (!ctl_read_access(ctl) || ctl_connect(ctl, 0) != CTL_OK)
		return;
	ask_for_members(ctl, which == CTL_LIST_FIRST);
	if (ctl->membership.count == 0 && ctl_ask_saved_members(ctl, &found)) {
		links_close(&ctl->links);
		membership_to_config(&found, &ctl->config);
		if (ctl_connect(ctl, 0) == CTL_OK)
			ask_for_members(ctl, which == CTL_LIST_FIRST);
	}
	list_known_members(ctl, &file);
}

void ctl_follow_members(struct ctl *ctl)
{
	struct links *links = &ctl->links;
	struct kv_membership newest = ctl->membership, reported;
	unsigned n_replies = 0;
	if (ctl_connect(ctl, 0) != CTL_OK)
		return;
	/* A majority knows each committed change, so a dead member causes no wait. */
	links_ask_all(links, KV_REQUEST_MEMBERS, links->connect_us, links->connect_us);
	links->leader_will_do = true;
	for (const struct link *link; n_replies <= links->n / 2 && (link = links_next_answer(links)) != NULL; n_replies++)
		if (membership_from_answer(&link->answer, &reported) && reported.index > newest.index)
			newest = reported;
	if (links_count_up(links) == 0) {
		ctl->membership = (struct kv_membership){.count = 0};
		ctl_discover(ctl, CTL_LIST_FIRST);
	} else if (newest.index != ctl->membership.index) {
		links_close(links);
		ctl->membership = newest;
		membership_to_config(&newest, &ctl->config);
		(void)ctl_read_access(ctl); /* The next connection reports a missing key. */
	}
}

/* Requests ------------------------------------------------------------------------------------------- */

int ctl_submit(struct ctl *ctl, struct request_call *request, void (*take)(void *arg, const struct answer *answer), void *arg)
{
	CTL_TRY(await_connection(&ctl->links, ctl->deadline_us));
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC), deadline_ms = ctl->deadline_us / 1000u;
	request->timeout_ms = deadline_ms > now_ms ? (uint32_t)min_u64(deadline_ms - now_ms, UINT32_MAX) : 1;
	return links_run(&ctl->links, request, take, arg) ? CTL_OK : ctl_out_of_memory();
}

struct outcome {
	bool replied;
	bool in_doubt;	 /* An attempt to send the request got no reply, so the request may have been executed. */
	uint8_t refusal; /* The last rejection, as an enum kv_answer. 0: there was none. */
};

static void record_outcome(void *arg, const struct answer *answer)
{
	struct outcome *outcome = arg;
	outcome->replied = answer->kind == ANSWER_OK;
	outcome->in_doubt = outcome->replied ? answer->number > 0 : answer->problem->error == LINE_E_UNKNOWN;
	outcome->refusal = outcome->replied ? 0 : (uint8_t)answer->number;
}

static int report_no_reply(struct ctl *ctl, const struct ctl_query *query, const struct outcome *outcome)
{
	bool writes = query->write, to_leader = query->member == 0;
	const char *unchanged = writes && !ctl->wrote ? " Nothing was changed." : "";
	const char *refusal = outcome->refusal != 0 ? kv_answer_text(outcome->refusal) : "";
	const char *held = engine_explain_level(ctl->links.engine, NULL);
	const char *colon = outcome->refusal != 0 ? ": " : "";
	if (query->former_leader != 0 && links_ask_one(&ctl->links, query->former_leader, KV_REQUEST_LEADER, CONNECT_US_MIN / 2) != NULL)
		return ctl_fail(CTL_TIMEOUT, "no other member became leader in time: member %" PRIu64 " still leads", query->former_leader);
	if (held != NULL && outcome->refusal == KV_ANSWER_NOT_READY)
		return ctl_fail(CTL_TIMEOUT, "%s", held);
	if (!to_leader && outcome->refusal == KV_ANSWER_NOT_READY)
		return ctl_fail(CTL_TIMEOUT, "the member has not received the data of the cluster yet. Try again "
					     "later, or ask another member");
	if (outcome->in_doubt)
		return ctl_fail(CTL_TIMEOUT, "no reply in time. %s",
				writes ? "The change may or may not have taken effect, so check before you repeat it"
				       : "Try again, or run 'raftctl status'");
	if (outcome->refusal == KV_ANSWER_DISK_FULL)
		return ctl_fail(CTL_FAILED, "%s, or its data was deleted.%s See 'raftctl health'", refusal, unchanged);
	if (!to_leader)
		return ctl_fail(CTL_TIMEOUT, "no reply in time%s%s", colon, refusal);
	return ctl_fail(CTL_TIMEOUT, "no leader replied in time%s%s.%s Run 'raftctl status'", colon, refusal, unchanged);
}

int ctl_ask(struct ctl *ctl, const struct ctl_query *query)
{
	struct request_call request = {.kind = query->member != 0 ? REQUEST_STALE : REQUEST_READ,
				       .type = query->type,
				       .expected = LINKS_STREAM_ID,
				       .value = {query->body, query->size}};
	struct outcome outcome = {0};
	CTL_TRY(ctl_connect(ctl, query->member));
	if (query->member != 0)
		ctl->deadline_us = ctl_deadline_us(ctl);
	else
		engine_want_leader(ctl->links.engine, query->former_leader);
	CTL_TRY(ctl_submit(ctl, &request, record_outcome, &outcome));
	if (!outcome.replied)
		return report_no_reply(ctl, query, &outcome);
	ctl->answer = ctl->links.stream_reply.answer;
	ctl->answerer_id = ctl->links.stream_reply.member->id;
	ctl->repeated = outcome.in_doubt;
	if (ctl->answer.data == NULL)
		return ctl_out_of_memory();
	return ctl->answer.answer == KV_ANSWER_OK || query->handles_rejection ? CTL_OK : ctl_rejected(ctl);
}

int ctl_rejected(const struct ctl *ctl)
{
	if (ctl->answer.answer == KV_ANSWER_REFUSED && ctl->answer.size > 0)
		return ctl_fail(CTL_FAILED, "the member rejected the request: %.*s", (int)ctl->answer.size, (const char *)ctl->answer.data);
	return ctl_fail(CTL_FAILED, "the member rejected the request: %s", kv_answer_text(ctl->answer.answer));
}

int ctl_ask_status(struct ctl *ctl, struct kv_member_status *ret)
{
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.member = ctl->options.id, .type = KV_REQUEST_STATUS}));
	return kv_status_decode(ctl->answer.data, ctl->answer.size, ret) ? CTL_OK : ctl_unreadable_answer();
}

int ctl_ask_membership(struct ctl *ctl, struct kv_membership *ret)
{
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_MEMBERS}));
	return membership_from_answer(&ctl->answer, ret) ? CTL_OK : ctl_unreadable_answer();
}
