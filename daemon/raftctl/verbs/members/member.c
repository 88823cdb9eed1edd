/*
 * raftctl member, bootstrap, snapshot, reload and transfer.
 *
 * A membership change is sent to the leader. The change is done when the leader shows it as committed.
 */
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/host/pause.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/membership.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/local/key_removal.h"
#include "daemon/raftctl/verbs/members/commands.h"
#include "kv/protocol/admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define REPLY_MARGIN_US 500000u /* raftctl stops asking this long before the deadline, because a further reply might come too late. */
#define STOP_US 3000000u	/* A removed member gets this time to stop before its key is revoked. */

static const char *role_name(uint8_t role)
{
	switch ((enum kv_member_role)role) {
	case KV_MEMBER_VOTER:
		return "voter";
	case KV_MEMBER_LEARNER:
		return "learner";
	case KV_MEMBER_JOINING:
		return "joining";
	}
	return "unknown";
}

/* member list ----------------------------------------------------------------------------------------- */

static void print_json(const struct kv_membership *membership)
{
	struct json json = ctl_json_begin();
	json_u64(&json, "index", membership->index);
	json_bool(&json, "committed", membership->committed);
	json_begin_array(&json, "members");
	for (uint32_t k = 0; k < membership->count; k++) {
		const struct kv_member *member = &membership->members[k];
		json_begin_object(&json, NULL);
		json_u64(&json, "id", member->id);
		json_string(&json, "role", role_name(member->role));
		json_hex(&json, "incarnation", member->incarnation);
		json_string(&json, "peer", member->peer);
		json_string(&json, "client", member->client);
		json_end_object(&json);
	}
	json_end_array(&json);
	ctl_json_end(&json);
}

static void print_table(const struct kv_membership *membership)
{
	printf("%-6s %-8s %-28s %s\n", "MEMBER", "ROLE", "PEER", "CLIENT");
	for (uint32_t k = 0; k < membership->count; k++) {
		const struct kv_member *member = &membership->members[k];
		printf("%-6" PRIu64 " %-8s %-28s %s\n", member->id, role_name(member->role), member->peer, member->client);
	}
	printf("The last change is entry %" PRIu64 "%s.\n", membership->index, membership->committed ? "" : ", which is not committed yet");
}

int ctl_member_list(struct ctl *ctl)
{
	struct kv_membership membership;
	CTL_TRY(ctl_ask_membership(ctl, &membership));
	if (ctl->options.json)
		print_json(&membership);
	else
		print_table(&membership);
	return CTL_OK;
}

/* member add, remove, promote and move ---------------------------------------------------------------- */

/* Returns true if the membership already contains the change. */
static bool is_made(const struct kv_change *change, const struct kv_membership *membership)
{
	const struct kv_member *member = kv_membership_find(membership, change->id);
	switch ((enum kv_change_type)change->type) {
	case KV_CHANGE_REMOVE:
		return member == NULL;
	case KV_CHANGE_PROMOTE:
		return member != NULL && member->role != KV_MEMBER_LEARNER;
	case KV_CHANGE_ADD:
	case KV_CHANGE_MOVE:
		return member != NULL && strcmp(member->peer, change->peer) == 0 && strcmp(member->client, change->client) == 0;
	}
	return false;
}

/* Waits until the membership in entry `index`, or a later membership, is committed. A new leader may have overwritten the entry, so the
 * committed membership must also contain the change. */
static int await_change(struct ctl *ctl, const struct kv_change *change, uint64_t index)
{
	for (;;) {
		struct kv_membership membership;
		CTL_TRY(ctl_ask_membership(ctl, &membership));
		/* A displaced leader reports no addresses, so only the index can show that its membership is the one with the change. */
		bool is_hidden = membership.index == index && kv_membership_lacks_endpoints(&membership);
		if (membership.committed && membership.index >= index && (is_hidden || is_made(change, &membership))) {
			printf("OK %" PRIu64 "\n", index);
			(void)fflush(stdout); /* The next step may take long, so the user should see this line now. */
			ctl->wrote = true;
			return CTL_OK;
		}
		if (membership.committed)
			return ctl_fail(CTL_FAILED, "the leader changed, and this change was lost. Check 'raftctl member list', "
						    "then try again");
		if (!ctl_pause(ctl->deadline_us))
			return ctl_fail(CTL_TIMEOUT, "the change was accepted, but not committed in time. 'raftctl "
						     "member list' shows when it is");
	}
}

static bool is_only_voter(const struct kv_membership *membership, uint64_t id)
{
	for (uint32_t k = 0; k < membership->count; k++)
		if ((membership->members[k].role == KV_MEMBER_VOTER) != (membership->members[k].id == id))
			return false;
	return true;
}

static int check_address(const struct kv_membership *membership, uint64_t id, const char *address)
{
	for (uint32_t k = 0; k < membership->count; k++) {
		const struct kv_member *other = &membership->members[k];
		if (other->id != id && (strcmp(other->peer, address) == 0 || strcmp(other->client, address) == 0))
			return ctl_fail(CTL_FAILED,
					"member %" PRIu64
					" has the address %s. To exchange two addresses, first move one member to an unused address",
					other->id, address);
	}
	return CTL_OK;
}

/* Prints an error if the membership does not allow the change. Returns CTL_OK if raftctl sees no obstacle. */
static int check_change(const struct kv_membership *membership, const struct kv_change *change)
{
	const struct kv_member *member = kv_membership_find(membership, change->id);
	bool adds = change->type == KV_CHANGE_ADD;
	if (adds && member != NULL)
		return ctl_fail(CTL_FAILED,
				"member %" PRIu64 " already exists, at %s. A new member needs an id that was never used. To correct the "
				"addresses of this one, use 'raftctl member move'",
				change->id, member->peer);
	if (!adds && member == NULL)
		return ctl_fail(CTL_FAILED, "there is no member %" PRIu64 ". See 'raftctl member list'", change->id);
	if (adds && membership->count == KV_MEMBERS_MAX)
		return ctl_fail(CTL_FAILED, "the cluster has %u members, and cannot have more", KV_MEMBERS_MAX);
	if (change->type == KV_CHANGE_PROMOTE && member->role == KV_MEMBER_VOTER)
		return ctl_fail(CTL_FAILED, "member %" PRIu64 " is already a voter", change->id);
	if (change->type == KV_CHANGE_REMOVE && is_only_voter(membership, change->id))
		return ctl_fail(CTL_FAILED, "member %" PRIu64 " is the only voter, and the last voter cannot be removed", change->id);
	if (!adds && change->type != KV_CHANGE_MOVE)
		return CTL_OK;
	CTL_TRY(check_address(membership, change->id, change->peer));
	return check_address(membership, change->id, change->client);
}

/* Handles a change that the leader rejected. A retried request is rejected if its first copy was executed and only the reply was lost. That
 * counts as success. It happens mostly when the leader removes itself. */
static int handle_rejection(struct ctl *ctl, const struct kv_change *change)
{
	struct kv_membership membership;
	bool repeated = ctl->repeated;
	char why[256]; /* The text is copied, because the next request overwrites the reply. */
	(void)snprintf(why, sizeof why, "%.*s", (int)ctl->answer.size, (const char *)ctl->answer.data);
	if (ctl_ask_membership(ctl, &membership) == CTL_OK) {
		if (repeated && is_made(change, &membership))
			return await_change(ctl, change, membership.index);
		CTL_TRY(check_change(&membership, change));
	}
	return ctl_fail(CTL_FAILED, "the leader rejected the change: %s", why);
}

static int ask_change(struct ctl *ctl, const struct kv_change *change)
{
	uint8_t body[24 + 2 * KV_ENDPOINT_MAX];
	const struct ctl_query query = {.type = KV_REQUEST_CHANGE,
					.body = body,
					.size = (uint32_t)kv_change_size(change),
					.write = true,
					.handles_rejection = true};
	kv_change_encode(body, change);
	CTL_TRY(ctl_ask(ctl, &query));
	if (ctl->answer.answer == KV_ANSWER_REFUSED)
		return handle_rejection(ctl, change);
	return ctl->answer.answer == KV_ANSWER_OK ? await_change(ctl, change, ctl->answer.number) : ctl_rejected(ctl);
}

static int set_endpoint(char *target, const char *text)
{
	const char *why;
	if (!config_parse_endpoint(text, &why))
		return ctl_fail(CTL_USAGE, "'%s' is not an address of a member: %s", text, why);
	if (strlen(text) > KV_ENDPOINT_MAX)
		return ctl_fail(CTL_USAGE, "the address is too long: at most %u characters are allowed", KV_ENDPOINT_MAX);
	memcpy(target, text, strlen(text) + 1);
	return CTL_OK;
}

/* member replace -------------------------------------------------------------------------------------- */

/* Warns unless the added or moved member responds at its new address. This is no error, because the operator may start the member later.
 * Comparing the addresses as text would miss another member at that address, because an address can have several spellings. */
static void check_new_address(const struct ctl *ctl, const struct kv_change *change)
{
	const struct config_member *before = config_find_member(&ctl->config, change->id);
	bool moves = change->type == KV_CHANGE_MOVE;
	/* If only the peer address changed, a reply from the client address proves nothing. */
	if (moves && before != NULL && strcmp(before->client, change->client) == 0 && strcmp(before->peer, change->peer) != 0) {
		printf("The member itself listens at the addresses in raft.conf on its host. Run 'raftctl init "
		       "--from-cluster' there, then restart it\n");
		return;
	}
	uint64_t responder = ctl_who_responds(ctl, change->id, change->client);
	if (responder == 0 && moves)
		ctl_note("member %" PRIu64
			 " does not respond at %s. If it is to stay there, run 'raftctl init --from-cluster' on its host, then restart it",
			 change->id, change->client);
	else if (responder == 0)
		ctl_note("no member responds at %s. Start member %" PRIu64
			 ". If it is running, check its addresses in raft.conf on its host",
			 change->client, change->id);
	else if (responder != change->id)
		ctl_note("member %" PRIu64 " responds at %s. Give member %" PRIu64 " its own addresses with 'raftctl member move'",
			 responder, change->client, change->id);
}

static int await_voter(struct ctl *ctl, uint64_t id)
{
	for (;;) {
		struct kv_membership membership;
		CTL_TRY(ctl_ask_membership(ctl, &membership));
		const struct kv_member *member = kv_membership_find(&membership, id);
		if (member == NULL)
			return ctl_fail(CTL_FAILED, "member %" PRIu64 " was removed by another command meanwhile", id);
		if (member->role == KV_MEMBER_VOTER && membership.committed)
			return CTL_OK;
		if (member->role == KV_MEMBER_LEARNER)
			return ctl_fail(CTL_FAILED, "member %" PRIu64 " is a learner. Give it a vote with 'raftctl member promote'", id);
		if (!ctl_pause(ctl->deadline_us - REPLY_MARGIN_US))
			return ctl_fail(CTL_TIMEOUT,
					"member %" PRIu64
					" was added, but has no vote yet. Is it running? The cluster expects it at %s and %s. Run "
					"the command again, with other addresses if these are wrong; --timeout lets it wait longer",
					id, member->peer, member->client);
	}
}

/* Makes later requests connect also to the new member, which may become leader as soon as the old member is removed. */
static void reach_new_member(struct ctl *ctl, const struct kv_change *add)
{
	struct config *config = &ctl->config;
	unsigned k = 0;
	while (k < config->n_members && config->members[k].id != add->id)
		k++;
	if (k < RAFT_MEMBERS_MAX) {
		struct config_member *member = &config->members[k];
		config->n_members += k == config->n_members;
		*member = (struct config_member){.id = add->id};
		memcpy(member->peer, add->peer, sizeof add->peer);
		memcpy(member->client, add->client, sizeof add->client);
	}
	links_close(&ctl->links);
}

/* Checks that the new member can be added once the old member is removed. The new member may reuse the old member's addresses. */
static int check_change_without(const struct kv_membership *membership, const struct kv_change *add, uint64_t old)
{
	struct kv_membership left = *membership;
	left.count = 0;
	for (uint32_t k = 0; k < membership->count; k++)
		if (membership->members[k].id != old)
			left.members[left.count++] = membership->members[k];
	return check_change(&left, add);
}

/* Returns true if an earlier attempt has added the new member with other addresses. A displaced leader reports no addresses. */
static bool needs_correction(const struct kv_change *add, const struct kv_membership *membership)
{
	return kv_membership_find(membership, add->id) != NULL && !kv_membership_lacks_endpoints(membership) && !is_made(add, membership);
}

static int correct_addresses(struct ctl *ctl, const struct kv_change *add, const struct kv_member *added)
{
	struct kv_change move = *add;
	move.type = KV_CHANGE_MOVE;
	printf("member %" PRIu64 " was added at %s and %s, so it is moved to the new addresses\n", add->id, added->peer, added->client);
	return ask_change(ctl, &move);
}

/* Replaces member `old` by a new member, and skips the steps that an earlier attempt has completed.
 * If the old member works, it is removed only after the new member has a vote, so that the number of copies never drops. If the old
 * member is gone, it is removed first, because it makes the quorum larger but never votes (Raft dissertation, section 4.1). */
static int replace_member(struct ctl *ctl, const struct kv_change *add, uint64_t old)
{
	const struct kv_change remove = {.type = KV_CHANGE_REMOVE, .id = old};
	struct kv_membership membership;
	if (old == add->id)
		return ctl_fail(CTL_USAGE,
				"a new member needs an id that was never used. If member %" PRIu64 " only has a new "
				"disk, run 'raftctl rejoin' on its host",
				old);
	CTL_TRY(ctl_ask_membership(ctl, &membership));
	const struct kv_member *old_member = kv_membership_find(&membership, old);
	bool old_is_there = old_member != NULL;
	const struct kv_member *new_member = kv_membership_find(&membership, add->id);
	bool new_is_there = new_member != NULL;
	if (!old_is_there && !new_is_there)
		return ctl_fail(CTL_FAILED, "there is no member %" PRIu64 ". See 'raftctl member list'", old);
	/* A voter has been reached at its addresses, so other addresses mean that the command names the wrong id. */
	if (new_is_there && needs_correction(add, &membership) && new_member->role == KV_MEMBER_VOTER)
		return ctl_fail(CTL_FAILED,
				"member %" PRIu64 " is already a voter, at %s and %s. Give the new member an id that was never used, or "
				"change these addresses with 'raftctl member move'",
				add->id, new_member->peer, new_member->client);
	bool is_gone = false;
	if (old_is_there)
		CTL_TRY(ctl_member_is_gone(ctl, old_member, &is_gone));
	if (is_gone) {
		if (!new_is_there)
			CTL_TRY(check_change_without(&membership, add, old));
		printf("member %" PRIu64 " does not respond, so it is removed first\n", old);
		CTL_TRY(ask_change(ctl, &remove));
		old_is_there = false;
	}
	if (!new_is_there)
		CTL_TRY(ask_change(ctl, add));
	else if (needs_correction(add, &membership))
		CTL_TRY(correct_addresses(ctl, add, new_member));
	check_new_address(ctl, add);
	reach_new_member(ctl, add);
	CTL_TRY(await_voter(ctl, add->id));
	printf("member %" PRIu64 " has a vote\n", add->id);
	return old_is_there ? ask_change(ctl, &remove) : CTL_OK;
}

static int parse_id(const char *text, uint64_t *ret)
{
	return config_parse_u64(text, 1, INT64_MAX, ret) ? CTL_OK
							 : ctl_fail(CTL_USAGE, "the id of a member must be a number from 1, not %s", text);
}

/* Parses the arguments ID PEER CLIENT. */
static int parse_member(char *const *arguments, struct kv_change *change)
{
	CTL_TRY(parse_id(arguments[0], &change->id));
	CTL_TRY(set_endpoint(change->peer, arguments[1]));
	return set_endpoint(change->client, arguments[2]);
}

static int place_member(struct ctl *ctl, struct kv_change *change)
{
	CTL_TRY(parse_member(ctl->arguments, change));
	CTL_TRY(ask_change(ctl, change));
	check_new_address(ctl, change);
	return CTL_OK;
}

/* The member needs its key to learn of its removal, so raftctl first waits for it to stop. */
static int revoke_credentials(struct ctl *ctl, uint64_t id)
{
	const uint64_t until_us = clock_us(CLOCK_MONOTONIC) + STOP_US;
	if (!ctl->options.revoke_credentials || ctl->config.keyed_ports.n_ranges == 0)
		return CTL_OK;
	while (config_find_member(&ctl->config, id) != NULL && ctl_who_responds(ctl, id, "") == id && ctl_pause(until_us))
		continue;
	const int code = key_remove_member(ctl, id);
	if (code == CTL_OK || code == CTL_NEGATIVE) /* The second status means that there was nothing to revoke. */
		return CTL_OK;
	return ctl_fail((enum ctl_exit)code,
			"member %" PRIu64
			" is removed, but its host may still have its credentials. Run: raftctl key remove member %" PRIu64,
			id, id);
}

int ctl_member_add(struct ctl *ctl)
{
	return place_member(ctl, &(struct kv_change){.type = KV_CHANGE_ADD, .flags = ctl->options.learner ? KV_CHANGE_STAY_LEARNER : 0});
}

int ctl_member_move(struct ctl *ctl)
{
	return place_member(ctl, &(struct kv_change){.type = KV_CHANGE_MOVE});
}

int ctl_member_promote(struct ctl *ctl)
{
	struct kv_change change = {.type = KV_CHANGE_PROMOTE};
	CTL_TRY(parse_id(ctl->arguments[0], &change.id));
	return ask_change(ctl, &change);
}

int ctl_member_remove(struct ctl *ctl)
{
	struct kv_change change = {.type = KV_CHANGE_REMOVE};
	CTL_TRY(parse_id(ctl->arguments[0], &change.id));
	CTL_TRY(key_check_member_removal(ctl, change.id));
	CTL_TRY(ask_change(ctl, &change));
	return revoke_credentials(ctl, change.id);
}

int ctl_member_replace(struct ctl *ctl)
{
	struct kv_change add = {.type = KV_CHANGE_ADD};
	uint64_t old = 0;
	if (parse_member(ctl->arguments + 1, &add) != CTL_OK || parse_id(ctl->arguments[0], &old) != CTL_OK)
		return CTL_USAGE;
	CTL_TRY(key_check_member_removal(ctl, old));
	CTL_TRY(replace_member(ctl, &add, old));
	return revoke_credentials(ctl, old);
}

/* bootstrap, snapshot, reload ---------------------------------------------------------------------------------- */

/* Sends a request to the member of --id, and prints `done` if the request succeeds. */
static int ask_one(struct ctl *ctl, uint8_t type, const char *done)
{
	if (ctl->options.id == 0)
		return ctl_fail(CTL_USAGE, "--id N is missing. It names the member to ask");
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.member = ctl->options.id, .type = type, .write = true}));
	printf("OK %s\n", done);
	if (ctl->answer.size > 0)
		printf("%.*s\n", (int)ctl->answer.size, (const char *)ctl->answer.data);
	return CTL_OK;
}

int ctl_bootstrap(struct ctl *ctl)
{
	static const struct neighbour_advice advice = {
		.text = "The cluster already exists, and bootstrap would create a second, empty one. Start the other "
			"members. If most members have lost their data for good, see \"Recover from quorum loss\" in raft-kv-recovery(7)"};
	if (ctl->options.id != 0)
		CTL_TRY(ctl_check_neighbours(ctl, ctl->options.id, &advice));
	return ask_one(ctl, KV_REQUEST_BOOTSTRAP, "the cluster is created");
}

int ctl_reload(struct ctl *ctl)
{
	return ask_one(ctl, KV_REQUEST_RELOAD, "the member has read its configuration");
}

int ctl_snapshot(struct ctl *ctl)
{
	return ask_one(ctl, KV_REQUEST_SNAPSHOT, "the member writes a snapshot");
}

/* transfer -------------------------------------------------------------------------------------------- */

/* A member ignores a transfer while it applies its log, and the leader would accept no writes until it gives up. A member that does not
 * reply is left to the leader. */
static int await_applied(struct ctl *ctl, uint64_t id)
{
	static const uint64_t reply_us = 500000;
	uint64_t deadline_us = ctl_deadline_us(ctl), goal = UINT64_MAX;
	struct kv_member_status status;
	do {
		const struct kv_answer_body *answer = links_ask_one(&ctl->links, id, KV_REQUEST_STATUS, reply_us);
		if (answer == NULL || !kv_status_decode(answer->data, answer->size, &status))
			return CTL_OK;
		goal = min_u64(goal, status.commit);
	} while (status.applied < goal && ctl_pause(deadline_us));
	if (status.applied >= goal)
		return CTL_OK;
	return ctl_fail(CTL_TIMEOUT, "member %" PRIu64 " still applies its log, so nothing was changed. Try again later", id);
}

/* Asks the leader to transfer its leadership to `target`, or to any member if `target` is 0. Then waits for a reply from the next leader.
 */
static int transfer_leadership(struct ctl *ctl, uint64_t target)
{
	uint8_t body[KV_TRANSFER_BODY_SIZE];
	const struct ctl_query query = {.type = KV_REQUEST_TRANSFER, .body = body, .size = sizeof body, .handles_rejection = true};
	kv_transfer_encode(body, target);
	if (target != 0)
		CTL_TRY(await_applied(ctl, target));
	CTL_TRY(ctl_ask(ctl, &query));
	if (ctl->answer.answer == KV_ANSWER_OK)
		return ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_LEADER, .former_leader = ctl->answerer_id});
	if (ctl->answer.size > 0)
		return ctl_rejected(ctl);
	return ctl_fail(CTL_FAILED,
			"the leader, member %" PRIu64
			", rejected the transfer, because the other member is not a voter or is not up to date",
			ctl->answerer_id);
}

int ctl_transfer(struct ctl *ctl)
{
	uint64_t target = 0;
	if (ctl->n_arguments == 1 &&
	    (!config_parse_u64(ctl->arguments[0], 1, INT64_MAX, &target) || config_find_member(&ctl->config, target) == NULL))
		return ctl_fail(CTL_USAGE, "there is no member %s. See 'raftctl member list'", ctl->arguments[0]);
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "transfer finds the leader itself. Leave out --id, and name the next "
					   "leader: raftctl transfer N");
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_LEADER}));
	if (ctl->answerer_id != target)
		CTL_TRY(transfer_leadership(ctl, target));
	if (target != 0 && ctl->answerer_id != target)
		return ctl_fail(CTL_FAILED, "member %" PRIu64 " became the leader, not member %" PRIu64, ctl->answerer_id, target);
	printf("leader %" PRIu64 ", term %" PRIu64 "\n", ctl->answerer_id, ctl->answer.term);
	return CTL_OK;
}
