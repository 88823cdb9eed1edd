/*
 * Serves the watches that are behind, because their subscribers want older changes or have read slowly. They read from the members' logs at
 * their own pace, so the bridge buffers nothing for them, and the watches that are up to date do not wait.
 *
 * A page serves every watch whose position lies within it. One request starts at the oldest position, and so collects all watches in one
 * pass over the log. A second one starts at the newest position, so that a watch which is nearly up to date need not wait for that pass.
 * The busy watches (busy.c) have two such requests of their own, because their changes would fill the pages of the others.
 */
#include "kv/client/engine/watches/internal.h"

static bool is_same(struct kv_watch_position a, struct kv_watch_position b)
{
	return a.after == b.after && a.skip == b.skip;
}

/* Returns true if a page from `from` on can serve the watch. The events of a page do not show their number within their entry, so a watch
 * that stands inside an entry needs a page that begins exactly there. */
static bool can_share(const struct watch *watch, struct kv_watch_position from)
{
	return is_same(from, watch->position) || (watch->position.skip == 0 && kv_watch_is_before(from, watch->position));
}

static void end_read(struct watches *watches, struct watch_shared_read *shared)
{
	shared->read.id = 0;
	watches->behind_has_changed = true;
}

static void pause_reads(struct watches *watches)
{
	watches->catch_up_retry_ms = watches->engine->now_ms + WATCH_RETRY_MS;
	watches->behind_has_changed = true;
}

void watch_catch_up_drop_requests(struct watches *watches)
{
	for (unsigned k = 0; k < WATCH_SHARED_READS; k++) {
		end_read(watches, &watches->shared[k]);
		watches->shared[k].rejected = 0;
	}
}

/* Requests --------------------------------------------------------------------------------------------- */

/* Finds the oldest and the newest position among the busy watches that are behind, or among the others. Returns false if there is no such
 * watch. */
static bool find_positions(struct watches *watches, bool is_busy, struct kv_watch_position ret_positions[WATCH_SHARED_ROLES])
{
	struct kv_watch_position oldest = {.after = UINT64_MAX}, newest = {.after = 0};
	for (struct watch *next, *watch = TAILQ_FIRST(&watches->behind); watch != NULL; watch = next) {
		next = TAILQ_NEXT(watch, in_list);
		if (watch->is_busy != is_busy)
			continue;
		if (!watch_has_capacity(watch)) {
			watch_pause(watches, watch);
			continue;
		}
		if (kv_watch_is_before(watch->position, oldest))
			oldest = watch->position;
		newest = kv_watch_later(newest, watch->position);
	}
	ret_positions[WATCH_SHARED_OLDEST] = oldest;
	ret_positions[WATCH_SHARED_NEWEST] = newest;
	return oldest.after != UINT64_MAX;
}

/* Lets the watches for which no member had the shared page ask by themselves. They need not ask a member whose whole history begins later.
 */
static void stop_sharing(struct watches *watches, struct watch_shared_read *shared)
{
	for (struct watch *next, *watch = TAILQ_FIRST(&watches->behind); watch != NULL; watch = next) {
		next = TAILQ_NEXT(watch, in_list);
		if (is_same(watch->position, shared->from) || watch->position.after < shared->oldest) {
			watch->is_alone = true;
			watch->rejected = shared->compacted;
			watch->unknown = 0;
			watch->oldest = shared->oldest;
			watch->rejected_ms = watches->engine->now_ms;
			watch_enlist(watches, watch, (enum watch_state)watch->state);
		}
	}
	shared->rejected = 0;
	watches->behind_has_changed = true;
}

static void choose_prefixes(const struct watches *watches, struct watch_shared_read *shared)
{
	const struct watch *watch;
	shared->cover.n = 0;
	shared->has_details = shared->has_subscriptions = false;
	TAILQ_FOREACH (watch, &watches->behind, in_list) {
		if (watch->is_busy != shared->is_busy || !can_share(watch, shared->from))
			continue;
		watch_add_to_cover(watches, watch, &shared->cover);
		shared->has_details |= watch->wants_details;
		shared->has_subscriptions |= watch == watches->message_watch;
	}
}

/* Asks a member for the shared page that begins at `from`. Returns false if no request could be sent. */
static bool ask(struct watches *watches, struct watch_shared_read *shared, struct kv_watch_position from)
{
	if (!is_same(shared->from, from))
		shared->rejected = 0;
	if (shared->rejected == 0)
		shared->oldest = shared->compacted = 0;
	shared->from = from;
	int member = watch_choose_member(watches, shared->rejected);
	if (member == MEMBERS_NONE && shared->rejected != 0) {
		stop_sharing(watches, shared);
		return false;
	}
	choose_prefixes(watches, shared);
	struct kv_watch request = {.position = from, .flags = KV_WATCH_STALE | (shared->has_details ? KV_WATCH_DETAILS : 0)};
	uint64_t id = watch_next_id(watches, WATCH_SHARED_SLOT);
	if (member == MEMBERS_NONE || !watch_ask_changes(watches, &request, &shared->cover, (unsigned)member, id)) {
		pause_reads(watches);
		return false;
	}
	shared->read = (struct watch_read){.id = id, .member = (unsigned)member, .sent_ms = watches->engine->now_ms};
	return true;
}

static bool is_asked_for(const struct watch_shared_read pair[WATCH_SHARED_ROLES], struct kv_watch_position from)
{
	for (unsigned k = 0; k < WATCH_SHARED_ROLES; k++)
		if (pair[k].read.id != 0 && is_same(pair[k].from, from))
			return true;
	return false;
}

static void ask_pair(struct watches *watches, struct watch_shared_read pair[WATCH_SHARED_ROLES])
{
	struct kv_watch_position positions[WATCH_SHARED_ROLES];
	bool has_free_read = pair[WATCH_SHARED_OLDEST].read.id == 0 || pair[WATCH_SHARED_NEWEST].read.id == 0;
	if (!has_free_read || !find_positions(watches, pair->is_busy, positions))
		return;
	for (unsigned k = 0; k < WATCH_SHARED_ROLES; k++)
		if (pair[k].read.id == 0 && !is_asked_for(pair, positions[k]) && !ask(watches, &pair[k], positions[k]))
			return;
}

void watch_catch_up_tick(struct watches *watches)
{
	for (unsigned k = 0; k < WATCH_SHARED_READS; k++) {
		struct watch_shared_read *shared = &watches->shared[k];
		if (shared->read.id != 0 && watch_read_is_lost(watches, &shared->read))
			end_read(watches, shared);
	}
	if (!watches->behind_has_changed || watches->engine->now_ms < watches->catch_up_retry_ms)
		return;
	watches->behind_has_changed = false;
	for (unsigned k = 0; k < WATCH_SHARED_READS; k += WATCH_SHARED_ROLES)
		ask_pair(watches, &watches->shared[k]);
}

uint64_t watch_catch_up_due_ms(const struct watches *watches)
{
	uint64_t due = watches->behind_has_changed && !TAILQ_EMPTY(&watches->behind) ? watches->catch_up_retry_ms : UINT64_MAX;
	for (unsigned k = 0; k < WATCH_SHARED_READS; k++)
		if (watches->shared[k].read.id != 0)
			due = min_u64(due, loss_due_ms(watches->engine, watches->shared[k].read.sent_ms));
	return due;
}

/* Replies ---------------------------------------------------------------------------------------------- */

/* The delivery of one shared page. A watch that the page serves is in `waiting` until its first event, and then in `served`. */
struct page_delivery {
	struct watches *watches;
	struct watch_queue waiting, served;
	uint64_t page_size;
	uint64_t bytes; /* the most that the watches in `served` can get */
};

static bool serves(const struct watches *watches, const struct watch_shared_read *shared, struct kv_watch_position end,
		   const struct watch *watch)
{
	/* A page can jump over the gap that a restore leaves in the log indexes. A position in that gap refers to lost entries. */
	bool has_gap = end.after - shared->from.after >= RAFT_RECOVERY_GAP;
	bool is_within = has_gap ? is_same(shared->from, watch->position)
				 : can_share(watch, shared->from) && !kv_watch_is_before(end, watch->position);
	if (!is_within || watch->is_busy != shared->is_busy || (watch->wants_details && !shared->has_details))
		return false;
	return watch == watches->message_watch ? shared->has_subscriptions : cover_has(&shared->cover, watch_prefix(watch));
}

static void deliver(void *arg, struct watch *watch, const struct kv_event *event)
{
	struct page_delivery *delivery = arg;
	if (event->index <= watch->position.after)
		return;
	if (watch->list == &delivery->waiting) {
		bool fits = delivery->bytes + delivery->page_size <= WATCH_DELIVERED_BYTES_MAX && watch_has_capacity(watch);
		delivery->bytes += fits ? delivery->page_size : 0;
		watch_move(watch, fits ? &delivery->served : &delivery->watches->behind);
	}
	if (watch->list == &delivery->served)
		watch_deliver_late(delivery->watches, watch, event);
}

static void handle_page(struct watches *watches, const struct watch_shared_read *shared, struct kv_watch_page page)
{
	struct page_delivery delivery = {.watches = watches, .page_size = page.events_size};
	struct kv_event event;
	TAILQ_INIT(&delivery.waiting);
	TAILQ_INIT(&delivery.served);
	for (struct watch *next, *watch = TAILQ_FIRST(&watches->behind); watch != NULL; watch = next) {
		next = TAILQ_NEXT(watch, in_list);
		if (serves(watches, shared, page.position, watch))
			watch_move(watch, &delivery.waiting);
	}
	while (kv_watch_event_decode(&page, &event))
		watch_visit_matches(watches, &event, deliver, &delivery);
	while (!TAILQ_EMPTY(&delivery.served))
		watch_finish_page(watches, TAILQ_FIRST(&delivery.served), page.position);
	while (!TAILQ_EMPTY(&delivery.waiting))
		watch_finish_page(watches, TAILQ_FIRST(&delivery.waiting), page.position);
}

static void record_rejection(struct watch_shared_read *shared, uint64_t oldest)
{
	shared->rejected |= 1u << shared->read.member;
	if (oldest != 0 && (shared->oldest == 0 || oldest < shared->oldest))
		shared->oldest = oldest;
}

/* Handles a reply without a page. The shared request is repeated until some member has rejected it. After that, a failure counts as a
 * rejection, so that the watches move on to their own requests, which have a timeout. */
static void handle_failure(struct watches *watches, struct watch_shared_read *shared)
{
	if (shared->rejected == 0)
		pause_reads(watches);
	else
		record_rejection(shared, 0);
}

void watch_catch_up_handle_reply(struct watches *watches, struct watch_shared_read *shared, const struct kv_answer_body *answer)
{
	struct kv_watch_page page;
	end_read(watches, shared);
	if (answer->answer == KV_ANSWER_BAD_REQUEST || answer->answer == KV_ANSWER_REFUSED) {
		record_rejection(shared, 0);
	} else if (answer->answer != KV_ANSWER_OK || !kv_watch_page_decode(answer->data, answer->size, &page)) {
		handle_failure(watches, shared);
	} else if (kv_watch_page_is_lost(&page)) {
		/* A page that lacks only a value ends just before that value's entry. */
		shared->compacted |= (uint32_t)(page.begin > page.position.after + 1) << shared->read.member;
		record_rejection(shared, page.begin);
	} else if (kv_watch_is_before(shared->from, page.position)) {
		shared->rejected = 0;
		handle_page(watches, shared, page);
	} else if (shared->rejected != 0) {
		/* This member has not applied the next entry yet, and the members asked before it no longer have that entry. */
		record_rejection(shared, 0);
	} else {
		/* The watches are up to date, or else this member lags behind the leader. */
		handle_page(watches, shared, page);
		if (!TAILQ_EMPTY(&watches->behind))
			pause_reads(watches);
	}
}
