#include "bridge/agent/local/check.h"

#include "bridge/agent/agent.h"
#include "bridge/agent/local/probe.h"
#include "bridge/agent/local/units.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <syslog.h>

static void set_status(struct local_check *check, enum check_status status, const char *output)
{
	if (check->status != CHECK_CRITICAL)
		check->critical_since_ms = clock_ms(CLOCK_MONOTONIC);
	check->status = status;
	copy_printable(check->output, sizeof check->output, output);
}

static void on_result(void *arg, enum check_status status, const char *output)
{
	struct local_check *check = arg, before = *check;
	set_status(check, status, output);
	check->has_result = true;
	/* The note of a passing heartbeat often contains the time, and is not worth a write. */
	bool has_new_reason = status != CHECK_PASSING && strcmp(before.output, check->output) != 0;
	if (status != before.status || (has_new_reason && !before.has_result))
		service_log(status == CHECK_PASSING ? LOG_INFO : LOG_WARNING, "agent-check", "the check '%s' is %s: %s",
			    check->definition.id, check_status_name(status), check->output);
	if (status != before.status || has_new_reason || !before.has_result)
		registry_check_changed(check->service);
}

/* A unit that has just started need not listen yet, and what the probes found belongs to its last run. */
static void restart_probes(const struct local_service *service)
{
	for (unsigned k = 0; k < service->n_checks; k++) {
		if (service->checks[k]->probe != NULL) {
			set_status(service->checks[k], CHECK_CRITICAL, CATALOG_NOT_CHECKED);
			probe_restart(service->checks[k]->probe);
		}
	}
}

static void on_unit_state(void *arg, const char *state)
{
	struct local_check *check = arg;
	char output[2 * CHECK_OUTPUT_SIZE];
	if (state == NULL) {
		if (!check->has_result)
			on_result(check, check->status, "cannot ask systemd over D-Bus");
		return;
	}
	bool is_up = strcmp(state, "active") == 0 || strcmp(state, "reloading") == 0 || strcmp(state, "refreshing") == 0;
	if (is_up && check->has_result && check->status == CHECK_CRITICAL)
		restart_probes(check->service);
	(void)snprintf(output, sizeof output, "unit %.75s is %s", check->definition.target, state);
	on_result(check, is_up ? CHECK_PASSING : CHECK_CRITICAL, output);
}

static void on_expiry(EVENT_ARGUMENTS)
{
	on_result(arg, CHECK_CRITICAL, "TTL expired");
}

void local_check_update_ttl(struct local_check *check, enum check_status status, const char *output)
{
	check->expires_ms = clock_ms(CLOCK_MONOTONIC) + check->definition.ttl_ms;
	agent_set_timer(check->expiry, check->definition.ttl_ms);
	on_result(check, status, output);
}

bool local_check_is_abandoned(const struct local_check *check)
{
	uint64_t after_ms = check->definition.deregister_after_ms;
	return check->status == CHECK_CRITICAL && after_ms > 0 && clock_ms(CLOCK_MONOTONIC) >= check->critical_since_ms + after_ms;
}

struct local_check *local_check_new(const struct check_definition *definition, const struct local_check *before)
{
	struct local_check *check = must_have(calloc(1, sizeof *check));
	check->definition = *definition;
	json_incref(definition->json);
	check->has_result = definition->kind == CHECK_TTL;
	check->expires_ms = clock_ms(CLOCK_MONOTONIC) + definition->ttl_ms;
	set_status(check, definition->initial_status, check->has_result ? "" : CATALOG_NOT_CHECKED);
	if (before != NULL && before->definition.kind == definition->kind && strcmp(before->definition.target, definition->target) == 0) {
		set_status(check, before->status, before->output);
		check->critical_since_ms = before->critical_since_ms;
		check->expires_ms = before->expires_ms - before->definition.ttl_ms + definition->ttl_ms;
	}
	return check;
}

void local_check_start(struct local_check *check, struct local_service *service)
{
	check->service = service;
	if (check->definition.kind == CHECK_TTL) {
		check->expiry = agent_new_timer(on_expiry, check);
		agent_set_timer(check->expiry, check->expires_ms - min_u64(clock_ms(CLOCK_MONOTONIC), check->expires_ms));
	} else if (check->definition.kind == CHECK_UNIT) {
		check->unit = unit_watch_new(check->definition.target, on_unit_state, check);
	} else {
		check->probe = probe_new(&check->definition, service->definition.address, on_result, check);
	}
}

void local_check_free(struct local_check *check)
{
	if (check->expiry != NULL)
		event_free(check->expiry);
	if (check->unit != NULL)
		unit_watch_free(check->unit);
	if (check->probe != NULL)
		probe_free(check->probe);
	definition_release_check(&check->definition);
	free(check);
}
