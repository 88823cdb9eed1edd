/* raft-agent: the options, the sockets and the event loop. docs/raft-agent.md is the manual. */
#include "bridge/agent/address.h"
#include "bridge/agent/agent.h"
#include "bridge/agent/api/host.h"
#include "bridge/agent/api/server.h"
#include "bridge/agent/dns/server.h"
#include "bridge/agent/local/registry.h"
#include "bridge/agent/local/saved_maintenance.h"
#include "bridge/agent/local/units.h"
#include "bridge/agent/monitor.h"
#include "bridge/agent/store/follower.h"
#include "bridge/agent/store/publisher.h"
#include "bridge/agent/store/saved_copy.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/base/unix_socket.h"
#include "common/config/parse.h"
#include "common/service/service.h"

#include <fcntl.h>
#include <getopt.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sysexits.h>
#include <syslog.h>
#include <systemd/sd-daemon.h>

#define TICK_MS 1000u
#define ADDRESS_CHECK_MS 5000u
#define LEAVE_SECONDS 5

struct agent_context agent = {
	.datacenter = "dc1",
	.services_folder = DEFINITION_FOLDER,
	.state_folder = "/var/lib/raft-agent",
	.runtime_folder = "/run/raft-agent",
};

static struct {
	const char *bridge, *config, *dns, *api, *metrics;
	union ip_socket_address dns_address;
	struct config_listen metrics_address;
	char host_name[HOST_NAME_MAX + 1], address[INET6_ADDRSTRLEN];
	char routed_address[INET6_ADDRSTRLEN]; /* what the members with numeric addresses gave at the start */
	bool owns_api_socket;
	int exit_status;
} program = {.bridge = "/run/raft/kv.sock",
	     .config = "/etc/raft/raft.conf",
	     .dns = "127.0.0.1:8600",
	     .api = "/run/raft/agent.sock",
	     .metrics = "off"};

/* Options ---------------------------------------------------------------------------------------------- */

static const char usage[] = "Usage: raft-agent [OPTION...]\n"
			    "Checks and publishes this host's services, and answers DNS queries for those of all hosts.\n\n"
			    "  --node NAME        this host's name in the catalog (default: the host name)\n"
			    "  --address IP       this host's address (default: that of the route to a member)\n"
			    "  --datacenter NAME  the datacenter in DNS names (default dc1)\n"
			    "  --dns IP:PORT      where to serve DNS (default 127.0.0.1:8600)\n"
			    "  --api PATH         the socket for raftctl and raft-http (default /run/raft/agent.sock)\n"
			    "  --metrics ADDRESS  where to serve metrics: tcp://IP:PORT or a path (default off)\n"
			    "  --socket PATH      the socket of raft-bridge (default /run/raft/kv.sock)\n"
			    "  --config FILE      the file that names the members (default /etc/raft/raft.conf)\n"
			    "  --services DIR     the definitions (default " DEFINITION_FOLDER ")\n"
			    "  --state DIR        what survives a reboot (default /var/lib/raft-agent)\n"
			    "  --runtime DIR      what survives only a restart (default /run/raft-agent)\n"
			    "  --help, --version\n\n"
			    "See raft-agent(8).\n";

static bool is_socket_path(const char *path)
{
	return path[0] != '\0' && strlen(path) <= CONFIG_SOCKET_PATH_MAX;
}

static bool is_host_address(const char *text)
{
	static const struct ip_address wildcard;
	return memcmp(ip_address_parse(text).bytes, wildcard.bytes, sizeof wildcard.bytes) != 0;
}

static int check_options(struct error_message *problem)
{
	size_t size = strspn(agent.datacenter, "abcdefghijklmnopqrstuvwxyz0123456789-_");
	if (size == 0 || size > DEFINITION_NAME_SIZE_MAX || agent.datacenter[size] != '\0')
		return error_set(problem, -EINVAL, "--datacenter needs 1 to 63 lowercase letters, digits, '-' or '_'");
	if (!instance_is_node_name(agent.node))
		return error_set(problem, -EINVAL, "--node needs a host name of at most %u bytes, not '%s'", NODE_SIZE_MAX, agent.node);
	if (agent.address != NULL && !is_host_address(agent.address))
		return error_set(problem, -EINVAL, "--address needs the IP address at which others reach this host, not '%s'",
				 agent.address);
	if (evutil_parse_sockaddr_port(program.dns, &program.dns_address.any, &(int){sizeof program.dns_address}) < 0 ||
	    program.dns_address.ipv4.sin_port == 0)
		return error_set(problem, -EINVAL, "--dns needs an address like 127.0.0.1:8600 or [::1]:8600, not '%s'", program.dns);
	if (!is_socket_path(program.bridge) || !is_socket_path(program.api))
		return error_set(problem, -EINVAL, "the paths of --socket and --api must have 1 to %u bytes", CONFIG_SOCKET_PATH_MAX);
	const char *why = config_parse_listen(program.metrics, 0, &program.metrics_address);
	return why != NULL ? error_set(problem, -EINVAL, "--metrics: %s", why) : 0;
}

/* Returns the exit status, or -1 if the program is to run. */
static int parse_options(int argc, char **argv)
{
	static const struct {
		const char *name, **value;
	} texts[] = {{"node", &agent.node},
		     {"address", &agent.address},
		     {"datacenter", &agent.datacenter},
		     {"dns", &program.dns},
		     {"api", &program.api},
		     {"metrics", &program.metrics},
		     {"socket", &program.bridge},
		     {"config", &program.config},
		     {"services", &agent.services_folder},
		     {"state", &agent.state_folder},
		     {"runtime", &agent.runtime_folder}};
	enum { N_TEXTS = sizeof texts / sizeof *texts };
	struct option options[N_TEXTS + 3] = {[N_TEXTS] = {"help", no_argument, NULL, 'h'}, {"version", no_argument, NULL, 'v'}};
	struct error_message problem;
	for (int k = 0; k < N_TEXTS; k++)
		options[k] = (struct option){texts[k].name, required_argument, NULL, k};
	(void)gethostname(program.host_name, sizeof program.host_name);
	agent.node = program.host_name;
	for (int c; (c = getopt_long(argc, argv, "h", options, NULL)) != -1;) {
		if (c >= N_TEXTS) {
			fputs(c == 'v' ? "raft-agent " RAFT_KV_VERSION "\n" : usage, c == '?' ? stderr : stdout);
			return c == '?' ? EX_USAGE : 0;
		}
		*texts[c].value = optarg;
	}
	int r = optind < argc ? error_set(&problem, -EINVAL, "'%s' is not an option; try --help", argv[optind]) : check_options(&problem);
	if (r < 0)
		fprintf(stderr, "raft-agent: %s\n", problem.text);
	return r < 0 ? EX_USAGE : -1;
}

/* Sockets and folders. After a failure the process ends, so nothing is closed. ------------------------- */

static bool cannot(const char *action, const char *object, int error)
{
	service_log(LOG_ERR, "start-failed", "cannot %s %s: %s", action, object, strerror(error));
	return false;
}

static bool open_dns(int type, void (*serve)(int fd))
{
	int fd = socket(program.dns_address.any.sa_family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0 && type == SOCK_STREAM)
		(void)evutil_make_listen_socket_reuseable(fd);
	if (fd < 0 || bind(fd, &program.dns_address.any, sizeof program.dns_address) < 0 ||
	    (type == SOCK_STREAM && listen(fd, SOMAXCONN) < 0))
		return cannot("serve DNS at", program.dns, errno);
	serve(fd);
	return true;
}

/* Returns the socket or a negative errno. Every user may connect, because the API decides by the peer's groups. */
static int open_api(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s", program.api);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int r = fd < 0 ? -errno : unix_socket_bind(fd, &address, 0666);
	if (r < 0)
		return r;
	program.owns_api_socket = true;
	return listen(fd, SOMAXCONN) < 0 ? -errno : fd;
}

/* Serves the sockets that systemd has passed, and opens those that it has not. */
static bool start_listening(void)
{
	int api = -1, end = SD_LISTEN_FDS_START + sd_listen_fds(1);
	bool has_dns = false;
	for (int fd = SD_LISTEN_FDS_START; fd < end; fd++) {
		(void)evutil_make_socket_nonblocking(fd);
		if (api < 0 && sd_is_socket(fd, AF_UNIX, SOCK_STREAM, 1) > 0)
			api = fd;
		else if (sd_is_socket_inet(fd, AF_UNSPEC, SOCK_DGRAM, -1, 0) > 0)
			dns_serve_udp(fd);
		else if (sd_is_socket_inet(fd, AF_UNSPEC, SOCK_STREAM, 1, 0) > 0)
			dns_serve_tcp(fd);
		else
			return cannot("use", "a socket that systemd has passed", ESOCKTNOSUPPORT);
		has_dns |= fd != api;
	}
	if (!has_dns && !(open_dns(SOCK_DGRAM, dns_serve_udp) && open_dns(SOCK_STREAM, dns_serve_tcp)))
		return false;
	if (api < 0)
		api = open_api();
	int r = api < 0 ? api : api_start(api);
	return r >= 0 || cannot("listen at", program.api, -r);
}

static bool create_folder(const char *path)
{
	return mkdir(path, 0700) == 0 || errno == EEXIST || cannot("create", path, errno);
}

/* Two agents with one token would withdraw each other's services. */
static bool lock_runtime_folder(void)
{
	int fd = open(agent.runtime_folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return cannot("open", agent.runtime_folder, errno);
	return flock(fd, LOCK_EX | LOCK_NB) == 0 || cannot("run a second agent in", agent.runtime_folder, EBUSY);
}

/* The event loop --------------------------------------------------------------------------------------- */

static void on_reload(EVENT_ARGUMENTS)
{
	service_notify_reloading();
	(void)host_reread_folder(&(struct error_message){0});
	service_notify_ready();
}

static void on_stop(EVENT_ARGUMENTS)
{
	static bool is_leaving;
	if (is_leaving)
		return;
	is_leaving = fd == SIGUSR1 || units_host_is_stopping();
	service_log(LOG_NOTICE, "stopping", "stopping on signal %d; this host's services %s", (int)fd,
		    is_leaving ? "are withdrawn" : "stay published until their lease expires");
	service_notify_stopping();
	if (is_leaving)
		publisher_leave();
	event_base_loopexit(agent.base, &(struct timeval){.tv_sec = is_leaving ? LEAVE_SECONDS : 0});
}

static void on_tick(EVENT_ARGUMENTS)
{
	service_watchdog_ping();
	registry_remove_abandoned();
	saved_maintenance_tick();
	saved_copy_tick();
	agent_monitor_tick();
}

/* The address is part of every record and check, so a restart is the simplest way to change it. */
static void check_address(EVENT_ARGUMENTS)
{
	char address[INET6_ADDRSTRLEN];
	struct error_message problem;
	if (address_detect(program.config, false, address, &problem) < 0 || strcmp(address, program.routed_address) == 0)
		return;
	service_log(LOG_NOTICE, "stopping", "this host's address is now %s; exiting in order to be restarted", address);
	program.exit_status = EX_TEMPFAIL;
	event_base_loopbreak(agent.base);
}

static bool detect_address(void)
{
	struct error_message problem;
	(void)address_detect(program.config, false, program.routed_address, &problem); /* It fails if all members have names. */
	if (address_detect(program.config, true, program.address, &problem) < 0) {
		service_log(LOG_ERR, "start-failed", "%s", problem.text);
		return false;
	}
	agent.address = program.address;
	agent_set_timer(event_new(agent.base, -1, EV_PERSIST, check_address, NULL), ADDRESS_CHECK_MS);
	return true;
}

static void start_loop(void)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
		(void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max});
	srandom((unsigned)clock_us(CLOCK_REALTIME));
	agent.base = must_have(event_base_new());
	signal(SIGPIPE, SIG_IGN);
	evsignal_add(evsignal_new(agent.base, SIGHUP, on_reload, NULL), NULL);
	evsignal_add(evsignal_new(agent.base, SIGTERM, on_stop, NULL), NULL);
	evsignal_add(evsignal_new(agent.base, SIGINT, on_stop, NULL), NULL);
	evsignal_add(evsignal_new(agent.base, SIGUSR1, on_stop, NULL), NULL);
	uint64_t watchdog_ms = service_watchdog_interval_us() / 1000;
	agent_set_timer(event_new(agent.base, -1, EV_PERSIST, on_tick, NULL), watchdog_ms > 0 ? min_u64(watchdog_ms, TICK_MS) : TICK_MS);
}

static bool start(void)
{
	start_loop();
	if (agent.address == NULL && !detect_address())
		return false;
	bridge_address_init(&agent.bridge, agent.base, program.bridge);
	agent.copy = copy_new(agent.node, agent.address);
	if (!create_folder(agent.state_folder) || !create_folder(agent.runtime_folder) || !lock_runtime_folder())
		return false;
	int r = publisher_start();
	if (r < 0)
		return cannot("write to", agent.runtime_folder, -r);
	saved_copy_load();
	registry_start();
	(void)host_reread_folder(&(struct error_message){0});
	follower_start();
	return agent_monitor_start(&program.metrics_address) == 0 && start_listening();
}

static int run(void)
{
	service_log(LOG_NOTICE, "started", "raft-agent is ready as %s at %s; it uses the bridge at %s", agent.node, agent.address,
		    program.bridge);
	service_notify_ready();
	int r = event_base_dispatch(agent.base);
	if (r < 0)
		service_log(LOG_ERR, "loop-failed", "the event loop failed: %s", strerror(errno));
	saved_maintenance_flush();
	saved_copy_flush();
	return r < 0 ? EX_IOERR : program.exit_status;
}

int main(int argc, char **argv)
{
	int status = parse_options(argc, argv);
	if (status >= 0)
		return status;
	service_init("raft-agent", 0, LOG_INFO);
	status = start() ? run() : EX_IOERR;
	agent_monitor_stop();
	if (program.owns_api_socket)
		(void)unlink(program.api);
	return status;
}
