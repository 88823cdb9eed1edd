/* The command `raftctl sync`, and its single pass for --once. */
#include "daemon/raftctl/sync/sync.h"

#include "common/base/clock.h"
#include "daemon/raftctl/sync/hooks.h"
#include "daemon/raftctl/sync/mirror.h"

#include <unistd.h>

/* Waits up to --timeout, also for a bridge that restarts. */
static int wait_for_state(struct sync_mirror *mirror, struct sync_problem *problem)
{
	const uint64_t end_ms = clock_ms(CLOCK_MONOTONIC) + mirror->settings->options->timeout_ms;
	int code;
	do {
		code = sync_mirror_wait(mirror, problem);
		if (code == CTL_UNREACHABLE)
			(void)usleep(CONNECTION_RETRY_US);
	} while ((code == CTL_TIMEOUT || code == CTL_UNREACHABLE) && clock_ms(CLOCK_MONOTONIC) < end_ms);
	return code == CTL_TIMEOUT ? sync_fail(problem, CTL_TIMEOUT, "no leader has sent the keys within --timeout") : code;
}

static int update_once(struct sync_mirror *mirror, bool *changed)
{
	const uint64_t version = mirror->directory.version;
	struct sync_problem problem;
	int code;
	do {
		code = wait_for_state(mirror, &problem);
		if (code == CTL_OK)
			code = sync_mirror_update(mirror, &problem);
	} while (code == CTL_OK && sync_mirror_is_waiting(mirror));
	if (code != CTL_OK)
		return ctl_fail((enum ctl_exit)code, "%s", problem.text);
	*changed |= mirror->directory.version != version;
	if (!sync_mirror_needs_reload(mirror))
		return CTL_OK;
	*changed = true;
	if (sync_reload(mirror->settings, &mirror->directory, &problem) != CTL_OK)
		return ctl_fail(CTL_FAILED, "the files are up to date, but %s. The next run tries it again", problem.text);
	sync_directory_record_reload(&mirror->directory);
	return CTL_OK;
}

int sync_once(const struct sync_settings *settings, bool *changed)
{
	struct sync_mirror mirror;
	int code = sync_mirror_open(&mirror, settings);
	if (code == CTL_OK) {
		code = update_once(&mirror, changed);
		sync_directory_prune(&mirror.directory);
	}
	sync_mirror_close(&mirror);
	return code;
}

static int read_unit(const struct ctl_options *options, struct sync_settings *settings)
{
	bool reloads = options->reload_unit != NULL;
	settings->restarts = options->restart_unit != NULL;
	settings->unit = reloads ? options->reload_unit : options->restart_unit;
	if (reloads + settings->restarts + (settings->command != NULL) > 1)
		return ctl_fail(CTL_USAGE, "give only one of --reload, --restart and a command");
	if (reloads && settings->format == SYNC_FORMAT_ENV)
		return ctl_fail(CTL_USAGE, "a reload does not change the environment of a service. Use --restart");
	if (settings->unit != NULL && (settings->unit[0] == '\0' || strpbrk(settings->unit, "*?[ ,") != NULL))
		return ctl_fail(CTL_USAGE, "name one unit, such as nginx.service. For several, write: -- systemctl reload UNIT...");
	return CTL_OK;
}

int ctl_sync(struct ctl *ctl)
{
	struct sync_settings settings;
	bool changed = false;
	int code = sync_settings_read(ctl, ctl->arguments[0], &settings);
	if (code == CTL_OK)
		code = read_unit(&ctl->options, &settings);
	if (code != CTL_OK)
		return code;
	settings.directory = ctl->arguments[1];
	if (!ctl->options.once)
		return sync_serve(&settings);
	code = sync_once(&settings, &changed);
	if (code == CTL_OK)
		printf("OK %s%s/" SYNC_CURRENT " is up to date\n", changed ? "" : "nothing was changed: ", settings.directory);
	return code;
}
