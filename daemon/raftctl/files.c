/* See files.h. */
#include "daemon/raftctl/files.h"

#include "daemon/raftctl/fail.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct path path_format(const char *format, ...)
{
	struct path path;
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(path.text, sizeof path.text, format, arguments);
	va_end(arguments);
	return path;
}

struct path path_folder(const char *path)
{
	const char *slash = strrchr(path, '/');
	return path_format("%.*s", slash != NULL ? (int)(slash - path) + 1 : 0, path);
}

struct path path_beside(const char *config_path, const char *name)
{
	return path_format("%s%s", path_folder(config_path).text, name);
}

bool path_exists(struct path path)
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
		return ". Move it away first";
	return error == EACCES || error == EPERM ? ". Run the command as root" : "";
}

/* Creates the file `path` with the given text, and removes it again after an error. An existing file is never replaced, because the
 * operator may be preparing a new configuration in it. */
static int create(const char *path, mode_t mode, const struct file_text *text)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
	if (file == NULL) {
		int error = errno;
		if (fd >= 0)
			close(fd);
		return ctl_fail(CTL_FAILED, "cannot create %s: %s%s", path, strerror(error), advice(error));
	}
	/* fchmod overrides root's umask, because members and the bridge run as other users and must read some files that raftctl
	 * creates. */
	bool failed = fwrite(text->bytes, 1, text->len, file) != text->len || fchmod(fd, mode) < 0 || fflush(file) != 0 || fsync(fd) < 0;
	int error = errno;
	failed = fclose(file) != 0 || failed;
	if (!failed)
		return CTL_OK;
	(void)unlink(path);
	return ctl_fail(CTL_FAILED, "cannot write %s: %s", path, strerror(error));
}

int file_write(const struct new_file *file, const struct file_text *text)
{
	const struct path temporary = path_format("%s.new", file->path);
	int code = create(temporary.text, file->mode, text);
	if (code != CTL_OK)
		return code;
	if (file->check != NULL)
		code = file->check(file->arg, temporary.text);
	if (code == CTL_OK && (file->replace ? rename(temporary.text, file->path) : link(temporary.text, file->path)) != 0)
		code = errno == EEXIST	? ctl_fail(CTL_FAILED, "%s exists and was not changed", file->path)
		       : errno == EBUSY ? ctl_fail(CTL_FAILED,
						   "%s was not changed: it is a mount point, and cannot be replaced. Mount its directory "
						   "instead of the file",
						   file->path)
					: ctl_fail(CTL_FAILED, "cannot write %s: %s", file->path, strerror(errno));
	(void)unlink(temporary.text); /* If the file was renamed, this unlink fails, which is harmless. */
	return code;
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
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "cannot create the directory %s: %s%s", path, strerror(errno), advice(errno));
}
