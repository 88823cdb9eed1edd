/* The port of a simulated host. See simulated_site.h, and bridge/sync/service/port.h. */
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "tests/unit/bridge/sync/simulated_site.h"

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

static void hold(struct sync_port *port, enum site_call call)
{
	while ((port->is_held = port->host->held_call == call))
		site_sleep(port->host, SITE_STEP_MS);
}

static void end_call(struct sync_port *port, enum site_call call)
{
	hold(port, call);
	hesitate(port->host);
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

static int time_out(struct site_host *host, struct sync_problem *problem)
{
	site_sleep(host, host->is_cut_off ? REPLY_MS : SITE_STEP_MS);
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
	ret->holder = SYNC_HOLDER_UNKNOWN;
	if (host->is_cut_off || fault(host->site, 40))
		return time_out(host, problem);
	*ret = view_turn(host);
	hesitate(host);
	return CTL_OK;
}

/* Returns true if the write takes effect now. The holder is unknown unless the caller finds it out. */
static bool begin_write(struct site_host *host, struct sync_turn_view *turn)
{
	host->site->n_writes++;
	turn->holder = SYNC_HOLDER_UNKNOWN;
	return !host->is_cut_off && turn->revision == host->site->turn.revision;
}

int sync_port_claim_turn(struct sync_port *port, struct sync_turn_view *turn, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	struct site *site = host->site;
	raft_assert(turn->holder == SYNC_HOLDER_NONE || turn->holder == SYNC_HOLDER_SELF);
	const bool wins = begin_write(host, turn);
	if (wins) {
		site->turn = (struct site_key){.value = (uint64_t)(host - site->hosts), .revision = ++site->revision};
		host->n_turns++;
	}
	if (host->is_cut_off || fault(site, 5))
		return time_out(host, problem);
	if (wins)
		*turn = view_turn(host);
	hesitate(host);
	return CTL_OK;
}

int sync_port_give_back_turn(struct sync_port *port, struct sync_turn_view *turn, const struct sync_state *passed,
			     struct sync_problem *problem)
{
	struct site_host *host = port->host;
	raft_assert(turn->holder == SYNC_HOLDER_SELF);
	if (host->longest_run_ms + SITE_STEP_MS < min_u64(host->site->settings.trial_ms, passed != NULL ? UINT64_MAX : SITE_SHORT_TRIAL_MS))
		site_violate(host, "no invocation has lasted the trial");
	const bool wins = begin_write(host, turn);
	if (host->is_cut_off || fault(host->site, 5)) {
		host->late_give_back = turn->revision;
		host->late_pass = passed != NULL ? passed->hash : 0;
		return time_out(host, problem);
	}
	if (wins) {
		site_give_back(host->site, passed != NULL ? passed->hash : 0);
		*turn = view_turn(host);
	}
	return CTL_OK;
}

int sync_port_read_pass(struct sync_port *port, struct sync_pass *ret, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	*ret = (struct sync_pass){0};
	if (host->is_cut_off || fault(host->site, 40))
		return time_out(host, problem);
	*ret = (struct sync_pass){.hash = host->site->pass.value, .revision = host->site->pass.revision};
	return CTL_OK;
}

int sync_port_delete_pass(struct sync_port *port, const struct sync_pass *pass, struct sync_problem *problem)
{
	struct site *site = port->host->site;
	site->n_writes++;
	if (port->host->is_cut_off || fault(site, 5))
		return time_out(port->host, problem);
	if (pass->revision == site->pass.revision)
		site->pass = (struct site_key){0};
	return CTL_OK;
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

bool sync_port_has_edited_files(struct sync_port *port)
{
	return port->state.value != port->host->files.value;
}

int sync_port_stage(struct sync_port *port, bool will_switch, struct sync_stage *ret, struct sync_problem *problem)
{
	(void)problem;
	*ret = (struct sync_stage){.has_change = port->state.value != port->host->files.value};
	port->has_changed = false;
	port->has_candidate = ret->has_change && will_switch;
	if (port->has_candidate)
		end_call(port, CALL_STAGE);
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
	end_call(port, CALL_SWITCH);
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
	if (replaced[0] == '\0' || !port->host->needs_reload)
		(void)snprintf(replaced, SYSTEMD_INVOCATION_SIZE, "%s", invocation);
	port->host->needs_reload = true;
	return strcmp(replaced, invocation) != 0;
}

void sync_port_record_reload(struct sync_port *port)
{
	port->host->needs_reload = false;
}

bool sync_port_read_marker(const struct sync_port *port, struct fixed_string *ret)
{
	*ret = port->host->marker;
	return ret->text[0] != '\0';
}

void sync_port_write_marker(struct sync_port *port, const char *text)
{
	port->host->marker = string_format("%s", text);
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
	struct site_host *host = port->host;
	if (host->rejects_queries || fault(host->site, 200))
		return sync_fail(problem, CTL_FAILED, "systemd does not respond");
	if (strcmp(name, SERVICE_NAME) == 0)
		service_show(&host->service, ret);
	else
		service_show_other(&host->service, name, ret);
	if (strcmp(name, TARGET_NAME) == 0) {
		host->has_shown_stop = true;
		hold(port, CALL_READ_TARGET);
	}
	return CTL_OK;
}

/* Returns false if sync ends systemctl. */
static bool print(const struct sync_request *request, const char *line)
{
	return request->follow == NULL || request->follow(request->arg, line);
}

static int await_job(struct sync_port *port, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	const uint64_t end_ms = host->site->now_ms + host->site->settings.command_ms;
	port->awaits_job = true;
	while (host->service.job_outcome == JOB_PENDING && host->site->now_ms < end_ms)
		site_sleep(host, SITE_STEP_MS);
	port->awaits_job = false;
	return host->service.job_outcome == JOB_DONE ? CTL_OK : sync_fail(problem, CTL_FAILED, "the restart has failed");
}

static int restart(struct sync_port *port, const struct sync_request *request, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	struct simulated_service *service = &host->service;
	bool waits = true;
	end_call(port, CALL_START);
	if (host->rejects_restarts)
		return sync_fail(problem, CTL_FAILED, "systemctl cannot reach systemd");
	if (strcmp(request->verb, "try-restart") == 0 && service_is_inactive(service)) {
		print(request, "Enqueued anchor job 1 " SERVICE_NAME "/nop.");
		return CTL_OK;
	}
	if (service->job == JOB_STOP && !request->replaces_jobs)
		return sync_fail(problem, CTL_FAILED, "a stop is pending");
	site_check_start(host);
	host->is_excused &= service->kind->has_dependent && !service->dependent_runs;
	print(request, "Enqueued anchor job 1 " SERVICE_NAME "/restart.");
	print(request, "Enqueued auxiliary job 2 network.target/start.");
	if (service->dependent_runs)
		print(request, "Enqueued auxiliary job 3 " DEPENDENT_NAME "/restart.");
	if (service->is_wanted)
		print(request, "Enqueued auxiliary job 4 " TARGET_NAME "/restart.");
	else if (service_has_target(service))
		waits = print(request, "Enqueued auxiliary job 4 " TARGET_NAME "/start.");
	service->rival_runs &= !request->replaces_jobs;
	service_enqueue(service, JOB_RESTART, host->site->now_ms);
	return waits ? await_job(port, problem) : sync_fail(problem, CTL_FAILED, "systemctl was ended");
}

static int start_dependent(struct sync_port *port, const struct sync_request *request, struct sync_problem *problem)
{
	struct simulated_service *service = &port->host->service;
	raft_assert(strcmp(request->unit, DEPENDENT_NAME) == 0 && strcmp(request->verb, "start") == 0);
	end_call(port, CALL_START);
	if (service->job == JOB_STOP)
		return sync_fail(problem, CTL_FAILED, "a stop is pending");
	site_check_start(port->host);
	print(request, "Enqueued anchor job 1 " DEPENDENT_NAME "/start.");
	if (!service->is_wanted && service_has_target(service))
		print(request, "Enqueued auxiliary job 2 " TARGET_NAME "/start.");
	service_start_dependent(service, port->host->site->now_ms);
	return CTL_OK;
}

int sync_port_systemctl(struct sync_port *port, const struct sync_request *request, struct sync_problem *problem)
{
	struct site_host *host = port->host;
	if (strcmp(request->unit, SERVICE_NAME) != 0)
		return start_dependent(port, request, problem);
	if (strcmp(request->verb, "stop") == 0) {
		if (!host->is_stopped || !request->replaces_jobs)
			site_violate(host, "sync's stop does not repeat that of the operator");
		service_enqueue(&host->service, JOB_STOP, host->site->now_ms);
		return CTL_OK;
	}
	if (strcmp(request->verb, "reset-failed") == 0) {
		service_reset_failed(&host->service);
		end_call(port, CALL_RESET);
		return CTL_OK;
	}
	if (strcmp(request->verb, "reload") == 0)
		return service_reload(&host->service, host->site->now_ms) ? CTL_OK
									  : sync_fail(problem, CTL_FAILED, "the reload has failed");
	return restart(port, request, problem);
}

/* The operator's command is `systemctl try-restart`. */
int sync_port_run_command(struct sync_port *port, struct sync_problem *problem)
{
	return restart(port, &(struct sync_request){.verb = "try-restart"}, problem);
}
