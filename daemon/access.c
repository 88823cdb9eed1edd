/*
 * Who may ask this member for what, by the key that a frame comes with. kv/access.h has the table. Without keys everybody may ask for
 * everything, and nothing here costs anything.
 *
 * What this must not know: what the requests do.
 */
#include "server.h"

#include "daemon/base/assert.h"
#include "daemon/metrics/process.h"
#include "daemon/replicator/member_keys.h"
#include "kv/access.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CLIENT_ROLES (1u << KEY_CLIENT | 1u << KEY_OPERATOR | 1u << KEY_MEMBER)

int server_open_keys(struct server *server)
{
	char *message = malloc(REPLICATOR_MESSAGE_MAX);
	if (message == NULL)
		return -ENOMEM;
	int r = member_keys_new(server->config_path, server->config, server->member->id, CLIENT_ROLES, &server->keys,
				message);
	if (r != 0)
		service_log(2, "start-failed", "%s",
			    message); /* the files have changed since the replicator read them */
	free(message);
	return r;
}

bool server_reload_keys(struct server *server, char *message)
{
	if (server->keys == NULL)
		return true;
	if (member_keys_reload(server->keys, message) != 0)
		return false;
	/* The line is gone, and perhaps what the key may do. This matters when a frame asks for more than to reload. */
	if (server->caller_line != NULL)
		server->caller = 0;
	server->caller_line = NULL;
	transport_set_keys(server->transport, &server->keys->zmq);
	return replicator_reload_keys(server->replicator, message) == 0;
}

/* Frames --------------------------------------------------------------------------------------------------- */

static uint32_t callers_of(const struct server *server, const struct key_line *line)
{
	switch (line->role) {
	case KEY_CLIENT:
		return KV_CALLER_CLIENT;
	case KEY_OPERATOR:
		return KV_CALLER_OPERATOR;
	case KEY_MEMBER:
		return line->member == server->member->id ? KV_CALLER_ITSELF : KV_CALLER_MEMBER;
	case KEY_CLUSTER:
		break;
	}
	return 0; /* the guard lets no such key in */
}

bool server_identify(struct server *server, const struct transport_event *event)
{
	if (event->type == TRANSPORT_KEY_REMOVED)
		service_log(5, "refused-key", "closed the connection of a client at %s: its key %s was removed",
			    event->address, event->text);
	if (event->type == TRANSPORT_STRANGER_CLOSED)
		service_log(4, "refused-handshake", "closed a connection from %s in its handshake: %s", event->address,
			    event->text);
	server->caller_line = event->key_line;
	server->caller_address = event->address;
	server->caller = event->key_line != NULL ? callers_of(server, event->key_line) : KV_CALLER_ANYBODY;
	return event->type == TRANSPORT_FRAME;
}

bool server_may_ask(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	static const char *const whose[] = {
		[KEY_CLIENT] = "a client's key", [KEY_OPERATOR] = "an operator's key", [KEY_MEMBER] = "a member's key"};
	unsigned callers = kv_access_callers(item->type);
	char text[200];

	if ((server->caller & callers) != 0)
		return true;
	const struct key_line *line = server->caller_line;
	if (line != NULL)
		(void)snprintf(text, sizeof(text), "%s may not %s; use %s", whose[line->role],
			       kv_access_verb(item->type),
			       (callers & KV_CALLER_CLIENT) != 0 ? "the key of a client or an operator"
								 : "the key of an operator");
	else
		(void)snprintf(text, sizeof(text), "the list of keys has just been read again; ask once more");
	struct kv_answer_body answer = {.answer = KV_ANSWER_REFUSED,
					.number = server->status.leader,
					.term = server->status.term,
					.data = (const uint8_t *)text,
					.size = (uint32_t)strlen(text)};
	clients_answer(&server->clients, client, item->id, &answer, false);
	if (line != NULL)
		service_log(4, "refused-request",
			    "refused a request from %s: the key of line %u in authorized_keys (%s) may not %s",
			    server->caller_address, line->line,
			    line->comment[0] != '\0' ? line->comment : "without a comment", kv_access_verb(item->type));
	return false;
}

void server_report_refused(struct server *server)
{
	struct key_refused refused;
	char text[KEY_TEXT_SIZE];

	if (server->keys == NULL || !key_guard_take_refused(server->keys->guard, metrics_now_us(), &refused))
		return;
	service_log(4, "refused-key", "refused a connection from %s to the clients' port: key %s %s", refused.address,
		    key_format(&refused.key, text),
		    refused.has_line ? "is the cluster's, which only members serve with" : "is not in authorized_keys");
}
