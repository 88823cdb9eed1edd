/* See later_changes.h. */
#include "daemon/raftctl/export/later_changes.h"

#include "kv/protocol/watch.h"

#include <stdlib.h>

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

static void receive_page(void *arg, const struct answer *answer)
{
	struct log_search *search = arg;
	const struct difference *difference = search->difference;
	struct kv_watch_position *position = &search->watch.position;
	struct kv_watch_page page;
	struct kv_event event;
	search->has_page = answer->kind == ANSWER_PAGE && kv_watch_page_decode(answer->data, answer->size, &page);
	if (!search->has_page)
		return;
	search->is_complete =
		page.begin <= position->after && (page.position.after > position->after || page.position.skip > position->skip);
	*position = page.position;
	while (kv_watch_event_decode(&page, &event)) {
		const struct line_word key = {event.key, event.key_size};
		struct change *change = bsearch(&key, difference->changes, difference->n_changes, sizeof *change, by_key);
		if (change != NULL && needs_log(change))
			change->kind = CHANGE_REVERT;
	}
}

static int read_page(struct log_search *search)
{
	struct ctl *ctl = search->difference->ctl;
	uint8_t body[2 * KV_KEY_SIZE_MAX];
	struct request_call call = {.kind = REQUEST_READ, .type = KV_REQUEST_WATCH, .value = {body, kv_watch_size(&search->watch)}};
	kv_watch_encode(body, &search->watch);
	ctl->deadline_us = ctl_deadline_us(ctl);
	int code = ctl_connect(ctl, 0);
	if (code == CTL_OK)
		code = ctl_submit(ctl, &call, receive_page, search);
	if (code == CTL_OK && !search->has_page)
		return ctl_fail(CTL_TIMEOUT, "no leader replied in time. Run 'raftctl status'. Nothing was changed");
	return code;
}

int later_changes_mark(struct difference *difference, uint64_t revision, bool *ret_is_complete)
{
	const struct kv_watch_prefix prefix = {.bytes = difference->range.data, .size = (uint16_t)difference->range.size};
	struct log_search search = {.difference = difference,
				    .watch = {.position.after = revision, .n_prefixes = 1, .prefixes = {prefix}},
				    .is_complete = true};
	int code = CTL_OK;
	bool reads_log = false;
	for (size_t k = 0; k < difference->n_changes; k++) {
		struct change *change = &difference->changes[k];
		if (change->kind == CHANGE_WRITE && change->old.revision > revision)
			change->kind = CHANGE_REVERT;
		reads_log |= needs_log(change);
	}
	while (code == CTL_OK && reads_log && search.is_complete && search.watch.position.after < difference->source.revision)
		code = read_page(&search);
	*ret_is_complete = search.is_complete;
	return code;
}
