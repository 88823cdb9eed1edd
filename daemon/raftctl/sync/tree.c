/* See tree.h. */
#include "daemon/raftctl/sync/tree.h"

#include "common/files/atomic_file.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <sys/stat.h>
#include <unistd.h>

/* One syncfs is quicker than an fsync for each of many files, but it also waits for the data of all other programs. */
#define FSYNCED_FILES_MAX 100U

/* Visits every file, and every folder after its contents, until `visit` returns an error. */
static int walk(struct path root, int (*visit)(const FTSENT *entry, void *arg), void *arg)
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
static int make_folder(const char *path)
{
	mode_t mask = umask(0);
	int r = mkdir(path, SYNC_FOLDER_MODE) < 0 ? -errno : 0;
	(void)umask(mask);
	return r;
}

int sync_tree_create(const char *root, gid_t group)
{
	struct stat status;
	int r = make_folder(root);
	if (r < 0)
		return r;
	if (stat(root, &status) < 0)
		return -errno;
	if (status.st_gid != group && (chown(root, (uid_t)-1, group) < 0 || chmod(root, S_ISGID | SYNC_FOLDER_MODE) < 0))
		return -errno;
	return 0;
}

static bool file_equals(const char *path, struct line_word value)
{
	int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return false;
	uint8_t chunk[16384];
	size_t at = 0;
	ssize_t n;
	while ((n = read(fd, chunk, sizeof chunk)) > 0 && (size_t)n <= value.size - at && memcmp(chunk, value.data + at, (size_t)n) == 0)
		at += (size_t)n;
	(void)close(fd);
	return n == 0 && at == value.size;
}

/* A hard link is much cheaper than a new file, and keeps the time of the last change. */
static bool link_unchanged(const struct sync_donor *donor, const struct sync_entry *file, const char *path)
{
	const struct path old = path_format("%s/%s", donor->root.text, (const char *)file->name.data);
	struct stat status;
	if (lstat(old.text, &status) < 0 || status.st_mode != (S_IFREG | SYNC_FILE_MODE) || status.st_gid != donor->group)
		return false;
	return file_equals(old.text, file->value) && link(old.text, path) == 0;
}

static int write_file(const char *root, const struct sync_donor *donor, const struct sync_entry *file)
{
	struct path path = path_format("%s/%s", root, (const char *)file->name.data);
	for (char *slash = path.text + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
		*slash = '\0';
		int r = make_folder(path.text);
		*slash = '/';
		if (r < 0 && r != -EEXIST)
			return r;
	}
	if (link_unchanged(donor, file, path.text))
		return 0;
	return atomic_file_prepare(path.text,
				   &(struct atomic_file){.bytes = file->value.data, .size = file->value.size, .mode = SYNC_FILE_MODE});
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

int sync_tree_write(struct path root, const struct sync_donor *donor, const struct sync_list *files)
{
	int r = make_folder(root.text);
	for (size_t k = 0; r == 0 && k < files->n; k++)
		r = write_file(root.text, donor, &files->entries[k]);
	if (r < 0)
		return r;
	return files->n > FSYNCED_FILES_MAX ? flush(root.text, syncfs) : walk(root, flush_entry, NULL);
}

static int count_file(const FTSENT *entry, void *arg)
{
	*(size_t *)arg += entry->fts_info != FTS_DP;
	return 0;
}

bool sync_tree_equals(struct path root, const struct sync_list *files)
{
	size_t n = 0;
	for (size_t k = 0; k < files->n; k++)
		if (!file_equals(path_format("%s/%s", root.text, (const char *)files->entries[k].name.data).text, files->entries[k].value))
			return false;
	return walk(root, count_file, &n) == 0 && n == files->n;
}

static int remove_entry(const FTSENT *entry, void *arg)
{
	(void)arg;
	(void)remove(entry->fts_path);
	return 0;
}

void sync_tree_remove(struct path root)
{
	(void)walk(root, remove_entry, NULL);
}
