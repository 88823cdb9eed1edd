#include "bridge/http/store/history.h"

#include "bridge/http/model/records.h"
#include "bridge/http/store/lanes.h"
#include "common/base/assert.h"

#define ROUND_TIMEOUT_S 1
#define QUIET_PREFIX KV_RESERVED_FOLDER "none/" /* No program writes keys with this prefix. */

STAILQ_HEAD(check_queue, history_check);

/* Checks are batched like ReadIndex requests: one that arrives while a batch is in flight waits for the next batch. */
static struct check_queue in_round = STAILQ_HEAD_INITIALIZER(in_round), waiting = STAILQ_HEAD_INITIALIZER(waiting);
static struct bridge_link links[2], *watch = &links[0], *successor = &links[1];
static bool is_ending_watch;
static struct event *timer;
static uint64_t epoch;

static void start_round(void)
{
	STAILQ_CONCAT(&in_round, &waiting);
	append_text(link_output(successor), "watch " QUIET_PREFIX "\n");
	evtimer_add(timer, &(struct timeval){.tv_sec = ROUND_TIMEOUT_S});
}

static void end_round(bool is_unbroken)
{
	struct check_queue ended = STAILQ_HEAD_INITIALIZER(ended);
	struct bridge_link *ended_watch = watch;
	link_close(ended_watch);
	watch = successor;
	successor = ended_watch;
	is_ending_watch = false;
	epoch += !is_unbroken;
	STAILQ_CONCAT(&ended, &in_round);
	if (STAILQ_EMPTY(&waiting))
		evtimer_add(timer, &(struct timeval){.tv_sec = HISTORY_IDLE_S});
	else
		start_round();
	for (struct history_check *check; (check = STAILQ_FIRST(&ended)) != NULL;) {
		STAILQ_REMOVE_HEAD(&ended, in_queue);
		check->done(check->arg, epoch);
	}
}

static void fail_round(void)
{
	link_close(successor);
	end_round(false);
}

static bool shows_running_watch(const struct reply_line *line)
{
	return line->kind == REPLY_AT || line->kind == REPLY_PUT || line->kind == REPLY_DELETE;
}

static void on_successor_line(const struct reply_line *line)
{
	if (!shows_running_watch(line)) {
		fail_round();
	} else if (watch->stream == NULL) {
		end_round(false);
	} else if (!is_ending_watch) {
		is_ending_watch = true;
		append_text(link_output(watch), "ping\n");
	}
}

/* Any request ends a running watch with OK. A stopping bridge sends that line too, so only the reply to the request counts. */
static void on_watch_line(const struct reply_line *line)
{
	if (shows_running_watch(line) || (is_ending_watch && line->kind == REPLY_OK))
		return;
	if (is_ending_watch)
		end_round(line->kind == REPLY_PONG);
	else
		link_close(watch);
}

static void on_line(struct bridge_link *link, const struct reply_line *line)
{
	(link == watch ? on_watch_line : on_successor_line)(line);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	(void)arg;
	if (STAILQ_EMPTY(&in_round))
		link_close(watch);
	else
		fail_round();
}

void history_check_start(struct history_check *check)
{
	STAILQ_INSERT_TAIL(&waiting, check, in_queue);
	if (STAILQ_EMPTY(&in_round))
		start_round();
}

void history_init(void)
{
	*watch = *successor = (struct bridge_link){.address = lanes_address(), .handler = on_line};
	timer = evtimer_new(lanes_address()->base, on_timer, NULL);
	raft_assert(timer != NULL);
}
