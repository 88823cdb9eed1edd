/*
 * Watches. The sections are: the index of prefixes, subscribers, watches that are behind, the shared request, turns.
 *
 * All watches that are up to date share one request, which the leader answers as soon as there is a change. Once a second, and after a
 * watch was opened, the bridge instead asks for a "confirmation": an answer that the leader has checked with a majority. Only a
 * confirmation proves that there were no further changes.
 */
#include "bridge/engine/watch.h"

#include "bridge/engine/members.h"
#include "bridge/engine/request.h"
#include "daemon/base/hash.h"
#include "daemon/base/minmax.h"
#include "kv/protocol/watch.h"

#define WATCH_CONFIRM_MS 1000u /* The bridge asks the leader at this interval to confirm that no change was missed. */
#define WATCH_AT_MS 5000u      /* at this interval a subscriber that gets no changes is told the current log index */
#define WATCH_RETRY_MS 20u     /* the pause before a refused or failed watch request is retried */
#define WATCH_ANSWER_MS 1000u  /* a watch that is catching up repeats its unanswered request after this time */
#define WATCH_READS_MAX 8u     /* the limit for requests in flight of all watches that are catching up */
/* Each request id contains a slot number. This slot number marks the request that all up-to-date watches share. */
#define WATCH_STREAM_SLOT 255u
#define RATE_MS 60000u
/* The most bytes that one answer from the leader may deliver to all subscribers together. More would stall the bridge. */
#define TOLD_BYTES_MAX (64u * 1024u * 1024u)
/* A subscriber is told the current log index whenever that has advanced by 1/REACH_PARTS of the leader's history of changes. */
#define REACH_PARTS 4u

enum watch_state {
	WATCH_STARTING,	 /* the watch waits for the leader to name the log index at which the watch begins */
	WATCH_FOLLOWING, /* the watch is up to date, and gets changes from the one request that such watches share */
	WATCH_BEHIND,	 /* the watch reads its changes from the members' logs */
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
	TAILQ_ENTRY(watch) in_group;
	/* Links the watch into the list for its state. It is unlinked while it has a request in flight, or its subscriber has no room. */
	TAILQ_ENTRY(watch) in_list;
	/* Links the watch into the list of watches that got changes and must still be told the log index that they have reached. */
	TAILQ_ENTRY(watch) in_touched;
	struct watch_group *group;
	const struct watch_events *events;
	void *arg;
	struct watch_listing *listing;
	/* In WATCH_FOLLOWING, changes up to this position were delivered. In WATCH_BEHIND, reading continues at this position. */
	struct kv_watch_position position;
	/* The bridge numbers its requests for a majority-confirmed answer from the leader. A new watch waits for the request with this
	 * number, which is the first one sent after the watch was opened. */
	uint64_t serial;
	uint64_t opened_ms;
	uint64_t at_ms, at_index; /* when the subscriber was last told the current log index, and that index */
	uint64_t refused_ms;	  /* when a member first refused to supply the changes that the watch needs */
	uint32_t refused;	  /* a bit for each member that cannot supply the changes after `position` */
	uint32_t unknown;	  /* a bit for each member that does not support watch requests */
	uint8_t state;
	uint8_t slot; /* 1 + the index of the watch's request in watches->reads; 0: no request is in flight */
	bool is_listed, is_touched;
	bool lists, has_after;
};
TAILQ_HEAD(watch_queue, watch);

/* All subscribers of one prefix. */
struct watch_group {
	struct watch_group *next; /* the next group in the same hash bucket */
	struct watch_queue watches;
	size_t size;
	uint8_t prefix[];
};

struct watch_index {
	struct watch_group **buckets; /* a hash table of the watched prefixes; its size is 0 or a power of two */
	size_t n_buckets, n_groups;
	uint32_t of_size[KV_KEY_SIZE_MAX + 1]; /* for each length, the number of watched prefixes of that length */
	uint16_t sizes[KV_KEY_SIZE_MAX + 1];   /* the lengths of the watched prefixes, ascending */
	unsigned n_sizes;
};

/* The "cover" is the short list of prefixes for which the leader is asked. Every subscriber's prefix begins with one of them. */
struct watch_cover {
	uint8_t n;
	uint16_t size[KV_WATCH_PREFIXES_MAX];
	uint8_t prefix[KV_WATCH_PREFIXES_MAX][KV_KEY_SIZE_MAX];
};

/* All watches that are up to date share one request to the leader. This struct holds the state of that request. */
struct watch_stream {
	bool known; /* `position` is valid */
	struct kv_watch_position position;
	struct watch_cover cover;
	bool uncovered;	     /* a subscriber's prefix is missing from the prefixes that the bridge requests from the leader */
	size_t cover_groups; /* the number of distinct watched prefixes when `cover` was chosen */
	uint64_t id;	     /* the id of the request in flight; 0: none */
	uint64_t told_bytes; /* the bytes of the leader's last answer that were delivered, summed over all subscribers */
	unsigned member;
	uint64_t generation;
	/* Identifies, by its members_generation, the last leader whose release was too old for KV_WATCH_MESSAGES. Requests to that
	 * leader omit the flag. This loses nothing, because no messages are published under such a leader. */
	uint64_t older_generation;
	uint64_t sent_ms;
	bool asks_messages;    /* the request in flight has KV_WATCH_MESSAGES */
	bool waits;	       /* the leader delays its answer to the request in flight until there is a change */
	bool poked;	       /* the bridge has asked the leader for a sign of life since it sent the watch request in flight */
	uint64_t serial;       /* the number of requests so far that asked for a majority-confirmed answer */
	uint64_t confirmed_ms; /* the time of the last answer that a majority confirmed */
	uint64_t retry_ms;     /* the next watch request to the leader is not sent before this time */
};

struct watch_read {
	struct watch *watch; /* the watch that sent this request; NULL: this slot holds no request */
	uint64_t id;
	unsigned member;
	uint64_t generation;
	uint64_t sent_ms;
};

struct watches {
	struct members *members;
	uint64_t timeout_ms;
	struct watch_index index;
	/* The queue `following` is sorted by the time at which each watch was last told the log index, oldest first. */
	struct watch_queue starting, following, behind, touched;
	struct watch *listener; /* the one watch that receives published (pub/sub) messages; NULL: there is none */
	struct watch_stream stream;
	struct watch_read reads[WATCH_READS_MAX];
	uint64_t founding; /* Identifies, by its members_founding, the cluster whose log the positions of all watches refer to. */
	uint64_t counter;  /* a counter that gives each watch request a unique id */
	uint64_t behind_retry_ms;
	uint64_t rate_ms, rate_index; /* an earlier time and the log index at that time, from which the log's growth rate is computed */
	uint64_t rate;		      /* the growth of the log, in entries per thousand seconds */
	struct watches_stats stats;
};

/* The index: a key's subscribers are found with one lookup for each prefix length in use ------------- */

static struct watch_group **bucket_of(const struct watch_index *index, const uint8_t *prefix, size_t size)
{
	return &index->buckets[hash_bytes(prefix, size) & (index->n_buckets - 1)];
}

static struct watch_group *watch_index_find(const struct watch_index *index, const uint8_t *prefix, size_t size)
{
	struct watch_group *group = index->n_buckets > 0 ? *bucket_of(index, prefix, size) : NULL;
	while (group != NULL && (group->size != size || memcmp(group->prefix, prefix, size) != 0))
		group = group->next;
	return group;
}

static bool grow(struct watch_index *index)
{
	struct watch_index grown = *index;
	if (index->n_groups < index->n_buckets)
		return true;
	grown.n_buckets = index->n_buckets == 0 ? 16 : 2 * index->n_buckets;
	grown.buckets = memory_zero(grown.n_buckets, sizeof(void *));
	if (grown.buckets == NULL)
		return index->n_buckets > 0;
	for (size_t k = 0; k < index->n_buckets; k++) {
		struct watch_group *next, *group = index->buckets[k];
		for (; group != NULL; group = next) {
			struct watch_group **bucket = bucket_of(&grown, group->prefix, group->size);
			next = group->next;
			group->next = *bucket;
			*bucket = group;
		}
	}
	memory_free(index->buckets);
	index->buckets = grown.buckets;
	index->n_buckets = grown.n_buckets;
	return true;
}

static void list_sizes(struct watch_index *index)
{
	index->n_sizes = 0;
	for (unsigned size = 0; size <= KV_KEY_SIZE_MAX; size++)
		if (index->of_size[size] > 0)
			index->sizes[index->n_sizes++] = (uint16_t)size;
}

static struct watch_group *add_group(struct watch_index *index, const uint8_t *prefix, size_t size)
{
	struct watch_group *group = grow(index) ? memory_get(sizeof *group + size) : NULL;
	if (group == NULL)
		return NULL;
	struct watch_group **bucket = bucket_of(index, prefix, size);
	*group = (struct watch_group){.next = *bucket, .size = size};
	TAILQ_INIT(&group->watches);
	if (size > 0)
		memcpy(group->prefix, prefix, size);
	*bucket = group;
	index->n_groups++;
	if (index->of_size[size]++ == 0)
		list_sizes(index);
	return group;
}

static void watch_index_remove(struct watch_index *index, struct watch *watch)
{
	struct watch_group *group = watch->group;
	TAILQ_REMOVE(&group->watches, watch, in_group);
	if (!TAILQ_EMPTY(&group->watches))
		return;
	struct watch_group **link = bucket_of(index, group->prefix, group->size);
	while (*link != group)
		link = &(*link)->next;
	*link = group->next;
	index->n_groups--;
	if (--index->of_size[group->size] == 0)
		list_sizes(index);
	memory_free(group);
}

/* Adds the watch under this prefix, or moves it there. If memory is short, returns false and changes nothing. */
static bool watch_index_add(struct watch_index *index, struct watch *watch, const uint8_t *prefix, size_t size)
{
	raft_assert(size <= KV_KEY_SIZE_MAX);
	struct watch_group *group = watch_index_find(index, prefix, size);
	if (group == NULL)
		group = add_group(index, prefix, size);
	if (group == NULL || group == watch->group)
		return group != NULL;
	if (watch->group != NULL)
		watch_index_remove(index, watch);
	watch->group = group;
	TAILQ_INSERT_TAIL(&group->watches, watch, in_group);
	return true;
}

/* Choosing the few prefixes for which the leader is asked ----------------------------------------------- */

static bool watch_cover_has(const struct watch_cover *cover, const uint8_t *prefix, size_t size)
{
	for (unsigned k = 0; k < cover->n; k++)
		if (cover->size[k] <= size && memcmp(cover->prefix[k], prefix, cover->size[k]) == 0)
			return true;
	return false;
}

/* Fills `cover` with all watched prefixes, each cut to `size_max` bytes. Returns false if too many distinct prefixes remain. */
static bool cover_with(struct watch_cover *cover, const struct watch_index *index, size_t size_max)
{
	cover->n = 0;
	for (size_t k = 0; k < index->n_buckets; k++)
		for (const struct watch_group *group = index->buckets[k]; group != NULL; group = group->next) {
			size_t size = group->size < size_max ? group->size : size_max;
			if (watch_cover_has(cover, group->prefix, size))
				continue;
			if (cover->n == KV_WATCH_PREFIXES_MAX)
				return false;
			cover->size[cover->n] = (uint16_t)size;
			memcpy(cover->prefix[cover->n++], group->prefix, size);
		}
	return true;
}

static void watch_cover_choose(struct watch_cover *cover, const struct watch_index *index)
{
	static const uint16_t sizes[] = {
		KV_KEY_SIZE_MAX, 256, 128, 64, 48, 32, 24, 20, 16, 14, 12, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0};
	for (unsigned k = 0; !cover_with(cover, index, sizes[k]); k++)
		/* The loop ends at length 0 at the latest, because all prefixes are then cut to the one empty prefix. */
		raft_assert(sizes[k] > 0);
}

/* Subscribers ----------------------------------------------------------------------------------------- */

static const struct line_problem watch_unknown_request = {
	.error = LINE_E_UNKNOWN_COMMAND,
	.text = "not all members know this request, or feature_level_max holds it back. See 'raftctl status'"};

static bool watch_has_room(const struct watch *watch)
{
	return watch->events->has_room == NULL || watch->events->has_room(watch->arg);
}

/* Returns KV_WATCH_MESSAGES if a request for this watch needs that flag. The watch may be NULL. */
static uint8_t watch_messages_flag(const struct watches *watches, const struct watch *watch)
{
	bool is_known = watches->stream.older_generation != members_generation(watches->members);
	return watch != NULL && watch == watches->listener && is_known ? KV_WATCH_MESSAGES : 0;
}

static uint64_t watch_next_id(struct watches *watches, unsigned slot)
{
	return request_id(ID_WATCH, ++watches->counter << 8 | slot);
}

static struct watch_queue *list_of(struct watches *watches, enum watch_state state)
{
	return state == WATCH_STARTING	  ? &watches->starting
	       : state == WATCH_FOLLOWING ? &watches->following
					  : &watches->behind;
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

static void watch_tell(struct watches *watches, struct watch *watch, const struct kv_event *event)
{
	watches->stats.told++;
	watch->events->event(watch->arg, event);
}

static void watch_tell_at(struct watches *watches, struct watch *watch, uint64_t index, uint64_t now_ms)
{
	watch->at_ms = now_ms;
	watch->at_index = index;
	if (watch->state == WATCH_FOLLOWING)
		/* moves the watch to the end of its list, which keeps the list sorted by at_ms */
		watch_enlist(watches, watch, WATCH_FOLLOWING);
	if (watch->events->at != NULL)
		watch->events->at(watch->arg, index);
}

/* Continues the watch from its position. An up-to-date watch joins the request to the leader that such watches share. Any other watch
 * catches up from the members' logs. */
static void watch_go_on(struct watches *watches, struct watch *watch, uint64_t now_ms)
{
	const struct watch_stream *stream = &watches->stream;
	/* All up-to-date watches share one request to the leader. This watch can join them if that request covers the watch's prefix and
	 * is not ahead of the watch. If the request's position lies inside a log entry, the watch must have passed that whole entry. */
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
	memory_free(watches->index.buckets);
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
	/* The first watch resets the log position that all watches share, because the cluster may have been founded again while no watch
	 * was open. */
	if (watches->stats.watches++ == 0) {
		watches->founding = members_founding(watches->members);
		stream->known = false;
		stream->id = 0;
	}
	if (wish->messages) {
		raft_assert(watches->listener == NULL);
		watches->listener = watch;
		stream->id = 0; /* drop the watch request in flight, because it does not ask the leader for published messages */
	}
	watch_enlist(watches, watch, WATCH_STARTING);
	return watch;
}

bool watch_set_prefix(struct watches *watches, struct watch *watch, const uint8_t *prefix, size_t prefix_size)
{
	if (!watch_index_add(&watches->index, watch, prefix, prefix_size))
		return false;
	/* The watch requests in flight are dropped, because they ask for the watch's old prefix. */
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

static const struct line_problem compacted = {.error = LINE_E_COMPACTED,
					      .text = "changes after your position are gone from the log, or you read "
						      "too slowly; begin again with 'watch -i' or 'scan'"};

static bool may_ask(const struct watches *watches, const struct watch *watch, unsigned member, uint64_t now_ms)
{
	return (watch->refused >> member & 1) == 0 && members_id(watches->members, member) != 0 &&
	       members_is_up(watches->members, member) && !members_is_silent(watches->members, member, now_ms);
}

/* Chooses the member to read from: the leader first, and other members if the leader no longer has the changes that the watch needs. */
static int choose_member(const struct watches *watches, const struct watch *watch, uint64_t now_ms)
{
	int leader = members_leader(watches->members, now_ms);
	if (watch->state == WATCH_LISTING && watch->listing->until == 0)
		return leader;
	if (leader != MEMBERS_NONE && may_ask(watches, watch, (unsigned)leader, now_ms))
		return leader;
	for (unsigned k = 0; k < members_count(watches->members); k++)
		if (may_ask(watches, watch, k, now_ms))
			return (int)k;
	return MEMBERS_NONE;
}

/* Ends a watch whose changes no member can supply: all members have refused it, or some have and the rest did not help within the
 * timeout. Returns true if the watch has ended. */
static bool give_up(struct watches *watches, struct watch *watch, uint64_t now_ms)
{
	bool all = true;
	if (watch->refused == 0)
		return false; /* the watch keeps waiting, because no member has refused to supply its changes */
	for (unsigned k = 0; k < members_count(watches->members); k++)
		all = all && (members_id(watches->members, k) == 0 || (watch->refused >> k & 1) != 0);
	if (!all && now_ms < watch->refused_ms + watches->timeout_ms)
		return false;
	watch_end(watches, watch, watch->refused == watch->unknown ? &watch_unknown_request : &compacted);
	return true;
}

static bool ask_range(struct watches *watches, const struct watch *watch, unsigned member, uint64_t id)
{
	const struct watch_listing *listing = watch->listing;
	const struct watch_group *group = watch->group;
	uint8_t end[KV_KEY_SIZE_MAX];
	const struct kv_range range = {.flags = listing->begun ? KV_RANGE_AFTER : 0,
				       .from = listing->begun ? listing->last : group->prefix,
				       .from_size = listing->begun ? listing->last_size : group->size,
				       .end = end,
				       .end_size = kv_prefix_end(group->prefix, group->size, end)};
	uint8_t *body = members_add(watches->members, member, id, KV_REQUEST_RANGE,
				    KV_RANGE_BODY_SIZE(range.from_size, range.end_size));
	if (body != NULL)
		kv_range_encode(body, &range);
	return body != NULL;
}

static bool ask_changes(struct watches *watches, const struct watch *watch, unsigned member, uint64_t id)
{
	struct kv_watch request = {.position = watch->position, .flags = KV_WATCH_STALE, .n_prefixes = 1};
	request.flags |= watch_messages_flag(watches, watch);
	request.prefixes[0] = (struct kv_watch_prefix){watch->group->prefix, (uint16_t)watch->group->size};
	uint8_t *body = members_add(watches->members, member, id, KV_REQUEST_WATCH, (uint32_t)kv_watch_size(&request));
	if (body != NULL)
		kv_watch_encode(body, &request);
	return body != NULL;
}

static void ask(struct watches *watches, struct watch *watch, unsigned slot, unsigned member, uint64_t now_ms)
{
	struct watch_read *read = &watches->reads[slot];
	bool lists = watch->state == WATCH_LISTING && watch->listing->until == 0;
	uint64_t id = watch_next_id(watches, slot);
	bool added = lists ? ask_range(watches, watch, member, id) : ask_changes(watches, watch, member, id);
	if (!added || members_send(watches->members, member, now_ms) < 0) {
		watches->behind_retry_ms = now_ms + WATCH_RETRY_MS;
		return;
	}
	watch_unlist(watches, watch);
	watch->slot = (uint8_t)(slot + 1);
	*read = (struct watch_read){.watch = watch,
				    .id = id,
				    .member = member,
				    .generation = members_generation(watches->members),
				    .sent_ms = now_ms};
}

static struct watch *end_read(struct watch_read *read)
{
	struct watch *watch = read->watch;
	read->watch = NULL;
	watch->slot = 0;
	return watch;
}

static void check_reads(struct watches *watches, uint64_t now_ms)
{
	for (unsigned k = 0; k < WATCH_READS_MAX; k++) {
		struct watch_read *read = &watches->reads[k];
		if (read->watch != NULL &&
		    (read->generation != members_generation(watches->members) ||
		     !members_is_up(watches->members, read->member) || now_ms >= read->sent_ms + WATCH_ANSWER_MS))
			watch_resume(watches, end_read(read));
	}
}

static void watch_behind_turn(struct watches *watches, uint64_t now_ms)
{
	check_reads(watches, now_ms);
	if (!members_is_confirmed(watches->members))
		/* Watches do not catch up until the new leader has reported the membership. The membership shows whether the cluster was
		 * founded again, which would make the watches' log positions meaningless. */
		return;
	for (unsigned slot = 0; slot < WATCH_READS_MAX && now_ms >= watches->behind_retry_ms; slot++) {
		struct watch *watch;
		while (watches->reads[slot].watch == NULL && now_ms >= watches->behind_retry_ms &&
		       (watch = TAILQ_FIRST(&watches->behind)) != NULL) {
			if (!watch_has_room(watch)) {
				/* watch_resume puts the watch back into its list when the subscriber has room for more changes */
				watch_unlist(watches, watch);
				continue;
			}
			int member = choose_member(watches, watch, now_ms);
			if (member != MEMBERS_NONE)
				ask(watches, watch, slot, (unsigned)member, now_ms);
			else if (!give_up(watches, watch, now_ms))
				watches->behind_retry_ms = now_ms + WATCH_RETRY_MS;
		}
	}
}

static uint64_t watch_behind_due_ms(const struct watches *watches)
{
	uint64_t due = UINT64_MAX;
	if (!TAILQ_EMPTY(&watches->behind))
		due = watches->behind_retry_ms;
	for (unsigned k = 0; k < WATCH_READS_MAX; k++)
		if (watches->reads[k].watch != NULL && watches->reads[k].sent_ms + WATCH_ANSWER_MS < due)
			due = watches->reads[k].sent_ms + WATCH_ANSWER_MS;
	return due;
}

/* Answers for watches that are behind ----------------------------------------------------------------- */

/* Returns true if the watch's subscriber should get the event. A watch that is still listing keys gets an event only if the key was on
 * an earlier page, and the event is not newer than the latest page. */
static bool is_told(const struct watch *watch, const struct kv_event *event)
{
	const struct watch_listing *listing = watch->listing;
	if (listing == NULL)
		return true;
	return event->index <= listing->until &&
	       line_compare(&(struct line_word){event->key, event->key_size},
			    &(struct line_word){listing->former, listing->former_size}) <= 0;
}

/* Continues a watch's initial listing of keys. Call this when the subscriber has received all changes to the keys listed so far, up to
 * log entry listing->until. */
static void finish_changes(struct watches *watches, struct watch *watch, uint64_t now_ms)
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
	watch_go_on(watches, watch, now_ms);
}

static void take_changes(struct watches *watches, struct watch *watch, unsigned member, struct kv_watch_page page,
			 uint64_t now_ms)
{
	struct kv_event event;
	uint64_t before = watch->position.after;
	uint32_t skip = watch->position.skip;
	if (page.begin > page.position.after) {
		watch->refused_ms = watch->refused == 0 ? now_ms : watch->refused_ms;
		watch->refused |= 1u << member;
		watch_resume(watches, watch);
		return;
	}
	bool has_moved = page.position.after != before || page.position.skip != skip;
	if (has_moved)
		watch->refused = watch->unknown = 0;
	else if (give_up(watches, watch, now_ms))
		return; /* give_up has ended the watch, because no member can supply the watch's changes */
	while (kv_watch_event_decode(&page, &event))
		if (is_told(watch, &event))
			watch_tell(watches, watch, &event);
	watch->position = page.position;
	if (watch->listing != NULL && page.position.after >= watch->listing->until) {
		finish_changes(watches, watch, now_ms);
		return;
	}
	if (watch->listing != NULL)
		watch_enlist(watches, watch, WATCH_LISTING);
	else
		watch_go_on(watches, watch, now_ms);
	/* A member that has no new changes for a watch that is catching up lags behind the leader. So the bridge pauses before it asks
	 * again. */
	if (watch->state != WATCH_FOLLOWING && !has_moved)
		watches->behind_retry_ms = now_ms + WATCH_RETRY_MS;
}

static void take_keys(struct watches *watches, struct watch *watch, struct kv_range_page page, uint64_t applied,
		      uint64_t now_ms)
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
					       .value_size = item.value_size};
		watch_tell(watches, watch, &event);
		memcpy(listing->last, item.key, item.key_size);
		listing->last_size = item.key_size;
		listing->begun = true;
	}
	listing->more = page.more;
	listing->until = applied;
	/* The watch goes on at once if this page of keys is the first, or if the store has not advanced since the previous page.
	 * Otherwise the watch first reads the changes to the keys that it has already listed. */
	if (first || listing->applied >= applied)
		finish_changes(watches, watch, now_ms);
	else
		watch_enlist(watches, watch, WATCH_LISTING);
}

static void take_refusal(struct watches *watches, struct watch *watch, unsigned member, uint8_t why, uint64_t now_ms)
{
	if ((why == KV_ANSWER_BAD_REQUEST || why == KV_ANSWER_REFUSED) && watch->state == WATCH_LISTING &&
	    watch->listing->until == 0) {
		watch_end(watches, watch, &watch_unknown_request);
		return;
	}
	if (why == KV_ANSWER_BAD_REQUEST || why == KV_ANSWER_REFUSED) {
		watch->refused_ms = watch->refused == 0 ? now_ms : watch->refused_ms;
		watch->refused |= 1u << member;
		watch->unknown |= 1u << member;
	} else if (why == KV_ANSWER_NOT_LEADER || why == KV_ANSWER_LOST) {
		members_deny(watches->members, member, now_ms);
	}
	watch_resume(watches, watch);
	watches->behind_retry_ms = now_ms + WATCH_RETRY_MS;
}

static void watch_behind_take(struct watches *watches, struct watch_read *read, const struct kv_answer_body *answer,
			      uint64_t now_ms)
{
	struct watch *watch = end_read(read);
	bool lists = watch->state == WATCH_LISTING && watch->listing->until == 0;
	struct kv_watch_page changes;
	struct kv_range_page keys;
	if (answer->answer != KV_ANSWER_OK)
		take_refusal(watches, watch, read->member, answer->answer, now_ms);
	else if (lists && kv_range_page_decode(answer->data, answer->size, &keys))
		take_keys(watches, watch, keys, answer->number, now_ms);
	else if (!lists && kv_watch_page_decode(answer->data, answer->size, &changes))
		take_changes(watches, watch, read->member, changes, now_ms);
	else
		watch_resume(watches, watch);
}

/* The shared request ---------------------------------------------------------------------------------- */

static void choose_cover(struct watches *watches)
{
	struct watch_stream *stream = &watches->stream;
	/* The prefixes requested from the leader stay as they are, unless they miss a subscriber's prefix or the number of watched
	 * prefixes has halved. With fewer watched prefixes, a narrower request may suffice. */
	if (!stream->uncovered && watches->index.n_groups > stream->cover_groups / 2)
		return;
	watch_cover_choose(&stream->cover, &watches->index);
	stream->cover_groups = watches->index.n_groups;
	stream->uncovered = false;
	stream->id = 0; /* the request in flight must be replaced, because it asks for the old prefixes */
}

static void send_stream(struct watches *watches, unsigned member, bool waits, uint64_t now_ms)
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

static void watch_stream_turn(struct watches *watches, uint64_t now_ms)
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
		send_stream(watches, (unsigned)leader, !confirm, now_ms);
	/* The leader may rightly delay its answer for a long time. Ask it for a sign of life, so that it is not taken for unresponsive. */
	if (stream->id != 0 && !stream->poked && now_ms >= stream->sent_ms + members_silence_ms(watches->members) / 2) {
		members_poke(watches->members, (unsigned)leader, now_ms);
		stream->poked = true;
	}
}

static uint64_t watch_stream_due_ms(const struct watches *watches)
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

/* Answers to the shared request ----------------------------------------------------------------------- */

/* Stops serving the watch from the request that all up-to-date watches share. It will catch up from the members' logs. */
static void leave_behind(struct watches *watches, struct watch *watch)
{
	if (watch->position.after <= watches->stream.position.after)
		watch->position = watches->stream.position;
	watch_unlist(watches, watch);
	watch->state = WATCH_BEHIND;
}

/* Returns true if delivering the event would take the total for this answer above TOLD_BYTES_MAX. Subscribers without a has_room
 * callback are exempt, because they buffer nothing. */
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
		/* the watch starts catching up at once, because its subscriber has room for more changes */
		watch_enlist(watches, watch, WATCH_BEHIND);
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

/* Tells the watches that got changes which log index they have reached. If the page ends inside a log entry, they are told after a later
 * page. */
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

/* Tells the current log index to watches that got no changes for a while. Call this only after the leader has confirmed that no change
 * was missed. */
static void tell_idle(struct watches *watches, uint64_t now_ms)
{
	uint64_t after = watches->stream.position.after;
	uint64_t reach = watches->stats.reach_entries / REACH_PARTS;
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->following)) != NULL && watch->at_ms < now_ms &&
	       (now_ms >= watch->at_ms + WATCH_AT_MS || after > watch->at_index + reach))
		watch_tell_at(watches, watch, after > watch->position.after ? after : watch->position.after, now_ms);
}

/* Starts the watches that wait for a majority-confirmed answer, which has now arrived. A watch that was opened after the answer was
 * requested keeps waiting. */
static void start_watches(struct watches *watches, uint64_t applied, uint64_t now_ms)
{
	/* The error for a watch that asks to start beyond the store's newest revision. Such a position cannot come from this cluster,
	 * because the newest revision was read after the watch was opened. */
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

/* Makes every watch catch up from the members' logs by itself, because the leader no longer has the changes that come next. */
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

static void take_page(struct watches *watches, struct kv_watch_page page, uint64_t applied, uint64_t now_ms)
{
	struct watch_stream *stream = &watches->stream;
	struct kv_event event;
	bool waited = stream->waits;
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

static void watch_stream_take(struct watches *watches, unsigned member, const struct kv_answer_body *answer,
			      uint64_t now_ms)
{
	struct watch_stream *stream = &watches->stream;
	struct kv_watch_page page;
	stream->id = 0;
	switch ((enum kv_answer)answer->answer) {
	case KV_ANSWER_OK:
		if (kv_watch_page_decode(answer->data, answer->size, &page)) {
			take_page(watches, page, answer->number, now_ms);
			return;
		}
		break;
	case KV_ANSWER_NOT_LEADER:
	case KV_ANSWER_LOST:
	case KV_ANSWER_UNKNOWN:
		members_deny(watches->members, member, now_ms);
		return;
	/* The leader's release is too old for this request. Running watches stay open, and continue under a later leader. */
	case KV_ANSWER_BAD_REQUEST:
	case KV_ANSWER_REFUSED:
		if (stream->asks_messages) {
			stream->older_generation = stream->generation;
			stream->confirmed_ms = 0; /* makes the bridge ask the leader again at once, without KV_WATCH_MESSAGES */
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

/* Turns ------------------------------------------------------------------------------------------------ */

void watches_reply(struct watches *watches, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms)
{
	unsigned slot = (unsigned)(id & 0xff);
	if (slot == WATCH_STREAM_SLOT && id == watches->stream.id)
		watch_stream_take(watches, member, answer, now_ms);
	else if (slot < WATCH_READS_MAX && watches->reads[slot].watch != NULL && watches->reads[slot].id == id)
		watch_behind_take(watches, &watches->reads[slot], answer, now_ms);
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

/* Ends the watches if the cluster was founded again, because their log positions mean nothing in the new log. Watches that have no
 * position yet are kept. */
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
			for (; watch != NULL; watch = next) { /* `next` is saved first, because ending the last watch frees the group */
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
		/* no timer is needed while the leader is unknown, because a reply that names a leader wakes the engine */
		stream = UINT64_MAX;
	if (!members_is_confirmed(watches->members))
		/* Watches wait until the leader reports the membership. They need no timer, because that report wakes the engine. */
		stream = behind = UINT64_MAX;
	return max_u64(min_u64(due, min_u64(stream, behind)), now_ms + 1);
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
