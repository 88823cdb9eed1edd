/*
 * Changes the membership for invite, join and rejoin. Each step looks at the committed membership first, so that it can be repeated.
 */
#include "daemon/raftctl/cluster/membership.h"

#include "common/base/clock.h"
#include "common/base/fixed_string.h"
#include "common/host/pause.h"
#include "common/host/progress.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/survey.h"

#include <inttypes.h>
#include <string.h>

/* A member counts as gone after this silence. A shorter silence may be a pause or a restart. */
#define GONE_US 10000000u
#define STATUS_US 200000U

static bool is_made(const struct kv_change *change, const struct kv_membership *membership)
{
	const struct kv_member *member = kv_membership_find(membership, change->id);
	if (change->type == KV_CHANGE_REMOVE)
		return member == NULL;
	return member != NULL && (change->type == KV_CHANGE_ADD || member->role != KV_MEMBER_LEARNER);
}

/* The leader rejects a change while another one is under way, as when two hosts join at once. So a rejected change is repeated. */
static int change_membership(struct ctl *ctl, const struct kv_change *change)
{
	uint8_t body[24 + (2 * KV_ENDPOINT_MAX)];
	const struct ctl_query query = {.type = KV_REQUEST_CHANGE,
					.body = body,
					.size = (uint32_t)kv_change_size(change),
					.write = true,
					.handles_rejection = true};
	struct fixed_string why = string_format("the change was not committed in time. Check that all members run");
	uint64_t until_us = ctl_deadline_us(ctl);
	kv_change_encode(body, change);
	do {
		ctl->deadline_us = ctl_deadline_us(ctl);
		CTL_TRY(ctl_ask_membership(ctl, &ctl->membership));
		if (ctl->membership.committed && is_made(change, &ctl->membership))
			return CTL_OK;
		if (!ctl->membership.committed)
			continue;
		ctl->changed = true;
		CTL_TRY(ctl_ask(ctl, &query));
		if (ctl->answer.answer == KV_ANSWER_REFUSED)
			why = string_format("%.*s", (int)ctl->answer.size, (const char *)ctl->answer.data);
	} while (ctl_pause(until_us));
	const char *verb = change->type == KV_CHANGE_REMOVE ? "remove" : change->type == KV_CHANGE_ADD ? "add" : "promote";
	return ctl_fail(CTL_FAILED, "cannot %s member %" PRIu64 ": %s", verb, change->id, why.text);
}

int join_remove_member(struct ctl *ctl, uint64_t id)
{
	return change_membership(ctl, &(struct kv_change){.type = KV_CHANGE_REMOVE, .id = id});
}

static int add_member(struct ctl *ctl, const struct config_member *member, uint8_t flags)
{
	struct kv_change change = {.type = KV_CHANGE_ADD, .flags = flags, .id = member->id};
	memcpy(change.peer, member->peer, sizeof change.peer);
	memcpy(change.client, member->client, sizeof change.client);
	return change_membership(ctl, &change);
}

int join_add_learner(struct ctl *ctl, const struct config_member *member)
{
	return add_member(ctl, member, KV_CHANGE_STAY_LEARNER);
}

int join_add_future_voter(struct ctl *ctl, const struct config_member *member)
{
	return add_member(ctl, member, 0);
}

/* Catching up ----------------------------------------------------------------------------------------- */

static unsigned count_voters(const struct kv_membership *membership)
{
	unsigned n = 0;
	for (uint32_t k = 0; k < membership->count; k++)
		n += membership->members[k].role == KV_MEMBER_VOTER;
	return n;
}

struct catch_up {
	struct ctl *ctl;
	const struct config_member *member;
	struct ctl_replication replication;
	uint64_t looked_us;	 /* when the leader was asked for the previous table of followers */
	uint64_t heard_us;	 /* when the leader last heard from the new member */
	uint64_t other_heard_us; /* the same for any other learner, but not before the new member has caught up */
	bool is_done;
};

static bool is_current(const struct kv_follower *row)
{
	return row != NULL && row->state == KV_FOLLOWER_CURRENT && row->match > 0;
}

static bool is_overdue(const struct ctl *ctl, uint64_t since_us)
{
	return clock_us(CLOCK_MONOTONIC) > since_us + (ctl->options.timeout_ms * 1000U);
}

static int promote(struct ctl *ctl, uint64_t id)
{
	return change_membership(ctl, &(struct kv_change){.type = KV_CHANGE_PROMOTE, .id = id});
}

/* Two voters are less available than one, so a single voter gets company only when two learners have the data. The other learner goes
 * first: if this command is interrupted in between, both voters are on hosts that have finished their join. The quorum then depends on
 * that learner, so it must have replied since the previous look. */
static int promote_other_learner(struct catch_up *catch_up)
{
	struct ctl *ctl = catch_up->ctl;
	uint64_t awaited = 0;
	for (uint32_t k = 0; k < ctl->membership.count; k++) {
		const struct kv_member *other = &ctl->membership.members[k];
		if (other->id == catch_up->member->id || other->role == KV_MEMBER_VOTER)
			continue;
		const struct kv_follower *row = ctl_heard_since(&catch_up->replication, other->id, catch_up->looked_us);
		if (row != NULL)
			catch_up->other_heard_us = catch_up->replication.asked_us;
		if (is_current(row))
			return promote(ctl, other->id);
		awaited = other->id;
	}
	catch_up->is_done = awaited == 0;
	if (catch_up->is_done || !is_overdue(ctl, catch_up->other_heard_us))
		return CTL_OK;
	return ctl_fail(CTL_TIMEOUT,
			"member %" PRIu64 " has the data, but stays a learner because member %" PRIu64
			" is down. Start that member or remove it, then run the same command again",
			catch_up->member->id, awaited);
}

static void show_progress(struct ctl *ctl, uint64_t id, const struct kv_follower *row)
{
	struct kv_member_status status;
	const struct kv_answer_body *answer = links_ask_one(&ctl->links, id, KV_REQUEST_STATUS, STATUS_US);
	if (answer != NULL && kv_status_decode(answer->data, answer->size, &status) && status.snapshot_receiving_bytes > 0)
		progress_show("bytes of the snapshot", status.snapshot_received_bytes, status.snapshot_receiving_bytes);
	else if (row != NULL)
		progress_show("entries of the log", row->match, row->match + row->lag_entries);
}

static int report_silence(const struct config_member *member)
{
	return ctl_fail(CTL_TIMEOUT,
			"the leader gets no answer from member %" PRIu64
			" at %s. Check that it runs, and that the firewalls of all members "
			"admit the others to TCP port %u. Then run the same command again. If this host is behind NAT and that is not its "
			"public address, follow \"Change the address of a host\" in raft-kv-operations(7) first",
			member->id, member->peer, config_port_of(member->peer));
}

/* Takes one look at the cluster, and promotes a member if that is due. */
static int catch_up_once(struct catch_up *catch_up)
{
	struct ctl *ctl = catch_up->ctl;
	const struct kv_membership *membership = &ctl->membership;
	uint64_t id = catch_up->member->id;
	ctl->deadline_us = ctl_deadline_us(ctl);
	CTL_TRY(ctl_ask_membership(ctl, &ctl->membership));
	if (!membership->committed)
		return CTL_OK;
	const struct kv_member *self = kv_membership_find(membership, id);
	if (self == NULL)
		return ctl_fail(CTL_FAILED, "member %" PRIu64 " was removed by another command meanwhile", id);
	catch_up->is_done = self->role == KV_MEMBER_VOTER;
	if (catch_up->is_done)
		return CTL_OK;
	catch_up->looked_us = catch_up->replication.asked_us;
	ctl_ask_replication(ctl, ctl->answerer_id, &catch_up->replication);
	const struct kv_follower *row = kv_replication_find(&catch_up->replication.table, id);
	bool is_heard = ctl_heard_since(&catch_up->replication, id, catch_up->looked_us) != NULL;
	if (is_heard)
		catch_up->heard_us = catch_up->replication.asked_us;
	if (is_overdue(ctl, catch_up->heard_us))
		return report_silence(catch_up->member);
	if (self->role == KV_MEMBER_LEARNER && is_current(row) && row->match >= membership->index) {
		if (count_voters(membership) == 1)
			return promote_other_learner(catch_up);
		return is_heard ? promote(ctl, id) : CTL_OK;
	}
	catch_up->other_heard_us = catch_up->heard_us;
	show_progress(ctl, id, row);
	return CTL_OK;
}

int join_catch_up(struct ctl *ctl, const struct config_member *member)
{
	uint64_t now_us = clock_us(CLOCK_MONOTONIC);
	struct catch_up catch_up = {
		.ctl = ctl, .member = member, .replication.asked_us = now_us, .heard_us = now_us, .other_heard_us = now_us};
	int code;
	while ((code = catch_up_once(&catch_up)) == CTL_OK && !catch_up.is_done)
		(void)ctl_pause(UINT64_MAX);
	progress_clear();
	if (code != CTL_OK)
		return code;
	unsigned n_voters = count_voters(&ctl->membership);
	unsigned tolerated = (n_voters - 1) / 2;
	if (kv_membership_find(&ctl->membership, member->id)->role != KV_MEMBER_VOTER)
		printf("Member %" PRIu64 " has the data. It stays a learner until a third member has joined, because two voters are less "
		       "available than one. No failure is tolerated yet.\n",
		       member->id);
	else if (tolerated == 0)
		printf("Member %" PRIu64 " votes. No failure is tolerated until there are three voters.\n", member->id);
	else
		printf("Member %" PRIu64 " votes. The cluster has %u voters, and tolerates the loss of %u.\n", member->id, n_voters,
		       tolerated);
	return CTL_OK;
}

uint64_t ctl_who_responds(const struct ctl *ctl, uint64_t id, const char *client)
{
	static struct config alone;
	struct survey survey;
	const struct config_member *known = config_find_member(&ctl->config, id);
	alone = ctl->config;
	alone.n_members = 1;
	alone.members[0] = known != NULL ? *known : (struct config_member){.id = id};
	if (client[0] != '\0')
		memcpy(alone.members[0].client, client, strlen(client) + 1);
	(void)survey_others(&ctl->access, &alone, &survey);
	return survey.members[0].has_status ? survey.members[0].status.id : 0;
}

/* Waits until the leader hears from the member, or has not heard from it for GONE_US. If the leader has not sent its table,
 * raftctl asks the member itself. The wait does not count against --timeout. */
int ctl_member_is_gone(struct ctl *ctl, const struct kv_member *member, bool *ret_gone)
{
	uint64_t began_us = clock_us(CLOCK_MONOTONIC), left_us = ctl->deadline_us > began_us ? ctl->deadline_us - began_us : 0;
	for (;;) {
		struct ctl_replication replication;
		CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_LEADER}));
		uint64_t leader = ctl->answerer_id;
		ctl_ask_replication(ctl, leader, &replication);
		const struct kv_follower *row = kv_replication_find(&replication.table, member->id);
		bool heard = leader == member->id || (row == NULL ? ctl_who_responds(ctl, member->id, member->client) == member->id
								  : ctl_heard_since(&replication, member->id, began_us) != NULL);
		*ret_gone = !heard && (clock_us(CLOCK_MONOTONIC) - began_us >= GONE_US || (row != NULL && row->silence_us >= GONE_US));
		ctl->deadline_us = clock_us(CLOCK_MONOTONIC) + left_us;
		if (heard || *ret_gone)
			return CTL_OK;
		(void)ctl_pause(UINT64_MAX);
	}
}
