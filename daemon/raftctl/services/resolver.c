/* `raftctl service resolver` makes systemd-resolved and dnsmasq, whichever of them runs, forward the domain consul to the agent. */
#include "daemon/raftctl/services/change.h"
#include "daemon/raftctl/services/services.h"

#include "daemon/raftctl/setup/hosts.h"
#include "daemon/raftctl/systemd/query.h"
#include "daemon/raftctl/units.h"

#include <netdb.h>
#include <string.h>

#define LINK_UNIT "raft-agent-resolver.service"
#define LINK_UNIT_ENABLED "/etc/systemd/system/systemd-resolved.service.wants/" LINK_UNIT
#define DNSMASQ_FILE "/etc/dnsmasq.d/raft-agent.conf"
#define DNSMASQ_TEXT "# 'raftctl service resolver' wrote this file.\nserver=/consul/127.0.0.1#8600\nrebind-domain-ok=/consul/\n"
#define TEST_NAME "7f000001.addr.consul." /* An agent answers this name whatever its catalog has. */

static bool is_active(const struct ctl *ctl, const char *name)
{
	struct systemd_unit unit;
	return systemd_read_unit(name, ctl_deadline_us(ctl), &unit) == CTL_OK && strcmp(unit.active_state, "active") == 0;
}

static int set_resolved(struct ctl *ctl, bool is_on)
{
	if (path_exists(string_format(LINK_UNIT_ENABLED)) == is_on && is_active(ctl, LINK_UNIT) == is_on)
		return CTL_OK;
	ctl->changed = true;
	return units_run("systemctl", (const char *[]){is_on ? "enable" : "disable", "--quiet", "--now", LINK_UNIT, NULL});
}

/* dnsmasq reads its configuration only when it starts. */
static int set_dnsmasq(struct ctl *ctl, bool is_on)
{
	int code = services_set_file(ctl, DNSMASQ_FILE, is_on ? DNSMASQ_TEXT : "");
	if (code == CTL_OK && ctl->changed && is_active(ctl, "dnsmasq.service"))
		return units_run("systemctl", (const char *[]){"restart", "dnsmasq.service", NULL});
	return code;
}

static int check_lookup(const struct ctl *ctl, const char *resolver)
{
	struct addrinfo *addresses;
	uint64_t deadline_us = ctl_deadline_us(ctl);
	while (getaddrinfo(TEST_NAME, NULL, &(struct addrinfo){.ai_family = AF_INET}, &addresses) != 0)
		if (!ctl_pause(deadline_us))
			return ctl_fail(CTL_NEGATIVE,
					"%s is set up, but programs on this host cannot resolve .consul. Check that /etc/resolv.conf names "
					"only that resolver, and that the agent listens on 127.0.0.1:8600",
					resolver);
	freeaddrinfo(addresses);
	return CTL_OK;
}

static int turn_on(struct ctl *ctl)
{
	int code = agent_ask(ctl, AGENT_GET_STATUS, NULL);
	if (code != CTL_OK)
		return code;
	bool has_resolved = is_active(ctl, "systemd-resolved.service"), has_dnsmasq = is_active(ctl, "dnsmasq.service");
	if (!has_resolved && !has_dnsmasq)
		return ctl_fail(CTL_FAILED, "neither systemd-resolved nor dnsmasq runs on this host. Set up one of them, or make your own "
					    "resolver forward the domain consul to port 8600 of 127.0.0.1");
	if (has_dnsmasq)
		code = set_dnsmasq(ctl, true);
	if (code == CTL_OK && has_resolved)
		code = set_resolved(ctl, true);
	return code == CTL_OK ? check_lookup(ctl, has_resolved ? "systemd-resolved" : "dnsmasq") : code;
}

static int turn_off(struct ctl *ctl)
{
	int code = set_dnsmasq(ctl, false);
	return code == CTL_OK ? set_resolved(ctl, false) : code;
}

int ctl_service_resolver(struct ctl *ctl)
{
	if (!hosts_is_usual(ctl->options.config_path))
		return ctl_fail(CTL_USAGE, "this command connects the installed agent. Leave out --config");
	int code = ctl->options.off ? turn_off(ctl) : turn_on(ctl);
	if (code != CTL_OK)
		return code;
	return services_report(ctl, json_pack("{sb}", "connected", !ctl->options.off),
			       "this host's resolver %s the agent for names in .consul", ctl->options.off ? "does not ask" : "asks");
}
