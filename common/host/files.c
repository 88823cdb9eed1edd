/* Builds paths, reads small files, and writes them atomically and durably. */
#include "common/host/files.h"

#include "common/files/atomic_file.h"
#include "common/host/fail.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SYMLINKS_MAX 40U /* This is also the kernel's limit. */

struct fixed_string path_folder(const char *path)
{
	const char *slash = strrchr(path, '/');
	return string_format("%.*s", slash != NULL ? (int)(slash - path) + 1 : 0, path);
}

struct fixed_string path_beside(const char *config_path, const char *name)
{
	return string_format("%s%s", path_folder(config_path).text, name);
}

bool path_exists(struct fixed_string path)
{
	return access(path.text, F_OK) == 0;
}

FILE *file_text_open(struct file_text *text)
{
	FILE *file = open_memstream(&text->bytes, &text->len);
	if (file == NULL)
		exit(ctl_out_of_memory());
	return file;
}

void file_text_close(FILE *file)
{
	if (ferror(file) != 0 || fclose(file) != 0)
		exit(ctl_out_of_memory());
}

/* Returns advice to append to the message for this errno, or "". */
static const char *advice(int error)
{
	if (error == EEXIST)
		return ". A command that was interrupted can leave such a file. Move it aside first";
	return error == EACCES || error == EPERM ? ". Run the command as root" : "";
}

/* Creates the file `path` with the given text, and removes it again after an error. An existing file is never replaced, because the
 * operator may be preparing a new configuration in it. */
static int create(const char *path, mode_t mode, const struct file_text *text)
{
	int r = atomic_file_prepare(path, &(struct atomic_file){.bytes = text->bytes, .size = text->len, .mode = mode, .durable = true});
	return r == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot create %s: %s%s", path, strerror(-r), advice(-r));
}

/* Follows symbolic links to the name that they end at, which need not exist. */
static int follow_links(const char *path, struct fixed_string *ret)
{
	*ret = string_format("%s", path);
	for (unsigned k = 0; k < SYMLINKS_MAX; k++) {
		struct fixed_string target = {""};
		if (readlink(ret->text, target.text, sizeof target.text - 1) < 0)
			return CTL_OK;
		*ret = target.text[0] == '/' ? target : path_beside(ret->text, target.text);
	}
	return ctl_fail(CTL_FAILED, "cannot write %s: %s", path, strerror(ELOOP));
}

/* Linux reports this from 5.8 on. On older kernels, the rename fails with EBUSY instead. */
static bool is_mount_point(const char *path)
{
	struct statx status;
	return statx(AT_FDCWD, path, 0, 0, &status) == 0 && (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

static int report_unchanged(const char *path, int error)
{
	if (error == EEXIST)
		return ctl_fail(CTL_FAILED, "%s exists and was not changed", path);
	if (error == EBUSY)
		return ctl_fail(CTL_FAILED,
				"%s was not changed: it is a mount point, and cannot be replaced. Mount its directory instead of the file",
				path);
	return ctl_fail(CTL_FAILED, "cannot write %s: %s", path, strerror(error));
}

/* Runs the callback on a file beside the link, because the meaning of raft.conf depends on the files in its directory. */
static int check_beside_link(const struct new_file *file, const struct file_text *text)
{
	const struct fixed_string temporary = string_format("%s.new", file->path);
	CTL_TRY(create(temporary.text, file->mode, text));
	const int code = file->check(file->arg, temporary.text);
	(void)unlink(temporary.text);
	return code;
}

static int copy_permissions(const char *from, const char *to)
{
	struct stat status;
	if (stat(from, &status) != 0)
		return CTL_OK;
	/* A user other than root may be unable to give the file away, and then becomes its owner. */
	if ((chown(to, status.st_uid, status.st_gid) != 0 && errno != EPERM && errno != EINVAL) || chmod(to, status.st_mode & 0777U) != 0)
		return report_unchanged(from, errno);
	return CTL_OK;
}

int file_make_durable(const char *path)
{
	const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	const int r = fd >= 0 && fsync(fd) < 0 ? -errno : atomic_file_sync_parent(path);
	if (fd >= 0)
		(void)close(fd);
	/* The sync is skipped if the file system does not support it (EINVAL), or if this user cannot open the parent (EACCES). */
	const bool is_impossible = r == -EINVAL || r == -EACCES;
	return r == 0 || is_impossible ? CTL_OK : ctl_fail(CTL_FAILED, "cannot sync %s: %s", path, strerror(-r));
}

int file_remove(const char *path)
{
	if (remove(path) == 0)
		return file_make_durable(path);
	return errno == ENOENT ? CTL_OK : ctl_fail(CTL_FAILED, "cannot delete %s: %s", path, strerror(errno));
}

int file_write(const struct new_file *file, const struct file_text *text)
{
	struct fixed_string target;
	CTL_TRY(follow_links(file->path, &target));
	if (file->replace && is_mount_point(target.text))
		return report_unchanged(file->path, EBUSY);
	const struct fixed_string temporary = string_format("%s.new", target.text);
	CTL_TRY(create(temporary.text, file->mode, text));
	int code = file->keep_permissions ? copy_permissions(target.text, temporary.text) : CTL_OK;
	if (code == CTL_OK && file->check != NULL)
		code = strcmp(target.text, file->path) == 0 ? file->check(file->arg, temporary.text) : check_beside_link(file, text);
	if (code == CTL_OK && !file->dry_run &&
	    (file->replace ? rename(temporary.text, target.text) : link(temporary.text, target.text)) != 0)
		code = report_unchanged(file->path, errno);
	(void)unlink(temporary.text); /* If the file was renamed, this unlink fails, which is harmless. */
	return code == CTL_OK ? file_make_durable(target.text) : code;
}

int file_read(const char *path, size_t max, struct file_text *ret)
{
	FILE *file = fopen(path, "re");
	ret->bytes = calloc(max + 1, 1);
	ret->len = file != NULL && ret->bytes != NULL ? fread(ret->bytes, 1, max, file) : 0;
	bool failed = file == NULL || ret->bytes == NULL || ferror(file) != 0;
	int code = failed ? ctl_fail(CTL_FAILED, "cannot read %s: %s", path, strerror(errno)) : CTL_OK;
	if (file != NULL)
		(void)fclose(file); /* Nothing was written, so errors do not matter. */
	return code;
}

int file_make_directory(const char *path, mode_t mode)
{
	if ((mkdir(path, mode) == 0 || errno == EEXIST) && chmod(path, mode) == 0)
		return file_make_durable(path);
	return ctl_fail(CTL_FAILED, "cannot create the directory %s: %s%s", path, strerror(errno), advice(errno));
}

bool directory_has_files(const char *path)
{
	DIR *directory = opendir(path);
	if (directory == NULL)
		return false;
	const struct dirent *entry = readdir(directory);
	while (entry != NULL && (entry->d_name[0] == '.' || strcmp(entry->d_name, "lost+found") == 0))
		entry = readdir(directory);
	bool found = entry != NULL;
	(void)closedir(directory);
	return found;
}

void file_remove_unfinished(const char *path)
{
	struct fixed_string target;
	(void)unlink(string_format("%s.new", path).text);
	if (follow_links(path, &target) == CTL_OK)
		(void)unlink(string_format("%s.new", target.text).text);
}
