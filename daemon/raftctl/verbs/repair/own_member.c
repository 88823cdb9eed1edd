/* Chooses and locks this host's member for a repair, installs its new files, and starts it. */
#include "daemon/raftctl/verbs/repair/own_member.h"

#include "daemon/raftctl/base/dates.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/saved.h"
#include "daemon/raftctl/local/conf_edit.h"
#include "daemon/raftctl/local/conf_file.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/start.h"
#include "kv/client/links/membership.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define MEMBER_USER "raft" /* User= of raft@.service */

/* Choosing the member ---------------------------------------------------------------------------------- */

/* Behind NAT no address identifies the host, and the data directory may be lost. The member's private key then does. */
static bool is_on_this_host(const struct ctl *ctl, const struct config *file, const struct config_member *member)
{
	bool may_be_behind_nat = member->listen[0] != '\0';
	return hosts_has_member(file, member) || (may_be_behind_nat && previous_has_key(ctl->options.config_path, KEY_MEMBER, member->id));
}

/* raft.conf may still list a former member at this host's address. The host has no key of that member. */
static bool is_usable(const struct ctl *ctl, const struct config *file, const struct config_member *member)
{
	return is_on_this_host(ctl, file, member) &&
	       (!config_is_keyed(file, member->peer) || previous_has_key(ctl->options.config_path, KEY_MEMBER, member->id));
}

static int choose_member(const struct ctl *ctl, struct own_member *own)
{
	const struct config *file = &own->file;
	struct fixed_string ids = {""};
	unsigned n = 0;
	for (const struct config_member *member = file->members; member < file->members + file->n_members; member++) {
		if (!is_usable(ctl, file, member))
			continue;
		ids = string_format("%s%s%" PRIu64, ids.text, n++ > 0 ? ", " : "", member->id);
		if (ctl->options.id == 0 || ctl->options.id == member->id)
			own->member = member;
	}
	if (n == 0)
		return ctl_fail(CTL_USAGE,
				"this host has no member, because none of those in %s has both its address and its private key here. Run "
				"the command on a member's host. For a new host, see raft-kv-recovery(7)",
				ctl->options.config_path);
	if (own->member == NULL)
		return ctl_fail(CTL_USAGE, "member %" PRIu64 " is not on this host, which has only member %s. Nothing was changed",
				ctl->options.id, ids.text);
	if (n > 1 && ctl->options.id == 0)
		return ctl_fail(CTL_USAGE, "this host has the members %s. Choose one with --id", ids.text);
	return CTL_OK;
}

/* Opening ---------------------------------------------------------------------------------------------- */

/* The folder of the private keys is preferred, because no other user can open and lock it. */
static int lock_host(const char *config_path, int *ret_fd)
{
	const struct fixed_string private_folder = path_beside(config_path, "private");
	const struct fixed_string folder = path_exists(private_folder) ? private_folder : path_beside(config_path, ".");
	*ret_fd = open(folder.text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (*ret_fd >= 0 && flock(*ret_fd, LOCK_EX | LOCK_NB) == 0)
		return CTL_OK;
	if (*ret_fd >= 0 && errno == EWOULDBLOCK) {
		ctl_note("waiting for another restore, recover or rejoin on this host to end");
		if (flock(*ret_fd, LOCK_EX) == 0)
			return CTL_OK;
	}
	return ctl_fail(CTL_FAILED, "cannot lock %s: %s", folder.text, strerror(errno));
}

/* A symbolic link must stay in place, so the directory that it leads to is the one to replace. */
static struct fixed_string resolve(const char *path)
{
	char *real = realpath(path, NULL);
	const struct fixed_string result = string_format("%s", real != NULL ? real : path);
	free(real);
	return result;
}

/* The interrupted command had been confirmed, and its new files are complete, so every command may finish the move. */
static int finish_interrupted(const char *directory)
{
	struct replacement replacement;
	if (!replace_is_interrupted(directory))
		return CTL_OK;
	CTL_TRY(ctl_data_replaced(replace_resume(directory, ASIDE_NUMBERED, &replacement), &replacement));
	ctl_note("finished moving the files of an interrupted command. Its old files are in %s", replacement.aside.text);
	return CTL_OK;
}

static int read_directory(const struct ctl *ctl, struct own_member *own)
{
	const char *directory = own->directory.text;
	own->uses_directory = !directory_try_hold(directory, &own->directory_lock);
	if (own->uses_directory)
		return CTL_OK;
	int code = finish_interrupted(directory);
	own->has_files = replace_has_old_files(directory);
	own->is_unreadable = code == CTL_OK && own->has_files && ctl_data_summarise(ctl, directory, own->member->id, &own->data) != CTL_OK;
	return own->data.is_of_other_program ? CTL_FAILED : code;
}

int own_member_open(struct ctl *ctl, struct own_member *ret)
{
	*ret = (struct own_member){.host_lock = -1, .directory_lock = -1};
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	CTL_TRY(previous_check_permission(ctl->options.config_path));
	CTL_TRY(lock_host(ctl->options.config_path, &ret->host_lock));
	/* The command that held the lock may have changed the files. */
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	ret->file = ctl->config;
	CTL_TRY(choose_member(ctl, ret));
	if (!ctl_read_access(ctl))
		return ctl_fail(CTL_FAILED, "%s", ctl->access.why);
	ret->directory = resolve(ret->member->data);
	CTL_TRY(read_directory(ctl, ret));
	(void)ctl_read_saved_members(ctl, &ret->saved);
	return CTL_OK;
}

static void unlock(int *fd)
{
	if (*fd >= 0)
		(void)close(*fd); /* Nothing was written, so errors do not matter. */
	*fd = -1;
}

void own_member_close(struct own_member *own)
{
	own->data.keys = keyring_free(own->data.keys);
	unlock(&own->directory_lock);
	unlock(&own->host_lock);
}

void own_member_list_addresses(const struct own_member *own, bool with_itself, struct census *ret)
{
	struct kv_membership configured;
	membership_from_config(&own->file, &configured);
	ret->n = 0;
	if (with_itself)
		census_add(ret, own->member->client);
	census_add_members(ret, &configured, own->member->id);
	for (const struct kv_member *member = own->saved.members; member < own->saved.members + own->saved.count; member++)
		if (member->id != own->member->id && strcmp(member->client, own->member->client) != 0)
			census_add(ret, member->client);
}

/* Talking to the operator ------------------------------------------------------------------------------ */

int own_member_report_running(const struct ctl *ctl, const struct own_member *own)
{
	const uint64_t id = own->member->id;
	const struct fixed_string stop = string_format("run 'systemctl stop raft@%" PRIu64 "'", id);
	return ctl_fail(CTL_FAILED,
			"member %" PRIu64
			" is running on this host, so nothing was changed. To replace its data, first %s, and then repeat "
			"this command",
			id, config_is_installed(ctl->options.config_path) ? stop.text : "stop it");
}

struct fixed_string own_member_describe_end(const struct ctl_data_summary *data)
{
	const struct fixed_string entry = string_format("entry %" PRIu64 " of term %" PRIu64, data->last_index, data->last_term);
	return data->last_time_ms == 0 ? entry : string_format("%s, written at %s", entry.text, date_format(data->last_time_ms).text);
}

void own_member_print_data(const struct own_member *own)
{
	if (own->is_unreadable)
		ctl_print_text(stdout, "data      %s cannot be read\n", own->directory.text);
	else if (own->data.last_index == 0)
		ctl_print_text(stdout, "data      %s has none\n", own->directory.text);
	else
		ctl_print_text(stdout, "data      %s ends with %s\n", own->directory.text, own_member_describe_end(&own->data).text);
}

int own_member_confirm(const struct ctl *ctl, const char *question)
{
	if (ctl->options.yes || terminal_confirm(question))
		return CTL_OK;
	return ctl_fail(CTL_NEGATIVE, "nothing was changed%s", feof(stdin) != 0 ? ", because no answer came. A script needs --yes" : "");
}

/* Changing the files ----------------------------------------------------------------------------------- */

/* The parent is created too, because a new host has no data_root before its first member has run. */
static int create_directory(const struct ctl *ctl, const char *directory)
{
	const struct fixed_string parent = path_folder(directory);
	const struct passwd *user = config_is_installed(ctl->options.config_path) ? getpwnam(MEMBER_USER) : NULL;
	if (lstat(directory, &(struct stat){0}) == 0)
		return ctl_fail(CTL_FAILED, "%s is a symbolic link whose target is missing. Mount its disk, or create the target",
				directory);
	if (!path_exists(parent))
		CTL_TRY(file_make_directory(parent.text, 0755));
	CTL_TRY(file_make_directory(directory, 0700));
	if (user != NULL && geteuid() == 0 && chown(directory, user->pw_uid, user->pw_gid) < 0)
		return ctl_fail(CTL_FAILED, "cannot give %s to the user " MEMBER_USER ": %s", directory, strerror(errno));
	return CTL_OK;
}

static int create_lock_file(const char *directory)
{
	struct stat owner;
	const struct fixed_string path = string_format("%s/lock", directory);
	int fd = open(path.text, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	bool is_made = fd >= 0 && stat(directory, &owner) == 0 && (geteuid() != 0 || fchown(fd, owner.st_uid, owner.st_gid) == 0);
	int code = is_made ? CTL_OK : ctl_fail(CTL_FAILED, "cannot create %s: %s", path.text, strerror(errno));
	unlock(&fd);
	return code;
}

/* A directory without a lock file could not be held while the command asked, so a member may have run there since. */
int own_member_hold(const struct ctl *ctl, struct own_member *own)
{
	const char *directory = own->directory.text;
	if (own->directory_lock >= 0)
		return CTL_OK;
	if (path_exists(string_format("%s/lock", directory)))
		return ctl_fail(CTL_FAILED, "a member has started in %s meanwhile, so nothing was changed. Run the command again",
				directory);
	if (!path_exists(own->directory))
		CTL_TRY(create_directory(ctl, directory));
	CTL_TRY(create_lock_file(directory));
	return ctl_data_hold(directory, &own->directory_lock);
}

static bool has_address_of(const struct kv_membership *membership, const struct config_member *member)
{
	for (uint32_t k = 0; k < membership->count; k++)
		if (strcmp(membership->members[k].client, member->client) == 0 || strcmp(membership->members[k].peer, member->peer) == 0)
			return true;
	return false;
}

/* The other members of this host keep their sections, because they may rejoin later. */
static void add_members_of_host(const struct ctl *ctl, const struct own_member *own, struct kv_membership *members)
{
	struct kv_membership configured;
	membership_from_config(&own->file, &configured);
	for (unsigned k = 0; k < own->file.n_members && members->count < KV_MEMBERS_MAX; k++) {
		const struct config_member *member = &own->file.members[k];
		if (kv_membership_find(members, member->id) == NULL && !has_address_of(members, member) &&
		    is_usable(ctl, &own->file, member))
			members->members[members->count++] = configured.members[k];
	}
}

int own_member_write_config(const struct ctl *ctl, const struct own_member *own, const struct kv_membership *members)
{
	static struct config written;
	static struct kv_membership listed;
	CLEANUP(file_text_free) struct file_text changes = {0};
	listed = *members;
	add_members_of_host(ctl, own, &listed);
	const struct conf_edit edit = {.membership = &listed, .cluster_lines = own->file.bootstrap != 0 ? START_CLUSTER_LINES : NULL};
	return conf_update(ctl, &edit, &written, &changes);
}

int own_member_install(const struct own_member *own, struct replacement *replacement)
{
	CTL_TRY(ctl_data_replaced(replace_finish(replacement), replacement));
	if (own->has_files) {
		printf("The old files are in %s.\n", replacement->aside.text);
	} else {
		/* An empty directory would only mislead. If it stays, it does no other harm. */
		(void)unlink(string_format("%s/lock", replacement->aside.text).text);
		(void)file_remove(replacement->aside.text);
	}
	return CTL_OK;
}

/* Starting --------------------------------------------------------------------------------------------- */

/* A new host also needs its bridge and the target. Elsewhere, starting the target would start the host's other members with their old
 * data. */
static int start_unit(struct ctl *ctl, const struct own_member *own)
{
	const bool is_new_host = own->saved.count == 0 && own->file.n_members == 1;
	if (!is_new_host)
		return start_member_unit(own->member->id);
	CTL_TRY(start_renew_bridge(ctl, false));
	return start_units(ctl, own->member->id);
}

void own_member_talk_to(struct ctl *ctl, const struct own_member *own)
{
	if (!ctl->options.timeout_given)
		ctl->options.timeout_ms = START_TIMEOUT_MS;
	census_talk_to(ctl, own->member->id, own->member->client);
}

int own_member_start(struct ctl *ctl, struct own_member *own, bool *ret_is_started)
{
	const uint64_t id = own->member->id;
	unlock(&own->directory_lock);
	*ret_is_started = config_is_installed(ctl->options.config_path);
	if (!*ret_is_started) {
		ctl_print_text(stdout,
			       "The systemd units do not use this file. Start the member now:\n     raftd --config %s --id %" PRIu64 "\n",
			       shell_quote(ctl->options.config_path).text, id);
		return CTL_OK;
	}
	own_member_talk_to(ctl, own);
	CTL_TRY(start_unit(ctl, own));
	return ctl_read_access(ctl) ? CTL_OK : ctl_fail(CTL_FAILED, "%s", ctl->access.why);
}
