/* Admits each client of the applications' socket to the application of its group, and counts what the applications use. */
#include "bridge/proxy/applications/app_socket.h"

#include "bridge/proxy/applications/internal.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <stdio.h>
#include <syslog.h>
#include <unistd.h>

#define WAITING_SHARE 4U /* Clients that wait for the table may use a quarter of the connections. */

#define DENIED(text)                                                                                                                       \
	{                                                                                                                                  \
		"ERR denied " text "\n", "-NOPERM " text "\r\n"                                                                            \
	}
static const struct client_rejection no_group =
	DENIED("this process belongs to no application; run 'raftctl app grant NAME USER' as root, and log in or start the service again");
static const struct client_rejection several_groups =
	DENIED("this process is in the groups of several applications; leave all but one, or choose one with 'sg raft-app-NAME'");
static const struct client_rejection not_defined =
	DENIED("the cluster has no application for the group of this process; see 'raftctl app list'");
static const struct client_rejection no_table = {"ERR no_quorum the bridge cannot get the applications from a leader; try again\n",
						 "-NOMAJORITY the bridge cannot get the applications from a leader; try again\r\n"};
static const struct client_rejection level_is_held = {"ERR no_quorum " LINE_LEVEL_TEXT "; see 'raftctl health'\n",
						      "-NOMAJORITY " LINE_LEVEL_TEXT "; see 'raftctl health'\r\n"};
static const struct client_rejection not_identified = {"ERR busy the bridge cannot check the groups of this process; see its journal\n",
						       "-ERR the bridge cannot check the groups of this process; see its journal\r\n"};

struct waiting_client {
	STAILQ_ENTRY(waiting_client) next;
	uint64_t query; /* The reply to this query or to a later one decides. */
	uint64_t deadline_ms;
	int fd;
	char name[KV_APP_NAME_MAX + 1];
};

struct app_socket *app_socket_new(struct bridge_clients *clients)
{
	struct app_socket *apps = memory_zero(1, sizeof *apps);
	if (apps == NULL)
		return NULL;
	apps->clients = clients;
	apps->release_ms = UINT64_MAX;
	STAILQ_INIT(&apps->waiting);
	return apps;
}

void app_socket_free(struct app_socket *apps)
{
	if (apps == NULL)
		return;
	for (struct waiting_client *client; (client = STAILQ_FIRST(&apps->waiting)) != NULL; memory_free(client)) {
		STAILQ_REMOVE_HEAD(&apps->waiting, next);
		(void)close(client->fd);
	}
	for (struct local_app *app; (app = apps->first) != NULL; memory_free(app))
		apps->first = app->next;
	app_groups_fini(&apps->groups);
	memory_free(apps);
}

static const char *explain_failed_lookup(void *arg, const char *usual)
{
	return engine_explain_level(app_socket_of(arg)->clients->options.engine, usual);
}

const struct resp_applications app_socket_lookups = {.log_in = app_log_in,
						     .has_databases = app_table_has_databases,
						     .has_cache = app_table_has_cache,
						     .get_quota = app_table_get_quota,
						     .describe_cache = app_table_describe_cache,
						     .explain = explain_failed_lookup};

/* New connections -------------------------------------------------------------------------------------- */

static void deny(struct app_socket *apps, int fd, const char *why, const struct client_rejection *rejection)
{
	client_log_rejection(fd, "", why);
	client_turn_away(apps->clients, fd, rejection);
}

static void admit(struct app_socket *apps, int fd, const struct kv_app *row)
{
	struct local_app *app = app_rights_find(apps, row);
	if (app != NULL)
		client_admit(apps->clients, &app->listener, fd);
	else
		(void)close(fd);
}

static void await_table(struct app_socket *apps, int fd, const char *name)
{
	struct bridge_clients *clients = apps->clients;
	bool fits = clients->n_undecided <= clients->options.connections_max / WAITING_SHARE && clients_make_space(clients);
	struct waiting_client *client = fits ? memory_get(sizeof *client) : NULL;
	if (client == NULL) {
		client_turn_away(clients, fd, &client_too_many);
		return;
	}
	*client = (struct waiting_client){
		.query = app_table_request(apps), .deadline_ms = clock_now_ms() + clients->options.config->request_timeout_ms, .fd = fd};
	(void)snprintf(client->name, sizeof client->name, "%s", name);
	clients->n_undecided++;
	STAILQ_INSERT_TAIL(&apps->waiting, client, next);
}

void app_socket_accept(struct app_socket *apps, int fd)
{
	const char *name = "";
	int n = app_groups_identify(&apps->groups, fd, &name);
	const struct kv_app *row = kv_app_table_find(&apps->table, name);
	if (n < 0) {
		service_log_lasting(LOG_WARNING, "accept-failed", NULL, "cannot compare a client's groups with /etc/group: %s",
				    strerror(-n));
		client_turn_away(apps->clients, fd, &not_identified);
	} else if (n == 0) {
		deny(apps, fd, "it is in the group of no application", &no_group);
	} else if (n > 1) {
		deny(apps, fd, "it is in the groups of several applications", &several_groups);
	} else if (row != NULL) {
		admit(apps, fd, row);
	} else {
		await_table(apps, fd, name);
	}
}

/* Returns the deadline of the first client that still waits, or UINT64_MAX. */
static uint64_t decide_waiting(struct app_socket *apps, uint64_t now_ms)
{
	bool stopping = apps->clients->stopping;
	for (struct waiting_client *client; (client = STAILQ_FIRST(&apps->waiting)) != NULL; memory_free(client)) {
		const struct kv_app *row = kv_app_table_find(&apps->table, client->name);
		bool is_decided = row != NULL || apps->answered >= client->query;
		if (!is_decided && !stopping && now_ms < client->deadline_ms)
			return client->deadline_ms;
		STAILQ_REMOVE_HEAD(&apps->waiting, next);
		apps->clients->n_undecided--;
		if (!is_decided || stopping)
			client_turn_away(apps->clients, client->fd,
					 engine_explain_level(apps->clients->options.engine, NULL) != NULL ? &level_is_held : &no_table);
		else if (row != NULL)
			admit(apps, client->fd, row);
		else
			deny(apps, client->fd, "the cluster has no application for its group", &not_defined);
	}
	return UINT64_MAX;
}

/* Usage ------------------------------------------------------------------------------------------------ */

static void add_usage(struct socket_listener *listener, bool for_report, struct kv_applications *applications,
		      uint64_t requests[KV_APPLICATIONS_MAX])
{
	const struct key_space *space = &listener->space;
	const char *prefix = space->prefix_size > 0 ? (const char *)space->prefix : "";
	struct kv_application *row = space->name[0] != '\0' ? kv_applications_add(applications, space->name, prefix) : NULL;
	if (row == NULL)
		return;
	row->connections += listener->n_connections;
	requests[row - applications->rows] += listener->requests - (for_report ? listener->reported : 0);
	if (for_report)
		listener->reported = listener->requests;
}

/* Sockets with the same name are added up, because a socket unit with several ListenStream= lines gives one tenant several sockets. */
void clients_list_applications(const struct bridge_clients *clients, bool for_report, struct kv_applications *ret_applications,
			       uint64_t ret_requests[KV_APPLICATIONS_MAX])
{
	struct sockets *sockets = clients->options.sockets;
	ret_applications->n = 0;
	memset(ret_requests, 0, KV_APPLICATIONS_MAX * sizeof *ret_requests);
	for (unsigned k = 0; k < sockets->n; k++)
		add_usage(&sockets->listeners[k], for_report, ret_applications, ret_requests);
	for (struct local_app *app = sockets->apps->first; app != NULL; app = app->next)
		if (app->is_defined)
			add_usage(&app->listener, for_report, ret_applications, ret_requests);
}

/* The event loop --------------------------------------------------------------------------------------- */

uint64_t app_socket_tick(struct app_socket *apps, uint64_t now_ms)
{
	uint64_t due_ms = app_rights_tick(apps, now_ms);
	due_ms = min_u64(due_ms, decide_waiting(apps, now_ms));
	due_ms = min_u64(due_ms, app_login_tick(apps, now_ms));
	return min_u64(due_ms, app_table_tick(apps, now_ms));
}
