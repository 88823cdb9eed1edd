/*
 * One watch serves all subscriptions of a bridge, so that they get their events in one order. This file changes its prefixes while it runs.
 *
 * A subscription must miss nothing after its client has seen the confirmation, so the bridge then ignores the replies to requests that lack
 * its prefix. The prefix is announced a round trip earlier, and so hardly any such request is left. Otherwise a client that subscribes to
 * new channels all the time would keep every reply from being used.
 */
#include "kv/client/engine/watches/internal.h"

void watches_expect_subscription(struct watches *watches, struct kv_watch_prefix prefix)
{
	(void)cover_add(&watches->subscribed, prefix);
	/* A confirmation goes first, so that the waiting request with the new prefix starts at the end of the log. */
	if (watches->message_watch != NULL && !watches->message_watch->is_outside && cover_add(&watches->feed.cover, prefix))
		watches->feed.confirmed_ms = 0;
}

void watches_begin_subscription(struct watches *watches, struct kv_watch_prefix prefix)
{
	struct watch_feed *feed = &watches->feed;
	watches_expect_subscription(watches, prefix);
	if (watches->message_watch == NULL || watches->message_watch->state == WATCH_STARTING)
		return;
	bool needs_feed = !watches->message_watch->is_outside;
	if (needs_feed && !cover_has(&feed->wait.cover, prefix))
		feed->wait.id = 0;
	if (needs_feed && feed->confirmation.id != 0 && !cover_has(&feed->confirmation.cover, prefix))
		feed->confirmation.id = feed->confirmed_ms = 0;
	for (unsigned k = 0; k < WATCH_SHARED_READS; k++)
		watches->shared[k].has_subscriptions &= cover_has(&watches->shared[k].cover, prefix);
	if (watches->message_watch->slot > 0)
		watch_resume(watches, watch_end_read(watches, &watches->reads[watches->message_watch->slot - 1]));
}

void watches_narrow_subscriptions(struct watches *watches, const struct cover *cover)
{
	watches->feed.may_narrow |= !cover_equals(&watches->subscribed, cover);
	cover_copy(&watches->subscribed, cover);
}
