#include "bridge/agent/base/systemd.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CALL_TIMEOUT_US 3000000u

int systemd_connect(sd_bus **ret_bus)
{
	int r = sd_bus_open_system(ret_bus);
	return r < 0 ? r : sd_bus_set_method_call_timeout(*ret_bus, CALL_TIMEOUT_US);
}

bool systemd_is_stopping(void)
{
	sd_bus *bus = NULL;
	char *state = NULL;
	if (getenv("INVOCATION_ID") == NULL) /* systemd has not started this process. */
		return false;
	bool is_stopping = systemd_connect(&bus) >= 0 &&
			   sd_bus_get_property_string(bus, SYSTEMD_MANAGER, "SystemState", NULL, &state) >= 0 &&
			   strcmp(state, "stopping") == 0;
	free(state);
	sd_bus_close_unref(bus);
	return is_stopping;
}

/* The count includes the agent's own job, so that the agent's unit may have any name. The usual name is only kept out of `ret_name`. */
static unsigned count_running_stop_jobs(sd_bus_message *jobs, char ret_name[SYSTEMD_UNIT_NAME_SIZE])
{
	const char *unit, *type, *state;
	unsigned count = 0;
	if (sd_bus_message_enter_container(jobs, 'a', "(usssoo)") <= 0)
		return 0;
	while (sd_bus_message_read(jobs, "(usssoo)", NULL, &unit, &type, &state, NULL, NULL) > 0) {
		if (strcmp(type, "stop") != 0 || strcmp(state, "running") != 0)
			continue;
		count++;
		if (strcmp(unit, "raft-agent.service") != 0)
			(void)snprintf(ret_name, SYSTEMD_UNIT_NAME_SIZE, "%s", unit);
	}
	return count;
}

bool systemd_stops_another_unit(char ret_name[SYSTEMD_UNIT_NAME_SIZE])
{
	sd_bus *bus = NULL;
	sd_bus_message *jobs = NULL;
	bool has_jobs = systemd_connect(&bus) >= 0 && sd_bus_call_method(bus, SYSTEMD_MANAGER, "ListJobs", NULL, &jobs, "") >= 0;
	bool has_others = has_jobs && count_running_stop_jobs(jobs, ret_name) > 1; /* One of the jobs is the one that stops the agent. */
	sd_bus_message_unref(jobs);
	sd_bus_close_unref(bus);
	return has_others;
}
