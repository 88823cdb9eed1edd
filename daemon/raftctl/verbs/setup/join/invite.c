/*
 * raftctl invite: adds, lists and revokes invitations. It edits the leader's list of keys, and starts over if the list has changed
 * meanwhile. Only the command for the new host goes to stdout, so that it can be piped there.
 */
#include "common/base/minmax.h"
#include "common/host/pause.h"
#include "common/json/json.h"
#include "common/transport/curve.h"
#include "daemon/raftctl/base/dates.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/conf_edit.h"
#include "daemon/raftctl/local/conf_file.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/local/listen.h"
#include "daemon/raftctl/local/start.h"
#include "daemon/raftctl/verbs/setup/commands.h"
#include "daemon/raftctl/verbs/setup/join/join.h"
#include "kv/client/base/line.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define TTL_DEFAULT "1h"
#define TTL_MAX_MS (UINT64_C(30) * 86400 * 1000)

struct invite {
	struct ctl *ctl;
	struct keyring *list;	/* the leader's committed list */
	struct keyring *before; /* the list that the last proposal was made from */
	struct key_line line;	/* the invitation to add or to revoke */
	struct replaced_host replaced;
};

static bool is_live_invitation(const struct key_line *line)
{
	return key_role_is_invitation(line->role) && (uint64_t)time(NULL) < line->expires_s;
}

static int fetch_list(struct invite *invite)
{
	struct ctl *ctl = invite->ctl;
	invite->list = keyring_free(invite->list);
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_INVITATIONS}));
	return keyring_decode(ctl->answer.data, ctl->answer.size, &invite->list) == 0 ? CTL_OK : ctl_unreadable_answer();
}

/* Changing the list ----------------------------------------------------------------------------------- */

/* The id is above all that the cluster still knows, including those of removed members whose keys are valid. */
static int choose_id(struct invite *invite)
{
	const struct kv_membership *membership = &invite->ctl->membership;
	uint64_t wanted = invite->ctl->options.id;
	uint64_t highest = invite->ctl->options.replace; /* The cluster may have neither that member nor its key any more. */
	bool is_taken = kv_membership_find(membership, wanted) != NULL;
	for (uint32_t k = 0; k < membership->count; k++)
		highest = max_u64(highest, membership->members[k].id);
	for (size_t k = 0; k < keyring_size(invite->list); k++) {
		const struct key_line *line = keyring_at(invite->list, k);
		uint64_t id = line->role == KEY_MEMBER || is_live_invitation(line) ? line->member : 0;
		highest = max_u64(highest, id);
		is_taken = is_taken || id == wanted;
	}
	if (wanted != 0 && is_taken)
		return ctl_fail(CTL_USAGE, "a member, a key or an invitation has the id %" PRIu64 " already", wanted);
	if (wanted == 0 && highest == INT64_MAX)
		return ctl_fail(CTL_USAGE, "there is no id above %" PRIu64 ". Choose one with --id", highest);
	invite->line.member = wanted != 0 ? wanted : highest + 1;
	return CTL_OK;
}

/* Every change also drops the expired invitations. Returns NULL if out of memory. */
static struct keyring *make_next(const struct invite *invite, bool adds)
{
	struct keyring *next = keyring_new(keyring_stamp(invite->list));
	int r = next != NULL ? 0 : -1;
	for (size_t k = 0; r == 0 && k < keyring_size(invite->list); k++) {
		const struct key_line *line = keyring_at(invite->list, k);
		bool stays = key_role_is_invitation(line->role) ? is_live_invitation(line) && !key_equal(&line->key, &invite->line.key)
								: !replace_revokes(&invite->replaced, invite->list, line);
		if (stays)
			r = keyring_add(next, line);
	}
	if (r == 0 && adds)
		r = keyring_add(next, &invite->line);
	return r == 0 ? next : keyring_free(next);
}

static int propose(struct invite *invite, bool adds)
{
	if (adds && invite->line.role == KEY_MEMBER_INVITATION)
		CTL_TRY(choose_id(invite));
	struct keyring *next = make_next(invite, adds);
	const int code = next != NULL ? key_list_propose(invite->ctl, KV_REQUEST_CHANGE_INVITATIONS, next) : ctl_out_of_memory();
	(void)keyring_free(next);
	(void)keyring_free(invite->before);
	invite->before = invite->list;
	invite->list = NULL;
	return code;
}

/* Proposes the change until the committed list has it. */
static int change_list(struct invite *invite, bool adds)
{
	struct ctl *ctl = invite->ctl;
	ctl->deadline_us = ctl_deadline_us(ctl);
	do {
		CTL_TRY(propose(invite, adds));
		CTL_TRY(fetch_list(invite));
		const struct key_line *found = keyring_find(invite->list, &invite->line.key);
		if (found != NULL)
			invite->line = *found;
		if ((found != NULL) == adds)
			return CTL_OK;
	} while (ctl_pause(ctl->deadline_us));
	return ctl_fail(CTL_TIMEOUT, "the change was not committed in time, and may still be");
}

/* Listing and revoking -------------------------------------------------------------------------------- */

static void add_json_fields(struct json *json, const struct key_line *line)
{
	json_string(json, "id", invitation_id(&line->key).text);
	json_string(json, "role", line->member != 0 ? "member" : "client");
	json_u64_or_null(json, "member", line->member != 0, line->member);
	json_u64(json, "uses_left", invitation_is_used(line) ? 0 : line->extra_uses + 1);
	if (invitation_is_used(line)) {
		json_null(json, "expires");
		json_string(json, "used_by", line->host);
	} else {
		json_string(json, "expires", date_format(line->expires_s * 1000U).text);
		json_null(json, "used_by");
	}
}

static void print_row(const struct key_line *line)
{
	const struct fixed_string role = line->member != 0 ? string_format("member %" PRIu64, line->member) : string_format("client");
	printf("%-9s %-10s ", invitation_id(&line->key).text, role.text);
	if (invitation_is_used(line))
		printf("used by %s\n", line->host);
	else
		printf("%sexpires in %s\n", line->extra_uses > 0 ? string_format("%u uses left, ", line->extra_uses + 1).text : "",
		       ctl_span((line->expires_s - min_u64(line->expires_s, (uint64_t)time(NULL))) * 1000U).text);
}

static int list_invitations(const struct invite *invite)
{
	bool as_json = invite->ctl->options.json;
	struct json json = {0};
	if (as_json) {
		json = ctl_json_begin();
		json_begin_array(&json, "invitations");
	} else {
		printf("%-9s %-10s %s\n", "ID", "FOR", "STATE");
	}
	for (size_t k = 0; k < keyring_size(invite->list); k++) {
		const struct key_line *line = keyring_at(invite->list, k);
		if (is_live_invitation(line) && as_json) {
			json_begin_object(&json, NULL);
			add_json_fields(&json, line);
			json_end_object(&json);
		} else if (is_live_invitation(line)) {
			print_row(line);
		}
	}
	if (as_json) {
		json_end_array(&json);
		ctl_json_end(&json);
	}
	return CTL_OK;
}

static int revoke_invitation(struct invite *invite)
{
	const char *id = invite->ctl->options.revoke;
	struct invitation_id of_token;
	struct token token;
	struct key public_key;
	if (token_parse(id, strlen(id), &token) == TOKEN_OK && curve_public(&token.secret, &public_key) == 0) {
		of_token = invitation_id(&public_key);
		id = of_token.text;
	}
	for (size_t k = 0; k < keyring_size(invite->list); k++) {
		const struct key_line *line = keyring_at(invite->list, k);
		if (key_role_is_invitation(line->role) && strcasecmp(invitation_id(&line->key).text, id) == 0)
			invite->line = *line;
	}
	if (!key_role_is_invitation(invite->line.role))
		return ctl_fail(CTL_NEGATIVE, "there is no invitation with this id. See 'raftctl invite --list'");
	CTL_TRY(change_list(invite, false));
	if (invitation_is_used(&invite->line))
		return ctl_fail(CTL_NEGATIVE,
				"invitation %s was already used by %s, whose keys stay valid. See \"Revoke access\" in raft-kv-security(7)",
				id, invite->line.host);
	printf("invitation %s is revoked\n", id);
	return CTL_OK;
}

/* Inviting -------------------------------------------------------------------------------------------- */

static int parse_ttl(const char *text, uint64_t *ret_ms)
{
	const struct bytes word = {(const uint8_t *)text, strlen(text)};
	uint8_t kind = 0;
	if (line_read_ttl(&word, &kind, ret_ms) != NULL || kind != KV_DEADLINE_AFTER || *ret_ms < 1000U || *ret_ms > TTL_MAX_MS)
		return ctl_fail(CTL_USAGE, "--ttl must be a duration from 1s to 30d, such as 10m or 2h, not %s", text);
	return CTL_OK;
}

static int check_members(const struct ctl *ctl)
{
	const struct kv_membership *membership = &ctl->membership;
	char host[ENDPOINT_TEXT_SIZE];
	if (kv_membership_lacks_endpoints(membership))
		return ctl_fail(CTL_FAILED,
				"the leader runs at another address than its log has. Correct it with 'raftctl member move' first");
	if (!ctl->options.client && ctl->options.replace == 0 && membership->count == KV_MEMBERS_MAX)
		return ctl_fail(CTL_FAILED, "the cluster has %u members, and cannot have more", KV_MEMBERS_MAX);
	for (const struct kv_member *member = membership->members; member < membership->members + membership->count; member++) {
		endpoint_get_host(member->client, host);
		if (endpoint_host_is_loopback(host))
			return ctl_fail(CTL_FAILED, "member %" PRIu64 " listens at %s, which no other host can reach", member->id,
					member->client);
		if (!config_is_keyed(&ctl->config, member->peer) || !config_is_keyed(&ctl->config, member->client))
			return ctl_fail(CTL_FAILED, "member %" PRIu64 " has a port without credentials. Compare keyed_ports in %s",
					member->id, ctl->options.config_path);
	}
	return CTL_OK;
}

static struct fixed_string describe_invited(const struct key_line *line)
{
	if (line->member != 0)
		return string_format("member %" PRIu64 " once", line->member);
	return line->extra_uses > 0 ? string_format("%u client hosts", line->extra_uses + 1) : string_format("a client host once");
}

static void print_token(const struct invite *invite, const struct key *secret, uint64_t ttl_ms)
{
	const struct ctl *ctl = invite->ctl;
	const struct kv_membership *membership = &ctl->membership;
	const struct key_line *line = &invite->line;
	struct token token = {.secret = *secret,
			      .member = line->member,
			      .expires_s = line->expires_s,
			      .peer_port = (uint16_t)config_port_of(membership->members[0].peer)};
	char text[TOKEN_TEXT_SIZE];
	token.n_cluster_keys = keyring_cluster_keys(invite->list, token.cluster_keys);
	memcpy(token.cluster_name, ctl->config.cluster_name, sizeof token.cluster_name);
	for (; token.n_endpoints < min_u64(membership->count, TOKEN_ENDPOINTS_MAX); token.n_endpoints++)
		memcpy(token.endpoints[token.n_endpoints], membership->members[token.n_endpoints].client, sizeof token.endpoints[0]);
	token_format(&token, text);
	if (ctl->options.json) {
		struct json json = ctl_json_begin();
		add_json_fields(&json, line);
		json_string(&json, "token", text);
		ctl_json_end(&json);
	} else {
		ctl_note("invitation %s admits %s, within %s. %s. Run this on the new host:", invitation_id(&line->key).text,
			 describe_invited(line).text, ctl_span(ttl_ms).text,
			 line->member != 0 ? "Keep it as secret as root's password" : "Its holder can read and write all data");
		printf("raftctl join %s\n", text);
	}
	explicit_bzero(&token, sizeof token);
	explicit_bzero(text, sizeof text);
}

/* Writes the present members and keys into the files of this host, so that its member can rejoin by itself after a lost disk, and raftctl
 * works while that member is down. A file that names only one host gets bootstrap = no, because that host alone could create a second
 * cluster. Other files with bootstrap = yes are safe, and are left to whoever manages them. */
static void update_own_files(struct ctl *ctl)
{
	static struct config file;
	static struct host_list host_list;
	const char *path = ctl->options.config_path;
	CLEANUP(file_text_free) struct file_text changes = {0};
	if (config_read(path, &file, ctl_ignore_error, NULL) != 0)
		return;
	hosts_find(&file, &host_list);
	if (file.bootstrap != 0 && (host_list.n > 1 || ctl->options.client))
		return;
	const struct conf_edit edit = {.membership = &ctl->membership, .cluster_lines = file.bootstrap != 0 ? START_CLUSTER_LINES : NULL};
	if (conf_update(ctl, &edit, &file, &changes) != CTL_OK || key_list_refresh(ctl) != CTL_OK)
		ctl_note("the files of this host were not updated, but the token is valid. Make sure that %s says bootstrap = no", path);
}

static int add_invitation(struct invite *invite, uint64_t ttl_ms)
{
	struct ctl *ctl = invite->ctl;
	CTL_TRY(ctl_ask_membership(ctl, &ctl->membership));
	CTL_TRY(check_members(ctl));
	if (!ctl->options.client)
		CTL_TRY(choose_id(invite)); /* A wrong --id is reported before a member is removed. */
	if (ctl->options.replace != 0)
		CTL_TRY(replace_remove_member(ctl, invite->list, &invite->replaced));
	struct key_pair pair = {0};
	int code = keyfiles_make_pair(&pair);
	invite->line = (struct key_line){.role = ctl->options.client ? KEY_CLIENT_INVITATION : KEY_MEMBER_INVITATION,
					 .key = pair.public_key,
					 .extra_uses = ctl->options.uses > 1 ? (uint32_t)ctl->options.uses - 1 : 0,
					 .expires_s = (uint64_t)time(NULL) + (ttl_ms / 1000U)};
	if (code == CTL_OK)
		code = change_list(invite, true);
	if (code == CTL_OK && ctl->options.replace != 0)
		replace_report(&invite->replaced, invite->before);
	if (code == CTL_OK) {
		print_token(invite, &pair.private_key, ttl_ms);
		update_own_files(ctl);
		replace_warn_of_other_keys(ctl, &invite->replaced);
		listen_warn_if_missing(ctl->options.config_path);
	}
	explicit_bzero(&pair, sizeof pair);
	return code;
}

static int check_options(const struct ctl_options *options)
{
	bool adds = !options->list_invitations && options->revoke == NULL;
	if (options->client + (options->replace != 0) + options->list_invitations + (options->revoke != NULL) > 1)
		return ctl_fail(CTL_USAGE, "--client, --replace, --list and --revoke cannot be combined");
	if (options->uses != 0 && !options->client)
		return ctl_fail(CTL_USAGE, "--uses needs --client, because the token of a member is for one id");
	if ((options->ttl != NULL && !adds) || (options->id != 0 && (!adds || options->client)))
		return ctl_fail(CTL_USAGE, "--ttl is only for a new invitation, and --id only for that of a member");
	if (options->json && options->revoke != NULL)
		ctl_warn_ignored("invite --revoke", "json");
	return CTL_OK;
}

int ctl_invite(struct ctl *ctl)
{
	struct invite invite = {.ctl = ctl};
	uint64_t ttl_ms = 0;
	if (check_options(&ctl->options) != CTL_OK ||
	    parse_ttl(ctl->options.ttl != NULL ? ctl->options.ttl : TTL_DEFAULT, &ttl_ms) != CTL_OK || ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	if (ctl->config.keyed_ports.n_ranges == 0)
		return ctl_fail(CTL_FAILED, "a token needs credentials. See \"Ports without credentials\" in raft-kv-security(7)");
	ctl_discover(ctl, CTL_LIST_NEWEST);
	ctl->deadline_us = ctl_deadline_us(ctl);
	int code = fetch_list(&invite);
	if (code == CTL_OK)
		code = ctl->options.list_invitations ? list_invitations(&invite)
		       : ctl->options.revoke != NULL ? revoke_invitation(&invite)
						     : add_invitation(&invite, ttl_ms);
	(void)keyring_free(invite.list);
	(void)keyring_free(invite.before);
	return code;
}
