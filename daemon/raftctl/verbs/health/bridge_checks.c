/* Checks for `raftctl health` whether this host's bridge serves clients. */
#include "daemon/raftctl/verbs/health/bridge_checks.h"

#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/health/redis_checks.h"
#include "kv/client/blocking/bridge_connection.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

/* Returns why the bridge on this host is stuck, or NULL. It is no error if the host has no bridge, or if this user may not use it. */
static const char *ask_bridge(const struct ctl *ctl)
{
	struct bridge_connection connection = {.fd = -1};
	if (!connection_open(&connection, options_for_bridge(&ctl->options)))
		return NULL;
	connection_limit(&connection, ctl_local_wait_ms(ctl));
	const struct reply_line *reply = connection_ask(&connection, LINE_REQUEST("health"));
	connection_close(&connection);
	if (reply == NULL)
		return connection.last_errno == EAGAIN ? "it does not reply; see 'systemctl status raft-bridge'" : NULL;
	return reply->kind == REPLY_STUCK ? (const char *)reply->value.data : NULL;
}

bool bridge_report_health(const struct ctl *ctl, const struct survey *survey, struct json *json)
{
	uint64_t alarm = 0;
	for (unsigned k = 0; k < survey->n && survey->leader != NULL; k++)
		if (survey->members[k].id == survey->leader->id)
			alarm = survey_rejects_writes(&survey->members[k]);
	const char *stuck = ask_bridge(ctl);
	if (alarm != 0 && json != NULL)
		json_string(json, "writes_rejected", kv_alarm_name(alarm));
	else if (alarm != 0)
		printf("cluster: [-]writes: the leader, member %" PRIu64 ", rejects them because of its alarm %s\n", survey->leader->id,
		       kv_alarm_name(alarm));
	if (stuck != NULL && json != NULL)
		json_string(json, "bridge_stuck", stuck);
	else if (stuck != NULL)
		printf("bridge on this host: [-]stuck: %s\n", stuck);
	if (stuck == NULL)
		redis_report_health(ctl, json);
	return alarm == 0 && stuck == NULL;
}
