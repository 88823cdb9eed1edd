#include "bridge/agent/checks/check.h"

#include "common/service/service.h"

#include <string.h>
#include <syslog.h>

/* A service can send a note with each heartbeat, such as "12034 messages waiting". Publishing a note wakes blocking queries on all hosts,
 * so a check publishes a changed note at most once in this interval. */
#define NOTE_INTERVAL_MS 60000u

static void set_status(struct local_check *check, enum check_status status, const char *output, uint64_t now_ms)
{
	if (check->status != CHECK_CRITICAL)
		check->critical_since_ms = now_ms;
	check->status = status;
	copy_printable(check->output, sizeof check->output, output);
}

int check_validate(const struct check_environment *environment, const struct check_definition *definition, const char *address,
		   struct error_message *problem)
{
	const struct check_runner *runner = environment->runners[definition->kind];
	return runner->validate != NULL ? runner->validate(environment, definition, address, problem) : 0;
}

static bool has_same_target(const struct check_definition *a, const struct check_definition *b)
{
	return a->kind == b->kind && strcmp(a->target, b->target) == 0;
}

struct local_check *check_new(const struct check_definition *definition, const struct local_check *before, uint64_t now_ms)
{
	struct local_check *check = must_have(calloc(1, sizeof *check));
	check->definition = *definition;
	json_incref(definition->json);
	/* A check with a TTL has no first run to wait for, so its initial status counts as a result. */
	check->has_result = definition->ttl_ms > 0;
	check->expires_ms = now_ms + definition->ttl_ms;
	set_status(check, definition->initial_status, check->has_result ? "" : CATALOG_NOT_CHECKED, now_ms);
	if (before != NULL && has_same_target(&before->definition, definition)) {
		uint64_t last_heartbeat_ms = before->expires_ms - before->definition.ttl_ms;
		set_status(check, before->status, before->output, now_ms);
		check->critical_since_ms = before->critical_since_ms;
		check->expires_ms = last_heartbeat_ms + definition->ttl_ms;
		check->has_expired = before->has_expired;
	}
	return check;
}

void check_mark_booted(struct local_check *check, uint64_t now_ms)
{
	check->has_expired = check->definition.ttl_ms > 0;
	set_status(check, CHECK_CRITICAL, check->has_expired ? "no heartbeat since the host has booted" : CATALOG_NOT_CHECKED, now_ms);
}

void check_start(struct local_check *check, const struct check_environment *environment, const char *address,
		 struct check_observer observer, uint64_t now_ms)
{
	raft_assert(check->runner == NULL);
	check->observer = observer;
	check->runner = environment->runners[check->definition.kind];
	check->run = check->runner->start(environment, check, address, now_ms);
}

void check_free(struct local_check *check)
{
	if (check->runner != NULL)
		check->runner->stop(check->run);
	definition_release_check(&check->definition);
	free(check);
}

/* Stores a result in the check. Returns true if the result changes what the catalog shows, and so must be published. */
static bool record_result(struct local_check *check, enum check_status status, const char *output, uint64_t now_ms)
{
	const struct local_check before = *check;
	raft_assert(check->runner != NULL);
	set_status(check, status, output, now_ms);
	check->has_result = true;
	bool is_first_result = !before.has_result, has_new_status = status != before.status;
	/* The note of a passing heartbeat often contains the time. Publishing it would cost a write to the store for each heartbeat. */
	bool has_new_reason = status != CHECK_PASSING && strcmp(before.output, check->output) != 0;
	if (has_new_status || (has_new_reason && is_first_result))
		service_log(status == CHECK_PASSING ? LOG_INFO : LOG_WARNING, "agent-check", "the check '%s' is %s: %s",
			    check->definition.id, check_status_name(status), check->output);
	return has_new_status || has_new_reason || is_first_result;
}

static void publish(struct local_check *check)
{
	check->has_unpublished_note = false;
	check->observer.status_changed(check->observer.arg);
}

void check_report(struct local_check *check, enum check_status status, const char *output, uint64_t now_ms)
{
	if (record_result(check, status, output, now_ms))
		publish(check);
}

void check_publish_note(struct local_check *check, uint64_t now_ms)
{
	if (!check->has_unpublished_note || now_ms < check->earliest_note_ms)
		return;
	check->earliest_note_ms = now_ms + NOTE_INTERVAL_MS;
	publish(check);
}

bool check_accepts_heartbeats(const struct local_check *check)
{
	return check->runner->heartbeat != NULL;
}

static void start_ttl(struct local_check *check, uint64_t now_ms)
{
	raft_assert(check_accepts_heartbeats(check));
	check->expires_ms = now_ms + check->definition.ttl_ms;
	check->has_expired = false;
	check->runner->heartbeat(check->run, now_ms);
}

void check_heartbeat(struct local_check *check, enum check_status status, const char *output, uint64_t now_ms)
{
	start_ttl(check, now_ms);
	if (status != check->status) {
		check_report(check, status, output, now_ms);
		return;
	}
	check->has_unpublished_note |= record_result(check, status, output, now_ms);
	check_publish_note(check, now_ms);
}

void check_expire(struct local_check *check, uint64_t now_ms)
{
	check->has_expired = true;
	check_report(check, CHECK_CRITICAL, "TTL expired", now_ms);
}

void check_restart_ttl(struct local_check *check, uint64_t now_ms)
{
	if (!check_accepts_heartbeats(check))
		return;
	/* An expired TTL describes an earlier run of the service, so the check begins with its initial status, like a new one. */
	bool had_expired = check->has_expired;
	start_ttl(check, now_ms);
	if (had_expired)
		check_report(check, check->definition.initial_status, "", now_ms);
}

void check_restart(struct local_check *check, uint64_t now_ms)
{
	if (check->runner->restart == NULL)
		return;
	set_status(check, CHECK_CRITICAL, CATALOG_NOT_CHECKED, now_ms);
	check->runner->restart(check->run);
}

void check_postpone_removal(struct local_check *check, uint64_t now_ms)
{
	check->critical_since_ms = now_ms;
}

bool check_is_abandoned(const struct local_check *check, uint64_t now_ms)
{
	uint64_t after_ms = check->definition.deregister_after_ms;
	return check->status == CHECK_CRITICAL && after_ms > 0 && now_ms >= check->critical_since_ms + after_ms;
}
