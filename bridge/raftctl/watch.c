/*
 * raftctl watch-cluster: shows the leader's heartbeats, which members answered each heartbeat and how fast, and the events of the cluster.
 * The output begins with the recent events.
 *
 * A leader keeps its recent heartbeats. Several times a second, raftctl asks every member for its role and for the new heartbeats. Once a
 * second it asks for the member's events instead. Each poll costs a member one small request, and members do nothing extra while nobody
 * watches.
 */
#include "bridge/raftctl/raftctl.h"

#include "bridge/raftctl/terminal.h"
#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/base/minmax.h"
#include "daemon/base/role.h"
#include "daemon/metrics/json.h"
#include "daemon/page/catalogue.h"
#include "kv/protocol/story.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define POLL_US_MIN 20000u /* raftctl polls once per heartbeat interval, within these two limits. */
#define POLL_US_MAX 500000u
/* raftctl reports silence after four intervals without a heartbeat, because a busy leader may be one or two intervals late. */
#define SILENT_BEATS 4u
#define SILENT_US_MIN 500000u
#define STORY_US 1000000u
#define HISTORY_US 500000u /* Past events are shown first, and raftctl waits at most half a second for them. */

struct watched {
	bool has_answered; /* The member has answered on its current connection. */
	bool sent_history;
	uint64_t role, term;
	uint64_t last_beat_number;
	bool asked_for_events; /* The question in flight asks for events and not for heartbeats. */
	bool lacks_events;     /* Members before version 0.3 keep no events. */
	/* The member is older than version 0.2, so it keeps no record of heartbeats. raftctl has already told the user so. */
	bool lacks_beats;
	uint64_t events_asked_us;
	uint64_t last_event_number;
};

struct watch_show {
	bool json;
	bool counts_beats; /* With --count, a pipe or a file gets a line of text for each heartbeat. */
	bool cursor_in_beat_line;
	const struct ctl_links *links;
};

struct watch {
	struct ctl *ctl;
	struct ctl_links links;
	struct watched members[RAFT_MEMBERS_MAX];
	bool history_shown;
	uint64_t heartbeat_us;
	uint64_t last_beat_us;
	bool silence_reported;
	uint64_t n_beats_shown;
	struct watch_show show;
	struct kv_story story;
};

#define TEXT_SIZE 512u
#define WARNING 4u /* Events at this syslog level or a more severe level may need an operator. */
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
static void clear_line(struct watch_show *show)
{
	if (show->cursor_in_beat_line)
		(void)fputs("\r\033[K", stdout);
	show->cursor_in_beat_line = false;
}

static void begin_json(struct json *json, const char *event, uint64_t ms)
{
	json_begin_object(json, NULL);
	json_string(json, "event", event);
	json_milli(json, "time", ms);
}

static void end_json(struct json *json)
{
	json_end_object(json);
	(void)putchar('\n');
	(void)fflush(stdout);
}

static void __attribute__((format(printf, 2, 3))) show_line(struct watch_show *show, const char *format, ...)
{
	char time[32], text[TEXT_SIZE];
	va_list args;
	format_time(time, clock_ms(CLOCK_REALTIME), true);
	va_start(args, format);
	(void)vsnprintf(text, sizeof text, format, args); /* A longer text is truncated. */
	va_end(args);
	clear_line(show);
	printf("%s  %s\n", time, text);
	(void)fflush(stdout);
}

/* Printing heartbeats --------------------------------------------------------------------------------- */

static void show_beat_json(const struct kv_beats *beats, const struct kv_beat *beat)
{
	struct json json = {.file = stdout};
	begin_json(&json, "beat", clock_ms(CLOCK_REALTIME));
	json_u64(&json, "leader", beats->id);
	json_u64(&json, "term", beat->term);
	json_u64(&json, "number", beat->number);
	if (beat->quorum != 0)
		json_u64(&json, "quorum_us", beat->quorum_us);
	else
		json_null(&json, "quorum_us");
	json_begin_array(&json, "answers");
	for (uint64_t k = 0; k < beat->n_answers; k++) {
		json_begin_object(&json, NULL);
		json_u64(&json, "member", beat->answers[k].id);
		json_u64(&json, "after_us", beat->answers[k].after_us);
		json_end_object(&json);
	}
	json_end_array(&json);
	end_json(&json);
}

static bool has_answered(const struct kv_beat *beat, uint64_t id)
{
	for (uint64_t k = 0; k < beat->n_answers; k++)
		if (beat->answers[k].id == id)
			return true;
	return false;
}

struct line {
	char text[TEXT_SIZE];
	size_t len;
};

static void __attribute__((format(printf, 2, 3))) add(struct line *line, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	int n = vsnprintf(line->text + line->len, sizeof line->text - line->len, format, args);
	va_end(args);
	raft_assert(n >= 0);
	line->len = line->len + (size_t)n < sizeof line->text ? line->len + (size_t)n : sizeof line->text - 1;
}

static void add_answers(const struct watch_show *show, struct line *line, const struct kv_beats *beats,
			const struct kv_beat *beat)
{
	for (uint64_t k = 0; k < beat->n_answers; k++)
		add(line, "  %" PRIu64 " %.2f ms", beat->answers[k].id, (double)beat->answers[k].after_us / 1000.0);
	for (unsigned k = 0; k < show->links->n; k++) {
		uint64_t id = show->links->links[k].member->id;
		if (id != beats->id && !has_answered(beat, id))
			add(line, "  %" PRIu64 " -", id);
	}
}

/* Rewrites the heartbeat line on the terminal. The most important fields come first, because a narrow terminal cuts off the end. */
static void show_beat_in_place(struct watch_show *show, const struct kv_beats *beats, const struct kv_beat *beat,
			       unsigned columns)
{
	struct line line = {.len = 0};
	add(&line, "%sleader %" PRIu64 "  term %" PRIu64 " ", beat->quorum == 0 ? "NO MAJORITY  " : "", beats->id,
	    beat->term);
	add_answers(show, &line, beats, beat);
	add(&line, "  beat %" PRIu64, beat->number);
	terminal_cut(line.text, columns - 1); /* Some terminals start a new line when the last column is written. */
	clear_line(show);
	(void)fputs(line.text, stdout);
	(void)fflush(stdout);
	show->cursor_in_beat_line = true;
}

static void watch_show_beat(struct watch_show *show, const struct kv_beats *beats, const struct kv_beat *beat)
{
	struct line line = {.len = 0};
	unsigned columns = show->json ? 0 : terminal_columns();
	if (show->json) {
		show_beat_json(beats, beat);
		return;
	}
	if (columns != 0) {
		show_beat_in_place(show, beats, beat, columns);
		return;
	}
	if (!show->counts_beats)
		return;
	add_answers(show, &line, beats, beat);
	show_line(show, "beat %-6" PRIu64 " leader %" PRIu64 "  term %" PRIu64 " %s%s", beat->number, beats->id,
		  beat->term, line.text, beat->quorum == 0 ? "   NO MAJORITY" : "");
}

/* Printing roles and events --------------------------------------------------------------------------- */

static void watch_show_role(struct watch_show *show, uint64_t id, const char *role, uint64_t term)
{
	struct json json = {.file = stdout};
	if (show->json) {
		begin_json(&json, "role", clock_ms(CLOCK_REALTIME));
		json_u64(&json, "member", id);
		json_string(&json, "role", role);
		json_u64(&json, "term", term);
		end_json(&json);
	} else if (term != 0 && terminal_columns() != 0) {
		/* A role change is not printed on a terminal, because the events and the heartbeat line already show the roles there. */
		return;
	} else if (term != 0) {
		show_line(show, "member %" PRIu64 ": %s in term %" PRIu64, id, role, term);
	} else {
		show_line(show, "member %" PRIu64 ": %s", id, role);
	}
}

static void watch_show_silence(struct watch_show *show)
{
	struct json json = {.file = stdout};
	if (show->json) {
		begin_json(&json, "stopped", clock_ms(CLOCK_REALTIME));
		end_json(&json);
	} else if (terminal_columns() != 0) {
		show_line(show, "NO HEARTBEATS: no leader answers");
	} else {
		show_line(show, "NO HEARTBEATS: no leader with a majority answers");
	}
}

static void show_event_json(const struct kv_story_event *event, const struct catalogue_entry *entry, uint64_t at_ms)
{
	struct json json = {.file = stdout};
	begin_json(&json, "happened", at_ms);
	json_string(&json, "name", event->name);
	json_u64(&json, "level", event->level);
	if (event->member != 0)
		json_u64(&json, "member", event->member);
	else
		json_null(&json, "member");
	json_string(&json, "title", entry->title);
	json_string(&json, "text", event->text);
	json_string(&json, "advice", entry->advice);
	end_json(&json);
}

/* Returns true if the event's journal text should be printed as well as its title. That is the case for warnings, and for titles that
 * contain no member id. */
static bool wants_text(const struct kv_story_event *event, const struct catalogue_entry *entry)
{
	return event->text[0] != '\0' && (event->level <= WARNING || strpbrk(entry->title, "0123456789") == NULL);
}

/* Prints an event wrapped to the terminal. If `explain` is set, a warning is followed by its meaning and by advice. */
static void show_event_fitted(const struct kv_story_event *event, const struct catalogue_entry *entry, const char *time,
			      bool explain)
{
	char title[sizeof entry->title + 34];
	unsigned columns = terminal_columns();
	(void)snprintf(title, sizeof title, "%s  %s", time, entry->title);
	terminal_wrap(stdout, title, 0, columns);
	if (wants_text(event, entry))
		terminal_wrap(stdout, event->text, INDENT, columns);
	if (event->level <= WARNING && explain)
		terminal_wrap(stdout, entry->advice, INDENT, columns);
}

static void show_event(const struct watch_show *show, const struct kv_story_event *event, uint64_t at_ms, bool explain)
{
	struct catalogue_entry entry;
	char time[32];
	bool fitted = !show->json && terminal_columns() != 0;
	catalogue_explain(event, &entry);
	format_time(time, at_ms, !fitted);
	if (show->json)
		show_event_json(event, &entry, at_ms);
	else if (fitted)
		show_event_fitted(event, &entry, time, explain);
	else if (wants_text(event, &entry))
		printf("%s  %s: %s\n", time, entry.title, event->text);
	else
		printf("%s  %s\n", time, entry.title);
}

static void watch_show_story(struct watch_show *show, struct kv_story *story, uint64_t now_ms)
{
	uint64_t time_ms = clock_ms(CLOCK_REALTIME);
	for (uint32_t k = 0; k < story->count; k++) {
		struct kv_story_event *event = &story->events[k];
		bool explained = false;
		if (event->told)
			continue;
		for (uint32_t j = 0; j < story->count; j++)
			explained |= story->events[j].told && strcmp(story->events[j].name, event->name) == 0;
		clear_line(show);
		show_event(show, event, time_ms - (now_ms - event->at_ms), !explained);
		event->told = true;
	}
	(void)fflush(stdout);
}

static void watch_show_end(struct watch_show *show)
{
	if (show->cursor_in_beat_line)
		(void)putchar('\n');
	show->cursor_in_beat_line = false;
}

/* Following the members ------------------------------------------------------------------------------- */

static bool is_done(const struct watch *watch)
{
	return watch->ctl->options.count != 0 && watch->n_beats_shown >= watch->ctl->options.count;
}

/* Prints the new heartbeats. The newest heartbeat is held back for one interval, because answers to it may still arrive. */
static void show_beats(struct watch *watch, struct watched *member, const struct kv_beats *beats)
{
	if (beats->newest < member->last_beat_number)
		member->last_beat_number = 0; /* The member was restarted. */
	if (beats->voters <= 1)
		/* A single voter needs no heartbeats, so their absence is not reported. */
		watch->last_beat_us = clock_us(CLOCK_MONOTONIC);
	for (uint64_t k = 0; k < beats->count && !is_done(watch); k++) {
		const struct kv_beat *beat = &beats->beats[k];
		if (beat->number <= member->last_beat_number ||
		    (beat->age_us < beats->heartbeat_us && beat->number == beats->newest))
			continue;
		/* Skips heartbeats that are old or belong to an earlier term. */
		bool news = beat->age_us < SILENT_US_MIN && beat->term == beats->term;
		member->last_beat_number = beat->number;
		if (!news)
			continue;
		watch->silence_reported = false;
		watch->last_beat_us = clock_us(CLOCK_MONOTONIC);
		watch->n_beats_shown++;
		watch_show_beat(&watch->show, beats, beat);
	}
}

static bool any_member_answered(const struct watch *watch)
{
	for (unsigned k = 0; k < watch->links.n; k++)
		if (watch->members[k].has_answered)
			return true;
	return false;
}

static unsigned count_too_old(const struct watch *watch)
{
	unsigned n = 0;
	for (unsigned k = 0; k < watch->links.n; k++)
		n += watch->members[k].lacks_beats ? 1 : 0;
	return n;
}

/* Asking the members ---------------------------------------------------------------------------------- */

static void take_story(struct watch *watch, const struct ctl_event *event)
{
	struct watched *member = &watch->members[event->link];
	uint64_t id = watch->links.links[event->link].member->id;
	member->asked_for_events = false;
	member->sent_history = true;
	member->lacks_events = event->answer.answer == KV_ANSWER_BAD_REQUEST;
	if (event->answer.answer == KV_ANSWER_OK)
		/* A malformed answer adds no events. */
		(void)kv_story_merge(&watch->story, id, event->answer.data, event->answer.size,
				     clock_ms(CLOCK_MONOTONIC), &member->last_event_number);
}

/* Returns true when all members have sent their past events, or the wait for them is over. */
static bool has_history(const struct watch *watch, uint64_t started_us)
{
	unsigned n = 0;
	for (unsigned k = 0; k < watch->links.n; k++)
		n += watch->members[k].sent_history ? 1 : 0;
	return n == watch->links.n || clock_us(CLOCK_MONOTONIC) >= started_us + HISTORY_US;
}

/* Prints the new events once no request for events is in flight, so that the events of all members appear in order. */
static void show_story(struct watch *watch)
{
	for (unsigned k = 0; k < watch->links.n; k++)
		if (watch->members[k].asked_for_events)
			return;
	watch_show_story(&watch->show, &watch->story, clock_ms(CLOCK_MONOTONIC));
}

static void take_answer(struct watch *watch, const struct ctl_event *event)
{
	static struct kv_beats beats; /* The struct is too large for the stack. */
	struct watched *member = &watch->members[event->link];
	if (member->asked_for_events) {
		take_story(watch, event);
		return;
	}
	if (event->answer.answer == KV_ANSWER_BAD_REQUEST && !member->lacks_beats) {
		member->lacks_beats = true;
		ctl_note("member %llu is too old to be watched: it runs version 0.1, and 0.2 is needed",
			 (unsigned long long)watch->links.links[event->link].member->id);
	}
	if (event->answer.answer != KV_ANSWER_OK || !kv_beats_decode(event->answer.data, event->answer.size, &beats))
		return;
	if (watch->n_beats_shown == 0 && !member->has_answered)
		member->last_beat_number =
			beats.newest; /* skips the heartbeats that were sent before raftctl started */
	if (!member->has_answered || member->role != beats.role || member->term != beats.term) {
		watch_show_role(&watch->show, beats.id, raft_role_name(beats.role), beats.term);
		member->events_asked_us = 0; /* The member's events are fetched at once, because they explain why its role has changed. */
	}
	member->has_answered = true;
	member->role = beats.role;
	member->term = beats.term;
	watch->heartbeat_us = beats.heartbeat_us;
	if (beats.role == RAFT_LEADER)
		show_beats(watch, member, &beats);
}

static void take_event(struct watch *watch, const struct ctl_event *event)
{
	struct watched *member = &watch->members[event->link];
	switch (event->news) {
	case CTL_NEWS_ANSWER:
		take_answer(watch, event);
		break;
	case CTL_NEWS_DOWN:
		if (member->has_answered)
			watch_show_role(&watch->show, watch->links.links[event->link].member->id, "unreachable", 0);
		*member = (struct watched){.last_beat_number = member->last_beat_number,
					   .last_event_number = member->last_event_number};
		break;
	case CTL_NEWS_LEADER:
	case CTL_NEWS_UP:
	case CTL_NEWS_REFUSED:
	case CTL_NEWS_NONE:
		break;
	}
}

/* Sends each connected member its next question. A late answer to the previous question is dropped, and its content is requested again. */
static void ask_all(struct watch *watch)
{
	_Static_assert(KV_BEATS_BODY_SIZE == KV_STORY_BODY_SIZE, "one buffer for both");
	uint8_t body[KV_BEATS_BODY_SIZE];
	uint64_t now_us = clock_us(CLOCK_MONOTONIC);
	for (unsigned k = 0; k < watch->links.n; k++) {
		struct watched *member = &watch->members[k];
		if (!watch->links.links[k].up)
			continue;
		if (!watch->history_shown && (member->sent_history || member->asked_for_events))
			continue;
		member->asked_for_events = !watch->history_shown || (member->has_answered && !member->lacks_events &&
								     now_us >= member->events_asked_us + STORY_US);
		if (member->asked_for_events) {
			member->events_asked_us = now_us;
			kv_story_request_encode(body, member->last_event_number);
			(void)ctl_links_ask(&watch->links, k, KV_REQUEST_STORY, body, sizeof body);
		} else {
			kv_beats_request_encode(body, member->last_beat_number);
			(void)ctl_links_ask(&watch->links, k, KV_REQUEST_BEATS, body, sizeof body);
		}
	}
}

static uint64_t poll_us(const struct watch *watch)
{
	uint64_t us = watch->heartbeat_us;
	return us < POLL_US_MIN ? POLL_US_MIN : us > POLL_US_MAX ? POLL_US_MAX : us;
}

static void tell_silence(struct watch *watch)
{
	uint64_t limit_us = watch->heartbeat_us * SILENT_BEATS;
	uint64_t now_us = clock_us(CLOCK_MONOTONIC);
	if (watch->silence_reported || now_us - watch->last_beat_us < max_u64(limit_us, SILENT_US_MIN))
		return;
	watch->silence_reported = true;
	watch_show_silence(&watch->show);
}

/* Runs until --count heartbeats were shown, or forever without --count. Returns an exit status. */
static int run(struct watch *watch)
{
	uint64_t give_up_us = ctl_deadline_us(watch->ctl);
	uint64_t next_us = 0, started_us = clock_us(CLOCK_MONOTONIC);
	while (!is_done(watch)) {
		struct ctl_event event;
		if (!watch->history_shown && has_history(watch, started_us)) {
			watch->history_shown = true;
			watch->last_beat_us = clock_us(CLOCK_MONOTONIC);
			watch_show_story(&watch->show, &watch->story, clock_ms(CLOCK_MONOTONIC));
			next_us = 0;
		}
		if (clock_us(CLOCK_MONOTONIC) >= next_us) {
			ask_all(watch);
			next_us = clock_us(CLOCK_MONOTONIC) + poll_us(watch);
		}
		int r = ctl_links_wait(&watch->links, next_us, &event);
		if (r < 0)
			return ctl_sockets_failed(r);
		take_event(watch, &event);
		if (!watch->history_shown)
			continue;
		show_story(watch);
		unsigned too_old = count_too_old(watch);
		bool gives_up = !any_member_answered(watch) &&
				(clock_us(CLOCK_MONOTONIC) >= give_up_us || too_old == watch->links.n);
		if (gives_up && too_old > 0)
			return CTL_FAILED; /* take_answer has printed the error. */
		if (gives_up)
			return ctl_fail(CTL_UNREACHABLE, "cannot connect to any member. " CTL_ARE_THEY_RUNNING);
		/* Silence is not reported if a member is too old to show its heartbeats, because that member may be the leader. */
		if (any_member_answered(watch) && too_old == 0)
			tell_silence(watch);
		if (ferror(stdout) != 0)
			return CTL_FAILED; /* The program that reads stdout has exited. */
	}
	return CTL_OK;
}

int ctl_watch_cluster(struct ctl *ctl)
{
	static struct watch watch;
	watch = (struct watch){.ctl = ctl, .heartbeat_us = (uint64_t)ctl->config.heartbeat_ms * 1000u};
	int r = ctl_open(ctl, ctl->options.id, &watch.links);
	watch.show = (struct watch_show){
		.json = ctl->options.json, .counts_beats = ctl->options.count != 0, .links = &watch.links};
	int code = r < 0 ? CTL_FAILED : run(&watch);
	watch_show_end(&watch.show);
	ctl_links_close(&watch.links);
	return code;
}
