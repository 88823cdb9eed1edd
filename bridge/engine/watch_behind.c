/*
 * See watch_internal.h: subscribers that are behind read on from the members' logs, a page at a time, and those that begin with the present
 * keys read these. Few requests are under way at a time, whoever waits.
 *
 * The leader is asked first. When its history begins too late, the others are asked.
 */
#include "bridge/engine/watch_internal.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"
#include "kv/store/range.h"

#include <string.h>

#define ANSWER_MS 1000u /* a request that is not answered by then is sent again */

static const struct line_problem compacted = {.error = LINE_E_COMPACTED,
					      .text = "changes after your position are gone from the log, or you read "
						      "too slowly; begin again with 'watch -i' or 'scan'"};

/* Choosing a member -------------------------------------------------------------------------------------- */

static bool may_ask(const struct watches *watches, const struct watch *watch, unsigned member, uint64_t now_ms)
{
	return (watch->refused >> member & 1) == 0 && members_id(watches->members, member) != 0 &&
	       members_is_up(watches->members, member) && !members_is_silent(watches->members, member, now_ms);
}

/* MEMBERS_NONE: nobody who can be asked. */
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

/* Nobody else can be asked. True: the watch is over. */
static bool give_up(struct watches *watches, struct watch *watch, uint64_t now_ms)
{
	bool all = true;
	if (watch->refused == 0)
		return false; /* no member can be reached */
	for (unsigned k = 0; k < members_count(watches->members); k++)
		all = all && (members_id(watches->members, k) == 0 || (watch->refused >> k & 1) != 0);
	if (!all && now_ms < watch->refused_ms + watches->timeout_ms)
		return false;
	watch_end(watches, watch, watch->refused == watch->unknown ? &watch_unknown_request : &compacted);
	return true;
}

/* Asking ------------------------------------------------------------------------------------------------- */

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

/* Its answer will not come, or was none. */
static void ask_again(struct watches *watches, struct watch_read *read)
{
	struct watch *watch = read->watch;
	read->watch = NULL;
	watch->slot = 0;
	watch_enlist(watches, watch, (enum watch_state)watch->state);
}

static void check_reads(struct watches *watches, uint64_t now_ms)
{
	for (unsigned k = 0; k < WATCH_READS_MAX; k++) {
		struct watch_read *read = &watches->reads[k];
		if (read->watch != NULL &&
		    (read->generation != members_generation(watches->members) ||
		     !members_is_up(watches->members, read->member) || now_ms >= read->sent_ms + ANSWER_MS))
			ask_again(watches, read);
	}
}

void watch_behind_turn(struct watches *watches, uint64_t now_ms)
{
	check_reads(watches, now_ms);
	if (!members_is_confirmed(watches->members))
		return; /* it may be another cluster, in which the positions mean nothing */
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

uint64_t watch_behind_due_ms(const struct watches *watches)
{
	uint64_t due = UINT64_MAX;
	if (!TAILQ_EMPTY(&watches->behind))
		due = watches->behind_retry_ms;
	for (unsigned k = 0; k < WATCH_READS_MAX; k++)
		if (watches->reads[k].watch != NULL && watches->reads[k].sent_ms + ANSWER_MS < due)
			due = watches->reads[k].sent_ms + ANSWER_MS;
	return due;
}

/* Answers ------------------------------------------------------------------------------------------------ */

static int compare_keys(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size)
{
	int order = memcmp(a, b, a_size < b_size ? a_size : b_size);
	return order != 0 ? order : (a_size > b_size) - (a_size < b_size);
}

/* Changes are told while the keys are listed only for keys that were, and only as far as their state. */
static bool is_told(const struct watch *watch, const struct kv_event *event)
{
	const struct watch_listing *listing = watch->listing;
	if (listing == NULL)
		return true;
	return event->index <= listing->until &&
	       compare_keys(event->key, event->key_size, listing->former, listing->former_size) <= 0;
}

/* The keys up to the last one are as of `until` now. */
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
		watch_enlist(watches, watch, (enum watch_state)watch->state);
		return;
	}
	bool has_moved = page.position.after != before || page.position.skip != skip;
	if (has_moved)
		watch->refused = watch->unknown = 0;
	else if (give_up(watches, watch, now_ms))
		return; /* the others have refused, and this member gets no entries */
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
	/* The member has not applied what the stream has brought. */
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
	/* Between the two pages the keys of the ones before may have changed. */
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
	watch_enlist(watches, watch, (enum watch_state)watch->state);
	watches->behind_retry_ms = now_ms + WATCH_RETRY_MS;
}

void watch_behind_take(struct watches *watches, struct watch_read *read, const struct kv_answer_body *answer,
		       uint64_t now_ms)
{
	struct watch *watch = read->watch;
	bool lists = watch->state == WATCH_LISTING && watch->listing->until == 0;
	struct kv_watch_page changes;
	struct kv_range_page keys;
	read->watch = NULL;
	watch->slot = 0;
	if (answer->answer != KV_ANSWER_OK)
		take_refusal(watches, watch, read->member, answer->answer, now_ms);
	else if (lists && kv_range_page_decode(answer->data, answer->size, &keys))
		take_keys(watches, watch, keys, answer->number, now_ms);
	else if (!lists && kv_watch_page_decode(answer->data, answer->size, &changes))
		take_changes(watches, watch, read->member, changes, now_ms);
	else
		watch_enlist(watches, watch, (enum watch_state)watch->state);
}
