/* See directory.h. */
#include "daemon/raftctl/sync/directory.h"

#include "common/base/clock.h"
#include "common/files/atomic_file.h"
#include "daemon/raftctl/raftctl.h"
#include "daemon/raftctl/sync/tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOCK_FILE "sync.lock"
#define START_FILE "start-pending"
#define VERSION_PREFIX "version-"
#define NAMES_FILE "names"
#define PENDING_FILE "reload-pending"
#define LOCK_WAIT_US 3000000U /* The command of a killed sync keeps the lock until it has been ended too. */

static struct path inside(const struct sync_directory *directory, const char *name)
{
	return path_format("%s/%s", directory->path.text, name);
}

static struct path in_version(const struct sync_directory *directory, uint64_t version, const char *name)
{
	return path_format("%s/" VERSION_PREFIX "%" PRIu64 "/%s", directory->path.text, version, name);
}

struct path sync_directory_candidate(const struct sync_directory *directory)
{
	return path_format("%s/" VERSION_PREFIX "%" PRIu64, directory->path.text, directory->version + 1);
}

/* Returns 0 unless the path begins with the name of a version. */
static uint64_t version_of(const char *path)
{
	size_t size = strlen(VERSION_PREFIX);
	return strncmp(path, VERSION_PREFIX, size) == 0 ? strtoull(path + size, NULL, 10) : 0;
}

static int cannot_write(const struct sync_directory *directory, int error, struct sync_problem *problem)
{
	return sync_fail(problem, CTL_FAILED, "cannot write to %s: %s", directory->path.text, strerror(error));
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
			return sync_fail(problem, CTL_FAILED, "another 'raftctl sync' is using %s", directory->path.text);
	}
	return CTL_OK;
}

/* Creates a missing directory, which only its owner can read, because the user's primary group may have other members. */
static int create(const char *path)
{
	if (mkdir(path, 0700) == 0)
		return atomic_file_sync_parent(path);
	return errno == EEXIST ? 0 : -errno;
}

int sync_directory_open(struct sync_directory *ret, const char *path, struct sync_problem *problem)
{
	struct stat status;
	struct path target = {""};
	*ret = (struct sync_directory){.lock = -1};
	int r = create(path);
	if (r < 0)
		return sync_fail(problem, CTL_FAILED, "cannot create the directory %s: %s", path, strerror(-r));
	if (realpath(path, ret->path.text) == NULL || stat(ret->path.text, &status) < 0)
		return sync_fail(problem, CTL_FAILED, "cannot open %s: %s", path, strerror(errno));
	if (!S_ISDIR(status.st_mode))
		return sync_fail(problem, CTL_USAGE, "%s is a file. Name a new or empty directory", path);
	if (directory_has_files(path) && !path_exists(inside(ret, LOCK_FILE)))
		return sync_fail(problem, CTL_USAGE, "%s has other files. Name a new or empty directory", path);
	/* Whoever can write there could redirect the files with a symbolic link. */
	if (status.st_uid != geteuid() || (status.st_mode & (S_IWGRP | S_IWOTH)) != 0)
		return sync_fail(problem, CTL_USAGE, "other users can write to %s. It must belong to you, with a mode such as 750", path);
	int code = lock(ret, problem);
	if (readlink(inside(ret, SYNC_CURRENT).text, target.text, sizeof target.text - 1) > 0)
		ret->version = version_of(target.text);
	return code;
}

void sync_directory_close(struct sync_directory *directory)
{
	if (directory->lock >= 0)
		(void)close(directory->lock);
	directory->lock = -1;
}

/* The current version ---------------------------------------------------------------------------------- */

bool sync_directory_has_files(const struct sync_directory *directory)
{
	return directory->version != 0 && path_exists(inside(directory, SYNC_CURRENT));
}

bool sync_directory_equals(const struct sync_directory *directory, const struct sync_contents *contents)
{
	return sync_directory_has_files(directory) &&
	       sync_tree_equals(in_version(directory, directory->version, SYNC_CURRENT), &contents->files);
}

size_t sync_directory_count_lost(const struct sync_directory *directory, const struct sync_keys *keys)
{
	FILE *file = fopen(in_version(directory, directory->version, NAMES_FILE).text, "re");
	if (file == NULL)
		return 0;
	char line[KV_KEY_SIZE_MAX + sizeof "\n"];
	size_t n = 0;
	while (fgets(line, sizeof line, file) != NULL)
		n += sync_keys_find(keys, (struct line_word){(const uint8_t *)line, strcspn(line, "\n")}) == NULL;
	(void)fclose(file);
	return n;
}

bool sync_directory_needs_reload(const struct sync_directory *directory)
{
	return path_exists(in_version(directory, directory->version, PENDING_FILE));
}

bool sync_directory_track_invocation(const struct sync_directory *directory, const char *invocation)
{
	const struct path path = in_version(directory, directory->version, PENDING_FILE), line = path_format("%s\n", invocation);
	struct path first = {""};
	FILE *file = fopen(path.text, "re");
	if (file == NULL)
		return false;
	bool is_known = fgets(first.text, sizeof first.text, file) != NULL;
	(void)fclose(file);
	if (is_known)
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

bool sync_directory_needs_start(const struct sync_directory *directory)
{
	return path_exists(inside(directory, START_FILE));
}

void sync_directory_set_needs_start(const struct sync_directory *directory, bool needs_start)
{
	const struct path path = inside(directory, START_FILE);
	int r = needs_start ? atomic_file_replace(path.text, &(struct atomic_file){.mode = 0600}) : unlink(path.text);
	(void)r; /* A full disk must not prevent the start. */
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

/* Somebody may have emptied the directory. Without the lock file, the next sync would take our files for those of another program. */
static int restore_lock(struct sync_directory *directory, struct sync_problem *problem)
{
	if (path_exists(inside(directory, LOCK_FILE)))
		return CTL_OK;
	sync_directory_close(directory);
	return lock(directory, problem);
}

int sync_directory_prepare(struct sync_directory *directory, const struct sync_contents *contents, bool needs_reload,
			   struct sync_problem *problem)
{
	const uint64_t next = directory->version + 1;
	const struct path candidate = sync_directory_candidate(directory), files = in_version(directory, next, SYNC_CURRENT);
	struct stat status;
	if (stat(directory->path.text, &status) < 0)
		return cannot_write(directory, errno, problem);
	if (restore_lock(directory, problem) != CTL_OK)
		return CTL_FAILED;
	const struct sync_donor donor = {in_version(directory, directory->version, SYNC_CURRENT), status.st_gid};
	sync_tree_remove(candidate);
	int r = sync_tree_create(candidate.text, status.st_gid);
	if (r == 0 && needs_reload)
		r = atomic_file_prepare(in_version(directory, next, PENDING_FILE).text, &(struct atomic_file){.mode = 0600});
	if (r == 0)
		r = sync_tree_write(files, &donor, &contents->files);
	if (r == 0)
		r = write_names(in_version(directory, next, NAMES_FILE).text, &contents->keys);
	if (r == 0)
		r = atomic_file_sync_parent(files.text);
	if (r == 0)
		r = atomic_file_sync_parent(candidate.text);
	return r == 0 ? CTL_OK : cannot_write(directory, -r, problem);
}

int sync_directory_switch(struct sync_directory *directory, struct sync_problem *problem)
{
	const struct path target = path_format(VERSION_PREFIX "%" PRIu64 "/" SYNC_CURRENT, directory->version + 1);
	const struct path current = inside(directory, SYNC_CURRENT), temporary = inside(directory, SYNC_CURRENT ".new");
	(void)unlink(temporary.text);
	if (symlink(target.text, temporary.text) < 0 || rename(temporary.text, current.text) < 0)
		return cannot_write(directory, errno, problem);
	directory->version++;
	int r = atomic_file_sync_parent(current.text);
	return r == 0 ? CTL_OK : cannot_write(directory, -r, problem);
}

void sync_directory_prune(const struct sync_directory *directory)
{
	DIR *listing = opendir(directory->path.text);
	if (listing == NULL)
		return;
	for (const struct dirent *entry; (entry = readdir(listing)) != NULL;) {
		uint64_t version = version_of(entry->d_name);
		if (version != 0 && version != directory->version && version + 1 != directory->version)
			sync_tree_remove(inside(directory, entry->d_name));
	}
	(void)closedir(listing);
}
