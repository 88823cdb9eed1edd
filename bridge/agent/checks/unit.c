#include "bridge/agent/checks/unit.h"

#include "bridge/agent/checks/runners.h"
#include "bridge/agent/checks/units.h"
#include "common/base/clock.h"

#include <string.h>

void unit_check_report(struct local_check *check, const char *state, uint64_t now_ms)
{
	char output[2 * CHECK_OUTPUT_SIZE];
	/* A failure of D-Bus says nothing about the service, so the check keeps its status. The first report only explains that status. */
	if (state == NULL) {
		if (!check->has_result)
			check_report(check, check->status, "cannot ask systemd over D-Bus", now_ms);
		return;
	}
	bool is_up = strcmp(state, "active") == 0 || strcmp(state, "reloading") == 0 || strcmp(state, "refreshing") == 0;
	bool was_down = check->has_result && check->status == CHECK_CRITICAL;
	/* A unit that has just started may not listen yet. The service's other checks must forget their old results before this one
	 * passes, or the service would be published as healthy for a moment. */
	if (is_up && was_down)
		check->observer.service_started(check->observer.arg, now_ms);
	(void)snprintf(output, sizeof output, "unit %.75s is %s", check->definition.target, state);
	check_report(check, is_up ? CHECK_PASSING : CHECK_CRITICAL, output, now_ms);
}

static void on_state(void *check, const char *state)
{
	unit_check_report(check, state, clock_ms(CLOCK_MONOTONIC));
}

static void *start(const struct check_environment *environment, struct local_check *check, const char *address, uint64_t now_ms)
{
	(void)address;
	(void)now_ms;
	return unit_watch_new(environment->units, check->definition.target, on_state, check);
}

static void stop(void *watch)
{
	unit_watch_free(watch);
}

const struct check_runner unit_runner = {.start = start, .stop = stop};
