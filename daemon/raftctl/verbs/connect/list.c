/* Shows the roster as text, as JSON, or as a file of metrics. */
#include "daemon/raftctl/verbs/connect/list.h"

#include "bridge/sync/host/turn_key.h"
#include "bridge/sync/identity.h"
#include "bridge/sync/layout.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/files/atomic_file.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/base/options.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/verbs/connect/roster.h"

#include <inttypes.h>
#include <search.h>
#include <stdlib.h>

static struct fixed_string key_of(const struct sync_row *row)
{
	return string_format(SYNC_RECORD_FOLDER "%s", row->name);
}

static void print_table(const struct sync_roster *roster)
{
	size_t prefix_width = strlen("PREFIX"), host_width = strlen("HOST"), unit_width = strlen("UNIT");
	for (size_t k = 0; k < roster->n_rows; k++) {
		const struct sync_identity identity = sync_identity_parse(roster->rows[k].name);
		prefix_width = max_u64(prefix_width, strlen(sync_word(roster->rows[k].record.prefix).text));
		host_width = max_u64(host_width, strlen(identity.host));
		unit_width = max_u64(unit_width, strlen(identity.unit));
	}
	printf("%-*s  %-*s  %-*s  STATUS\n", (int)prefix_width, "PREFIX", (int)host_width, "HOST", (int)unit_width, "UNIT");
	for (size_t k = 0; k < roster->n_rows; k++) {
		const struct sync_record *record = &roster->rows[k].record;
		const struct sync_identity identity = sync_identity_parse(roster->rows[k].name);
		printf("%-*s  %-*s  %-*s  %s%s\n", (int)prefix_width, sync_word(record->prefix).text, (int)host_width, identity.host,
		       (int)unit_width, identity.unit, record->is_up_to_date ? "" : "BEHIND: ", record->status.text);
	}
}

static void print_text(const struct sync_roster *roster)
{
	if (roster->n_rows > 0)
		print_table(roster);
	for (size_t k = 0; k < roster->n_rows; k++)
		if (roster->rows[k].is_silent)
			printf("If %s is gone for good, run: %s\n", sync_identity_describe(roster->rows[k].name).text,
			       sync_delete_command(key_of(&roster->rows[k]).text).text);
	for (size_t k = 0; k < roster->n_turns; k++)
		printf("%s has the turn for %s. If it is gone or no longer uses --rolling, correct the keys, and run: %s\n",
		       sync_identity_describe(roster->turns[k].holder).text, sync_word(roster->turns[k].prefix).text,
		       sync_turn_free_command(roster->turns[k].prefix).text);
	if (roster->n_rows == 0)
		puts("OK no host has reported a connection");
	else if (roster->n_behind == 0)
		puts("OK all connections are up to date");
	else
		printf("%zu of %zu connections are behind\n", roster->n_behind, roster->n_rows);
}

static void write_identity(struct json *json, const char *prefix, const char *name)
{
	const struct sync_identity identity = sync_identity_parse(name);
	json_bytes(json, "prefix", (const uint8_t *)prefix, strlen(prefix));
	json_string(json, "host", identity.host);
	json_string(json, "machine_id", identity.machine_id);
	json_string(json, "unit", identity.unit);
}

static void print_json(const struct sync_roster *roster)
{
	struct json json = ctl_json_begin();
	json_u64(&json, "behind", roster->n_behind);
	json_begin_array(&json, "connections");
	for (size_t k = 0; k < roster->n_rows; k++) {
		const struct sync_row *row = &roster->rows[k];
		json_begin_object(&json, NULL);
		write_identity(&json, row->record.prefix, row->name);
		json_bool(&json, "up_to_date", row->record.is_up_to_date);
		json_string(&json, "status", row->record.status.text);
		json_string(&json, "key", key_of(row).text);
		json_end_object(&json);
	}
	json_end_array(&json);
	json_begin_array(&json, "turns");
	for (size_t k = 0; k < roster->n_turns; k++) {
		json_begin_object(&json, NULL);
		write_identity(&json, roster->turns[k].prefix, roster->turns[k].holder);
		json_end_object(&json);
	}
	json_end_array(&json);
	ctl_json_end(&json);
}

static int compare_texts(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* These sets of strings are tsearch(3) trees. An empty set is NULL, and tdestroy(set, free) frees one. */
static bool set_has(void *set, const char *text)
{
	return tfind(text, &set, compare_texts) != NULL;
}

/* Returns false if the set has the text already. */
static bool set_add(void **set, const char *text)
{
	if (set_has(*set, text))
		return false;
	char *copy = strdup(text);
	if (copy == NULL || tsearch(copy, set, compare_texts) == NULL)
		exit(ctl_out_of_memory());
	return true;
}

/* The metrics name no prefix, because no metric exposes keys. The parts of an identity need no escapes. */
static int write_metrics(const struct sync_roster *roster, const char *path)
{
	struct file_text text;
	FILE *file = file_text_open(&text);
	(void)fputs("# HELP raftkv_sync_behind 1 while a connected service lacks the present configuration, or has failed.\n"
		    "# TYPE raftkv_sync_behind gauge\n",
		    file);
	/* A service has several rows if it still has the turn of a former prefix. Prometheus would reject two series with the same labels.
	 */
	void *behind = NULL, *shown = NULL;
	for (const struct sync_row *row = roster->rows; row < roster->rows + roster->n_rows; row++)
		if (!row->record.is_up_to_date)
			set_add(&behind, row->name);
	for (const struct sync_row *row = roster->rows; row < roster->rows + roster->n_rows; row++) {
		const struct sync_identity identity = sync_identity_parse(row->name);
		if (set_add(&shown, row->name))
			(void)fprintf(file, "raftkv_sync_behind{host=\"%s\",machine_id=\"%s\",unit=\"%s\"} %d\n", identity.host,
				      identity.machine_id, identity.unit, set_has(behind, row->name));
	}
	tdestroy(behind, free);
	tdestroy(shown, free);
	(void)fprintf(file,
		      "# HELP raftkv_sync_listed_timestamp_seconds The time at which this file was written.\n"
		      "# TYPE raftkv_sync_listed_timestamp_seconds gauge\n"
		      "raftkv_sync_listed_timestamp_seconds %" PRIu64 "\n",
		      clock_ms(CLOCK_REALTIME) / 1000U);
	file_text_close(file);
	/* Unlike file_write, this follows no link that the exporter's user has put into its folder. */
	int r = atomic_file_replace(path, &(struct atomic_file){.bytes = text.bytes, .size = text.len, .mode = 0644, .durable = true});
	free(text.bytes);
	return r == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot write %s: %s", path, strerror(-r));
}

static int check_options(const struct ctl_options *options, const char *prefix)
{
	bool has_settings = options->restart;
	for (const enum option_id *id = sync_option_ids; *id != OPTION_NONE; id++)
		has_settings |= option_flag(options, *id) || option_text(options, *id) != NULL;
	if (has_settings || (options->json && options->metrics_path != NULL))
		return ctl_fail(CTL_USAGE, "--list can be used only with either --json or --metrics");
	if (!sync_has_main_socket(options_for_bridge(options)))
		return ctl_fail(CTL_USAGE, "--list needs the main socket of this host. Leave out --socket");
	if (prefix != NULL && options->metrics_path != NULL)
		return ctl_fail(CTL_USAGE, "--metrics covers all connections. Leave out the prefix");
	return prefix != NULL ? ctl_check_prefix(prefix) : CTL_OK;
}

/* These name the rows of a prefix, and those among them that are on one host or have one unit. No identity has a line feed. */
struct row_groups {
	struct fixed_string prefix, host, unit;
};

static struct row_groups groups_of(const struct sync_row *row)
{
	const struct sync_identity identity = sync_identity_parse(row->name);
	return (struct row_groups){string_format("prefix\n%s", row->record.prefix),
				   string_format("host %s/%s\n%s", identity.host, identity.machine_id, row->record.prefix),
				   string_format("unit %s\n%s", identity.unit, row->record.prefix)};
}

/* A host may have one service with --rolling and another one without it. That is no mistake unless other hosts differ. */
static bool lacks_rolling(void *rolling, const struct sync_row *row)
{
	const struct row_groups groups = groups_of(row);
	return set_has(rolling, groups.unit.text) || (set_has(rolling, groups.prefix.text) && !set_has(rolling, groups.host.text));
}

static void warn_of_missing_rolling(const struct sync_roster *roster)
{
	void *rolling = NULL;
	for (const struct sync_row *row = roster->rows; row < roster->rows + roster->n_rows; row++) {
		if (row->record.rolling != SYNC_ROLLING_YES)
			continue;
		const struct row_groups groups = groups_of(row);
		set_add(&rolling, groups.prefix.text);
		set_add(&rolling, groups.host.text);
		set_add(&rolling, groups.unit.text);
	}
	for (const struct sync_row *row = roster->rows; row < roster->rows + roster->n_rows; row++)
		if (row->record.rolling == SYNC_ROLLING_NO && lacks_rolling(rolling, row))
			ctl_note("warning: %s gets each change of %s at once, unlike other hosts. Repeat its 'raftctl connect' with "
				 "--rolling",
				 sync_identity_describe(row->name).text, sync_word(row->record.prefix).text);
	tdestroy(rolling, free);
}

void sync_warn_of_peers(const struct sync_settings *settings)
{
	struct sync_roster roster;
	if (sync_roster_read_peers(settings, &roster) == CTL_OK)
		warn_of_missing_rolling(&roster);
	sync_roster_free(&roster);
}

static int show(const struct ctl_options *options, const struct sync_roster *roster)
{
	if (options->metrics_path != NULL)
		return write_metrics(roster, options->metrics_path);
	if (options->json)
		print_json(roster);
	else
		print_text(roster);
	(void)fflush(stdout); /* The warnings follow the list also in a pipe. raftctl checks stdout before it exits. */
	warn_of_missing_rolling(roster);
	return roster->n_behind == 0 ? CTL_OK : CTL_NEGATIVE;
}

int sync_list_connections(const struct ctl_options *options, const char *prefix)
{
	CLEANUP(sync_roster_free) struct sync_roster roster = {0};
	CTL_TRY(check_options(options, prefix));
	CTL_TRY(sync_roster_read(options_for_bridge(options), prefix, &roster));
	if (prefix != NULL && roster.n_rows == 0)
		return ctl_fail(CTL_NEGATIVE, "no host has reported a connection with exactly the prefix %s. See 'raftctl connect --list'",
				sync_word(prefix).text);
	return show(options, &roster);
}
