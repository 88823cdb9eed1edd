/*
 * Delivers changes of keys to subscribers, which are clients of any protocol or parts of the bridge itself.
 *
 * All watches that are up to date share one request, which the leader answers as soon as there is a change. Once a second, and after a
 * watch was opened, the bridge also asks for a "confirmation": a reply that the leader has checked with a quorum. Only a confirmation
 * proves that there were no further changes. Both requests continue at the same position, so the first page of changes counts and makes the
 * other request obsolete. A large page is not sent twice, because the confirmation limits the size of its reply.
 *
 * A subscriber that wants older changes, or whose connection is slow, is "behind" and must catch up. It reads from the members' logs at its
 * own pace, so the bridge buffers nothing for it and other subscribers do not wait.
 */
#include "kv/client/engine/internal.h"

#include <stdio.h>

#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "kv/protocol/watch.h"

#define WATCH_CONFIRM_MS 1000u /* The bridge asks the leader at this interval to confirm that no change was missed. */
#define WATCH_AT_MS 5000u      /* a subscriber that gets no changes is notified of the current log index at this interval */
#define WATCH_RETRY_MS 20u     /* the pause before a rejected or failed watch request is retried */
#define WATCH_RENEW_MS 30000u  /* the waiting request is replaced at this interval, because a member forgets it after a minute */
#define WATCH_READS_MAX 8u     /* the limit for requests in flight of all watches that are catching up */
/* Each request id contains a slot number. This slot number marks the request that all up-to-date watches share. */
#define WATCH_STREAM_SLOT 255u
#define WATCH_BUCKETS 16384u
#define RATE_MS 60000u
/* The most bytes that one reply from the leader may deliver to all subscribers together. More would stall the bridge. */
#define DELIVERED_BYTES_MAX (64u * 1024u * 1024u)
/* A subscriber is notified of the current log index whenever that has advanced by 1/REACH_PARTS of the leader's change history. */
#define REACH_PARTS 4u

enum watch_state {
	WATCH_STARTING,	   /* the watch waits for the leader to name the log index at which the watch begins */
	WATCH_FOLLOWING,   /* the watch is up to date, and gets changes from the one request that such watches share */
	WATCH_CATCHING_UP, /* the watch reads its changes from the members' logs */
	/* The watch reads the existing keys page by page. Between pages, it reads the changes to the keys that it has already delivered. */
	WATCH_LISTING,
};

/* The progress of a watch that begins by listing the existing keys. The keys up to `last` were delivered as of log entry `applied`. */
struct watch_listing {
	uint64_t applied;
	/* If not 0, the watch is reading the changes up to this log index, for the keys that it listed before the latest page. If 0, the
	 * watch is reading the next page of keys. */
	uint64_t until;
	bool more;
	bool begun;
	size_t last_size, former_size;
	uint8_t last[KV_KEY_SIZE_MAX], former[KV_KEY_SIZE_MAX];
};

struct watch {
	LIST_ENTRY(watch) in_all, in_bucket;
	/* Links the watch into the list for its state. It is unlinked while it has a request in flight, or its subscriber has no
	 * capacity. */
	TAILQ_ENTRY(watch) in_list;
	/* Links the watch into the list of watches that got changes and must still be notified of the log index that they have reached. */
	TAILQ_ENTRY(watch) in_touched;
	const struct watch_events *events;
	void *arg;
	struct watch_listing *listing;
	/* In WATCH_FOLLOWING, changes up to this position were delivered. In WATCH_CATCHING_UP, reading continues at this position. */
	struct kv_watch_position position;
	/* The bridge numbers its requests for a quorum-confirmed reply from the leader. A new watch waits for the request with this number,
	 * which is the first one sent after the watch was opened. */
	uint64_t serial;
	uint64_t opened_ms;
	uint64_t at_ms, at_index; /* the time and the log index of the subscriber's last progress notification */
	uint64_t rejected_ms;	  /* when a member first reported that it cannot supply the changes that the watch needs */
	uint64_t oldest;	  /* the oldest position that one of the members in `rejected` can supply */
	uint32_t rejected;	  /* a bit for each member that cannot supply the changes after `position` */
	uint32_t unknown;	  /* a bit for each member that does not support watch requests */
	uint8_t state;
	uint8_t slot; /* 1 + the index of the watch's request in watches->reads, or 0 if no request is in flight */
	bool is_listed, is_touched;
	bool has_after, wants_details;
	uint16_t size; /* the size of the prefix */
	uint8_t prefix[];
};
TAILQ_HEAD(watch_queue, watch);

/* The "cover" is the short list of prefixes for which the leader is asked. Every subscriber's prefix begins with one of them. */
struct watch_cover {
	uint8_t n;
	uint16_t size[KV_WATCH_PREFIXES_MAX];
	uint8_t prefix[KV_WATCH_PREFIXES_MAX][KV_KEY_SIZE_MAX];
};

/* One of the two requests that the up-to-date watches share. */
struct watch_request {
	uint64_t id; /* This is 0 if no request is in flight. */
	uint64_t sent_ms;
	bool asks_messages; /* the request has KV_WATCH_MESSAGES */
};

/* All watches that are up to date share one request to the leader. This struct holds the state of that request. */
struct watch_stream {
	bool known; /* `position` is valid */
	struct kv_watch_position position;
	struct watch_cover cover;
	bool uncovered;		   /* a subscriber's prefix is missing from the prefixes that the bridge requests from the leader */
	bool may_narrow;	   /* a watch has ended since `cover` was chosen */
	uint64_t cover_ms;	   /* when `cover` was chosen */
	struct watch_request wait; /* the leader delays its reply until there is a change */
	struct watch_request confirmation;
	bool wait_is_outdated;	  /* `wait` does not ask for all that new watches need, so it must be replaced before they start */
	uint64_t delivered_bytes; /* the bytes of the leader's last reply that were delivered, summed over all subscribers */
	/* The leader's release is too old for KV_WATCH_MESSAGES, so requests omit the flag. This loses nothing, because no messages are
	 * published under such a leader. */
	bool leader_is_old;
	uint64_t serial;       /* the number of requests so far that asked for a quorum-confirmed reply */
	uint64_t confirmed_ms; /* the time of the last reply that a quorum confirmed */
	uint64_t retry_ms;     /* the next watch request to the leader is not sent before this time */
};

struct watch_read {
	struct watch *watch; /* the watch that sent this request, or NULL if this slot holds no request */
	uint64_t id;
	unsigned member;
	uint64_t sent_ms;
};

struct watches {
	struct engine *engine;
	LIST_HEAD(, watch) all, buckets[WATCH_BUCKETS]; /* the buckets are a hash table of the watches, by their prefixes */
	uint32_t of_size[KV_KEY_SIZE_MAX + 1];		/* for each length, the number of watches whose prefix has that length */
	/* The queue `following` is sorted by the time of each watch's last progress notification, oldest first. */
	struct watch_queue starting, following, behind, touched;
	struct watch *message_watch; /* the one watch that receives published (pub/sub) messages, or NULL if there is none */
	struct watch_stream stream;
	struct watch_read reads[WATCH_READS_MAX];
	uint64_t counter; /* a counter that gives each watch request a unique id */
	uint64_t catch_up_retry_ms;
	uint64_t rate_ms, rate_index; /* an earlier time and the log index at that time, from which the log's growth rate is computed */
	uint64_t rate;		      /* the growth of the log, in entries per thousand seconds */
	struct watches_stats stats;
	char compacted_text[192];
};

/* Choosing the few prefixes for which the leader is asked ----------------------------------------------- */

static bool watch_cover_has(const struct watch_cover *cover, const uint8_t *prefix, size_t size)
{
	for (unsigned k = 0; k < cover->n; k++)
		if (cover->size[k] <= size && memcmp(cover->prefix[k], prefix, cover->size[k]) == 0)
			return true;
	return false;
}

/* Fills `cover` with all watched prefixes, each cut to `size_max` bytes. Returns false if too many distinct prefixes remain. */
static bool cover_with(struct watches *watches, size_t size_max)
{
	struct watch_cover *cover = &watches->stream.cover;
	cover->n = 0;
	for (const struct watch *watch = LIST_FIRST(&watches->all); watch != NULL; watch = LIST_NEXT(watch, in_all)) {
		size_t size = min_u64(watch->size, size_max);
		if (watch_cover_has(cover, watch->prefix, size))
			continue;
		if (cover->n == KV_WATCH_PREFIXES_MAX)
			return false;
		cover->size[cover->n] = (uint16_t)size;
		memcpy(cover->prefix[cover->n++], watch->prefix, size);
	}
	return true;
}

/* The prefixes requested from the leader stay as they are, unless they miss a subscriber's prefix or a watch has ended.
 * Choosing them reads all watches, so ended watches cause it at most once a second. */
static void choose_cover(struct watches *watches)
{
	static const uint16_t sizes[] = {KV_KEY_SIZE_MAX, 256, 128, 64, 48, 32, 24, 20, 16, 14, 12, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0};
	struct watch_stream *stream = &watches->stream;
	if (!stream->uncovered && (!stream->may_narrow || watches->engine->now_ms < stream->cover_ms + WATCH_CONFIRM_MS))
		return;
	for (unsigned k = 0; !cover_with(watches, sizes[k]); k++)
		/* The loop ends at length 0 at the latest, because all prefixes are then cut to the one empty prefix. */
		raft_assert(sizes[k] > 0);
	stream->cover_ms = watches->engine->now_ms;
	stream->uncovered = stream->may_narrow = false;
	stream->wait_is_outdated = true;
}

/* Subscribers ----------------------------------------------------------------------------------------- */

static const struct line_problem watch_unknown_request = {
	.error = LINE_E_UNKNOWN_COMMAND,
	.text = "not all members support this request, or feature_level_max disables it. See 'raftctl status'"};

static bool watch_has_capacity(const struct watch *watch)
{
	return watch->events->has_capacity == NULL || watch->events->has_capacity(watch->arg);
}

/* Returns KV_WATCH_MESSAGES if a request for this watch needs that flag. The watch may be NULL. */
static uint8_t watch_messages_flag(const struct watches *watches, const struct watch *watch)
{
	return watch != NULL && watch == watches->message_watch && !watches->stream.leader_is_old ? KV_WATCH_MESSAGES : 0;
}

/* Ignores the replies to the shared requests in flight, so that a confirmation is sent next. */
static void drop_requests(struct watch_stream *stream)
{
	stream->wait.id = stream->confirmation.id = stream->confirmed_ms = 0;
}

static uint64_t watch_next_id(struct watches *watches, unsigned slot)
{
	return request_id(ID_WATCH, ++watches->counter << 8 | slot);
}

static struct watch_queue *list_of(struct watches *watches, enum watch_state state)
{
	return state == WATCH_STARTING ? &watches->starting : state == WATCH_FOLLOWING ? &watches->following : &watches->behind;
}

static void watch_unlist(struct watches *watches, struct watch *watch)
{
	if (watch->is_listed)
		TAILQ_REMOVE(list_of(watches, (enum watch_state)watch->state), watch, in_list);
	watch->is_listed = false;
}

static void watch_enlist(struct watches *watches, struct watch *watch, enum watch_state state)
{
	watch_unlist(watches, watch);
	watch->state = (uint8_t)state;
	watch->is_listed = true;
	TAILQ_INSERT_TAIL(list_of(watches, state), watch, in_list);
}

static void deliver_event(struct watches *watches, struct watch *watch, const struct kv_event *event)
{
	watches->stats.delivered++;
	watch->events->event(watch->arg, event);
}

static void notify_progress(struct watches *watches, struct watch *watch, uint64_t index)
{
	watch->at_ms = watches->engine->now_ms;
	watch->at_index = index;
	if (watch->state == WATCH_FOLLOWING)
		/* moves the watch to the end of its list, which keeps the list sorted by at_ms */
		watch_enlist(watches, watch, WATCH_FOLLOWING);
	if (watch->events->at != NULL)
		watch->events->at(watch->arg, index);
}

/* Continues the watch from its position. An up-to-date watch joins the request to the leader that such watches share. Any other watch
 * catches up from the members' logs. */
static void watch_continue(struct watches *watches, struct watch *watch)
{
	const struct watch_stream *stream = &watches->stream;
	/* All up-to-date watches share one request to the leader. This watch can join them if that request covers the watch's prefix and
	 * is not ahead of the watch. If the request's position lies inside a log entry, the watch must have passed that whole entry. */
	bool joins = stream->known && watch->position.skip == 0 &&
		     watch->position.after >= stream->position.after + (stream->position.skip > 0) &&
		     watch_cover_has(&stream->cover, watch->prefix, watch->size);
	watch_enlist(watches, watch, joins ? WATCH_FOLLOWING : WATCH_CATCHING_UP);
	if (joins)
		notify_progress(watches, watch, watch->position.after);
}

/* Opening and ending ----------------------------------------------------------------------------------- */

struct watches *watches_new(struct engine *engine)
{
	struct watches *watches = memory_zero(1, sizeof *watches);
	if (watches == NULL)
		return NULL;
	watches->engine = engine;
	TAILQ_INIT(&watches->starting);
	TAILQ_INIT(&watches->following);
	TAILQ_INIT(&watches->behind);
	TAILQ_INIT(&watches->touched);
	return watches;
}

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

static struct watch *end_read(struct watch_read *read)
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
	drop_requests(&watches->stream);
	if (watch->slot > 0)
		watch_resume(watches, end_read(&watches->reads[watch->slot - 1]));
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
		drop_requests(&watches->stream);
		watches->stream.cover.n = 0;
	}
	memory_free(watch->listing);
	memory_free(watch);
	return at;
}

static void watch_end(struct watches *watches, struct watch *watch, const struct line_problem *why)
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

/* Watches that catch up or list the existing keys. Both read a page at a time ------------------------- */

/* The text must outlive the watch, so all watches share it. A later watch can only replace it by newer information. */
static struct line_problem compacted(struct watches *watches, const struct watch *watch)
{
	(void)snprintf(watches->compacted_text, sizeof watches->compacted_text,
		       "the changes after your revision were compacted, or you read too slowly; the oldest available revision is %llu; "
		       "start over with 'watch -i' or 'scan'",
		       (unsigned long long)watch->oldest);
	return (struct line_problem){.error = LINE_E_COMPACTED, .text = watches->compacted_text};
}

/* Returns true if the watch reads a page of keys next, and not a page of changes. */
static bool reads_keys(const struct watch *watch)
{
	return watch->state == WATCH_LISTING && watch->listing->until == 0;
}

/* Chooses the member to read from: the leader first, and other members if the leader no longer has the changes that the watch needs. */
static int choose_member(const struct watches *watches, const struct watch *watch)
{
	int leader = members_leader(watches->engine);
	if (reads_keys(watch) || (leader != MEMBERS_NONE && (watch->rejected >> leader & 1) == 0))
		return leader;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		if ((watch->rejected >> k & 1) == 0 && members_is_heard(watches->engine, k))
			return (int)k;
	return MEMBERS_NONE;
}

/* Records that the member cannot supply the changes that the watch needs next. */
static void record_rejection(struct watches *watches, struct watch *watch, unsigned member)
{
	if (watch->rejected == 0)
		watch->rejected_ms = watches->engine->now_ms;
	watch->rejected |= 1u << member;
}

/* Ends a watch whose changes no member can supply: all members have rejected it, or some have and the rest did not help within the timeout.
 * Returns true if the watch has ended. */
static bool give_up(struct watches *watches, struct watch *watch)
{
	bool all = true;
	if (watch->rejected == 0)
		return false; /* the watch keeps waiting, because no member has rejected it */
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		all = all && (watches->engine->members.all[k].id == 0 || (watch->rejected >> k & 1) != 0);
	if (!all && watches->engine->now_ms < watch->rejected_ms + watches->engine->options.timeout_ms)
		return false;
	const struct line_problem why = watch->rejected == watch->unknown ? watch_unknown_request : compacted(watches, watch);
	watch_end(watches, watch, &why);
	return true;
}

/* An older leader would reject a request for details. Omitting them loses no attributes, because its cluster has none yet. */
static bool asks_details(const struct watches *watches, const struct watch *watch)
{
	return watch->wants_details && watches->engine->members.knows_level_7;
}

static bool ask_keys(struct watches *watches, const struct watch *watch, unsigned member, uint64_t id)
{
	const struct watch_listing *listing = watch->listing;
	uint8_t end[KV_KEY_SIZE_MAX];
	const struct kv_range range = {.flags = (listing->begun ? KV_RANGE_AFTER : 0) |
						(asks_details(watches, watch) ? KV_RANGE_DETAILS : 0),
				       .from = listing->begun ? listing->last : watch->prefix,
				       .from_size = listing->begun ? listing->last_size : watch->size,
				       .end = end,
				       .end_size = kv_prefix_end(watch->prefix, watch->size, end)};
	uint8_t *body = members_add(watches->engine, member, id, KV_REQUEST_RANGE, KV_RANGE_BODY_SIZE(range.from_size, range.end_size));
	if (body != NULL)
		kv_range_encode(body, &range);
	return members_send(watches->engine, member);
}

static bool ask_changes(struct watches *watches, const struct kv_watch *request, unsigned member, uint64_t id)
{
	uint8_t *body = members_add(watches->engine, member, id, KV_REQUEST_WATCH, (uint32_t)kv_watch_size(request));
	if (body != NULL)
		kv_watch_encode(body, request);
	return members_send(watches->engine, member);
}

static void ask(struct watches *watches, struct watch *watch, unsigned slot, unsigned member)
{
	uint64_t id = watch_next_id(watches, slot);
	const struct kv_watch request = {.position = watch->position,
					 .flags = KV_WATCH_STALE | watch_messages_flag(watches, watch) |
						  (asks_details(watches, watch) ? KV_WATCH_DETAILS : 0),
					 .n_prefixes = 1,
					 .prefixes = {{watch->prefix, watch->size}}};
	if (!(reads_keys(watch) ? ask_keys(watches, watch, member, id) : ask_changes(watches, &request, member, id))) {
		watches->catch_up_retry_ms = watches->engine->now_ms + WATCH_RETRY_MS;
		return;
	}
	watch_unlist(watches, watch);
	watch->slot = (uint8_t)(slot + 1);
	watches->reads[slot] = (struct watch_read){.watch = watch, .id = id, .member = member, .sent_ms = watches->engine->now_ms};
}

/* Returns true if the read should move from a silent member to the leader. */
static bool should_move(const struct watches *watches, const struct watch_read *read)
{
	int leader = members_leader(watches->engine);
	return members_is_silent(watches->engine, read->member) && leader != MEMBERS_NONE &&
	       watches->engine->members.all[leader].heard_ms >= read->sent_ms + watches->engine->options.timeout_ms;
}

/* Returns how many pages may be in flight at once. */
static unsigned reads_max(const struct watches *watches)
{
	uint64_t size = byte_window_size(&watches->engine->reads.linear.bytes, watches->engine->now_ms);
	return (unsigned)min_u64(size / RAFT_ENTRY_SIZE_MAX, WATCH_READS_MAX);
}

static void check_reads(struct watches *watches)
{
	for (unsigned k = 0; k < WATCH_READS_MAX; k++) {
		struct watch_read *read = &watches->reads[k];
		if (read->watch != NULL && (!watches->engine->members.all[read->member].up ||
					    loss_check(watches->engine, read->member, read->sent_ms) || should_move(watches, read)))
			watch_resume(watches, end_read(read));
	}
}

static void catch_up_tick(struct watches *watches)
{
	check_reads(watches);
	for (unsigned slot = 0; slot < reads_max(watches) && watches->engine->now_ms >= watches->catch_up_retry_ms; slot++) {
		struct watch *watch;
		while (watches->reads[slot].watch == NULL && watches->engine->now_ms >= watches->catch_up_retry_ms &&
		       (watch = TAILQ_FIRST(&watches->behind)) != NULL) {
			if (!watch_has_capacity(watch)) {
				/* watch_resume puts the watch back into its list when the subscriber has capacity for more changes */
				watch_unlist(watches, watch);
				continue;
			}
			int member = choose_member(watches, watch);
			if (member != MEMBERS_NONE)
				ask(watches, watch, slot, (unsigned)member);
			else if (!give_up(watches, watch))
				watches->catch_up_retry_ms = watches->engine->now_ms + WATCH_RETRY_MS;
		}
	}
}

static uint64_t catch_up_due_ms(const struct watches *watches)
{
	uint64_t due = UINT64_MAX;
	for (unsigned k = 0; k < WATCH_READS_MAX; k++) {
		if (watches->reads[k].watch != NULL)
			due = min_u64(due, loss_due_ms(watches->engine, watches->reads[k].sent_ms));
		else if (k < reads_max(watches) && !TAILQ_EMPTY(&watches->behind))
			due = min_u64(due, watches->catch_up_retry_ms);
	}
	return due;
}

/* Replies for watches that are catching up ------------------------------------------------------------ */

/* Returns true if the watch's subscriber should get the event. A watch that is still listing keys gets an event only if the key was on
 * an earlier page, and the event is not newer than the latest page. */
static bool is_wanted(const struct watch *watch, const struct kv_event *event)
{
	const struct watch_listing *listing = watch->listing;
	if (listing == NULL)
		return true;
	return event->index <= listing->until && line_compare(&(struct line_word){event->key, event->key_size},
							      &(struct line_word){listing->former, listing->former_size}) <= 0;
}

/* Continues a watch's initial listing of keys. Call this when the subscriber has received all changes to the keys listed so far, up to
 * log entry listing->until. */
static void finish_changes(struct watches *watches, struct watch *watch)
{
	struct watch_listing *listing = watch->listing;
	listing->applied = listing->until;
	listing->until = 0;
	watch->position = (struct kv_watch_position){.after = listing->applied};
	if (listing->more) {
		watch_enlist(watches, watch, WATCH_LISTING);
		return;
	}
	memory_free(watch->listing);
	watch->listing = NULL;
	watch_continue(watches, watch);
}

static void handle_changes_page(struct watches *watches, struct watch *watch, unsigned member, struct kv_watch_page page)
{
	struct kv_event event;
	uint64_t before = watch->position.after;
	uint32_t skip = watch->position.skip;
	if (page.begin > page.position.after) {
		if (watch->rejected == watch->unknown || page.begin < watch->oldest)
			watch->oldest = page.begin;
		record_rejection(watches, watch, member);
		watch_resume(watches, watch);
		return;
	}
	bool has_moved = page.position.after != before || page.position.skip != skip;
	if (has_moved)
		watch->rejected = watch->unknown = 0;
	else if (give_up(watches, watch))
		return; /* give_up has ended the watch, because no member can supply the watch's changes */
	while (kv_watch_event_decode(&page, &event))
		if (is_wanted(watch, &event))
			deliver_event(watches, watch, &event);
	watch->position = page.position;
	if (watch->listing != NULL && page.position.after >= watch->listing->until) {
		finish_changes(watches, watch);
		return;
	}
	if (watch->listing != NULL)
		watch_enlist(watches, watch, WATCH_LISTING);
	else
		watch_continue(watches, watch);
	/* A member that has no new changes for a watch that is catching up lags behind the leader. So the bridge pauses before it asks
	 * again. */
	if (watch->state != WATCH_FOLLOWING && !has_moved)
		watches->catch_up_retry_ms = watches->engine->now_ms + WATCH_RETRY_MS;
}

static void handle_keys_page(struct watches *watches, struct watch *watch, struct kv_range_page page, uint64_t applied)
{
	struct watch_listing *listing = watch->listing;
	struct kv_item item;
	bool first = !listing->begun;
	memcpy(listing->former, listing->last, listing->last_size);
	listing->former_size = listing->last_size;
	while (kv_range_item_decode(&page, &item)) {
		const struct kv_event event = {.index = item.revision,
					       .kind = KV_EVENT_PUT,
					       .key = item.key,
					       .key_size = item.key_size,
					       .value = item.value,
					       .value_size = item.value_size,
					       .details = {.attributes = item.attributes, .lease = item.lease}};
		deliver_event(watches, watch, &event);
		memcpy(listing->last, item.key, item.key_size);
		listing->last_size = item.key_size;
		listing->begun = true;
	}
	listing->more = page.more;
	listing->until = applied;
	/* The watch continues at once if this page of keys is the first, or if the store has not advanced since the previous page.
	 * Otherwise the watch first reads the changes to the keys that it has already listed. */
	if (first || listing->applied >= applied)
		finish_changes(watches, watch);
	else
		watch_enlist(watches, watch, WATCH_LISTING);
}

static void handle_rejection(struct watches *watches, struct watch *watch, unsigned member, uint8_t why)
{
	bool is_unknown = why == KV_ANSWER_BAD_REQUEST || why == KV_ANSWER_REFUSED;
	if (is_unknown && reads_keys(watch)) {
		watch_end(watches, watch, &watch_unknown_request);
		return;
	}
	if (is_unknown) {
		record_rejection(watches, watch, member);
		watch->unknown |= 1u << member;
	} else if (why == KV_ANSWER_NOT_LEADER || why == KV_ANSWER_LOST) {
		members_demote(watches->engine, member);
	}
	watch_resume(watches, watch);
	watches->catch_up_retry_ms = watches->engine->now_ms + WATCH_RETRY_MS;
}

static void catch_up_handle_reply(struct watches *watches, struct watch_read *read, const struct kv_answer_body *answer)
{
	struct watch *watch = end_read(read);
	bool lists = reads_keys(watch);
	struct kv_watch_page changes;
	struct kv_range_page keys;
	if (answer->answer != KV_ANSWER_OK)
		handle_rejection(watches, watch, read->member, answer->answer);
	else if (lists && kv_range_page_decode(answer->data, answer->size, &keys))
		handle_keys_page(watches, watch, keys, answer->number);
	else if (!lists && kv_watch_page_decode(answer->data, answer->size, &changes))
		handle_changes_page(watches, watch, read->member, changes);
	else
		watch_resume(watches, watch);
}

/* The shared request ---------------------------------------------------------------------------------- */

static void send_stream(struct watches *watches, unsigned member, bool waits)
{
	struct watch_stream *stream = &watches->stream;
	struct kv_watch watch = {.flags = waits ? KV_WATCH_WAIT : 0, .n_prefixes = stream->cover.n};
	if (stream->known)
		watch.position = stream->position;
	else
		watch.flags = KV_WATCH_NOW;
	watch.flags |= watch_messages_flag(watches, watches->message_watch);
	watch.flags |= watches->engine->members.knows_level_7 ? KV_WATCH_DETAILS : 0;
	for (unsigned k = 0; k < watch.n_prefixes; k++)
		watch.prefixes[k] = (struct kv_watch_prefix){stream->cover.prefix[k], stream->cover.size[k]};
	uint64_t id = watch_next_id(watches, WATCH_STREAM_SLOT);
	if (!waits && stream->wait.id != 0)
		members_limit_replies(watches->engine, member, BYTE_WINDOW_SHARE);
	if (!ask_changes(watches, &watch, member, id)) {
		stream->retry_ms = watches->engine->now_ms + WATCH_RETRY_MS;
		return;
	}
	*(waits ? &stream->wait : &stream->confirmation) = (struct watch_request){
		.id = id, .sent_ms = watches->engine->now_ms, .asks_messages = (watch.flags & KV_WATCH_MESSAGES) != 0};
	stream->wait_is_outdated &= !waits;
	stream->serial += !waits;
}

static void watch_stream_tick(struct watches *watches)
{
	struct watch_stream *stream = &watches->stream;
	uint64_t now_ms = watches->engine->now_ms;
	int leader = members_leader(watches->engine);
	choose_cover(watches);
	if (leader == MEMBERS_NONE || now_ms < stream->retry_ms)
		return;
	if (stream->confirmation.id != 0 && !loss_check(watches->engine, (unsigned)leader, stream->confirmation.sent_ms))
		return;
	const struct watch *newest = TAILQ_LAST(&watches->starting, watch_queue);
	bool confirm = !stream->known || stream->confirmation.id != 0 || now_ms >= stream->confirmed_ms + WATCH_CONFIRM_MS ||
		       (newest != NULL && newest->serial > stream->serial);
	if (confirm || stream->wait.id == 0)
		send_stream(watches, (unsigned)leader, !confirm);
}

static uint64_t watch_stream_due_ms(const struct watches *watches)
{
	const struct watch_stream *stream = &watches->stream;
	uint64_t due = stream->wait.id != 0 ? stream->confirmed_ms + WATCH_CONFIRM_MS : 0;
	if (stream->confirmation.id != 0)
		due = loss_due_ms(watches->engine, stream->confirmation.sent_ms);
	return max_u64(due, stream->retry_ms);
}

/* Replies to the shared request ----------------------------------------------------------------------- */

/* Stops serving the watch from the request that all up-to-date watches share. It will catch up from the members' logs. */
static void start_catching_up(struct watches *watches, struct watch *watch)
{
	if (watch->position.after <= watches->stream.position.after)
		watch->position = watches->stream.position;
	watch_unlist(watches, watch);
	watch->state = WATCH_CATCHING_UP;
}

/* Returns true if delivering the event would take the total for this reply above DELIVERED_BYTES_MAX. Subscribers without a has_capacity
 * callback are exempt, because they buffer nothing. */
static bool is_too_much(const struct watches *watches, const struct watch *watch, const struct kv_event *event)
{
	return watch->events->has_capacity != NULL &&
	       watches->stream.delivered_bytes + event->key_size + event->value_size > DELIVERED_BYTES_MAX;
}

static void deliver_to_follower(struct watches *watches, struct watch *watch, const struct kv_event *event)
{
	if (watch->state != WATCH_FOLLOWING || event->index <= watch->position.after)
		return;
	if (!watch->is_touched && !watch_has_capacity(watch)) {
		start_catching_up(watches, watch);
		return;
	}
	if (!watch->is_touched && is_too_much(watches, watch, event)) {
		start_catching_up(watches, watch);
		/* the watch starts catching up at once, because its subscriber has capacity for more changes */
		watch_enlist(watches, watch, WATCH_CATCHING_UP);
		return;
	}
	if (!watch->is_touched)
		TAILQ_INSERT_TAIL(&watches->touched, watch, in_touched);
	watch->is_touched = true;
	watches->stream.delivered_bytes += event->key_size + event->value_size;
	deliver_event(watches, watch, event);
}

static void dispatch_event(struct watches *watches, const struct kv_event *event)
{
	if (event->kind == KV_EVENT_MESSAGE) {
		if (watches->message_watch != NULL)
			deliver_to_follower(watches, watches->message_watch, event);
		return;
	}
	for (size_t size = 0; size <= event->key_size; size++) {
		if (watches->of_size[size] == 0)
			continue;
		struct watch *watch = LIST_FIRST(&watches->buckets[hash_bytes(event->key, size) % WATCH_BUCKETS]);
		for (; watch != NULL; watch = LIST_NEXT(watch, in_bucket))
			if (watch->size == size && memcmp(watch->prefix, event->key, size) == 0)
				deliver_to_follower(watches, watch, event);
	}
}

/* Notifies the watches that got changes of the log index that they have reached. If the page ends inside a log entry, they are notified
 * after a later page. */
static void notify_touched(struct watches *watches)
{
	const struct kv_watch_position *position = &watches->stream.position;
	struct watch *watch;
	while (position->skip == 0 && (watch = TAILQ_FIRST(&watches->touched)) != NULL) {
		TAILQ_REMOVE(&watches->touched, watch, in_touched);
		watch->is_touched = false;
		notify_progress(watches, watch, position->after);
	}
}

/* Reports the current log index to watches that got no changes for a while. Call this only after the leader has confirmed that no change
 * was missed. */
static void notify_idle(struct watches *watches)
{
	uint64_t after = watches->stream.position.after;
	uint64_t reach = watches->stats.reach_entries / REACH_PARTS;
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->following)) != NULL && watch->at_ms < watches->engine->now_ms &&
	       (watches->engine->now_ms >= watch->at_ms + WATCH_AT_MS || after > watch->at_index + reach))
		notify_progress(watches, watch, after > watch->position.after ? after : watch->position.after);
}

/* Starts the watches that wait for a quorum-confirmed reply, which has now arrived. A watch that was opened after the reply was requested
 * keeps waiting. */
static void start_watches(struct watches *watches, uint64_t applied)
{
	/* The error for a watch that asks to start beyond the store's newest revision. Such a position cannot come from this cluster,
	 * because the newest revision was read after the watch was opened. */
	static const struct line_problem ahead = {.error = LINE_E_COMPACTED,
						  .text = "your revision is newer than the store's, so the cluster may have been "
							  "bootstrapped again; start over with 'watch -i' or 'scan'"};
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->starting)) != NULL && watch->serial <= watches->stream.serial) {
		if (watch->has_after && watch->position.after > applied) {
			watch_end(watches, watch, &ahead);
			continue;
		}
		if (!watch->has_after)
			watch->position.after = applied;
		if (watch->listing != NULL)
			watch_enlist(watches, watch, WATCH_LISTING);
		else
			watch_continue(watches, watch);
	}
}

/* Makes every watch catch up from the members' logs by itself, because the leader no longer has the changes that come next. */
static void lose_history(struct watches *watches)
{
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->following)) != NULL) {
		start_catching_up(watches, watch);
		watch_enlist(watches, watch, WATCH_CATCHING_UP);
	}
	while ((watch = TAILQ_FIRST(&watches->touched)) != NULL) {
		TAILQ_REMOVE(&watches->touched, watch, in_touched);
		watch->is_touched = false;
	}
	watches->stream.known = false;
	drop_requests(&watches->stream);
}

static void record_rate(struct watches *watches, uint64_t begin)
{
	uint64_t after = watches->stream.position.after;
	watches->stats.reach_entries = after > begin ? after - begin : 0;
	if (watches->rate_ms != 0 && watches->engine->now_ms < watches->rate_ms + RATE_MS)
		return;
	if (watches->rate_ms != 0 && after > watches->rate_index)
		watches->rate = (after - watches->rate_index) * 1000000 / (watches->engine->now_ms - watches->rate_ms);
	watches->rate_ms = watches->engine->now_ms;
	watches->rate_index = after;
}

static bool is_before(struct kv_watch_position a, struct kv_watch_position b)
{
	return a.after < b.after || (a.after == b.after && a.skip < b.skip);
}

static void handle_page(struct watches *watches, struct kv_watch_page page, uint64_t applied, bool waited)
{
	struct watch_stream *stream = &watches->stream;
	struct kv_event event;
	/* The position was committed before this confirmation was requested, so a leader that has less has lost committed entries. */
	if (!waited && stream->known && applied < stream->position.after) {
		members_record_rollback(watches->engine, stream->position.after, applied);
		return;
	}
	if (waited && is_before(page.position, stream->position))
		return; /* a confirmation has shown since that the entries of this page have no changes */
	if (stream->known && page.begin > page.position.after) {
		lose_history(watches);
		return;
	}
	/* The waiting request stays valid after a confirmation without changes, because its page will begin after that confirmation's. */
	if (waited && stream->confirmation.id != 0)
		drop_requests(stream);
	else if (page.count > 0 || stream->wait_is_outdated || watches->engine->now_ms >= stream->wait.sent_ms + WATCH_RENEW_MS)
		stream->wait.id = 0;
	stream->delivered_bytes = 0;
	while (kv_watch_event_decode(&page, &event))
		dispatch_event(watches, &event);
	stream->position = page.position;
	stream->known = true;
	record_rate(watches, page.begin);
	notify_touched(watches);
	if (waited)
		return;
	stream->confirmed_ms = watches->engine->now_ms;
	start_watches(watches, applied);
	if (page.position.skip == 0 && page.position.after >= applied)
		notify_idle(watches);
}

static void end_unknown(struct watches *watches)
{
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->starting)) != NULL)
		watch_end(watches, watch, &watch_unknown_request);
}

static void watch_stream_handle_reply(struct watches *watches, struct watch_request *request, unsigned member,
				      const struct kv_answer_body *answer)
{
	struct watch_stream *stream = &watches->stream;
	struct kv_watch_page page;
	request->id = 0;
	if (request == &stream->confirmation)
		stream->confirmed_ms = 0; /* handle_page sets the time again if the reply is a valid confirmation */
	switch ((enum kv_answer)answer->answer) {
	case KV_ANSWER_OK:
		if (kv_watch_page_decode(answer->data, answer->size, &page)) {
			handle_page(watches, page, answer->number, request == &stream->wait);
			return;
		}
		break;
	case KV_ANSWER_NOT_LEADER:
	case KV_ANSWER_LOST:
	case KV_ANSWER_UNKNOWN:
		members_demote(watches->engine, member);
		return;
	/* The leader's release is too old for this request. Running watches stay open, and continue under a later leader. */
	case KV_ANSWER_BAD_REQUEST:
	case KV_ANSWER_REFUSED:
		if (request->asks_messages) {
			stream->leader_is_old = true;
			stream->confirmed_ms = 0; /* makes the bridge ask the leader again at once, without KV_WATCH_MESSAGES */
			return;
		}
		end_unknown(watches);
		stream->retry_ms = watches->engine->now_ms + WATCH_CONFIRM_MS;
		return;
	case KV_ANSWER_BUSY:
		if (answer->status == KV_BUSY_TOO_LARGE)
			stream->wait.id = 0; /* the waiting request was lost, or its page would have arrived before this reply */
		break;
	case KV_ANSWER_NOT_READY:
	case KV_ANSWER_NOT_FOUND:
	case KV_ANSWER_DISK_FULL:
		break;
	}
	stream->retry_ms = watches->engine->now_ms + WATCH_RETRY_MS;
}

/* Entry points ----------------------------------------------------------------------------------------- */

void watches_reply(struct watches *watches, unsigned member, uint64_t id, const struct kv_answer_body *answer)
{
	unsigned slot = (unsigned)(id & 0xff);
	struct watch_stream *stream = &watches->stream;
	byte_window_delivered(&watches->engine->reads.linear.bytes, answer->size, watches->engine->now_ms);
	if (id == stream->wait.id || id == stream->confirmation.id)
		watch_stream_handle_reply(watches, id == stream->wait.id ? &stream->wait : &stream->confirmation, member, answer);
	else if (slot < WATCH_READS_MAX && watches->reads[slot].watch != NULL && watches->reads[slot].id == id)
		catch_up_handle_reply(watches, &watches->reads[slot], answer);
}

void watches_follow_leader(struct watches *watches)
{
	drop_requests(&watches->stream);
	watches->stream.leader_is_old = false;
	for (unsigned k = 0; k < WATCH_READS_MAX; k++)
		if (watches->reads[k].watch != NULL)
			watch_resume(watches, end_read(&watches->reads[k]));
}

/* Ends the watches, because their log positions mean nothing in the new log. Watches that have no position yet are kept. */
void watches_forget(struct watches *watches)
{
	static const struct line_problem replaced = {
		.error = LINE_E_COMPACTED,
		.text = "the cluster was bootstrapped again, restored, recovered or rolled back; start over with 'watch -i' or 'scan'"};
	watches->stream.known = false;
	drop_requests(&watches->stream);
	watches->rate_ms = 0;
	for (struct watch *next, *watch = LIST_FIRST(&watches->all); watch != NULL; watch = next) {
		next = LIST_NEXT(watch, in_all);
		if (watch->state != WATCH_STARTING || watch->has_after)
			watch_end(watches, watch, &replaced);
	}
}

void watches_tick(struct watches *watches)
{
	static const struct line_problem late = {
		.error = LINE_E_NO_QUORUM,
		.text = "no leader with a quorum replied within request_timeout_ms; check 'status' and try again"};
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->starting)) != NULL &&
	       watches->engine->now_ms >= watch->opened_ms + watches->engine->options.timeout_ms)
		watch_end(watches, watch, &late);
	if (watches->stats.watches == 0 || watches->engine->members.unconfirmed)
		return;
	watch_stream_tick(watches);
	catch_up_tick(watches);
}

uint64_t watches_due_ms(const struct watches *watches)
{
	const struct watch *first = TAILQ_FIRST(&watches->starting);
	if (watches->stats.watches == 0)
		return UINT64_MAX;
	uint64_t due = first != NULL ? first->opened_ms + watches->engine->options.timeout_ms : UINT64_MAX;
	/* Waiting for the leader and for its report of the membership needs no timer, because a reply wakes the engine. */
	if (!watches->engine->members.unconfirmed)
		due = min_u64(due, catch_up_due_ms(watches));
	if (!watches->engine->members.unconfirmed && members_leader(watches->engine) != MEMBERS_NONE)
		due = min_u64(due, watch_stream_due_ms(watches));
	return max_u64(due, watches->engine->now_ms + 1);
}

bool watches_want_leader(const struct watches *watches)
{
	return watches->stats.watches > 0;
}

struct watches_stats watches_get_stats(const struct watches *watches)
{
	struct watches_stats stats = watches->stats;
	const struct watch *watch;
	TAILQ_FOREACH (watch, &watches->behind, in_list)
		stats.behind++;
	for (unsigned k = 0; k < WATCH_READS_MAX; k++)
		stats.behind += watches->reads[k].watch != NULL;
	stats.reach_seconds = watches->rate > 0 ? stats.reach_entries * 1000 / watches->rate : 0;
	return stats;
}
