/* Reports the problems of this host's Redis ports, and the rejected Redis commands, for `raftctl health`. */
#include "daemon/raftctl/verbs/health/redis_checks.h"

#include "common/base/minmax.h"
#include "common/json/json.h"
#include "daemon/raftctl/cluster/diagnosis.h"
#include "daemon/raftctl/local/hosts.h"
#include "kv/client/blocking/bridge_connection.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#define WARNING "bridge on this host: [!]"

/* Closed ports ----------------------------------------------------------------------------------------- */

struct port_check {
	const char *setting;
	const struct config_listen *address; /* the setting's value in raft.conf */
	const struct diagnosed_port *port;
	const char *action; /* the verb of systemctl that makes the bridge load the setting */
};

/* Appends to `cause` the advice to start, reload or restart the bridge. */
static struct fixed_string advise(const struct ctl *ctl, const char *cause, const char *action)
{
	if (config_is_installed(ctl->options.config_path))
		return string_format("%s run 'systemctl %s raft-bridge'", cause, action);
	return string_format("%s %s it", cause, action);
}

/* Returns why clients cannot reach the bridge at the address, or "". */
static struct fixed_string find_port_problem(const struct ctl *ctl, enum diagnosis_result result, const struct port_check *check)
{
	const struct fixed_string address = diagnosis_format_address(check->address);
	if (check->address->port == 0 || result == DIAGNOSIS_FAILED)
		return (struct fixed_string){""};
	if (result == DIAGNOSIS_NO_BRIDGE)
		return advise(ctl, "the bridge is not running, so", "start");
	if (strcmp(check->port->wanted, address.text) != 0)
		return advise(ctl, "the bridge has not loaded this setting, so", check->action);
	if (diagnosis_host_lacks(check->address))
		return string_format("this host has no address %s; bring up its network, or change the setting", check->address->host);
	if (strcmp(check->port->open, address.text) == 0)
		return (struct fixed_string){""};
	if (strcmp(check->port->error, strerror(EADDRINUSE)) == 0)
		return string_format("another program uses the port; stop the one that 'ss -ltnp sport = :%u' shows", check->address->port);
	return advise(ctl, string_format("%s; correct that, and", check->port->error).text, "restart");
}

static void report_ports(const struct ctl *ctl, enum diagnosis_result result, const struct diagnosis *diagnosis, struct json *json)
{
	const struct port_check checks[] = {{"redis_listen", &ctl->config.redis_listen, &diagnosis->redis_port, "restart"},
					    {"app_listen", &ctl->config.app_listen, &diagnosis->app_port, "reload"}};
	unsigned n = 0;
	for (const struct port_check *check = checks; check < checks + sizeof checks / sizeof *checks; check++) {
		const struct fixed_string problem = find_port_problem(ctl, result, check);
		const struct fixed_string address = diagnosis_format_address(check->address);
		if (problem.text[0] == '\0')
			continue;
		if (json == NULL) {
			ctl_print_text(stdout, WARNING "closed port: %s at %s: %s\n", check->setting, address.text, problem.text);
			continue;
		}
		if (n++ == 0)
			json_begin_array(json, "closed_ports");
		json_begin_object(json, NULL);
		json_string(json, "setting", check->setting);
		json_string(json, "address", address.text);
		json_string(json, "text", problem.text);
		json_end_object(json);
	}
	if (n > 0)
		json_end_array(json);
}

/* Rejected commands ------------------------------------------------------------------------------------ */

static void print_rejections(const struct ctl *ctl, const struct diagnosis *diagnosis)
{
	uint64_t age_s = UINT64_MAX;
	printf(WARNING "rejected commands:");
	for (unsigned k = 0; k < diagnosis->n_rejections; k++) {
		ctl_print_text(stdout, "%s %s", k > 0 ? "," : "", diagnosis->rejections[k].command);
		age_s = min_u64(age_s, diagnosis->rejections[k].age_s);
	}
	printf("; the last one %" PRIu64
	       " min ago. Redis libraries may hide such errors, but the bridge's log has the reasons. After you have "
	       "corrected the clients, run 'redis-cli -s %s CONFIG RESETSTAT'\n",
	       age_s / 60, shell_quote(connection_path(options_for_bridge(&ctl->options))).text);
}

static void write_rejections(const struct diagnosis *diagnosis, struct json *json)
{
	json_begin_array(json, "rejected_commands");
	for (unsigned k = 0; k < diagnosis->n_rejections; k++) {
		json_begin_object(json, NULL);
		json_string(json, "command", diagnosis->rejections[k].command);
		json_u64(json, "age_seconds", diagnosis->rejections[k].age_s);
		json_end_object(json);
	}
	json_end_array(json);
}

void redis_report_health(const struct ctl *ctl, struct json *json)
{
	static struct diagnosis diagnosis;
	const enum diagnosis_result result = diagnosis_fetch(ctl, &diagnosis);
	report_ports(ctl, result, &diagnosis, json);
	if (diagnosis.n_rejections > 0 && json != NULL)
		write_rejections(&diagnosis, json);
	else if (diagnosis.n_rejections > 0)
		print_rejections(ctl, &diagnosis);
}
