/* The warnings of `health`. They come from systemd, so they also work without a quorum, and for connections that keep no record. */
#include "daemon/raftctl/verbs/connect/warnings.h"

#include "bridge/sync/host/names.h"
#include "bridge/sync/layout.h"
#include "bridge/sync/service/status.h"
#include "common/base/clock.h"
#include "common/host/systemd/query.h"
#include "common/host/units.h"
#include "common/json/json.h"
#include "daemon/raftctl/cluster/ask.h"
#include "kv/client/blocking/bridge_connection.h"

#include <glob.h>

#define DROP_IN_SUFFIX ".d/" SYNC_DROP_IN

/* Returns the empty text if the service is up to date. */
static struct fixed_string find_problem(const struct sync_names *names, uint64_t deadline_us)
{
	struct systemd_unit unit;
	if (clock_us(CLOCK_MONOTONIC) >= deadline_us || systemd_read_unit(names->sync_unit.text, deadline_us, &unit) != CTL_OK)
		return string_format("systemd has not reported the state of %s", names->sync_unit.text);
	const bool runs = strcmp(unit.active_state, "active") == 0 || strcmp(unit.active_state, "activating") == 0;
	if (!runs && strcmp(unit.load_state, "masked") == 0)
		return string_format("it gets no changes, because %s is masked", names->sync_unit.text);
	if (!runs || unit.status_text.text[0] == '\0')
		return string_format("it gets no changes, because %s does not run", names->sync_unit.text);
	return begins(unit.status_text.text, SYNC_UP_TO_DATE) ? (struct fixed_string){""} : unit.status_text;
}

static void warn(const char *service, const char *problem, struct json *json)
{
	if (json == NULL) {
		ctl_print_text(stdout, "configuration on this host: [!]%s: %s\n", service, problem);
		return;
	}
	json_begin_object(json, NULL);
	json_string(json, "unit", service);
	json_string(json, "text", problem);
	json_end_object(json);
}

void sync_report_health(const struct ctl *ctl, struct json *json)
{
	const uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + ctl_local_wait_ms(ctl) * 1000U;
	bool has_array = false;
	glob_t found = {0};
	(void)glob(UNITS_FOLDER SYNC_UNIT_PREFIX "?*.service" DROP_IN_SUFFIX, 0, NULL, &found);
	for (size_t k = 0; k < found.gl_pathc; k++) {
		const char *name = found.gl_pathv[k] + strlen(UNITS_FOLDER SYNC_UNIT_PREFIX);
		struct sync_names names;
		if (!sync_names_of_service(string_format("%.*s", (int)(strlen(name) - strlen(DROP_IN_SUFFIX)), name).text, &names))
			continue;
		const struct fixed_string problem = find_problem(&names, deadline_us);
		if (problem.text[0] == '\0')
			continue;
		if (json != NULL && !has_array)
			json_begin_array(json, "sync_problems");
		has_array = json != NULL;
		warn(names.service.text, problem.text, json);
	}
	if (has_array)
		json_end_array(json);
	globfree(&found);
}
