/* raft-agent: creates its parts, connects them, and runs the event loop. No other file knows all parts. */
#include "bridge/agent/checks/runners.h"
#include "bridge/agent/local/saved_registry.h"
#include "bridge/agent/own_address.h"
#include "bridge/agent/sockets.h"
#include "bridge/agent/stop.h"
#include "bridge/agent/store/saved_copy.h"
#include "bridge/agent/store/token.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <syslog.h>

#define TICK_MS 1000u

struct agent {
	struct agent_options options;
	struct agent_host host;
	struct own_address address;
	struct host_token token;

	struct event_base *base;
	struct bridge_address bridge;
	struct catalog_copy *copy;
	struct saved_copy saved_copy;
	struct publisher_link publisher;
	struct catalog_watch *watch;
	struct check_environment checks;
	struct drains *drains;
	struct registry *registry;
	struct link_queue app_list_link;
	struct app_list *app_list;
	struct service_files files;
	struct agent_monitor monitor;
	struct agent_sockets sockets;
	struct agent_stop stop;

	bool is_started; /* Until then, the event loop runs only for DNS and signals, and the other parts do not exist. */
};

/* Signals and timers ----------------------------------------------------------------------------------- */

static void reload(struct agent *agent, uint64_t now_ms)
{
	struct error_message problem;
	/* The reload fails only if it cannot save the removal of a service. It logs that, and the service stays registered. */
	(void)service_files_reload(&agent->files, now_ms, &problem);
}

static void on_reload(EVENT_ARGUMENTS)
{
	struct agent *agent = arg;
	if (!agent->is_started) /* The start will read the files. */
		return;
	service_notify_reloading();
	reload(agent, clock_ms(CLOCK_MONOTONIC));
	service_notify_ready();
}

static void on_stop(EVENT_ARGUMENTS)
{
	struct agent *agent = arg;
	if (agent->is_started) {
		agent_stop_begin(&agent->stop, fd, clock_ms(CLOCK_MONOTONIC));
		return;
	}
	service_log(LOG_NOTICE, "stopping", "stopping on signal %d, before this host's address was found", fd);
	event_base_loopbreak(agent->base);
}

static void on_tick(EVENT_ARGUMENTS)
{
	struct agent *agent = arg;
	const struct agent_time now = agent_time_now();
	service_watchdog_ping();
	registry_tick(agent->registry, now.monotonic_ms);
	app_list_tick(agent->app_list, now.monotonic_ms);
	state_file_tick(drains_file(agent->drains));
	saved_copy_tick(&agent->saved_copy, now.monotonic_ms);
	agent_monitor_tick(&agent->monitor, now);
}

/* Starting --------------------------------------------------------------------------------------------- */

static void create_loop(struct agent *agent)
{
	struct rlimit limit;
	/* Each running check and each client needs a descriptor. */
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
		(void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max});
	agent->base = must_have(event_base_new());
	signal(SIGPIPE, SIG_IGN);
	evsignal_add(evsignal_new(agent->base, SIGHUP, on_reload, agent), NULL);
	evsignal_add(evsignal_new(agent->base, SIGTERM, on_stop, agent), NULL);
	evsignal_add(evsignal_new(agent->base, SIGINT, on_stop, agent), NULL);
	evsignal_add(evsignal_new(agent->base, SIGUSR1, on_stop, agent), NULL);
}

static void start_ticks(struct agent *agent)
{
	uint64_t watchdog_ms = service_watchdog_interval_us() / 1000;
	struct event *tick = must_have(event_new(agent->base, -1, EV_PERSIST, on_tick, agent));
	timer_set(tick, watchdog_ms > 0 ? min_u64(watchdog_ms, TICK_MS) : TICK_MS);
}

static int open_folders(struct agent *agent, struct error_message *problem)
{
	const char *state = agent->options.state_folder, *runtime = agent->options.runtime_folder;
	const char *folders[] = {state, runtime};
	for (size_t k = 0; k < sizeof folders / sizeof *folders; k++)
		if (mkdir(folders[k], 0700) < 0 && errno != EEXIST)
			return error_set(problem, -errno, "cannot create %s: %s", folders[k], strerror(errno));
	/* Two agents with one token would withdraw each other's services. The descriptor holds the lock until the exit. */
	int fd = open(runtime, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return error_set(problem, -errno, "cannot open %s: %s", runtime, strerror(errno));
	if (flock(fd, LOCK_EX | LOCK_NB) < 0)
		return error_set(problem, -EBUSY, "cannot run a second agent in %s: %s", runtime, strerror(EBUSY));
	return 0;
}

static int open_dns(struct agent *agent, struct error_message *problem)
{
	const struct dns_zone zone = {.datacenter = agent->options.host.datacenter, .seed = (unsigned)clock_us(CLOCK_REALTIME)};
	agent->sockets = (struct agent_sockets){.options = &agent->options, .dns = dns_server_new(agent->base, zone)};
	return agent_sockets_open_dns(&agent->sockets, problem);
}

static int identify_host(struct agent *agent, struct error_message *problem)
{
	const char *runtime = agent->options.runtime_folder;
	agent->host = agent->options.host;
	if (agent->host.address == NULL) {
		agent->address = (struct own_address){.base = agent->base, .options = &agent->options, .token = &agent->token};
		int r = own_address_find(&agent->address, problem);
		if (r < 0)
			return r;
		agent->host.address = agent->address.text;
		own_address_follow(&agent->address);
	}
	int r = token_load(agent->options.state_folder, runtime, agent->host.address, &agent->token);
	return r < 0 ? error_set(problem, r, "cannot write to %s: %s", runtime, strerror(-r)) : 0;
}

static void create_catalog(struct agent *agent, struct agent_time now)
{
	bridge_address_init(&agent->bridge, agent->base, agent->options.bridge);
	agent->copy = copy_new(agent->host.node, agent->host.address);
	saved_copy_load(&agent->saved_copy, agent->options.state_folder, agent->copy);
	if (agent->token.is_first_start)
		copy_mark_booted(agent->copy);
	publisher_link_init(&agent->publisher, &agent->bridge, &agent->host, agent->token.text);
	agent->stop = (struct agent_stop){.base = agent->base, .publisher = agent->publisher.publisher};
	agent->watch = catalog_watch_new(&agent->bridge, &agent->host, agent->copy, agent->publisher.publisher, now);
}

static void create_registry(struct agent *agent, uint64_t now_ms)
{
	agent->checks = (struct check_environment){
		.runners = check_runners,
		.host = &agent->host,
		.base = agent->base,
		.units = unit_watcher_new(agent->base),
	};
	agent->drains = drains_load(agent->options.state_folder);
	const struct registry_parts parts = {
		.checks = &agent->checks,
		.drains = agent->drains,
		.copy = agent->copy,
		.publisher = agent->publisher.publisher,
		.runtime_folder = agent->options.runtime_folder,
		.state_folder = agent->options.state_folder,
	};
	agent->registry = registry_new(parts, now_ms);
	link_queue_init(&agent->app_list_link, &agent->bridge);
	agent->app_list = app_list_new(agent->registry, (struct app_list_port){link_queue_request, &agent->app_list_link});
	agent->files = (struct service_files){.folder = agent->options.services_folder, .registry = agent->registry};
	reload(agent, now_ms);
}

static void create_monitor(struct agent *agent, struct agent_time now)
{
	agent->monitor = (struct agent_monitor){
		.base = agent->base,
		.listen = &agent->options.metrics_address,
		.host = &agent->host,
		.copy = agent->copy,
		.watch = agent->watch,
		.publisher = &agent->publisher,
		.units = agent->checks.units,
		.files = &agent->files,
		.drains = agent->drains,
		.dns = agent->sockets.dns,
	};
	agent_monitor_start(&agent->monitor, now);
}

static int open_api(struct agent *agent, struct error_message *problem)
{
	const struct api_parts parts = {
		.base = agent->base,
		.host = &agent->host,
		.copy = agent->copy,
		.watch = agent->watch,
		.registry = agent->registry,
		.drains = agent->drains,
		.app_list = agent->app_list,
		.files = &agent->files,
		.monitor = &agent->monitor,
	};
	return agent_sockets_open_api(&agent->sockets, api_server_new(parts), problem);
}

static int start(struct agent *agent, struct error_message *problem)
{
	create_loop(agent);
	int r = open_folders(agent, problem);
	if (r == 0)
		r = open_dns(agent, problem);
	if (r == 0)
		r = identify_host(agent, problem);
	if (r < 0)
		return r;
	create_catalog(agent, agent_time_now());
	/* The clock is read again, because a TTL must not lose the time that a slow disk has taken to read the saved copy. */
	const struct agent_time now = agent_time_now();
	create_registry(agent, now.monotonic_ms);
	create_monitor(agent, now);
	dns_server_set_copy(agent->sockets.dns, agent->copy);
	start_ticks(agent);
	agent->is_started = true;
	return open_api(agent, problem);
}

/* A soft reboot of systemd keeps /run, but ends all services like any other reboot, so no check may keep its status. */
static void clear_runtime_folder(const struct agent *agent)
{
	struct error_message problem;
	const char *folder = agent->options.runtime_folder;
	for (const struct local_service *service = registry_first(agent->registry); service != NULL; service = TAILQ_NEXT(service, entry))
		(void)saved_service_delete(folder, service, &problem); /* The function logs a failure itself. */
	token_end_boot(folder);
}

static int run(struct agent *agent)
{
	service_log(LOG_NOTICE, "started", "raft-agent is ready as %s at %s; it uses the bridge at %s", agent->host.node,
		    agent->host.address, agent->options.bridge);
	service_notify_ready();
	int r = event_base_dispatch(agent->base);
	if (r < 0)
		service_log(LOG_ERR, "loop-failed", "the event loop failed: %s", strerror(errno));
	if (agent->stop.is_shutdown)
		clear_runtime_folder(agent);
	drains_free(agent->drains);
	state_file_flush(registry_file(agent->registry));
	saved_copy_flush(&agent->saved_copy);
	if (r < 0)
		return EX_IOERR;
	return agent->address.has_changed ? EX_TEMPFAIL : EX_OK;
}

int main(int argc, char **argv)
{
	struct agent agent = {0};
	struct error_message problem;
	int status = agent_options_parse(argc, argv, &agent.options);
	if (status >= 0)
		return status;
	service_init("raft-agent", 0, LOG_INFO);
	int r = start(&agent, &problem);
	if (r == 0) {
		status = run(&agent);
	} else if (r == -ECANCELED) {
		status = EX_OK;
	} else {
		service_log(LOG_ERR, "start-failed", "%s", problem.text);
		status = EX_IOERR;
	}
	agent_monitor_stop(&agent.monitor);
	agent_sockets_remove_file(&agent.sockets);
	/* The parts are not freed. Unlike a return, exit() keeps `agent` alive, so that a leak checker still finds them. */
	exit(status);
}
