/*
 * raftctl member, bootstrap, snapshot, reload and transfer.
 *
 * A change of the members is sent to the leader. The change is done when the leader shows it as committed.
 */
#include "bridge/raftctl/raftctl.h"

#include "bridge/raftctl/call.h"
#include "bridge/raftctl/survey.h"
#include "daemon/base/clock.h"
#include "daemon/metrics/json.h"
#include "kv/protocol/admin.h"
#include "kv/protocol/facts.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PAUSE_US 50000u
#define ANSWER_MARGIN_US 500000u /* raftctl stops asking this long before the deadline, because a further answer might come too late. */
/* A member counts as gone after this silence. A shorter silence may be a pause or a restart. */
#define GONE_US 10000000u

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
	struct json json = {.file = stdout};
	json_begin_object(&json, NULL);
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
	json_end_object(&json);
	(void)putchar('\n');
}

static void print_table(const struct kv_membership *membership)
{
	printf("%-6s %-8s %-28s %s\n", "MEMBER", "ROLE", "PEER", "CLIENT");
	for (uint32_t k = 0; k < membership->count; k++) {
		const struct kv_member *member = &membership->members[k];
		printf("%-6" PRIu64 " %-8s %-28s %s\n", member->id, role_name(member->role), member->peer,
		       member->client);
	}
	printf("The last change is entry %" PRIu64 "%s.\n", membership->index,
	       membership->committed ? "" : ", which is not committed yet");
}

static int list(struct ctl *ctl, struct ctl_call *call)
{
	struct kv_membership membership;
	int code = ctl_call_membership(call, &membership);
	if (code != CTL_OK)
		return code;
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
		return member != NULL && strcmp(member->peer, change->peer) == 0 &&
		       strcmp(member->client, change->client) == 0;
	}
	return false;
}

/* Waits until the membership in entry `index`, or a later membership, is committed. A new leader may have overwritten the entry, so the
 * committed membership must also contain the change. */
static int await_change(struct ctl_call *call, const struct kv_change *change, uint64_t index)
{
	for (;;) {
		struct kv_membership membership;
		int code = ctl_call_membership(call, &membership);
		if (code != CTL_OK)
			return code;
		if (membership.committed && membership.index >= index && is_made(change, &membership)) {
			printf("OK %" PRIu64 "\n", index);
			(void)fflush(stdout); /* The next step may take long, so the user should see this line now. */
			call->wrote = true;
			return CTL_OK;
		}
		if (membership.committed)
			return ctl_fail(CTL_FAILED,
					"the leader changed, and this change was lost. Check 'raftctl member list', "
					"then try again");
		if (clock_us(CLOCK_MONOTONIC) >= call->deadline_us)
			return ctl_fail(CTL_TIMEOUT, "the change was accepted, but not committed in time. 'raftctl "
						     "member list' shows when it is");
		(void)usleep(PAUSE_US);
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
			return ctl_fail(CTL_FAILED, "member %" PRIu64 " has the address %s", other->id, address);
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
				"member %" PRIu64 " exists already. A new member needs an id that was never used",
				change->id);
	if (!adds && member == NULL)
		return ctl_fail(CTL_FAILED, "there is no member %" PRIu64 ". See 'raftctl member list'", change->id);
	if (adds && membership->count == KV_MEMBERS_MAX)
		return ctl_fail(CTL_FAILED, "the cluster has %u members, and cannot have more", KV_MEMBERS_MAX);
	if (change->type == KV_CHANGE_PROMOTE && member->role == KV_MEMBER_VOTER)
		return ctl_fail(CTL_FAILED, "member %" PRIu64 " is a voter already", change->id);
	if (change->type == KV_CHANGE_REMOVE && is_only_voter(membership, change->id))
		return ctl_fail(CTL_FAILED, "member %" PRIu64 " is the only voter: the last voter cannot be removed",
				change->id);
	if (!adds && change->type != KV_CHANGE_MOVE)
		return CTL_OK;
	int code = check_address(membership, change->id, change->peer);
	return code == CTL_OK ? check_address(membership, change->id, change->client) : code;
}

/* Handles a change that the leader refused. A repeated request is refused if its first copy was executed and only the answer was lost. That
 * counts as success. It happens mostly when the leader removes itself. */
static int take_refusal(struct ctl_call *call, const struct kv_change *change, const struct kv_answer_body *answer)
{
	struct kv_membership membership;
	bool repeated = call->repeated;
	char why[256]; /* The text is copied, because the next question overwrites the answer. */
	(void)snprintf(why, sizeof why, "%.*s", (int)answer->size, (const char *)answer->data);
	if (ctl_call_membership(call, &membership) == CTL_OK) {
		if (repeated && is_made(change, &membership))
			return await_change(call, change, membership.index);
		int code = check_change(&membership, change);
		if (code != CTL_OK)
			return code;
	}
	return ctl_fail(CTL_FAILED, "the leader refused the change: %s", why);
}

static int ask_change(struct ctl_call *call, const struct kv_change *change)
{
	uint8_t body[24 + 2 * KV_ENDPOINT_MAX];
	struct kv_answer_body answer;
	kv_change_encode(body, change);
	struct ctl_question question = {
		.type = KV_REQUEST_CHANGE, .body = body, .size = (uint32_t)kv_change_size(change), .write = true};
	int code = ctl_call_leader(call, &question, &answer);
	if (code != CTL_OK)
		return code;
	if (answer.answer == KV_ANSWER_REFUSED)
		return take_refusal(call, change, &answer);
	if (answer.answer != KV_ANSWER_OK)
		return ctl_call_refused(&answer);
	return await_change(call, change, answer.number);
}

static int set_endpoint(char *target, const char *text)
{
	const char *why;
	if (!config_parse_endpoint(text, &why))
		return ctl_fail(CTL_USAGE, "'%s' is not an address of a member: %s", text, why);
	if (strlen(text) > KV_ENDPOINT_MAX)
		return ctl_fail(CTL_USAGE, "the address is too long: at most %u characters are allowed",
				KV_ENDPOINT_MAX);
	memcpy(target, text, strlen(text) + 1);
	return CTL_OK;
}

/* member replace -------------------------------------------------------------------------------------- */

static bool take_id(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	uint64_t *id = arg;
	struct kv_member_status status;
	(void)link;
	if (kv_status_decode(answer->data, answer->size, &status))
		*id = status.id;
	return true;
}

/* Returns the id of the member that answers at the address `client`, or 0 if no member answers in time. If `client` is empty, the
 * configured address of member `id` is used. */
static uint64_t who_answers(const struct ctl *ctl, uint64_t id, const char *client)
{
	static struct config alone;
	struct ctl_links links;
	uint64_t answered = 0;
	const struct config_member *known = config_find_member(&ctl->config, id);
	alone = ctl->config;
	alone.n_members = 1;
	alone.members[0] = known != NULL ? *known : (struct config_member){.id = id};
	if (client[0] != '\0')
		memcpy(alone.members[0].client, client, strlen(client) + 1);
	if (ctl_links_open(&ctl->access, &alone, 0, &links) != 0 ||
	    ctl_ask_all(&links, KV_REQUEST_STATUS, 2 * links.connect_us, take_id, &answered) != 0)
		answered = 0;
	ctl_links_close(&links);
	return answered;
}

/* Warns and returns true if a different member answers at the new address. Comparing the addresses as text would miss this conflict,
 * because an address can have several spellings. */
static bool report_other(const struct kv_change *change, uint64_t answered)
{
	if (answered == 0 || answered == change->id)
		return false;
	ctl_note("member %" PRIu64 " answers at %s. Give member %" PRIu64
		 " its own addresses with 'raftctl member move'",
		 answered, change->client, change->id);
	return true;
}

/* Warns if the new member does not answer. This is no error, because the operator may start the member later. */
static void check_new_member(const struct ctl *ctl, const struct kv_change *add)
{
	uint64_t answered = who_answers(ctl, add->id, add->client);
	if (!report_other(add, answered) && answered == 0)
		ctl_note("nobody answers at %s. Start member %" PRIu64
			 ". If it runs, compare its addresses in raft.conf on its host",
			 add->client, add->id);
}

/* Prints the steps that remain after a move. Prints nothing if the member already answers at its new address. */
static void check_moved_member(const struct ctl *ctl, const struct kv_change *move)
{
	const struct config_member *before = config_find_member(&ctl->config, move->id);
	uint64_t answered = 0;
	/* If only the peer address changed, an answer at the client address proves nothing. */
	bool only_peer =
		before != NULL && strcmp(before->client, move->client) == 0 && strcmp(before->peer, move->peer) != 0;
	if (only_peer)
		printf("The member itself listens at the addresses in raft.conf on its host. Run 'raftctl init "
		       "--from-cluster' there, then restart it\n");
	else
		answered = who_answers(ctl, move->id, move->client);
	if (!only_peer && !report_other(move, answered) && answered == 0)
		ctl_note("member %" PRIu64
			 " does not answer at %s. On its host, run 'raftctl init --from-cluster', then restart "
			 "the member",
			 move->id, move->client);
}

static int await_voter(struct ctl_call *call, uint64_t id)
{
	for (;;) {
		struct kv_membership membership;
		int code = ctl_call_membership(call, &membership);
		if (code != CTL_OK)
			return code;
		const struct kv_member *member = kv_membership_find(&membership, id);
		if (member == NULL)
			return ctl_fail(CTL_FAILED, "member %" PRIu64 " was removed by another command meanwhile", id);
		if (member->role == KV_MEMBER_VOTER && membership.committed)
			return CTL_OK;
		if (member->role == KV_MEMBER_LEARNER)
			return ctl_fail(CTL_FAILED,
					"member %" PRIu64 " is a learner. Give it a vote with 'raftctl member promote'",
					id);
		if (clock_us(CLOCK_MONOTONIC) + ANSWER_MARGIN_US >= call->deadline_us)
			return ctl_fail(
				CTL_TIMEOUT,
				"member %" PRIu64
				" was added, but has no vote yet. Is it running? Then run the same command again; "
				"--timeout lets it wait longer",
				id);
		(void)usleep(PAUSE_US);
	}
}

/* Reopens the links so that they include the new member, which may become leader as soon as the old member is removed. */
static int reach_new_member(struct ctl *ctl, struct ctl_call *call, const struct kv_change *add)
{
	struct config *config = &ctl->config;
	if (config_find_member(config, add->id) == NULL && config->n_members < RAFT_MEMBERS_MAX) {
		struct config_member *member = &config->members[config->n_members++];
		*member = (struct config_member){.id = add->id};
		memcpy(member->peer, add->peer, sizeof add->peer);
		memcpy(member->client, add->client, sizeof add->client);
	}
	ctl_links_close(call->links);
	*call = (struct ctl_call){.links = call->links, .deadline_us = call->deadline_us, .wrote = call->wrote};
	return ctl_links_open(&ctl->access, config, 0, call->links) == 0 ? CTL_OK : CTL_FAILED;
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

/* Waits until the leader hears from the member, or has not heard from it for GONE_US. A leader before version 0.5 does not report this, so
 * raftctl then asks the member itself. The wait does not count against --timeout. */
static int find_out_if_gone(const struct ctl *ctl, struct ctl_call *call, const struct kv_member *member,
			    bool *ret_gone)
{
	uint64_t began_us = clock_us(CLOCK_MONOTONIC),
		 left_us = call->deadline_us > began_us ? call->deadline_us - began_us : 0;
	for (;;) {
		struct ctl_replication replication;
		uint64_t leader, term;
		int code = ctl_call_find_leader(call, 0, &leader, &term);
		if (code != CTL_OK)
			return code;
		ctl_ask_replication(ctl, leader, &replication);
		const struct kv_follower *row = kv_replication_find(&replication.table, member->id);
		bool heard = leader == member->id ||
			     (row == NULL ? who_answers(ctl, member->id, member->client) == member->id
					  : ctl_heard_since(&replication, member->id, began_us) != NULL);
		*ret_gone = !heard && (clock_us(CLOCK_MONOTONIC) - began_us >= GONE_US ||
				       (row != NULL && row->silence_us >= GONE_US));
		call->deadline_us = clock_us(CLOCK_MONOTONIC) + left_us;
		if (heard || *ret_gone)
			return CTL_OK;
		(void)usleep(PAUSE_US);
	}
}

/* Replaces member `old` by a new member, and skips the steps that an earlier attempt has completed.
 * If the old member works, it is removed only after the new member has a vote, so that the number of copies never drops. If the old
 * member is gone, it is removed first, because it makes the required majority larger but never votes (Raft dissertation, section 4.1). */
static int replace_member(struct ctl *ctl, struct ctl_call *call, const struct kv_change *add, uint64_t old)
{
	const struct kv_change remove = {.type = KV_CHANGE_REMOVE, .id = old};
	struct kv_membership membership;
	int code = ctl_call_membership(call, &membership);
	if (code != CTL_OK)
		return code;
	const struct kv_member *old_member = kv_membership_find(&membership, old);
	bool old_is_there = old_member != NULL;
	bool new_is_there = kv_membership_find(&membership, add->id) != NULL;
	if (!old_is_there && !new_is_there)
		return ctl_fail(CTL_FAILED, "there is no member %" PRIu64 ". See 'raftctl member list'", old);
	bool is_gone = false;
	if (old_is_there)
		code = find_out_if_gone(ctl, call, old_member, &is_gone);
	if (code == CTL_OK && is_gone) {
		if (!new_is_there)
			code = check_change_without(&membership, add, old);
		if (code != CTL_OK)
			return code;
		printf("member %" PRIu64 " does not answer, so it is removed first\n", old);
		code = ask_change(call, &remove);
		old_is_there = false;
	}
	if (code == CTL_OK && !new_is_there)
		code = ask_change(call, add);
	if (code == CTL_OK)
		check_new_member(ctl, add);
	if (code == CTL_OK)
		code = reach_new_member(ctl, call, add);
	if (code == CTL_OK)
		code = await_voter(call, add->id);
	if (code == CTL_OK)
		printf("member %" PRIu64 " has a vote\n", add->id);
	return code == CTL_OK && old_is_there ? ask_change(call, &remove) : code;
}

/* The arguments are OLD-ID ID PEER CLIENT. The caller has already parsed the last three into `add`. */
static int replace(struct ctl *ctl, struct ctl_call *call, const struct kv_change *add)
{
	uint64_t old;
	if (!config_parse_u64(ctl->arguments[1], 1, INT64_MAX, &old))
		return ctl_fail(CTL_USAGE, "the id of a member must be a number from 1, not %s", ctl->arguments[1]);
	if (old == add->id)
		return ctl_fail(CTL_USAGE,
				"a new member needs an id that was never used. If member %" PRIu64
				" only has a new disk, "
				"start it with an empty directory: it joins by itself",
				old);
	return replace_member(ctl, call, add, old);
}

struct member_command {
	const char *name;
	enum kv_change_type type;
	int n_arguments;
	int id_position;
};

static const struct member_command member_commands[] = {
	{"add", KV_CHANGE_ADD, 3, 1},	  {"remove", KV_CHANGE_REMOVE, 1, 1}, {"promote", KV_CHANGE_PROMOTE, 1, 1},
	{"replace", KV_CHANGE_ADD, 4, 2}, {"move", KV_CHANGE_MOVE, 3, 1},
};

/* Parses the arguments into *ret. Returns CTL_OK or CTL_USAGE. */
static int parse_change(const struct ctl *ctl, struct kv_change *ret)
{
	const struct member_command *command = NULL;
	for (size_t k = 0; k < sizeof member_commands / sizeof member_commands[0]; k++)
		if (strcmp(member_commands[k].name, ctl->arguments[0]) == 0)
			command = &member_commands[k];
	if (command == NULL)
		return ctl_fail(CTL_USAGE,
				"member must be followed by list, add, remove, replace, promote or move, not %s",
				ctl->arguments[0]);
	if (ctl->n_arguments != 1 + command->n_arguments)
		return ctl_fail(CTL_USAGE, "member %s needs these arguments: %s", command->name,
				command->n_arguments == 1   ? "ID"
				: command->n_arguments == 3 ? "ID PEER-ENDPOINT CLIENT-ENDPOINT"
							    : "OLD-ID ID PEER-ENDPOINT CLIENT-ENDPOINT");
	*ret = (struct kv_change){.type = (uint8_t)command->type,
				  .flags = ctl->options.learner ? KV_CHANGE_STAY_LEARNER : 0};
	if (!config_parse_u64(ctl->arguments[command->id_position], 1, INT64_MAX, &ret->id))
		return ctl_fail(CTL_USAGE, "the id of a member must be a number from 1, not %s",
				ctl->arguments[command->id_position]);
	if (ctl->options.learner && strcmp(command->name, "add") != 0)
		return ctl_fail(CTL_USAGE, "--learner can only be used with member add");
	if (command->n_arguments == 1)
		return CTL_OK;
	int code = set_endpoint(ret->peer, ctl->arguments[command->id_position + 1]);
	return code == CTL_OK ? set_endpoint(ret->client, ctl->arguments[command->id_position + 2]) : code;
}

/* Reminds the operator to remove the access keys of a removed member. The keys are not removed automatically: the member needs its key to
 * learn of its removal, and may be added again. */
static void remind_of_keys(const struct ctl *ctl, const struct kv_change *change)
{
	bool removes = change->type == KV_CHANGE_REMOVE || strcmp(ctl->arguments[0], "replace") == 0;
	if (removes && ctl->config.keyed_ports.n_ranges > 0)
		ctl_note("the host of member %s still has its access keys. Take them away: raftctl key remove "
			 "member %s",
			 ctl->arguments[1], ctl->arguments[1]);
}

int ctl_member(struct ctl *ctl)
{
	struct kv_change change = {0};
	struct ctl_links links;
	struct ctl_call call = {.links = &links, .deadline_us = ctl_deadline_us(ctl)};
	bool show = strcmp(ctl->arguments[0], "list") == 0;
	int code = CTL_OK;
	if (show && ctl->n_arguments > 1)
		return ctl_fail(CTL_USAGE, "member list has no arguments");
	if (!show)
		code = parse_change(ctl, &change);
	if (code != CTL_OK)
		return code;
	code = CTL_FAILED;
	if (ctl_open(ctl, 0, &links) == 0)
		code = show					   ? list(ctl, &call)
		       : strcmp(ctl->arguments[0], "replace") == 0 ? replace(ctl, &call, &change)
								   : ask_change(&call, &change);
	ctl_links_close(&links);
	if (code == CTL_OK && strcmp(ctl->arguments[0], "add") == 0)
		check_new_member(ctl, &change);
	if (code == CTL_OK && !show && change.type == KV_CHANGE_MOVE)
		check_moved_member(ctl, &change);
	if (code == CTL_OK && !show)
		remind_of_keys(ctl, &change);
	return code;
}

/* bootstrap, snapshot, reload ---------------------------------------------------------------------------------- */

/* Sends a request to the member of --id, and prints `done` if the request succeeds. */
static int ask_one(struct ctl *ctl, uint8_t type, const char *done)
{
	struct ctl_question question = {.type = type, .write = true};
	struct kv_answer_body answer;
	struct ctl_links links;
	struct ctl_call call = {.links = &links, .deadline_us = ctl_deadline_us(ctl)};
	if (ctl->options.id == 0)
		return ctl_fail(CTL_USAGE, "--id N is missing: the member to ask");
	int code = CTL_FAILED;
	if (ctl_open(ctl, ctl->options.id, &links) == 0)
		code = ctl_call_any(&call, &question, &answer);
	if (code == CTL_OK && answer.answer == KV_ANSWER_REFUSED)
		code = ctl_fail(CTL_FAILED, "the member refused: %.*s", (int)answer.size, (const char *)answer.data);
	else if (code == CTL_OK && answer.answer != KV_ANSWER_OK)
		code = ctl_call_refused(&answer);
	if (code == CTL_OK)
		printf("OK %s\n", done);
	if (code == CTL_OK && answer.size > 0)
		printf("%.*s\n", (int)answer.size, (const char *)answer.data);
	ctl_links_close(&links);
	return code;
}

int ctl_bootstrap(struct ctl *ctl)
{
	struct ctl_neighbour neighbour = {.id = 0};
	int code = ctl->options.id != 0 ? ctl_find_neighbour(ctl, ctl->options.id, &neighbour) : CTL_OK;
	if (neighbour.id != 0)
		code = ctl_refuse_neighbour(
			ctl, &neighbour,
			"The cluster exists already, and bootstrap would create a second, empty one. Start the other "
			"members. If most members have lost their data for good, see \"Recover from the loss of a "
			"majority\" in raft-kv(7)");
	return code != CTL_OK ? code : ask_one(ctl, KV_REQUEST_BOOTSTRAP, "the cluster is created");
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

/* Waits until a member other than `old` leads. If `target` is 0, any new leader is a success. */
static int await_successor(struct ctl_call *call, uint64_t old, uint64_t target)
{
	uint64_t leader;
	uint64_t term;
	int code = ctl_call_find_leader(call, old, &leader, &term);
	if (code != CTL_OK)
		return code;
	if (target != 0 && leader != target)
		return ctl_fail(CTL_FAILED, "member %llu became the leader, not member %llu",
				(unsigned long long)leader, (unsigned long long)target);
	printf("leader %llu, term %llu\n", (unsigned long long)leader, (unsigned long long)term);
	return CTL_OK;
}

static int transfer_to(struct ctl_call *call, uint64_t target)
{
	uint64_t old;
	uint64_t term;
	int code = ctl_call_find_leader(call, 0, &old, &term);
	if (code != CTL_OK)
		return code;
	if (old == target) {
		printf("leader %llu, term %llu\n", (unsigned long long)old, (unsigned long long)term);
		return CTL_OK;
	}
	uint8_t body[KV_TRANSFER_BODY_SIZE];
	kv_transfer_encode(body, target);
	struct ctl_question question = {.type = KV_REQUEST_TRANSFER, .body = body, .size = sizeof body};
	struct kv_answer_body answer;
	code = ctl_call_leader(call, &question, &answer);
	if (code != CTL_OK)
		return code;
	old = call->links->links[call->link].member->id;
	if (answer.answer != KV_ANSWER_OK && answer.size > 0)
		return ctl_call_refused(&answer);
	if (answer.answer != KV_ANSWER_OK)
		return ctl_fail(CTL_FAILED,
				"the leader, member %llu, refused: the other member has no vote, or is not up to date",
				(unsigned long long)old);
	return await_successor(call, old, target);
}

int ctl_transfer(struct ctl *ctl)
{
	uint64_t target = 0;
	if (ctl->n_arguments == 1 && (!config_parse_u64(ctl->arguments[0], 1, INT64_MAX, &target) ||
				      config_find_member(&ctl->config, target) == NULL))
		return ctl_fail(CTL_USAGE, "there is no member %s. See 'raftctl member list'", ctl->arguments[0]);
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "transfer finds the leader itself. Leave out --id, and name the next "
					   "leader: raftctl transfer N");
	struct ctl_links links;
	struct ctl_call call = {.links = &links, .deadline_us = ctl_deadline_us(ctl)};
	int code = CTL_FAILED;
	if (ctl_open(ctl, 0, &links) == 0)
		code = transfer_to(&call, target);
	ctl_links_close(&links);
	return code;
}
