/* Prints the scrape configuration for Prometheus. */
#include "daemon/raftctl/verbs/inspect/scrape_config.h"

#include "common/config/address.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/port_address.h"

#include <string.h>
#include <unistd.h>

/* Returns the list's entry for this host, and adds one if the host has no member. */
static struct host_entry *find_own_entry(const struct config *config, struct host_list *hosts)
{
	for (unsigned k = 0; k < hosts->n; k++)
		if (hosts->entries[k].here)
			return &hosts->entries[k];
	struct host_entry *own = &hosts->entries[hosts->n++];
	const char *why;
	*own = (struct host_entry){.here = true};
	if (hosts->n > 1 && !hosts_find_own_address(config->members[0].client, own->host, sizeof own->host, &why))
		own->host[0] = '\0';
	return own;
}

static void find_hosts(struct ctl *ctl, const struct config_listen *address, struct host_list *ret)
{
	ret->n = 0;
	if (!port_address_is_loopback(address)) {
		ctl_discover(ctl, CTL_LIST_NEWEST);
		if (ctl->membership.count == 0)
			ctl_note("no member has replied, so the hosts are those of raft.conf, which may be outdated");
		hosts_find(&ctl->config, ret);
	}
	struct host_entry *own = find_own_entry(&ctl->config, ret);
	const bool is_wildcard = address->host[strspn(address->host, "0.:")] == '\0';
	const bool is_local_name = own->host[0] == '\0' || strncmp(own->host, "127.", strlen("127.")) == 0 ||
				   strcmp(own->host, "::1") == 0 || strcmp(own->host, "localhost") == 0;
	if (!is_wildcard)
		(void)snprintf(own->host, sizeof own->host, "%s", address->host);
	else if (is_local_name)
		(void)gethostname(own->host, sizeof own->host);
}

static void print_hosts(const struct host_list *hosts, unsigned port, const char *before, const char *after)
{
	for (unsigned k = 0; k < hosts->n; k++) {
		const char *host = hosts->entries[k].host;
		printf(strchr(host, ':') != NULL ? "%s[%s]:%u%s\n" : "%s%s:%u%s\n", before, host, port, after);
	}
}

/* The ports are static targets, too, because a host that is down when Prometheus starts lists no programs. */
void scrape_config_print(struct ctl *ctl, const struct config_listen *address)
{
	static struct host_list hosts;
	find_hosts(ctl, address, &hosts);
	printf("# The monitoring port is open at %s. %s\n", config_address_format(address).text,
	       port_address_is_loopback(address) ? "Only a Prometheus on this host can reach it."
						 : "Open it on each of the hosts below, too.");
	printf("rule_files:\n"
	       "  - prometheus-alerts.yml\n"
	       "scrape_configs:\n"
	       "  - job_name: raft-monitor-%s\n"
	       "    scrape_interval: 15s\n"
	       "    relabel_configs:\n"
	       "      - {target_label: cluster, replacement: '%s'}\n"
	       "    http_sd_configs:\n",
	       ctl->config.cluster_name, ctl->config.cluster_name);
	print_hosts(&hosts, address->port, "      - url: http://", "/targets");
	printf("    static_configs:\n"
	       "      - targets:\n");
	print_hosts(&hosts, address->port, "          - '", "'");
}
