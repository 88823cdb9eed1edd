/* Locks the directory of a sync, and prepares, selects and prunes its versions. */
#include "bridge/sync/directory.h"

#include "bridge/sync/tree.h"
#include "common/base/clock.h"
#include "common/files/atomic_file.h"
#include "common/files/text_file.h"
#include "common/host/pause.h"
#include "kv/format/limits.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOCK_FILE "sync.lock"
#define MARKER_FILE "start-pending"
#define VERSION_PREFIX "version-"
#define NAMES_FILE "names"
#define PENDING_FILE "reload-pending"
#define LOCK_WAIT_US 3000000U /* The command of a killed sync keeps the lock until it has been ended too. */

static struct fixed_string inside(const struct sync_directory *directory, const char *name)
{
	return string_format("%s/%s", directory->place.pinned.text, name);
}

static struct fixed_string in_version(const struct sync_directory *directory, uint64_t version, const char *name)
{
	return string_format("%s/" VERSION_PREFIX "%" PRIu64 "/%s", directory->place.pinned.text, version, name);
}

static struct fixed_string candidate_name(const struct sync_directory *directory)
{
	return string_format(VERSION_PREFIX "%" PRIu64, directory->version + 1);
}

struct fixed_string sync_directory_candidate(const struct sync_directory *directory)
{
	return string_format("%s/%s", directory->place.path.text, candidate_name(directory).text);
}

/* Returns 0 unless the path begins with the name of a version. */
static uint64_t version_of(const char *path)
{
	size_t size = strlen(VERSION_PREFIX);
	return strncmp(path, VERSION_PREFIX, size) == 0 ? strtoull(path + size, NULL, 10) : 0;
}

static int cannot_write(const struct sync_directory *directory, int error, struct sync_problem *problem)
{
	return sync_fail(problem, CTL_FAILED, "cannot write to %s: %s", directory->place.path.text, strerror(error));
}

/* Opening ---------------------------------------------------------------------------------------------- */

static int lock(struct sync_directory *directory, struct sync_problem *problem)
{
	const uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + LOCK_WAIT_US;
	directory->lock = open(inside(directory, LOCK_FILE).text, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (directory->lock < 0)
		return cannot_write(directory, errno, problem);
	while (flock(directory->lock, LOCK_EX | LOCK_NB) < 0) {
		if (errno != EWOULDBLOCK)
			return cannot_write(directory, errno, problem);
		if (!ctl_pause(deadline_us))
			return sync_fail(problem, CTL_FAILED, "another 'raftctl sync' is using %s", directory->place.path.text);
	}
	return CTL_OK;
}

static int check_place(const struct sync_directory *directory, struct sync_problem *problem)
{
	const char *path = directory->settings->directory;
	struct stat status;
	if (fstat(directory->place.fd, &status) < 0)
		return sync_fail(problem, CTL_FAILED, "cannot open %s: %s", path, strerror(errno));
	if (!S_ISDIR(status.st_mode))
		return sync_fail(problem, CTL_USAGE, "%s is a file. Name a new or empty directory", path);
	if (directory_has_files(directory->place.pinned.text) && !path_exists(inside(directory, LOCK_FILE)))
		return sync_fail(problem, CTL_USAGE, "%s has other files. Name a new or empty directory", path);
	/* Whoever can write there could redirect the files with a symbolic link. */
	if (status.st_uid != geteuid() || (status.st_mode & (S_IWGRP | S_IWOTH)) != 0)
		return sync_fail(problem, CTL_USAGE, "other users can write to %s. It must belong to you, with a mode such as 750", path);
	return CTL_OK;
}

static void read_link(struct sync_directory *directory)
{
	struct fixed_string target = {""};
	/* After a deletion of the link the numbers go on, because the service may still be in the last version. */
	if (readlink(inside(directory, SYNC_CURRENT).text, target.text, sizeof target.text - 1) > 0 || errno != ENOENT)
		directory->version = version_of(target.text);
}

int sync_directory_open(struct sync_directory *ret, const struct sync_settings *settings, struct sync_problem *problem)
{
	*ret = (struct sync_directory){.settings = settings, .lock = -1};
	int code = sync_place_open(&ret->place, settings->directory, problem);
	if (code == CTL_OK)
		code = check_place(ret, problem);
	if (code == CTL_OK)
		code = lock(ret, problem);
	if (code != CTL_OK)
		sync_directory_close(ret); /* This keeps sync_directory_prune from deleting in a rejected directory. */
	else
		read_link(ret);
	return code;
}

void sync_directory_close(struct sync_directory *directory)
{
	if (directory->lock >= 0)
		(void)close(directory->lock);
	directory->lock = -1;
	sync_place_close(&directory->place);
}

/* Without the lock file, the next sync would take our files for those of another program. */
int sync_directory_refresh(struct sync_directory *directory, struct sync_problem *problem)
{
	const struct sync_settings *settings = directory->settings;
	if (directory->lock >= 0 && sync_place_is_at(&directory->place, settings->directory)) {
		read_link(directory);
		if (path_exists(inside(directory, LOCK_FILE)))
			return CTL_OK;
		(void)close(directory->lock);
		if (lock(directory, problem) == CTL_OK)
			return CTL_OK;
	}
	sync_directory_close(directory);
	return sync_directory_open(directory, settings, problem);
}

/* The prefix ------------------------------------------------------------------------------------------- */

bool sync_directory_has_prefix(const struct sync_directory *directory)
{
	struct fixed_string recorded = {""};
	const ssize_t size = pread(directory->lock, recorded.text, sizeof recorded.text - 1, 0);
	const bool fits = size == 0 || strcmp(recorded.text, string_format("%s\n", directory->settings->prefix).text) == 0;
	return fits && sync_directory_has_files(directory);
}

/* A failure is ignored, because a full disk must not prevent a start. */
void sync_directory_record_prefix(const struct sync_directory *directory)
{
	const struct fixed_string line = string_format("%s\n", directory->settings->prefix);
	const ssize_t size = pwrite(directory->lock, line.text, strlen(line.text), 0);
	int r = ftruncate(directory->lock, size == (ssize_t)strlen(line.text) ? size : 0);
	(void)r;
}

/* Permissions ------------------------------------------------------------------------------------------ */

/* The files get the group of the directory, which the operator may have changed. The group of a connection applies only if the directory
 * is private, as a new one is, or if `connect` writes the files. */
static struct sync_permissions permissions_for(const struct sync_directory *directory)
{
	struct sync_permissions permissions = directory->settings->permissions;
	struct stat status = {0};
	(void)fstat(directory->place.fd, &status);
	bool is_private = (status.st_mode & (S_IRWXG | S_IRWXO)) == 0;
	permissions.has_group &= permissions.has_owner || is_private || directory->settings->rewrites;
	if (!permissions.has_group)
		permissions.group = status.st_gid;
	return permissions;
}

/* Returns true if the directory keeps out those who shall read the files, or is more open than its settings. */
static bool needs_permissions(const struct sync_directory *directory, const struct sync_permissions *permissions)
{
	struct stat status = {0};
	(void)fstat(directory->place.fd, &status);
	bool is_public = (permissions->folder_mode & S_IROTH) != 0;
	bool differs = status.st_gid != permissions->group || (status.st_mode & ACCESSPERMS) != permissions->folder_mode;
	return (permissions->has_group || is_public) && differs;
}

static int set_permissions(const struct sync_directory *directory, struct sync_problem *problem)
{
	const struct sync_permissions permissions = permissions_for(directory);
	const char *path = directory->place.pinned.text;
	if (!needs_permissions(directory, &permissions))
		return CTL_OK;
	if (chown(path, (uid_t)-1, permissions.group) < 0 || chmod(path, S_ISGID | permissions.folder_mode) < 0)
		return cannot_write(directory, errno, problem);
	return CTL_OK;
}

/* The current version ---------------------------------------------------------------------------------- */

bool sync_directory_has_files(const struct sync_directory *directory)
{
	return directory->version != 0 && path_exists(inside(directory, SYNC_CURRENT));
}

bool sync_directory_equals(const struct sync_directory *directory, const struct sync_contents *contents)
{
	const struct sync_permissions permissions = permissions_for(directory);
	return sync_directory_has_files(directory) && !needs_permissions(directory, &permissions) &&
	       sync_tree_equals(in_version(directory, directory->version, SYNC_CURRENT), &contents->files, &permissions);
}

bool sync_directory_contains(const struct sync_directory *directory, const struct sync_contents *contents)
{
	return sync_tree_contains(in_version(directory, directory->version, SYNC_CURRENT), &contents->files);
}

uint64_t sync_directory_stamp(const struct sync_directory *directory)
{
	return sync_tree_stamp(in_version(directory, directory->version, SYNC_CURRENT));
}

size_t sync_directory_count_lost(const struct sync_directory *directory, const struct sync_keys *keys)
{
	FILE *file = fopen(in_version(directory, directory->version, NAMES_FILE).text, "re");
	if (file == NULL)
		return 0;
	char line[KV_KEY_SIZE_MAX + sizeof "\n"];
	size_t n = 0;
	while (fgets(line, sizeof line, file) != NULL)
		n += sync_keys_find(keys, (struct bytes){(const uint8_t *)line, strcspn(line, "\n")}) == NULL;
	(void)fclose(file);
	return n;
}

bool sync_directory_needs_reload(const struct sync_directory *directory)
{
	return path_exists(in_version(directory, directory->version, PENDING_FILE));
}

bool sync_directory_track_invocation(const struct sync_directory *directory, const char *invocation)
{
	const struct fixed_string path = in_version(directory, directory->version, PENDING_FILE), line = string_format("%s\n", invocation);
	struct fixed_string first;
	if (text_file_read(path.text, first.text, sizeof first.text) > 0)
		return strcmp(first.text, line.text) != 0;
	int r = atomic_file_replace(path.text, &(struct atomic_file){.bytes = line.text, .size = strlen(line.text), .mode = 0600});
	(void)r; /* A failure only causes another restart. */
	return false;
}

/* This need not be durable, because a file that comes back only causes another reload. */
void sync_directory_record_reload(const struct sync_directory *directory)
{
	(void)unlink(in_version(directory, directory->version, PENDING_FILE).text);
}

bool sync_directory_read_marker(const char *path, struct fixed_string *ret)
{
	const ssize_t size = text_file_read(string_format("%s/" MARKER_FILE, path).text, ret->text, sizeof ret->text);
	return size >= 0 || size == -EFBIG || size == -EILSEQ;
}

void sync_directory_write_marker(const char *path, const char *text)
{
	const struct fixed_string marker = string_format("%s/" MARKER_FILE, path);
	const struct atomic_file file = {.bytes = text, .size = strlen(text), .mode = 0600, .durable = true};
	int r = file.size > 0 ? atomic_file_replace(marker.text, &file) : unlink(marker.text);
	if (r == 0)
		r = atomic_file_sync_parent(marker.text);
	(void)r; /* A full disk must not prevent a start, and the debt is also in memory. */
}

/* The next version ------------------------------------------------------------------------------------- */

/* No format accepts a name with a line feed. */
static int write_names(const char *path, const struct sync_list *keys)
{
	struct file_text text;
	FILE *file = file_text_open(&text);
	for (size_t k = 0; k < keys->n; k++)
		(void)fprintf(file, "%s\n", (const char *)keys->entries[k].name.data);
	file_text_close(file);
	int r = atomic_file_prepare(path, &(struct atomic_file){.bytes = text.bytes, .size = text.len, .mode = 0600, .durable = true});
	free(text.bytes);
	return r;
}

int sync_directory_prepare(struct sync_directory *directory, const struct sync_contents *contents, struct sync_problem *problem)
{
	const uint64_t next = directory->version + 1;
	const struct fixed_string candidate = inside(directory, candidate_name(directory).text),
				  files = in_version(directory, next, SYNC_CURRENT);
	const struct sync_permissions permissions = permissions_for(directory);
	/* A check that runs as the service's user must get into a new directory. Otherwise nothing changes before the switch. */
	if (!sync_directory_has_files(directory) && set_permissions(directory, problem) != CTL_OK)
		return CTL_FAILED;
	sync_tree_remove(candidate);
	int r = sync_tree_create(candidate.text, &permissions);
	if (r == 0 && sync_has_reload(directory->settings))
		r = atomic_file_prepare(in_version(directory, next, PENDING_FILE).text, &(struct atomic_file){.mode = 0600});
	if (r == 0)
		r = sync_tree_write(files, in_version(directory, directory->version, SYNC_CURRENT), &contents->files, &permissions);
	if (r == 0)
		r = write_names(in_version(directory, next, NAMES_FILE).text, &contents->keys);
	if (r == 0)
		r = atomic_file_sync_parent(files.text);
	if (r == 0)
		r = atomic_file_sync_parent(candidate.text);
	return r == 0 ? CTL_OK : cannot_write(directory, -r, problem);
}

static struct fixed_string link_to_itself(const struct sync_directory *directory)
{
	return in_version(directory, directory->version + 1, candidate_name(directory).text);
}

int sync_directory_begin_check(const struct sync_directory *directory, int *ret_observer, struct sync_problem *problem)
{
	if (symlink(".", link_to_itself(directory).text) < 0)
		return cannot_write(directory, errno, problem);
	*ret_observer = sync_tree_observe(in_version(directory, directory->version + 1, SYNC_CURRENT));
	return CTL_OK;
}

void sync_directory_end_check(const struct sync_directory *directory)
{
	(void)unlink(link_to_itself(directory).text);
}

int sync_directory_switch(struct sync_directory *directory, struct sync_problem *problem)
{
	const struct fixed_string target = string_format(VERSION_PREFIX "%" PRIu64 "/" SYNC_CURRENT, directory->version + 1);
	const struct fixed_string current = inside(directory, SYNC_CURRENT), temporary = inside(directory, SYNC_CURRENT ".new");
	if (set_permissions(directory, problem) != CTL_OK)
		return CTL_FAILED;
	if (directory->version == 0)
		sync_tree_remove(current); /* The rename would fail if an operator has put a real directory in place of the symlink. */
	(void)unlink(temporary.text);
	if (symlink(target.text, temporary.text) < 0 || rename(temporary.text, current.text) < 0)
		return cannot_write(directory, errno, problem);
	directory->version++;
	int r = atomic_file_sync_parent(current.text);
	return r == 0 ? CTL_OK : cannot_write(directory, -r, problem);
}

/* The previous version may have the same secrets as the current one. It stays, because an operator can go back to it. */
static void restrict_previous(struct sync_directory *directory)
{
	if (directory->version <= 1 || directory->version == directory->restricted_at)
		return;
	const uint64_t previous = directory->version - 1;
	const struct sync_permissions permissions = permissions_for(directory);
	const struct fixed_string files = in_version(directory, directory->version, SYNC_CURRENT);
	if (sync_tree_has_same_access(in_version(directory, previous, SYNC_CURRENT), files, &permissions) ||
	    chmod(in_version(directory, previous, "").text, S_IRWXU) == 0)
		directory->restricted_at = directory->version;
}

void sync_directory_prune(struct sync_directory *directory)
{
	DIR *listing = opendir(directory->place.pinned.text);
	if (listing == NULL)
		return;
	for (const struct dirent *entry; (entry = readdir(listing)) != NULL;) {
		uint64_t version = version_of(entry->d_name);
		if (version != 0 && version != directory->version && version + 1 != directory->version)
			sync_tree_remove(inside(directory, entry->d_name));
	}
	(void)closedir(listing);
	restrict_previous(directory);
}
