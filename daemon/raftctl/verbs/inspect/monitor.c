/* `raftctl monitor` opens, moves or closes this host's monitoring port, which is the unit raft-monitor.socket. */
#include "common/config/address.h"
#include "common/host/systemd/query.h"
#include "common/host/units.h"
#include "common/json/json.h"
#include "daemon/monitor/relay.h"
#include "daemon/monitor/serve.h"
#include "daemon/monitor/targets.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/port_address.h"
#include "daemon/raftctl/verbs/inspect/commands.h"
#include "daemon/raftctl/verbs/inspect/scrape_config.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#define SOCKET_UNIT "raft-monitor.socket"
#define ENABLED_LINK UNITS_FOLDER "sockets.target.wants/" SOCKET_UNIT
#define DROP_IN "raft-monitor.conf"
#define SIGNATURE "# 'raftctl monitor' wrote this file.\n"
#define BEFORE_ADDRESS SIGNATURE "[Socket]\nListenStream=\nListenStream="
#define START_WITH_SOCKET SIGNATURE "[Unit]\nWants=%N.service\n"

static const struct port_kind monitoring_port = {
	.default_port = 7700,
	.risk = "other hosts could read the metrics and the dashboard without a password",
	.hint = "",
};

/* Bridges and gateways otherwise wait for their first client, and Prometheus would count them as down until then. */
static int set_early_start(struct ctl *ctl, const char *text)
{
	static const char *const sockets[] = {"raft-bridge.socket", "raft-http.socket", "raft-http@.socket"};
	for (size_t k = 0; k < sizeof sockets / sizeof *sockets; k++)
		CTL_TRY(units_write_drop_in(sockets[k], DROP_IN, text, &ctl->changed));
	return CTL_OK;
}

/* A program whose socket the operator has stopped stays down. A failure is ignored here, because check_target reports it. */
static void start_idle_target(void *arg, const struct monitor_target *target)
{
	struct systemd_unit socket_unit;
	const bool starts_on_demand = strcmp(target->job, "raft-kv-bridge") == 0 || strcmp(target->job, "raft-kv-http") == 0;
	(void)arg;
	if (starts_on_demand && !path_exists(targets_socket_path(target->name.text)) &&
	    systemd_read_unit(string_format("%s.socket", target->name.text).text, systemd_default_deadline_us(), &socket_unit) == CTL_OK &&
	    strcmp(socket_unit.active_state, "active") == 0)
		(void)units_run("systemctl", (const char *[]){"start", string_format("%s.service", target->name.text).text, NULL});
}

static bool port_serves(const struct config_listen *address, const char *path)
{
	static const char success[] = "HTTP/1.0 200";
	const struct fixed_string request = string_format("GET %s HTTP/1.0\r\n\r\n", path);
	const struct timeval timeout = {.tv_sec = 2L * RELAY_TIMEOUT_S};
	char status[sizeof success] = "";
	const char *why;
	const int fd =
		hosts_connect(string_format("tcp://%s", config_address_format(address).text).text, SOCK_STREAM, RELAY_TIMEOUT_S, &why);
	if (fd < 0)
		return false;
	if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
	    send(fd, request.text, strlen(request.text), MSG_NOSIGNAL) > 0)
		(void)TEMP_FAILURE_RETRY(recv(fd, status, strlen(success), MSG_WAITALL));
	(void)close(fd);
	return strcmp(status, success) == 0;
}

static void check_target(void *address, const struct monitor_target *target)
{
	if (!port_serves(address, string_format("/%s/metrics", target->name.text).text))
		ctl_note("%s serves no metrics, so Prometheus will count it as down. It is stopped, or hangs", target->name.text);
}

/* Without an argument, an open port stays where it is, so that a repetition does not cut Prometheus off. */
static int choose_address(const struct ctl *ctl, struct config_listen *ret)
{
	if (ctl->n_arguments > 0)
		return port_address_parse(&monitoring_port, ctl->arguments[0], ctl->options.open_to_network, ret);
	if (ctl->options.open_to_network)
		return ctl_fail(CTL_USAGE, "--open-to-network needs an address, such as 0.0.0.0");
	const struct fixed_string drop_in = units_read_drop_in(SOCKET_UNIT, DROP_IN);
	const bool has_address = strncmp(drop_in.text, BEFORE_ADDRESS, strlen(BEFORE_ADDRESS)) == 0;
	const char *present = has_address ? drop_in.text + strlen(BEFORE_ADDRESS) : "localhost";
	return port_address_parse(&monitoring_port, string_format("%.*s", (int)strcspn(present, "\n"), present).text, true, ret);
}

/* The old port is closed before the new address is tested, because the two may overlap. */
static int open_port(struct ctl *ctl, const struct systemd_unit *unit, const struct config_listen *address)
{
	const struct fixed_string text = string_format(BEFORE_ADDRESS "%s\n", config_address_format(address).text);
	const bool is_active = strcmp(unit->active_state, "active") == 0;
	const bool stays = is_active && strcmp(units_read_drop_in(SOCKET_UNIT, DROP_IN).text, text.text) == 0;
	ctl->changed = !stays || !path_exists(string_format(ENABLED_LINK));
	int code = is_active && !stays ? units_run("systemctl", (const char *[]){"stop", SOCKET_UNIT, NULL}) : CTL_OK;
	if (code == CTL_OK && !stays)
		code = port_address_check_free(address);
	if (code == CTL_OK)
		code = units_write_drop_in(SOCKET_UNIT, DROP_IN, text.text, &ctl->changed);
	if (code == CTL_OK)
		return units_run("systemctl", (const char *[]){"enable", "--quiet", "--now", SOCKET_UNIT, NULL});
	if (is_active)
		(void)units_run("systemctl", (const char *[]){"start", SOCKET_UNIT, NULL});
	return code;
}

static int turn_on(struct ctl *ctl, const struct systemd_unit *unit, struct config_listen *address)
{
	CTL_TRY(ctl_read_config(ctl));
	CTL_TRY(open_port(ctl, unit, address));
	CTL_TRY(set_early_start(ctl, START_WITH_SOCKET));
	if (!port_serves(address, "/targets"))
		return ctl_fail(CTL_FAILED, "the port does not reply at %s. See 'systemctl status raft-monitor.service " SOCKET_UNIT "'",
				config_address_format(address).text);
	targets_visit(start_idle_target, NULL);
	targets_visit(check_target, address);
	return CTL_OK;
}

static int turn_off(struct ctl *ctl, const struct systemd_unit *unit)
{
	ctl->changed = strcmp(unit->active_state, "inactive") != 0 || path_exists(string_format(ENABLED_LINK));
	CTL_TRY(units_run("systemctl", (const char *[]){"disable", "--quiet", "--now", SOCKET_UNIT, NULL}));
	CTL_TRY(units_run("systemctl", (const char *[]){"stop", "raft-monitor.service", NULL}));
	/* A unit that stays failed would make `health` warn. A pattern also succeeds if no unit is loaded. */
	CTL_TRY(units_run("systemctl", (const char *[]){"reset-failed", "raft-monitor.s*", NULL}));
	CTL_TRY(units_write_drop_in(SOCKET_UNIT, DROP_IN, "", &ctl->changed));
	return set_early_start(ctl, "");
}

static int read_socket_unit(const struct ctl *ctl, struct systemd_unit *ret)
{
	if (geteuid() != 0)
		return ctl_fail(CTL_FAILED, "this command changes units of systemd. Run it as root");
	const bool has_systemd = path_exists(string_format(UNITS_RUNTIME_FOLDER));
	if (has_systemd)
		CTL_TRY(systemd_read_unit(SOCKET_UNIT, ctl_deadline_us(ctl), ret));
	if (!has_systemd || strcmp(ret->load_state, "not-found") == 0)
		return ctl_fail(CTL_FAILED, "this command needs systemd and the unit " SOCKET_UNIT ". Without them, see \"A port for each "
					    "program\" in raft-kv-metrics(7)");
	return CTL_OK;
}

static void report(struct ctl *ctl, const struct config_listen *address)
{
	if (ctl->options.json) {
		struct json json = ctl_json_begin();
		json_string(&json, "address", ctl->options.off ? "off" : config_address_format(address).text);
		json_bool(&json, "changed", ctl->changed);
		ctl_json_end(&json);
	} else if (ctl->options.off) {
		puts("the monitoring port is closed");
	} else {
		scrape_config_print(ctl, address);
	}
}

int ctl_monitor(struct ctl *ctl)
{
	struct config_listen address = {.port = 0};
	struct systemd_unit unit;
	if (!config_is_installed(ctl->options.config_path))
		return ctl_fail(CTL_USAGE, "this command monitors the installed programs. Leave out --config");
	if (ctl->options.off && (ctl->n_arguments > 0 || ctl->options.open_to_network))
		return ctl_fail(CTL_USAGE, "--off takes no address, and no --open-to-network");
	if (!ctl->options.off)
		CTL_TRY(choose_address(ctl, &address));
	CTL_TRY(read_socket_unit(ctl, &unit));
	CTL_TRY(ctl->options.off ? turn_off(ctl, &unit) : turn_on(ctl, &unit, &address));
	report(ctl, &address);
	return CTL_OK;
}

int ctl_serve_metrics(struct ctl *ctl)
{
	(void)ctl;
	return monitor_serve();
}
