/* Takes and releases the lock of raft.conf. */
#include "daemon/raftctl/local/conf_lock.h"

#include "common/host/files.h"
#include "common/host/pause.h"
#include "daemon/raftctl/cluster/ask.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

static bool has_lock; /* The descriptor of the lock stays open until raftctl exits. */

static struct fixed_string lock_path(const struct ctl *ctl)
{
	return string_format("%s.lock", ctl->options.config_path);
}

/* The previous holder may have deleted the file after this process opened it. */
static bool try_lock(int fd)
{
	struct stat status;
	if (flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK)
		return false;
	return fstat(fd, &status) < 0 || status.st_nlink > 0;
}

int conf_lock(const struct ctl *ctl)
{
	const uint64_t deadline_us = ctl_deadline_us(ctl);
	while (!has_lock) {
		const int fd = open(lock_path(ctl).text, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
		if (fd < 0)
			return CTL_OK;
		has_lock = try_lock(fd);
		if (has_lock)
			break;
		(void)close(fd);
		if (!ctl_pause(deadline_us))
			return ctl_fail(CTL_FAILED, "another raftctl is changing %s; try again", ctl->options.config_path);
	}
	return CTL_OK;
}

int conf_lock_writable(const struct ctl *ctl)
{
	const char *path = ctl->options.config_path;
	if (access(path_beside(path, ".").text, W_OK) != 0)
		return ctl_fail(CTL_FAILED, "cannot change %s: %s%s", path, strerror(errno),
				errno == EACCES ? ". Run the command as root" : "");
	return conf_lock(ctl);
}

void conf_unlock(const struct ctl *ctl)
{
	if (has_lock)
		(void)file_remove(lock_path(ctl).text);
	has_lock = false;
}
