/*
 * Watches. The sections are: the index of prefixes, subscribers, watches that are behind, the shared request, turns.
 *
 * The leader answers the shared request as soon as there is a change. Once a second, and when a watch was opened, the bridge sends a
 * request that a majority confirms instead. Only a confirmed answer proves that nothing else was changed.
 */
#include "bridge/engine/watch.h"

#include "bridge/engine/members.h"
#include "bridge/engine/request.h"
#include "daemon/base/hash.h"
#include "daemon/base/minmax.h"
#include "kv/protocol/watch.h"

#define WATCH_CONFIRM_MS 1000u /* at this interval the leader confirms that there was no change */
#define WATCH_AT_MS 5000u      /* at this interval a quiet subscriber is told its position */
#define WATCH_RETRY_MS 20u     /* the pause after a refusal */
#define WATCH_ANSWER_MS 1000u  /* a request of a watch that is behind is sent again after this time */
#define WATCH_READS_MAX 8u     /* requests in flight for watches that are behind */
#define WATCH_STREAM_SLOT 255u /* the slot number in the id of the shared request */
#define RATE_MS 60000u
#define TOLD_BYTES_MAX (64u * 1024u * 1024u) /* delivered to all subscribers from one answer; more would stall the bridge */
#define REACH_PARTS 4u /* a subscriber is told its position before this fraction of the history has gone by */

enum watch_state {
	WATCH_STARTING,	 /* the leader's next confirmed answer gives the watch its position */
	WATCH_FOLLOWING, /* the watch gets its changes from the shared request */
	WATCH_BEHIND,	 /* the watch reads its changes from the members' logs */
	WATCH_LISTING, /* the watch reads the present keys page by page, and between pages the changes of earlier keys */
};

/* The progress of a listing. The keys up to `last` were delivered as they were at entry `applied`. */
struct watch_listing {
	uint64_t applied;
	uint64_t
		until; /* changes of the keys up to `former` are being read, up to this entry; 0: the next page of keys is being read */
	bool more;
	bool begun;
	size_t last_size, former_size;
	uint8_t last[KV_KEY_SIZE_MAX], former[KV_KEY_SIZE_MAX];
};

struct watch {
	TAILQ_ENTRY(watch) in_group;
	TAILQ_ENTRY(watch) in_list;    /* in the list of its state, unless it has a request in flight or no room */
	TAILQ_ENTRY(watch) in_touched; /* the watch got changes of a page, but not yet the end of that page */
	struct watch_group *group;
	const struct watch_events *events;
	void *arg;
	struct watch_listing *listing;
	struct kv_watch_position position; /* FOLLOWING: changes up to here were delivered. BEHIND: reading continues here */
	uint64_t serial; /* STARTING: the serial of the first confirmation requested after the watch was opened */
	uint64_t opened_ms;
	uint64_t at_ms, at_index; /* when the watch was last told its position, and that position */
	uint64_t refused_ms;	  /* when the first bit of `refused` was set */
	uint32_t refused;	  /* bits: the members that cannot supply the changes after `position` */
	uint32_t unknown;	  /* bits: the members that do not know the request */
	uint8_t state;
	uint8_t slot; /* the slot of its request in flight, plus 1; 0: none */
	bool is_listed, is_touched;
	bool lists, has_after;
};
TAILQ_HEAD(watch_queue, watch);

/* All subscribers of one prefix. */
struct watch_group {
	struct watch_group *next; /* of the same bucket */
	struct watch_queue watches;
	size_t size;
	uint8_t prefix[];
};

struct watch_index {
	struct watch_group **buckets; /* n_buckets: 0 or a power of two */
	size_t n_buckets, n_groups;
	uint32_t of_size[KV_KEY_SIZE_MAX + 1]; /* for each size of a prefix, the number of groups */
	uint16_t sizes[KV_KEY_SIZE_MAX + 1];   /* the sizes that have groups, ascending */
	unsigned n_sizes;
};

/* The leader is asked for a few prefixes that cover those of all subscribers. */
struct watch_cover {
	uint8_t n;
	uint16_t size[KV_WATCH_PREFIXES_MAX];
	uint8_t prefix[KV_WATCH_PREFIXES_MAX][KV_KEY_SIZE_MAX];
};

/* The request to the leader that all watches in WATCH_FOLLOWING share. */
struct watch_stream {
	bool known; /* `position` is valid */
	struct kv_watch_position position;
	struct watch_cover cover;
	bool uncovered;	     /* a subscriber wants keys outside the cover */
	size_t cover_groups; /* the number of groups when the cover was chosen */
	uint64_t id;	     /* of the request in flight; 0: none */
	uint64_t told_bytes; /* delivered to all subscribers from the last answer */
	unsigned member;
	uint64_t generation;
	/* The generation of the last leader that refused KV_WATCH_MESSAGES. No log has messages while that member leads. */
	uint64_t older_generation;
	uint64_t sent_ms;
	bool asks_messages;    /* the request in flight has KV_WATCH_MESSAGES */
	bool waits;	       /* the request in flight is answered when there is a change */
	bool poked;	       /* the leader was asked for a sign of life meanwhile */
	uint64_t serial;       /* counts the confirmations that were asked for */
	uint64_t confirmed_ms; /* when the last confirmation came */
	uint64_t retry_ms;     /* no request is sent before this time */
};

struct watch_read {
	struct watch *watch; /* NULL: the slot is free */
	uint64_t id;
	unsigned member;
	uint64_t generation;
	uint64_t sent_ms;
};

struct watches {
	struct members *members;
	uint64_t timeout_ms;
	struct watch_index index;
	struct watch_queue starting, following, behind,
		touched;	/* `following` is sorted by at_ms, the oldest first */
	struct watch *listener; /* the watch that wants messages; NULL: there is none */
	struct watch_stream stream;
	struct watch_read reads[WATCH_READS_MAX];
	uint64_t founding; /* members_founding of the cluster to which all positions belong */
	uint64_t counter;  /* counts the requests, for their ids */
	uint64_t behind_retry_ms;
	uint64_t rate_ms, rate_index; /* an earlier time and position, from which `rate` is computed */
	uint64_t rate;		      /* entries in a thousand seconds */
	struct watches_stats stats;
};

/* The index finds the subscribers of a key by the sizes of their prefixes ----------------------------- */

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

/* Adds the watch under this prefix, or moves it there. Returns false without memory, and changes nothing. */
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

/* The cover -------------------------------------------------------------------------------------------- */

static bool watch_cover_has(const struct watch_cover *cover, const uint8_t *prefix, size_t size)
{
	for (unsigned k = 0; k < cover->n; k++)
		if (cover->size[k] <= size && memcmp(cover->prefix[k], prefix, cover->size[k]) == 0)
			return true;
	return false;
}

/* Makes a cover of all prefixes, each cut to `size_max` bytes. Returns false if too many prefixes remain. */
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
		raft_assert(sizes[k] > 0); /* the empty prefix covers all */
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
		watch_enlist(watches, watch, WATCH_FOLLOWING); /* moves it to the end of the list */
	if (watch->events->at != NULL)
		watch->events->at(watch->arg, index);
}

/* Continues the watch from its position: with the shared request if it has caught up, otherwise from the members' logs. */
static void watch_go_on(struct watches *watches, struct watch *watch, uint64_t now_ms)
{
	const struct watch_stream *stream = &watches->stream;
	/* The shared request has every change in the cover from its position on. That position may lie inside an entry. */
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
	if (watches->stats.watches++ == 0) { /* this is the only watch, so no position of an earlier founding is left */
		watches->founding = members_founding(watches->members);
		stream->known = false;
		stream->id = 0;
	}
	if (wish->messages) {
		raft_assert(watches->listener == NULL);
		watches->listener = watch;
		stream->id = 0; /* the request in flight asks for no messages */
	}
	watch_enlist(watches, watch, WATCH_STARTING);
	return watch;
}

bool watch_set_prefix(struct watches *watches, struct watch *watch, const uint8_t *prefix, size_t prefix_size)
{
	if (!watch_index_add(&watches->index, watch, prefix, prefix_size))
		return false;
	/* The requests in flight have the old prefix, so they are dropped. */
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

/* Watches that are behind, or list the present keys, read a page at a time ---------------------------- */

static const struct line_problem compacted = {.error = LINE_E_COMPACTED,
					      .text = "changes after your position are gone from the log, or you read "
						      "too slowly; begin again with 'watch -i' or 'scan'"};

static bool may_ask(const struct watches *watches, const struct watch *watch, unsigned member, uint64_t now_ms)
{
	return (watch->refused >> member & 1) == 0 && members_id(watches->members, member) != 0 &&
	       members_is_up(watches->members, member) && !members_is_silent(watches->members, member, now_ms);
}

/* The leader is asked first. When its history begins too late, the other members are asked. */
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

/* Ends the watch if all members have refused it, or the remaining members cannot be asked in time. Returns true if the watch has ended. */
static bool give_up(struct watches *watches, struct watch *watch, uint64_t now_ms)
{
	bool all = true;
	if (watch->refused == 0)
		return false; /* no member has refused the watch, so it keeps waiting */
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
		return; /* a new leader may belong to another cluster, where the positions mean nothing */
	for (unsigned slot = 0; slot < WATCH_READS_MAX && now_ms >= watches->behind_retry_ms; slot++) {
		struct watch *watch;
		while (watches->reads[slot].watch == NULL && now_ms >= watches->behind_retry_ms &&
		       (watch = TAILQ_FIRST(&watches->behind)) != NULL) {
			if (!watch_has_room(watch)) {
				watch_unlist(watches, watch); /* until watch_resume */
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

/* During a listing, changes are delivered only for the keys of earlier pages, and only up to the revision of the last page. */
static bool is_told(const struct watch *watch, const struct kv_event *event)
{
	const struct watch_listing *listing = watch->listing;
	if (listing == NULL)
		return true;
	return event->index <= listing->until &&
	       line_compare(&(struct line_word){event->key, event->key_size},
			    &(struct line_word){listing->former, listing->former_size}) <= 0;
}

/* Continues the listing after all delivered keys have been brought up to entry `until`. */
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
		return; /* other members have refused the watch, and this member gets no new entries */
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
	/* The member lags behind the shared request, so it is asked again after a pause. */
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
	/* The keys of earlier pages may have changed since the last page was read. */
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
	/* When many subscribers have left, a narrower cover may be enough. */
	if (!stream->uncovered && watches->index.n_groups >= stream->cover_groups / 2)
		return;
	watch_cover_choose(&stream->cover, &watches->index);
	stream->cover_groups = watches->index.n_groups;
	stream->uncovered = false;
	stream->id = 0; /* the request in flight asks for less */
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
	/* The shared request may wait for long, so poke the leader. Otherwise it would count as silent. */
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

/* Takes the watch off the shared request. It will read from the members' logs. */
static void leave_behind(struct watches *watches, struct watch *watch)
{
	if (watch->position.after <= watches->stream.position.after)
		watch->position = watches->stream.position;
	watch_unlist(watches, watch);
	watch->state = WATCH_BEHIND;
}

/* Returns true if the event exceeds TOLD_BYTES_MAX. Subscribers without has_room are exempt, because they buffer nothing. */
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
		watch_enlist(watches, watch, WATCH_BEHIND); /* the watch has room, so it reads from the logs at once */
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

/* Reports the position to the watches that got changes. If the page ends inside an entry, this waits for a later page. */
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

/* Reports the position to quiet watches, after the leader has confirmed that there are no further changes. */
static void tell_idle(struct watches *watches, uint64_t now_ms)
{
	uint64_t after = watches->stream.position.after;
	uint64_t reach = watches->stats.reach_entries / REACH_PARTS;
	struct watch *watch;
	while ((watch = TAILQ_FIRST(&watches->following)) != NULL && watch->at_ms < now_ms &&
	       (now_ms >= watch->at_ms + WATCH_AT_MS || after > watch->at_index + reach))
		watch_tell_at(watches, watch, after > watch->position.after ? after : watch->position.after, now_ms);
}

/* Begins the watches that were opened before the confirmation was asked for. */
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

/* Makes every watch read from the members' logs by itself, because the leader's history begins too late. */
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
	case KV_ANSWER_BAD_REQUEST: /* the leader runs an older release; running watches continue under a later leader */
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

/* Ends the watches if the cluster was founded again, because their positions mean nothing in the new log. Watches without a position
 * stay. */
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
			for (; watch != NULL; watch = next) { /* ending the last watch frees the group */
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
		stream = UINT64_MAX; /* the reply that names a leader causes a turn */
	if (!members_is_confirmed(watches->members))
		stream = behind = UINT64_MAX; /* the reply with the membership causes a turn */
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
