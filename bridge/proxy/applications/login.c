/*
 * Authenticates the clients of the applications' port. A client stays with the port's listener, which has no rights, until its password
 * selects an application. It then moves to the listener of that application, until it logs in as another one, as pooled connections do.
 */
#include "bridge/proxy/applications/internal.h"

#include "common/service/service.h"
#include "kv/format/app_password.h"

#include <syslog.h>

/* The log line omits the user name too, because a misconfigured client may send its password as the name. */
static void log_failure(const struct bridge_client *client, const char *why)
{
	char host[RESP_ADDRESS_SIZE] = "";
	client_socket_address(client->fd, true, host);
	char *port = strrchr(host, ':');
	if (port != NULL)
		*port = '\0';
	service_log_about(LOG_NOTICE, "login-failed", host, "a client at %s failed to authenticate at the applications' port: %s", host,
			  why);
}

/* Returns the application that the login opens, or NULL and the reason. */
static const struct kv_app *find_application(const struct app_socket *apps, const struct bytes *name, const struct kv_password_hash *hash,
					     const char **ret_why)
{
	const struct kv_app *row = kv_app_table_find_password(&apps->table, hash);
	if (row == NULL)
		*ret_why = "no application has its password";
	else if (name != NULL && !line_word_is(name, "default") && !line_word_is(name, row->name))
		*ret_why = "its user name is not the application that has its password";
	else
		return row;
	return NULL;
}

static enum resp_lookup join_application(struct app_socket *apps, struct bridge_client *client, const struct kv_app *row, bool is_in_use)
{
	struct local_app *app = app_rights_find(apps, row);
	if (app != NULL && client->listener == &app->listener)
		return RESP_LOOKUP_YES;
	if (is_in_use)
		return RESP_LOOKUP_IN_USE;
	if (app == NULL || client_check_listener_limit(&app->listener) != NULL)
		return RESP_LOOKUP_FULL;
	client->listener->n_connections--;
	client->listener = &app->listener;
	client->listener->n_connections++;
	client->codec_state.space = &app->listener.space;
	client->user = (struct kv_user){.application = app->row.name, .application_size = (uint8_t)strlen(app->row.name)};
	client_copy_rights(client);
	stream_reset(client->stream);
	client_wait_end(&apps->clients->login_waits, &client->login_wait);
	return RESP_LOOKUP_YES;
}

enum resp_lookup app_log_in(void *arg, struct codec_state *codec_state, const struct resp_login *login)
{
	struct app_socket *apps = app_socket_of(arg);
	struct bridge_client *client = client_of_codec(codec_state);
	const char *why = NULL;
	if (!kv_app_password_is_valid(login->password->data, login->password->size)) {
		log_failure(client, "its password does not have the 48 digits that 'raftctl app password' writes");
		return RESP_LOOKUP_NO;
	}
	const struct kv_password_hash hash = kv_app_password_hash(login->password->data, login->password->size);
	const struct kv_app *row = find_application(apps, login->name, &hash, &why);
	if (row == NULL) {
		const enum resp_lookup result = app_table_confirm_absence(apps, client);
		if (result == RESP_LOOKUP_NO)
			log_failure(client, why);
		return result;
	}
	const enum resp_lookup result = join_application(apps, client, row, login->is_in_use);
	if (result == RESP_LOOKUP_YES)
		client->password_id = get_le64(hash.bytes);
	return result;
}

uint64_t app_login_tick(struct app_socket *apps, uint64_t now_ms)
{
	struct client_waits *waits = &apps->clients->login_waits;
	for (struct client_wait *wait; (wait = TAILQ_FIRST(&waits->queue)) != NULL;) {
		if (now_ms < wait->deadline_ms)
			return wait->deadline_ms;
		client_free(wait->client);
	}
	return UINT64_MAX;
}
