#include "bridge/agent/stop.h"

#include "bridge/agent/base/loop.h"
#include "bridge/agent/base/systemd.h"
#include "common/service/service.h"

#include <signal.h>
#include <syslog.h>

#define POLL_MS 100u
#define REPORT_AFTER_MS 1000u
#define WITHDRAWAL_MAX_MS 5000u /* The wait for the withdrawal is limited, because there may be no quorum. */
#define SHUTDOWN_MAX_MS 90000u	/* This is also the time that systemd gives a unit to stop by default. */
#define STOP_MARGIN_MS 30000u	/* Saving the copy and the drains may need this much time after the wait. */
#define IDLE_POLLS_MIN 2u	/* A single poll can fall between the end of one job and the start of the next. */

static void on_poll(EVENT_ARGUMENTS)
{
	struct agent_stop *stop = arg;
	char unit[SYSTEMD_UNIT_NAME_SIZE] = "";
	uint64_t elapsed_ms = clock_ms(CLOCK_MONOTONIC) - stop->began_ms;
	bool may_have_users = stop->is_shutdown && elapsed_ms < SHUTDOWN_MAX_MS && systemd_stops_another_unit(unit);
	if (may_have_users && elapsed_ms >= REPORT_AFTER_MS && !stop->has_reported_wait) {
		service_log(LOG_NOTICE, "stopping", "still answering, because %s has not stopped; the agent waits at most %u s", unit,
			    SHUTDOWN_MAX_MS / 1000);
		stop->has_reported_wait = true;
	}
	stop->n_idle_polls = may_have_users ? 0 : stop->n_idle_polls + 1;
	bool has_withdrawn = publisher_has_left(stop->publisher) || elapsed_ms >= WITHDRAWAL_MAX_MS;
	if (has_withdrawn && stop->n_idle_polls >= IDLE_POLLS_MIN)
		event_base_loopbreak(stop->base);
	else
		event_base_once(stop->base, -1, EV_TIMEOUT, on_poll, stop, &(struct timeval){.tv_usec = POLL_MS * 1000});
}

void agent_stop_begin(struct agent_stop *stop, int signal_number, uint64_t now_ms)
{
	if (stop->is_withdrawing)
		return;
	stop->is_shutdown = signal_number != SIGUSR1 && systemd_is_stopping();
	stop->is_withdrawing = signal_number == SIGUSR1 || stop->is_shutdown;
	stop->began_ms = now_ms;
	service_log(LOG_NOTICE, "stopping", "stopping on signal %d; this host's services %s%s", signal_number,
		    stop->is_withdrawing ? "are withdrawn" : "stay published until their lease expires",
		    stop->is_shutdown ? ", and DNS is answered until the other units have stopped" : "");
	service_notify_stopping();
	if (!stop->is_withdrawing) {
		event_base_loopexit(stop->base, NULL);
		return;
	}
	if (stop->is_shutdown)
		service_notify_extend_us((SHUTDOWN_MAX_MS + STOP_MARGIN_MS) * UINT64_C(1000));
	publisher_leave(stop->publisher);
	event_base_once(stop->base, -1, EV_TIMEOUT, on_poll, stop, NULL);
}
