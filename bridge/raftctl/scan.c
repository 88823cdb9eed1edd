/*
 * raftctl scan, range, count: keys in order. Each page is of one state; the next one continues after its last key.
 */
#include "raftctl.h"
#include "call.h"
#include "items.h"

#include "kv/range.h"

#include <string.h>

struct scan {
	struct ctl_call call;
	struct ctl *ctl;
	struct kv_range range;
	uint8_t last[KV_KEY_SIZE_MAX], end[KV_KEY_SIZE_MAX];
	struct ctl_items items;
};

/* CTL_OK and a page, valid until the next one. */
static int take_page(struct scan *scan, struct kv_range_page *ret_page)
{
	uint8_t body[KV_RANGE_BODY_SIZE_MAX];
	kv_range_encode(body, &scan->range);
	struct ctl_question question = {.type = KV_REQUEST_RANGE,
					.body = body,
					.size = KV_RANGE_BODY_SIZE(scan->range.from_size, scan->range.end_size)};
	struct kv_answer_body answer;
	scan->call.deadline_us = ctl_deadline_us(scan->ctl);
	int code = scan->ctl->options.stale ? ctl_call_any(&scan->call, &question, &answer)
					    : ctl_call_leader(&scan->call, &question, &answer);
	if (code != CTL_OK)
		return code;
	if (answer.answer == KV_ANSWER_BAD_REQUEST)
		return ctl_call_refused_new();
	if (answer.answer != KV_ANSWER_OK)
		return ctl_call_refused(&answer);
	return kv_range_page_decode(answer.data, answer.size, ret_page)
		       ? CTL_OK
		       : ctl_fail(CTL_FAILED, "the member sent data that this version of raftctl cannot read");
}

static int print_pages(struct scan *scan)
{
	struct kv_range_page page = {.count = 0};
	struct kv_item item;
	bool more;
	do {
		int code = take_page(scan, &page);
		if (code != CTL_OK)
			return code;
		more = page.more;
		while (kv_range_item_decode(&page, &item)) {
			ctl_items_print(&scan->items, &item);
			memcpy(scan->last, item.key, item.key_size);
			scan->range.from_size = item.key_size;
		}
		scan->range.from = scan->last;
		scan->range.flags |= KV_RANGE_AFTER;
	} while (more);
	return CTL_OK;
}

static int print_count(struct scan *scan)
{
	struct kv_range_page page = {.count = 0};
	int code = take_page(scan, &page);
	return code == CTL_OK ? ctl_print_count(scan->ctl, page.count) : code;
}

static int print_all(struct scan *scan)
{
	ctl_items_begin(&scan->items);
	return ctl_items_end(&scan->items, print_pages(scan));
}

/* end NULL: from is a prefix. */
static int run(struct ctl *ctl, const char *from, const char *end, int (*print)(struct scan *scan))
{
	struct ctl_links links;
	struct scan scan = {.ctl = ctl, .call.links = &links};
	size_t from_size = strlen(from);
	if (from_size > KV_KEY_SIZE_MAX || (end != NULL && strlen(end) > KV_KEY_SIZE_MAX))
		return ctl_fail(CTL_USAGE, "a key has at most %u bytes", KV_KEY_SIZE_MAX);
	if (ctl->options.id != 0 && !ctl->options.stale)
		return ctl_fail(CTL_USAGE, "this asks the leader. To read the copy of one member, add -s");
	scan.range = (struct kv_range){.flags = (uint8_t)((print == print_count ? KV_RANGE_COUNT : 0) |
							  (ctl->options.keys ? KV_RANGE_KEYS : 0) |
							  (ctl->options.stale ? KV_GET_STALE : 0)),
				       .from = (const uint8_t *)from,
				       .from_size = from_size,
				       .end = end != NULL ? (const uint8_t *)end : scan.end};
	scan.range.end_size = end != NULL ? strlen(end) : kv_prefix_end((const uint8_t *)from, from_size, scan.end);
	if (ctl_items_init(&scan.items, ctl) < 0)
		return CTL_FAILED;
	int code = ctl_open(ctl, ctl->options.id, &links) == 0 ? print(&scan) : CTL_FAILED;
	ctl_links_close(&links);
	ctl_items_fini(&scan.items);
	return code;
}

int ctl_scan(struct ctl *ctl)
{
	return run(ctl, ctl->arguments[0], NULL, print_all);
}

int ctl_range(struct ctl *ctl)
{
	return run(ctl, ctl->arguments[0], ctl->arguments[1], print_all);
}

int ctl_count(struct ctl *ctl)
{
	return run(ctl, ctl->arguments[0], NULL, print_count);
}
