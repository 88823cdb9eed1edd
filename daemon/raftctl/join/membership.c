/*
 * The changes of the membership that invite and join make. Each step looks at the committed membership first, so that it can be repeated.
 */
#include "daemon/raftctl/join/join.h"

#include "common/base/clock.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/progress.h"

#include <inttypes.h>
#include <string.h>

#define STATUS_US 200000U
#define HEARD_US 2000000U /* A learner that was silent for longer is not given a vote. */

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
	struct path why = path_format("it was not committed in time");
	uint64_t until_us = ctl_deadline_us(ctl);
	kv_change_encode(body, change);
	do {
		ctl->deadline_us = ctl_deadline_us(ctl);
		int code = ctl_ask_membership(ctl, &ctl->membership);
		if (code != CTL_OK || (ctl->membership.committed && is_made(change, &ctl->membership)))
			return code;
		if (!ctl->membership.committed)
			continue;
		code = ctl_ask(ctl, &query);
		if (code != CTL_OK)
			return code;
		if (ctl->answer.answer == KV_ANSWER_REFUSED)
			why = path_format("%.*s", (int)ctl->answer.size, (const char *)ctl->answer.data);
	} while (ctl_pause(until_us));
	const char *verb = change->type == KV_CHANGE_REMOVE ? "remove" : change->type == KV_CHANGE_ADD ? "add" : "promote";
	return ctl_fail(CTL_FAILED, "cannot %s member %" PRIu64 ": %s", verb, change->id, why.text);
}

int join_remove_member(struct ctl *ctl, uint64_t id)
{
	return change_membership(ctl, &(struct kv_change){.type = KV_CHANGE_REMOVE, .id = id});
}

int join_add_learner(struct ctl *ctl, const struct config_member *member)
{
	struct kv_change change = {.type = KV_CHANGE_ADD, .flags = KV_CHANGE_STAY_LEARNER, .id = member->id};
	memcpy(change.peer, member->peer, sizeof change.peer);
	memcpy(change.client, member->client, sizeof change.client);
	return change_membership(ctl, &change);
}

/* Catching up ----------------------------------------------------------------------------------------- */

static unsigned count_voters(const struct kv_membership *membership)
{
	unsigned n = 0;
	for (uint32_t k = 0; k < membership->count; k++)
		n += membership->members[k].role == KV_MEMBER_VOTER;
	return n;
}

static bool is_current(const struct kv_follower *row)
{
	return row != NULL && row->state == KV_FOLLOWER_CURRENT && row->match > 0 && row->silence_us < HEARD_US;
}

/* Returns the member that gets a vote next, or NULL if `self` stays a learner. Two voters are less available than one, so a single voter
 * gets company only when two learners have the data. The other learner goes first: if this command is interrupted in between, both voters
 * are on hosts that have finished their join. */
static const struct kv_member *choose_next_voter(const struct kv_membership *membership, const struct kv_replication *table,
						 const struct kv_member *self)
{
	if (count_voters(membership) > 1)
		return self;
	for (const struct kv_member *other = membership->members; other < membership->members + membership->count; other++)
		if (other != self && other->role != KV_MEMBER_VOTER && is_current(kv_replication_find(table, other->id)))
			return other;
	return NULL;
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
			"admit the others to TCP port %u. Then run the same command again",
			member->id, member->peer, config_port_of(member->peer));
}

/* Takes one look at the cluster, and promotes a member if that is due. *heard_us is when the leader last heard from the member. */
static int catch_up_once(struct ctl *ctl, const struct config_member *member, uint64_t *heard_us, bool *ret_done)
{
	const struct kv_membership *membership = &ctl->membership;
	struct ctl_replication replication;
	ctl->deadline_us = ctl_deadline_us(ctl);
	int code = ctl_ask_membership(ctl, &ctl->membership);
	if (code != CTL_OK || !membership->committed)
		return code;
	const struct kv_member *self = kv_membership_find(membership, member->id);
	if (self == NULL)
		return ctl_fail(CTL_FAILED, "member %" PRIu64 " was removed by another command meanwhile", member->id);
	*ret_done = self->role == KV_MEMBER_VOTER;
	if (*ret_done)
		return CTL_OK;
	ctl_ask_replication(ctl, ctl->answerer_id, &replication);
	const struct kv_follower *row = kv_replication_find(&replication.table, member->id);
	if (ctl_heard_since(&replication, member->id, *heard_us) != NULL)
		*heard_us = replication.asked_us;
	if (clock_us(CLOCK_MONOTONIC) > *heard_us + (ctl->options.timeout_ms * 1000U))
		return report_silence(member);
	if (self->role != KV_MEMBER_LEARNER || !is_current(row) || row->match < membership->index) {
		show_progress(ctl, member->id, row);
		return CTL_OK;
	}
	const struct kv_member *next = choose_next_voter(membership, &replication.table, self);
	*ret_done = next == NULL;
	return next != NULL ? change_membership(ctl, &(struct kv_change){.type = KV_CHANGE_PROMOTE, .id = next->id}) : CTL_OK;
}

int join_catch_up(struct ctl *ctl, const struct config_member *member)
{
	uint64_t heard_us = clock_us(CLOCK_MONOTONIC);
	bool done = false;
	int code;
	while ((code = catch_up_once(ctl, member, &heard_us, &done)) == CTL_OK && !done)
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
