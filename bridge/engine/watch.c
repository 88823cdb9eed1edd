/* See watch.h: subscribers, and what they are told. */
#include "bridge/engine/watch_internal.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"

#include <string.h>

const struct line_problem watch_unknown_request = {
	.error = LINE_E_UNKNOWN_COMMAND,
	.text = "not all members know this request, or feature_level_max holds it back. See 'raftctl status'"};

/* Lists ------------------------------------------------------------------------------------------------ */

static struct watch_queue *list_of(struct watches *watches, enum watch_state state)
{
	switch (state) {
	case WATCH_STARTING:
		return &watches->starting;
	case WATCH_FOLLOWING:
		return &watches->following;
	case WATCH_BEHIND:
	case WATCH_LISTING:
		break;
	}
	return &watches->behind;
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

/* Telling ---------------------------------------------------------------------------------------------- */

void watch_tell(struct watches *watches, struct watch *watch, const struct kv_event *event)
{
	watches->stats.told++;
	watch->events->event(watch->arg, event);
}

void watch_tell_at(struct watches *watches, struct watch *watch, uint64_t index, uint64_t now_ms)
{
	watch->at_ms = now_ms;
	watch->at_index = index;
	if (watch->state == WATCH_FOLLOWING)
		watch_enlist(watches, watch, WATCH_FOLLOWING); /* to the end */
	if (watch->events->at != NULL)
		watch->events->at(watch->arg, index);
}

void watch_go_on(struct watches *watches, struct watch *watch, uint64_t now_ms)
{
	const struct watch_stream *stream = &watches->stream;
	/* All that the stream brings from its position on was asked for with this cover. It can be within an entry. */
	bool joins = stream->known && watch->position.skip == 0 &&
		     watch->position.after >= stream->position.after + (stream->position.skip > 0) &&
		     watch_cover_has(&stream->cover, watch->group->prefix, watch->group->size);
	watch_enlist(watches, watch, joins ? WATCH_FOLLOWING : WATCH_BEHIND);
	if (joins)
		watch_tell_at(watches, watch, watch->position.after, now_ms);
}

/* Opening and ending ----------------------------------------------------------------------------------- */

struct watches *watches_new(struct members *members, uint64_t timeout_ms)
{
	struct watches *watches = memory_zero(1, sizeof *watches);
	if (watches == NULL)
		return NULL;
	watches->members = members;
	watches->timeout_ms = timeout_ms;
	TAILQ_INIT(&watches->starting);
	TAILQ_INIT(&watches->following);
	TAILQ_INIT(&watches->behind);
	TAILQ_INIT(&watches->touched);
	return watches;
}

struct watches *watches_free(struct watches *watches)
{
	if (watches == NULL)
		return NULL;
	raft_assert(watches->stats.watches == 0);
	watch_index_fini(&watches->index);
	memory_free(watches);
	return NULL;
}

struct watch *watch_open(struct watches *watches, const struct watch_wish *wish, uint64_t now_ms)
{
	struct watch_stream *stream = &watches->stream;
	struct watch *watch = watches->stats.watches < WATCHES_MAX ? memory_zero(1, sizeof *watch) : NULL;
	if (watch == NULL)
		return NULL;
	watch->events = wish->events;
	watch->arg = wish->arg;
	watch->lists = wish->list;
	watch->has_after = wish->has_after;
	watch->position.after = wish->after;
	watch->opened_ms = now_ms;
	watch->serial = stream->serial + 1;
	if (wish->list)
		watch->listing = memory_zero(1, sizeof *watch->listing);
	if ((wish->list && watch->listing == NULL) ||
	    !watch_index_add(&watches->index, watch, wish->prefix, wish->prefix_size)) {
		memory_free(watch->listing);
		memory_free(watch);
		return NULL;
	}
	stream->uncovered |= !watch_cover_has(&stream->cover, wish->prefix, wish->prefix_size);
	if (watches->stats.watches++ == 0) { /* no position is left that may be of an earlier founding */
		watches->founding = members_founding(watches->members);
		stream->known = false;
		stream->id = 0;
	}
	if (wish->messages) {
		raft_assert(watches->listener == NULL);
		watches->listener = watch;
		stream->id = 0; /* the request under way asks for no messages */
	}
	watch_enlist(watches, watch, WATCH_STARTING);
	return watch;
}

bool watch_set_prefix(struct watches *watches, struct watch *watch, const uint8_t *prefix, size_t prefix_size)
{
	if (!watch_index_add(&watches->index, watch, prefix, prefix_size))
		return false;
	/* The requests under way have the old prefix. */
	watches->stream.uncovered = true;
	watches->stream.id = 0;
	watches->stream.confirmed_ms = 0;
	if (watch->slot > 0) {
		watches->reads[watch->slot - 1].watch = NULL;
		watch->slot = 0;
		watch_resume(watches, watch);
	}
	return true;
}

uint64_t watch_close(struct watches *watches, struct watch *watch)
{
	uint64_t at = watch->at_index;
	if (watch == watches->listener)
		watches->listener = NULL;
	if (watch->slot > 0)
		watches->reads[watch->slot - 1].watch = NULL;
	if (watch->is_touched)
		TAILQ_REMOVE(&watches->touched, watch, in_touched);
	watch_unlist(watches, watch);
	watch_index_remove(&watches->index, watch);
	raft_assert(watches->stats.watches > 0);
	watches->stats.watches--;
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

/* Turns ------------------------------------------------------------------------------------------------ */

void watches_reply(struct watches *watches, unsigned member, const struct kv_frame_item *item, uint64_t now_ms)
{
	struct kv_answer_body answer;
	unsigned slot = (unsigned)(item->id & 0xff);
	if (!kv_reply_decode(item->body, item->size, &answer))
		return; /* as if lost */
	if (slot == WATCH_STREAM_SLOT && item->id == watches->stream.id)
		watch_stream_take(watches, member, &answer, now_ms);
	else if (slot < WATCH_READS_MAX && watches->reads[slot].watch != NULL && watches->reads[slot].id == item->id)
		watch_behind_take(watches, &watches->reads[slot], &answer, now_ms);
}

static void end_late(struct watches *watches, uint64_t now_ms)
{
	static const struct line_problem late = {
		.error = LINE_E_NO_QUORUM,
		.text = "no leader with a majority within request_timeout_ms; see 'status' and try again"};
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->starting)) != NULL && now_ms >= watch->opened_ms + watches->timeout_ms)
		watch_end(watches, watch, &late);
}

/* Positions in the log of the former cluster mean nothing in this one. What has not begun can begin here. */
static void check_founding(struct watches *watches)
{
	static const struct line_problem replaced = {
		.error = LINE_E_COMPACTED,
		.text = "the cluster was founded anew, restored or recovered; begin again with 'watch -i' or 'scan'"};
	uint64_t founding = members_founding(watches->members);
	if (watches->founding == founding)
		return;
	watches->founding = founding;
	watches->stream.known = false;
	watches->stream.id = 0;
	watches->rate_ms = 0;
	for (size_t k = 0; k < watches->index.n_buckets; k++) {
		struct watch_group *next_group, *group = watches->index.buckets[k];
		for (; group != NULL; group = next_group) {
			struct watch *next, *watch = TAILQ_FIRST(&group->watches);
			next_group = group->next;
			for (; watch != NULL; watch = next) { /* the last one takes the group with it */
				next = TAILQ_NEXT(watch, in_group);
				if (watch->state != WATCH_STARTING || watch->has_after)
					watch_end(watches, watch, &replaced);
			}
		}
	}
}

void watches_turn(struct watches *watches, uint64_t now_ms)
{
	check_founding(watches);
	if (watches->stats.watches == 0) {
		watches->stream.known = false;
		watches->stream.id = 0;
		watches->stream.cover.n = 0;
		return;
	}
	end_late(watches, now_ms);
	if (watches->stats.watches == 0)
		return;
	watch_stream_turn(watches, now_ms);
	watch_behind_turn(watches, now_ms);
}

uint64_t watches_due_ms(const struct watches *watches, uint64_t now_ms)
{
	const struct watch *first = TAILQ_FIRST(&watches->starting);
	if (watches->stats.watches == 0)
		return UINT64_MAX;
	uint64_t due = first != NULL ? first->opened_ms + watches->timeout_ms : UINT64_MAX;
	uint64_t stream = watch_stream_due_ms(watches), behind = watch_behind_due_ms(watches);
	if (members_leader(watches->members, now_ms) == MEMBERS_NONE)
		stream = UINT64_MAX; /* a new leader brings a turn */
	if (!members_is_confirmed(watches->members))
		stream = behind = UINT64_MAX; /* and so does its membership */
	due = stream < due ? stream : due;
	due = behind < due ? behind : due;
	return due > now_ms ? due : now_ms + 1;
}

bool watches_want_leader(const struct watches *watches)
{
	return watches->stats.watches > 0;
}

struct watches_stats watches_get_stats(const struct watches *watches)
{
	struct watches_stats stats = watches->stats;
	const struct watch *watch;
	stats.watches_max = WATCHES_MAX;
	TAILQ_FOREACH(watch, &watches->behind, in_list)
	stats.behind++;
	for (unsigned k = 0; k < WATCH_READS_MAX; k++)
		stats.behind += watches->reads[k].watch != NULL;
	stats.reach_seconds = watches->rate > 0 ? stats.reach_entries * 1000 / watches->rate : 0;
	return stats;
}
