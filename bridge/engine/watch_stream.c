/*
 * See watch_internal.h: the request that all followers share.
 *
 * The leader answers it as soon as there is a change. Once a second, and when somebody has opened a watch, another request takes its place that
 * a majority confirms: only then it is known that nothing was changed.
 */
#include "bridge/engine/watch_internal.h"

#include "daemon/base/assert.h"

#include <stdlib.h>

#define RATE_MS 60000u
#define TOLD_BYTES_MAX (64u * 1024u * 1024u) /* of one answer, to all subscribers: more would hold up the bridge */
#define REACH_PARTS 4u /* a subscriber is told where it is before this part of the history has gone by */

/* Asking ----------------------------------------------------------------------------------------------- */

static void choose_cover(struct watches *watches)
{
	struct watch_stream *stream = &watches->stream;
	/* Many subscribers have left: less may be enough. */
	if (!stream->uncovered && watches->index.n_groups >= stream->cover_groups / 2)
		return;
	watch_cover_choose(&stream->cover, &watches->index);
	stream->cover_groups = watches->index.n_groups;
	stream->uncovered = false;
	stream->id = 0; /* the one under way asks for less */
}

static void send(struct watches *watches, unsigned member, bool waits, uint64_t now_ms)
{
	struct watch_stream *stream = &watches->stream;
	struct kv_watch watch = {.flags = waits ? KV_WATCH_WAIT : 0, .n_prefixes = stream->cover.n};
	if (stream->known)
		watch.position = stream->position;
	else
		watch.flags = KV_WATCH_NOW;
	watch.flags |= watch_messages_flag(watches, watches->listener);
	for (unsigned k = 0; k < watch.n_prefixes; k++)
		watch.prefixes[k] = (struct kv_watch_prefix){stream->cover.prefix[k], stream->cover.size[k]};
	uint64_t id = watch_next_id(watches, WATCH_STREAM_SLOT);
	uint8_t *body = members_add(watches->members, member, id, KV_REQUEST_WATCH, (uint32_t)kv_watch_size(&watch));
	if (body != NULL)
		kv_watch_encode(body, &watch);
	if (body == NULL || members_send(watches->members, member, now_ms) < 0) {
		stream->retry_ms = now_ms + WATCH_RETRY_MS;
		return;
	}
	stream->id = id;
	stream->member = member;
	stream->asks_messages = (watch.flags & KV_WATCH_MESSAGES) != 0;
	stream->waits = waits;
	stream->poked = false;
	stream->sent_ms = now_ms;
	stream->serial += !waits;
}

void watch_stream_turn(struct watches *watches, uint64_t now_ms)
{
	struct watch_stream *stream = &watches->stream;
	int leader = members_leader(watches->members, now_ms);
	choose_cover(watches);
	if (stream->generation != members_generation(watches->members))
		stream->id = 0;
	stream->generation = members_generation(watches->members);
	if (leader == MEMBERS_NONE || !members_is_confirmed(watches->members) || now_ms < stream->retry_ms)
		return;
	const struct watch *newest = TAILQ_LAST(&watches->starting, watch_queue);
	bool asked = stream->id != 0 && !stream->waits && now_ms < stream->sent_ms + WATCH_CONFIRM_MS;
	bool confirm = !stream->known || now_ms >= stream->confirmed_ms + WATCH_CONFIRM_MS ||
		       (newest != NULL && newest->serial > stream->serial);
	if (confirm ? !asked : stream->id == 0)
		send(watches, (unsigned)leader, !confirm, now_ms);
	/* Without an answer to anything the leader would count as silent. */
	if (stream->id != 0 && !stream->poked && now_ms >= stream->sent_ms + members_silence_ms(watches->members) / 2) {
		members_poke(watches->members, (unsigned)leader, now_ms);
		stream->poked = true;
	}
}

uint64_t watch_stream_due_ms(const struct watches *watches)
{
	const struct watch_stream *stream = &watches->stream;
	uint64_t due = stream->confirmed_ms + WATCH_CONFIRM_MS;
	uint64_t poke = stream->sent_ms + members_silence_ms(watches->members) / 2;
	if (stream->id != 0 && !stream->waits)
		due = stream->sent_ms + WATCH_CONFIRM_MS;
	if (stream->id != 0 && !stream->poked && poke < due)
		due = poke;
	return due > stream->retry_ms ? due : stream->retry_ms;
}

/* Changes ---------------------------------------------------------------------------------------------- */

/* No room: from here on it reads by itself. */
static void leave_behind(struct watches *watches, struct watch *watch)
{
	if (watch->position.after <= watches->stream.position.after)
		watch->position = watches->stream.position;
	watch_unlist(watches, watch);
	watch->state = WATCH_BEHIND;
}

/* Subscribers without has_room keep nothing. */
static bool is_too_much(const struct watches *watches, const struct watch *watch, const struct kv_event *event)
{
	return watch->events->has_room != NULL &&
	       watches->stream.told_bytes + event->key_size + event->value_size > TOLD_BYTES_MAX;
}

static void tell_follower(struct watches *watches, struct watch *watch, const struct kv_event *event)
{
	if (watch->state != WATCH_FOLLOWING || event->index <= watch->position.after)
		return;
	if (!watch->is_touched && !watch_has_room(watch)) {
		leave_behind(watches, watch);
		return;
	}
	if (!watch->is_touched && is_too_much(watches, watch, event)) {
		leave_behind(watches, watch);
		watch_enlist(watches, watch, WATCH_BEHIND); /* it has room, and reads on at once */
		return;
	}
	if (!watch->is_touched)
		TAILQ_INSERT_TAIL(&watches->touched, watch, in_touched);
	watch->is_touched = true;
	watches->stream.told_bytes += event->key_size + event->value_size;
	watch_tell(watches, watch, event);
}

static void tell_event(struct watches *watches, const struct kv_event *event)
{
	const struct watch_index *index = &watches->index;
	if (event->kind == KV_EVENT_MESSAGE) {
		if (watches->listener != NULL)
			tell_follower(watches, watches->listener, event);
		return;
	}
	for (unsigned k = 0; k < index->n_sizes && index->sizes[k] <= event->key_size; k++) {
		struct watch_group *group = watch_index_find(index, event->key, index->sizes[k]);
		struct watch *watch = group != NULL ? TAILQ_FIRST(&group->watches) : NULL;
		for (; watch != NULL; watch = TAILQ_NEXT(watch, in_group))
			tell_follower(watches, watch, event);
	}
}

/* A page can end between two changes of one entry: then its followers are told later where they are. */
static void tell_end(struct watches *watches, uint64_t now_ms)
{
	const struct kv_watch_position *position = &watches->stream.position;
	struct watch *watch;
	while (position->skip == 0 && (watch = TAILQ_FIRST(&watches->touched)) != NULL) {
		TAILQ_REMOVE(&watches->touched, watch, in_touched);
		watch->is_touched = false;
		watch_tell_at(watches, watch, position->after, now_ms);
	}
}

/* The leader has confirmed that there was nothing else. */
static void tell_idle(struct watches *watches, uint64_t now_ms)
{
	uint64_t after = watches->stream.position.after;
	uint64_t reach = watches->stats.reach_entries / REACH_PARTS;
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->following)) != NULL && watch->at_ms < now_ms &&
	       (now_ms >= watch->at_ms + WATCH_AT_MS || after > watch->at_index + reach))
		watch_tell_at(watches, watch, after > watch->position.after ? after : watch->position.after, now_ms);
}

/* Answers ---------------------------------------------------------------------------------------------- */

/* Those that were opened before the confirmation was asked for begin. */
static void start_watches(struct watches *watches, uint64_t applied, uint64_t now_ms)
{
	/* The leader has confirmed `applied` after the watch was opened. So a larger position is not from this cluster. */
	static const struct line_problem ahead = {
		.error = LINE_E_COMPACTED,
		.text = "your position is larger than the revision of the store, as after the cluster was created "
			"again; begin again with 'watch -i' or 'scan'"};
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->starting)) != NULL && watch->serial <= watches->stream.serial) {
		if (watch->has_after && watch->position.after > applied) {
			watch_end(watches, watch, &ahead);
			continue;
		}
		if (!watch->has_after)
			watch->position.after = applied;
		if (watch->lists)
			watch_enlist(watches, watch, WATCH_LISTING);
		else
			watch_go_on(watches, watch, now_ms);
	}
}

/* The leader cannot tell what follows. Others may: each watch reads on by itself. */
static void lose_history(struct watches *watches)
{
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->following)) != NULL) {
		leave_behind(watches, watch);
		watch_enlist(watches, watch, WATCH_BEHIND);
	}
	while ((watch = TAILQ_FIRST(&watches->touched)) != NULL) {
		TAILQ_REMOVE(&watches->touched, watch, in_touched);
		watch->is_touched = false;
	}
	watches->stream.known = false;
}

static void note_rate(struct watches *watches, uint64_t begin, uint64_t now_ms)
{
	uint64_t after = watches->stream.position.after;
	watches->stats.reach_entries = after > begin ? after - begin : 0;
	if (watches->rate_ms != 0 && now_ms < watches->rate_ms + RATE_MS)
		return;
	if (watches->rate_ms != 0 && after > watches->rate_index)
		watches->rate = (after - watches->rate_index) * 1000000 / (now_ms - watches->rate_ms);
	watches->rate_ms = now_ms;
	watches->rate_index = after;
}

static void take_page(struct watches *watches, const struct kv_watch_page *ret_page, uint64_t applied, bool waited,
		      uint64_t now_ms)
{
	struct watch_stream *stream = &watches->stream;
	struct kv_watch_page page = *ret_page;
	struct kv_event event;
	if (stream->known && page.begin > page.position.after) {
		lose_history(watches);
		return;
	}
	stream->told_bytes = 0;
	while (kv_watch_event_decode(&page, &event))
		tell_event(watches, &event);
	stream->position = page.position;
	stream->known = true;
	note_rate(watches, page.begin, now_ms);
	tell_end(watches, now_ms);
	if (waited)
		return;
	stream->confirmed_ms = now_ms;
	start_watches(watches, applied, now_ms);
	if (page.position.skip == 0 && page.position.after >= applied)
		tell_idle(watches, now_ms);
}

static void end_unknown(struct watches *watches)
{
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->starting)) != NULL)
		watch_end(watches, watch, &watch_unknown_request);
}

void watch_stream_take(struct watches *watches, unsigned member, const struct kv_answer_body *answer, uint64_t now_ms)
{
	struct watch_stream *stream = &watches->stream;
	struct kv_watch_page page;
	stream->id = 0;
	switch ((enum kv_answer)answer->answer) {
	case KV_ANSWER_OK:
		if (kv_watch_page_decode(answer->data, answer->size, &page)) {
			take_page(watches, &page, answer->number, stream->waits, now_ms);
			return;
		}
		break;
	case KV_ANSWER_NOT_LEADER:
	case KV_ANSWER_LOST:
	case KV_ANSWER_UNKNOWN:
		members_deny(watches->members, member, now_ms);
		return;
	case KV_ANSWER_BAD_REQUEST: /* an older program leads. Those that follow go on when another one does */
	case KV_ANSWER_REFUSED:
		if (stream->asks_messages) {
			stream->older_generation = stream->generation;
			stream->confirmed_ms = 0; /* a confirmation is asked for at once */
			return;
		}
		end_unknown(watches);
		stream->retry_ms = now_ms + WATCH_CONFIRM_MS;
		return;
	case KV_ANSWER_BUSY:
	case KV_ANSWER_NOT_READY:
	case KV_ANSWER_NOT_FOUND:
	case KV_ANSWER_DISK_FULL:
		break;
	}
	stream->retry_ms = now_ms + WATCH_RETRY_MS;
}
