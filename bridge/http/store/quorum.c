#include "bridge/http/store/quorum.h"

#include "bridge/http/model/records.h"
#include "bridge/http/store/lanes.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <syslog.h>

#define TICK_MS 100
#define PROBE_AFTER_MS 1000u
#define STALE_AFTER_MS 1000u
/* Lock clients repeat a failed query several times before they give up, so reads must fail quickly during an outage. */
#define OUTAGE_READ_MS 300u

static struct {
	struct event *tick;
	void (*on_outage)(bool may_be_slow);
	unsigned n_calls;
	uint64_t monitored_ms; /* Silence before this time proves nothing, because nobody asked. */
	uint64_t outage_ms;    /* This is the time of the last reply before the outage, or 0 if there is no outage. */
	uint64_t n_outages;
	uint64_t failed_ms;   /* This is the last time at which the bridge gave up a probe, or was found to be down or hung. */
	bool lost_ping;	      /* The bridge has not replied to the last ping. */
	char level_text[256]; /* This is the last probe's error if a member holds the feature level back, and otherwise empty. */
} quorum;

uint64_t quorum_silence_ms(void)
{
	return clock_ms(CLOCK_BOOTTIME) - lanes_confirmed_ms();
}

bool quorum_is_recent(void)
{
	return quorum_silence_ms() < PROBE_AFTER_MS;
}

bool quorum_is_lost(void)
{
	return quorum.outage_ms >= lanes_confirmed_ms();
}

uint64_t quorum_outages_count(void)
{
	return quorum.n_outages;
}

bool quorum_bridge_is_silent(void)
{
	return quorum.lost_ping && !quorum_is_recent();
}

const char *quorum_level_text(void)
{
	return quorum.level_text[0] != '\0' && !quorum_is_recent() ? quorum.level_text : NULL;
}

static void on_probe_line(struct store_call *call, void *context, const struct reply_line *line)
{
	(void)call;
	(void)context;
	if (line->kind == REPLY_ERROR || line->kind == REPLY_CLOSED)
		quorum.failed_ms = clock_ms(CLOCK_BOOTTIME);
	if (line->kind == REPLY_ERROR)
		(void)snprintf(quorum.level_text, sizeof quorum.level_text, "%.*s",
			       bytes_begin_with(line->value, bytes_of(LINE_LEVEL_TEXT)) ? (int)line->value.size : 0,
			       (const char *)line->value.data);
}

static void on_ping_line(struct store_call *call, void *context, const struct reply_line *line)
{
	quorum.lost_ping = line->kind == REPLY_CLOSED;
	on_probe_line(call, context, line);
}

/* While the bridge still waits for a probe, the cluster may only be slow, and the operator has allowed for that with request_timeout_ms.
 * Lock holders cannot wait that long, so their requests end in any case. */
static void end_waiting_requests(void)
{
	bool may_be_slow = quorum.failed_ms < lanes_confirmed_ms();
	quorum.on_outage(may_be_slow);
	lane_expire(LANE_URGENT_READS, OUTAGE_READ_MS);
	lane_expire(LANE_URGENT_LISTS, OUTAGE_READ_MS);
	lane_expire(LANE_SESSIONS, OUTAGE_AFTER_MS);
	lane_expire(LANE_SESSION_READS, OUTAGE_AFTER_MS);
	if (may_be_slow)
		return;
	for (enum lane_id id = 0; id < LANE_COUNT; id++)
		lane_expire(id, id == LANE_READS || id == LANE_LISTS ? OUTAGE_READ_MS : OUTAGE_AFTER_MS);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	uint64_t now_ms = clock_ms(CLOCK_BOOTTIME), silent_since_ms = max_u64(lanes_confirmed_ms(), quorum.monitored_ms);
	(void)fd;
	(void)what;
	(void)arg;
	if (quorum.outage_ms != 0 && !quorum_is_lost()) {
		service_log(LOG_NOTICE, "http-outage-over", "a quorum replies again after %" PRIu64 " seconds",
			    (now_ms - quorum.outage_ms) / 1000);
		quorum.outage_ms = 0;
	} else if (quorum.outage_ms == 0 && now_ms >= silent_since_ms + OUTAGE_AFTER_MS) {
		service_log(LOG_WARNING, "http-outage",
			    "no quorum has replied through raft-bridge for %" PRIu64
			    " seconds, so blocking queries and other requests fail; run 'raftctl health'",
			    (now_ms - silent_since_ms) / 1000);
		quorum.outage_ms = silent_since_ms;
		quorum.n_outages++;
	}
	lane_expire(LANE_PINGS, OUTAGE_AFTER_MS - PROBE_AFTER_MS);
	if (quorum_is_lost())
		end_waiting_requests();
	lane_expire(LANE_MAY_BE_STALE, STALE_AFTER_MS);
	if (quorum_is_recent()) {
		quorum.level_text[0] = '\0';
		quorum.lost_ping = false;
		if (quorum.n_calls == 0)
			event_del(quorum.tick);
	} else if (lane_is_idle(LANE_PROBES)) {
		append_text(lane_request(LANE_PROBES, on_probe_line, NULL, NULL), "txn get " KV_RESERVED_FOLDER "\n");
	} else if (lane_is_idle(LANE_PINGS)) {
		append_text(lane_request(LANE_PINGS, on_ping_line, NULL, NULL), "ping\n");
	}
}

void quorum_add_call(void)
{
	quorum.n_calls++;
	if (evtimer_pending(quorum.tick, NULL))
		return;
	quorum.monitored_ms = clock_ms(CLOCK_BOOTTIME);
	event_add(quorum.tick, &(struct timeval){.tv_usec = TICK_MS * 1000});
}

void quorum_remove_call(void)
{
	raft_assert(quorum.n_calls > 0);
	quorum.n_calls--;
}

void quorum_init(struct event_base *base, void (*on_outage)(bool may_be_slow))
{
	quorum.on_outage = on_outage;
	quorum.tick = event_new(base, -1, EV_PERSIST, on_tick, NULL);
	raft_assert(quorum.tick != NULL);
}
