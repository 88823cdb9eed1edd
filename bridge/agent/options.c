#include "bridge/agent/options.h"

#include "common/config/parse.h"
#include "install_paths.inc"

#include <errno.h>
#include <event2/util.h>
#include <getopt.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#define OPEN_TO_NETWORK "open-to-network"

#define DEFINITION_FOLDER INSTALL_CONFIG_FOLDER "services"

static const char usage[] = "Usage: raft-agent [OPTION...]\n"
			    "Checks and publishes this host's services, and answers DNS queries for those of all hosts.\n\n"
			    "  --node NAME        this host's name in the catalog (default: the host name)\n"
			    "  --address IP       this host's address (default: that of the route to a member)\n"
			    "  --datacenter NAME  the datacenter in DNS names (default dc1)\n"
			    "  --dns IP:PORT      where to serve DNS (default 127.0.0.1:8600)\n"
			    "  --api PATH         the socket for raftctl and raft-http (default /run/raft/agent.sock)\n"
			    "  --metrics ADDRESS  where to serve metrics (default off): a path, tcp://127.0.0.1:PORT,\n"
			    "                     or " OPEN_TO_NETWORK " tcp://IP:PORT\n"
			    "  --socket PATH      the socket of raft-bridge (default /run/raft/kv.sock)\n"
			    "  --config FILE      the file that names the members (default " INSTALL_CONFIG_PATH ")\n"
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

static int check_options(struct agent_options *options, struct error_message *problem)
{
	size_t size = strspn(options->host.datacenter, "abcdefghijklmnopqrstuvwxyz0123456789-_");
	if (size == 0 || size > DEFINITION_NAME_SIZE_MAX || options->host.datacenter[size] != '\0')
		return error_set(problem, -EINVAL, "--datacenter needs 1 to 63 lowercase letters, digits, '-' or '_'");
	if (!instance_is_node_name(options->host.node))
		return error_set(problem, -EINVAL, "--node needs a host name of at most %u bytes, not '%s'", NODE_SIZE_MAX,
				 options->host.node);
	if (options->host.address != NULL && !is_host_address(options->host.address))
		return error_set(problem, -EINVAL, "--address needs the IP address at which others reach this host, not '%s'",
				 options->host.address);
	if (evutil_parse_sockaddr_port(options->dns, &options->dns_address.any, &(int){sizeof options->dns_address}) < 0 ||
	    options->dns_address.ipv4.sin_port == 0)
		return error_set(problem, -EINVAL, "--dns needs an address like 127.0.0.1:8600 or [::1]:8600, not '%s'", options->dns);
	if (!is_socket_path(options->bridge) || !is_socket_path(options->api))
		return error_set(problem, -EINVAL, "the paths of --socket and --api must have 1 to %u bytes", CONFIG_SOCKET_PATH_MAX);
	const char *why = config_parse_listen(options->metrics, 0, &options->metrics_address);
	return why != NULL ? error_set(problem, -EINVAL, "--metrics: %s", why) : 0;
}

/* systemd splits $OPTIONS at spaces, so the two words of an address that is open to the network arrive as two arguments. */
static void join_metrics_words(int argc, char **argv, struct agent_options *options)
{
	const bool has_next_word = optind < argc && argv[optind][0] != '-';
	if (strcmp(options->metrics, OPEN_TO_NETWORK) != 0 || !has_next_word)
		return;
	(void)snprintf(options->metrics_words, sizeof options->metrics_words, OPEN_TO_NETWORK " %s", argv[optind++]);
	options->metrics = options->metrics_words;
}

static void set_defaults(struct agent_options *options)
{
	*options = (struct agent_options){
		.host = {.node = options->host_name, .datacenter = "dc1"},
		.bridge = "/run/raft/kv.sock",
		.config = INSTALL_CONFIG_PATH,
		.dns = "127.0.0.1:8600",
		.api = "/run/raft/agent.sock",
		.metrics = "off",
		.services_folder = DEFINITION_FOLDER,
		.state_folder = "/var/lib/raft-agent",
		.runtime_folder = "/run/raft-agent",
	};
	(void)gethostname(options->host_name, sizeof options->host_name);
}

int agent_options_parse(int argc, char **argv, struct agent_options *options)
{
	const struct {
		const char *name, **value;
	} texts[] = {{"node", &options->host.node},
		     {"address", &options->host.address},
		     {"datacenter", &options->host.datacenter},
		     {"dns", &options->dns},
		     {"api", &options->api},
		     {"metrics", &options->metrics},
		     {"socket", &options->bridge},
		     {"config", &options->config},
		     {"services", &options->services_folder},
		     {"state", &options->state_folder},
		     {"runtime", &options->runtime_folder}};
	enum { N_TEXTS = sizeof texts / sizeof *texts };
	struct option long_options[N_TEXTS + 3] = {[N_TEXTS] = {"help", no_argument, NULL, 'h'}, {"version", no_argument, NULL, 'v'}};
	struct error_message problem;
	for (int k = 0; k < N_TEXTS; k++)
		long_options[k] = (struct option){texts[k].name, required_argument, NULL, k};
	set_defaults(options);
	for (int c; (c = getopt_long(argc, argv, "h", long_options, NULL)) != -1;) {
		/* getopt_long has named the wrong option. The whole usage would push that line out of `systemctl status`. */
		if (c == '?') {
			fputs("Try 'raft-agent --help'.\n", stderr);
			return EX_USAGE;
		}
		if (c >= N_TEXTS) {
			fputs(c == 'v' ? "raft-agent " RAFT_KV_VERSION "\n" : usage, stdout);
			return 0;
		}
		*texts[c].value = optarg;
		if (texts[c].value == &options->metrics)
			join_metrics_words(argc, argv, options);
		options->has_dns |= texts[c].value == &options->dns;
		options->has_api |= texts[c].value == &options->api;
	}
	int r = optind < argc ? error_set(&problem, -EINVAL, "'%s' is not an option; try --help", argv[optind])
			      : check_options(options, &problem);
	if (r < 0)
		fprintf(stderr, "raft-agent: %s\n", problem.text);
	return r < 0 ? EX_USAGE : -1;
}
