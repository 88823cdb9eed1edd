#include "bridge/front/app_socket.h"

#include "bridge/shared/app_groups.h"
#include "bridge/front/internal.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <stdio.h>
#include <sys/socket.h>
#include <syslog.h>
#include <unistd.h>

#define POLL_MS 5000U
#define RETRY_MS 250U
/* A disconnected client keeps its locks as long as after a crash of the bridge, because it may be using them until it notices. */
#define KEEP_LOCKS_MS 10000U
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
static const struct client_rejection not_identified = {"ERR busy the bridge cannot check the groups of this process; see its journal\n",
						       "-ERR the bridge cannot check the groups of this process; see its journal\r\n"};

struct waiting_client {
	STAILQ_ENTRY(waiting_client) next;
	uint64_t query; /* The reply to this query or to a later one decides. */
	uint64_t deadline_ms;
	int fd;
	char name[KV_APP_NAME_MAX + 1];
};

struct app_socket {
	struct bridge_clients *clients;
	struct app_groups groups;
	struct local_app *first;
	STAILQ_HEAD(, waiting_client) waiting;
	uint64_t asked, answered; /* the numbers of the last query that was sent, and of the last that was answered */
	uint64_t ask_ms;	  /* the earliest time of the next query */
	uint64_t poll_ms;	  /* the time at which the table needs a query although no client waits */
	uint64_t release_ms;	  /* the time at which revoked clients are freed, or UINT64_MAX */
	uint64_t enforced_version;
	struct kv_app_table table;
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

struct local_app *app_socket_first(const struct app_socket *apps)
{
	return apps->first;
}

/* Rights ----------------------------------------------------------------------------------------------- */

/* A read-only client with the same prefix only reads along, and has no keys of its own. */
static bool includes_keys_of(const struct kv_app *row, const char *other_prefix, bool is_other_read_only)
{
	const size_t size = strlen(row->prefix);
	return strncmp(other_prefix, row->prefix, size) == 0 && !(is_other_read_only && other_prefix[size] == '\0');
}

/* Returns true if the application's prefix includes no keys of another application, or of a section [socket NAME]. */
static bool owns_its_keys(const struct app_socket *apps, const struct kv_app *row)
{
	const struct config *config = apps->clients->options.config;
	for (const struct kv_app *other = apps->table.rows; other < apps->table.rows + apps->table.n; other++)
		if (other != row && includes_keys_of(row, other->prefix, other->read_only))
			return false;
	for (const struct config_socket *other = config->sockets; other < config->sockets + config->n_sockets; other++)
		if (includes_keys_of(row, other->prefix, other->access == CONFIG_ACCESS_READ))
			return false;
	return row->prefix[0] != '\0';
}

static void update_flush_right(const struct app_socket *apps, struct socket_listener *listener, const struct kv_app *row)
{
	const uint32_t setting = apps->clients->options.config->redis_flush;
	const bool is_owner = owns_its_keys(apps, row);
	listener->may_flush = setting == CONFIG_FLUSH_OWN_KEYS ? is_owner && !row->read_only : setting == 1;
	if (is_owner)
		listener->flush_advice = "raft.conf forbids it. To let applications clear their own keys and locks, remove the line "
					 "redis_flush = no from section [bridge], and restart raft-bridge";
	else
		listener->flush_advice = "the prefix of this application includes keys that are not its own. Use a separate prefix; see "
					 "'raftctl app list' and the sections [socket NAME] of raft.conf";
}

static void update_rights(const struct app_socket *apps, struct local_app *app, const struct kv_app *row)
{
	app->is_defined = row != NULL && strcmp(row->prefix, app->row.prefix) == 0;
	app->lost_rights = !app->is_defined || (row->read_only && app->listener.space.may_write);
	if (!app->is_defined)
		return;
	app->listener.space.may_write = !row->read_only;
	update_flush_right(apps, &app->listener, row);
	app->listener.connections_max = row->connections_max != 0 ? row->connections_max : UINT32_MAX;
}

/* Returns NULL if out of memory. */
static struct local_app *find_or_add(struct app_socket *apps, const struct kv_app *row)
{
	struct local_app *app = apps->first;
	while (app != NULL && (strcmp(app->row.name, row->name) != 0 || strcmp(app->row.prefix, row->prefix) != 0))
		app = app->next;
	if (app != NULL || (app = memory_get(sizeof *app)) == NULL)
		return app;
	*app = (struct local_app){.next = apps->first, .row = *row, .listener = {.fd = -1, .by_group = true}};
	key_space_init(&app->listener.space, app->row.name, (const uint8_t *)app->row.prefix, strlen(row->prefix), false);
	update_rights(apps, app, row);
	apps->first = app;
	return app;
}

static void disconnect_clients(struct app_socket *apps, const struct local_app *app, uint64_t now_ms)
{
	struct bridge_client *client;
	unsigned n = 0;
	TAILQ_FOREACH (client, &apps->clients->all, all) {
		if (client->listener != &app->listener || client->state >= CLIENT_REVOKED)
			continue;
		n++;
		if (!stream_holds(client->stream)) {
			client_kill(client);
			continue;
		}
		client_revoke(client);
		(void)shutdown(client->fd, SHUT_RDWR); /* This fails only if the client has left. */
		apps->release_ms = now_ms + KEEP_LOCKS_MS;
	}
	if (n > 0)
		service_log(LOG_NOTICE, "application-revoked", "the application %s %s; closed its %u connections", app->row.name,
			    app->is_defined ? "is now read-only" : "was removed", n);
}

static void enforce_table(struct app_socket *apps, uint64_t now_ms)
{
	apps->enforced_version = apps->table.version;
	for (struct local_app *app = apps->first; app != NULL; app = app->next) {
		update_rights(apps, app, kv_app_table_find(&apps->table, app->row.name));
		if (app->lost_rights && app->listener.n_connections > 0)
			disconnect_clients(apps, app, now_ms);
	}
	struct bridge_client *client;
	TAILQ_FOREACH (client, &apps->clients->all, all) {
		client->codec_state.may_flush = client->listener->may_flush;
		client->codec_state.flush_advice = client->listener->flush_advice;
	}
}

static void release_revoked(struct app_socket *apps)
{
	struct bridge_client *client;
	apps->release_ms = UINT64_MAX;
	TAILQ_FOREACH (client, &apps->clients->all, all) {
		if (client->state == CLIENT_REVOKED)
			client_kill(client);
	}
}

/* New connections -------------------------------------------------------------------------------------- */

static void deny(struct app_socket *apps, int fd, const char *why, const struct client_rejection *rejection)
{
	client_log_rejection(fd, "", why);
	client_turn_away(apps->clients, fd, rejection);
}

static void admit(struct app_socket *apps, int fd, const struct kv_app *row)
{
	struct local_app *app = find_or_add(apps, row);
	if (app != NULL)
		client_admit(apps->clients, &app->listener, fd);
	else
		(void)close(fd);
}

static void await_table(struct app_socket *apps, int fd, const char *name)
{
	struct bridge_clients *clients = apps->clients;
	uint32_t max = clients->options.connections_max;
	bool fits = clients->n_undecided <= max / WAITING_SHARE && clients->n + clients->n_undecided < max;
	struct waiting_client *client = fits ? memory_get(sizeof *client) : NULL;
	if (client == NULL) {
		client_turn_away(clients, fd, &client_too_many);
		return;
	}
	*client = (struct waiting_client){
		.query = apps->asked + 1, .deadline_ms = clock_now_ms() + clients->options.config->request_timeout_ms, .fd = fd};
	(void)snprintf(client->name, sizeof client->name, "%s", name);
	if (clients->n_undecided++ == 0)
		apps->ask_ms = 0;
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
			client_turn_away(apps->clients, client->fd, &no_table);
		else if (row != NULL)
			admit(apps, client->fd, row);
		else
			deny(apps, client->fd, "the cluster has no application for its group", &not_defined);
	}
	return UINT64_MAX;
}

/* Fetching the table ----------------------------------------------------------------------------------- */

static void ask_leader(struct app_socket *apps, uint64_t now_ms)
{
	struct engine *engine = apps->clients->options.engine;
	uint8_t version[sizeof apps->table.version];
	put_le64(version, apps->table.version);
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		const struct engine_member member = engine_get_member(engine, k, now_ms);
		if (!member.leads || member.silent)
			continue;
		apps->ask_ms = now_ms + RETRY_MS;
		(void)engine_ask(engine, k, ++apps->asked << 8 | KV_REQUEST_APP_TABLE, KV_REQUEST_APP_TABLE, version, sizeof version,
				 now_ms);
	}
}

/* Returns false if the reply does not show the leader's table. */
static bool receive_table(struct kv_app_table *table, const struct kv_answer_body *answer)
{
	if (answer->answer == KV_ANSWER_BAD_REQUEST || answer->answer == KV_ANSWER_REFUSED)
		return kv_app_table_decode(NULL, 0, table); /* A leader before 0.7 has no applications. */
	if (answer->answer != KV_ANSWER_OK)
		return false;
	bool is_omitted = answer->size == 0 && answer->number != 0;
	return is_omitted ? answer->number == table->version : kv_app_table_decode(answer->data, answer->size, table);
}

bool app_socket_reply(struct app_socket *apps, uint64_t id, const struct kv_answer_body *answer)
{
	if ((uint8_t)id != KV_REQUEST_APP_TABLE)
		return false;
	if (id >> 8 > apps->answered && receive_table(&apps->table, answer)) {
		apps->answered = id >> 8;
		apps->poll_ms = apps->ask_ms + POLL_MS - RETRY_MS;
	}
	return true;
}

uint64_t app_socket_tick(struct app_socket *apps, uint64_t now_ms)
{
	if (apps->enforced_version != apps->table.version)
		enforce_table(apps, now_ms);
	/* A stopping engine leaves the locks in the store until their lease ends. */
	if (now_ms >= apps->release_ms || (apps->clients->stopping && apps->release_ms != UINT64_MAX))
		release_revoked(apps);
	uint64_t due_ms = min_u64(decide_waiting(apps, now_ms), apps->release_ms);
	bool has_waiting = !STAILQ_EMPTY(&apps->waiting);
	if (!has_waiting && apps->table.n == 0)
		return due_ms;
	uint64_t ask_ms = has_waiting ? apps->ask_ms : max_u64(apps->ask_ms, apps->poll_ms);
	if (now_ms < ask_ms)
		return min_u64(due_ms, ask_ms);
	ask_leader(apps, now_ms);
	return min_u64(due_ms, now_ms + RETRY_MS);
}
