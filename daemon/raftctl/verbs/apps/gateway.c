/* `raftctl app http` and `app token` set up an application's own HTTP gateway, the unit raft-http@NAME. */
#include "common/host/systemd/query.h"
#include "common/host/units.h"
#include "daemon/raftctl/local/http_token.h"
#include "daemon/raftctl/local/port_address.h"
#include "daemon/raftctl/verbs/apps/apps.h"
#include "install_paths.inc"

#include <grp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TOKEN_FOLDER INSTALL_CONFIG_FOLDER "tokens/"

/* The token -------------------------------------------------------------------------------------------- */

struct fixed_string app_token_path(const char *name)
{
	return string_format(TOKEN_FOLDER "%s.token", name);
}

static int give_to_group(void *arg, const char *path)
{
	const struct app_command *command = arg;
	const struct group *group = getgrnam(app_group(command->name).text);
	if (group == NULL || chown(path, 0, group->gr_gid) < 0)
		return ctl_fail(CTL_FAILED, "cannot give the token to the group %s", app_group(command->name).text);
	return CTL_OK;
}

static struct fixed_string generation_path(const char *name)
{
	return string_format(TOKEN_FOLDER "%s.generation", name);
}

static int write_token(struct app_command *command)
{
	const struct fixed_string path = app_token_path(command->name);
	struct fixed_string token;
	if (http_token_make(&token) != CTL_OK || file_make_directory(TOKEN_FOLDER, 0755) != CTL_OK)
		return CTL_FAILED;
	token = string_format("%s\n", token.text);
	command->changed = true;
	file_remove_unfinished(path.text);
	return file_write(&(struct new_file){.path = path.text, .mode = 0640, .replace = true, .check = give_to_group, .arg = command},
			  &(struct file_text){token.text, strlen(token.text)});
}

/* This runs early in the boot, so it must not ask the cluster. */
static int ensure_token(struct app_command *command)
{
	CTL_TRY(app_ensure_group(command));
	return path_exists(app_token_path(command->name)) ? CTL_OK : write_token(command);
}

static bool file_has_text(struct fixed_string path, const char *text)
{
	struct file_text found = {0};
	bool is_same = path_exists(path) && file_read(path.text, PATH_MAX, &found) == CTL_OK && strcmp(found.bytes, text) == 0;
	free(found.bytes);
	return is_same;
}

/* Replaces a token from before the last removal of the application. The generation is written last, so that it never admits that token. */
static int renew_token(struct app_command *command)
{
	const struct fixed_string path = generation_path(command->name), gateway = string_format("raft-http@%s.service", command->name);
	struct fixed_string generation;
	CTL_TRY(app_read_generation(command, &generation));
	struct fixed_string text = string_format("RAFT_TOKEN_GENERATION=%s\n", generation.text);
	if (generation.text[0] == '\0' || (file_has_text(path, text.text) && !units_is_owed("restart", gateway.text)))
		return CTL_OK;
	bool had_token = path_exists(app_token_path(command->name));
	units_set_owed("restart", gateway.text, had_token);
	int code = app_ensure_group(command);
	if (code == CTL_OK)
		code = write_token(command);
	file_remove_unfinished(path.text);
	if (code == CTL_OK)
		code = file_write(&(struct new_file){.path = path.text, .mode = 0644, .replace = true},
				  &(struct file_text){text.text, strlen(text.text)});
	if (code != CTL_OK || !had_token)
		return code;
	ctl_note("the token was from before the removal of %s, and has been replaced. Give the new token to the clients", command->name);
	code = units_run("systemctl", (const char *[]){"try-restart", gateway.text, NULL});
	units_set_owed("restart", gateway.text, code != CTL_OK);
	return code;
}

int app_token(struct app_command *command)
{
	CTL_TRY(ensure_token(command));
	return app_report(command, "the token of %s is in %s", command->name, app_token_path(command->name).text);
}

/* The units -------------------------------------------------------------------------------------------- */

static bool is_installed(const char *name)
{
	struct systemd_unit unit;
	return systemd_read_unit(name, systemd_default_deadline_us(), &unit) == CTL_OK && strcmp(unit.load_state, "not-found") != 0;
}

static bool is_enabled(const char *unit)
{
	return path_exists(string_format("/etc/systemd/system/sockets.target.wants/%s", unit));
}

static int set_port(struct app_command *command, const char *unit, uint16_t port)
{
	const struct fixed_string text =
		string_format("# 'raftctl app http' wrote this file.\n[Socket]\nNoDelay=yes\nListenStream=127.0.0.1:%u\n", port);
	if (strcmp(app_read_drop_in(unit).text, text.text) == 0)
		return CTL_OK;
	CTL_TRY(port_address_check_free(&(struct config_listen){.host = "127.0.0.1", .port = port}));
	CTL_TRY(units_run("systemctl", (const char *[]){"stop", unit, NULL})); /* This stops the gateway, too. */
	return app_write_drop_in(command, unit, text.text);
}

static int turn_on(struct app_command *command, const char *unit, uint16_t port)
{
	const struct fixed_string socket_path = string_format(APP_SOCKET_FOLDER "%s.http.sock", command->name);
	CTL_TRY(app_check_exists(command));
	if (port != 0)
		CTL_TRY(set_port(command, unit, port));
	CTL_TRY(renew_token(command));
	command->changed |= !is_enabled(unit) || !path_exists(socket_path);
	CTL_TRY(units_run("systemctl", (const char *[]){"enable", "--quiet", "--now", unit, NULL}));
	/* The address is read from the socket's drop-in, because `app http` without a port keeps the port that was set earlier. */
	const struct fixed_string drop_in = app_read_drop_in(unit);
	const char *tcp = strstr(drop_in.text, "127.0.0.1:");
	const struct fixed_string address =
		tcp != NULL ? string_format("http://%.*s", (int)strcspn(tcp, "\n"), tcp) : string_format("unix://%s", socket_path.text);
	return app_report(command, "%s has a gateway at %s, and its token is in %s", command->name, address.text,
			  app_token_path(command->name).text);
}

static int turn_off(struct app_command *command, const char *unit)
{
	const struct fixed_string token = app_token_path(command->name);
	command->changed = is_enabled(unit) || path_exists(token);
	int code = units_run("systemctl", (const char *[]){"disable", "--quiet", "--now", unit, NULL});
	if (code == CTL_OK)
		code = app_write_drop_in(command, unit, "");
	if (code == CTL_OK)
		code = file_remove(token.text);
	(void)file_remove(generation_path(command->name).text); /* A file that stays does no harm, because it is no secret. */
	return code == CTL_OK ? app_report(command, "%s has no gateway and no token on this host", command->name) : code;
}

int app_http(struct app_command *command)
{
	const struct fixed_string unit = string_format("raft-http@%s.socket", command->name);
	bool is_off = command->argument != NULL && strcmp(command->argument, "off") == 0;
	uint64_t port = 0;
	if (command->argument != NULL && !is_off && !config_parse_u64(command->argument, 1, UINT16_MAX, &port))
		return ctl_fail(CTL_USAGE, "the port must be a number from 1 to 65535, or 'off'. The gateway listens only on 127.0.0.1");
	if (!is_installed(unit.text))
		return ctl_fail(CTL_FAILED, "a gateway needs systemd and the package raft-kv-http");
	return is_off ? turn_off(command, unit.text) : turn_on(command, unit.text, (uint16_t)port);
}
