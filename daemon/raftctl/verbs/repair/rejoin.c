/*
 * raftctl rejoin: moves the data of this host's stopped member aside, and lets the member copy the data of the running cluster. That
 * cluster may have another identity, as after a restore or a recovery. A member never does this by itself, because a drill could then erase
 * a cluster.
 *
 * The steps have an order in which the command can be killed at any point: raft.conf forbids a bootstrap before the directory is empty, and
 * the directory is empty before the cluster gets the member back.
 */
#include "common/base/assert.h"
#include "common/base/role.h"
#include "common/host/pause.h"
#include "common/host/progress.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/membership.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/verbs/repair/commands.h"
#include "daemon/raftctl/verbs/repair/own_member.h"
#include "kv/client/links/membership.h"

#include <inttypes.h>
#include <string.h>

struct rejoin {
	struct ctl *ctl;
	struct own_member own;
	struct census census; /* census.entries[0] is this host's member. */
	const struct census_entry *leader;
	const struct census_entry *second_leader;
	struct kv_membership members; /* This is the membership that the leader has reported. */
	struct key_view keys;	      /* These are the leader's credentials. keys.list is NULL if the cluster uses none. */
};

/* Finding the leader ----------------------------------------------------------------------------------- */

static bool ask_for_members(struct ctl *ctl, const struct census_entry *entry, struct kv_membership *ret)
{
	census_talk_to(ctl, entry->status.id, entry->client);
	const struct kv_answer_body *answer = census_ask(ctl, KV_REQUEST_MEMBERS);
	return answer != NULL && membership_from_answer(answer, ret);
}

/* The leader may have joined after this host saw the cluster last, so each member that knows a leader is asked for further addresses. */
static int take_census(struct rejoin *rejoin)
{
	struct ctl *ctl = rejoin->ctl;
	struct census *census = &rejoin->census;
	struct kv_membership members;
	own_member_list_addresses(&rejoin->own, true, census);
	if (ctl->n_arguments > 0)
		census_add(census, ctl->arguments[0]);
	for (unsigned k = 0; k < census->n; k++) {
		const struct census_entry *entry = &census->entries[k];
		if (!entry->is_asked)
			CTL_TRY(census_take(ctl, census));
		if (entry->has_status && entry->status.leader != 0 && ask_for_members(ctl, entry, &members))
			census_add_members(census, &members, 0);
	}
	return CTL_OK;
}

/* One member can reply at several addresses, but has one incarnation. */
static void find_leaders(struct rejoin *rejoin)
{
	const struct census *census = &rejoin->census;
	rejoin->leader = rejoin->second_leader = NULL;
	for (const struct census_entry *entry = census->entries; entry < census->entries + census->n; entry++) {
		if (!entry->has_status || entry->status.role != RAFT_LEADER)
			continue;
		if (rejoin->leader == NULL)
			rejoin->leader = entry;
		else if (rejoin->leader->status.incarnation != entry->status.incarnation)
			rejoin->second_leader = entry;
	}
}

static bool follows(const struct census_entry *entry, const struct kv_member_status *leader)
{
	/* A member has no identity until it has copied the data. */
	const bool is_other_cluster = entry->status.identity != 0 && entry->status.identity != leader->identity;
	return entry->has_status && entry->status.leader == leader->id && entry->status.term == leader->term && !is_other_cluster;
}

static bool is_present(const struct rejoin *rejoin, const struct kv_member *member)
{
	const struct census *census = &rejoin->census;
	for (const struct census_entry *entry = census->entries; entry < census->entries + census->n; entry++)
		if (follows(entry, &rejoin->leader->status) && entry->status.incarnation == member->incarnation)
			return true;
	return false;
}

/* A leader keeps its role for a moment after it has lost its quorum, and this host's member may be the missing vote. */
static bool has_quorum(const struct rejoin *rejoin)
{
	unsigned n_voters = 0, n_present = 0;
	for (const struct kv_member *member = rejoin->members.members; member < rejoin->members.members + rejoin->members.count; member++) {
		n_voters += member->role == KV_MEMBER_VOTER;
		n_present += member->role == KV_MEMBER_VOTER && is_present(rejoin, member);
	}
	return n_present > n_voters / 2;
}

static bool has_client_endpoint(const struct kv_membership *members, const char *client)
{
	for (uint32_t k = 0; k < members->count; k++)
		if (strcmp(members->members[k].client, client) == 0)
			return true;
	return false;
}

/* Fails if a member in `members` has rejected this host's credentials. If `members` is NULL, a rejection from any address fails. */
static int check_credentials(const struct census *census, const struct kv_membership *members)
{
	for (const struct census_entry *entry = census->entries; entry < census->entries + census->n; entry++)
		if (entry->rejects && (members == NULL || has_client_endpoint(members, entry->client)))
			return ctl_fail(CTL_UNREACHABLE,
					"the member at %s rejects the credentials of this host, so nothing was changed. " SEE_LOCKED_OUT,
					entry->client);
	return CTL_OK;
}

static int report_no_leader(const struct rejoin *rejoin)
{
	const struct ctl *ctl = rejoin->ctl;
	if (rejoin->leader != NULL && rejoin->second_leader != NULL)
		return ctl_fail(CTL_FAILED,
				"two clusters with the name %s have a leader: member %" PRIu64 " at %s, and member %" PRIu64
				" at %s. Nothing "
				"was changed. Stop all members of the cluster that you want to discard, and run 'raftctl rejoin' for each",
				ctl->config.cluster_name, rejoin->leader->status.id, rejoin->leader->client,
				rejoin->second_leader->status.id, rejoin->second_leader->client);
	if (check_credentials(&rejoin->census, NULL) != CTL_OK)
		return CTL_UNREACHABLE;
	return ctl_fail(
		CTL_NEGATIVE,
		"no leader with a quorum was found, so nothing was changed. If the cluster runs at addresses that this host does not "
		"know, name one: 'raftctl rejoin tcp://HOST:%u'. If the other members have their data, start them. Otherwise first "
		"run 'raftctl restore FILE' or 'raftctl recover' on one host; see raft-kv-recovery(7)",
		port_of_clients(&rejoin->own.file));
}

/* After CTL_OK, requests go to the leader. An election can hide the leader for a moment, so the search lasts for --timeout. */
static int find_leader(struct rejoin *rejoin)
{
	const uint64_t deadline_us = ctl_deadline_us(rejoin->ctl);
	do {
		CTL_TRY(take_census(rejoin));
		find_leaders(rejoin);
		const bool is_alone = rejoin->leader != NULL && rejoin->second_leader == NULL;
		if (is_alone && ask_for_members(rejoin->ctl, rejoin->leader, &rejoin->members) && has_quorum(rejoin))
			return CTL_OK;
	} while (ctl_pause(deadline_us));
	return report_no_leader(rejoin);
}

/* Checking that the member can follow this leader ------------------------------------------------------ */

static int check_addresses(const struct rejoin *rejoin)
{
	const struct config_member *own = rejoin->own.member;
	const struct kv_membership *members = &rejoin->members;
	if (kv_membership_lacks_endpoints(members))
		return ctl_fail(CTL_FAILED,
				"the leader's address differs from the one in its log. Correct it with 'raftctl member move' first");
	for (const struct kv_member *member = members->members; member < members->members + members->count; member++) {
		const bool is_here = strcmp(member->peer, own->peer) == 0;
		if (member->id == own->id && !is_here)
			return ctl_fail(CTL_FAILED,
					"the cluster has member %" PRIu64
					" at %s, and not at %s, so nothing was changed. If the member has "
					"moved to this host, run 'raftctl member move' first. Otherwise this host needs 'raftctl invite'",
					own->id, member->peer, own->peer);
		if (member->id != own->id && is_here)
			return ctl_fail(
				CTL_FAILED,
				"the cluster has member %" PRIu64 " at this member's address %s, so nothing was changed. Run 'raftctl "
				"invite --replace %" PRIu64 "' on a host of that cluster, and the printed command here, with --force",
				member->id, own->peer, member->id);
	}
	return CTL_OK;
}

static int check_key(struct rejoin *rejoin)
{
	struct ctl *ctl = rejoin->ctl;
	const struct config_member *own = rejoin->own.member;
	key_view_fini(&rejoin->keys);
	if (!config_is_keyed(&rejoin->own.file, own->peer))
		return CTL_OK;
	const struct kv_answer_body *answer = census_ask(ctl, KV_REQUEST_KEYS);
	if (answer == NULL || !key_view_decode(answer->data, answer->size, &rejoin->keys))
		return ctl_fail(CTL_TIMEOUT,
				"the leader has not sent its list of credentials, so nothing was changed. Run the command again");
	struct key key;
	bool is_readable = false;
	CTL_TRY(keyfiles_read_public(ctl->options.config_path, keyfiles_name(KEY_MEMBER, own->id).text, &key, &is_readable));
	/* An encrypted key cannot be compared, so any key of this member counts then. */
	const struct keyring *list = rejoin->keys.list;
	if (is_readable ? keyring_has(list, &key, KEY_MEMBER, own->id) : keyring_count(list, KEY_MEMBER, own->id) > 0)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "the cluster does not have the key of member %" PRIu64 ", so nothing was changed. " SEE_LOCKED_OUT,
			own->id);
}

static int check_log(const struct rejoin *rejoin)
{
	const struct own_member *own = &rejoin->own;
	const struct kv_member_status *leader = &rejoin->leader->status;
	if (own->data.last_index <= leader->last || rejoin->ctl->options.force)
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"%s ends with entry %" PRIu64 ", but the log of the leader, member %" PRIu64 ", only with entry %" PRIu64
			". Nothing was changed, because this member may have the newer data. To give them up, add --force. To keep them, "
			"and lose the writes that only the leader's cluster has, stop all other members, and run 'raftctl recover' here",
			own->directory.text, own->data.last_index, leader->id, leader->last);
}

static bool is_running(const struct rejoin *rejoin)
{
	return rejoin->own.uses_directory || rejoin->census.entries[0].has_status;
}

/* Sets *ret_is_following if the member already follows the leader. */
static int examine(struct rejoin *rejoin, bool *ret_is_following)
{
	const struct own_member *own = &rejoin->own;
	CTL_TRY(find_leader(rejoin));
	/* The leader may belong to the old cluster, whose hosts were replaced after a recovery and have booted again. The only sign of that
	 * is that the recovered member rejects this host's revoked credentials. */
	CTL_TRY(check_credentials(&rejoin->census, &rejoin->members));
	raft_assert(rejoin->leader != NULL);
	const struct census_entry *itself = &rejoin->census.entries[0];
	*ret_is_following = itself->status.id == own->member->id && follows(itself, &rejoin->leader->status);
	if (*ret_is_following)
		return CTL_OK;
	if (is_running(rejoin))
		return own_member_report_running(rejoin->ctl, own);
	CTL_TRY(check_addresses(rejoin));
	CTL_TRY(check_key(rejoin));
	return check_log(rejoin);
}

/* Asking, and changing the files ----------------------------------------------------------------------- */

/* A restore on a host with an outdated authorized_keys brings revoked keys back, and this member's old list may be the only evidence. */
static void name_unknown_keys(const struct rejoin *rejoin)
{
	const struct keyring *before = rejoin->own.data.keys, *now = rejoin->keys.list;
	bool has_heading = false;
	if (before == NULL || now == NULL || rejoin->own.data.identity == rejoin->leader->status.identity)
		return;
	for (size_t k = 0; k < keyring_size(now); k++) {
		const struct key_line *line = keyring_at(now, k);
		if (key_role_is_invitation(line->role) || keyring_has(before, &line->key, line->role, line->member))
			continue;
		if (!has_heading)
			ctl_note("the leader accepts these keys, which this member's cluster did not. If they are not new, they were "
				 "revoked and have come back. Revoke them again with 'raftctl key remove KEY':");
		has_heading = true;
		keyfiles_print_line(stderr, line);
	}
}

/* The cluster is examined again after the question, which may have waited for hours. */
static int ask(struct rejoin *rejoin)
{
	const struct own_member *own = &rejoin->own;
	const struct kv_member_status leader = rejoin->leader->status;
	bool is_following = false;
	printf("leader    member %" PRIu64 " at %s, whose log ends with entry %" PRIu64 "\n", leader.id, rejoin->leader->client,
	       leader.last);
	own_member_print_data(own);
	if (kv_membership_find(&rejoin->members, own->member->id) == NULL)
		printf("The cluster does not have member %" PRIu64 ", which will be added as a voter.\n", own->member->id);
	if (own->data.identity != 0 && own->data.identity != leader.identity)
		ctl_note("these data are from another cluster than the leader's, and may have writes that the leader lacks");
	name_unknown_keys(rejoin);
	if (rejoin->ctl->options.yes)
		return CTL_OK;
	CTL_TRY(own_member_confirm(rejoin->ctl, string_format("Give member %" PRIu64 " the leader's data?", own->member->id).text));
	CTL_TRY(examine(rejoin, &is_following));
	if (is_following || rejoin->leader->status.identity != leader.identity)
		return ctl_fail(CTL_FAILED, "the cluster has changed since the question, so nothing was changed. Run the command again");
	return CTL_OK;
}

/* An empty member knows the leader's key only from authorized_keys. */
static int save_keys(const struct rejoin *rejoin)
{
	const struct fixed_string path = path_beside(rejoin->ctl->options.config_path, "authorized_keys");
	bool changed = false;
	if (rejoin->keys.list == NULL || keyring_stamp(rejoin->keys.list).version == 0)
		return CTL_OK;
	file_remove_unfinished(path.text);
	return keyfiles_save(path.text, rejoin->keys.list, true, &changed);
}

static int empty_directory(const struct own_member *own)
{
	struct replacement replacement;
	if (!own->has_files)
		return CTL_OK;
	CTL_TRY(ctl_data_replaced(replace_begin(own->directory.text, ASIDE_NUMBERED, &replacement), &replacement));
	return own_member_install(own, &replacement);
}

static int prepare_member(struct rejoin *rejoin)
{
	struct ctl *ctl = rejoin->ctl;
	struct own_member *own = &rejoin->own;
	CTL_TRY(own_member_hold(ctl, own));
	CTL_TRY(own_member_write_config(ctl, own, &rejoin->members));
	CTL_TRY(save_keys(rejoin));
	CTL_TRY(empty_directory(own));
	if (kv_membership_find(&rejoin->members, own->member->id) != NULL)
		return CTL_OK;
	const int code = join_add_future_voter(ctl, own->member);
	return code == CTL_OK ? code : ctl_fail((enum ctl_exit)code, "the member is not added yet. Run the same command again");
}

/* Waiting for the data --------------------------------------------------------------------------------- */

/* Returns the member's entry in its own committed membership, once that has its new directory and its final role. */
static const struct kv_member *find_caught_up(struct ctl *ctl, const struct kv_member_status *status)
{
	const struct kv_answer_body *answer = census_ask(ctl, KV_REQUEST_MEMBERS);
	if (answer == NULL || !membership_from_answer(answer, &ctl->membership))
		return NULL;
	const struct kv_member *member = kv_membership_find(&ctl->membership, status->id);
	const bool is_applied = ctl->membership.committed && status->applied >= ctl->membership.index;
	return is_applied && member != NULL && member->incarnation == status->incarnation && member->role != KV_MEMBER_JOINING ? member
															       : NULL;
}

/* Returns the first health check that keeps the member from storing entries or voting, or 0. A lag under load does not count, and neither
 * does the suspension of a restored cluster, which the next `rejoin` may have to end. */
static uint64_t find_failed_check(const struct kv_member_status *status)
{
	const uint64_t failed = kv_status_failed_checks(status) & ~(uint64_t)(KV_CHECK_APPLIED | KV_CHECK_FOUNDING);
	return failed & -failed;
}

/* Waits until the member has all that was committed when the command found the leader. The wait has no limit while the copy makes progress,
 * because a large store can take long. */
static int await_data(const struct rejoin *rejoin, bool *ret_votes)
{
	struct ctl *ctl = rejoin->ctl;
	const struct config_member *own = rejoin->own.member;
	const struct kv_member *member = NULL;
	uint64_t deadline_us = ctl_deadline_us(ctl), progress = 0, failed_check = 0;
	bool is_ready = false;
	do {
		struct kv_member_status status;
		const struct kv_answer_body *answer = census_ask(ctl, KV_REQUEST_STATUS);
		if (answer == NULL || !kv_status_decode(answer->data, answer->size, &status))
			continue;
		if (member == NULL && status.applied + status.snapshot_received_bytes != progress)
			deadline_us = ctl_deadline_us(ctl);
		progress = status.applied + status.snapshot_received_bytes;
		if (status.snapshot_receiving_bytes > 0)
			progress_show("bytes of the snapshot", status.snapshot_received_bytes, status.snapshot_receiving_bytes);
		member = status.applied >= rejoin->leader->status.commit ? find_caught_up(ctl, &status) : NULL;
		failed_check = find_failed_check(&status);
		is_ready = member != NULL && failed_check == 0;
	} while (!is_ready && ctl_pause(deadline_us));
	progress_clear();
	*ret_votes = is_ready && member->role == KV_MEMBER_VOTER;
	if (is_ready)
		return CTL_OK;
	return ctl_fail(CTL_TIMEOUT,
			"member %" PRIu64 " is not ready (%s), so do not stop another member. Its disk may be full, where "
			"the old files take space too, or a firewall may keep the leader from %s. See: journalctl -e -u raft@%" PRIu64,
			own->id, failed_check != 0 ? kv_check_text(failed_check, true) : "it makes no progress in copying the data",
			own->peer, own->id);
}

/* A member that follows the leader may still lack the data, because an earlier `rejoin` has ended before the copy did. */
static int confirm_member(const struct rejoin *rejoin)
{
	bool votes = false;
	own_member_talk_to(rejoin->ctl, &rejoin->own);
	CTL_TRY(await_data(rejoin, &votes));
	printf("OK member %" PRIu64 " already belongs to the cluster that member %" PRIu64 " leads. Nothing was changed\n",
	       rejoin->own.member->id, rejoin->leader->status.id);
	return CTL_OK;
}

static int rejoin_member(struct rejoin *rejoin)
{
	bool is_following = false, is_started = false, votes = false;
	CTL_TRY(examine(rejoin, &is_following));
	if (is_following)
		return confirm_member(rejoin);
	CTL_TRY(ask(rejoin));
	CTL_TRY(prepare_member(rejoin));
	CTL_TRY(own_member_start(rejoin->ctl, &rejoin->own, &is_started));
	if (!is_started)
		return CTL_OK;
	CTL_TRY(await_data(rejoin, &votes));
	printf("OK member %" PRIu64 " has the data, and %s\n", rejoin->own.member->id, votes ? "votes" : "is a learner");
	return CTL_OK;
}

int ctl_rejoin(struct ctl *ctl)
{
	static struct rejoin rejoin;
	const char *why = "it is too long";
	if (ctl->n_arguments > 0 && (strlen(ctl->arguments[0]) > KV_ENDPOINT_MAX || !config_parse_endpoint(ctl->arguments[0], &why)))
		return ctl_fail(CTL_USAGE, "%s is not the client endpoint of a member: %s", ctl->arguments[0], why);
	rejoin.ctl = ctl;
	int code = own_member_open(ctl, &rejoin.own);
	if (code == CTL_OK)
		code = rejoin_member(&rejoin);
	key_view_fini(&rejoin.keys);
	own_member_close(&rejoin.own);
	return code;
}
