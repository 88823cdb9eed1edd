#include "bridge/http/store/kept_lists.h"

#include "bridge/http/store/catch_up.h"
#include "bridge/http/store/history.h"
#include "common/base/assert.h"
#include "common/base/bytes.h"

#define LISTS_MAX 32u
/* A new scan is cheaper than a catch-up that covers more log entries for each key, or that takes longer. */
#define REPLAYED_PER_KEY 2u
#define CATCH_UP_TIMEOUT_S 1

enum list_state {
	LIST_IDLE,	  /* The timer drops the keys. The prefix stays, so that queries which wake much later still share their scan. */
	LIST_PASSING,	  /* The timer begins the next turn. */
	LIST_CATCHING_UP, /* The timer gives up the catch-up. */
	LIST_OWNED,
};

struct kept_list {
	/* Calls wait only for others with the same lane, because the lanes have different timeouts. */
	enum lane_id lane;
	bool has_entries, is_long;
	struct bytes prefix;
	uint8_t prefix_bytes[KV_KEY_SIZE_MAX];

	struct key_set keys;
	struct evbuffer *reply;
	uint64_t revision; /* This is 0 if there are no keys. */
	uint64_t epoch;	   /* The keys are valid only while history checks (history.h) return this epoch. */

	enum list_state state;
	struct event *timer;
	uint64_t latest_turn; /* The turns of all lists are numbered together. */
	struct list_claim *owner;
	STAILQ_HEAD(, list_claim) waiting;
	uint64_t n_claims, n_refreshed; /* The claims up to the second number were made before the latest refresh. */
	uint64_t n_abandoned;		/* The claims up to this number get no turn. */
	struct list_catch_up catch_up;
	size_t replay_allowance; /* The catch-up is given up when its changes have more bytes than this. */
	struct history_check check;
};

static struct kept_list lists[LISTS_MAX];
static uint64_t n_turns;

static void enter(struct kept_list *list, enum list_state state)
{
	static const time_t timeouts_s[] = {[LIST_IDLE] = HISTORY_IDLE_S, [LIST_PASSING] = 0, [LIST_CATCHING_UP] = CATCH_UP_TIMEOUT_S};
	list->state = state;
	if (state == LIST_OWNED)
		evtimer_del(list->timer);
	else
		evtimer_add(list->timer, &(struct timeval){.tv_sec = timeouts_s[state]});
}

/* Replies that are still being sent hold references to the buffer's memory, which lasts until they end. */
static void drop_reply(struct kept_list *list)
{
	evbuffer_drain(list->reply, evbuffer_get_length(list->reply));
}

static void drop_keys(struct kept_list *list)
{
	key_set_clear(&list->keys);
	drop_reply(list);
	list->revision = 0;
}

/* Refreshing ------------------------------------------------------------------------------------------- */

static void on_history(void *arg, uint64_t epoch)
{
	struct kept_list *list = arg;
	if (epoch != list->epoch)
		drop_keys(list);
	list->epoch = epoch;
	list->owner->call->retry(list->owner->call);
}

static void check_history(struct kept_list *list)
{
	enter(list, LIST_OWNED);
	list->check = (struct history_check){.done = on_history, .arg = list};
	history_check_start(&list->check);
}

static void give_up_catch_up(struct kept_list *list)
{
	catch_up_cancel(&list->catch_up);
	drop_keys(list);
	check_history(list);
}

static void apply_change(struct kept_list *list, const struct reply_line *line)
{
	struct listed_key *known = key_set_find(&list->keys, line->key);
	bool keeps_names = line->kind == REPLY_PUT && known != NULL;
	if (list->has_entries || !keeps_names)
		drop_reply(list);
	if (line->kind == REPLY_PUT)
		key_set_put(&list->keys, line, line->key.size, list->has_entries);
	else if (known != NULL)
		key_set_remove(&list->keys, known);
}

static void on_catch_up_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct kept_list *list = context;
	size_t size = line->key.size + line->value.size;
	(void)call;
	if (line->kind != REPLY_PUT && line->kind != REPLY_DELETE) {
		if (line->kind != REPLY_AT)
			drop_keys(list);
		check_history(list);
	} else if (size > list->replay_allowance) {
		give_up_catch_up(list);
	} else {
		list->replay_allowance -= size;
		if (!key_is_reserved(line->key))
			apply_change(list, line);
	}
}

static void on_count_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct kept_list *list = context;
	if (call_record_error(call, line, false)) {
		list->owner->list = NULL;
		kept_list_abandon(list);
		call->retry(call);
		return;
	}
	bool is_near =
		line->revision >= list->revision && line->revision - list->revision <= (uint64_t)REPLAYED_PER_KEY * list->keys.n_keys;
	if (!is_near)
		drop_keys(list);
	if (list->revision == 0 || list->revision == line->revision) {
		check_history(list);
		return;
	}
	list->catch_up = (struct list_catch_up){.prefix = list->prefix,
						.has_details = list->has_entries,
						.after = list->revision,
						.until = line->revision,
						.handler = on_catch_up_line,
						.call = call,
						.context = list};
	list->revision = line->revision;
	list->replay_allowance = list->keys.size;
	enter(list, LIST_CATCHING_UP);
	catch_up_start(&list->catch_up);
}

static void refresh(struct kept_list *list)
{
	struct evbuffer *out = call_read(list->owner->call, LANE_LISTS, "count", on_count_line, list);
	append_text(out, " --");
	write_word(out, list->prefix);
	append_text(out, "\n");
	list->n_refreshed = list->n_claims;
}

/* Turns ------------------------------------------------------------------------------------------------ */

static size_t size_of(const struct kept_list *list)
{
	return list->keys.size + evbuffer_get_length(list->reply);
}

static size_t idle_size(void)
{
	size_t size = 0;
	for (const struct kept_list *list = lists; list < lists + LISTS_MAX; list++)
		size += list->state == LIST_IDLE ? size_of(list) : 0;
	return size;
}

/* Returns the least recently used of the idle lists with keys, or of those without keys. Returns NULL if there is none. */
static struct kept_list *oldest_idle(bool has_keys)
{
	struct kept_list *oldest = NULL;
	for (struct kept_list *list = lists; list < lists + LISTS_MAX; list++)
		if (list->state == LIST_IDLE && (list->revision != 0) == has_keys &&
		    (oldest == NULL || list->latest_turn < oldest->latest_turn))
			oldest = list;
	return oldest;
}

/* Each waiting call is served in an event loop iteration of its own, so that thousands of waiting calls do not delay other requests. */
static void end_turn(struct kept_list *list)
{
	list->owner = NULL;
	list->latest_turn = ++n_turns;
	if (!STAILQ_EMPTY(&list->waiting)) {
		enter(list, LIST_PASSING);
		return;
	}
	enter(list, LIST_IDLE);
	if (!list->is_long || size_of(list) > budget_kept_lists_max())
		drop_keys(list);
	while (idle_size() > budget_kept_lists_max())
		drop_keys(oldest_idle(true));
}

static void begin_turn(struct kept_list *list)
{
	struct list_claim *claim = STAILQ_FIRST(&list->waiting);
	STAILQ_REMOVE_HEAD(&list->waiting, in_queue);
	if (claim->number <= list->n_abandoned) {
		end_turn(list);
		claim->call->retry(claim->call);
		return;
	}
	enter(list, LIST_OWNED);
	list->owner = claim;
	claim->list = list;
	if (claim->number <= list->n_refreshed)
		claim->call->retry(claim->call);
	else
		refresh(list);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct kept_list *list = arg;
	(void)fd;
	(void)what;
	if (list->state == LIST_PASSING)
		begin_turn(list);
	else if (list->state == LIST_CATCHING_UP)
		give_up_catch_up(list);
	else
		drop_keys(list);
}

uint64_t kept_list_take(struct kept_list *list, struct key_set *ret_keys)
{
	uint64_t revision = list->revision;
	*ret_keys = list->keys;
	list->keys = (struct key_set){0};
	list->revision = 0;
	return revision;
}

struct evbuffer *kept_list_reply(const struct kept_list *list)
{
	return list->reply;
}

void kept_list_return(struct kept_list *list, struct key_set keys, uint64_t revision)
{
	list->keys = keys;
	list->revision = revision;
	list->is_long = keys.size >= KEPT_SIZE_MIN;
	end_turn(list);
}

void kept_list_abandon(struct kept_list *list)
{
	list->n_abandoned = list->n_claims;
	drop_keys(list);
	end_turn(list);
}

/* Finding a list --------------------------------------------------------------------------------------- */

static struct kept_list *find_list(const struct list_claim *claim, enum lane_id lane)
{
	for (struct kept_list *list = lists; list < lists + LISTS_MAX; list++)
		if (list->is_long && list->lane == lane && list->has_entries == claim->has_entries &&
		    bytes_equal(list->prefix, claim->prefix))
			return list;
	return NULL;
}

/* Returns an unused slot for a new kept list, or NULL. It evicts no list that has keys, because filling a slot costs an extra page of the
 * scan. */
static struct kept_list *add_list(const struct list_claim *claim, enum lane_id lane)
{
	struct kept_list *list = oldest_idle(false);
	if (list == NULL)
		return NULL;
	raft_assert(claim->prefix.size <= sizeof list->prefix_bytes);
	put_bytes(list->prefix_bytes, claim->prefix.data, claim->prefix.size);
	list->prefix = (struct bytes){list->prefix_bytes, claim->prefix.size};
	list->lane = lane;
	list->has_entries = claim->has_entries;
	list->is_long = true;
	return list;
}

bool kept_list_claim(struct list_claim *claim, bool is_long)
{
	raft_assert(!key_is_reserved(claim->prefix));
	enum lane_id lane = call_read_lane(claim->call, LANE_LISTS);
	struct kept_list *list = find_list(claim, lane);
	if (list == NULL && is_long)
		list = add_list(claim, lane);
	if (list == NULL)
		return false;
	claim->number = ++list->n_claims;
	STAILQ_INSERT_TAIL(&list->waiting, claim, in_queue);
	if (list->state == LIST_IDLE)
		enter(list, LIST_PASSING);
	return true;
}

void kept_lists_init(void)
{
	for (struct kept_list *list = lists; list < lists + LISTS_MAX; list++) {
		STAILQ_INIT(&list->waiting);
		list->reply = evbuffer_new();
		list->timer = evtimer_new(lanes_address()->base, on_timer, list);
		raft_assert(list->reply != NULL && list->timer != NULL);
	}
}
