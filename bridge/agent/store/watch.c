#include "bridge/agent/store/watch.h"

#include "common/base/minmax.h"

#define RECONNECT_MS 200u
#define PROBE_MS 500u
#define OLD_AFTER_MS 10000u /* With a quorum, a watch reports its progress every five seconds. */
/* The last report may be six seconds old when the leader fails. An election then gets eight more seconds, as with the gateway's keys. */
#define OUTAGE_AFTER_MS 14000u
#define FIRST_LISTING_MS 7000u /* A query waits this long for an agent that has just started. The gateway gives up after ten seconds. */

enum watch_phase { WATCH_REQUESTED, WATCH_LISTING, WATCH_FOLLOWING };

struct catalog_watch {
	struct bridge_link link; /* It comes first, so that the link's handler finds the watch. */
	const struct agent_host *host;
	struct catalog_copy *copy;
	struct publisher *publisher;
	enum watch_phase phase;
	struct link_queue probes;
	struct event *reconnect, *probe;
	uint64_t current_ms; /* when the bridge last reported that the watch has all changes, by the boot time clock */
	bool was_current;    /* Until the first such report, `current_ms` is the start of the agent. */
	struct error_message failure;
};

uint64_t catalog_watch_age_ms(const struct catalog_watch *watch, struct agent_time now)
{
	return now.boottime_ms - watch->current_ms;
}

bool catalog_watch_is_within(const struct catalog_watch *watch, uint64_t age_max_ms, struct agent_time now)
{
	return watch->was_current && catalog_watch_age_ms(watch, now) <= max_u64(age_max_ms, OLD_AFTER_MS);
}

uint64_t catalog_watch_ms_until_outage(const struct catalog_watch *watch, struct agent_time now)
{
	const uint64_t limit_ms = watch->was_current ? OUTAGE_AFTER_MS : FIRST_LISTING_MS;
	return limit_ms - min_u64(catalog_watch_age_ms(watch, now), limit_ms);
}

const char *catalog_watch_cause(const struct catalog_watch *watch)
{
	return error_is_set(&watch->failure) ? watch->failure.text : "no quorum has replied through raft-bridge";
}

struct error_message catalog_watch_problem(const struct catalog_watch *watch, struct agent_time now)
{
	struct error_message problem = {""};
	uint64_t age_ms = catalog_watch_age_ms(watch, now);
	const char *cause = catalog_watch_cause(watch);
	if (!copy_is_known(watch->copy))
		error_set(&problem, 0, "this host has no copy of the catalog yet: %s", cause);
	else if (age_ms > OLD_AFTER_MS)
		error_set(&problem, 0, "this host's copy of the catalog is at least %ju s old: %s", (uintmax_t)(age_ms / 1000), cause);
	return problem;
}

/* An unconfirmed instance may age only while this host is in contact with a leader, or an outage would empty the copy. The watch reports
 * its progress too rarely to measure that contact. So while there are such instances, the agent sends a linearizable read as a probe
 * after each pause, and each successful probe counts for the pause before it. */
static void schedule_probe(struct catalog_watch *watch)
{
	if (link_queue_is_idle(&watch->probes) && !evtimer_pending(watch->probe, NULL) && copy_count_unconfirmed(watch->copy) > 0)
		timer_set(watch->probe, PROBE_MS);
}

static void on_probe_reply(void *context, const struct reply_line *line)
{
	struct catalog_watch *watch = context;
	if (watch->phase != WATCH_FOLLOWING || catalog_watch_age_ms(watch, agent_time_now()) > OLD_AFTER_MS)
		return;
	if (line->kind == REPLY_COUNT)
		copy_age(watch->copy, PROBE_MS);
	schedule_probe(watch);
}

static void send_probe(EVENT_ARGUMENTS)
{
	struct catalog_watch *watch = arg;
	append_text(link_queue_request(&watch->probes, on_probe_reply, watch), "count " CATALOG_NODES "\n");
}

static void show_own_record(const struct catalog_watch *watch, const char *key, const char *record, size_t size, uint64_t now_ms)
{
	/* The listing can have records from before this host's address changed, so only a later write reveals a rival. */
	if (watch->phase == WATCH_FOLLOWING)
		publisher_notice_rival(watch->publisher, record, size, now_ms);
	publisher_observe(watch->publisher, key, record, size, now_ms);
}

static void apply_change(struct catalog_watch *watch, const struct reply_line *line, uint64_t now_ms)
{
	char key[KV_KEY_SIZE_MAX + 1];
	uint64_t lease = line->kind == REPLY_PUT ? line->details.lease : 0;
	(void)snprintf(key, sizeof key, "%.*s", (int)line->key.size, (const char *)line->key.data);
	if (strlen(key) != line->key.size) /* The key has a zero byte, so no agent has written it. */
		return;
	if (bytes_begin_with(line->key, bytes_of(CATALOG_NODES))) {
		const char *node = key + strlen(CATALOG_NODES);
		if (lease != 0)
			copy_apply_anchor(watch->copy, node, lease);
		else if (line->has_expired)
			copy_expire_anchor(watch->copy, node);
		else
			copy_delete_anchor(watch->copy, node);
		if (lease == 0 && strcasecmp(node, watch->host->node) == 0)
			publisher_repeat(watch->publisher);
	} else if (bytes_begin_with(line->key, bytes_of(CATALOG_SERVICES))) {
		const char *name = key + strlen(CATALOG_SERVICES), *record = (const char *)line->value.data;
		if (line->kind == REPLY_DELETE && !line->has_expired)
			copy_delete_record(watch->copy, name);
		else
			copy_apply_record(watch->copy, name, lease, record, line->value.size);
		if (copy_is_local_key(watch->copy, name))
			show_own_record(watch, name, record, lease != 0 ? line->value.size : 0, now_ms);
	}
}

static void on_watch_line(struct bridge_link *link, const struct reply_line *line)
{
	struct catalog_watch *watch = (struct catalog_watch *)link;
	const struct agent_time now = agent_time_now();
	if (line->kind != REPLY_PUT && line->kind != REPLY_DELETE && line->kind != REPLY_AT) {
		struct bytes cause = line->value.size > 0 ? line->value : bytes_of("raft-bridge has stopped");
		error_set(&watch->failure, 0, "%.*s", (int)cause.size, (const char *)cause.data);
		watch->phase = WATCH_REQUESTED;
		link_close(link);
		timer_set(watch->reconnect, RECONNECT_MS);
		return;
	}
	if (watch->phase == WATCH_REQUESTED) {
		watch->phase = WATCH_LISTING;
		copy_begin_listing(watch->copy);
	}
	if (line->kind != REPLY_AT) {
		apply_change(watch, line, now.monotonic_ms);
		return;
	}
	if (watch->phase == WATCH_LISTING) {
		watch->phase = WATCH_FOLLOWING;
		error_clear(&watch->failure);
		copy_end_listing(watch->copy);
		publisher_repeat(watch->publisher);
	}
	watch->current_ms = now.boottime_ms;
	watch->was_current = true;
	schedule_probe(watch);
}

/* A watch always begins with a listing of all keys. It is never resumed from a revision, because the cluster may have been restored. */
static void start_watch(EVENT_ARGUMENTS)
{
	struct catalog_watch *watch = arg;
	append_text(link_output(&watch->link), "watch -i -x " CATALOG_PREFIX "\n");
}

struct catalog_watch *catalog_watch_new(const struct bridge_address *bridge, const struct agent_host *host, struct catalog_copy *copy,
					struct publisher *publisher, struct agent_time now)
{
	struct catalog_watch *watch = must_have(malloc(sizeof *watch));
	*watch = (struct catalog_watch){
		.link = {.address = bridge, .handler = on_watch_line},
		.host = host,
		.copy = copy,
		.publisher = publisher,
		.reconnect = timer_new(bridge->base, start_watch, watch),
		.probe = timer_new(bridge->base, send_probe, watch),
		.current_ms = now.boottime_ms,
	};
	link_queue_init(&watch->probes, bridge);
	timer_set(watch->reconnect, 0);
	return watch;
}
