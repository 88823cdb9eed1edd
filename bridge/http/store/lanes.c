#include "bridge/http/store/lanes.h"

#include "bridge/link/queue.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/service/service.h"
#include "common/base/allocator.h"

#include <syslog.h>

/* A late reply may have waited behind others while the quorum was lost, so it counts as if it had arrived after this time. */
#define CONFIRMATION_DELAY_MAX_MS 1000u
#define NO_REPLY_TEXT "no quorum replied through raft-bridge in time"

struct lane_request {
	enum lane_id lane;
	lane_handler handler;
	struct store_call *call;
	void *context;
	uint64_t sent_ms;
};

static struct bridge_address address;
static struct link_queue lanes[LANE_COUNT];
static uint64_t confirmed_ms;

const struct bridge_address *lanes_address(void)
{
	return &address;
}

struct reply_line lanes_no_quorum(void)
{
	return (struct reply_line){.kind = REPLY_CLOSED, .key = bytes_of("no_quorum"), .value = bytes_of(NO_REPLY_TEXT)};
}

uint64_t lanes_confirmed_ms(void)
{
	return confirmed_ms;
}

void lanes_flush(void)
{
	for (enum lane_id id = 0; id < LANE_COUNT; id++)
		link_flush(&lanes[id].link);
}

bool lane_is_idle(enum lane_id id)
{
	return link_queue_is_idle(&lanes[id]);
}

void lane_expire(enum lane_id id, uint64_t after_ms)
{
	bool only_reads = id != LANE_WRITES && id != LANE_LARGE_WRITES && id != LANE_SESSIONS;
	raft_assert(after_ms > 0);
	if (link_queue_silence_ms(&lanes[id]) >= after_ms)
		link_fail(&lanes[id].link, only_reads ? "no_quorum" : "unknown", NO_REPLY_TEXT);
}

static void end_request(struct lane_request *request, struct reply_line line)
{
	bool needed_quorum =
		line.kind != REPLY_CLOSED && line.kind != REPLY_ERROR && line.kind != REPLY_PONG && request->lane != LANE_STALE;
	if (needed_quorum)
		confirmed_ms = max_u64(confirmed_ms, min_u64(clock_ms(CLOCK_BOOTTIME), request->sent_ms + CONFIRMATION_DELAY_MAX_MS));
	/* A store that was never written has the revision 0, but 0 is not a valid index. No key has the revision 1, because a write needs a
	 * session, which is opened by an earlier entry. */
	if (line.revision == 0 && (line.kind == REPLY_OK || line.kind == REPLY_COUNT))
		line.revision = 1;
	request->handler(request->call, request->context, &line);
	memory_free(request);
}

static void on_line(void *context, const struct reply_line *line)
{
	struct lane_request *request = context;
	if (line->kind == REPLY_KEY)
		request->handler(request->call, request->context, line);
	else
		end_request(request, *line);
}

struct evbuffer *lane_request(enum lane_id id, lane_handler handler, struct store_call *call, void *context)
{
	struct lane_request *request = memory_get(sizeof *request);
	raft_assert(request != NULL);
	*request = (struct lane_request){id, handler, call, context, clock_ms(CLOCK_BOOTTIME)};
	return link_queue_request(&lanes[id], on_line, request);
}

static void on_unreachable(const char *text)
{
	service_log_lasting(LOG_WARNING, "http-no-bridge", NULL, "%s", text);
}

void lanes_init(struct event_base *base, const char *socket_path)
{
	bridge_address_init(&address, base, socket_path);
	address.on_unreachable = on_unreachable;
	confirmed_ms = clock_ms(CLOCK_BOOTTIME);
	for (enum lane_id id = 0; id < LANE_COUNT; id++)
		link_queue_init(&lanes[id], &address);
}
