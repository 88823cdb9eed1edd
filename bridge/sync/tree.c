/* Writes, compares, observes and removes the tree of files of one version. */
#include "bridge/sync/tree.h"

#include "common/base/hash.h"
#include "common/files/atomic_file.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdio.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

/* One syncfs is quicker than an fsync for each of many files, but it also waits for the data of all other programs. */
#define FSYNCED_FILES_MAX 100U

/* Visits every file, and every folder after its contents, until `visit` returns an error. */
static int walk(struct fixed_string root, int (*visit)(const FTSENT *entry, void *arg), void *arg)
{
	FTS *tree = fts_open((char *[]){root.text, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV | FTS_NOSTAT, NULL);
	if (tree == NULL)
		return -errno;
	int r = 0;
	for (const FTSENT *entry; r == 0 && (entry = fts_read(tree)) != NULL;)
		if (entry->fts_info != FTS_D)
			r = visit(entry, arg);
	(void)fts_close(tree);
	return r;
}

/* A chmod after mkdir would clear the inherited set-group-ID bit. */
static int make_folder(const char *path, const struct sync_permissions *permissions)
{
	mode_t mask = umask(0);
	int r = mkdir(path, permissions->folder_mode) < 0 ? -errno : 0;
	(void)umask(mask);
	return r;
}

int sync_tree_create(const char *root, const struct sync_permissions *permissions)
{
	const gid_t group = permissions->group;
	struct stat status;
	int r = make_folder(root, permissions);
	if (r < 0)
		return r;
	if (stat(root, &status) < 0)
		return -errno;
	if (status.st_gid != group && (chown(root, (uid_t)-1, group) < 0 || chmod(root, S_ISGID | permissions->folder_mode) < 0))
		return -errno;
	return 0;
}

static bool file_equals(const char *path, struct bytes value, struct stat *ret_status)
{
	int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return false;
	uint8_t chunk[16384];
	size_t at = 0;
	ssize_t n;
	while ((n = read(fd, chunk, sizeof chunk)) > 0 && (size_t)n <= value.size - at && memcmp(chunk, value.data + at, (size_t)n) == 0)
		at += (size_t)n;
	bool is_equal = n == 0 && at == value.size && fstat(fd, ret_status) == 0;
	(void)close(fd);
	return is_equal;
}

/* The new file is no hard link to the old one, because cron ignores files with several links. */
static int keep_time(const char *previous, const struct sync_entry *file, const char *path)
{
	struct stat old;
	if (!file_equals(string_format("%s/%s", previous, (const char *)file->name.data).text, file->value, &old))
		return 0;
	const struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, old.st_mtim};
	return utimensat(AT_FDCWD, path, times, 0) < 0 ? -errno : 0;
}

static int write_file(const char *root, const char *previous, const struct sync_entry *file, const struct sync_permissions *permissions)
{
	const struct atomic_file contents = {.bytes = file->value.data, .size = file->value.size, .mode = permissions->file_mode};
	struct fixed_string path = string_format("%s/%s", root, (const char *)file->name.data);
	for (char *slash = path.text + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
		*slash = '\0';
		int r = make_folder(path.text, permissions);
		*slash = '/';
		if (r < 0 && r != -EEXIST)
			return r;
	}
	int r = atomic_file_prepare(path.text, &contents);
	if (r == 0)
		r = keep_time(previous, file, path.text);
	if (r == 0 && permissions->has_owner && chown(path.text, permissions->owner, (gid_t)-1) < 0)
		r = -errno;
	return r;
}

static int flush(const char *path, int (*call)(int fd))
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	int r = call(fd) < 0 ? -errno : 0;
	(void)close(fd);
	return r;
}

static int flush_entry(const FTSENT *entry, void *arg)
{
	(void)arg;
	return flush(entry->fts_path, fsync);
}

int sync_tree_write(struct fixed_string root, struct fixed_string previous, const struct sync_list *files,
		    const struct sync_permissions *permissions)
{
	int r = make_folder(root.text, permissions);
	for (size_t k = 0; r == 0 && k < files->n; k++)
		r = write_file(root.text, previous.text, &files->entries[k], permissions);
	if (r < 0)
		return r;
	return files->n > FSYNCED_FILES_MAX ? flush(root.text, syncfs) : walk(root, flush_entry, NULL);
}

static int count_file(const FTSENT *entry, void *arg)
{
	*(size_t *)arg += entry->fts_info != FTS_DP;
	return 0;
}

static bool has_permissions(const struct stat *status, const struct sync_permissions *permissions)
{
	const uid_t owner = permissions->has_owner ? permissions->owner : geteuid();
	return status->st_uid == owner && status->st_gid == permissions->group && (status->st_mode & ALLPERMS) == permissions->file_mode;
}

/* The permissions are ignored if they are NULL. */
static bool has_files(struct fixed_string root, const struct sync_list *files, const struct sync_permissions *permissions)
{
	for (size_t k = 0; k < files->n; k++) {
		const struct fixed_string path = string_format("%s/%s", root.text, (const char *)files->entries[k].name.data);
		struct stat status;
		if (!file_equals(path.text, files->entries[k].value, &status) ||
		    (permissions != NULL && !has_permissions(&status, permissions)))
			return false;
	}
	return true;
}

bool sync_tree_equals(struct fixed_string root, const struct sync_list *files, const struct sync_permissions *permissions)
{
	size_t n = 0;
	return has_files(root, files, permissions->is_strict ? permissions : NULL) && walk(root, count_file, &n) == 0 && n == files->n;
}

bool sync_tree_contains(struct fixed_string root, const struct sync_list *files)
{
	return has_files(root, files, NULL);
}

/* Unlike the modification time, the change time cannot be set back by an editor or by `cp -p`. */
static int stamp_entry(const FTSENT *entry, void *arg)
{
	struct stat status = {0};
	(void)lstat(entry->fts_path, &status);
	const uint64_t fields[] = {status.st_ino, (uint64_t)status.st_size, (uint64_t)status.st_ctim.tv_sec,
				   (uint64_t)status.st_ctim.tv_nsec};
	*(uint64_t *)arg += hash_bytes(fields, sizeof fields);
	return 0;
}

uint64_t sync_tree_stamp(struct fixed_string root)
{
	uint64_t stamp = 0;
	(void)walk(root, stamp_entry, &stamp);
	return stamp;
}

struct access_comparison {
	size_t root_size;
	const char *model;
	const struct sync_permissions *permissions;
};

static int compare_access(const FTSENT *entry, void *arg)
{
	const struct access_comparison *comparison = arg;
	struct stat own, model;
	if (lstat(entry->fts_path, &own) < 0)
		return -errno;
	if (lstat(string_format("%s%s", comparison->model, entry->fts_path + comparison->root_size).text, &model) < 0)
		return S_ISDIR(own.st_mode) || has_permissions(&own, comparison->permissions) ? 0 : -EACCES;
	return own.st_uid == model.st_uid && own.st_gid == model.st_gid && own.st_mode == model.st_mode ? 0 : -EACCES;
}

bool sync_tree_has_same_access(struct fixed_string root, struct fixed_string model, const struct sync_permissions *permissions)
{
	return walk(root, compare_access, &(struct access_comparison){strlen(root.text), model.text, permissions}) == 0;
}

static int remove_entry(const FTSENT *entry, void *arg)
{
	(void)arg;
	(void)remove(entry->fts_path);
	return 0;
}

void sync_tree_remove(struct fixed_string root)
{
	(void)walk(root, remove_entry, NULL);
}

struct observation {
	int fd;
	bool has_files;
};

static int observe_entry(const FTSENT *entry, void *arg)
{
	struct observation *observation = arg;
	observation->has_files |= entry->fts_info != FTS_DP;
	return entry->fts_info == FTS_DP && inotify_add_watch(observation->fd, entry->fts_path, IN_OPEN) < 0 ? -errno : 0;
}

int sync_tree_observe(struct fixed_string root)
{
	struct observation observation = {.fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC)};
	if (observation.fd < 0 || (walk(root, observe_entry, &observation) == 0 && observation.has_files))
		return observation.fd;
	(void)close(observation.fd);
	return -1;
}

bool sync_tree_stayed_unread(int observer)
{
	char events[sizeof(struct inotify_event) + NAME_MAX + 1];
	bool is_unread = true;
	if (observer < 0)
		return false;
	for (ssize_t size; is_unread && (size = read(observer, events, sizeof events)) > 0;) {
		struct inotify_event event;
		for (size_t at = 0; at < (size_t)size; at += sizeof event + event.len) {
			memcpy(&event, events + at, sizeof event);
			is_unread &= (event.mask & IN_ISDIR) != 0; /* An overflow of the queue counts as a read, too. */
		}
	}
	(void)close(observer);
	return is_unread;
}
