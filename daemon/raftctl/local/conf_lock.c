/* Takes the lock of raft.conf, with flock on its folders. The descriptors stay open until raftctl exits. */
#include "daemon/raftctl/local/conf_lock.h"

#include "common/host/files.h"
#include "common/host/pause.h"
#include "daemon/raftctl/cluster/ask.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

static bool has_lock;

static int open_folder(const char *config_path, const char *name)
{
	return open(path_beside(config_path, name).text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static bool is_locked_by_other(int fd)
{
	return flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK;
}

int conf_lock_if_allowed(const struct ctl *ctl)
{
	static const char *const folders[] = {".", "private"};
	const char *path = ctl->options.config_path;
	const uint64_t deadline_us = ctl_deadline_us(ctl);
	for (size_t k = 0; !has_lock && k < sizeof folders / sizeof folders[0]; k++) {
		const int fd = open_folder(path, folders[k]);
		while (fd >= 0 && is_locked_by_other(fd))
			if (!ctl_pause(deadline_us))
				return ctl_fail(CTL_FAILED,
						"another process is changing %s; try again. 'lslocks' shows who has locked its folder",
						path);
	}
	has_lock = true;
	return CTL_OK;
}

int conf_lock(const struct ctl *ctl)
{
	const char *path = ctl->options.config_path;
	if (access(path_beside(path, ".").text, W_OK) != 0)
		return ctl_fail(CTL_FAILED, "cannot change %s: %s%s", path, strerror(errno),
				errno == EACCES ? ". Run the command as root" : "");
	return conf_lock_if_allowed(ctl);
}

int conf_lock_for_repair(const char *config_path)
{
	const char *folder = path_exists(path_beside(config_path, "private")) ? "private" : ".";
	const int fd = open_folder(config_path, folder);
	if (fd >= 0 && is_locked_by_other(fd))
		ctl_note("waiting for another command that changes this host to end");
	has_lock = fd >= 0 && flock(fd, LOCK_EX) == 0;
	return has_lock ? CTL_OK : ctl_fail(CTL_FAILED, "cannot lock %s: %s", path_beside(config_path, folder).text, strerror(errno));
}
