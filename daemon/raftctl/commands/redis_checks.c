#include "daemon/raftctl/commands/redis_checks.h"

#include "common/base/minmax.h"
#include "daemon/raftctl/cluster/bridge_connection.h"
#include "daemon/raftctl/cluster/diagnosis.h"
#include "daemon/raftctl/processes.h"
#include "daemon/raftctl/setup/hosts.h"
#include "kv/format/command.h"

#include <errno.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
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
	if (hosts_is_usual(ctl->options.config_path))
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

/* Returns true if redis_listen is closed. */
static bool report_ports(const struct ctl *ctl, enum diagnosis_result result, const struct diagnosis *diagnosis, struct json *json)
{
	const struct port_check checks[] = {{"redis_listen", &ctl->config.redis_listen, &diagnosis->redis_port, "restart"},
					    {"app_listen", &ctl->config.app_listen, &diagnosis->app_port, "reload"}};
	unsigned n = 0;
	bool is_redis_port_closed = false;
	for (const struct port_check *check = checks; check < checks + sizeof checks / sizeof *checks; check++) {
		const struct fixed_string problem = find_port_problem(ctl, result, check);
		const struct fixed_string address = diagnosis_format_address(check->address);
		if (problem.text[0] == '\0')
			continue;
		is_redis_port_closed |= check->port == &diagnosis->redis_port;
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
	return is_redis_port_closed;
}

/* Clients that ignore a rejected SELECT ---------------------------------------------------------------- */

/* The bridge's sandbox hides other processes from it, so raftctl looks them up. A field is "" if it is unknown. */
struct client_identity {
	struct fixed_string user, program, unit;
};

static void identify(const struct diagnosed_client *client, struct client_identity *ret)
{
	*ret = (struct client_identity){0};
	if (client->host[0] != '\0')
		return;
	const struct passwd *user = getpwuid((uid_t)client->uid);
	ret->user = user != NULL ? string_format("%s", user->pw_name) : string_format("%" PRIu64, client->uid);
	if (!process_is_older((pid_t)client->pid, client->idle_s))
		return;
	ret->program = process_name((pid_t)client->pid);
	ret->unit = process_service((pid_t)client->pid);
}

static struct fixed_string name_socket(const struct diagnosed_client *client)
{
	if (client->host[0] != '\0')
		return string_format("redis_listen");
	return client->socket[0] != '\0' ? string_format("the socket of %s", client->socket) : string_format("the main socket");
}

static struct fixed_string name_client(const struct diagnosed_client *client, const struct client_identity *identity)
{
	if (client->host[0] != '\0')
		return string_format("a client from %s", client->host);
	if (identity->program.text[0] == '\0')
		return string_format("process %" PRIu64 " (user %s)", client->pid, identity->user.text);
	return string_format("%s (process %" PRIu64 ", user %s%s%s)", identity->program.text, client->pid, identity->user.text,
			     identity->unit.text[0] != '\0' ? ", unit " : "", identity->unit.text);
}

static void write_if_known(struct json *json, const char *key, const char *value)
{
	if (value[0] != '\0')
		json_string(json, key, value);
}

static void report_client(const struct diagnosed_client *client, const struct client_identity *identity, struct json *json)
{
	if (json == NULL) {
		ctl_print_text(stdout, WARNING "ignored SELECT: %s used database 0 instead of %" PRIu64 " at %s, %" PRIu64 " min ago\n",
			       name_client(client, identity).text, client->database, name_socket(client).text, client->idle_s / 60);
		return;
	}
	json_begin_object(json, NULL);
	write_if_known(json, "application", client->socket);
	write_if_known(json, "address", client->host);
	if (client->host[0] == '\0')
		json_u64(json, "pid", client->pid);
	write_if_known(json, "user", identity->user.text);
	write_if_known(json, "program", identity->program.text);
	write_if_known(json, "unit", identity->unit.text);
	json_u64(json, "database", client->database);
	json_u64(json, "idle_seconds", client->idle_s);
	json_end_object(json);
}

static int compare_idle_times(const void *a, const void *b)
{
	const struct diagnosed_client *left = a, *right = b;
	return (left->idle_s > right->idle_s) - (left->idle_s < right->idle_s);
}

/* Returns true if `health` reports both clients in one line: they are workers of one program, or exited processes of one user. */
static bool are_alike(const struct diagnosed_client *a, const struct client_identity *a_is, const struct diagnosed_client *b,
		      const struct client_identity *b_is)
{
	const bool is_same_origin = strcmp(a->socket, b->socket) == 0 && strcmp(a->host, b->host) == 0 && a->uid == b->uid;
	const bool is_same_program = strcmp(a_is->program.text, b_is->program.text) == 0 && strcmp(a_is->unit.text, b_is->unit.text) == 0;
	return is_same_origin && is_same_program && a->database == b->database;
}

static void print_upgrade_advice(const struct survey *survey)
{
	const bool has_level = survey->leader != NULL && survey->leader->feature_level >= KV_COMMAND_LEVEL_DATABASES;
	printf(WARNING "no databases: the keys of these clients will stay in database 0, so stop them first. ");
	if (has_level)
		printf("Then run 'raftctl upgrade-redis --yes'\n");
	else
		printf("Once the cluster has a leader and feature level %u, run 'raftctl upgrade-redis --yes'\n",
		       KV_COMMAND_LEVEL_DATABASES);
}

static void report_clients(const struct survey *survey, struct diagnosis *diagnosis, struct json *json)
{
	static struct client_identity identities[DIAGNOSIS_CLIENTS_MAX];
	const struct diagnosed_client *clients = diagnosis->clients;
	qsort(diagnosis->clients, diagnosis->n_clients, sizeof *clients, compare_idle_times);
	if (json != NULL)
		json_begin_array(json, "ignored_selects");
	for (unsigned k = 0; k < diagnosis->n_clients; k++) {
		bool is_repeated = false;
		identify(&clients[k], &identities[k]);
		for (unsigned j = 0; j < k; j++)
			is_repeated |= are_alike(&clients[j], &identities[j], &clients[k], &identities[k]);
		if (!is_repeated)
			report_client(&clients[k], &identities[k], json);
	}
	if (json != NULL)
		json_end_array(json);
	else
		print_upgrade_advice(survey);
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
	       age_s / 60, shell_quote(connection_path(&ctl->options)).text);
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

bool redis_report_health(const struct ctl *ctl, const struct survey *survey, struct json *json)
{
	static struct diagnosis diagnosis;
	const enum diagnosis_result result = diagnosis_fetch(ctl, &diagnosis);
	const bool is_redis_port_closed = report_ports(ctl, result, &diagnosis, json);
	if (diagnosis.n_clients > 0)
		report_clients(survey, &diagnosis, json);
	if (diagnosis.n_rejections > 0 && json != NULL)
		write_rejections(&diagnosis, json);
	else if (diagnosis.n_rejections > 0)
		print_rejections(ctl, &diagnosis);
	return is_redis_port_closed;
}
