#include "bridge/agent/store/follower.h"

#include "bridge/agent/agent.h"
#include "bridge/agent/store/publisher.h"
#include "bridge/link/queue.h"
#include "common/base/clock.h"

#define RECONNECT_MS 200u
#define PROBE_MS 500u
#define OLD_AFTER_MS 10000u /* With a quorum, a watch reports its progress every five seconds. */

enum watch_phase { WATCH_REQUESTED, WATCH_LISTING, WATCH_FOLLOWING };

static struct {
	struct bridge_link watch;
	enum watch_phase phase;
	struct link_queue probes;
	struct event *reconnect, *probe;
	uint64_t current_ms; /* the time of the last AT */
	struct error_message failure;
} follower;

uint64_t follower_age_ms(void)
{
	return clock_ms(CLOCK_BOOTTIME) - follower.current_ms;
}

const char *follower_problem(void)
{
	static struct error_message problem;
	const char *cause = follower.failure.text[0] != '\0' ? follower.failure.text : "no quorum has replied through raft-bridge";
	if (!copy_is_known(agent.copy))
		error_set(&problem, 0, "this host has no copy of the catalog yet: %s", cause);
	else if (follower_age_ms() > OLD_AFTER_MS)
		error_set(&problem, 0, "this host's copy of the catalog is at least %ju s old: %s", (uintmax_t)(follower_age_ms() / 1000),
			  cause);
	else
		return NULL;
	return problem.text;
}

/* The watch's progress is too coarse to measure contact with a leader. So while instances are unconfirmed, each successful linearizable
 * read counts for the pause before it, and an outage counts for nothing. */
static void schedule_probe(void)
{
	if (link_queue_is_idle(&follower.probes) && !evtimer_pending(follower.probe, NULL) && copy_count_unconfirmed(agent.copy) > 0)
		agent_set_timer(follower.probe, PROBE_MS);
}

static void on_probe_reply(void *context, const struct link_line *line)
{
	(void)context;
	if (follower.phase != WATCH_FOLLOWING || follower_age_ms() > OLD_AFTER_MS)
		return;
	if (line->kind == LINK_COUNT)
		copy_age(agent.copy, PROBE_MS);
	schedule_probe();
}

static void send_probe(EVENT_ARGUMENTS)
{
	append_text(link_queue_request(&follower.probes, on_probe_reply, NULL), "count " CATALOG_NODES "\n");
}

static void apply_change(const struct link_line *line)
{
	char key[KV_KEY_SIZE_MAX + 1];
	uint64_t lease = line->kind == LINK_PUT ? line->details.lease : 0;
	(void)snprintf(key, sizeof key, "%.*s", (int)line->key.size, (const char *)line->key.data);
	if (strlen(key) != line->key.size)
		return;
	if (word_begins(line->key, word_of(CATALOG_NODES))) {
		const char *node = key + strlen(CATALOG_NODES);
		copy_apply_anchor(agent.copy, node, lease);
		if (lease == 0 && strcasecmp(node, agent.node) == 0)
			publisher_repeat();
	} else if (word_begins(line->key, word_of(CATALOG_SERVICES))) {
		const char *name = key + strlen(CATALOG_SERVICES), *record = (const char *)line->value.data;
		copy_apply_record(agent.copy, name, lease, record, line->value.size);
		if (copy_is_local_key(agent.copy, name))
			publisher_observe(name, record, lease != 0 ? line->value.size : 0);
	}
}

static void on_watch_line(struct bridge_link *link, const struct link_line *line)
{
	if (line->kind != LINK_PUT && line->kind != LINK_DELETE && line->kind != LINK_AT) {
		struct line_word cause = line->value.size > 0 ? line->value : word_of("raft-bridge has stopped");
		error_set(&follower.failure, 0, "%.*s", (int)cause.size, (const char *)cause.data);
		follower.phase = WATCH_REQUESTED;
		link_close(link);
		agent_set_timer(follower.reconnect, RECONNECT_MS);
		return;
	}
	if (follower.phase == WATCH_REQUESTED) {
		follower.phase = WATCH_LISTING;
		copy_begin_listing(agent.copy);
	}
	if (line->kind != LINK_AT) {
		apply_change(line);
		return;
	}
	if (follower.phase == WATCH_LISTING) {
		follower.phase = WATCH_FOLLOWING;
		follower.failure.text[0] = '\0';
		copy_set_known(agent.copy);
		publisher_repeat();
	}
	follower.current_ms = clock_ms(CLOCK_BOOTTIME);
	schedule_probe();
}

/* A watch is never resumed, because its revision may belong to another history. */
static void start_watch(EVENT_ARGUMENTS)
{
	append_text(link_output(&follower.watch), "watch -i -x " CATALOG_PREFIX "\n");
}

void follower_start(void)
{
	follower.watch = (struct bridge_link){.address = &agent.bridge, .handler = on_watch_line};
	link_queue_init(&follower.probes, &agent.bridge);
	follower.reconnect = agent_new_timer(start_watch, NULL);
	follower.probe = agent_new_timer(send_probe, NULL);
	follower.current_ms = clock_ms(CLOCK_BOOTTIME);
	agent_set_timer(follower.reconnect, 0);
}
