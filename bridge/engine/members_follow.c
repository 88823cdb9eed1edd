/*
 * See members.h: who belongs to the cluster. What the log says decides. Until a member has told it, the members of the
 * configuration file are tried, and in turn with them those that were remembered: either may be out of date.
 */
#include "bridge/common/membership.h"
#include "bridge/engine/members_internal.h"

#include "daemon/base/assert.h"
#include "daemon/service/service.h"

#include <errno.h>
#include <string.h>

#define ASK_MS 500u	   /* the membership is asked for this often at most */
#define ASK_AGAIN_MS 5000u /* and this often in any case: nobody tells of a member that joins */
#define OTHERS_MS 2000u	   /* without a word from anybody for this long, others are tried */

static bool is_open(const struct members *members, uint64_t id)
{
	for (unsigned k = 0; k < members->n; k++)
		if (members->members[k].id == id)
			return true;
	return false;
}

/* Connects to these members and to no others. 0, or the last negative errno: not to all of them. */
static int connect_to(struct members *members, const struct kv_membership *membership, bool quiet, uint64_t now_ms)
{
	int result = 0;
	for (unsigned k = 0; k < members->n; k++) {
		struct member *member = &members->members[k];
		const struct kv_member *now = kv_membership_find(membership, member->id);
		bool moved = now != NULL && now->client[0] != '\0' && strcmp(now->client, member->endpoint) != 0;
		bool rekeyed = member->keyed != config_is_keyed(members->config, member->endpoint);
		if (member->id == 0 || (now != NULL && !moved && !rekeyed))
			continue;
		if (!quiet && (now == NULL || moved))
			service_log(6, "member-left", "member %llu at %s %s", (unsigned long long)member->id,
				    member->endpoint, moved ? "moved" : "left the cluster");
		members_close(members, k, now_ms);
	}
	for (uint32_t k = 0; k < membership->count; k++) {
		const struct kv_member *member = &membership->members[k];
		if (is_open(members, member->id) || member->client[0] == '\0')
			continue;
		int r = members_open(members, member->id, member->client);
		if (r < 0)
			result = r;
		if (r < 0 && r != -ENOKEY && !members->partial) /* said once; missing keys are the owner's to report */
			service_log(3, "member-unreachable", "cannot connect to member %llu at %s: %s; trying again",
				    (unsigned long long)member->id, member->client, strerror(-r));
		else if (r == 0 && !quiet)
			service_log(6, "member-joined", "member %llu at %s belongs to the cluster",
				    (unsigned long long)member->id, member->client);
	}
	return result;
}

/* The file and the memory -------------------------------------------------------------------------------- */

int members_begin(struct members *members, const struct members_options *options)
{
	membership_from_config(options->config, &members->file);
	if (options->remembered != NULL)
		members->known = *options->remembered;
	int r = connect_to(members, &members->file, true, 0);
	return r == -ENOKEY ? 0 : r; /* a reload may bring the keys */
}

void members_configure(struct members *members)
{
	membership_from_config(members->config, &members->file);
	members->file_is_new = true;
}

/* Nobody answers: the file may name members that are gone, or the members may have moved since they were heard. */
void members_try_others(struct members *members, uint64_t now_ms)
{
	if (members->news_ms == 0)
		members->news_ms = now_ms; /* the start */
	if ((members->known.count == 0 && !members->file_is_new) || now_ms < members->news_ms + OTHERS_MS)
		return;
	members->news_ms = now_ms;
	members->uses_known = !members->uses_known && !members->file_is_new;
	members->file_is_new = false;
	members->index = 0; /* whatever one of them tells is followed */
	members->partial =
		connect_to(members, members->uses_known ? &members->known : &members->file, true, now_ms) < 0;
}

/* What the members tell ---------------------------------------------------------------------------------- */

/* A change adds or removes one member; all of a cluster that was founded anew are others, whatever their ids. */
static bool is_same_cluster(const struct kv_membership *before, const struct kv_membership *now)
{
	for (uint32_t k = 0; k < now->count; k++) {
		const struct kv_member *member = kv_membership_find(before, now->members[k].id);
		if (member != NULL && member->incarnation == now->members[k].incarnation)
			return true;
	}
	return before->index == 0; /* nothing is known */
}

static void confirm(struct members *members)
{
	if (!is_same_cluster(&members->confirmed_by, &members->heard)) {
		members->founding++;
		service_log(4, "cluster-replaced",
			    "the members belong to a cluster that was founded, restored or recovered since they were "
			    "last heard; writes that were not answered may be lost");
	}
	members->confirmed_by = members->heard;
	members->confirmed = members->generation;
}

static bool is_same(const struct kv_membership *a, const struct kv_membership *b)
{
	bool same = a->index == b->index && a->count == b->count;
	for (uint32_t k = 0; same && k < a->count; k++) {
		const struct kv_member *one = &a->members[k];
		const struct kv_member *other = &b->members[k];
		same = one->id == other->id && one->incarnation == other->incarnation && one->role == other->role &&
		       strcmp(one->peer, other->peer) == 0 && strcmp(one->client, other->client) == 0;
	}
	return same;
}

void members_follow(struct members *members, uint64_t now_ms)
{
	const struct kv_membership *heard = &members->heard;
	bool again = members->partial && heard->index == members->index;
	if (!members->has_heard)
		return;
	members->has_heard = false;
	if (members->heard_from == members->search.leader)
		confirm(members);
	if (!heard->committed || (heard->index <= members->index && !again))
		return;
	members->index = heard->index;
	members->partial = connect_to(members, heard, false, now_ms) < 0;
	members->uses_known = true;
	if (is_same(&members->known, heard))
		return;
	members->known = *heard;
	if (members->events.learned != NULL)
		members->events.learned(members->events.arg, heard);
}

/* Only noted: the connection that it came over may be one that is to be closed. */
void members_take_membership(struct members *members, unsigned k, const struct kv_frame_item *item)
{
	struct kv_answer_body answer;
	struct kv_membership heard = {0};
	if (!kv_reply_decode(item->body, item->size, &answer))
		return;
	if (!membership_from_answer(&answer, &heard)) {
		if (members->search.leader == (int)k)
			members->confirmed = members->generation; /* it is too old to tell */
		return;
	}
	if (members->has_heard && members->heard_from == members->search.leader)
		return; /* the leader's word counts */
	members->heard = heard;
	members->heard_from = (int)k;
	members->has_heard = true;
}

bool members_is_confirmed(const struct members *members)
{
	return members->confirmed == members->generation;
}

uint64_t members_founding(const struct members *members)
{
	return members->founding;
}

/* Asking ------------------------------------------------------------------------------------------------ */

uint64_t members_membership_due_ms(const struct members *members)
{
	return members->asked_ms + (members->wanted ? ASK_MS : ASK_AGAIN_MS);
}

/* Asks the leader, or when there is none that answers everybody: the leader may be one that is not known here. */
void members_ask_membership(struct members *members, int leader, uint64_t now_ms)
{
	members->wanted |= leader == MEMBERS_NONE || !members_is_confirmed(members);
	if (now_ms < members_membership_due_ms(members))
		return;
	members->asked_ms = now_ms;
	members->wanted = leader == MEMBERS_NONE;
	for (unsigned k = 0; k < members->n; k++) {
		if (!members->members[k].link.up || (leader != MEMBERS_NONE && leader != (int)k))
			continue;
		if (members_add(members, k, ID_MEMBERSHIP, KV_REQUEST_MEMBERS, 0) != NULL &&
		    members_send(members, k, now_ms) < 0)
			members->wanted = true;
	}
}
