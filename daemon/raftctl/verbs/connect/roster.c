/* Builds the table of connections from the records and turns in the store. */
#include "daemon/raftctl/verbs/connect/roster.h"

#include "bridge/sync/identity.h"
#include "bridge/sync/layout.h"
#include "bridge/sync/prefix_watch.h"
#include "kv/format/http_layout.h"

#include <errno.h>
#include <stdlib.h>

/* The array doubles whenever its length reaches a power of two. */
static void *grow(void *array, size_t n, size_t size)
{
	if ((n & (n - 1)) != 0)
		return array;
	void *larger = reallocarray(array, n == 0 ? 1 : 2 * n, size);
	if (larger == NULL)
		exit(ctl_out_of_memory());
	return larger;
}

static void copy_word(char to[KV_KEY_SIZE_MAX + 1], struct bytes word, size_t n_skipped)
{
	(void)snprintf(to, KV_KEY_SIZE_MAX + 1, "%.*s", (int)(word.size - n_skipped), (const char *)word.data + n_skipped);
}

static void add_row(struct sync_roster *roster, struct bytes key, struct bytes value, uint64_t revision)
{
	roster->rows = grow(roster->rows, roster->n_rows, sizeof *roster->rows);
	struct sync_row *row = &roster->rows[roster->n_rows];
	*row = (struct sync_row){.revision = revision};
	copy_word(row->name, key, strlen(SYNC_RECORD_FOLDER));
	row->is_valid = sync_record_decode(value, &row->record);
	roster->n_rows++;
}

static void add_turn(struct sync_roster *roster, struct bytes key, struct bytes value)
{
	roster->turns = grow(roster->turns, roster->n_turns, sizeof *roster->turns);
	struct sync_held_turn *turn = &roster->turns[roster->n_turns++];
	copy_word(turn->prefix, key, strlen(SYNC_TURN_FOLDER));
	copy_word(turn->holder, value, 0);
}

static int read_folder(struct bridge_settings bridge, struct sync_roster *roster)
{
	CLEANUP(connection_close) struct bridge_connection connection = {.fd = -1};
	const struct line_request scan = LINE_REQUEST("scan", bytes_of(KV_HTTP_SYNC_FOLDER));
	if (!connection_open(&connection, bridge))
		return ctl_fail(CTL_UNREACHABLE, "%s", connection.error_text);
	connection_limit(&connection, bridge.timeout_ms);
	(void)connection_send(&connection, scan.command, KV_HTTP_SYNC_FOLDER, NULL); /* A failure shows at the next read. */
	const struct reply_line *line;
	while ((line = connection_read_listing(&connection, scan)) != NULL && line->kind == REPLY_KEY) {
		if (line->value.data == NULL)
			return ctl_unreadable_answer();
		if (bytes_begin_with(line->key, bytes_of(SYNC_RECORD_FOLDER)))
			add_row(roster, line->key, line->value, line->revision);
		if (bytes_begin_with(line->key, bytes_of(SYNC_TURN_FOLDER)))
			add_turn(roster, line->key, line->value);
	}
	if (line == NULL)
		return ctl_fail(connection.last_errno == EAGAIN ? CTL_TIMEOUT : CTL_UNREACHABLE, "%s", connection.error_text);
	if (line->kind == REPLY_ERROR)
		return ctl_fail(connection_is_temporary_error(line) ? CTL_TIMEOUT : CTL_FAILED, "cannot read the records: %s",
				connection.last_line);
	return line->kind == REPLY_OK ? CTL_OK : ctl_unreadable_answer();
}

static int by_prefix_and_name(const void *first, const void *second)
{
	const struct sync_row *a = first, *b = second;
	int order = strcmp(a->record.prefix, b->record.prefix);
	return order != 0 ? order : strcmp(a->name, b->name);
}

static void mark_silent(struct sync_row *row, const char *reason)
{
	row->is_silent = true;
	row->record.is_up_to_date = false;
	(void)sync_fail(&row->record.status, CTL_NEGATIVE, "%s", reason);
}

/* `too_large` is set instead of the watch's keys if the prefix exceeds a limit. */
static void judge(struct sync_row *row, const struct prefix_watch *watch, const struct sync_problem *too_large)
{
	if (too_large != NULL) {
		row->record.is_up_to_date = false;
		row->record.status = *too_large;
	} else if (sync_key_is_restored(row->revision, watch->revision)) {
		mark_silent(row, "its sync has not reported since the cluster was restored or recovered");
	} else if (row->record.hash != watch->keys.hash) {
		mark_silent(row, "its sync has not reported on this change: it is stopped, cut off, or still checking");
	}
}

/* Judges the valid rows that have the prefix of the row *at, and moves *at past them. */
static int judge_prefix(struct bridge_settings bridge, struct sync_roster *roster, size_t *at)
{
	struct prefix_watch watch = {.bridge = bridge, .prefix = roster->rows[*at].record.prefix, .connection = {.fd = -1}};
	struct sync_problem problem;
	int code = prefix_watch_await(&watch, bridge.timeout_ms, &problem);
	for (; *at < roster->n_rows && strcmp(roster->rows[*at].record.prefix, watch.prefix) == 0; ++*at)
		if (roster->rows[*at].is_valid)
			judge(&roster->rows[*at], &watch, code == CTL_OK ? NULL : &problem);
	prefix_watch_close(&watch);
	return code == CTL_OK || code == CTL_NEGATIVE ? CTL_OK : ctl_fail((enum ctl_exit)code, "%s", problem.text);
}

static void keep_only(struct sync_roster *roster, const char *prefix)
{
	size_t n_rows = 0, n_turns = 0;
	for (size_t k = 0; k < roster->n_rows; k++)
		if (strcmp(roster->rows[k].record.prefix, prefix) == 0)
			roster->rows[n_rows++] = roster->rows[k];
	for (size_t k = 0; k < roster->n_turns; k++)
		if (strcmp(roster->turns[k].prefix, prefix) == 0)
			roster->turns[n_turns++] = roster->turns[k];
	roster->n_rows = n_rows;
	roster->n_turns = n_turns;
}

/* A held turn stalls the next change, even if all records are up to date. */
static void mark_holder(struct sync_roster *roster, const struct sync_held_turn *turn)
{
	for (size_t k = 0; k < roster->n_rows; k++) {
		struct sync_record *record = &roster->rows[k].record;
		if (strcmp(roster->rows[k].name, turn->holder) != 0 || strcmp(record->prefix, turn->prefix) != 0)
			continue;
		if (record->is_up_to_date)
			record->status = (struct sync_problem){"it has the turn, although its sync has last reported no problem"};
		record->is_up_to_date = false;
		return;
	}
	roster->rows = grow(roster->rows, roster->n_rows, sizeof *roster->rows);
	struct sync_row *row = &roster->rows[roster->n_rows++];
	*row = (struct sync_row){.is_valid = true, .record.status = {"it has the turn, but reports no connection with this prefix"}};
	memcpy(row->name, turn->holder, sizeof row->name);
	memcpy(row->record.prefix, turn->prefix, sizeof row->record.prefix);
}

static void sort_rows(struct sync_roster *roster)
{
	if (roster->n_rows > 0)
		qsort(roster->rows, roster->n_rows, sizeof *roster->rows, by_prefix_and_name);
}

/* The prefixes are read after the records, so a host is never shown as up to date with a change that precedes the call. */
int sync_roster_read(struct bridge_settings bridge, const char *prefix, struct sync_roster *ret)
{
	*ret = (struct sync_roster){0};
	int code = read_folder(bridge, ret);
	if (prefix != NULL)
		keep_only(ret, prefix);
	sort_rows(ret);
	for (size_t at = 0; code == CTL_OK && at < ret->n_rows;) {
		if (ret->rows[at].is_valid)
			code = judge_prefix(bridge, ret, &at);
		else
			at++;
	}
	for (size_t k = 0; k < ret->n_rows; k++)
		if (!ret->rows[k].is_valid)
			mark_silent(&ret->rows[k], "its record is malformed");
	for (size_t k = 0; k < ret->n_turns; k++)
		mark_holder(ret, &ret->turns[k]);
	sort_rows(ret);
	for (size_t k = 0; k < ret->n_rows; k++)
		ret->n_behind += !ret->rows[k].record.is_up_to_date;
	return code;
}

int sync_roster_read_peers(const struct sync_settings *settings, struct sync_roster *ret)
{
	struct sync_row own = {.is_valid = true, .record.rolling = settings->is_rolling ? SYNC_ROLLING_YES : SYNC_ROLLING_NO};
	size_t at = 0;
	copy_word(own.name, bytes_of(sync_own_name(settings->unit).text), 0);
	copy_word(own.record.prefix, bytes_of(settings->prefix), 0);
	*ret = (struct sync_roster){0};
	int code = read_folder(settings->bridge, ret);
	while (at < ret->n_rows && strcmp(ret->rows[at].name, own.name) != 0)
		at++;
	if (at == ret->n_rows)
		ret->rows = grow(ret->rows, ret->n_rows++, sizeof *ret->rows);
	ret->rows[at] = own;
	keep_only(ret, settings->prefix);
	return code;
}

void sync_roster_free(struct sync_roster *roster)
{
	free(roster->rows);
	free(roster->turns);
}
