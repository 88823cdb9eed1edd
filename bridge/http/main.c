/* raft-http: the options, the listening sockets and the event loop. docs/reference/raft-http.md is the manual. */
#include "bridge/http/discovery/api.h"
#include "bridge/http/kv/api.h"
#include "bridge/http/server/identity.h"
#include "bridge/http/server/server.h"
#include "bridge/http/server/tokens.h"
#include "bridge/http/session/api.h"
#include "bridge/http/status/api.h"
#include "bridge/http/status/metrics.h"
#include "bridge/http/store/blocking.h"
#include "bridge/http/store/generation.h"
#include "bridge/http/store/start.h"
#include "bridge/http/ui/api.h"
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/base/unix_socket.h"
#include "common/service/service.h"
#include "common/base/allocator.h"

#include <arpa/inet.h>
#include <getopt.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sysexits.h>
#include <syslog.h>

#define CONNECTIONS_MAX 16384u
#define WATCHES_MAX 12000u /* Each watch is one of the bridge's connections, of which it has 16,384 by default. */
#define SPARE_DESCRIPTORS 32u
#define DESCRIPTOR_MEMORY (16u * 1024u) /* With this much for each, idle connections and watches leave most memory to requests. */
#define STOP_TICK_MS 50
#define STOP_TICKS_MAX 200u

static const struct http_api *const apis[] = {&key_value_api, &session_api, &ui_api, &generation_api, &status_api, &discovery_api, NULL};

union socket_address {
	struct sockaddr any;
	struct sockaddr_in ipv4;
	struct sockaddr_in6 ipv6;
	struct sockaddr_un local;
};

static struct {
	const char *bridge_path, *agent_path, *listen, *token_path;
	union socket_address address;
	int address_size;
	struct event_base *base;
	struct event *terminate, *interrupt, *stop_tick, *watchdog;
	char names[SERVER_LISTENERS_MAX][sizeof(struct sockaddr_un) + 8];
	unsigned n_stop_ticks;
	bool owns_socket_file;
} gateway = {.listen = "127.0.0.1:8500"};

/* Options ---------------------------------------------------------------------------------------------- */

static const char usage[] = "Usage: raft-http [OPTION...]\n"
			    "Serves raft-kv over HTTP, for programs that use the keys, sessions and services of Consul.\n\n"
			    "  --socket PATH      the socket of raft-bridge (default /run/raft/kv.sock)\n"
			    "  --agent PATH       the socket of raft-agent (without --socket: /run/raft/agent.sock)\n"
			    "  --listen ADDRESS   a loopback address and a port, or unix:PATH (default 127.0.0.1:8500)\n"
			    "  --token-file FILE  the tokens that clients may send, one a line; required on TCP\n"
			    "  --datacenter NAME  the only name that clients may give as dc (default dc1)\n"
			    "  --node NAME        this host's name, as raft-agent has it (default: the host name)\n"
			    "  --help, --version\n\n"
			    "See raft-http(8).\n";

static bool parse_address(const char *text)
{
	union socket_address *address = &gateway.address;
	char numeric[64];
	gateway.address_size = sizeof *address;
	if (strncmp(text, "unix:", 5) == 0) {
		const char *path = text + (strncmp(text, "unix:///", 8) == 0 ? 7 : 5);
		address->local.sun_family = AF_UNIX;
		gateway.address_size = sizeof address->local;
		return path[0] != '\0' && (size_t)snprintf(address->local.sun_path, sizeof address->local.sun_path, "%s", path) <
						  sizeof address->local.sun_path;
	}
	bool is_localhost = strncmp(text, "localhost:", 10) == 0;
	if ((size_t)snprintf(numeric, sizeof numeric, "%s%s", is_localhost ? "127.0.0.1:" : "", text + (is_localhost ? 10 : 0)) >=
	    sizeof numeric)
		return false;
	return evutil_parse_sockaddr_port(numeric, &address->any, &gateway.address_size) == 0 &&
	       (address->any.sa_family == AF_INET ? address->ipv4.sin_port : address->ipv6.sin6_port) != 0;
}

static bool is_socket_path(const char *path)
{
	return path != NULL && path[0] != '\0' && strlen(path) < sizeof gateway.address.local.sun_path;
}

/* Another socket may belong to another cluster, or confine the token to a prefix. Its gateway gets an agent only on request. */
static void set_default_paths(void)
{
	if (gateway.bridge_path != NULL)
		return;
	gateway.bridge_path = "/run/raft/kv.sock";
	if (gateway.agent_path == NULL)
		gateway.agent_path = "/run/raft/agent.sock";
}

/* Returns the exit status, or -1 if the program is to run. */
static int parse_options(int argc, char **argv)
{
	static const struct option options[] = {
		{"socket", required_argument, NULL, 's'},
		{"agent", required_argument, NULL, 'a'},
		{"node", required_argument, NULL, 'n'},
		{"listen", required_argument, NULL, 'l'},
		{"token-file", required_argument, NULL, 't'},
		{"datacenter", required_argument, NULL, 'd'},
		{"help", no_argument, NULL, 'h'},
		{"version", no_argument, NULL, 'v'},
		{0},
	};
	const char *node = NULL;
	for (int c; (c = getopt_long(argc, argv, "h", options, NULL)) != -1;) {
		if (c == 's') {
			gateway.bridge_path = optarg;
		} else if (c == 'a') {
			gateway.agent_path = optarg;
		} else if (c == 'n') {
			node = optarg;
		} else if (c == 'l') {
			gateway.listen = optarg;
		} else if (c == 't') {
			gateway.token_path = optarg;
		} else if (c == 'd') {
			if (!identity_set_datacenter(optarg)) {
				fprintf(stderr, "raft-http: --datacenter needs 1 to 64 lowercase letters, digits, '-' or '_'\n");
				return EX_USAGE;
			}
		} else {
			fputs(c == 'v' ? "raft-http " RAFT_KV_VERSION "\n" : usage, c == '?' ? stderr : stdout);
			return c == '?' ? EX_USAGE : 0;
		}
	}
	set_default_paths();
	if (optind < argc)
		fprintf(stderr, "raft-http: '%s' is not an option; try --help\n", argv[optind]);
	else if (!parse_address(gateway.listen))
		fprintf(stderr, "raft-http: --listen needs an address like 127.0.0.1:8500, [::1]:8500 or unix:PATH, not '%s'\n",
			gateway.listen);
	else if (node != NULL && !identity_set_node(node))
		fprintf(stderr, "raft-http: --node needs a name of 1 to 253 bytes\n");
	else if (gateway.agent_path != NULL && !is_socket_path(gateway.agent_path))
		fprintf(stderr, "raft-http: the path of --agent must have 1 to 107 bytes\n");
	else if (!is_socket_path(gateway.bridge_path))
		fprintf(stderr, "raft-http: the path of --socket must have 1 to 107 bytes\n");
	else
		return -1;
	return EX_USAGE;
}

/* Listening sockets ------------------------------------------------------------------------------------ */

/* Names the address in gateway.names[k], and returns false if it must not be served. */
static bool check_address(const union socket_address *address, unsigned k)
{
	char host[INET6_ADDRSTRLEN] = "?", *name = gateway.names[k];
	bool is_loopback = false;
	if (address->any.sa_family == AF_UNIX) {
		(void)snprintf(name, sizeof gateway.names[k], "unix:%.107s", address->local.sun_path);
		if (address->local.sun_path[0] != '\0' || tokens_exist())
			return true;
		is_loopback = true; /* An abstract socket has no permissions, so it needs a token as a port does. */
	} else if (address->any.sa_family == AF_INET) {
		(void)inet_ntop(AF_INET, &address->ipv4.sin_addr, host, sizeof host);
		(void)snprintf(name, sizeof gateway.names[k], "%s:%u", host, ntohs(address->ipv4.sin_port));
		is_loopback = ntohl(address->ipv4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
	} else if (address->any.sa_family == AF_INET6) {
		(void)inet_ntop(AF_INET6, &address->ipv6.sin6_addr, host, sizeof host);
		(void)snprintf(name, sizeof gateway.names[k], "[%s]:%u", host, ntohs(address->ipv6.sin6_port));
		is_loopback = IN6_IS_ADDR_LOOPBACK(&address->ipv6.sin6_addr);
	}
	if (!is_loopback)
		service_log(LOG_ERR, "start-failed",
			    "%s is not a loopback address, and raft-http does not encrypt; listen on 127.0.0.1, and put a TLS proxy in "
			    "front for remote clients",
			    name);
	else if (!tokens_exist())
		service_log(LOG_ERR, "start-failed",
			    "every local user can connect to %s, so a token is required; pass the systemd credential 'token', or "
			    "--token-file FILE outside systemd. A drop-in may have reset LoadCredential=, as in LXC and Incus; see "
			    "\"Credentials in a container\" in raft-kv-troubleshooting(7)",
			    name);
	return is_loopback && tokens_exist();
}

/* Returns the listening socket for --listen, or a negative errno. */
static int open_socket(void)
{
	const union socket_address *address = &gateway.address;
	int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), r = 0;
	if (fd < 0)
		return -errno;
	if (address->any.sa_family == AF_UNIX) {
		r = unix_socket_bind(fd, &address->local, 0660);
		gateway.owns_socket_file = r == 0;
	} else if (evutil_make_listen_socket_reuseable(fd) < 0 || bind(fd, &address->any, (socklen_t)gateway.address_size) < 0) {
		r = -errno;
	}
	if (r == 0 && listen(fd, SOMAXCONN) < 0)
		r = -errno;
	if (r < 0)
		(void)close(fd);
	return r < 0 ? r : fd;
}

/* Serves the sockets that systemd has passed, or else the one of --listen. Returns 0 or the exit status. */
static int start_listening(void)
{
	struct service_socket passed[SERVER_LISTENERS_MAX];
	int n_passed = service_listen_sockets(passed, SERVER_LISTENERS_MAX);
	if (n_passed < 0)
		return EX_CONFIG;
	for (unsigned k = 0; k < max_u64((unsigned)n_passed, 1); k++) {
		union socket_address address = n_passed > 0 ? (union socket_address){.local = {0}} : gateway.address;
		if (n_passed > 0)
			(void)getsockname(passed[k].fd, &address.any, &(socklen_t){sizeof address});
		if (!check_address(&address, k))
			return EX_CONFIG;
		int fd = n_passed > 0 ? passed[k].fd : open_socket();
		int r = fd < 0 ? fd : server_listen(fd, gateway.names[k], address.any.sa_family != AF_UNIX);
		if (r < 0) {
			service_log(LOG_ERR, "start-failed", "cannot listen at %s: %s", gateway.names[k], strerror(-r));
			return EX_IOERR;
		}
	}
	return 0;
}

/* The event loop --------------------------------------------------------------------------------------- */

static void on_stop_tick(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	(void)arg;
	if (server_is_idle() || ++gateway.n_stop_ticks == STOP_TICKS_MAX)
		event_base_loopbreak(gateway.base);
}

static void on_signal(evutil_socket_t number, short what, void *arg)
{
	(void)what;
	(void)arg;
	if (evtimer_pending(gateway.stop_tick, NULL)) {
		event_base_loopbreak(gateway.base);
		return;
	}
	service_log(LOG_NOTICE, "stopping", "stopping on signal %d; finishing %u requests", (int)number, http_calls_count());
	service_notify_stopping();
	server_stop_accepting();
	blocking_stop();
	discovery_stop();
	event_add(gateway.stop_tick, &(struct timeval){.tv_usec = STOP_TICK_MS * 1000});
}

static void on_watchdog(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	(void)arg;
	service_watchdog_ping();
}

/* libevent allocates through these two functions, so that its buffers count in memory_used(). They never return NULL, because a buffer that
 * silently lacked a part of a request could change its meaning. */
static void *resize(void *memory, size_t size)
{
	memory = memory_resize(memory, 1, max_u64(size, 1));
	raft_assert(memory != NULL);
	return memory;
}

static void *allocate(size_t size)
{
	return resize(NULL, size);
}

static void start_loop(void)
{
	event_set_mem_functions(allocate, resize, memory_free);
	struct event_config *config = event_config_new();
	event_config_set_flag(config, EVENT_BASE_FLAG_EPOLL_USE_CHANGELIST); /* evhttp turns events off and on several times a request. */
	struct event_base *base = gateway.base = event_base_new_with_config(config);
	event_config_free(config);
	raft_assert(base != NULL);
	gateway.terminate = evsignal_new(base, SIGTERM, on_signal, NULL);
	gateway.interrupt = evsignal_new(base, SIGINT, on_signal, NULL);
	gateway.stop_tick = event_new(base, -1, EV_PERSIST, on_stop_tick, NULL);
	gateway.watchdog = event_new(base, -1, EV_PERSIST, on_watchdog, NULL);
	evsignal_add(gateway.terminate, NULL);
	evsignal_add(gateway.interrupt, NULL);
	uint64_t us = service_watchdog_interval_us();
	if (us > 0)
		event_add(gateway.watchdog, &(struct timeval){.tv_sec = (time_t)(us / 1000000), .tv_usec = (suseconds_t)(us % 1000000)});
}

/* Returns the number of descriptors that connections and watches may use together. */
static uint64_t raise_descriptor_limit(void)
{
	struct rlimit limit = {0};
	(void)getrlimit(RLIMIT_NOFILE, &limit);
	if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max}) == 0)
		limit.rlim_cur = limit.rlim_max;
	return max_u64(limit.rlim_cur, SPARE_DESCRIPTORS + 3) - SPARE_DESCRIPTORS;
}

int main(int argc, char **argv)
{
	int status = parse_options(argc, argv);
	if (status >= 0)
		return status;
	service_init("raft-http", 0, LOG_INFO);
	signal(SIGPIPE, SIG_IGN);
	if (!tokens_read(gateway.token_path))
		return EX_CONFIG;
	generation_init(getenv("RAFT_TOKEN_GENERATION"));
	budget_init();
	uint64_t n_descriptors = min_u64(raise_descriptor_limit(), budget_total() / DESCRIPTOR_MEMORY);
	unsigned connections_max = (unsigned)min_u64(n_descriptors / 3 * 2, CONNECTIONS_MAX);
	start_loop();
	http_metrics_start(gateway.base);
	store_access_start(gateway.base, gateway.bridge_path, (unsigned)min_u64(n_descriptors - connections_max, WATCHES_MAX));
	discovery_init(gateway.base, gateway.agent_path, connections_max / 4);
	router_init(apis);
	server_init(gateway.base, connections_max);
	status = start_listening();
	if (status == 0) {
		service_log(LOG_NOTICE, "started",
			    "raft-http is ready at %s for up to %u connections and %zu MiB; it uses the bridge at %s", gateway.names[0],
			    connections_max, budget_total() >> 20, gateway.bridge_path);
		service_notify_ready();
		if (event_base_dispatch(gateway.base) < 0) {
			service_log(LOG_ERR, "loop-failed", "the event loop failed: %s", strerror(errno));
			status = EX_IOERR;
		}
	}
	http_metrics_stop();
	if (gateway.owns_socket_file)
		(void)unlink(gateway.address.local.sun_path);
	return status;
}
