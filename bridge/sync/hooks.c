/* Runs the check and the other programs of a sync, within --command-timeout. */
#include "bridge/sync/hooks.h"

#include "bridge/sync/tree.h"
#include "common/base/clock.h"
#include "common/host/job.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#define GRACE_MS 2000U

struct hook {
	const char *name; /* The name is for messages. */
	const char *const *command;
	const struct sync_settings *settings;
	const struct sync_directory *directory; /* If this is set, the command gets SYNC_VARIABLE. */
	bool is_check;
	const struct sync_listener *listener;
	int pipe[2]; /* This carries stderr to the listener. */
};

/* In the process of the command ------------------------------------------------------------------------ */

/* A check such as `nginx -t` reads DIR/current. The candidate has a folder of that name, and covers DIR for this process alone. */
static bool mount_candidate(const struct sync_directory *directory)
{
	struct fixed_string here;
	if (unshare(CLONE_NEWNS) < 0 || mount("none", "/", NULL, MS_REC | MS_SLAVE, NULL) < 0 ||
	    mount(sync_directory_candidate(directory).text, directory->place.path.text, NULL, MS_BIND, NULL) < 0)
		return false;
	bool is_covered = getcwd(here.text, sizeof here.text) != NULL && strcmp(here.text, directory->place.path.text) == 0;
	return !is_covered || chdir(here.text) == 0;
}

/* Returns the candidate's own path, which a unit or a container that the check starts can use, too. */
static struct fixed_string show_candidate(const struct hook *hook)
{
	if (!mount_candidate(hook->directory) && strstr(hook->settings->check, SYNC_VARIABLE) == NULL)
		_exit(ctl_fail(CTL_FAILED,
			       "the check would see the old files, because the new ones cannot be mounted for it: %s. "
			       "Use $" SYNC_VARIABLE " in the check",
			       strerror(errno)));
	return sync_directory_candidate(hook->directory);
}

/* The variables keep the messages of systemctl as the listener knows them. */
static bool redirect_messages(int fd)
{
	return dup2(fd, STDERR_FILENO) >= 0 && setenv("SYSTEMD_LOG_TARGET", "console", 1) == 0 &&
	       setenv("SYSTEMD_LOG_LEVEL", "info", 1) == 0 && setenv("SYSTEMD_LOG_COLOR", "0", 1) == 0;
}

static void prepare_process(const void *arg)
{
	const struct hook *hook = arg;
	(void)signal(SIGTERM, SIG_DFL);
	(void)signal(SIGINT, SIG_DFL);
	(void)unsetenv("NOTIFY_SOCKET");
	if (freopen("/dev/null", "r", stdin) == NULL || (hook->listener != NULL && !redirect_messages(hook->pipe[1])))
		_exit(ctl_fail(CTL_FAILED, "cannot run %s: %s", hook->name, strerror(errno)));
	if (hook->directory == NULL)
		return;
	const struct fixed_string parent = hook->is_check ? show_candidate(hook) : hook->directory->place.path;
	if (setenv(SYNC_VARIABLE, string_format("%s/" SYNC_CURRENT, parent.text).text, 1) < 0)
		_exit(ctl_out_of_memory());
}

/* In the process of sync ------------------------------------------------------------------------------- */

/* The pipe ends with the job, at the latest at its deadline. */
static void listen_to(const struct hook *hook, const struct job *job)
{
	struct fixed_string line;
	(void)close(hook->pipe[1]);
	FILE *file = fdopen(hook->pipe[0], "r");
	if (file == NULL)
		exit(ctl_out_of_memory());
	while (fgets(line.text, sizeof line.text, file) != NULL) {
		line.text[strcspn(line.text, "\n")] = '\0';
		if (!hook->listener->read_line(hook->listener->arg, line.text))
			job_signal_command(job, SIGTERM);
	}
	(void)fclose(file);
}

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
	if (hook->listener != NULL)
		listen_to(hook, &job);
	if (!has_started || !job_reap(&job, true, &status))
		return sync_fail(problem, CTL_FAILED, "cannot run %s: %s", hook->name, strerror(errno));
	if (status == 0)
		return CTL_OK;
	enum ctl_exit code = hook->is_check ? CTL_NEGATIVE : CTL_FAILED;
	if (clock_ms(CLOCK_BOOTTIME) >= end_ms)
		return sync_fail(problem, code, "%s did not finish within --command-timeout", hook->name);
	return sync_fail(problem, code, "%s failed with exit status %d", hook->name, status);
}

int sync_check(const struct sync_settings *settings, const struct sync_directory *directory, bool *ret_is_blind,
	       struct sync_problem *problem)
{
	const char *const command[] = {"/bin/sh", "-c", settings->check, NULL};
	int observer = -1;
	int code = sync_directory_begin_check(directory, &observer, problem);
	if (code == CTL_OK)
		code = run(&(struct hook){"the check", command, settings, directory, .is_check = true}, problem);
	*ret_is_blind = sync_tree_stayed_unread(observer);
	sync_directory_end_check(directory);
	return code;
}

const char *sync_blind_check_advice(const struct sync_settings *settings)
{
	if (settings->format == SYNC_FORMAT_ENV)
		return "It gets the variables only if it begins with: set -a; . $" SYNC_VARIABLE "/" SYNC_ENV_FILE ";";
	return "A unit or a container that it starts finds them only in $" SYNC_VARIABLE ".";
}

int sync_run_command(const struct sync_settings *settings, const struct sync_directory *directory, struct sync_problem *problem)
{
	return run(&(struct hook){"the command", (const char *const *)settings->command, settings, .directory = directory}, problem);
}

int sync_run(const struct sync_settings *settings, const char *name, const char *const *command, const struct sync_listener *listener,
	     struct sync_problem *problem)
{
	struct hook hook = {.name = name, .command = command, .settings = settings, .listener = listener};
	if (listener != NULL && pipe2(hook.pipe, O_CLOEXEC) < 0)
		return sync_fail(problem, CTL_FAILED, "cannot run %s: %s", name, strerror(errno));
	return run(&hook, problem);
}
