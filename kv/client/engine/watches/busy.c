/*
 * Keeps a watch on a busy prefix from delaying the other watches and the locks of its host. The stream carries one page in each round trip,
 * so a fast writer can outrun it. The watches that fill its pages then become "busy": the stream no longer asks for their prefixes, and
 * they read from the members' logs (catch_up.c) until they have caught up.
 */
#include "kv/client/engine/watches/internal.h"

#define LAG_PAGES 8u /* The stream lags if this many pages in a row have changes, and end before the leader's last entry. */

/* A watch that is behind counts too, because the stream fetches its changes all the same. */
static void count_event(void *arg, struct watch *watch, const struct kv_event *event)
{
	struct watch_lag *lag = arg;
	if (watch->is_busy || watch->state == WATCH_STARTING)
		return;
	if (watch->lag_serial != lag->serial)
		watch->lag_bytes = 0;
	watch->lag_serial = lag->serial;
	watch->lag_bytes += KV_WATCH_EVENT_HEADER_SIZE + event->key_size + event->value_size;
	lag->bytes_max = max_u64(lag->bytes_max, watch->lag_bytes);
}

static void remove_busiest(struct watches *watches)
{
	const struct watch_lag *lag = &watches->stream.lag;
	struct watch *watch;
	LIST_FOREACH (watch, &watches->all, in_all) {
		if (watch->lag_serial != lag->serial || watch->lag_bytes <= lag->bytes_max / 2)
			continue;
		watch->is_busy = true;
		if (watch->state == WATCH_FOLLOWING) {
			watch_leave_stream(watches, watch);
			watch_resume(watches, watch);
		}
	}
	watches->behind_has_changed = true;
	watch_narrow_cover(watches);
}

void watch_busy_check_page(struct watches *watches, struct kv_watch_page page, uint64_t applied)
{
	struct watch_lag *lag = &watches->stream.lag;
	struct kv_event event;
	if (page.position.after < applied) {
		lag->n_pages += page.count > 0;
		while (kv_watch_event_decode(&page, &event))
			watch_visit_matches(watches, &event, count_event, lag);
		if (lag->n_pages < LAG_PAGES)
			return;
		remove_busiest(watches);
	}
	*lag = (struct watch_lag){.serial = lag->serial + 1};
}

/* The requests in flight lack the watch's prefix. So the watch keeps reading from the logs until the next confirmation has replaced them.
 */
void watch_busy_end(struct watches *watches, struct watch *watch)
{
	struct watch_stream *stream = &watches->stream;
	watch->is_busy = false;
	watch->serial = stream->serial + 1;
	watch_add_to_cover(watches, watch, &stream->cover);
	stream->confirmed_ms = 0;
}
