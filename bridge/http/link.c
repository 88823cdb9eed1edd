#include "bridge/http/link.h"

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/service/service.h"
#include "kv/client/base/memory.h"

#include <errno.h>
#include <event2/bufferevent.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

/* A late reply may have waited behind others while the quorum was lost, so it counts as if it had arrived after this time. */
#define CONFIRMATION_DELAY_MAX_MS 1000u
#define LIBEVENT_READ_MAX 4096u
#define READ_AHEAD_SIZE (60u * 1024u)
#define NO_REPLY_TEXT "no quorum replied through raft-bridge in time"

struct lane_request {
	STAILQ_ENTRY(lane_request) next;
	lane_handler handler;
	struct http_call *call;
	void *context;
	uint64_t sent_ms;
};

struct link_lane {
	struct bridge_link link; /* It comes first, so that on_lane_line finds the lane. */
	STAILQ_HEAD(lane_requests, lane_request) requests;
	uint64_t silent_since_ms;
};

static struct event_base *event_base;
static struct sockaddr_un bridge_address = {.sun_family = AF_UNIX};
static struct link_lane lanes[LANE_COUNT];
static uint64_t confirmed_ms;

void link_close(struct bridge_link *link)
{
	if (link->stream != NULL)
		bufferevent_free(link->stream);
	*link = (struct bridge_link){.handler = link->handler};
}

struct link_line link_no_quorum(void)
{
	return (struct link_line){.kind = LINK_CLOSED, .key = word_of("no_quorum"), .value = word_of(NO_REPLY_TEXT)};
}

static void fail(struct bridge_link *link, const char *code, const char *text)
{
	link_close(link);
	link->handler(link, &(struct link_line){.kind = LINK_CLOSED, .key = word_of(code), .value = word_of(text)});
}

static bool parse_line(uint8_t *text, size_t size, struct link_line *ret)
{
	static const struct {
		const char *name;
		enum link_line_kind kind;
	} kinds[] = {{"KEY", LINK_KEY}, {"OK", LINK_OK},   {"MORE", LINK_MORE},	    {"COUNT", LINK_COUNT},   {"MISMATCH", LINK_MISMATCH},
		     {"AT", LINK_AT},	{"PUT", LINK_PUT}, {"DELETE", LINK_DELETE}, {"EXPIRE", LINK_DELETE}, {"TTL", LINK_TTL}};
	struct line line;
	size_t at = strlen("ERR ");
	*ret = (struct link_line){.kind = LINK_ERROR};
	if (word_begins((struct line_word){text, size}, word_of("ERR "))) {
		bool valid = line_next_word(text, size, &at, &ret->key) == LINE_OK && at < size;
		ret->value = (struct line_word){text + at + valid, size - at - valid};
		return valid;
	}
	if (!line_split_details(text, size, &line, &ret->details))
		return false;
	if (line_word_is(&line.words[0], "PONG")) {
		ret->kind = LINK_PONG;
		return true;
	}
	if (line_word_is(&line.words[0], "NOT_FOUND") || line_word_is(&line.words[0], "LEASED")) { /* These lines have no revision. */
		ret->kind = line_word_is(&line.words[0], "LEASED") ? LINK_KEY : LINK_NOT_FOUND;
		ret->key = line.words[1];
		return ret->key.size <= KV_KEY_SIZE_MAX;
	}
	if (!line_read_u64(&line.words[1], &ret->revision))
		return false;
	/* A store that was never written has the revision 0, but 0 is not a valid index. No key has the revision 1, because a write needs a
	 * session, which is opened by an earlier entry. */
	if (ret->revision == 0 && (line_word_is(&line.words[0], "OK") || line_word_is(&line.words[0], "COUNT")))
		ret->revision = 1;
	ret->key = line.words[2];
	ret->value = line.words[3];
	for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
		ret->kind = kinds[k].kind;
		if (line_word_is(&line.words[0], kinds[k].name))
			return ret->key.size <= KV_KEY_SIZE_MAX;
	}
	return false;
}

/* A handler may close its link, and even free it. libevent keeps the stream until its callback returns, but clears the argument. */
static bool is_open(struct bufferevent *stream)
{
	void *link = NULL;
	bufferevent_getcb(stream, NULL, NULL, NULL, &link);
	return link != NULL;
}

/* libevent reads at most LIBEVENT_READ_MAX bytes in an event loop iteration, which would split a batch of replies into many small ones. */
static void read_ahead(struct bufferevent *stream, struct evbuffer *input)
{
	static uint8_t bytes[READ_AHEAD_SIZE];
	if (evbuffer_get_length(input) < LIBEVENT_READ_MAX)
		return;
	ssize_t n = recv(bufferevent_getfd(stream), bytes, sizeof bytes, 0);
	if (n <= 0) /* If the connection has ended, libevent's next read reports that. */
		return;
	evbuffer_unfreeze(input, 0);
	evbuffer_add(input, bytes, (size_t)n);
	evbuffer_freeze(input, 0);
}

static void on_input(struct bufferevent *stream, void *arg)
{
	struct bridge_link *link = arg;
	struct evbuffer *input = bufferevent_get_input(stream);
	read_ahead(stream, input);
	while (is_open(stream)) {
		struct evbuffer_ptr from;
		struct link_line line;
		evbuffer_ptr_set(input, &from, link->scanned, EVBUFFER_PTR_SET);
		ev_ssize_t end = evbuffer_search_eol(input, &from, NULL, EVBUFFER_EOL_LF).pos;
		link->scanned = end < 0 ? evbuffer_get_length(input) : 0;
		if (end < 0 && link->scanned <= LINE_SIZE_MAX + LINE_DETAILS_SIZE_MAX)
			return;
		if (end < 0 || !parse_line(evbuffer_pullup(input, end + 1), (size_t)end, &line)) {
			fail(link, "unknown", "the reply is not in the line protocol; --socket must name a socket of raft-bridge");
			return;
		}
		link->handler(link, &line);
		evbuffer_drain(input, (size_t)end + 1);
	}
}

static void on_event(struct bufferevent *stream, short what, void *arg)
{
	struct bridge_link *link = arg;
	char text[256];
	(void)stream;
	(void)what;
	if (link->connect_error == 0) {
		fail(link, "unknown", "the connection to raft-bridge was lost");
		return;
	}
	(void)snprintf(text, sizeof text, "cannot connect to raft-bridge at %s: %s", bridge_address.sun_path,
		       strerror(link->connect_error));
	service_log_lasting(LOG_WARNING, "http-no-bridge", NULL, "%s", text);
	fail(link, "no_bridge", text);
}

struct evbuffer *link_output(struct bridge_link *link)
{
	if (link->stream != NULL)
		return bufferevent_get_output(link->stream);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0 || connect(fd, (const struct sockaddr *)&bridge_address, sizeof bridge_address) < 0) {
		link->connect_error = errno;
		if (fd >= 0)
			(void)close(fd);
		fd = -1;
	}
	link->stream = bufferevent_socket_new(event_base, fd, BEV_OPT_CLOSE_ON_FREE);
	raft_assert(link->stream != NULL);
	bufferevent_setcb(link->stream, on_input, NULL, on_event, link);
	bufferevent_set_max_single_write(link->stream, LINE_SIZE_MAX);
	if (fd >= 0) {
		bufferevent_enable(link->stream, EV_READ);
	} else {
		bufferevent_disable(link->stream, EV_WRITE);
		bufferevent_trigger_event(link->stream, BEV_EVENT_ERROR, BEV_TRIG_DEFER_CALLBACKS);
	}
	return bufferevent_get_output(link->stream);
}

/* Lanes ------------------------------------------------------------------------------------------------ */

uint64_t lanes_confirmed_ms(void)
{
	return confirmed_ms;
}

bool lane_is_idle(enum lane_id id)
{
	return STAILQ_EMPTY(&lanes[id].requests);
}

void lane_expire(enum lane_id id, uint64_t after_ms)
{
	struct link_lane *lane = &lanes[id];
	bool only_reads = id != LANE_WRITES && id != LANE_LARGE_WRITES && id != LANE_SESSIONS;
	if (!lane_is_idle(id) && clock_ms(CLOCK_BOOTTIME) >= lane->silent_since_ms + after_ms)
		fail(&lane->link, only_reads ? "no_quorum" : "unknown", NO_REPLY_TEXT);
}

static void on_lane_line(struct bridge_link *link, const struct link_line *line)
{
	struct link_lane *lane = (struct link_lane *)link;
	struct lane_request *request = STAILQ_FIRST(&lane->requests);
	if (request == NULL) {
		link_close(link);
		return;
	}
	if (line->kind == LINK_KEY) {
		request->handler(request->call, request->context, line);
		return;
	}
	/* The requests that end here leave the queue first, because their handlers may send new ones. */
	if (line->kind == LINK_CLOSED) {
		STAILQ_INIT(&lane->requests);
	} else {
		STAILQ_REMOVE_HEAD(&lane->requests, next);
		STAILQ_NEXT(request, next) = NULL;
		lane->silent_since_ms = clock_ms(CLOCK_BOOTTIME);
		if (line->kind != LINK_ERROR && line->kind != LINK_PONG && lane != &lanes[LANE_STALE])
			confirmed_ms = max_u64(confirmed_ms, min_u64(lane->silent_since_ms, request->sent_ms + CONFIRMATION_DELAY_MAX_MS));
	}
	while (request != NULL) {
		struct lane_request ended = *request;
		memory_free(request);
		request = STAILQ_NEXT(&ended, next);
		ended.handler(ended.call, ended.context, line);
	}
}

struct evbuffer *lane_request(enum lane_id id, lane_handler handler, struct http_call *call, void *context)
{
	struct link_lane *lane = &lanes[id];
	struct lane_request *request = memory_get(sizeof *request);
	raft_assert(request != NULL);
	*request = (struct lane_request){.handler = handler, .call = call, .context = context, .sent_ms = clock_ms(CLOCK_BOOTTIME)};
	if (STAILQ_EMPTY(&lane->requests))
		lane->silent_since_ms = request->sent_ms;
	STAILQ_INSERT_TAIL(&lane->requests, request, next);
	return link_output(&lane->link);
}

void links_init(struct event_base *base, const char *socket_path)
{
	event_base = base;
	confirmed_ms = clock_ms(CLOCK_BOOTTIME);
	raft_assert(strlen(socket_path) < sizeof bridge_address.sun_path);
	memcpy(bridge_address.sun_path, socket_path, strlen(socket_path));
	for (struct link_lane *lane = lanes; lane < lanes + LANE_COUNT; lane++) {
		lane->link.handler = on_lane_line;
		STAILQ_INIT(&lane->requests);
	}
}
