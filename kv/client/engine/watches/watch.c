/* Opens and ends one watch, moves it between the states, and calls its subscriber. */
#include "kv/client/engine/watches/internal.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"

const struct line_problem watch_unknown_request = {
	.error = LINE_E_UNKNOWN_COMMAND,
	.text = "not all members support this request, or feature_level_max disables it. See 'raftctl status'"};

bool watch_has_capacity(const struct watch *watch)
{
	return watch->events->has_capacity == NULL || watch->events->has_capacity(watch->arg);
}

uint8_t watch_messages_flag(const struct watches *watches, const struct watch *watch)
{
	return watch != NULL && watch == watches->message_watch && !watches->stream.leader_is_old ? KV_WATCH_MESSAGES : 0;
}

void watch_stream_drop_requests(struct watch_stream *stream)
{
	stream->wait.id = stream->confirmation.id = stream->confirmed_ms = 0;
}

uint64_t watch_next_id(struct watches *watches, unsigned slot)
{
	return request_id(ID_WATCH, ++watches->counter << 8 | slot);
}

bool watch_ask_changes(struct watches *watches, const struct kv_watch *request, unsigned member, uint64_t id)
{
	uint8_t *body = members_add(watches->engine, member, id, KV_REQUEST_WATCH, (uint32_t)kv_watch_size(request));
	if (body != NULL)
		kv_watch_encode(body, request);
	return members_send(watches->engine, member);
}

static struct watch_queue *list_of(struct watches *watches, enum watch_state state)
{
	return state == WATCH_STARTING ? &watches->starting : state == WATCH_FOLLOWING ? &watches->following : &watches->behind;
}

void watch_unlist(struct watches *watches, struct watch *watch)
{
	if (watch->is_listed)
		TAILQ_REMOVE(list_of(watches, (enum watch_state)watch->state), watch, in_list);
	watch->is_listed = false;
}

void watch_enlist(struct watches *watches, struct watch *watch, enum watch_state state)
{
	watch_unlist(watches, watch);
	watch->state = (uint8_t)state;
	watch->is_listed = true;
	TAILQ_INSERT_TAIL(list_of(watches, state), watch, in_list);
}

void watch_deliver(struct watches *watches, struct watch *watch, const struct kv_event *event)
{
	watches->stats.delivered++;
	watch->events->event(watch->arg, event);
}

void watch_notify_progress(struct watches *watches, struct watch *watch, uint64_t index)
{
	watch->at_ms = watches->engine->now_ms;
	watch->at_index = index;
	if (watch->state == WATCH_FOLLOWING)
		/* moves the watch to the end of its list, which keeps the list sorted by at_ms */
		watch_enlist(watches, watch, WATCH_FOLLOWING);
	if (watch->events->at != NULL)
		watch->events->at(watch->arg, index);
}

void watch_continue(struct watches *watches, struct watch *watch)
{
	const struct watch_stream *stream = &watches->stream;
	/* All up-to-date watches share one request to the leader. This watch can join them if that request covers the watch's prefix and
	 * is not ahead of the watch. If the request's position lies inside a log entry, the watch must have passed that whole entry. */
	bool joins = stream->known && watch->position.skip == 0 &&
		     watch->position.after >= stream->position.after + (stream->position.skip > 0) &&
		     watch_cover_has(&stream->cover, watch->prefix, watch->size);
	watch_enlist(watches, watch, joins ? WATCH_FOLLOWING : WATCH_CATCHING_UP);
	if (joins)
		watch_notify_progress(watches, watch, watch->position.after);
}

/* Opening and ending ----------------------------------------------------------------------------------- */

static void index_add(struct watches *watches, struct watch *watch, size_t size)
{
	watch->size = (uint16_t)size;
	watches->of_size[size]++;
	LIST_INSERT_HEAD(&watches->buckets[hash_bytes(watch->prefix, size) % WATCH_BUCKETS], watch, in_bucket);
}

static void index_remove(struct watches *watches, struct watch *watch)
{
	watches->of_size[watch->size]--;
	LIST_REMOVE(watch, in_bucket);
}

struct watch *watch_open(struct watches *watches, const struct watch_options *options, uint64_t now_ms)
{
	struct watch_stream *stream = &watches->stream;
	raft_assert(options->prefix_size <= KV_KEY_SIZE_MAX);
	struct watch *watch = watches->stats.watches < WATCHES_MAX ? memory_zero(1, sizeof *watch + options->prefix_size) : NULL;
	if (watch != NULL && options->list)
		watch->listing = memory_zero(1, sizeof *watch->listing);
	if (watch == NULL || (options->list && watch->listing == NULL)) {
		memory_free(watch);
		return NULL;
	}
	watch->events = options->events;
	watch->arg = options->arg;
	watch->has_after = options->has_after;
	watch->wants_details = options->details;
	watch->position.after = options->after;
	watch->opened_ms = now_ms;
	watch->serial = stream->serial + 1;
	put_bytes(watch->prefix, options->prefix, options->prefix_size);
	index_add(watches, watch, options->prefix_size);
	LIST_INSERT_HEAD(&watches->all, watch, in_all);
	stream->uncovered |= !watch_cover_has(&stream->cover, watch->prefix, watch->size);
	watches->stats.watches++;
	if (options->messages) {
		raft_assert(watches->message_watch == NULL);
		watches->message_watch = watch;
		stream->wait_is_outdated = true;
	}
	watch_enlist(watches, watch, WATCH_STARTING);
	return watch;
}

struct watch *watch_end_read(struct watch_read *read)
{
	struct watch *watch = read->watch;
	read->watch = NULL;
	watch->slot = 0;
	return watch;
}

void watch_use_prefix(struct watches *watches, struct watch *watch, size_t size)
{
	index_remove(watches, watch);
	index_add(watches, watch, size);
	/* The watch requests in flight are dropped, because they ask for the watch's old prefix. */
	watches->stream.uncovered = true;
	watch_stream_drop_requests(&watches->stream);
	if (watch->slot > 0)
		watch_resume(watches, watch_end_read(&watches->reads[watch->slot - 1]));
}

uint64_t watch_close(struct watches *watches, struct watch *watch)
{
	uint64_t at = watch->at_index;
	if (watch == watches->message_watch)
		watches->message_watch = NULL;
	if (watch->slot > 0)
		watches->reads[watch->slot - 1].watch = NULL;
	if (watch->is_touched)
		TAILQ_REMOVE(&watches->touched, watch, in_touched);
	watch_unlist(watches, watch);
	index_remove(watches, watch);
	LIST_REMOVE(watch, in_all);
	watches->stream.may_narrow = true;
	if (--watches->stats.watches == 0) { /* the shared request stops, so its position and its prefixes will be out of date */
		watches->stream.known = false;
		watch_stream_drop_requests(&watches->stream);
		watches->stream.cover.n = 0;
	}
	memory_free(watch->listing);
	memory_free(watch);
	return at;
}

void watch_end(struct watches *watches, struct watch *watch, const struct line_problem *why)
{
	const struct watch_events *events = watch->events;
	void *arg = watch->arg;
	watches->stats.compacted += why->error == LINE_E_COMPACTED;
	(void)watch_close(watches, watch);
	if (events->ended != NULL)
		events->ended(arg, why);
}

void watch_resume(struct watches *watches, struct watch *watch)
{
	if (!watch->is_listed && watch->slot == 0)
		watch_enlist(watches, watch, (enum watch_state)watch->state);
}
