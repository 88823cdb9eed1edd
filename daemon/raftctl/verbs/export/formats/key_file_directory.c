/*
 * Reads a directory. The path of each file becomes a key, and its exact bytes become the value.
 *
 * Symbolic links inside the directory are rejected, because root runs the import, and a link could publish any file of the host.
 *
 * The directory is walked twice. The first walk only checks names and sizes, so that a directory above a limit is rejected before its
 * contents fill the memory. The second walk repeats those checks, because the directory may have changed.
 */
#include "common/base/assert.h"
#include "common/host/fail.h"
#include "common/host/files.h"
#include "daemon/raftctl/verbs/export/formats/key_file.h"
#include "kv/client/blocking/quoting.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

struct directory_walk {
	struct key_file *file;
	bool reads_files;
	size_t root_size;
	size_t n_files, size; /* The size counts the names and the contents. */
};

static int fail_to_read(const char *path, int error)
{
	if (error == ENOMEM)
		return ctl_out_of_memory();
	return ctl_fail(CTL_FAILED, "cannot read %s: %s. Nothing was changed", key_quote(bytes_of(path)).text, strerror(error));
}

/* Reads key->value.size bytes, which must be the whole file. */
static int read_value(struct key_file *file, const FTSENT *entry, struct file_key *key)
{
	int fd = open(entry->fts_accpath, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return fail_to_read(entry->fts_path, errno);
	size_t capacity = key->value.size + 1, size = 0;
	uint8_t *bytes = key_file_allocate(file, capacity);
	ssize_t n = 0;
	while (size < capacity && (n = read(fd, bytes + size, capacity - size)) > 0)
		size += (size_t)n;
	int code = n < 0 ? fail_to_read(entry->fts_path, errno) : CTL_OK;
	(void)close(fd); /* The file was only read, so an error does not matter. */
	key->value.data = bytes;
	if (code == CTL_OK && size != key->value.size)
		return key_file_reject(file, key, "the file changed its size while it was read");
	return code;
}

static int visit_file(struct directory_walk *walk, const FTSENT *entry)
{
	struct key_file *file = walk->file;
	raft_assert(entry->fts_pathlen >= walk->root_size);
	const char *name = entry->fts_path + walk->root_size;
	struct file_key key = {.key = bytes_of(name + strspn(name, "/"))};
	if (entry->fts_info == FTS_SL || entry->fts_info == FTS_SLNONE)
		return key_file_reject(file, &key, "a symbolic link is not followed. Import its target, or a copy made with 'cp -rL'");
	if (entry->fts_info != FTS_F)
		return key_file_reject(file, &key, "a socket, pipe or device cannot become a key. Move it out of the directory");
	key.value.size = (size_t)entry->fts_statp->st_size;
	CTL_TRY(key_file_check_sizes(file, &key));
	walk->n_files++;
	walk->size += key.key.size + key.value.size;
	if (walk->size > KEY_FILE_SIZE_MAX)
		return key_file_too_large(file);
	if (!walk->reads_files)
		return CTL_OK;
	key.key = key_file_copy(file, key.key);
	CTL_TRY(read_value(file, entry, &key));
	return key_file_add(file, &key);
}

static bool is_git_repository(const FTSENT *entry)
{
	return strcmp(entry->fts_name, ".git") == 0 && path_exists(string_format("%s/objects", entry->fts_accpath));
}

static int visit_tree(struct directory_walk *walk, FTS *tree)
{
	for (FTSENT *entry; (entry = fts_read(tree)) != NULL;) {
		if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS)
			return fail_to_read(entry->fts_path, entry->fts_errno);
		if (entry->fts_info == FTS_D && is_git_repository(entry)) {
			if (!walk->reads_files)
				ctl_note("skipping the git repository %s", key_quote(bytes_of(entry->fts_path)).text);
			(void)fts_set(tree, entry, FTS_SKIP);
		} else if (entry->fts_info != FTS_D && entry->fts_info != FTS_DP) {
			CTL_TRY(visit_file(walk, entry));
		}
	}
	/* fts_read clears errno at the end of the tree. */
	return errno != 0 ? fail_to_read(walk->file->name, errno) : CTL_OK;
}

static int walk_directory(struct directory_walk *walk, char *root)
{
	char *roots[] = {root, NULL};
	FTS *tree = fts_open(roots, FTS_PHYSICAL, NULL);
	if (tree == NULL)
		return fail_to_read(walk->file->name, errno);
	walk->root_size = strlen(root);
	int code = visit_tree(walk, tree);
	(void)fts_close(tree);
	return code;
}

int key_file_read_directory(struct key_file *file, const char *path)
{
	struct directory_walk survey = {.file = file}, reading = {.file = file, .reads_files = true};
	char root[PATH_MAX], extent[96];
	file->name = path;
	/* The path is resolved only once, because `raftctl sync` may switch its link meanwhile. */
	if (realpath(path, root) == NULL)
		return ctl_fail(CTL_FAILED, "cannot open %s: %s", path, strerror(errno));
	/* Even the first walk can run out of memory, because fts_read lists a whole folder at once. */
	key_file_explain_memory(file, "has too many files");
	CTL_TRY(walk_directory(&survey, root));
	(void)snprintf(extent, sizeof extent, "has %zu files with %zu MiB", survey.n_files, (survey.size + (1U << 20) - 1) >> 20);
	key_file_explain_memory(file, extent);
	const int code = walk_directory(&reading, root);
	file->size = reading.size;
	file->is_blank = file->n_keys == 0;
	return code;
}
