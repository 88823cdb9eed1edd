#include "bridge/http/store/generation.h"

#include "bridge/http/store/quorum.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/service/service.h"
#include "common/base/allocator.h"

/* A confirmation lasts as long as a bridge may take to notice the removal of an application. */
#define CONFIRMED_FOR_MS 5000U
/* A call that needs no quorum waits this long for its check. If no quorum replies, such calls are not checked during the pause. */
#define TIMEOUT_S 1
#define PAUSE_MS 4000U
#define OUTDATED_STATUS "it rejects its outdated token; see \"After an application is removed\" in raft-kv-special-setups(7)"

static const struct http_problem outdated_problem = {
	403, "Permission denied: the token is from before the application was removed; get a new one with 'raftctl app http NAME'"};

static struct {
	const char *generation;
	uint64_t confirmed_until_ms;
	uint64_t paused_until_ms;
	bool is_outdated;
} tokens;

void generation_init(const char *generation)
{
	tokens.generation = generation;
}

static bool is_confirmed(void)
{
	return tokens.generation == NULL || clock_ms(CLOCK_BOOTTIME) < tokens.confirmed_until_ms;
}

static bool is_result(const struct reply_line *line)
{
	return line->kind == REPLY_VALUE || line->kind == REPLY_NOT_FOUND;
}

static bool shows_other_generation(const struct reply_line *line)
{
	return line->kind == REPLY_VALUE && !line_word_is(&line->value, tokens.generation);
}

static void record_result(const struct reply_line *line)
{
	tokens.is_outdated = shows_other_generation(line);
	tokens.confirmed_until_ms = tokens.is_outdated ? 0 : clock_ms(CLOCK_BOOTTIME) + CONFIRMED_FOR_MS;
	/* `raftctl health` shows any status of an application's gateway as a warning. */
	service_notify_status("%s", tokens.is_outdated ? OUTDATED_STATUS : "");
}

/* Calls that use the store ----------------------------------------------------------------------------- */

static void on_store_line(struct store_call *call, void *context, const struct reply_line *line)
{
	(void)context;
	if (!is_result(line)) {
		(void)call_record_error(call, line, false);
		call_reject(call, call->problem);
		return;
	}
	if (!call->is_stale) /* A stale result admits only the stale read that has asked for it. */
		record_result(line);
	if (tokens.is_outdated || shows_other_generation(line))
		http_reject(call->http, outdated_problem);
	else
		call->checked_step(call);
}

void generation_check(struct store_call *call, store_step step)
{
	if (call->http->skips_generation || is_confirmed()) {
		step(call);
		return;
	}
	call->checked_step = step;
	/* A renewal of a session must not wait behind large reads. Other calls avoid that lane, because it costs a connection. */
	bool changes_session = call->read == NULL && route_matches("/v1/session/", call->http->target.path);
	append_text(call_read(call, changes_session ? LANE_SESSION_READS : LANE_READS, "generation", on_store_line, NULL), "\n");
}

/* Other calls ------------------------------------------------------------------------------------------ */

/* The check shares its lane with other reads, so it has its own timer. It lives until the reply, which may come after the timeout. */
struct check {
	struct http_call *http; /* It is NULL once the call has stopped waiting. */
	struct event *timer;
};

static void end_wait(struct http_call *http)
{
	if (tokens.is_outdated)
		http_reject(http, outdated_problem);
	else
		router_serve(http);
}

static void pause_checks(void)
{
	tokens.paused_until_ms = clock_ms(CLOCK_BOOTTIME) + PAUSE_MS;
}

static void on_timeout(evutil_socket_t fd, short what, void *arg)
{
	struct check *check = arg;
	struct http_call *http = check->http;
	(void)fd;
	(void)what;
	check->http = NULL;
	pause_checks();
	end_wait(http);
}

static bool shows_outage(const struct reply_line *line)
{
	return line->kind == REPLY_CLOSED || reply_line_is_error(line, LINE_E_NO_QUORUM) || reply_line_is_error(line, LINE_E_UNKNOWN);
}

static void on_other_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct check *check = context;
	struct http_call *http = check->http;
	event_free(check->timer);
	memory_free(check);
	quorum_remove_call();
	if (is_result(line))
		record_result(line);
	if (http == NULL)
		return;
	if (reply_line_is_error(line, LINE_E_NO_QUORUM))
		pause_checks();
	if (is_result(line) || shows_outage(line) || tokens.is_outdated) {
		end_wait(http);
		return;
	}
	call = call_new(http);
	(void)call_record_error(call, line, false);
	http_reject(http, call->problem);
}

static void start_check(struct http_call *http)
{
	struct check *check = memory_get(sizeof *check);
	raft_assert(check != NULL);
	*check = (struct check){http, evtimer_new(lanes_address()->base, on_timeout, check)};
	raft_assert(check->timer != NULL);
	evtimer_add(check->timer, &(struct timeval){.tv_sec = TIMEOUT_S});
	quorum_add_call();
	/* Any other lane would cost one more of the application's connections. */
	append_text(lane_request(LANE_READS, on_other_line, NULL, check), "generation\n");
}

static bool serve(struct http_call *http)
{
	bool needs_token = !http->is_anonymous && router_audience(http->target.path) != AUDIENCE_MONITORING;
	bool is_outage = quorum_is_lost() || clock_ms(CLOCK_BOOTTIME) < tokens.paused_until_ms;
	bool is_admitted = http->skips_generation || !needs_token || is_confirmed() || (is_outage && !tokens.is_outdated);
	http->skips_generation = true;
	if (!is_admitted)
		start_check(http);
	return !is_admitted;
}

const struct http_api generation_api = {.serve = serve};
