/* Inspects and saves the setup that a command is about to replace, and prints how to restore it. */
#include "daemon/raftctl/local/previous.h"

#include "daemon/raftctl/local/conf_file.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/http_token.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/local/start.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define COPIES_PER_SECOND_MAX 100U
#define SAMPLE_NAME "example"
#define SAMPLE_HOST "tcp://127.0.0.1:"

/* Inspecting ------------------------------------------------------------------------------------------ */

int previous_check_permission(const char *config_path)
{
	const struct fixed_string folder = path_folder(config_path);
	const struct fixed_string folders[] = {folder.text[0] != '\0' ? folder : string_format("./"), path_beside(config_path, "private/")};
	for (size_t k = 0; k < sizeof folders / sizeof folders[0]; k++)
		if (access(folders[k].text, W_OK | X_OK) != 0 && errno == EACCES)
			return ctl_fail(CTL_FAILED, "cannot write to %s: %s. Run the command as root", folders[k].text, strerror(EACCES));
	return CTL_OK;
}

/* A running member holds an exclusive lock on this file. */
static bool is_locked(const char *directory)
{
	int fd = open(string_format("%s/lock", directory).text, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	bool locked = flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;
	(void)close(fd);
	return locked;
}

bool previous_has_key(const char *config_path, enum key_role role, uint64_t member)
{
	const struct fixed_string name = keyfiles_name(role, member);
	return path_exists(path_beside(config_path, string_format("private/%s", name.text).text)) ||
	       path_exists(path_beside(config_path, string_format("private/%s.encrypted", name.text).text));
}

static struct keyring *read_authorized(const char *config_path)
{
	struct keyring *ring = NULL;
	return keyring_read(path_beside(config_path, "authorized_keys").text, &ring, ctl_ignore_error, NULL) == 0 ? ring : NULL;
}

/* The package generates credentials for all members of the sample on one host. A real cluster's credentials look different, and can be
 * found beside the sample after an upgrade has replaced raft.conf. */
static bool has_sample_credentials(const struct previous_setup *previous)
{
	struct keyring *ring = read_authorized(previous->config_path);
	bool matches = ring != NULL;
	for (unsigned k = 0; matches && k < previous->config.n_members; k++) {
		uint64_t id = previous->config.members[k].id;
		struct key key;
		bool found = false;
		matches = keyfiles_read_public(previous->config_path, keyfiles_name(KEY_MEMBER, id).text, &key, &found) == CTL_OK &&
			  found && keyring_has(ring, &key, KEY_MEMBER, id);
	}
	(void)keyring_free(ring);
	return matches;
}

void previous_inspect(const char *config_path, struct previous_setup *ret)
{
	memset(ret, 0, sizeof *ret);
	ret->config_path = config_path;
	ret->has_config = config_read(config_path, &ret->config, ctl_ignore_error, NULL) == 0;
	ret->has_sample_settings = ret->has_config && conf_has_sample_settings(config_path);
	for (unsigned k = 0; k < ret->config.n_members; k++) {
		const struct config_member *member = &ret->config.members[k];
		if (ret->running == NULL && is_locked(member->data))
			ret->running = member;
		if (ret->with_data == NULL && directory_has_files(member->data))
			ret->with_data = member;
	}
	bool has_keys = path_exists(path_beside(config_path, "authorized_keys"));
	if (!has_keys && access(config_path, F_OK) != 0)
		ret->kind = PREVIOUS_NONE;
	else if (ret->has_sample_settings && ret->with_data == NULL && (!has_keys || has_sample_credentials(ret)))
		ret->kind = PREVIOUS_SAMPLE;
	else
		ret->kind = PREVIOUS_CLUSTER;
}

bool previous_has_credentials(const struct previous_setup *previous)
{
	struct keyring *ring = read_authorized(previous->config_path);
	bool complete = ring != NULL && previous_has_key(previous->config_path, KEY_CLIENT, 0);
	(void)keyring_free(ring);
	for (unsigned k = 0; complete && k < previous->config.n_members; k++) {
		const struct config_member *member = &previous->config.members[k];
		complete =
			!hosts_has_member(&previous->config, member) || (previous_has_key(previous->config_path, KEY_MEMBER, member->id) &&
									 previous_has_key(previous->config_path, KEY_CLUSTER, 0));
	}
	return complete;
}

int previous_check(const struct previous_setup *previous, bool force)
{
	static const char advice[] = "--force to replace the configuration and its credentials; dated copies are kept";
	const char *path = previous->config_path;
	const struct config_member *member = previous->running != NULL ? previous->running : previous->with_data;
	if (force || previous->kind != PREVIOUS_CLUSTER)
		return CTL_OK;
	if (member != NULL && previous->has_sample_settings)
		return ctl_fail(CTL_FAILED,
				"%s is not empty, so nothing was changed. Its data are from the sample cluster, or from a real cluster "
				"if this host was reinstalled. To set the host up anew, move them aside and repeat the command:\n"
				"     systemctl disable --now raft@{1..5}\n"
				"     systemctl stop raft-bridge.service\n"
				"     mv /var/lib/raft/[1-5] \"$(mktemp -d /var/lib/raft/old-XXXXXX)\"",
				member->data);
	if (member != NULL)
		return ctl_fail(
			CTL_FAILED,
			"%s exists and was not changed: member %" PRIu64
			" of cluster %s %s on this host. If that member is no longer needed, stop it, move its data aside, and add %s",
			path, member->id, previous->config.cluster_name, previous->running != NULL ? "is running" : "has data", advice);
	return ctl_fail(CTL_FAILED, "%s exists and was not changed. Add %s",
			access(path, F_OK) == 0 ? path : path_beside(path, "authorized_keys").text, advice);
}

/* Saving ---------------------------------------------------------------------------------------------- */

static int copy_entry(const FTSENT *entry, const char *target)
{
	if (entry->fts_info == FTS_D)
		return file_make_directory(target, entry->fts_statp->st_mode & 0777U);
	if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR || (entry->fts_info == FTS_NS && entry->fts_errno != ENOENT))
		return ctl_fail(CTL_FAILED, "cannot read %s: %s", entry->fts_path, strerror(entry->fts_errno));
	if (entry->fts_info != FTS_F)
		return CTL_OK;
	struct file_text text = {0};
	int code = file_read(entry->fts_path, (size_t)entry->fts_statp->st_size, &text);
	if (code == CTL_OK)
		code = file_write(&(struct new_file){.path = target, .mode = entry->fts_statp->st_mode & 0777U}, &text);
	/* An application reads its token through the file's group, so the undo must bring that back, too. */
	if (code == CTL_OK && chown(target, (uid_t)-1, entry->fts_statp->st_gid) < 0)
		ctl_note("warning: %s does not have the group of the original: %s", target, strerror(errno));
	if (text.bytes != NULL)
		explicit_bzero(text.bytes, text.len);
	free(text.bytes);
	return code;
}

/* file_write uses NAME.new as its temporary file, and fails if that exists. Sorting copies NAME before a leftover NAME.new. */
static int by_name(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

/* Copies a file or a directory tree, if it exists. Symbolic links are followed, because their targets are about to be overwritten. */
static int copy_tree(struct fixed_string source, const struct fixed_string *copies)
{
	size_t folder_len = strlen(path_folder(source.text).text);
	FTS *tree = fts_open((char *[]){source.text, NULL}, FTS_LOGICAL, by_name);
	if (tree == NULL)
		return ctl_out_of_memory();
	int code = CTL_OK;
	for (const FTSENT *entry = fts_read(tree); entry != NULL && code == CTL_OK; entry = fts_read(tree))
		code = copy_entry(entry, string_format("%s/%s", copies->text, entry->fts_path + folder_len).text);
	(void)fts_close(tree);
	return code;
}

static int make_dated_directory(const char *config_path, struct fixed_string *ret)
{
	char name[64];
	struct tm utc;
	time_t now = time(NULL);
	(void)strftime(name, sizeof name, "replaced-%Y%m%dT%H%M%SZ", gmtime_r(&now, &utc));
	const struct fixed_string first = path_beside(config_path, name);
	*ret = first;
	for (unsigned k = 2; path_exists(*ret) && k <= COPIES_PER_SECOND_MAX; k++)
		*ret = string_format("%s-%u", first.text, k);
	return file_make_directory(ret->text, 0700);
}

static void warn_about_members(const struct previous_setup *previous)
{
	if (previous->running != NULL)
		ctl_note("warning: member %" PRIu64 " of cluster %s is running on this host. With the new files, it cannot rejoin that "
			 "cluster after a restart, and raftctl and the bridge lose their access to it",
			 previous->running->id, previous->config.cluster_name);
	else if (previous->with_data != NULL)
		ctl_note("warning: %s has the data of member %" PRIu64 " of cluster %s. A member of a new cluster needs an empty directory",
			 previous->with_data->data, previous->with_data->id, previous->config.cluster_name);
}

static int save_files(struct previous_setup *previous)
{
	static const char *const names[] = {"authorized_keys", "private", "hosts", "tokens"};
	const char *path = previous->config_path;
	if (previous->kind == PREVIOUS_SAMPLE) {
		(void)unlink(path_beside(path, "private/cluster.key").text);
		keyfiles_remove_members(path_folder(path).text);
	}
	if (previous->kind != PREVIOUS_CLUSTER)
		return CTL_OK;
	struct fixed_string copies;
	int code = make_dated_directory(path, &copies);
	if (code == CTL_OK)
		code = copy_tree(string_format("%s", path), &copies);
	for (size_t k = 0; k < sizeof names / sizeof names[0] && code == CTL_OK; k++)
		code = copy_tree(path_beside(path, names[k]), &copies);
	if (code != CTL_OK)
		return ctl_fail((enum ctl_exit)code, "the present files could not be saved, so nothing was replaced");
	previous->copies = copies;
	warn_about_members(previous);
	return CTL_OK;
}

/* A machine image may have changed the sample's settings, or have run its members. */
static bool has_only_sample_cluster(const struct previous_setup *previous)
{
	const struct config *config = &previous->config;
	bool is_sample = previous->has_config && strcmp(config->cluster_name, SAMPLE_NAME) == 0;
	for (unsigned k = 0; is_sample && k < config->n_members; k++)
		is_sample = strncmp(config->members[k].peer, SAMPLE_HOST, strlen(SAMPLE_HOST)) == 0;
	/* Only the sample's own credentials show that an upgrade has not put the sample in place of a real cluster's raft.conf. */
	return previous->kind != PREVIOUS_CLUSTER || (is_sample && has_sample_credentials(previous));
}

int previous_save(struct previous_setup *previous)
{
	/* Programs on a host of a real cluster use its tokens, so those stay. */
	bool replaces_tokens = !previous->keeps_tokens && config_is_installed(previous->config_path) && has_only_sample_cluster(previous);
	CTL_TRY(save_files(previous));
	return replaces_tokens ? http_token_replace_generated() : CTL_OK;
}

void previous_print_undo(const struct previous_setup *previous, const struct config_member *started)
{
	const char *copies = previous->copies.text;
	if (copies[0] == '\0')
		return;
	const struct fixed_string folder = path_folder(previous->config_path);
	const struct fixed_string quoted = shell_quote(folder.text[0] != '\0' ? folder.text : "./");
	printf("Copies of the previous files, including private keys, are in %s. To undo this command:\n", copies);
	if (previous->changes_units && started != NULL) {
		printf("     systemctl disable --now raft@%" PRIu64 "\n", started->id);
		previous_print_move_aside(stdout, started);
	}
	if (!path_exists(string_format("%s/authorized_keys", copies)))
		printf("     rm -f %sauthorized_keys\n", quoted.text);
	/* The find command spares key files that are symbolic links, so that the cp command writes the old keys through those links. */
	printf("     find %sprivate/ -type f -name '*.key' -delete\n", quoted.text);
	printf("     cp -rp %s/* %s\n", shell_quote(copies).text, quoted.text);
	if (previous->changes_units)
		start_print_undo(previous);
	else
		puts("Then restart the members and the bridge, if you have started them with the new files.\n"
		     "Do not undo new credentials once a member has used them with its old data: it may then reject the previous\n"
		     "keys, or accept revoked ones.\n"
		     "These steps do not restore the files that you have replaced on other hosts.");
}

void previous_print_move_aside(FILE *file, const struct config_member *member)
{
	const struct fixed_string data = shell_quote(member->data);
	(void)fprintf(file, "     mv %s/* \"$(mktemp -d %s/../old-XXXXXX)\"\n", data.text, data.text);
}
