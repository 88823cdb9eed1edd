/* raftctl invite --replace: removes a dead member, and decides which keys its host had. */
#include "common/transport/endpoint.h"
#include "daemon/raftctl/cluster/membership.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/revoked_host.h"
#include "daemon/raftctl/verbs/setup/join/join.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

/* Returns true if the list has a key on the host `name` for the replaced member, or with `others` for another member of the cluster. */
static bool has_member_key(const struct replaced_host *host, const struct keyring *list, const char *name, bool others)
{
	for (size_t k = 0; k < keyring_size(list); k++) {
		const struct key_line *line = keyring_at(list, k);
		bool is_wanted = others ? line->member != host->member && kv_membership_find(host->membership, line->member) != NULL
					: line->member == host->member;
		if (line->role == KEY_MEMBER && is_wanted && strcmp(key_host(line), name) == 0)
			return true;
	}
	return false;
}

static bool is_on_host(const struct replaced_host *host, const struct keyring *list, const struct key_line *line)
{
	const char *name = key_host(line);
	return line->role != KEY_CLUSTER && !key_role_is_invitation(line->role) && name[0] != '\0' &&
	       (strcmp(name, host->address) == 0 || has_member_key(host, list, name, false));
}

/* The keys of a host that has another member may be in use. Otherwise all go, also those of members that the host had earlier. */
bool replace_revokes(const struct replaced_host *host, const struct keyring *list, const struct key_line *line)
{
	if (host->member == 0)
		return false;
	return (line->role == KEY_MEMBER && line->member == host->member) ||
	       (is_on_host(host, list, line) && !has_member_key(host, list, key_host(line), true));
}

int replace_remove_member(struct ctl *ctl, const struct keyring *list, struct replaced_host *ret)
{
	char address[ENDPOINT_TEXT_SIZE] = "";
	uint64_t id = ctl->options.replace;
	const struct kv_member *member = kv_membership_find(&ctl->membership, id);
	if (member == NULL && keyring_count(list, KEY_MEMBER, id) == 0)
		return ctl_fail(CTL_FAILED,
				"there is no member %" PRIu64 ". If it was removed already, run 'raftctl invite' without --replace", id);
	if (member != NULL)
		endpoint_get_host(member->peer, address);
	*ret = (struct replaced_host){.member = id, .membership = &ctl->membership};
	(void)snprintf(ret->address, sizeof ret->address, "%.100s", address);
	bool is_gone = true;
	if (member != NULL)
		CTL_TRY(ctl_member_is_gone(ctl, member, &is_gone));
	if (!is_gone)
		return ctl_fail(CTL_FAILED,
				"member %" PRIu64 " is running, so nothing was changed. --replace is only for a member that is down", id);
	const struct key_line *own = keyring_find(list, &ctl->access.keys.own_public);
	if (own != NULL && replace_revokes(ret, list, own))
		return ctl_fail(CTL_FAILED, "this would revoke the key that raftctl uses. Run the command on the host of another member");
	return join_remove_member(ctl, id);
}

void replace_report(const struct replaced_host *host, const struct keyring *list)
{
	char text[KEY_TEXT_SIZE];
	ctl_note("member %" PRIu64 " was removed", host->member);
	for (size_t k = 0; k < keyring_size(list); k++) {
		const struct key_line *line = keyring_at(list, k);
		if (replace_revokes(host, list, line))
			ctl_note("revoked the %s key %s of %s", key_role_name(line->role), key_format(&line->key, text), key_host(line));
		else if (invitation_is_open(line, (uint64_t)time(NULL)))
			ctl_note("invitation %s is still open. If its token may be on the old host, revoke it",
				 invitation_id(&line->key).text);
		else if (is_on_host(host, list, line))
			ctl_note("the %s key %s stays valid, because %s has another member", key_role_name(line->role),
				 key_format(&line->key, text), key_host(line));
	}
	ctl_note("all members share the cluster key. If others can read the old disk, rotate it after the join: raftctl key new cluster");
}

void replace_warn_of_other_keys(struct ctl *ctl, const struct replaced_host *host)
{
	static struct key_list list;
	if (host->address[0] == '\0')
		return;
	if (key_list_open(ctl, &list) == CTL_OK && list.in_log && !has_member_key(host, list.ring, host->address, true))
		(void)revoked_host_check(&(struct revoked_host){.name = host->address, .has_bridge_key = true}, &list);
	key_list_close(&list);
}
