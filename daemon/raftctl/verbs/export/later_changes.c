/* Marks the changes that would revert a later write, by the revisions of the keys and by the log. */
#include "daemon/raftctl/verbs/export/later_changes.h"

#include "daemon/raftctl/cluster/ask.h"
#include "kv/protocol/watch.h"

#include <stdlib.h>

#define BODY_SIZE_MAX (2 * KV_KEY_SIZE_MAX)

struct log_search {
	struct difference *difference;
	struct kv_watch watch;
	bool has_page, is_complete;
};

static int by_key(const void *key, const void *change)
{
	return line_compare(key, &((const struct change *)change)->wanted.key);
}

static bool needs_log(const struct change *change)
{
	return change->kind == CHANGE_WRITE && (change->old.revision == 0 || change->old.time != change->wanted.time);
}

/* Marks the keys that the page shows as changed, and moves the search past it. Returns false if its member lacks the next changes. */
static bool use_page(struct log_search *search, struct kv_watch_page page)
{
	const struct difference *difference = search->difference;
	struct kv_watch_position *position = &search->watch.position;
	struct kv_event event;
	if (page.begin > page.position.after || (page.position.after <= position->after && page.position.skip <= position->skip))
		return false;
	*position = page.position;
	while (kv_watch_event_decode(&page, &event)) {
		const struct bytes key = {event.key, event.key_size};
		struct change *change = bsearch(&key, difference->changes, difference->n_changes, sizeof *change, by_key);
		if (change != NULL && needs_log(change))
			change->kind = CHANGE_REVERT;
	}
	return true;
}

static void receive_page(void *arg, const struct answer *answer)
{
	struct log_search *search = arg;
	struct kv_watch_page page;
	search->has_page = answer->kind == ANSWER_PAGE && kv_watch_page_decode(answer->data, answer->size, &page);
	search->is_complete = search->has_page && use_page(search, page);
}

/* Asks all members for the next page, as a watch does. One that has run for longer than the leader may know older changes. */
static bool read_page_elsewhere(struct log_search *search)
{
	static uint8_t body[BODY_SIZE_MAX];
	struct ctl *ctl = search->difference->ctl;
	struct kv_watch watch = search->watch;
	struct kv_watch_page page;
	watch.flags = KV_WATCH_STALE;
	kv_watch_encode(body, &watch);
	links_ask_all_with(&ctl->links, KV_REQUEST_WATCH, body, (uint32_t)kv_watch_size(&watch), ctl->links.connect_us,
			   ctl->options.timeout_ms * 1000u);
	for (const struct link *link; (link = links_next_answer(&ctl->links)) != NULL;)
		if (link->answer.data != NULL && kv_watch_page_decode(link->answer.data, link->answer.size, &page) &&
		    use_page(search, page))
			return true;
	return false;
}

static int read_page(struct log_search *search)
{
	struct ctl *ctl = search->difference->ctl;
	uint8_t body[BODY_SIZE_MAX];
	struct request_call call = {.kind = REQUEST_READ, .type = KV_REQUEST_WATCH, .value = {body, kv_watch_size(&search->watch)}};
	kv_watch_encode(body, &search->watch);
	ctl->deadline_us = ctl_deadline_us(ctl);
	CTL_TRY(ctl_connect(ctl, 0));
	CTL_TRY(ctl_submit(ctl, &call, receive_page, search));
	if (!search->has_page)
		return ctl_fail(CTL_TIMEOUT, "no leader replied in time. Run 'raftctl status'. Nothing was changed");
	if (!search->is_complete)
		search->is_complete = read_page_elsewhere(search);
	return CTL_OK;
}

int later_changes_mark(struct difference *difference, uint64_t revision, bool *ret_is_complete)
{
	const struct kv_watch_prefix prefix = {.bytes = difference->range.data, .size = (uint16_t)difference->range.size};
	struct log_search search = {.difference = difference,
				    .watch = {.position.after = revision, .n_prefixes = 1, .prefixes = {prefix}},
				    .is_complete = true};
	int code = CTL_OK;
	const bool is_copy = difference->file->added_prefix.size > 0;
	bool reads_log = false;
	for (size_t k = 0; k < difference->n_changes; k++) {
		struct change *change = &difference->changes[k];
		/* The pages of a scan are read at different revisions, so the revision of a line is more exact than that of its file. */
		const uint64_t seen = change->wanted.revision != 0 && !is_copy ? change->wanted.revision : revision;
		if (change->kind == CHANGE_WRITE && change->old.revision > seen)
			change->kind = CHANGE_REVERT;
		reads_log |= !is_copy && needs_log(change);
	}
	while (code == CTL_OK && reads_log && search.is_complete && search.watch.position.after < difference->source.revision)
		code = read_page(&search);
	*ret_is_complete = search.is_complete;
	return code;
}
