#include "kv/dashboard/page.h"

#include "common/base/clock.h"
#include "kv/dashboard/catalogue.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void write_led_by(struct json *json, const struct page_state *state, uint64_t time_ms)
{
	const struct kv_member_status *informed = status_find_informed(state->members, state->n_members);
	if (informed == NULL) {
		json_null(json, "led_by");
		return;
	}
	json_begin_object(json, "led_by");
	json_u64(json, "member", informed->leader);
	if (kv_status_has(informed, KV_FACT_leader_us))
		json_milli(json, "since", time_ms - informed->leader_us / 1000u);
	else
		json_null(json, "since");
	json_end_object(json);
}

struct problem {
	const char *name;
	const char *text;
	const char *advice;
};

static void write_problem(struct json *json, const struct status_member *member, const struct problem *problem)
{
	json_begin_object(json, NULL);
	json_u64(json, "member", member->id);
	json_string(json, "name", problem->name);
	json_string(json, "text", problem->text);
	json_string(json, "advice", problem->advice);
	json_end_object(json);
}

/* Almost every alarm has a journal event of the same name, with dashes instead of underscores. That event supplies the advice. */
static void write_alarm(struct json *json, const struct status_member *member, uint64_t alarm)
{
	struct kv_logged_event event = {.member = member->id};
	struct catalogue_entry entry;
	struct problem problem = {kv_alarm_name(alarm), kv_alarm_text(alarm), entry.advice};
	(void)snprintf(event.name, sizeof event.name, "%s", problem.name);
	for (char *c = strchr(event.name, '_'); c != NULL; c = strchr(c, '_'))
		*c = '-';
	catalogue_explain(&event, &entry);
	write_problem(json, member, &problem);
}

/* The members are assumed to be started in the same way as the program that serves the page. INVOCATION_ID would not identify a service,
 * because the shells of a desktop session inherit it. */
static void advise_start(uint64_t id, char *text, size_t size)
{
	const char *service_pid = getenv("SYSTEMD_EXEC_PID");
	if (service_pid != NULL && strtol(service_pid, NULL, 10) == getpid())
		(void)snprintf(text, size,
			       "On its host, run \"systemctl start raft@%" PRIu64 "\", and read \"journalctl -u raft@%" PRIu64
			       "\". If it is running, check the network and the firewalls between the hosts.",
			       id, id);
	else if (getenv("RAFT_RUN_LOCAL") != NULL)
		(void)snprintf(text, size, "Restart it with the command that \"make run\" has printed. The data are kept.");
	else
		(void)snprintf(text, size,
			       "Start its container or its process (raftd --id %" PRIu64
			       ") again. If it is running, check the network and the firewalls between the hosts.",
			       id);
}

static void write_unreachable(struct json *json, const struct status_member *member)
{
	char advice[256];
	advise_start(member->id, advice, sizeof advice);
	write_problem(json, member, &(const struct problem){"unreachable", "unreachable", advice});
}

static void write_problems(struct json *json, const struct page_state *state)
{
	bool led = status_find_informed(state->members, state->n_members) != NULL;
	json_begin_array(json, "problems");
	for (unsigned k = 0; k < state->n_members; k++) {
		const struct status_member *member = &state->members[k];
		uint64_t alarms = member->has_status ? member->status.alarms : 0;
		uint64_t failed = member->has_status && alarms == 0 ? status_failed_checks(member) : 0;
		if (!led) /* The page reports a missing leader once, not for each member. */
			failed &= ~(uint64_t)KV_CHECK_LEADER;
		if (!member->reachable)
			write_unreachable(json, member);
		for (; alarms != 0; alarms &= alarms - 1)
			write_alarm(json, member, alarms & -alarms);
		for (; failed != 0; failed &= failed - 1)
			write_problem(json, member, &(const struct problem){"not_ready", kv_check_text(failed & -failed, true), ""});
	}
	json_end_array(json);
}

static void write_event(struct json *json, const struct kv_logged_event *event, uint64_t time_ms)
{
	struct catalogue_entry entry;
	catalogue_explain(event, &entry);
	json_begin_object(json, NULL);
	json_milli(json, "time", time_ms);
	json_string(json, "event", event->name);
	json_u64(json, "level", event->level);
	json_u64(json, "number", event->number);
	json_u64_or_null(json, "member", event->member != 0, event->member);
	json_u64_or_null(json, "term", event->term != 0, event->term);
	json_u64_or_null(json, "leader", event->leader != 0, event->leader);
	json_u64_or_null(json, "peer", event->peer != 0, event->peer);
	json_string(json, "title", entry.title);
	json_string(json, "text", event->text);
	json_string(json, "advice", entry.advice);
	json_end_object(json);
}

/* Only a leader counts hits, misses and evictions. A bridge has asked the leader, whereas a member has only its own counters. */
static void write_caches(struct json *json, const struct page_state *state)
{
	const struct kv_member_status *leader = status_leader(state->members, state->n_members);
	const bool has_counters = state->member == 0 || (leader != NULL && leader->id == state->member);
	json_begin_array(json, "caches");
	for (const struct kv_cache *cache = state->caches->rows; cache < state->caches->rows + state->caches->n; cache++) {
		json_begin_object(json, NULL);
		json_string(json, "prefix", cache->prefix);
		json_u64(json, "keys", cache->keys);
		json_u64(json, "bytes", cache->bytes);
		json_u64(json, "max_bytes", cache->size);
		json_u64_or_null(json, "hits", has_counters, cache->counters.hits);
		json_u64_or_null(json, "misses", has_counters, cache->counters.misses);
		json_u64_or_null(json, "evictions", has_counters, cache->counters.evictions);
		json_end_object(json);
	}
	json_end_array(json);
}

static void write_state(struct json *json, const struct page_state *state)
{
	uint64_t time_ms = clock_ms(CLOCK_REALTIME);
	json_begin_object(json, NULL);
	json_milli(json, "time", time_ms);
	json_string(json, "version", RAFT_KV_VERSION);
	json_u64_or_null(json, "seen_by", state->member != 0, state->member);
	write_led_by(json, state, time_ms);
	status_write_members(json, state->cluster, state->members, state->n_members);
	status_write_applications(json, state->applications);
	write_caches(json, state);
	write_problems(json, state);
	json_begin_array(json, "events");
	for (uint32_t k = state->event_log->count; k > 0; k--) {
		const struct kv_logged_event *event = &state->event_log->events[k - 1];
		write_event(json, event, time_ms - (state->now_ms - event->at_ms));
	}
	json_end_array(json);
	json_end_object(json);
}

void page_write(const struct page_state *state, struct metrics_text *text)
{
	struct json json = {.file = fmemopen(text->buf, text->capacity, "w")};
	if (json.file == NULL) {
		text->overflow = true;
		return;
	}
	write_state(&json, state);
	(void)fputc('\n', json.file);
	long size = fflush(json.file) == 0 ? ftell(json.file) : -1;
	text->overflow = ferror(json.file) != 0 || size < 0;
	text->len = text->overflow ? 0 : (size_t)size;
	(void)fclose(json.file);
}
