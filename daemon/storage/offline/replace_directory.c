/* See replace_directory.h. */
#include "daemon/storage/offline/replace_directory.h"

#include "common/base/minmax.h"
#include "common/files/atomic_file.h"
#include "daemon/storage/offline/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* If the data directory is a mount point, a recovery replaces the files inside it, and uses the following three subdirectories for that. */
#define WRITING_NAME "recovering"    /* holds the recovered files until the old data files have been moved away */
#define INSTALLING_NAME "recovered"  /* holds the recovered files while they are moved into the data directory */
#define ASIDE_NAME "before-recovery" /* holds the old data files after the recovery */

#define NUMBERED_PREFIX "old-"

/* Naming the old files --------------------------------------------------------------------------------- */

/* Returns N if the name is the prefix followed by the number N, and otherwise 0. */
static uint64_t number_in(const char *name, const char *prefix)
{
	size_t size = strlen(prefix);
	if (strncmp(name, prefix, size) != 0 || name[size + strspn(name + size, "0123456789")] != '\0')
		return 0;
	uint64_t number = strtoull(name + size, NULL, 10);
	return number <= UINT32_MAX ? number : 0;
}

static const char *last_component(const char *path)
{
	const char *slash = strrchr(path, '/');
	return slash != NULL ? slash + 1 : path;
}

/* Returns the highest N for which the path `stem` followed by N exists, or 0. */
static uint64_t highest_number(const char *stem)
{
	const struct dirent *entry;
	uint64_t highest = 0;
	const char *prefix = last_component(stem);
	DIR *dir = opendir(string_format("%.*s.", (int)(prefix - stem), stem).text);
	if (dir == NULL)
		return 0;
	while ((entry = readdir(dir)) != NULL)
		highest = max_u64(highest, number_in(entry->d_name, prefix));
	(void)closedir(dir); /* Nothing was written, so errors do not matter. */
	return highest;
}

static struct fixed_string numbered_stem(const char *directory, bool in_place)
{
	return string_format("%s%c" NUMBERED_PREFIX, directory, in_place ? '/' : '.');
}

static struct fixed_string name_aside(const char *directory, bool in_place, enum aside_name name)
{
	if (name == ASIDE_BEFORE_RECOVERY)
		return string_format("%s%c" ASIDE_NAME, directory, in_place ? '/' : '.');
	const struct fixed_string stem = numbered_stem(directory, in_place);
	return string_format("%s%" PRIu64, stem.text, highest_number(stem.text) + 1);
}

/* Preparing -------------------------------------------------------------------------------------------- */

static bool is_mount_point(const char *directory)
{
	struct statx info;
	struct stat here, above;
	if (statx(AT_FDCWD, directory, 0, 0, &info) == 0 && (info.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) != 0)
		return (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
	/* Linux before 5.8 does not report mount points in statx, so the directory's device is compared with its parent's. That
	 * comparison misses bind mounts. */
	return stat(directory, &here) == 0 && stat(string_format("%s/..", directory).text, &above) == 0 && here.st_dev != above.st_dev;
}

/* Creates the directory with the owner and mode of `like`. Returns 0 or a negative errno. */
static int make_directory(const char *directory, const char *like, bool in_place)
{
	struct stat model;
	if (stat(like, &model) < 0 || mkdir(directory, 0700) < 0 || chmod(directory, model.st_mode & 07777) < 0)
		return -errno;
	/* A user may be able to write to a directory without being its owner, or in its group. A subdirectory needs neither. */
	return chown(directory, model.st_uid, model.st_gid) == 0 || (in_place && errno == EPERM) ? 0 : -errno;
}

/* Removes a directory and its files. Subdirectories make it fail. Returns 0 or a negative errno. */
static int remove_directory(const char *directory)
{
	const struct dirent *entry;
	DIR *dir = opendir(directory);
	if (dir == NULL)
		return errno == ENOENT ? 0 : -errno;
	while ((entry = readdir(dir)) != NULL)
		(void)unlinkat(dirfd(dir), entry->d_name, 0); /* If this fails, rmdir reports the error. */
	(void)closedir(dir);				      /* Nothing was written, so errors do not matter. */
	return rmdir(directory) < 0 ? -errno : 0;
}

struct fixed_string replace_find_newest_aside(const char *directory)
{
	const struct fixed_string stem = numbered_stem(directory, is_mount_point(directory));
	uint64_t number = highest_number(stem.text);
	return number > 0 ? string_format("%s%" PRIu64, stem.text, number) : (struct fixed_string){""};
}

static int fail(struct replacement *replacement, int result, struct fixed_string error)
{
	replacement->error = error;
	return result;
}

int replace_begin(const char *directory, enum aside_name name, struct replacement *ret)
{
	*ret = (struct replacement){.directory = directory, .name = name, .in_place = name == ASIDE_INSIDE || is_mount_point(directory)};
	ret->aside = name_aside(directory, ret->in_place, name);
	ret->fresh = string_format(ret->in_place ? "%s/" WRITING_NAME : "%s." INSTALLING_NAME, directory);
	const char *fresh = ret->fresh.text;
	if (access(ret->aside.text, F_OK) == 0)
		return fail(
			ret, -EEXIST,
			string_format("%s already exists, from an earlier recovery. Move it elsewhere, and try again", ret->aside.text));
	if (directory_is_in_use(fresh))
		return fail(ret, -EWOULDBLOCK, string_format(DIRECTORY_IN_USE, fresh));
	int r = remove_directory(fresh);
	if (r < 0)
		return fail(ret, r, string_format("cannot remove %s, which an interrupted recovery has left: %s", fresh, strerror(-r)));
	r = make_directory(fresh, directory, ret->in_place);
	return r == 0 ? 0 : fail(ret, r, string_format("cannot create %s: %s", fresh, strerror(-r)));
}

void replace_cancel(const struct replacement *replacement)
{
	/* If the removal fails, the next recovery removes the leftover directory. */
	(void)remove_directory(replacement->fresh.text);
}

/* Exchanging directories ------------------------------------------------------------------------------ */

/* Swaps the old and the new directory atomically, because a member that found no directory would start without data. The new directory is
 * first renamed to `aside`, so that the swap gives both directories their final names. Returns false and changes nothing if the file system
 * cannot swap. */
static bool exchange(const struct replacement *replacement)
{
	if (rename(replacement->fresh.text, replacement->aside.text) < 0)
		return false;
	if (renameat2(AT_FDCWD, replacement->aside.text, AT_FDCWD, replacement->directory, RENAME_EXCHANGE) == 0)
		return true;
	/* If this fails, the caller's next rename fails and is reported. */
	(void)rename(replacement->aside.text, replacement->fresh.text);
	return false;
}

/* Renames the old data directory to replacement->aside, and the new directory to the data directory's name. Returns 0 or a negative
 * errno. */
static int replace_by_name(const struct replacement *replacement)
{
	const char *directory = replacement->directory;
	bool exchanged = exchange(replacement);
	if (!exchanged && rename(directory, replacement->aside.text) < 0)
		return -errno;
	if (!exchanged && rename(replacement->fresh.text, directory) < 0) {
		int r = -errno;
		/* If this rollback fails, the error message still names both directories. */
		(void)rename(replacement->aside.text, directory);
		return r;
	}
	return atomic_file_sync_parent(directory);
}

/* Moving files within a mount point ------------------------------------------------------------------- */

/* Returns true for names that are not moved. The file `lock` stays, because the caller holds it to keep members from starting. */
static bool stays(const char *name)
{
	static const char *const names[] = {"lock", "lost+found", STORAGE_CLOSED_NAME, WRITING_NAME, INSTALLING_NAME, ASIDE_NAME};
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		if (strcmp(name, names[k]) == 0)
			return true;
	return name[0] == '.' || number_in(name, NUMBERED_PREFIX) > 0;
}

bool replace_has_old_files(const char *directory)
{
	const struct dirent *entry;
	bool found = false;
	DIR *dir = opendir(directory);
	if (dir == NULL)
		return errno != ENOENT;
	while (!found && (entry = readdir(dir)) != NULL)
		found = !stays(entry->d_name);
	(void)closedir(dir); /* Nothing was written, so errors do not matter. */
	return found;
}

static int open_directory(int parent, const char *name)
{
	int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return fd < 0 ? -errno : fd;
}

/* Moves the files of directory `from` into directory `to`, and syncs both. Returns 0 or a negative errno. */
static int move_files(int from, int to, enum aside_name name)
{
	const struct dirent *entry;
	int fd = open_directory(from, ".");
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	if (dir == NULL)
		return fd < 0 ? fd : -errno;
	int r = 0;
	while (r == 0 && (entry = readdir(dir)) != NULL) {
		if (stays(entry->d_name) || (name == ASIDE_INSIDE && !directory_is_member_file(entry->d_name)))
			continue;
		r = renameat(from, entry->d_name, to, entry->d_name) < 0 ? -errno : 0;
		rewinddir(dir); /* The result of readdir is undefined after the directory has changed. */
	}
	(void)closedir(dir); /* Nothing was written, so errors do not matter. */
	return r == 0 && (fsync(to) < 0 || fsync(from) < 0) ? -errno : r;
}

static int rename_synced(int directory, const char *from, const char *to)
{
	return renameat(directory, from, directory, to) < 0 || fsync(directory) < 0 ? -errno : 0;
}

/* Moves the old files to STORAGE_CLOSED_NAME, and then the new files to their place. Steps that an interrupted run has completed are
 * skipped. */
static int move_all(int directory, const struct replacement *replacement)
{
	int old = open_directory(directory, STORAGE_CLOSED_NAME);
	int new = open_directory(directory, WRITING_NAME);
	int r = old < 0 ? old : 0;
	if (r == 0 && new >= 0) {
		r = move_files(directory, old, replacement->name);
		if (r == 0)
			r = rename_synced(directory, WRITING_NAME, INSTALLING_NAME);
	} else if (r == 0) {
		new = open_directory(directory, INSTALLING_NAME);
	}
	if (r == 0 && new >= 0) {
		r = move_files(new, directory, replacement->name);
		/* If the lock file cannot be removed, removing its directory fails and reports the error. */
		(void)unlinkat(new, "lock", 0);
		if (r == 0 && unlinkat(directory, INSTALLING_NAME, AT_REMOVEDIR) < 0)
			r = -errno;
	}
	if (new >= 0)
		(void)close(new);
	if (old >= 0)
		(void)close(old);
	return r == 0 ? rename_synced(directory, STORAGE_CLOSED_NAME, last_component(replacement->aside.text)) : r;
}

static int replace_files(const struct replacement *replacement)
{
	const char *path = replacement->directory;
	int directory = open_directory(AT_FDCWD, path);
	int r = directory < 0 ? directory : make_directory(string_format("%s/" STORAGE_CLOSED_NAME, path).text, path, true);
	if (r == -EEXIST)
		r = 0; /* The directory for the old files is left over from an interrupted recovery. */
	if (r == 0 && fsync(directory) < 0)
		r = -errno;
	if (r == 0)
		r = move_all(directory, replacement);
	if (directory >= 0)
		(void)close(directory);
	return r;
}

bool replace_is_interrupted(const char *directory)
{
	return access(string_format("%s/" STORAGE_CLOSED_NAME, directory).text, F_OK) == 0;
}

static int replace_in_place(struct replacement *replacement)
{
	int r = replace_files(replacement);
	if (r == 0)
		return 0;
	return fail(replacement, r,
		    string_format("cannot move the files in %s: %s. Correct this, then run the same command again", replacement->directory,
				  strerror(-r)));
}

int replace_resume(const char *directory, enum aside_name name, struct replacement *ret)
{
	*ret = (struct replacement){.directory = directory, .name = name, .in_place = true, .aside = name_aside(directory, true, name)};
	return replace_in_place(ret);
}

int replace_finish(struct replacement *replacement)
{
	if (replacement->in_place)
		return replace_in_place(replacement);
	int r = replace_by_name(replacement);
	if (r == 0)
		return 0;
	return fail(replacement, r,
		    string_format("cannot rename %s to %s, and %s to %s: %s", replacement->directory, replacement->aside.text,
				  replacement->fresh.text, replacement->directory, strerror(-r)));
}
