/*
 * What operators ask of a member: the membership and its changes, founding, snapshots, backups. What this must not know:
 * elections, the disk.
 */
#include "daemon/answers.h"
#include "daemon/server.h"

#include "daemon/base/assert.h"
#include "kv/protocol/admin.h"

#include <errno.h>
#include <string.h>

_Static_assert((int)KV_CHANGE_ADD == (int)REPLICATOR_ADD && (int)KV_CHANGE_REMOVE == (int)REPLICATOR_REMOVE &&
		       (int)KV_CHANGE_PROMOTE == (int)REPLICATOR_PROMOTE && (int)KV_CHANGE_MOVE == (int)REPLICATOR_MOVE,
	       "the same numbers");

void server_refuse(struct server *server, struct client *client, uint64_t id, const char *text)
{
	struct kv_answer_body answer = {.answer = KV_ANSWER_REFUSED,
					.number = server->status.leader,
					.term = server->status.term,
					.data = (const uint8_t *)text,
					.size = (uint32_t)strlen(text)};
	clients_answer(&server->clients, client, id, &answer, false);
}

static void answer_members(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	struct replicator_membership from;
	struct kv_membership to;
	replicator_get_membership(server->replicator, &from);
	answers_membership(&from, &to);
	if (item->size == 1 && item->body[0] == KV_MEMBERS_WITH_KEYS)
		server_add_cluster_keys(server, &to);
	size_t size = kv_membership_size(&to);
	uint8_t *data = clients_answer_data(&server->clients, client, item->id, (uint32_t)size);
	if (data != NULL)
		kv_membership_encode(data, &to);
}

static void take_change(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	struct kv_change from;
	uint64_t index = 0;
	if (!kv_change_decode(item->body, item->size, &from)) {
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
		return;
	}
	struct replicator_change to = {.type = (enum replicator_change_type)from.type,
				       .id = from.id,
				       .stay_learner = (from.flags & KV_CHANGE_STAY_LEARNER) != 0,
				       .peer = from.peer,
				       .client = from.client,
				       .if_index = from.if_index};
	int r = replicator_change(server->replicator, &to, &index);
	if (r == 0)
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_OK, index, false);
	else if (r == REPLICATOR_E_NOT_LEADER)
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_NOT_LEADER, server->status.leader,
				     false);
	else
		server_refuse(server, client, item->id, server_refusal_from(r));
}

static void take_bootstrap(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	int r = replicator_bootstrap(server->replicator);
	if (r == 0)
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_OK, 0, false);
	else
		server_refuse(server, client, item->id,
			      r == REPLICATOR_E_MEMBERSHIP ? "this member already belongs to a cluster"
							   : server_refusal_from(r));
}

static void take_snapshot(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	int r = replicator_snapshot(server->replicator);
	if (r == 0)
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_OK, 0, false);
	else
		server_refuse(server, client, item->id, server_refusal_from(r));
}

static void answer_beats(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	struct replicator_beat beats[KV_BEATS_MAX];
	struct replicator_metrics metrics;
	const struct replicator_status *status = &server->status;
	uint64_t after;
	if (!kv_beats_request_decode(item->body, item->size, &after)) {
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
		return;
	}
	replicator_get_metrics(server->replicator, &metrics, sizeof metrics);
	struct kv_beats answer = {.id = status->id,
				  .role = status->role,
				  .term = status->term,
				  .leader = status->leader,
				  .heartbeat_us = (uint64_t)server->config->heartbeat_ms * 1000u,
				  .voters = metrics.n_voters,
				  .newest = metrics.beat};
	answers_beats(beats, replicator_get_beats(server->replicator, after, beats, KV_BEATS_MAX), &answer);
	uint8_t *data = clients_answer_data(&server->clients, client, item->id, (uint32_t)kv_beats_size(&answer));
	if (data != NULL)
		kv_beats_encode(data, &answer);
}

static void answer_replication(struct server *server, struct client *client, uint64_t id)
{
	struct replicator_metrics metrics;
	struct kv_replication answer;
	replicator_get_status(server->replicator, &server->status, sizeof server->status);
	if (server->status.role != RAFT_LEADER) {
		clients_answer_plain(&server->clients, client, id, KV_ANSWER_NOT_LEADER, server->status.leader, false);
		return;
	}
	replicator_get_metrics(server->replicator, &metrics, sizeof metrics);
	answers_replication(&server->status, &metrics, &answer);
	uint8_t *data = clients_answer_data(&server->clients, client, id, (uint32_t)kv_replication_size(&answer));
	if (data != NULL)
		kv_replication_encode(data, &answer);
}

static void take_reload(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	struct server_text text;
	bool done = server_reload(server, &text);
	struct kv_answer_body answer = {.answer = done ? KV_ANSWER_OK : KV_ANSWER_REFUSED,
					.term = server->status.term,
					.data = (const uint8_t *)text.text,
					.size = (uint32_t)strlen(text.text)};
	clients_answer(&server->clients, client, item->id, &answer, false);
}

bool server_take_admin(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	switch (item->type) {
	case KV_REQUEST_MEMBERS:
		answer_members(server, client, item);
		return true;
	case KV_REQUEST_CHANGE:
		take_change(server, client, item);
		return true;
	case KV_REQUEST_BOOTSTRAP:
		take_bootstrap(server, client, item);
		return true;
	case KV_REQUEST_BEATS:
		answer_beats(server, client, item);
		return true;
	case KV_REQUEST_REPLICATION:
		answer_replication(server, client, item->id);
		return true;
	case KV_REQUEST_STORY:
		server_answer_story(server, client, item);
		return true;
	case KV_REQUEST_SNAPSHOT:
		take_snapshot(server, client, item);
		return true;
	case KV_REQUEST_STEP_TIME:
		server_take_time_step(server, client, item);
		return true;
	case KV_REQUEST_RELOAD:
		take_reload(server, client, item);
		return true;
	default:
		return false;
	}
}
