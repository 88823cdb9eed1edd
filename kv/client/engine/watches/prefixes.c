/* Chooses the few prefixes for which the bridge asks the members, and sends the requests for changes. */
#include "kv/client/engine/watches/internal.h"

struct kv_watch_prefix watch_prefix(const struct watch *watch)
{
	return (struct kv_watch_prefix){.bytes = watch->prefix, .size = watch->size, .kind = KV_PREFIX_KEYS};
}

void watch_add_to_cover(const struct watches *watches, const struct watch *watch, struct cover *cover)
{
	if (watch == watches->message_watch)
		cover_add_all(cover, &watches->subscribed);
	else
		(void)cover_add(cover, watch_prefix(watch));
}

void watch_narrow_cover(struct watches *watches)
{
	struct watch_feed *feed = &watches->feed;
	const struct watch *watch;
	feed->cover.n = 0;
	LIST_FOREACH (watch, &watches->all, in_all)
		if (!watch->is_outside)
			watch_add_to_cover(watches, watch, &feed->cover);
	feed->cover_ms = watches->engine->now_ms;
	feed->may_narrow = false;
}

/* Requests --------------------------------------------------------------------------------------------- */

void watch_feed_drop_requests(struct watch_feed *feed)
{
	feed->wait.id = feed->confirmation.id = feed->confirmed_ms = 0;
}

uint64_t watch_next_id(struct watches *watches, unsigned slot)
{
	return request_id(ID_WATCH, ++watches->counter << 8 | slot);
}

bool watch_asks_messages(const struct watches *watches, const struct cover *cover)
{
	_Static_assert(KV_PREFIX_CHANNELS == KV_PREFIX_KINDS - 1, "channels are sorted last");
	return cover->n > 0 && cover_get(cover, cover->n - 1).kind == KV_PREFIX_CHANNELS && !watches->feed.leader_is_old;
}

static void add_prefixes(const struct watches *watches, struct kv_watch *request, const struct cover *cover, unsigned member)
{
	/* A request needs a prefix even if it wants only published messages. Hardly any key has this one. */
	static const uint8_t no_keys[] = {0xff, 0xff, 0xff, 0xff, 0, 0xff};
	const struct members *members = &watches->engine->members;
	/* Only the leader has said what it knows. Any other member is asked for all values and all messages, which the bridge filters. */
	bool knows_kinds = members->leader == (int)member && members->knows_prefix_kinds;
	for (unsigned k = 0; k < cover->n; k++) {
		struct kv_watch_prefix prefix = cover_get(cover, k);
		if (!knows_kinds && prefix.kind == KV_PREFIX_CHANNELS)
			continue;
		if (!knows_kinds)
			prefix.kind = KV_PREFIX_KEYS;
		request->prefixes[request->n_prefixes++] = prefix;
	}
	if (!knows_kinds && watch_asks_messages(watches, cover))
		request->flags |= KV_WATCH_MESSAGES;
	if (request->n_prefixes == 0)
		request->prefixes[request->n_prefixes++] = (struct kv_watch_prefix){.bytes = no_keys, .size = sizeof no_keys};
}

bool watch_ask_changes(struct watches *watches, struct kv_watch *request, const struct cover *cover, unsigned member, uint64_t id)
{
	/* An older leader would reject a request for details. Omitting them loses no attributes, because its cluster has none yet. */
	if (!watches->engine->members.knows_level_7)
		request->flags &= (uint8_t)~KV_WATCH_DETAILS;
	add_prefixes(watches, request, cover, member);
	uint8_t *body = members_add(watches->engine, member, id, KV_REQUEST_WATCH, (uint32_t)kv_watch_size(request));
	if (body != NULL)
		kv_watch_encode(body, request);
	return members_send(watches->engine, member);
}
