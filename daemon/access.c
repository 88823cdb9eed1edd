/*
 * Who may ask this member for what, by the key that a frame comes with. kv/protocol/access.h has the table. Without keys everybody may ask for
 * everything, and nothing here costs anything.
 *
 * What this must not know: what the requests do.
 */
#include "daemon/server.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/keys/view.h"
#include "daemon/metrics/process.h"
#include "daemon/replicator/member_keys.h"
#include "kv/protocol/access.h"
#include "kv/protocol/admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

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
	if (r != 0)
		return r;
	replicator_keep_keys_in_log(server->replicator);
	server_follow_keys(server);
	return 0;
}

void server_follow_keys(struct server *server)
{
	if (server->keys == NULL)
		return;
	const struct replica_keys *keys = replicator_get_keys(server->replicator);
	if (member_keys_follow(server->keys, keys) && server->transport != NULL)
		transport_set_keys(server->transport, &server->keys->zmq);
	server->keys_are_current =
		server->keys->generation == keys->generation && replicator_keys_are_current(server->replicator);
}

static bool is_in_log(const struct replica_keys *keys)
{
	return keyring_stamp(keys->list).version > 0;
}

const char *server_explain_key_file(const struct server *server)
{
	return is_in_log(replicator_get_keys(server->replicator))
		       ? "nothing has changed. The list of access keys is in the cluster's log: 'raftctl key' changes "
			 "it"
		       : "authorized_keys was read again; nothing else has changed";
}

/* The clients' port gets the new list at the end of the turn, before the reload is answered. */
bool server_reload_keys(struct server *server, char *message)
{
	if (server->keys == NULL)
		return true;
	const struct replica_keys *keys = replicator_get_keys(server->replicator);
	uint64_t before = keys->file_digest;
	if (replicator_reload_keys(server->replicator, message) != 0)
		return false;
	bool was_edited =
		keys->file_digest != before || keyring_stamp(keys->file).version == keyring_stamp(keys->list).version;
	if (is_in_log(keys) && was_edited && keys->file_digest != keyring_digest(keys->list))
		service_log(4, "keys-changed",
			    "ignored a change of authorized_keys: the list of access keys is in the cluster's log. Use "
			    "'raftctl key add' and 'raftctl key remove'");
	return true;
}

/* Requests about the list ---------------------------------------------------------------------------------- */

static void refuse(struct server *server, struct client *client, uint64_t id, const char *text)
{
	struct kv_answer_body answer = {.answer = KV_ANSWER_REFUSED,
					.number = server->status.leader,
					.term = server->status.term,
					.data = (const uint8_t *)text,
					.size = (uint32_t)strlen(text)};
	clients_answer(&server->clients, client, id, &answer, false);
}

static void answer_view(struct server *server, struct client *client, uint64_t id)
{
	const struct replica_keys *keys = replicator_get_keys(server->replicator);
	struct key_view view = {.member_key = keys->own.member,
				.cluster_key = keys->own.cluster,
				.started_s =
					(uint64_t)time(NULL) - (clock_ms(CLOCK_MONOTONIC) - server->started_ms) / 1000u,
				.file_time_s = keyring_file_time_s(keys->file),
				.can_use_log = server->status.level >= RAFT_LEVEL_KEYS,
				.is_current = keys->confirmed && !server->status.former,
				.list = keys->list,
				.used_s = calloc(keyring_size(keys->list), sizeof(uint64_t))};
	if (view.used_s == NULL) {
		clients_answer_plain(&server->clients, client, id, KV_ANSWER_BUSY, 0, false);
		return;
	}
	for (size_t k = 0; k < keyring_size(keys->list); k++)
		view.used_s[k] = key_guard_last_use_s(server->keys->guard, &keyring_at(keys->list, k)->key);
	uint8_t *data = clients_answer_data(&server->clients, client, id, (uint32_t)key_view_size(keys->list));
	if (data != NULL)
		key_view_encode(&view, data);
	free(view.used_s);
}

void server_add_cluster_keys(const struct server *server, struct kv_membership *membership)
{
	struct key cluster_keys[KEYRING_CLUSTER_KEYS_MAX];
	_Static_assert(sizeof(cluster_keys) == sizeof(membership->cluster_keys), "the same keys");
	if (server->keys == NULL || !is_in_log(replicator_get_keys(server->replicator)))
		return;
	unsigned n = keyring_cluster_keys(replicator_get_keys(server->replicator)->list, cluster_keys);
	membership->n_cluster_keys = (uint8_t)n;
	memcpy(membership->cluster_keys, cluster_keys, n * sizeof(cluster_keys[0]));
}

void server_answer_keys(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	if (item->size != 0)
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
	else if (server->keys == NULL)
		refuse(server, client, item->id, "this member has no access keys");
	else if (key_view_size(replicator_get_keys(server->replicator)->list) > KV_PAGE_SIZE_MAX)
		refuse(server, client, item->id, "the list of access keys is too long for an answer");
	else
		answer_view(server, client, item->id);
}

/* The key of a member changes the list only while that member is in the cluster. */
static bool is_outside(const struct server *server, const struct key_line *line)
{
	struct replicator_membership membership;
	if (line == NULL || line->role != KEY_MEMBER)
		return false;
	replicator_get_membership(server->replicator, &membership);
	for (unsigned k = 0; k < membership.n_members; k++)
		if (membership.members[k].id == line->member)
			return false;
	return true;
}

static int change_keys(struct server *server, const struct keyring *next, char why[KEY_WHY_SIZE])
{
	const struct key_line *line = server->caller_line;
	if (server->keys == NULL || is_outside(server, line)) {
		(void)snprintf(why, KEY_WHY_SIZE, "this needs the key of an operator, or of a member of the cluster");
		return REPLICATOR_E_MEMBERSHIP;
	}
	int r = replicator_change_keys(server->replicator, next, why);
	if (r == 0)
		service_log(5, "keys-changed", "a request from %s changes the list of access keys; its key: %s %s",
			    server->caller_address, line != NULL ? key_role_name(line->role) : "none",
			    line != NULL ? line->comment : "");
	return r;
}

void server_change_keys(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	struct keyring *next = NULL;
	char why[KEY_WHY_SIZE];
	if (item->size > KEYRING_BYTES_MAX || keyring_decode(item->body, item->size, &next) != 0) {
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
		return;
	}
	int r = change_keys(server, next, why);
	(void)keyring_free(next); /* always NULL */
	if (r == REPLICATOR_E_MEMBERSHIP || r == REPLICATOR_E_BUSY)
		refuse(server, client, item->id, why[0] != '\0' ? why : server_refusal_from(r));
	else if (r == REPLICATOR_E_STALE)
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_NOT_FOUND, 0, false);
	else
		server_answer_result(server, client, item->id, r == REPLICATOR_E_PENDING ? REPLICATOR_E_NOT_READY : r,
				     false);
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
	if (event->key_line != NULL)
		key_guard_note_use(server->keys->guard, event->key_line, (uint64_t)time(NULL));
	return event->type == TRANSPORT_FRAME;
}

/* A member that was away may still accept a key that the cluster has removed. Until it has followed a leader, it tells others only how it
 * is. Its own key may do all that it may otherwise: that host has the data anyway. False: the request has its answer. */
static bool may_ask_early(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	char text[240];

	switch (item->type) {
	case KV_REQUEST_STATUS:
	case KV_REQUEST_LEADER:
	case KV_REQUEST_MEMBERS:
	case KV_REQUEST_BEATS:
	case KV_REQUEST_STORY:
	case KV_REQUEST_KEYS:
	case KV_REQUEST_RELOAD:
	case KV_REQUEST_BOOTSTRAP: /* only a member without data does it */
		return true;
	case KV_REQUEST_DUMP:
	case KV_REQUEST_LOG:
	case KV_REQUEST_BACKUP:
	case KV_REQUEST_SNAPSHOT:
		if (server->status.leader != 0)
			break;
		(void)snprintf(
			text, sizeof(text),
			"it has heard no leader since its start, so it cannot know which keys were removed. On its "
			"host, 'dump' and 'backup' work with --key /etc/raft/private/member-%" PRIu64 ".key",
			server->member->id);
		refuse(server, client, item->id, text);
		return false;
	case KV_REQUEST_COMMAND:
	case KV_REQUEST_TRANSFER:
	case KV_REQUEST_CHANGE:
	case KV_REQUEST_CHANGE_KEYS:
		if (server->status.role != RAFT_LEADER)
			return true; /* the answer names the leader */
		break;
	default:
		break;
	}
	clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_NOT_READY, 0, false);
	return false;
}

bool server_may_ask(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	static const char *const whose[] = {
		[KEY_CLIENT] = "a client's key", [KEY_OPERATOR] = "an operator's key", [KEY_MEMBER] = "a member's key"};
	const struct key_line *line = server->caller_line;
	unsigned callers = kv_access_callers(item->type);
	char text[200], key[KEY_TEXT_SIZE];

	if ((server->caller & callers) != 0)
		return server->keys_are_current || server->caller == KV_CALLER_ITSELF ||
		       may_ask_early(server, client, item);
	(void)snprintf(text, sizeof(text), "%s may not %s; use %s", whose[line->role], kv_access_verb(item->type),
		       (callers & KV_CALLER_CLIENT) != 0 ? "the key of a client or an operator"
							 : "the key of an operator");
	refuse(server, client, item->id, text);
	service_log(4, "refused-request", "refused a request from %s: the key %s (%s) may not %s",
		    server->caller_address, key_format(&line->key, key),
		    line->comment[0] != '\0' ? line->comment : "without a name", kv_access_verb(item->type));
	return false;
}

void server_report_refused(struct server *server)
{
	struct key_refused refused;
	char text[KEY_TEXT_SIZE];

	if (server->keys == NULL || !key_guard_take_refused(server->keys->guard, clock_us(CLOCK_MONOTONIC), &refused))
		return;
	service_log(4, "refused-key", "refused a connection from %s to the clients' port: key %s %s", refused.address,
		    key_format(&refused.key, text),
		    refused.has_line ? "is the cluster's, which only members serve with"
				     : "is not in the list of access keys");
}
