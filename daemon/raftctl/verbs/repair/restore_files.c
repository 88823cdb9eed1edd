/* Checks that raft.conf and authorized_keys have the members and credentials that a restored cluster needs. */
#include "daemon/raftctl/verbs/repair/restore_files.h"

#include "daemon/raftctl/cluster/saved.h"
#include "daemon/raftctl/local/key_list.h"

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

void restore_files_update_keys(struct ctl *ctl)
{
	if (ctl->config.keyed_ports.n_ranges == 0)
		return;
	enum key_lists keys = key_lists_update_copy(ctl);
	if (keys == KEY_LISTS_COPY_OUTDATED || keys == KEY_LISTS_COPY_INCOMPLETE)
		ctl_note("warning: the backup is complete, but a restore may also need the credentials in this host's authorized_keys, "
			 "which are out of date. Run 'raftctl init --from-cluster' here, as root");
}

static bool lacks_key(const struct config *config, const struct config_member *member, const struct keyring *list)
{
	return config_is_keyed(config, member->peer) && keyring_count(list, KEY_MEMBER, member->id) == 0;
}

int restore_files_check_new_list(const struct ctl *ctl, const struct keyring *from_data)
{
	const struct config *config = &ctl->config;
	struct keyring *file = NULL;
	bool is_newer = false;
	int code = key_list_read_file(ctl, &file);
	if (code == CTL_OK)
		code = key_list_is_newer(ctl, from_data, file, &is_newer);
	for (unsigned k = 0; code == CTL_OK && file != NULL && !ctl->options.force && k < config->n_members; k++)
		if (lacks_key(config, &config->members[k], is_newer ? from_data : file))
			code = ctl_fail(CTL_FAILED,
					"this host does not know the key of member %" PRIu64
					", which could not rejoin, so nothing was changed. Restore on a host that still has its data "
					"directory, or on the host that joined last. To restore here, add --force, and then "
					"replace that member with 'raftctl invite --replace %" PRIu64 "'",
					config->members[k].id, config->members[k].id);
	(void)keyring_free(file);
	return code;
}

/* These are only warnings, because both can be put right after the restore. */
void restore_files_check_keys(const struct ctl *ctl)
{
	const struct config *config = &ctl->config;
	struct keyring *ring = NULL;
	if (keyring_read(path_beside(ctl->options.config_path, "authorized_keys").text, &ring, ctl_ignore_error, NULL) != 0)
		return;
	for (unsigned k = 0; k < config->n_members; k++)
		if (lacks_key(config, &config->members[k], ring))
			ctl_note("warning: authorized_keys has no key of member %" PRIu64
				 ", which could not join. Before you start a member, run "
				 "'raftctl --id N key save --data OLD-DIRECTORY', or copy the file from the member that joined last",
				 config->members[k].id);
	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		if (line->role == KEY_MEMBER && config_find_member(config, line->member) == NULL)
			ctl_note("warning: member %" PRIu64
				 " has a key, but no section in raft.conf, so the restored cluster lacks it. If it "
				 "exists, stop it, and later run 'raftctl rejoin' on its host",
				 line->member);
	}
	(void)keyring_free(ring);
}

int restore_files_check(const struct ctl *ctl)
{
	struct kv_membership saved;
	if (ctl->options.force || !ctl_read_saved_members(ctl, &saved) || lists_members(&ctl->config, &saved))
		return CTL_OK;
	ctl_note("the members in %s are not those that this host saw last, so nothing was restored. Leave out --data, or stop all members "
		 "and give the file exactly the following ones. --force skips this check",
		 ctl->options.config_path);
	for (const struct kv_member *member = saved.members; member < saved.members + saved.count; member++)
		(void)fprintf(stderr, "\n[member %" PRIu64 "]\npeer = %s\nclient = %s\n", member->id, member->peer, member->client);
	return CTL_FAILED;
}
