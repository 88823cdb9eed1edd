/* Tracks the revisions that the parts of a long read have seen, and asks for the changes between them. */
#include "bridge/proxy/resp/catch_up.h"

#include "common/base/minmax.h"
#include "kv/protocol/request.h"

void resp_catch_up_init(struct resp_catch_up *catch_up)
{
	catch_up->position = (struct kv_watch_position){.after = UINT64_MAX};
	catch_up->newest = 0;
}

/* Stale reads may be served by different members, so a later part can see an older revision. */
void resp_catch_up_add_part(struct resp_catch_up *catch_up, uint64_t revision)
{
	catch_up->position.after = min_u64(catch_up->position.after, revision);
	catch_up->newest = max_u64(catch_up->newest, revision);
}

void resp_catch_up_ask(struct resp_catch_up *catch_up, const struct key_space *space, struct kv_watch_prefix prefix,
		       struct request_call *request)
{
	uint8_t whole[KV_KEY_SIZE_MAX];
	size_t size = key_space_add(space, prefix.bytes, prefix.size, whole);
	const struct kv_watch watch = {.position = catch_up->position,
				       .flags = request->kind == REQUEST_STALE ? KV_WATCH_STALE : 0,
				       .n_prefixes = 1,
				       .prefixes = {{.bytes = whole, .size = (uint16_t)size, .kind = prefix.kind}}};
	raft_assert(kv_watch_size(&watch) <= sizeof catch_up->body);
	kv_watch_encode(catch_up->body, &watch);
	request->type = KV_REQUEST_WATCH;
	request->value = (struct bytes){catch_up->body, kv_watch_size(&watch)};
}

bool resp_catch_up_open_page(struct resp_catch_up *catch_up, const struct answer *answer, struct kv_watch_page *ret_page)
{
	if (answer->kind != ANSWER_PAGE)
		return false;
	bool valid = kv_watch_page_decode(answer->data, answer->size, ret_page);
	raft_assert(valid); /* The engine has validated the reply. */
	bool has_advanced = kv_watch_is_before(catch_up->position, ret_page->position);
	catch_up->position = ret_page->position;
	return has_advanced && !kv_watch_page_is_lost(ret_page);
}

bool resp_catch_up_next(const struct resp_catch_up *catch_up, const struct key_space *space, struct kv_watch_page *page,
			struct kv_event *ret_event)
{
	while (kv_watch_event_decode(page, ret_event)) {
		uint8_t kind = ret_event->kind;
		bool changes_value = kind == KV_EVENT_PUT || kind == KV_EVENT_DELETE || kind == KV_EVENT_EXPIRE;
		/* A page can end in the middle of a transaction after `newest`, so later changes are ignored. */
		if (!changes_value || ret_event->index > catch_up->newest || ret_event->key_size < space->prefix_size)
			continue;
		ret_event->key += space->prefix_size;
		ret_event->key_size = (uint16_t)(ret_event->key_size - space->prefix_size);
		return true;
	}
	return false;
}
