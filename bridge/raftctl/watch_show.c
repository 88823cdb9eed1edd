/* See watch_show.h. */
#include "bridge/raftctl/watch_show.h"
#include "bridge/raftctl/terminal.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/metrics/json.h"
#include "daemon/page/catalogue.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define LINE_MAX 512u
#define WARNING 4u /* syslog number: from here on something may have to be done */
#define INDENT 10u /* of what stands below a title: the width of the time */

/* Lines ----------------------------------------------------------------------------------------------- */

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

/* The line of the heartbeat makes room. */
static void clear_line(struct watch_show *show)
{
	if (show->unfinished)
		(void)fputs("\r\033[K", stdout);
	show->unfinished = false;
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
	(void)fflush(stdout); /* an error shows at the end */
}

static void __attribute__((format(printf, 2, 3))) show_line(struct watch_show *show, const char *format, ...)
{
	char time[32], text[LINE_MAX];
	va_list args;
	format_time(time, clock_ms(CLOCK_REALTIME), true);
	va_start(args, format);
	(void)vsnprintf(text, sizeof text, format, args); /* cut when too long */
	va_end(args);
	clear_line(show);
	printf("%s  %s\n", time, text);
	(void)fflush(stdout); /* an error shows at the end */
}

/* Heartbeats ------------------------------------------------------------------------------------------- */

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
	char text[LINE_MAX];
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

/* What matters most comes first: a narrow terminal cuts the rest. */
static void show_beat_in_place(struct watch_show *show, const struct kv_beats *beats, const struct kv_beat *beat,
			       unsigned columns)
{
	struct line line = {.len = 0};
	add(&line, "%sleader %" PRIu64 "  term %" PRIu64 " ", beat->quorum == 0 ? "NO MAJORITY  " : "", beats->id,
	    beat->term);
	add_answers(show, &line, beats, beat);
	add(&line, "  beat %" PRIu64, beat->number);
	terminal_cut(line.text, columns - 1); /* some terminals begin a new line after the last column */
	clear_line(show);
	(void)fputs(line.text, stdout);
	(void)fflush(stdout); /* an error shows at the end */
	show->unfinished = true;
}

void watch_show_beat(struct watch_show *show, const struct kv_beats *beats, const struct kv_beat *beat)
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

/* Changes ---------------------------------------------------------------------------------------------- */

void watch_show_role(struct watch_show *show, uint64_t id, const char *role, uint64_t term)
{
	struct json json = {.file = stdout};
	if (show->json) {
		begin_json(&json, "role", clock_ms(CLOCK_REALTIME));
		json_u64(&json, "member", id);
		json_string(&json, "role", role);
		json_u64(&json, "term", term);
		end_json(&json);
	} else if (term != 0 && terminal_columns() != 0) {
		return; /* the events and the line of the heartbeat say it */
	} else if (term != 0) {
		show_line(show, "member %" PRIu64 ": %s in term %" PRIu64, id, role, term);
	} else {
		show_line(show, "member %" PRIu64 ": %s", id, role);
	}
}

void watch_show_silence(struct watch_show *show)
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

/* The journal's line says more than the title: what is wrong, or which member the event is about. */
static bool wants_text(const struct kv_story_event *event, const struct catalogue_entry *entry)
{
	return event->text[0] != '\0' && (event->level <= WARNING || strpbrk(entry->title, "0123456789") == NULL);
}

/* A warning stands with what it means and what to do, the first time. */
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

void watch_show_story(struct watch_show *show, struct kv_story *story, uint64_t now_ms)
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
	(void)fflush(stdout); /* an error shows at the end */
}

void watch_show_end(struct watch_show *show)
{
	if (show->unfinished)
		(void)putchar('\n');
	show->unfinished = false;
}
