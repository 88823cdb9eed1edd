/* Derives the rights of each application on this host from the cluster's table, and disconnects the clients that a change affects. */
#include "bridge/proxy/applications/internal.h"

#include "common/service/service.h"
#include "kv/format/database.h"
#include "kv/format/extended_app_table.h"

#include <sys/socket.h>
#include <syslog.h>

/* A disconnected client keeps its locks as long as after a crash of the bridge, because it may be using them until it notices. */
#define KEEP_LOCKS_MS 10000U

/* A read-only client with the same prefix only reads along, and has no keys of its own. */
static bool includes_keys_of(const struct kv_app *row, const char *other_prefix, bool is_other_read_only)
{
	const size_t size = strlen(row->prefix);
	return strncmp(other_prefix, row->prefix, size) == 0 && !(is_other_read_only && other_prefix[size] == '\0');
}

/* No client can select a database above 0 before the cluster has a password or `raftctl upgrade-redis` has run. Until the table of
 * applications has such a setting of 1.1, a prefix such as "." therefore keeps the right to flush that it had in 1.0. */
static bool overlaps_databases(const struct kv_app_table *table, const struct kv_app *row)
{
	return kv_app_table_has_extensions(table) &&
	       strncmp(row->prefix, KV_DATABASES_FOLDER, strnlen(row->prefix, strlen(KV_DATABASES_FOLDER))) == 0;
}

/* Returns true if the application's prefix includes no keys of another application, of a section [socket NAME], or of a database. */
static bool owns_its_keys(const struct app_socket *apps, const struct kv_app *row)
{
	const struct config *config = apps->clients->options.config;
	for (const struct kv_app *other = apps->table.rows; other < apps->table.rows + apps->table.n; other++)
		if (other != row && includes_keys_of(row, other->prefix, other->read_only))
			return false;
	for (const struct config_socket *other = config->sockets; other < config->sockets + config->n_sockets; other++)
		if (includes_keys_of(row, other->prefix, other->access == CONFIG_ACCESS_READ))
			return false;
	return row->prefix[0] != '\0' && !overlaps_databases(&apps->table, row);
}

static void update_flush_right(const struct app_socket *apps, struct socket_listener *listener, const struct kv_app *row)
{
	const uint32_t setting = apps->clients->options.config->redis_flush;
	const bool is_owner = owns_its_keys(apps, row);
	listener->may_flush = setting == CONFIG_FLUSH_OWN_KEYS ? is_owner && !row->read_only : setting == 1;
	listener->forbids_flush = setting == 0;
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
	app->row = *row;
	app->listener.space.may_write = !row->read_only;
	update_flush_right(apps, &app->listener, row);
	app->listener.connections_max = row->connections_max != 0 ? row->connections_max : UINT32_MAX;
}

struct local_app *app_rights_find(struct app_socket *apps, const struct kv_app *row)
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

/* Disconnecting ---------------------------------------------------------------------------------------- */

/* Disconnects the live clients of `app` for which `is_affected` is true, or those of all sockets if `app` is NULL. Returns their number. */
static unsigned disconnect_clients(struct app_socket *apps, const struct local_app *app,
				   bool (*is_affected)(const struct bridge_client *, const struct local_app *), uint64_t now_ms)
{
	struct bridge_client *client;
	unsigned n = 0;
	TAILQ_FOREACH (client, &apps->clients->all, all) {
		if ((app != NULL && client->listener != &app->listener) || client->state >= CLIENT_REVOKED || !is_affected(client, app))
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
	return n;
}

static bool has_lost_rights(const struct bridge_client *client, const struct local_app *app)
{
	(void)client;
	return app->lost_rights;
}

static bool has_ended_password(const struct bridge_client *client, const struct local_app *app)
{
	for (unsigned k = 0; k < app->row.n_passwords; k++)
		if (client->password_id == get_le64(app->row.passwords[k].bytes))
			return false;
	return client->codec_state.by_password;
}

static bool awaits_databases(const struct bridge_client *client, const struct local_app *app)
{
	(void)app;
	return resp_awaits_databases(client->clients->resp, &client->codec_state);
}

static void enforce_row(struct app_socket *apps, struct local_app *app, uint64_t now_ms)
{
	update_rights(apps, app, kv_app_table_find(&apps->table, app->row.name));
	if (app->listener.n_connections == 0)
		return;
	unsigned n = disconnect_clients(apps, app, app->lost_rights ? has_lost_rights : has_ended_password, now_ms);
	if (n > 0 && app->lost_rights)
		service_log(LOG_NOTICE, "application-revoked", "the application %s %s; closed its %u connections", app->row.name,
			    app->is_defined ? "is now read-only" : "was removed", n);
	else if (n > 0)
		service_log(LOG_NOTICE, "application-revoked", "a password of the application %s has ended; closed its %u connections",
			    app->row.name, n);
}

static void enforce_table(struct app_socket *apps, uint64_t now_ms)
{
	struct bridge_client *client;
	apps->enforced_version = apps->table.extended_version;
	for (struct local_app *app = apps->first; app != NULL; app = app->next)
		enforce_row(apps, app, now_ms);
	TAILQ_FOREACH (client, &apps->clients->all, all)
		client_copy_rights(client);
	/* A client that has ignored the rejection of its SELECT can use no keys, and sends SELECT again only on a new connection. */
	unsigned n = apps->table.has_databases ? disconnect_clients(apps, NULL, awaits_databases, now_ms) : 0;
	if (n > 0)
		service_log(LOG_NOTICE, "databases-enabled",
			    "the cluster now has Redis databases; closed %u connections whose SELECT was rejected", n);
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

uint64_t app_rights_tick(struct app_socket *apps, uint64_t now_ms)
{
	if (apps->enforced_version != apps->table.extended_version)
		enforce_table(apps, now_ms);
	/* A stopping engine leaves the locks in the store until their lease ends. */
	if (now_ms >= apps->release_ms || (apps->clients->stopping && apps->release_ms != UINT64_MAX))
		release_revoked(apps);
	return apps->release_ms;
}
