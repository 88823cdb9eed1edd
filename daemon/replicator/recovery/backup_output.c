/* See backup_output.h. */
#include "daemon/replicator/recovery/backup_output.h"

#include "common/base/thread.h"
#include "common/files/atomic_file.h"
#include "daemon/storage/offline/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

void backup_output_init(struct backup_output *ret, const char *path, uint64_t member_id)
{
	*ret = (struct backup_output){.path = string_format("%s", path), .member_id = member_id, .fd = -1};
}

/* A data directory is recognised by its lock file, so the files of other members on this host are protected too. */
static bool is_member_file(const char *path)
{
	const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
	return directory_is_member_file(name) && access(string_format("%.*slock", (int)(name - path), path).text, F_OK) == 0;
}

/* A symbolic link stays, and its target is replaced, if it has one. The rename must never replace a device such as /dev/null. */
static int create(struct backup_output *output)
{
	struct stat existing;
	char *real = realpath(output->path.text, NULL);
	if (real != NULL)
		output->path = string_format("%s", real);
	free(real);
	if (stat(output->path.text, &existing) == 0 && !S_ISREG(existing.st_mode))
		return S_ISDIR(existing.st_mode) ? -EISDIR : -EINVAL;
	if (is_member_file(output->path.text))
		return -EEXIST;
	output->temporary = string_format("%s.%ju.tmp", output->path.text, output->member_id);
	(void)unlink(output->temporary.text); /* A killed process may have left the file. If it stays, creating it fails. */
	output->fd = open(output->temporary.text, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	return output->fd >= 0 ? 0 : -errno;
}

/* Each chunk goes to the disk at once. One large sync at the end would delay the syncs of the log, if both share a disk. */
static int append(const struct backup_output *output)
{
	for (size_t done = 0; done < output->size;) {
		ssize_t n = write(output->fd, output->bytes + done, output->size - done);
		if (n < 0)
			return -errno;
		done += (size_t)n;
	}
	return fdatasync(output->fd) == 0 ? 0 : -errno;
}

static int finish(struct backup_output *output)
{
	if (rename(output->temporary.text, output->path.text) < 0)
		return -errno;
	(void)close(output->fd); /* The sync has already reported any error. */
	output->fd = -1;
	return atomic_file_sync_parent(output->path.text);
}

static void discard(struct backup_output *output)
{
	if (output->fd < 0)
		return;
	(void)unlink(output->temporary.text); /* If the file stays, the next backup removes it. */
	(void)close(output->fd);
	output->fd = -1;
}

static void *run(void *arg)
{
	struct backup_output *output = arg;
	int r = output->fd < 0 ? create(output) : 0;
	if (r == 0)
		r = append(output);
	if (r == 0 && output->is_last)
		r = finish(output);
	if (r != 0)
		discard(output);
	output->result = r;
	return NULL;
}

void backup_output_write(struct backup_output *output, const uint8_t *bytes, size_t size, bool is_last)
{
	output->bytes = bytes;
	output->size = size;
	output->is_last = is_last;
	int r = thread_start(&output->thread, "raft-backup", run, output);
	output->is_writing = r == 0;
	if (r != 0)
		output->result = r;
}

bool backup_output_poll(struct backup_output *output)
{
	if (output->is_writing && pthread_tryjoin_np(output->thread, NULL) == 0)
		output->is_writing = false;
	return !output->is_writing;
}

void backup_output_close(struct backup_output *output)
{
	if (output->is_writing)
		(void)pthread_join(output->thread, NULL); /* It cannot fail for a joinable thread. */
	output->is_writing = false;
	discard(output);
}
