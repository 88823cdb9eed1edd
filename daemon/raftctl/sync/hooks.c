/* See hooks.h. */
#include "daemon/raftctl/sync/hooks.h"

#include "common/base/clock.h"
#include "daemon/raftctl/commands/job.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <unistd.h>

#define GRACE_MS 2000U

struct hook {
	const char *name; /* The name is for messages. */
	const char *const *command;
	const struct sync_settings *settings;
	const struct sync_directory *directory; /* If this is set, the command gets SYNC_VARIABLE. */
	bool is_check;
	const int *output; /* If this is set, the descriptor replaces the standard output. */
};

/* In the process of the command ------------------------------------------------------------------------ */

/* A check such as `nginx -t` reads DIR/current. The candidate has a folder of that name, and covers DIR for this process alone. */
static bool mount_candidate(const struct sync_directory *directory)
{
	struct path here;
	if (unshare(CLONE_NEWNS) < 0 || mount("none", "/", NULL, MS_REC | MS_SLAVE, NULL) < 0 ||
	    mount(sync_directory_candidate(directory).text, directory->path.text, NULL, MS_BIND, NULL) < 0)
		return false;
	bool is_covered = getcwd(here.text, sizeof here.text) != NULL && strcmp(here.text, directory->path.text) == 0;
	return !is_covered || chdir(here.text) == 0;
}

static struct path show_candidate(const struct hook *hook)
{
	if (mount_candidate(hook->directory))
		return hook->directory->path;
	if (strstr(hook->settings->check, SYNC_VARIABLE) == NULL)
		_exit(ctl_fail(CTL_FAILED,
			       "the check would see the old files, because the new ones cannot be mounted for it: %s. Run sync as root, or "
			       "use $" SYNC_VARIABLE " in the check",
			       strerror(errno)));
	return sync_directory_candidate(hook->directory);
}

static void prepare_process(const void *arg)
{
	const struct hook *hook = arg;
	(void)signal(SIGTERM, SIG_DFL);
	(void)signal(SIGINT, SIG_DFL);
	(void)unsetenv("NOTIFY_SOCKET");
	if (freopen("/dev/null", "r", stdin) == NULL || (hook->output != NULL && dup2(*hook->output, STDOUT_FILENO) < 0))
		_exit(ctl_fail(CTL_FAILED, "cannot run %s: %s", hook->name, strerror(errno)));
	if (hook->directory == NULL)
		return;
	const struct path parent = hook->is_check ? show_candidate(hook) : hook->directory->path;
	if (setenv(SYNC_VARIABLE, path_format("%s/" SYNC_CURRENT, parent.text).text, 1) < 0)
		_exit(ctl_out_of_memory());
}

/* In the process of sync ------------------------------------------------------------------------------- */

static int run(const struct hook *hook, struct sync_problem *problem)
{
	const uint64_t end_ms = clock_ms(CLOCK_BOOTTIME) + hook->settings->command_ms;
	sigset_t all, previous;
	const struct job_options options = {.command = (char *const *)hook->command,
					    .signal_mask = &previous,
					    .on_pipe = SIG_DFL,
					    .prepare = prepare_process,
					    .prepare_arg = hook,
					    .grace_ms = GRACE_MS,
					    .deadlines = {.term_ms = end_ms, .kill_ms = end_ms + GRACE_MS},
					    .guarded_fd = -1};
	struct job job;
	int status = 0;
	(void)sigfillset(&all);
	(void)sigprocmask(SIG_BLOCK, &all, &previous);
	bool has_started = job_start(&job, &options);
	(void)sigprocmask(SIG_SETMASK, &previous, NULL);
	if (!has_started || !job_reap(&job, true, &status))
		return sync_fail(problem, CTL_FAILED, "cannot run %s: %s", hook->name, strerror(errno));
	if (status == 0)
		return CTL_OK;
	enum ctl_exit code = hook->is_check ? CTL_NEGATIVE : CTL_FAILED;
	if (clock_ms(CLOCK_BOOTTIME) >= end_ms)
		return sync_fail(problem, code, "%s did not finish within --command-timeout", hook->name);
	return sync_fail(problem, code, "%s failed with exit status %d", hook->name, status);
}

int sync_check(const struct sync_settings *settings, const struct sync_directory *directory, struct sync_problem *problem)
{
	const char *const command[] = {"/bin/sh", "-c", settings->check, NULL};
	return run(&(struct hook){"the check", command, settings, directory, .is_check = true}, problem);
}

/* Units ------------------------------------------------------------------------------------------------ */

struct unit_state {
	bool is_missing, is_stopped, is_starting, has_failed, can_reload;
	char invocation[33]; /* systemd gives each start of a unit a new ID. */
};

static int read_unit(const struct sync_settings *settings, struct unit_state *ret, struct sync_problem *problem)
{
	static const char properties[] = "--property=LoadState,ActiveState,CanReload,InvocationID";
	const char *const command[] = {"systemctl", "show", properties, "--", settings->unit, NULL};
	char text[256] = "";
	const int output = memfd_create("output", MFD_CLOEXEC);
	*ret = (struct unit_state){0};
	if (output < 0)
		return sync_fail(problem, CTL_FAILED, "cannot run systemctl: %s", strerror(errno));
	int code = run(&(struct hook){"'systemctl show'", command, settings, .output = &output}, problem);
	if (code == CTL_OK && pread(output, text, sizeof text - 1, 0) <= 0)
		code = sync_fail(problem, CTL_FAILED, "systemctl has not reported the state of %s", settings->unit);
	(void)close(output);
	ret->is_missing = strstr(text, "LoadState=not-found") != NULL;
	ret->is_stopped = strstr(text, "ActiveState=inactive") != NULL || strstr(text, "ActiveState=deactivating") != NULL;
	ret->is_starting = strstr(text, "ActiveState=activating") != NULL;
	ret->has_failed = strstr(text, "ActiveState=failed") != NULL;
	ret->can_reload = strstr(text, "CanReload=yes") != NULL;
	const char *invocation = strstr(text, "InvocationID=");
	if (invocation != NULL)
		(void)sscanf(invocation, "InvocationID=%32[0-9a-f]", ret->invocation);
	return code;
}

static int systemctl(const struct sync_settings *settings, const char *verb, struct sync_problem *problem)
{
	const char *const command[] = {"systemctl", "--no-ask-password", verb, "--", settings->unit, NULL};
	const struct path name = path_format("'systemctl %s %s'", verb, settings->unit);
	return run(&(struct hook){.name = name.text, .command = command, .settings = settings}, problem);
}

static void set_needs_start(const struct sync_directory *directory, bool needs_start)
{
	if (directory != NULL)
		sync_directory_set_needs_start(directory, needs_start);
}

int sync_reload_unit(const struct sync_settings *settings, const struct sync_directory *directory, struct sync_problem *problem)
{
	struct unit_state unit;
	int code = read_unit(settings, &unit, problem);
	if (code != CTL_OK)
		return code;
	if (unit.is_missing)
		return sync_fail(problem, CTL_FAILED, "this host has no unit %s", settings->unit);
	bool was_reset = unit.is_stopped && directory != NULL && sync_directory_needs_start(directory);
	unit.has_failed |= was_reset;
	set_needs_start(directory, unit.has_failed);
	if (unit.is_stopped && !was_reset)
		return CTL_OK;
	if (unit.can_reload && !unit.has_failed && !settings->restarts) {
		if (unit.is_starting)
			return sync_fail(problem, CTL_FAILED, "%s is still starting, and may have read the old files", settings->unit);
		return systemctl(settings, "reload", problem);
	}
	/* systemd continues a restart that outlasts --command-timeout. Repeating it would never let a slow service come up. */
	if (directory != NULL && sync_directory_track_invocation(directory, unit.invocation) && !unit.has_failed)
		return unit.is_starting ? sync_fail(problem, CTL_FAILED, "%s is still starting", settings->unit) : CTL_OK;
	/* This resets the start limit, at which a few quick changes would leave the unit stopped. */
	(void)systemctl(settings, "reset-failed", problem);
	/* A unit that wrong settings have made fail must come back with their correction. */
	code = systemctl(settings, unit.has_failed ? "restart" : "try-restart", problem);
	set_needs_start(directory, false);
	return code;
}

int sync_reload(const struct sync_settings *settings, const struct sync_directory *directory, struct sync_problem *problem)
{
	if (settings->unit != NULL)
		return sync_reload_unit(settings, directory, problem);
	return run(&(struct hook){"the command", (const char *const *)settings->command, settings, .directory = directory}, problem);
}

bool sync_unit_is_stopped(const struct sync_settings *settings)
{
	struct unit_state unit;
	struct sync_problem ignored;
	return read_unit(settings, &unit, &ignored) == CTL_OK && unit.is_stopped && !unit.is_missing;
}
