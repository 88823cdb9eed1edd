/*
 * `raftctl connect` and `disconnect`. A connection is two drop-ins: one gives raft-sync@NAME.service its command line, and the other makes
 * NAME.service wait for that unit and lets it read the files.
 */
#include "common/base/hash.h"
#include "common/json/json.h"
#include "daemon/raftctl/sync/hooks.h"
#include "daemon/raftctl/sync/sync.h"
#include "daemon/raftctl/sync/tree.h"
#include "daemon/raftctl/units.h"

#include <ctype.h>
#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROOT "/var/lib/raft-sync"
#define DROP_IN "raft-sync.conf"
#define HEADING "# 'raftctl connect' wrote this file, and 'raftctl disconnect' deletes it.\n"
#define GROUP_PREFIX "raft-sync-"
#define GROUP_SIZE_MAX 31U
#define GROUP_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789_-"
#define UNIT_CHARACTERS GROUP_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ.:@"

struct sync_connection {
	struct ctl *ctl;
	struct path service, sync_unit, directory, group;
	struct path service_text, sync_text; /* These are the two drop-ins. */
	bool changed;
};

/* Names ------------------------------------------------------------------------------------------------ */

/* Fewer names are valid for groups than for units. */
static struct path group_of(const char *name)
{
	size_t size = strlen(name);
	if (strspn(name, GROUP_CHARACTERS) == size && strlen(GROUP_PREFIX) + size <= GROUP_SIZE_MAX)
		return path_format(GROUP_PREFIX "%s", name);
	return path_format(GROUP_PREFIX "%016" PRIx64, hash_bytes(name, size));
}

static int begin(struct ctl *ctl, struct sync_connection *ret)
{
	struct path name = path_format("%s", ctl->arguments[0]);
	char *suffix = strrchr(name.text, '.');
	if (suffix != NULL && strcmp(suffix, ".service") == 0)
		*suffix = '\0';
	*ret = (struct sync_connection){.ctl = ctl,
					.service = path_format("%s.service", name.text),
					.sync_unit = path_format("raft-sync@%s.service", name.text),
					.directory = path_format(ROOT "/%s", name.text),
					.group = group_of(name.text)};
	size_t size = strlen(name.text);
	if (!isalnum((unsigned char)name.text[0]) || strspn(name.text, UNIT_CHARACTERS) != size || name.text[size - 1] == '@')
		return ctl_fail(CTL_USAGE, "first name one service, such as nginx or web@1.service, with only letters, digits and _-.:@");
	if (geteuid() != 0)
		return ctl_fail(CTL_FAILED, "this command changes the units of this host. Run it as root");
	return CTL_OK;
}

static int report(const struct sync_connection *connection, const char *text)
{
	if (!connection->ctl->options.json) {
		printf("OK %s%s %s\n", connection->changed ? "" : "nothing was changed: ", connection->service.text, text);
		return CTL_OK;
	}
	struct json json = ctl_json_begin();
	json_string(&json, "unit", connection->service.text);
	json_bool(&json, "changed", connection->changed);
	ctl_json_end(&json);
	return CTL_OK;
}

/* The drop-ins ----------------------------------------------------------------------------------------- */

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
	(void)fprintf(file, " %s", option);
	add_word(file, value);
}

static void add_arguments(FILE *file, const struct sync_settings *settings)
{
	const struct ctl_options *options = settings->options;
	if (strcmp(options->config_path, CTL_CONFIG_PATH_DEFAULT) != 0)
		add_option(file, "--config", options->config_path);
	add_option(file, "--socket", options->socket_path);
	add_option(file, "--format", options->sync_format);
	add_option(file, "--check", settings->check);
	add_option(file, "--command-timeout", options->command_timeout);
	add_option(file, settings->restarts ? "--restart" : "--reload", settings->unit);
	if (options->timeout_given)
		(void)fprintf(file, " --timeout %" PRIu64, options->timeout_ms);
	if (settings->allow_empty)
		(void)fputs(" --allow-empty", file);
	if (settings->prefix[0] == '-')
		(void)fputs(" --", file);
	add_word(file, settings->prefix);
	add_word(file, settings->directory);
	if (settings->command != NULL)
		(void)fputs(" --", file);
	for (char *const *word = settings->command; word != NULL && *word != NULL; word++)
		add_word(file, *word);
}

static int describe_sync_unit(struct sync_connection *connection, const struct sync_settings *settings)
{
	struct path program;
	struct file_text text;
	if (realpath("/proc/self/exe", program.text) == NULL)
		return ctl_fail(CTL_FAILED, "cannot find the path of raftctl: %s", strerror(errno));
	FILE *file = file_text_open(&text);
	(void)fputs(HEADING "[Service]\nExecStart=", file);
	add_word(file, program.text);
	(void)fputs(" sync", file);
	add_arguments(file, settings);
	(void)fputc('\n', file);
	file_text_close(file);
	connection->sync_text = path_format("%s", text.bytes);
	free(text.bytes);
	return text.len < sizeof connection->sync_text.text ? CTL_OK
							    : ctl_fail(CTL_USAGE, "the commands are too long. Put them into a script");
}

/* With Requires= instead of Wants=, every restart of the sync unit would restart the service. */
static void describe_service(struct sync_connection *connection, enum sync_format format)
{
	const struct path files = path_format("%s/" SYNC_CURRENT, connection->directory.text);
	const struct path variables = path_format("EnvironmentFile=%s/" SYNC_ENV_FILE "\n", files.text);
	connection->service_text = path_format(HEADING "[Unit]\nWants=%s\nAfter=%s\nAssertPathExists=%s\n\n"
						       "[Service]\nSupplementaryGroups=%s\nEnvironment=" SYNC_VARIABLE "=%s\n%s",
					       connection->sync_unit.text, connection->sync_unit.text, files.text, connection->group.text,
					       files.text, format == SYNC_FORMAT_ENV ? variables.text : "");
}

static bool has_drop_in(const struct path *unit, const char *text)
{
	return strcmp(units_read_drop_in(unit->text, DROP_IN).text, text) == 0;
}

/* Changing the host ------------------------------------------------------------------------------------ */

static int systemctl(const char *verb, const struct path *unit)
{
	return units_run("systemctl", (const char *[]){verb, unit->text, NULL});
}

static int read_property(const struct sync_connection *connection, const char *name, struct path *ret)
{
	const char *const arguments[] = {"show", "--value", "--property", name, connection->service.text, NULL};
	int code = units_capture("systemctl", arguments, ret->text, sizeof ret->text);
	*strchrnul(ret->text, '\n') = '\0';
	return code;
}

/* A service must have one connection, under its own name. An alias also vanishes with `systemctl disable`. */
static int check_service(const struct sync_connection *connection)
{
	struct path state, id;
	int code = read_property(connection, "LoadState", &state);
	if (code == CTL_OK && strcmp(state.text, "not-found") == 0)
		return ctl_fail(CTL_USAGE, "this host has no unit %s", connection->service.text);
	if (code == CTL_OK)
		code = read_property(connection, "Id", &id);
	if (code == CTL_OK && strcmp(id.text, connection->service.text) != 0)
		return ctl_fail(CTL_USAGE, "%s is an alias of %s. Use that name", connection->service.text, id.text);
	return code;
}

/* The sync unit starts after basic.target. systemd would break a cycle by dropping any of its units, and only at the next boot. */
static int check_can_wait(const struct sync_connection *connection)
{
	struct path has_defaults;
	int code = read_property(connection, "DefaultDependencies", &has_defaults);
	if (code == CTL_OK && strcmp(has_defaults.text, "no") == 0)
		return ctl_fail(CTL_USAGE,
				"%s has DefaultDependencies=no, so it may start too early in the boot to wait for its files. Run "
				"'raftctl sync' with --reload or --restart in a unit of your own",
				connection->service.text);
	return code;
}

static int make_directory(struct sync_connection *connection)
{
	const char *path = connection->directory.text;
	if (units_ensure_group(connection->group.text, &connection->changed) != CTL_OK || file_make_directory(ROOT, 0755) != CTL_OK ||
	    file_make_directory(path, S_ISGID | SYNC_FOLDER_MODE) != CTL_OK)
		return CTL_FAILED;
	const struct group *group = getgrnam(connection->group.text);
	if (group == NULL || chown(path, 0, group->gr_gid) < 0)
		return ctl_fail(CTL_FAILED, "cannot give %s to the group %s", path, connection->group.text);
	return CTL_OK;
}

/* This comes before the drop-ins, so that a wrong prefix or check is reported here, and the service never depends on missing files. */
static int write_first_files(struct sync_connection *connection, struct sync_settings settings)
{
	settings.rewrites = true;
	settings.unit = NULL;
	settings.command = NULL;
	int code = make_directory(connection);
	if (code != CTL_OK)
		return code;
	if (chdir("/") < 0) /* Relative paths must mean the same here as in the unit. */
		return ctl_fail(CTL_FAILED, "cannot change to the root directory: %s", strerror(errno));
	return sync_once(&settings, &connection->changed);
}

/* Only a new process gets the group and the variables. */
static int restart_service(const struct sync_connection *connection, struct sync_settings settings)
{
	struct sync_problem problem;
	settings.unit = connection->service.text;
	settings.restarts = true;
	if (sync_reload_unit(&settings, NULL, &problem) != CTL_OK)
		return ctl_fail(CTL_FAILED, "%s is connected, but has not restarted: %s", settings.unit, problem.text);
	return CTL_OK;
}

static int install(struct sync_connection *connection, const struct sync_settings *settings)
{
	bool was_connected = !has_drop_in(&connection->sync_unit, "");
	int code = was_connected ? systemctl("stop", &connection->sync_unit) : CTL_OK;
	if (code == CTL_OK)
		code = write_first_files(connection, *settings);
	if (code != CTL_OK) {
		if (was_connected)
			(void)units_run("systemctl", (const char *[]){"start", "--no-block", connection->sync_unit.text, NULL});
		return ctl_fail((enum ctl_exit)code, "%s was not changed", connection->service.text);
	}
	code = units_write_drop_in(connection->sync_unit.text, DROP_IN, connection->sync_text.text, &connection->changed);
	if (code == CTL_OK)
		code = systemctl("restart", &connection->sync_unit);
	if (code == CTL_OK)
		code = units_write_drop_in(connection->service.text, DROP_IN, connection->service_text.text, &connection->changed);
	return code == CTL_OK ? restart_service(connection, *settings) : code;
}

static int read_settings(const struct sync_connection *connection, struct sync_settings *ret)
{
	const struct ctl *ctl = connection->ctl;
	int code = sync_settings_read(ctl, ctl->arguments[1], ret);
	ret->directory = connection->directory.text;
	ret->unit = ret->command == NULL ? connection->service.text : NULL;
	ret->restarts = ctl->options.restart || ret->format == SYNC_FORMAT_ENV;
	if (code == CTL_OK && ctl->options.restart && ret->command != NULL)
		return ctl_fail(CTL_USAGE, "give either --restart or a command");
	return code;
}

int ctl_connect_service(struct ctl *ctl)
{
	struct sync_connection connection;
	struct sync_settings settings;
	int code = begin(ctl, &connection);
	if (code == CTL_OK)
		code = read_settings(&connection, &settings);
	if (code == CTL_OK)
		code = describe_sync_unit(&connection, &settings);
	if (code == CTL_OK)
		code = check_service(&connection);
	if (code == CTL_OK)
		code = check_can_wait(&connection);
	if (code != CTL_OK)
		return code;
	describe_service(&connection, settings.format);
	const struct path files = path_format("%s/" SYNC_CURRENT, connection.directory.text);
	bool is_installed = has_drop_in(&connection.sync_unit, connection.sync_text.text) &&
			    has_drop_in(&connection.service, connection.service_text.text) && path_exists(files);
	code = is_installed ? systemctl("start", &connection.sync_unit) : install(&connection, &settings);
	return code == CTL_OK ? report(&connection, path_format("gets its configuration from %s", files.text).text) : code;
}

/* The files and their group stay, because the running service may still read them. */
int ctl_disconnect_service(struct ctl *ctl)
{
	struct sync_connection connection;
	int code = begin(ctl, &connection);
	if (code == CTL_OK)
		code = units_write_drop_in(connection.service.text, DROP_IN, "", &connection.changed);
	if (code == CTL_OK && !has_drop_in(&connection.sync_unit, ""))
		code = systemctl("stop", &connection.sync_unit);
	if (code == CTL_OK)
		code = units_write_drop_in(connection.sync_unit.text, DROP_IN, "", &connection.changed);
	if (code == CTL_OK && !connection.changed)
		code = check_service(&connection);
	if (code != CTL_OK)
		return code;
	const struct path advice = path_format("is disconnected. Delete %s when the service no longer reads it", connection.directory.text);
	return report(&connection, connection.changed ? advice.text : "is not connected");
}
