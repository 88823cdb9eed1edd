/* Waits for a child process for a limited time. */
#include "common/host/child.h"

#include "common/host/pause.h"

#include <errno.h>
#include <signal.h>
#include <sys/wait.h>

int child_wait(pid_t pid, uint64_t deadline_us, int stop_signal)
{
	if (pid <= 0)
		return -ECHILD;
	int status = 0;
	pid_t ended;
	while ((ended = waitpid(pid, &status, WNOHANG)) == 0) {
		if (!ctl_pause(deadline_us)) {
			(void)kill(pid, stop_signal);
			(void)waitpid(pid, NULL, 0);
			return -ETIMEDOUT;
		}
	}
	if (ended < 0)
		return -errno;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
}
