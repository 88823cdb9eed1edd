/* See restore_files.h. */
#include "daemon/raftctl/recovery/restore_files.h"

#include "daemon/raftctl/cluster/saved.h"
#include "daemon/raftctl/setup/key_list.h"

#include <inttypes.h>
#include <string.h>

/* The file may have further members, because a restore can add some. */
static bool lists_members(const struct config *file, const struct kv_membership *membership)
{
	bool same = true;
	for (uint32_t k = 0; same && k < membership->count; k++) {
		const struct kv_member *member = &membership->members[k];
		const struct config_member *listed = config_find_member(file, member->id);
		same = listed != NULL && (member->peer[0] == '\0' || strcmp(listed->peer, member->peer) == 0);
	}
	return same;
}

void restore_files_compare(struct ctl *ctl)
{
	static struct config file;
	enum key_lists keys = ctl->config.keyed_ports.n_ranges > 0 ? key_lists_compare(ctl) : KEY_LISTS_AGREE;
	bool members_differ = ctl->membership.count > 0 && config_read(ctl->options.config_path, &file, ctl_ignore_error, NULL) == 0 &&
			      (file.n_members != ctl->membership.count || !lists_members(&file, &ctl->membership));
	if (members_differ || keys == KEY_LISTS_COPY_OUTDATED || keys == KEY_LISTS_COPY_INCOMPLETE)
		ctl_note("warning: the backup is complete, but a restore also needs the members in raft.conf and the credentials in "
			 "authorized_keys, "
			 "and this host's %s are out of date. Run 'raftctl init --from-cluster' on each host with a member",
			 members_differ ? "members" : "credentials");
}

/* These are only warnings, because both can be put right after the restore. */
void restore_files_check_keys(const struct ctl *ctl)
{
	const struct config *config = &ctl->config;
	struct keyring *ring = NULL;
	if (keyring_read(path_beside(ctl->options.config_path, "authorized_keys").text, &ring, ctl_ignore_error, NULL) != 0)
		return;
	for (unsigned k = 0; k < config->n_members; k++)
		if (config_is_keyed(config, config->members[k].peer) && keyring_count(ring, KEY_MEMBER, config->members[k].id) == 0)
			ctl_note("warning: authorized_keys has no key of member %" PRIu64
				 ", which could not join. Before you start a member, run "
				 "'raftctl --id N key save --data OLD-DIRECTORY', or copy the file from the member that joined last",
				 config->members[k].id);
	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		if (line->role == KEY_MEMBER && config_find_member(config, line->member) == NULL)
			ctl_note("warning: member %" PRIu64
				 " has a key, but no section in raft.conf, so the restored cluster lacks it. If it "
				 "exists, stop it, move its data aside, and add it later with 'raftctl member add'",
				 line->member);
	}
	(void)keyring_free(ring);
}

int restore_files_check(const struct ctl *ctl)
{
	struct kv_membership saved;
	if (ctl->options.force || !ctl_read_saved_members(ctl, &saved) || lists_members(&ctl->config, &saved))
		return CTL_OK;
	ctl_note("the members in %s are not those that this host saw last, so nothing was restored. Stop all members, and give the "
		 "file exactly the following ones. --force skips this check",
		 ctl->options.config_path);
	for (const struct kv_member *member = saved.members; member < saved.members + saved.count; member++)
		(void)fprintf(stderr, "\n[member %" PRIu64 "]\npeer = %s\nclient = %s\n", member->id, member->peer, member->client);
	return CTL_FAILED;
}
