/* The port of a simulated host. See simulated_site.h, and daemon/raftctl/sync/service/port.h. */
#include "tests/unit/daemon/raftctl/sync/simulated_site.h"

#include "common/base/assert.h"

#define CONFIRM_MS 5000U
#define REPLY_MS 15000U
#define BOOT_MS_MAX 15000U

static bool fault(struct site *site, unsigned one_in)
{
	return site->has_faults && site_random(site, one_in) == 0;
}

/* Gives the other hosts, and the operator, a chance to act between two calls. */
static void hesitate(struct site_host *host)
{
	if (fault(host->site, 8))
		site_sleep(host, site_random(host->site, 1000));
}

/* The clock -------------------------------------------------------------------------------------------- */

uint64_t sync_port_now_ms(const struct sync_port *port)
{
	return port->host->site->now_ms;
}

void sync_port_pause(struct sync_port *port)
{
	site_sleep(port->host, SYNC_TICK_MS);
}

/* The store -------------------------------------------------------------------------------------------- */

static bool receive_state(struct sync_port *port)
{
	const struct site *site = port->host->site;
	const bool must_read = !port->has_state || port->reads_again;
	const bool lags = site->now_ms < port->host->lags_until_ms && !must_read;
	const bool has_news = must_read || (!lags && port->state.put_revision != site->state.put_revision);
	if (port->host->is_cut_off || (!has_news && site->now_ms < port->confirmed_ms + CONFIRM_MS))
		return false;
	if (!lags) {
		port->state = site->state;
		port->revision = site->revision;
	}
	port->has_changed |= has_news;
	port->has_state = true;
	port->reads_again = false;
	port->confirmed_ms = site->now_ms;
	return true;
}

int sync_port_wait_for_state(struct sync_port *port, struct sync_state *ret, struct sync_problem *problem)
{
	(void)problem;
	if (!receive_state(port)) {
		site_sleep(port->host, SYNC_TICK_MS);
		if (!receive_state(port))
			return CTL_TIMEOUT;
	}
	*ret = (struct sync_state){.hash = port->state.value, .revision = port->revision, .has_changed = port->has_changed};
	return CTL_OK;
}

void sync_port_read_again(struct sync_port *port)
{
	port->reads_again = true;
}

static int time_out(struct site_host *host, struct sync_turn_view *turn, struct sync_problem *problem)
{
	site_sleep(host, host->is_cut_off ? REPLY_MS : SITE_STEP_MS);
	turn->holder = SYNC_HOLDER_UNKNOWN;
	return sync_fail(problem, CTL_UNREACHABLE, "the store does not reply");
}

static struct sync_turn_view view_turn(struct site_host *host)
{
	const struct site_host *holder = site_holder(host->site);
	if (holder == NULL)
		return (struct sync_turn_view){.holder = SYNC_HOLDER_NONE};
	return (struct sync_turn_view){.holder = holder == host ? SYNC_HOLDER_SELF : SYNC_HOLDER_OTHER,
				       .revision = host->site->turn.revision};
}

int sync_port_read_turn(struct sync_port *port, struct sync_turn_view *ret, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	if (host->is_cut_off || fault(host->site, 40))
		return time_out(host, ret, problem);
	*ret = view_turn(host);
	hesitate(host);
	return CTL_OK;
}

/* Returns false if the turn is no longer as the host has read it. */
static bool write_turn(struct site_host *host, struct sync_turn_view *turn, bool claims)
{
	struct site *site = host->site;
	site->n_writes++;
	if (turn->revision != site->turn.revision) {
		turn->holder = SYNC_HOLDER_UNKNOWN;
		return false;
	}
	site->revision++;
	site->turn = (struct site_key){.value = (uint64_t)(host - site->hosts), .revision = claims ? site->revision : 0};
	*turn = view_turn(host);
	return true;
}

int sync_port_claim_turn(struct sync_port *port, struct sync_turn_view *turn, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	raft_assert(turn->holder == SYNC_HOLDER_NONE || turn->holder == SYNC_HOLDER_SELF);
	if (!host->is_cut_off)
		(void)write_turn(host, turn, true);
	if (host->is_cut_off || fault(host->site, 5))
		return time_out(host, turn, problem);
	hesitate(host);
	return CTL_OK;
}

int sync_port_give_back_turn(struct sync_port *port, struct sync_turn_view *turn, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	raft_assert(turn->holder == SYNC_HOLDER_SELF);
	if (host->is_cut_off || fault(host->site, 5)) {
		host->late_give_back = turn->revision;
		return time_out(host, turn, problem);
	}
	(void)write_turn(host, turn, false);
	return CTL_OK;
}

void sync_port_describe_holder(const struct sync_port *port, const char *files, struct sync_problem *ret)
{
	(void)sync_fail(ret, CTL_NEGATIVE, "%s: waiting for host %d", files, (int)port->host->site->turn.value);
}

void sync_port_report(struct sync_port *port, const struct sync_problem *status, bool is_up_to_date, const struct sync_state *state)
{
	struct site_host *host = port->host;
	if (state == NULL || host->is_cut_off)
		return;
	host->site->n_writes += host->reported_hash != state->hash || strcmp(host->status.text, status->text) != 0;
	host->reported_hash = state->hash;
	host->reported_up_to_date = is_up_to_date;
	host->status = *status;
}

/* The files -------------------------------------------------------------------------------------------- */

bool sync_port_has_files(const struct sync_port *port)
{
	return port->host->files.value != 0;
}

int sync_port_stage(struct sync_port *port, bool will_switch, struct sync_stage *ret, struct sync_problem *problem)
{
	(void)problem;
	*ret = (struct sync_stage){.has_change = port->state.value != port->host->files.value};
	port->has_changed = false;
	port->has_candidate = ret->has_change && will_switch;
	hesitate(port->host);
	return CTL_OK;
}

int sync_port_switch(struct sync_port *port, bool *ret_has_switched, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	(void)problem;
	raft_assert(port->has_candidate);
	site_check_switch(host, port->state);
	port->has_candidate = false;
	host->files = port->state;
	host->service.has_wrong_files = host->files.is_wrong;
	host->needs_reload = *ret_has_switched = true;
	host->replaced_invocation[0] = '\0';
	hesitate(host);
	return CTL_OK;
}

void sync_port_prune(struct sync_port *port)
{
	port->has_candidate = false;
}

bool sync_port_needs_reload(const struct sync_port *port)
{
	return port->host->needs_reload;
}

bool sync_port_track_invocation(struct sync_port *port, const char *invocation)
{
	char *replaced = port->host->replaced_invocation;
	if (replaced[0] == '\0')
		(void)snprintf(replaced, SYSTEMD_INVOCATION_SIZE, "%s", invocation);
	return strcmp(replaced, invocation) != 0;
}

void sync_port_record_reload(struct sync_port *port)
{
	port->host->needs_reload = false;
}

bool sync_port_needs_start(const struct sync_port *port)
{
	return port->host->needs_start;
}

void sync_port_set_needs_start(struct sync_port *port, bool needs_start)
{
	port->host->needs_start = needs_start;
}

/* systemd ---------------------------------------------------------------------------------------------- */

/* At a boot, the service waits for its sync, and perhaps for other units. */
void sync_port_notify_ready(struct sync_port *port)
{
	struct site_host *host = port->host;
	if (host->service.job_runs_ms == UINT64_MAX)
		host->service.job_runs_ms = host->site->now_ms + (host->site->has_faults ? site_random(host->site, BOOT_MS_MAX) : 0);
}

int sync_port_read_unit(struct sync_port *port, const char *name, struct systemd_unit *ret, struct sync_problem *problem)
{
	if (fault(port->host->site, 200))
		return sync_fail(problem, CTL_FAILED, "systemd does not respond");
	if (strcmp(name, SERVICE_NAME) == 0)
		service_show(&port->host->service, ret);
	else
		service_show_dependent(&port->host->service, ret);
	return CTL_OK;
}

static int restart(struct site_host *host, struct sync_problem *problem)
{
	struct simulated_service *service = &host->service;
	const uint64_t end_ms = host->site->now_ms + host->site->settings.command_ms;
	service_enqueue(service, JOB_RESTART, host->site->now_ms);
	while (service->job_result == JOB_PENDING && host->site->now_ms < end_ms)
		site_sleep(host, SITE_STEP_MS);
	return service->job_result == JOB_DONE ? CTL_OK : sync_fail(problem, CTL_FAILED, "the restart has failed");
}

int sync_port_systemctl(struct sync_port *port, const char *verb, const char *name, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	raft_assert(strcmp(name, SERVICE_NAME) == 0);
	if (strcmp(verb, "reset-failed") == 0) {
		service_reset_failed(&host->service);
		hesitate(host);
		return CTL_OK;
	}
	if (strcmp(verb, "reload") == 0)
		return service_reload(&host->service, host->site->now_ms) ? CTL_OK
									  : sync_fail(problem, CTL_FAILED, "the reload has failed");
	if (strcmp(verb, "try-restart") == 0 && service_is_inactive(&host->service))
		return CTL_OK;
	return restart(host, problem);
}

/* The operator's command is `systemctl try-restart`. */
int sync_port_run_command(struct sync_port *port, struct sync_problem *problem)
{
	return service_is_inactive(&port->host->service) ? CTL_OK : restart(port->host, problem);
}
