/* Runs systemctl and other programs for raftctl, and makes their changes of units and groups durable. */
#include "common/host/systemctl.h"

#include "common/base/assert.h"
#include "common/host/child.h"
#include "common/host/fail.h"
#include "common/host/units.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <unistd.h>

#define ARGUMENTS_MAX 16u

/* Starts the program without input, and discards its stdout. Returns 0 or a positive errno. */
static int spawn_program(const char *program, const char *const *arguments, pid_t *ret_pid)
{
	char *argv[ARGUMENTS_MAX + 2] = {(char *)(uintptr_t)program};
	posix_spawn_file_actions_t actions;
	for (size_t k = 0; arguments[k] != NULL; k++) {
		raft_assert(k < ARGUMENTS_MAX);
		argv[k + 1] = (char *)(uintptr_t)arguments[k]; /* posix_spawnp does not change the arguments. */
	}
	int r = posix_spawn_file_actions_init(&actions);
	if (r != 0)
		return r;
	r = posix_spawn_file_actions_addopen(&actions, 1, "/dev/null", O_WRONLY, 0);
	if (r == 0)
		r = posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0);
	if (r == 0)
		r = posix_spawnp(ret_pid, program, &actions, NULL, argv, environ);
	(void)posix_spawn_file_actions_destroy(&actions);
	return r;
}

/* Returns the argument that names the action. Options may precede the verb of systemctl, while gpasswd's action is itself an option. */
static const char *action_of(const char *program, const char *const *arguments)
{
	const bool has_verb = strcmp(program, "systemctl") == 0;
	while (has_verb && arguments[0][0] == '-' && arguments[1] != NULL)
		arguments++;
	return arguments[0];
}

/* `systemctl enable`, groupadd and gpasswd do not fsync the directories in which they create links or rename files. */
static int make_changes_durable(const char *program, const char *action)
{
	if (strcmp(program, "systemctl") != 0)
		return file_make_durable("/etc/group");
	if (strcmp(action, "enable") != 0 && strcmp(action, "disable") != 0 && strcmp(action, "add-wants") != 0)
		return CTL_OK;
	glob_t folders = {0};
	int code = CTL_OK;
	(void)glob(UNITS_FOLDER "{.,*.wants}", GLOB_BRACE, NULL, &folders);
	for (size_t k = 0; code == CTL_OK && k < folders.gl_pathc; k++)
		code = file_make_durable(folders.gl_pathv[k]);
	globfree(&folders);
	return code;
}

int ctl_run_program(const char *program, const char *const *arguments, uint64_t deadline_us)
{
	pid_t pid = 0;
	const int r = spawn_program(program, arguments, &pid);
	const int status = r != 0 ? -r : child_wait(pid, deadline_us, SIGTERM);
	if (status == -ETIMEDOUT)
		return CTL_TIMEOUT;
	if (status < 0 && status != -EINTR)
		return ctl_fail(CTL_FAILED, "cannot run %s: %s", program, strerror(-status));
	const char *action = action_of(program, arguments);
	return status == 0 ? make_changes_durable(program, action) : ctl_fail(CTL_FAILED, "%s %s has failed", program, action);
}

int ctl_systemctl(const char *const *arguments, uint64_t deadline_us)
{
	return ctl_run_program("systemctl", arguments, deadline_us);
}
