/*
 * `raftctl app listen` opens, moves or closes the applications' port on this host. It edits raft.conf, makes the bridge load it, and asks
 * the bridge where it listens, because a reply at the port could come from any program. After a failure it restores raft.conf.
 */
#include "common/config/address.h"
#include "common/config/scan.h"
#include "common/host/pause.h"
#include "common/host/systemd/query.h"
#include "common/host/units.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/base/processes.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/diagnosis.h"
#include "daemon/raftctl/local/conf_edit.h"
#include "daemon/raftctl/local/conf_file.h"
#include "daemon/raftctl/local/conf_lock.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/port_address.h"
#include "daemon/raftctl/verbs/apps/apps.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define BRIDGE_UNIT "raft-bridge.service"
#define BOOT_LINK UNITS_FOLDER "multi-user.target.wants/" BRIDGE_UNIT

struct port_change {
	struct app_command *command;
	struct ctl *ctl;
	bool has_unit;		      /* systemd runs the bridge that reads this raft.conf. */
	bool is_off;		      /* The command closes the port. */
	struct config_listen address; /* The port is 0 if the command closes the port. */
	struct config_listen
		old_setting; /* app_listen before the command. The port is 0 if it was off, or if the command closes the port. */
	struct file_text old_text, new_text;
	bool is_running; /* The bridge runs. */
	struct diagnosis bridge;
};

/* The bridge ------------------------------------------------------------------------------------------- */

static bool bridge_has_address(const struct port_change *change)
{
	const struct fixed_string address = diagnosis_format_address(&change->address);
	const struct diagnosed_port *port = &change->bridge.app_port;
	return strcmp(port->wanted, address.text) == 0 && strcmp(port->open, address.text) == 0;
}

static int report_silence(const struct port_change *change)
{
	return ctl_fail(CTL_UNREACHABLE, "cannot ask the bridge of this host: %s", change->bridge.error.text);
}

/* A connection would start an inactive unit, which then would have to load raft.conf twice, or could not load it at all. */
static int inspect_bridge(struct port_change *change)
{
	if (change->has_unit) {
		struct systemd_unit unit;
		CTL_TRY(systemd_read_unit(BRIDGE_UNIT, systemd_default_deadline_us(), &unit));
		if (strcmp(unit.active_state, "active") != 0 && strcmp(unit.active_state, "reloading") != 0)
			return CTL_OK;
	}
	const enum diagnosis_result result = diagnosis_fetch(change->ctl, &change->bridge);
	change->is_running = result == DIAGNOSIS_OK;
	if (change->is_running || (change->is_off && result != DIAGNOSIS_FAILED))
		return CTL_OK;
	return report_silence(change);
}

/* Sends SIGHUP to the bridge. The process name is checked first, because SO_PEERCRED returns systemd's pid for an activated socket. */
static int signal_bridge(const struct port_change *change)
{
	const pid_t pid = change->bridge.listener_pid;
	if (pid <= 0 || strcmp(process_name(pid).text, "raft-bridge") != 0)
		return ctl_fail(CTL_FAILED,
				"cannot find the process of the bridge. Set app_listen in %s yourself, and send the bridge SIGHUP",
				change->ctl->options.config_path);
	return kill(pid, SIGHUP) == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot reload the bridge, process %d: %s", pid, strerror(errno));
}

/* A client may have started the unit since inspect_bridge, so a start is followed by a reload, too. */
static int load_config(struct port_change *change)
{
	if (!change->has_unit)
		return change->is_running ? signal_bridge(change) : CTL_OK;
	if (!change->is_running && !change->is_off)
		CTL_TRY(units_run("systemctl", (const char *[]){"start", BRIDGE_UNIT, NULL}));
	change->is_running |= !change->is_off;
	return change->is_running ? units_run("systemctl", (const char *[]){"reload", BRIDGE_UNIT, NULL}) : CTL_OK;
}

static int await_bridge(struct port_change *change)
{
	const struct fixed_string address = diagnosis_format_address(&change->address);
	const struct diagnosed_port *port = &change->bridge.app_port;
	const uint64_t deadline_us = ctl_deadline_us(change->ctl);
	do {
		if (diagnosis_fetch(change->ctl, &change->bridge) != DIAGNOSIS_OK)
			return report_silence(change);
		if (bridge_has_address(change))
			return CTL_OK;
		if (strcmp(port->wanted, address.text) == 0)
			return ctl_fail(CTL_FAILED, "the bridge cannot listen at %s: %s%s", address.text, port->error,
					strcmp(port->error, strerror(EADDRINUSE)) == 0
						? ". Stop the program that 'ss -ltnp' shows there, or choose another port"
						: "");
	} while (ctl_pause(deadline_us));
	return ctl_fail(CTL_TIMEOUT, "the bridge has not loaded %s; see its log", change->ctl->options.config_path);
}

/* A client of the TCP port cannot start the bridge, as a client of its Unix sockets does. */
static int enable_at_boot(struct port_change *change)
{
	if (!change->has_unit || change->is_off)
		return CTL_OK;
	if (path_exists(string_format(BOOT_LINK)))
		return file_make_durable(BOOT_LINK);
	change->command->changed = true;
	return units_run("systemctl", (const char *[]){"--quiet", "add-wants", "multi-user.target", BRIDGE_UNIT, NULL});
}

/* raft.conf -------------------------------------------------------------------------------------------- */

static bool changes_file(const struct port_change *change)
{
	const struct file_text *old = &change->old_text, *fresh = &change->new_text;
	return old->len != fresh->len || memcmp(old->bytes, fresh->bytes, old->len) != 0;
}

static int edit_config(struct port_change *change)
{
	struct ctl *ctl = change->ctl;
	const char *path = ctl->options.config_path;
	CTL_TRY(file_read(path, CONFIG_FILE_SIZE_MAX, &change->old_text));
	CTL_TRY(conf_edit_app_listen(&change->old_text, change->is_off ? NULL : port_address_setting(&change->address).text,
				     &change->new_text));
	if (!changes_file(change))
		return CTL_OK;
	file_remove_unfinished(path);
	CTL_TRY(conf_check(path, &change->new_text, &ctl->config));
	ctl->options.socket_path = ctl->config.bridge_socket; /* The present file may have an error in app_listen. */
	return CTL_OK;
}

static int write_config(const struct port_change *change, const struct file_text *text)
{
	const char *path = change->ctl->options.config_path;
	return file_write(&(struct new_file){.path = path, .mode = 0644, .replace = true, .keep_permissions = true}, text);
}

static void restore_config(struct port_change *change)
{
	if (write_config(change, &change->old_text) == CTL_OK && (!change->is_running || load_config(change) == CTL_OK))
		ctl_note("%s has its previous contents again", change->ctl->options.config_path);
}

static int apply(struct port_change *change)
{
	const bool needs_load = change->is_running ? !bridge_has_address(change) : !change->is_off;
	change->command->changed = needs_load || changes_file(change);
	CTL_TRY(changes_file(change) ? write_config(change, &change->new_text) : file_make_durable(change->ctl->options.config_path));
	int code = needs_load ? load_config(change) : CTL_OK;
	if (needs_load && code == CTL_OK)
		code = await_bridge(change);
	if (code == CTL_OK)
		code = enable_at_boot(change);
	if (code != CTL_OK && changes_file(change))
		restore_config(change);
	return code;
}

/* The command ------------------------------------------------------------------------------------------ */

/* Without an address, an open port stays where it is, so that a repetition of the usual command cuts off no container. */
static int choose_address(struct port_change *change)
{
	struct ctl *ctl = change->ctl;
	const char *argument = ctl->n_arguments > 0 ? ctl->arguments[0] : NULL;
	change->is_off = argument != NULL && strcasecmp(argument, "off") == 0;
	if (ctl->options.open_to_network && (argument == NULL || change->is_off))
		return ctl_fail(CTL_USAGE, "--open-to-network needs an address, such as 172.17.0.1:6381");
	if (change->is_off)
		return CTL_OK;
	if (argument != NULL)
		CTL_TRY(port_address_parse(&port_for_applications, argument, ctl->options.open_to_network, &change->address));
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	change->old_setting = ctl->config.app_listen;
	if (argument == NULL)
		change->address = port_address_or_default(&ctl->config);
	if (diagnosis_host_lacks(&change->address))
		return ctl_fail(CTL_FAILED, "this host has no address %s, so nothing was changed. 'ip -brief address' lists its addresses",
				change->address.host);
	return CTL_OK;
}

/* Established connections survive a move, so the clients of the old address would fail only later, when they connect again. */
static int check_move(const struct port_change *change)
{
	const struct ctl *ctl = change->ctl;
	const struct config_listen *address = &change->address;
	const char *open = change->bridge.app_port.open;
	struct config_listen old = change->old_setting;
	if (change->is_off || ctl->n_arguments == 0 || ctl->options.force ||
	    (change->is_running ? strcmp(open, "off") == 0 : old.port == 0))
		return CTL_OK;
	if (change->is_running)
		CTL_TRY(port_address_parse(&port_for_applications, open, true, &old));
	if (config_address_includes(address, &old))
		return CTL_OK;
	struct fixed_string alternative = {""};
	if (address->port == old.port && !(port_address_is_loopback(address) && port_address_is_loopback(&old)))
		alternative =
			string_format(" To serve all addresses of this host instead, run: raftctl app listen %s:%u --open-to-network",
				      strchr(old.host, ':') != NULL || strchr(address->host, ':') != NULL ? "'[::]'" : "0.0.0.0", old.port);
	return ctl_fail(CTL_USAGE,
			"this would shut out the clients of %s, because the applications' port has only one address. Nothing was changed. "
			"To move the port anyway, add --force.%s",
			config_address_format(&old).text, alternative.text);
}

static int report(const struct port_change *change)
{
	const struct fixed_string address = diagnosis_format_address(&change->address);
	if (change->ctl->options.json) {
		struct json json = ctl_json_begin();
		json_string(&json, "address", address.text);
		json_bool(&json, "changed", change->command->changed);
		ctl_json_end(&json);
		return CTL_OK;
	}
	if (change->is_off)
		return app_report(change->command, "the applications' port is closed%s",
				  change->command->changed ? "; established connections stay open" : "");
	return app_report(change->command, "the applications' port is open at %s", address.text);
}

static int change_port(struct port_change *change)
{
	CTL_TRY(choose_address(change));
	CTL_TRY(edit_config(change));
	CTL_TRY(inspect_bridge(change));
	CTL_TRY(check_move(change));
	return apply(change);
}

int app_listen(struct app_command *command)
{
	static struct port_change change;
	struct ctl *ctl = command->ctl;
	change = (struct port_change){
		.command = command, .ctl = ctl, .has_unit = config_is_installed(ctl->options.config_path) && app_has_systemd()};
	CTL_TRY(conf_lock_writable(ctl));
	const int code = change_port(&change);
	free(change.old_text.bytes);
	free(change.new_text.bytes);
	return code == CTL_OK ? report(&change) : code;
}
