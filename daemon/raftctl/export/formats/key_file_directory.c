/*
 * Reads a directory. The path of each file becomes a key, and its exact bytes become the value.
 *
 * Symbolic links inside the directory are rejected, because root runs the import, and a link could publish any file of the host.
 */
#include "common/base/assert.h"
#include "daemon/raftctl/export/formats/key_file.h"
#include "daemon/raftctl/fail.h"
#include "daemon/raftctl/files.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static int fail_to_read(const FTSENT *entry, int error)
{
	return ctl_fail(CTL_FAILED, "cannot read %s: %s. Nothing was changed", key_quote(word_of_text(entry->fts_path)).text,
			strerror(error));
}

/* Reads key->value.size bytes, which must be the whole file. */
static int read_value(struct key_file *file, const FTSENT *entry, struct file_key *key)
{
	int fd = open(entry->fts_accpath, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return fail_to_read(entry, errno);
	size_t capacity = key->value.size + 1, size = 0;
	uint8_t *bytes = key_file_allocate(file, capacity);
	ssize_t n = 0;
	while (size < capacity && (n = read(fd, bytes + size, capacity - size)) > 0)
		size += (size_t)n;
	int code = n < 0 ? fail_to_read(entry, errno) : CTL_OK;
	(void)close(fd); /* The file was only read, so an error does not matter. */
	key->value.data = bytes;
	if (code == CTL_OK && size != key->value.size)
		return key_file_reject(file, key, "the file changed its size while it was read");
	return code;
}

static int add_file(struct key_file *file, const FTSENT *entry, size_t root_size)
{
	raft_assert(entry->fts_pathlen >= root_size);
	const char *name = entry->fts_path + root_size;
	struct file_key key = {.key = key_file_copy(file, word_of_text(name + strspn(name, "/")))};
	if (entry->fts_info == FTS_SL || entry->fts_info == FTS_SLNONE)
		return key_file_reject(file, &key, "a symbolic link is not followed. Import its target, or a copy made with 'cp -rL'");
	if (entry->fts_info != FTS_F)
		return key_file_reject(file, &key, "a socket, pipe or device cannot become a key. Move it out of the directory");
	key.value.size = (size_t)entry->fts_statp->st_size;
	int code = key_file_check_sizes(file, &key);
	file->size += key.key.size + key.value.size;
	if (code == CTL_OK && file->size > KEY_FILE_SIZE_MAX)
		return key_file_too_large(file);
	if (code == CTL_OK)
		code = read_value(file, entry, &key);
	return code == CTL_OK ? key_file_add(file, &key) : code;
}

static bool is_git_repository(const FTSENT *entry)
{
	return strcmp(entry->fts_name, ".git") == 0 && path_exists(path_format("%s/objects", entry->fts_accpath));
}

static int add_tree(struct key_file *file, FTS *tree, size_t root_size)
{
	int code = CTL_OK;
	for (FTSENT *entry; code == CTL_OK && (entry = fts_read(tree)) != NULL;) {
		if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS) {
			code = fail_to_read(entry, entry->fts_errno);
		} else if (entry->fts_info == FTS_D && is_git_repository(entry)) {
			ctl_note("skipping the git repository %s", key_quote(word_of_text(entry->fts_path)).text);
			(void)fts_set(tree, entry, FTS_SKIP);
		} else if (entry->fts_info != FTS_D && entry->fts_info != FTS_DP) {
			code = add_file(file, entry, root_size);
		}
	}
	/* fts_read clears errno at the end of the tree. */
	if (code == CTL_OK && errno != 0)
		return ctl_fail(CTL_FAILED, "cannot read %s: %s. Nothing was changed", file->name, strerror(errno));
	return code;
}

int key_file_read_directory(struct key_file *file, const char *path)
{
	/* The path is resolved only once, because `raftctl sync` may switch its link meanwhile. */
	char root[PATH_MAX], *roots[] = {root, NULL};
	FTS *tree = realpath(path, root) != NULL ? fts_open(roots, FTS_PHYSICAL, NULL) : NULL;
	file->name = path;
	if (tree == NULL)
		return ctl_fail(CTL_FAILED, "cannot open %s: %s", path, strerror(errno));
	int code = add_tree(file, tree, strlen(root));
	(void)fts_close(tree);
	file->is_blank = file->n_keys == 0;
	return code;
}
