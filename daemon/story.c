/*
 * What happened lately, for those who look at the cluster: a short list of the journal's lines about elections, alarms and members, and
 * since when the leader leads. What this must not know: who looks.
 */
#include "daemon/base/clock.h"
#include "daemon/server.h"

#include "daemon/metrics/process.h"

static void observe(void *arg, int level, const char *event, const struct service_fields *fields, const char *text)
{
	struct server *server = arg;
	const struct kv_story_event about = {.at_ms = clock_ms(CLOCK_MONOTONIC),
					     .member = server->member->id,
					     .term = fields->term,
					     .leader = fields->leader,
					     .peer = fields->peer,
					     .level = (uint8_t)level};
	kv_story_note_line(&server->story, event, text, &about);
}

void server_begin_story(struct server *server)
{
	/* Numbers go on after those of the process before, so that a reader misses nothing. */
	server->story.newest = clock_ms(CLOCK_REALTIME) / 1000 << 20;
	service_set_observer(observe, server);
}

void server_answer_story(struct server *server, struct client *client, const struct kv_frame_item *item)
{
	uint64_t after;
	if (!kv_story_request_decode(item->body, item->size, &after)) {
		clients_answer_plain(&server->clients, client, item->id, KV_ANSWER_BAD_REQUEST, 0, false);
		return;
	}
	uint8_t *data =
		clients_answer_data(&server->clients, client, item->id, (uint32_t)kv_story_size(&server->story, after));
	if (data != NULL)
		kv_story_encode(data, &server->story, after, clock_ms(CLOCK_MONOTONIC));
}

void server_note_leader(struct server *server)
{
	const struct replicator_status *status = &server->status;
	if (status->leader == server->leader_seen && status->term == server->leader_seen_term)
		return;
	server->leader_seen = status->leader;
	server->leader_seen_term = status->term;
	server->leader_since_us = clock_us(CLOCK_MONOTONIC);
}

uint64_t server_leader_us(const struct server *server)
{
	return server->leader_seen == 0 ? 0 : clock_us(CLOCK_MONOTONIC) - server->leader_since_us;
}
