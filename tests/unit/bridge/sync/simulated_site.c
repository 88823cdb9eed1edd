/* Runs the loops of the simulated hosts as coroutines, and checks sync's guarantees. */
#include "tests/unit/bridge/sync/simulated_site.h"

#include "bridge/sync/service/loop.h"
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <inttypes.h>
#include <stdlib.h>
#include <syslog.h>

#define STACK_SIZE (512U << 10)
#define SYNC_RESTART_MS 1000U
#define NOTICE_MS 16000U /* Sync looks at a unit every five seconds, and a request to the store can take longer. */
#define PROMPT_MS 4000U
#define CRASH_ECHO_MS 8000U

static struct site_host *resumed_host; /* makecontext cannot pass a pointer. */

unsigned site_random(struct site *site, unsigned n)
{
	raft_assert(n > 0);
	return (unsigned)nrand48(site->random) % n;
}

/* The checks ------------------------------------------------------------------------------------------- */

void site_violate(const struct site_host *host, const char *text)
{
	struct site *site = host->site;
	if (site->violation[0] == '\0')
		(void)snprintf(site->violation, sizeof site->violation, "host %td at %" PRIu64 " ms: %s", host - site->hosts, site->now_ms,
			       text);
}

static bool is_idle(const struct simulated_service *service)
{
	const bool awaits_start = (service->phase == PHASE_DEAD && service->kind->has_trigger) || service->phase == PHASE_AUTO_RESTART;
	return awaits_start && service->kind->life_ms != 0 && service->exit_status == 0;
}

/* A service that has crashed a moment ago is not healthy, even if it has been restarted. */
static bool is_healthy(const struct site_host *host)
{
	const struct simulated_service *service = &host->service;
	const bool has_crashed = service->crashed_ms != 0 && host->site->now_ms < service->crashed_ms + CRASH_ECHO_MS;
	const bool works = (service->phase == PHASE_RUNNING && service->fails_ms == 0) || is_idle(service);
	return works && !has_crashed && !host->files.is_wrong;
}

static bool has_ended_well(const struct simulated_service *service)
{
	const bool is_success = strcmp(service->result, "success") == 0 || strcmp(service->result, "exec-condition") == 0;
	return is_success && ((service->phase == PHASE_DEAD && service->job == JOB_NONE) || service->phase == PHASE_AUTO_RESTART);
}

static void check_list(struct site_host *host)
{
	const struct simulated_service *service = &host->service;
	const bool awaits_trigger = service->kind->has_trigger && service->phase == PHASE_DEAD;
	const bool lacks_dependent = service->kind->has_dependent && !service->dependent_runs && !service->dependent_has_job;
	const bool is_dead = (service->phase != PHASE_RUNNING && !awaits_trigger) || (lacks_dependent && !host->is_excused);
	const bool may_be_down = host->is_stopped || (has_ended_well(service) && !host->is_on_trial);
	const bool is_hidden = is_dead && !may_be_down && site_lists_up_to_date(host);
	const bool can_report = !host->is_cut_off;
	if (!is_hidden || !can_report)
		host->misled_since_ms = host->site->now_ms;
	if (host->site->now_ms > host->misled_since_ms + NOTICE_MS)
		site_violate(host, "the list is up to date beside a dead service");
}

static void check_service(struct site_host *host)
{
	const struct simulated_service *service = &host->service;
	const bool stays_down = service->job == JOB_STOP || (service->job == JOB_NONE && service_is_inactive(service));
	if (host->is_stopped && !stays_down)
		site_violate(host, "a stop has not held");
	if (service->rival_runs && service->phase == PHASE_RUNNING)
		site_violate(host, "the service runs beside the unit that conflicts with it");
	if (!has_ended_well(service) || !site_lists_up_to_date(host) || host->is_cut_off)
		host->resting_since_ms = host->site->now_ms;
	host->is_at_rest = has_ended_well(service) && (host->is_at_rest || host->site->now_ms > host->resting_since_ms + NOTICE_MS);
}

/* Checks that the host with the turn applies a change within PROMPT_MS, if it took the turn less than one trial ago, or its service is
 * down. */
static void check_holder(struct site_host *host)
{
	struct site *site = host->site;
	if (site_holder(site) != host)
		host->open_until_ms = site->now_ms + site->settings.trial_ms;
	const bool is_open = site->now_ms < host->open_until_ms || host->service.phase != PHASE_RUNNING;
	const bool is_blocked = host->port.awaits_job || host->port.is_held || !host->port.has_state;
	const bool may_be_slow = site->has_faults || host->rejects_queries || site->now_ms < host->lags_until_ms;
	if (site_holder(site) != host || host->files.value == site->state.value || !is_open || is_blocked)
		host->owes_switch_since_ms = max_u64(host->owes_switch_since_ms, site->now_ms);
	if (may_be_slow)
		host->owes_switch_since_ms = site->now_ms + NOTICE_MS;
	if (site->now_ms > host->owes_switch_since_ms + PROMPT_MS)
		site_violate(host, "the holder has not taken the new state at once");
}

void site_check_start(struct site_host *host)
{
	if (host->is_stopped && host->has_shown_stop)
		site_violate(host, "sync has started a service that was stopped");
	if (host->is_at_rest)
		site_violate(host, "sync has started a service that had ended well");
}

void site_check_switch(struct site_host *host, struct site_state state)
{
	struct site *site = host->site;
	host->is_hurt &= state.is_wrong;
	host->switched_ms = site->now_ms;
	host->owes_switch_since_ms = max_u64(host->owes_switch_since_ms, site->now_ms);
	host->longest_run_ms = 0;
	host->is_on_trial |= !host->is_stopped && !has_ended_well(&host->service);
	if (!state.is_wrong || !is_healthy(host) || !site->settings.is_rolling)
		return;
	for (unsigned k = 0; k < site->n_hosts; k++)
		if (site->hosts[k].is_hurt)
			site_violate(host, "two healthy hosts have got wrong files");
	if (state.put_revision <= site->hurting_revision)
		site_violate(host, "a wrong value has reached a second healthy host");
	host->is_hurt = true;
	site->hurting_revision = state.put_revision;
	site->n_hurt++;
}

struct site_host *site_holder(struct site *site)
{
	return site->turn.revision != 0 ? &site->hosts[site->turn.value] : NULL;
}

bool site_lists_up_to_date(const struct site_host *host)
{
	return host->reported_up_to_date && host->reported_hash == host->site->state.value;
}

/* The processes of sync -------------------------------------------------------------------------------- */

static void run_sync(void)
{
	sync_loop(&resumed_host->port, &resumed_host->site->settings);
}

void site_kill_sync(struct site_host *host)
{
	host->n_syncs++;
	host->port = (struct sync_port){.host = host};
	host->wakes_ms = host->site->now_ms + SYNC_RESTART_MS;
	raft_assert(getcontext(&host->context) == 0);
	host->context.uc_stack = (stack_t){.ss_sp = host->stack, .ss_size = STACK_SIZE};
	makecontext(&host->context, run_sync, 0);
}

void site_sleep(struct site_host *host, uint64_t ms)
{
	host->wakes_ms = host->site->now_ms + ms;
	raft_assert(swapcontext(&host->context, &host->site->context) == 0);
}

void site_give_back(struct site *site, uint64_t passed_value)
{
	site->revision++;
	site->turn = (struct site_key){0};
	if (passed_value != 0)
		site->pass = (struct site_key){.value = passed_value, .revision = site->revision};
}

static void trace(struct site_host *host)
{
	const struct simulated_service *service = &host->service;
	struct sync_problem line;
	(void)sync_fail(&line, CTL_OK,
			"value %d, files %d, phase %d, job %d, invocation %u, dependent %d, stopped %d, sick %d, sync %u: %.200s",
			(int)host->site->state.value, (int)host->files.value, service->phase, service->job, service->invocation,
			service->dependent_runs, host->is_stopped, service->is_sick, host->n_syncs, host->status.text);
	if (strcmp(line.text, host->traced.text) != 0)
		(void)fprintf(stderr, "host %td at %" PRIu64 " ms: %s\n", host - host->site->hosts, host->site->now_ms, line.text);
	host->traced = line;
}

static void step_host(struct site_host *host)
{
	struct site *site = host->site;
	service_advance(&host->service, site->now_ms);
	if (host->service.phase == PHASE_RUNNING) {
		const uint64_t since_ms = max_u64(host->service.active_enter_us / 1000U, host->switched_ms);
		host->longest_run_ms = max_u64(host->longest_run_ms, site->now_ms - since_ms);
		host->is_on_trial &= host->longest_run_ms < SITE_SHORT_TRIAL_MS;
	}
	if (host->late_give_back != 0 && host->late_give_back == site->turn.revision && site_random(site, 40) == 0)
		site_give_back(site, host->late_pass);
	check_list(host);
	check_service(host);
	check_holder(host);
	if (site->traces && site->violation[0] == '\0')
		trace(host);
	if (site->now_ms < host->wakes_ms)
		return;
	resumed_host = host;
	raft_assert(swapcontext(&site->context, &host->context) == 0);
}

void site_run(struct site *site, uint64_t ms)
{
	for (const uint64_t end_ms = site->now_ms + ms; site->now_ms < end_ms;) {
		site->now_ms += SITE_STEP_MS;
		const unsigned first = site_random(site, site->n_hosts);
		for (unsigned k = 0; k < site->n_hosts; k++)
			step_host(&site->hosts[(first + k) % site->n_hosts]);
	}
}

/* What operators do ------------------------------------------------------------------------------------ */

void site_put(struct site *site, uint64_t value, bool is_wrong)
{
	site->state = (struct site_state){.value = value, .put_revision = ++site->revision, .is_wrong = is_wrong};
}

void site_reboot(struct site_host *host)
{
	site_kill_sync(host);
	service_boot(&host->service, UINT64_MAX);
	host->is_stopped = false;
	host->is_excused = true;
}

void site_stop_service(struct site_host *host)
{
	service_enqueue(&host->service, JOB_STOP, host->site->now_ms);
	host->is_stopped = true;
	host->has_shown_stop = host->is_on_trial = false;
}

void site_start_service(struct site_host *host)
{
	host->is_excused |= host->is_stopped;
	host->is_stopped = host->service.rival_runs = false;
	service_enqueue(&host->service, host->service.phase == PHASE_EXITED ? JOB_RESTART : JOB_START, host->site->now_ms);
	if (host->service.kind->has_dependent)
		service_start_dependent(&host->service, host->site->now_ms);
}

void site_reset_failed(struct site_host *host)
{
	service_reset_failed(&host->service);
}

void site_trigger(struct site_host *host)
{
	if (host->service.kind->has_trigger && host->service.job == JOB_NONE)
		site_start_service(host);
}

struct site *site_create(const struct service_kind *kind, unsigned n_hosts, unsigned seed)
{
	struct site *site = calloc(1, sizeof *site);
	raft_assert(site != NULL && n_hosts > 0 && n_hosts <= SITE_HOSTS_MAX);
	service_set_level(LOG_ERR);
	memcpy(site->random, (unsigned short[]){(unsigned short)(seed >> 16), (unsigned short)seed, 2}, sizeof site->random);
	site->settings = (struct sync_settings){.bridge.timeout_ms = 5000,
						.unit = SERVICE_NAME,
						.is_connected = true,
						.is_rolling = true,
						.command_ms = 120000,
						.trial_ms = kind->trial_ms != 0 ? kind->trial_ms : 30000};
	site->n_hosts = n_hosts;
	site_put(site, 1, false);
	for (struct site_host *host = site->hosts; host < site->hosts + n_hosts; host++) {
		*host = (struct site_host){.site = site, .service.kind = kind, .files = site->state, .stack = malloc(STACK_SIZE)};
		raft_assert(host->stack != NULL);
		site_reboot(host);
	}
	site_run(site, 40000);
	return site;
}

void site_destroy(struct site *site)
{
	for (unsigned k = 0; k < site->n_hosts; k++)
		free(site->hosts[k].stack);
	free(site);
}
