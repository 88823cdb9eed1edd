/* See files.h. */
#include "bridge/raftctl/files.h"

#include "bridge/raftctl/fail.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Returns advice to append to the message for this errno, or "". */
static const char *advice(int error)
{
	if (error == EEXIST)
		return ". Move it away first";
	return error == EACCES || error == EPERM ? ". Run the command as root" : "";
}

/* Creates the file `path` with the given text, and removes it again after an error. An existing file is never replaced, because the
 * operator may be preparing a new configuration in it. */
static int create(const char *path, mode_t mode, const char *text, size_t len)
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
	bool failed = fwrite(text, 1, len, file) != len || fchmod(fd, mode) < 0 || fflush(file) != 0 || fsync(fd) < 0;
	int error = errno;
	failed = fclose(file) != 0 || failed;
	if (!failed)
		return CTL_OK;
	(void)unlink(path);
	return ctl_fail(CTL_FAILED, "cannot write %s: %s", path, strerror(error));
}

static int publish(const char *from, const char *to, bool replace)
{
	int r = replace ? rename(from, to) : link(from, to);
	if (r == 0)
		return CTL_OK;
	if (errno == EEXIST)
		return ctl_fail(CTL_FAILED, "%s exists and was not changed", to);
	return ctl_fail(CTL_FAILED, "cannot write %s: %s", to, strerror(errno));
}

int file_write(const struct new_file *file, const char *text, size_t len)
{
	char path[FILES_PATH_MAX];
	if (snprintf(path, sizeof path, "%s.new", file->path) >= (int)sizeof path)
		return ctl_path_too_long();
	int code = create(path, file->mode, text, len);
	if (code != CTL_OK)
		return code;
	if (file->check != NULL)
		code = file->check(file->arg, path);
	if (code == CTL_OK)
		code = publish(path, file->path, file->replace);
	(void)unlink(path); /* If publish() has renamed the file, this unlink fails, which is harmless. */
	return code;
}

int file_read(const char *path, size_t max, char **ret_text, size_t *ret_len)
{
	FILE *file = fopen(path, "re");
	char *text = malloc(max + 1);
	size_t len = file != NULL && text != NULL ? fread(text, 1, max, file) : 0;
	bool failed = file == NULL || text == NULL || ferror(file) != 0;
	int error = errno;
	if (file != NULL)
		(void)fclose(file); /* Nothing was written, so errors do not matter. */
	if (failed) {
		free(text);
		return ctl_fail(CTL_FAILED, "cannot read %s: %s", path, strerror(error));
	}
	text[len] = '\0';
	*ret_text = text;
	*ret_len = len;
	return CTL_OK;
}

int file_make_directory(const char *path, mode_t mode)
{
	if ((mkdir(path, mode) == 0 || errno == EEXIST) && chmod(path, mode) == 0)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "cannot create the directory %s: %s%s", path, strerror(errno), advice(errno));
}

int file_close_text(FILE *file)
{
	return file != NULL && fclose(file) == 0 ? CTL_OK : ctl_out_of_memory();
}
