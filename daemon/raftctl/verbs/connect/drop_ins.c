/* Composes, reads and compares the two drop-ins of a connection. */
#include "daemon/raftctl/verbs/connect/drop_ins.h"

#include "bridge/sync/hooks.h"
#include "bridge/sync/layout.h"
#include "common/host/units.h"
#include "install_paths.inc"
#include "kv/client/base/line.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#define HEADING "# 'raftctl connect' wrote this file, and 'raftctl disconnect' deletes it.\n"
#define COMMAND_SETTING "ExecStart="
#define ROLLING_OPTION " --rolling"
#define GROUP_SETTING "SupplementaryGroups="
#define VARIABLES_SETTING "EnvironmentFile="

/* Writing ---------------------------------------------------------------------------------------------- */

/* Quotes a word for ExecStart=, which would expand % and $. */
static void add_word(FILE *file, const char *word)
{
	(void)fputs(" \"", file);
	for (const unsigned char *at = (const unsigned char *)word; *at != '\0'; at++) {
		if (*at == '%' || *at == '$')
			(void)fprintf(file, "%c%c", *at, *at);
		else if (*at == '"' || *at == '\\')
			(void)fprintf(file, "\\%c", *at);
		else if (!isprint(*at))
			(void)fprintf(file, "\\x%02x", *at);
		else
			(void)fputc(*at, file);
	}
	(void)fputc('"', file);
}

static void add_option(FILE *file, const char *option, const char *value)
{
	if (value == NULL)
		return;
	(void)fprintf(file, " --%s", option);
	add_word(file, value);
}

static void add_arguments(FILE *file, const struct ctl_options *options, const struct sync_settings *settings)
{
	if (strcmp(options->config_path, INSTALL_CONFIG_PATH) != 0)
		add_option(file, "config", options->config_path);
	add_option(file, "socket", options->socket_path);
	for (const enum option_id *id = sync_option_ids; *id != OPTION_NONE; id++)
		add_option(file, option_rows[*id].name, option_text(options, *id));
	if (settings->command == NULL)
		add_option(file, settings->restarts ? "restart" : "reload", settings->unit);
	if (options->timeout_given)
		(void)fprintf(file, " --timeout %" PRIu64, options->timeout_ms);
	for (const enum option_id *id = sync_option_ids; *id != OPTION_NONE; id++)
		if (option_flag(options, *id))
			(void)fprintf(file, " --%s", option_rows[*id].name);
	if (settings->prefix[0] == '-')
		(void)fputs(" --", file);
	add_word(file, settings->prefix);
	add_word(file, settings->directory);
	if (settings->command != NULL)
		(void)fputs(" --", file);
	for (char *const *word = settings->command; word != NULL && *word != NULL; word++)
		add_word(file, *word);
}

static int describe_sync_unit(const struct ctl_options *options, const struct sync_settings *settings, struct fixed_string *ret)
{
	struct fixed_string program;
	struct file_text text;
	if (realpath("/proc/self/exe", program.text) == NULL)
		return ctl_fail(CTL_FAILED, "cannot find the path of raftctl: %s", strerror(errno));
	FILE *file = file_text_open(&text);
	(void)fputs(HEADING "[Service]\n" COMMAND_SETTING, file);
	add_word(file, program.text);
	(void)fputs(" sync", file);
	add_arguments(file, options, settings);
	(void)fputc('\n', file);
	file_text_close(file);
	*ret = string_format("%s", text.bytes);
	free(text.bytes);
	return text.len < sizeof ret->text ? CTL_OK : ctl_fail(CTL_USAGE, "the commands are too long. Put them into a script");
}

/* With Requires= instead of Wants=, every restart of the sync unit would restart the service. */
static struct fixed_string describe_service(const struct sync_names *names, const struct sync_settings *settings)
{
	const struct fixed_string files = string_format("%s/" SYNC_CURRENT, names->directory.text);
	const struct fixed_string group = string_format(GROUP_SETTING "%s\n", names->group.text);
	const struct fixed_string variables = string_format(VARIABLES_SETTING "%s/" SYNC_ENV_FILE "\n", files.text);
	return string_format(HEADING "[Unit]\nWants=%s\nAfter=%s\nAssertPathExists=%s\n\n[Service]\n%sEnvironment=" SYNC_VARIABLE "=%s\n%s",
			     names->sync_unit.text, names->sync_unit.text, files.text, settings->permissions.has_owner ? "" : group.text,
			     files.text, settings->format == SYNC_FORMAT_ENV ? variables.text : "");
}

int sync_drop_ins_make(const struct ctl_options *options, const struct sync_names *names, const struct sync_settings *settings,
		       struct sync_drop_ins *ret)
{
	ret->service = describe_service(names, settings);
	return describe_sync_unit(options, settings, &ret->sync_unit);
}

/* Reading ---------------------------------------------------------------------------------------------- */

struct sync_drop_ins sync_drop_ins_read(const struct sync_names *names)
{
	return (struct sync_drop_ins){.sync_unit = units_read_drop_in(names->sync_unit.text, SYNC_DROP_IN),
				      .service = units_read_drop_in(names->service.text, SYNC_DROP_IN)};
}

/* Undoes the doubling of % and $. The other escapes of add_word are those of the line protocol. */
static struct fixed_string unescape(struct bytes word)
{
	struct fixed_string text = {""};
	for (size_t from = 0, to = 0; from < word.size; from++) {
		text.text[to++] = (char)word.data[from];
		from += word.data[from] == '%' || word.data[from] == '$';
	}
	return text;
}

/* Parses the ExecStart= line, which has the form `raftctl sync OPTIONS PREFIX DIRECTORY`. */
bool sync_drop_ins_find_prefix(const struct sync_drop_ins *drop_ins, const struct sync_names *names, struct fixed_string *ret)
{
	struct fixed_string text = drop_ins->sync_unit;
	char *command = strstr(text.text, COMMAND_SETTING);
	if (command == NULL)
		return false;
	const size_t size = strcspn(command, "\n");
	struct bytes previous = {0}, word;
	for (size_t at = 0; line_next_word((uint8_t *)command, size, &at, &word) == LINE_OK && word.data != NULL; previous = word) {
		if (line_word_is(&word, names->directory.text)) {
			*ret = unescape(previous);
			return true;
		}
	}
	return false;
}

/* Returns the word after an option, with its quotes, or "". Only the names of options stand outside quotes. */
static struct fixed_string find_value(const struct sync_drop_ins *drop_ins, const char *name)
{
	const struct fixed_string option = string_format(" --%s \"", name);
	const char *value = NULL;
	bool is_quoted = false;
	for (const char *at = drop_ins->sync_unit.text; *at != '\0'; at++) {
		if (!is_quoted && strncmp(at, option.text, strlen(option.text)) == 0)
			value = at + strlen(option.text) - 1;
		if (*at == '\\' && at[1] != '\0')
			at++;
		else if (*at == '"' && is_quoted && value != NULL)
			return string_format("%.*s", (int)(at + 1 - value), value);
		else if (*at == '"')
			is_quoted = !is_quoted;
	}
	return (struct fixed_string){""};
}

bool sync_drop_ins_have_same_files(const struct sync_drop_ins *first, const struct sync_drop_ins *second, const struct sync_names *names)
{
	struct fixed_string first_prefix, second_prefix;
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++) {
		const struct option_row *row = &option_rows[id];
		if (row->shapes_files && strcmp(find_value(first, row->name).text, find_value(second, row->name).text) != 0)
			return false;
	}
	return sync_drop_ins_find_prefix(first, names, &first_prefix) && sync_drop_ins_find_prefix(second, names, &second_prefix) &&
	       strcmp(first_prefix.text, second_prefix.text) == 0;
}

bool sync_drop_ins_roll(const struct sync_drop_ins *drop_ins)
{
	return strstr(drop_ins->sync_unit.text, ROLLING_OPTION) != NULL;
}

bool sync_drop_ins_give_variables(const struct sync_drop_ins *drop_ins)
{
	return strstr(drop_ins->service.text, VARIABLES_SETTING) != NULL;
}

bool sync_drop_ins_give_group(const struct sync_drop_ins *drop_ins)
{
	return strstr(drop_ins->service.text, GROUP_SETTING) != NULL;
}
