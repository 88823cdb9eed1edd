/*
 * raftctl watch-cluster: shows the leader's heartbeats, which members acknowledged each heartbeat and how fast, and the events of the
 * cluster. The output begins with the recent events.
 *
 * A leader keeps its recent heartbeats. Several times a second, raftctl asks every member for its role and for the new heartbeats. Once a
 * second it asks for the member's events instead. Each poll costs a member one small request, and members do nothing extra unless the
 * command runs.
 */
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/base/role.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/inspect/commands.h"
#include "kv/dashboard/catalogue.h"
#include "kv/protocol/event_log.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>
#include <time.h>

#define POLL_US_MIN 20000u /* raftctl polls once per heartbeat interval, within these two limits. */
#define POLL_US_MAX 500000u
/* raftctl reports silence after four intervals without a heartbeat, because a busy leader may be one or two intervals late. */
#define SILENT_HEARTBEATS 4u
#define SILENT_US_MIN 500000u
#define EVENTS_US 1000000u
#define HISTORY_US 500000u /* Past events are shown first, and raftctl waits at most half a second for them. */

struct watched_member {
	bool has_replied;    /* The member has replied on its current connection. */
	uint64_t connection; /* the engine's number for that connection */
	bool sent_history;
	uint64_t role, term;
	uint64_t last_heartbeat_number;
	bool asked_for_events; /* The query in flight asks for events and not for heartbeats. */
	bool is_unreadable;    /* raftctl has warned of a reply that it cannot decode. */
	uint64_t events_asked_us;
	uint64_t last_event_number;
	uint8_t query[KV_BEATS_BODY_SIZE];
};

struct cluster_watch {
	const struct ctl_options *options;
	struct links *links;
	struct watched_member members[RAFT_MEMBERS_MAX];
	bool history_shown;
	uint64_t heartbeat_us;
	uint64_t last_heartbeat_us;
	uint64_t last_shown_us; /* The last heartbeat was shown at this time. Before the first, this is the start of the wait. */
	bool sends_no_heartbeats;
	bool silence_reported;
	uint64_t n_heartbeats_shown;
	bool cursor_in_heartbeat_line;
	struct kv_event_log event_log;
};

#define TEXT_SIZE 512u
#define INDENT 10u /* Text below a title is indented by the width of the time column. */

/* Printing lines -------------------------------------------------------------------------------------- */

static void format_time(char text[32], uint64_t ms, bool with_ms)
{
	struct tm local;
	time_t seconds = (time_t)(ms / 1000u);
	text[0] = '\0';
	if (localtime_r(&seconds, &local) == NULL || strftime(text, 16, "%H:%M:%S", &local) == 0)
		return;
	if (with_ms)
		(void)snprintf(text + strlen(text), 16, ".%03u", (unsigned)(ms % 1000u));
}

/* Erases the heartbeat line, so that other output can take its place. */
static void clear_line(struct cluster_watch *watch)
{
	if (watch->cursor_in_heartbeat_line)
		(void)fputs("\r\033[K", stdout);
	watch->cursor_in_heartbeat_line = false;
}

static struct json begin_event(const char *event, uint64_t ms)
{
	struct json json = ctl_json_begin();
	json_string(&json, "event", event);
	json_milli(&json, "time", ms);
	return json;
}

static void __attribute__((format(printf, 2, 3))) show_line(struct cluster_watch *watch, const char *format, ...)
{
	char time[32];
	va_list args;
	format_time(time, clock_ms(CLOCK_REALTIME), true);
	clear_line(watch);
	printf("%s  ", time);
	va_start(args, format);
	(void)vprintf(format, args);
	va_end(args);
	(void)putchar('\n');
}

/* Printing heartbeats --------------------------------------------------------------------------------- */

static void show_heartbeat_json(const struct kv_beats *beats, const struct kv_beat *beat)
{
	struct json json = begin_event("beat", clock_ms(CLOCK_REALTIME));
	json_u64(&json, "leader", beats->id);
	json_u64(&json, "term", beat->term);
	json_u64(&json, "number", beat->number);
	json_u64_or_null(&json, "quorum_us", beat->quorum != 0, beat->quorum_us);
	json_begin_array(&json, "answers");
	for (uint64_t k = 0; k < beat->n_answers; k++) {
		json_begin_object(&json, NULL);
		json_u64(&json, "member", beat->answers[k].id);
		json_u64(&json, "after_us", beat->answers[k].after_us);
		json_end_object(&json);
	}
	json_end_array(&json);
	ctl_json_end(&json);
}

static bool has_replied(const struct kv_beat *beat, uint64_t id)
{
	for (uint64_t k = 0; k < beat->n_answers; k++)
		if (beat->answers[k].id == id)
			return true;
	return false;
}

static void format_replies(const struct links *links, uint64_t leader, const struct kv_beat *beat, char text[TEXT_SIZE])
{
	size_t len = 0;
	text[0] = '\0';
	for (uint64_t k = 0; k < beat->n_answers && len < TEXT_SIZE; k++)
		len += (size_t)snprintf(text + len, TEXT_SIZE - len, "  %" PRIu64 " %.2f ms", beat->answers[k].id,
					(double)beat->answers[k].after_us / 1000.0);
	for (unsigned k = 0; k < links->n && len < TEXT_SIZE; k++) {
		uint64_t id = links->links[k].member->id;
		if (id != leader && !has_replied(beat, id))
			len += (size_t)snprintf(text + len, TEXT_SIZE - len, "  %" PRIu64 " -", id);
	}
}

/* A terminal has one heartbeat line, which is rewritten. A pipe or a file gets a line for each heartbeat, but only with --count. */
static void show_heartbeat(struct cluster_watch *watch, const struct kv_beats *beats, const struct kv_beat *beat)
{
	char answers[TEXT_SIZE], line[2 * TEXT_SIZE];
	unsigned columns = terminal_columns();
	format_replies(watch->links, beats->id, beat, answers);
	if (watch->options->json) {
		show_heartbeat_json(beats, beat);
	} else if (columns != 0) {
		/* The most important fields come first, because a narrow terminal cuts off the end. */
		(void)snprintf(line, sizeof line, "%sleader %" PRIu64 "  term %" PRIu64 " %s  beat %" PRIu64,
			       beat->quorum == 0 ? "NO MAJORITY  " : "", beats->id, beat->term, answers, beat->number);
		terminal_cut(line, columns - 1); /* Some terminals start a new line when the last column is written. */
		clear_line(watch);
		(void)fputs(line, stdout);
		watch->cursor_in_heartbeat_line = true;
	} else if (watch->options->count != 0) {
		show_line(watch, "beat %-6" PRIu64 " leader %" PRIu64 "  term %" PRIu64 " %s%s", beat->number, beats->id, beat->term,
			  answers, beat->quorum == 0 ? "   NO MAJORITY" : "");
	}
}

/* Printing roles and events --------------------------------------------------------------------------- */

static void show_role(struct cluster_watch *watch, uint64_t id, const char *role, uint64_t term)
{
	if (watch->options->json) {
		struct json json = begin_event("role", clock_ms(CLOCK_REALTIME));
		json_u64(&json, "member", id);
		json_string(&json, "role", role);
		json_u64(&json, "term", term);
		ctl_json_end(&json);
	} else if (term == 0) {
		show_line(watch, "member %" PRIu64 ": %s", id, role);
	} else if (terminal_columns() == 0) {
		/* A terminal gets no such line, because the events and the heartbeat line already show the roles there. */
		show_line(watch, "member %" PRIu64 ": %s in term %" PRIu64, id, role, term);
	}
}

static void show_silence(struct cluster_watch *watch)
{
	if (watch->options->json) {
		struct json json = begin_event("stopped", clock_ms(CLOCK_REALTIME));
		ctl_json_end(&json);
	} else if (terminal_columns() != 0) {
		show_line(watch, "NO HEARTBEATS: no leader replies");
	} else {
		show_line(watch, "NO HEARTBEATS: no leader with a quorum replies");
	}
}

static void show_event_json(const struct kv_logged_event *event, const struct catalogue_entry *entry, uint64_t at_ms)
{
	struct json json = begin_event("happened", at_ms);
	json_string(&json, "name", event->name);
	json_u64(&json, "level", event->level);
	json_u64_or_null(&json, "member", event->member != 0, event->member);
	json_string(&json, "title", entry->title);
	json_string(&json, "text", event->text);
	json_string(&json, "advice", entry->advice);
	ctl_json_end(&json);
}

/* Returns true if the event's journal text should be printed as well as its title. That is the case for warnings, and for titles that
 * contain no member id. */
static bool wants_text(const struct kv_logged_event *event, const struct catalogue_entry *entry)
{
	return event->text[0] != '\0' && (event->level <= LOG_WARNING || strpbrk(entry->title, "0123456789") == NULL);
}

/* Prints an event wrapped to the terminal. If `explain` is set, a warning is followed by its meaning and by advice. */
static void show_event_fitted(const struct kv_logged_event *event, const struct catalogue_entry *entry, const char *time, bool explain)
{
	char title[sizeof entry->title + 34];
	unsigned columns = terminal_columns();
	(void)snprintf(title, sizeof title, "%s  %s", time, entry->title);
	terminal_wrap(stdout, title, 0, columns);
	if (wants_text(event, entry))
		terminal_wrap(stdout, event->text, INDENT, columns);
	if (event->level <= LOG_WARNING && explain)
		terminal_wrap(stdout, entry->advice, INDENT, columns);
}

static void show_event(const struct cluster_watch *watch, const struct kv_logged_event *event, uint64_t at_ms, bool explain)
{
	struct catalogue_entry entry;
	char time[32];
	bool fitted = !watch->options->json && terminal_columns() != 0;
	catalogue_explain(event, &entry);
	format_time(time, at_ms, !fitted);
	if (watch->options->json)
		show_event_json(event, &entry, at_ms);
	else if (fitted)
		show_event_fitted(event, &entry, time, explain);
	else if (wants_text(event, &entry))
		ctl_print_text(stdout, "%s  %s: %s\n", time, entry.title, event->text);
	else
		printf("%s  %s\n", time, entry.title);
}

static void show_events(struct cluster_watch *watch)
{
	struct kv_event_log *event_log = &watch->event_log;
	uint64_t time_ms = clock_ms(CLOCK_REALTIME), now_ms = clock_ms(CLOCK_MONOTONIC);
	for (uint32_t k = 0; k < event_log->count; k++) {
		struct kv_logged_event *event = &event_log->events[k];
		bool explained = false;
		if (event->told)
			continue;
		for (uint32_t j = 0; j < event_log->count; j++)
			explained |= event_log->events[j].told && strcmp(event_log->events[j].name, event->name) == 0;
		clear_line(watch);
		show_event(watch, event, time_ms - (now_ms - event->at_ms), !explained);
		event->told = true;
	}
}

/* Following the members ------------------------------------------------------------------------------- */

static bool is_done(const struct cluster_watch *watch)
{
	return watch->options->count != 0 && (watch->n_heartbeats_shown >= watch->options->count || watch->sends_no_heartbeats);
}

static bool is_silent_since(const struct cluster_watch *watch, uint64_t since_us)
{
	return clock_us(CLOCK_MONOTONIC) - since_us >= max_u64(watch->heartbeat_us * SILENT_HEARTBEATS, SILENT_US_MIN);
}

/* Prints the new heartbeats. The newest heartbeat is held back for one interval, because replies to it may still arrive. */
static void show_heartbeats(struct cluster_watch *watch, struct watched_member *member, const struct kv_beats *beats)
{
	if (beats->newest < member->last_heartbeat_number)
		member->last_heartbeat_number = 0; /* The member was restarted. */
	/* A single voter sends heartbeats only to learners, so their absence is no failure. */
	if (beats->voters <= 1) {
		watch->last_heartbeat_us = clock_us(CLOCK_MONOTONIC);
		watch->sends_no_heartbeats = beats->count == 0 && is_silent_since(watch, watch->last_shown_us);
	}
	for (uint64_t k = 0; k < beats->count && !is_done(watch); k++) {
		const struct kv_beat *beat = &beats->beats[k];
		if (beat->number <= member->last_heartbeat_number || (beat->age_us < beats->heartbeat_us && beat->number == beats->newest))
			continue;
		/* Skips heartbeats that are old or belong to an earlier term. */
		bool is_fresh = beat->age_us < SILENT_US_MIN && beat->term == beats->term;
		member->last_heartbeat_number = beat->number;
		if (!is_fresh)
			continue;
		watch->silence_reported = false;
		watch->last_shown_us = watch->last_heartbeat_us = clock_us(CLOCK_MONOTONIC);
		watch->n_heartbeats_shown++;
		show_heartbeat(watch, beats, beat);
	}
}

/* Asking the members ---------------------------------------------------------------------------------- */

static void warn_once(struct cluster_watch *watch, unsigned k, const char *what)
{
	if (!watch->members[k].is_unreadable)
		ctl_warn_unread(watch->links->links[k].member->id, what);
	watch->members[k].is_unreadable = true;
}

static void receive_events(struct cluster_watch *watch, unsigned k, const struct kv_answer_body *answer)
{
	struct watched_member *member = &watch->members[k];
	uint64_t id = watch->links->links[k].member->id;
	member->asked_for_events = false;
	member->sent_history = true;
	if (answer->answer == KV_ANSWER_OK &&
	    !kv_event_log_merge(&watch->event_log, id, answer->data, answer->size, clock_ms(CLOCK_MONOTONIC), &member->last_event_number))
		warn_once(watch, k, "events");
}

static void receive_heartbeats(struct cluster_watch *watch, unsigned k, const struct kv_answer_body *answer)
{
	static struct kv_beats beats; /* The struct is too large for the stack. */
	struct watched_member *member = &watch->members[k];
	if (answer->answer != KV_ANSWER_OK)
		return;
	if (!kv_beats_decode(answer->data, answer->size, &beats)) {
		warn_once(watch, k, "heartbeats");
		return;
	}
	if (watch->n_heartbeats_shown == 0 && !member->has_replied)
		member->last_heartbeat_number = beats.newest; /* skips the heartbeats that were sent before raftctl started */
	if (!member->has_replied || member->role != beats.role || member->term != beats.term) {
		show_role(watch, beats.id, raft_role_name(beats.role), beats.term);
		member->events_asked_us = 0; /* The member's events are fetched at once, because they explain why its role has changed. */
	}
	member->has_replied = true;
	member->role = beats.role;
	member->term = beats.term;
	watch->heartbeat_us = beats.heartbeat_us;
	if (beats.role == RAFT_LEADER)
		show_heartbeats(watch, member, &beats);
}

/* Handles the member's reply first, and a lost connection second. The reply counts even if the member has died since. */
static void poll_member(struct cluster_watch *watch, unsigned k)
{
	struct watched_member *member = &watch->members[k];
	const struct kv_answer_body *answer = links_take(watch->links, k);
	const struct engine_member link = links_describe(watch->links, k);
	if (answer != NULL && member->asked_for_events)
		receive_events(watch, k, answer);
	else if (answer != NULL)
		receive_heartbeats(watch, k, answer);
	if (link.up && link.connection == member->connection)
		return;
	if (member->has_replied)
		show_role(watch, link.id, "unreachable", 0);
	watch->links->links[k].asked_id = 0;
	*member = (struct watched_member){.connection = link.connection,
					  .last_heartbeat_number = member->last_heartbeat_number,
					  .last_event_number = member->last_event_number};
}

/* Sends each connected member its next query. A late reply to the previous query is dropped, and its content is requested again. */
static void ask_all(struct cluster_watch *watch)
{
	_Static_assert(KV_BEATS_BODY_SIZE == KV_EVENT_LOG_BODY_SIZE, "one buffer for both");
	uint64_t now_us = clock_us(CLOCK_MONOTONIC);
	for (unsigned k = 0; k < watch->links->n; k++) {
		struct watched_member *member = &watch->members[k];
		if (!links_describe(watch->links, k).up)
			continue;
		if (!watch->history_shown && (member->sent_history || member->asked_for_events))
			continue;
		member->asked_for_events = !watch->history_shown || (member->has_replied && now_us >= member->events_asked_us + EVENTS_US);
		if (member->asked_for_events) {
			member->events_asked_us = now_us;
			kv_event_log_request_encode(member->query, member->last_event_number);
		} else {
			kv_beats_request_encode(member->query, member->last_heartbeat_number);
		}
		links_ask(watch->links, k, member->asked_for_events ? KV_REQUEST_STORY : KV_REQUEST_BEATS, member->query,
			  sizeof member->query);
	}
}

static void report_silence(struct cluster_watch *watch)
{
	if (watch->silence_reported || !is_silent_since(watch, watch->last_heartbeat_us))
		return;
	watch->silence_reported = true;
	show_silence(watch);
}

/* Runs until --count heartbeats were shown or none can come, or forever without --count. Returns an exit status. */
static int run(struct cluster_watch *watch, uint64_t give_up_us)
{
	uint64_t next_us = 0, history_end_us = clock_us(CLOCK_MONOTONIC) + HISTORY_US;
	while (!is_done(watch)) {
		unsigned n = watch->links->n, n_replied = 0, n_histories = 0, n_asked_for_events = 0;
		if (clock_us(CLOCK_MONOTONIC) >= next_us) {
			ask_all(watch);
			next_us = clock_us(CLOCK_MONOTONIC) + min_u64(max_u64(watch->heartbeat_us, POLL_US_MIN), POLL_US_MAX);
		}
		links_wait(watch->links, next_us);
		for (unsigned k = 0; k < n; k++) {
			poll_member(watch, k);
			n_replied += watch->members[k].has_replied;
			n_histories += watch->members[k].sent_history;
			n_asked_for_events += watch->members[k].asked_for_events;
		}
		if (!watch->history_shown) {
			if (n_histories < n && clock_us(CLOCK_MONOTONIC) < history_end_us)
				continue;
			watch->history_shown = true;
			watch->last_shown_us = watch->last_heartbeat_us = clock_us(CLOCK_MONOTONIC);
			show_events(watch);
			next_us = 0;
			continue;
		}
		/* Waiting for all replies makes the events of all members appear in order. */
		if (n_asked_for_events == 0)
			show_events(watch);
		if (n_replied == 0 && clock_us(CLOCK_MONOTONIC) >= give_up_us)
			return ctl_fail(CTL_UNREACHABLE, "cannot connect to any member. " CTL_ARE_THEY_RUNNING);
		if (n_replied > 0)
			report_silence(watch);
		if (fflush(stdout) != 0 || ferror(stdout) != 0)
			return CTL_FAILED; /* The program that reads stdout has exited. */
	}
	if (watch->sends_no_heartbeats) {
		clear_line(watch);
		(void)fflush(stdout);
		ctl_note("there are no heartbeats to count, because the leader has no other member to send them to");
	}
	return CTL_OK;
}

int ctl_watch_cluster(struct ctl *ctl)
{
	static struct cluster_watch watch;
	watch = (struct cluster_watch){
		.options = &ctl->options, .links = &ctl->links, .heartbeat_us = (uint64_t)ctl->config.heartbeat_ms * 1000u};
	int code = ctl_connect(ctl, ctl->options.id) == CTL_OK ? run(&watch, ctl->deadline_us) : CTL_FAILED;
	if (watch.cursor_in_heartbeat_line)
		(void)putchar('\n');
	return code;
}
