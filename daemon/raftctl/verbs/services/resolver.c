/*
 * `raftctl service resolver` makes systemd-resolved and dnsmasq, whichever of them runs, forward the domain consul to the agent.
 *
 * The command first rejects hosts on which the harm would show only after a restart or a boot. It then makes its change, tests the
 * result with lookups, and undoes the change if one of them fails.
 */
#include "common/host/pause.h"
#include "common/host/systemd/network.h"
#include "common/host/systemd/query.h"
#include "common/host/units.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/verbs/services/change.h"
#include "daemon/raftctl/verbs/services/commands.h"
#include "daemon/raftctl/verbs/services/resolver_probes.h"

#include <stdlib.h>
#include <string.h>

#define AGENT_PORT 8600
#define DNS_PORT 53
#define LINK "raft-dns"
#define LINK_PEER "raft-dns-peer"
#define LINK_UNIT "raft-agent-resolver.service"
#define LINK_UNIT_ENABLED UNITS_FOLDER "systemd-resolved.service.wants/" LINK_UNIT
#define DNSMASQ_UNIT "dnsmasq.service"
#define DNSMASQ_FILE DNSMASQ_FOLDER "/raft-agent.conf"
#define DNSMASQ_TEXT "# 'raftctl service resolver' wrote this file.\nserver=/consul/127.0.0.1#8600\nrebind-domain-ok=/consul/\n"

/* This is the state of the host before the command, to which a failure returns. */
struct before {
	bool has_resolved, has_dnsmasq;
	bool link_is_enabled, link_is_active;
	struct file_text dnsmasq_file;
	struct other_names names;
	struct fixed_string datacenter;
};

static bool has_state(const struct ctl *ctl, const char *name, const char *state)
{
	struct systemd_unit unit;
	return systemd_read_unit(name, ctl_deadline_us(ctl), &unit) == CTL_OK && strcmp(unit.active_state, state) == 0;
}

static int run_systemctl(const char *verb, const char *unit)
{
	return units_run("systemctl", (const char *[]){verb, "--quiet", unit, NULL});
}

/* reset-failed also resets the start limit, at which a few runs of this command in a row would leave the unit stopped. */
static int restart(const char *unit)
{
	CTL_TRY(run_systemctl("reset-failed", unit));
	return run_systemctl("restart", unit);
}

/* dnsmasq ---------------------------------------------------------------------------------------------- */

/* dnsmasq reads its configuration only when it starts. With an error in any file it would not start again, so it is left running then. */
static int restart_dnsmasq(void)
{
	const struct fixed_string error = probe_dnsmasq_error(systemd_default_deadline_us());
	if (error.text[0] == '\0')
		return restart(DNSMASQ_UNIT);
	return ctl_fail(CTL_FAILED, "dnsmasq keeps its old configuration until you correct this error and restart it: %s", error.text);
}

static bool dnsmasq_needs_change(const struct before *before)
{
	return before->has_dnsmasq && (strcmp(before->dnsmasq_file.bytes, DNSMASQ_TEXT) != 0 || units_is_owed("restart", DNSMASQ_UNIT));
}

static int set_dnsmasq(struct ctl *ctl, const char *text)
{
	units_set_owed("restart", DNSMASQ_UNIT, true);
	int code = services_set_file(ctl, DNSMASQ_FILE, text);
	if (code == CTL_OK)
		code = restart_dnsmasq();
	units_set_owed("restart", DNSMASQ_UNIT, code != CTL_OK);
	ctl->changed |= code == CTL_OK;
	return code;
}

/* systemd-resolved ------------------------------------------------------------------------------------- */

static int create_link(struct ctl *ctl)
{
	ctl->changed = true;
	if (restart(LINK_UNIT) == CTL_OK)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "cannot set up the link " LINK ". 'journalctl -u " LINK_UNIT "' has the reason");
}

static bool networkd_has_link(const struct ctl *ctl)
{
	return systemd_networkd_manages(LINK, ctl_deadline_us(ctl)) || systemd_networkd_manages(LINK_PEER, ctl_deadline_us(ctl));
}

/* A networkd that started before the package was installed has not read the file that excludes the link. It is reloaded only if it has
 * taken the link, because a reload also reconfigures every other link whose file has been written since. */
static int take_link_from_networkd(struct ctl *ctl)
{
	if (!networkd_has_link(ctl))
		return CTL_OK;
	CTL_TRY(units_run("networkctl", (const char *[]){"reload", NULL}));
	CTL_TRY(create_link(ctl));
	if (networkd_has_link(ctl))
		return ctl_fail(CTL_FAILED,
				"systemd-networkd manages the links " LINK " and " LINK_PEER ", because a .network file that sorts "
				"before 00-raft-dns.network matches them. Exclude them in that file");
	return CTL_OK;
}

static bool is_in_domain(const char *name, const char *domain)
{
	const size_t size = strlen(name), domain_size = strlen(domain);
	if (size < domain_size || strcasecmp(name + size - domain_size, domain) != 0)
		return false;
	return size == domain_size || name[size - domain_size - 1] == '.';
}

/* Other domains in .consul, such as that of another datacenter, contain no name that the agent serves. */
static bool contains_agents_names(const char *domain, const void *datacenter)
{
	return is_in_domain(domain, "service.consul") || is_in_domain(domain, "node.consul") || is_in_domain(domain, "addr.consul") ||
	       is_in_domain(domain, string_format("%s.consul", (const char *)datacenter).text);
}

/* systemd-resolved sends a query only to the links with the longest domain that matches. */
static bool find_hiding_domain(const struct before *before, struct systemd_domain *ret)
{
	return systemd_find_foreign_domain(LINK, contains_agents_names, before->datacenter.text, systemd_default_deadline_us(), ret);
}

static int connect_resolved(struct ctl *ctl, const struct before *before)
{
	int code = CTL_OK;
	/* NetworkManager may not have read the file that excludes the link. This kind of reload leaves its connections alone. */
	if (has_state(ctl, "NetworkManager.service", "active"))
		code = units_run("busctl", (const char *[]){"call", "org.freedesktop.NetworkManager", "/org/freedesktop/NetworkManager",
							    "org.freedesktop.NetworkManager", "Reload", "u", "1", NULL});
	if (code == CTL_OK && !before->link_is_enabled) {
		ctl->changed = true;
		code = run_systemctl("enable", LINK_UNIT);
	}
	/* A link that works is kept, because names in .consul would fail while it is replaced. */
	struct systemd_domain domain;
	const bool link_works =
		before->link_is_active && probe_programs_resolve_consul(ctl_deadline_us(ctl)) && !find_hiding_domain(before, &domain);
	if (code == CTL_OK && !link_works)
		code = create_link(ctl);
	return code == CTL_OK ? take_link_from_networkd(ctl) : code;
}

static int stop_link(const struct ctl *ctl)
{
	CTL_TRY(run_systemctl("stop", LINK_UNIT));
	return has_state(ctl, LINK_UNIT, "failed") ? run_systemctl("reset-failed", LINK_UNIT) : CTL_OK;
}

/* Checks ----------------------------------------------------------------------------------------------- */

static int check_resolved(const struct before *before)
{
	const char *alternative = before->link_is_enabled ? ", or run this command with --off" : "";
	if (systemd_link_displaces_fallback_dns(LINK, systemd_default_deadline_us()))
		return ctl_fail(CTL_FAILED,
				"systemd-resolved has only fallback servers, and drops them when it has a server for .consul, so that no "
				"other name resolves. Set DNS= in /etc/systemd/resolved.conf and restart systemd-resolved%s",
				alternative);
	const struct fixed_string unit = probe_early_user_of_names(systemd_default_deadline_us());
	if (unit.text[0] != '\0')
		return ctl_fail(CTL_FAILED,
				"%s starts after nss-lookup.target and before basic.target, so that " LINK_UNIT " makes an ordering cycle "
				"at boot. Order that unit after systemd-resolved.service instead%s",
				unit.text, alternative);
	return CTL_OK;
}

/* The tests of the configuration pass if they get no result, so a short --timeout does not apply to them. */
static int check_host(const struct ctl *ctl, const struct before *before)
{
	if (!before->has_resolved && !before->has_dnsmasq)
		return ctl_fail(CTL_FAILED, "neither systemd-resolved nor dnsmasq runs on this host. Set up one of them, or make your own "
					    "resolver forward the domain consul to port 8600 of 127.0.0.1");
	if (!probe_server_resolves_consul("127.0.0.1", AGENT_PORT, ctl_deadline_us(ctl)))
		return ctl_fail(CTL_NEGATIVE, "the agent does not answer DNS queries at 127.0.0.1:8600. Check the addresses in "
					      "'systemctl cat raft-agent.socket', and the firewall");
	if (dnsmasq_needs_change(before)) {
		const struct fixed_string error = probe_dnsmasq_error(systemd_default_deadline_us());
		if (error.text[0] != '\0')
			return ctl_fail(CTL_FAILED, "dnsmasq would not survive a restart. Correct this error first: %s", error.text);
	}
	return before->has_resolved ? check_resolved(before) : CTL_OK;
}

static int explain_failed_lookup(const struct ctl *ctl, const struct before *before)
{
	const char *resolver = before->has_resolved ? "systemd-resolved" : "dnsmasq";
	const char *address = before->has_resolved ? "127.0.0.53" : "127.0.0.1";
	if (probe_server_resolves_consul(address, DNS_PORT, ctl_deadline_us(ctl)))
		return ctl_fail(CTL_NEGATIVE,
				"programs on this host cannot resolve .consul, because they do not ask %s. Make %s, and check the line "
				"'hosts' in /etc/nsswitch.conf",
				resolver,
				before->has_resolved ? "/etc/resolv.conf a link to /run/systemd/resolve/stub-resolv.conf"
						     : "127.0.0.1 the only name server in /etc/resolv.conf");
	const char *advice = before->has_resolved ? "DNSStubListener= is not off" : "it listens there, and reads " DNSMASQ_FOLDER;
	return ctl_fail(CTL_NEGATIVE, "programs on this host cannot resolve .consul, because %s does not resolve it at %s. Check that %s",
			resolver, address, advice);
}

/* This check follows the change, because a drop-in may give the same domain to our link. */
static int check_domains(const struct before *before)
{
	struct systemd_domain domain;
	if (!find_hiding_domain(before, &domain))
		return CTL_OK;
	const struct fixed_string remedy =
		domain.link[0] == '\0'
			? string_format("Domains= in /etc/systemd/resolved.conf or resolved.conf.d, or from the line 'search' in "
					"/etc/resolv.conf, and restart systemd-resolved")
			: string_format("the search domains of the link %s, which its network manager or DHCP sets", domain.link);
	return ctl_fail(CTL_FAILED,
			"systemd-resolved has the search domain %s, and so does not ask the agent for the names in it. Remove it from %s. "
			"To keep short names, see \"Short names\" in raft-agent(8)",
			domain.name.text, remedy.text);
}

static int check_result(const struct ctl *ctl, const struct before *before)
{
	const uint64_t deadline_us = ctl_deadline_us(ctl);
	while (!probe_programs_resolve_consul(deadline_us))
		if (!ctl_pause(deadline_us))
			return explain_failed_lookup(ctl, before);
	const struct fixed_string lost = probe_lost_names(ctl, &before->names);
	if (lost.text[0] != '\0')
		return ctl_fail(CTL_NEGATIVE, "this host could resolve %s before the change, and cannot after it", lost.text);
	return CTL_OK;
}

/* The command ------------------------------------------------------------------------------------------ */

/* Each step is tried even if an earlier one has failed, so that as little as possible stays behind. */
static void undo(struct ctl *ctl, const struct before *before)
{
	bool is_undone = true;
	if (before->has_resolved && !before->link_is_active)
		is_undone &= stop_link(ctl) == CTL_OK;
	if (before->has_resolved && !before->link_is_enabled && path_exists(string_format(LINK_UNIT_ENABLED)))
		is_undone &= run_systemctl("disable", LINK_UNIT) == CTL_OK;
	if (dnsmasq_needs_change(before))
		is_undone &= set_dnsmasq(ctl, before->dnsmasq_file.bytes) == CTL_OK;
	const struct fixed_string lost = probe_lost_names(ctl, &before->names);
	if (!is_undone)
		ctl_note("the change could not be undone completely. Correct the error, run this command with --off, and restart "
			 "the resolver");
	else if (lost.text[0] != '\0')
		ctl_note("the change is undone, but this host still cannot resolve %s%s", lost.text,
			 dnsmasq_needs_change(before) ? ". dnsmasq was restarted, so check its files for edits that it had not read before"
						      : "");
	else if (before->link_is_active)
		ctl_note("systemd-resolved stays connected to the agent, as it was before");
	else
		ctl_note("the change is undone");
}

static int connect_or_undo(struct ctl *ctl, struct before *before)
{
	int code = CTL_OK;
	probe_other_names(ctl, &before->names);
	if (dnsmasq_needs_change(before))
		code = set_dnsmasq(ctl, DNSMASQ_TEXT);
	if (code == CTL_OK && before->has_resolved)
		code = connect_resolved(ctl, before);
	if (code == CTL_OK && before->has_resolved)
		code = check_domains(before);
	if (code == CTL_OK)
		code = check_result(ctl, before);
	if (code != CTL_OK && ctl->changed)
		undo(ctl, before);
	return code;
}

static int turn_on(struct ctl *ctl)
{
	json_t *status = NULL;
	CTL_TRY(agent_ask(ctl, AGENT_GET_STATUS, &status));
	struct before before = {
		.has_resolved = has_state(ctl, "systemd-resolved.service", "active"),
		.has_dnsmasq = has_state(ctl, DNSMASQ_UNIT, "active"),
		.link_is_enabled = path_exists(string_format(LINK_UNIT_ENABLED)),
		.link_is_active = has_state(ctl, LINK_UNIT, "active"),
		.datacenter = string_format("%s", agent_text(status, "datacenter")),
	};
	json_decref(status);
	int code = services_read_file(DNSMASQ_FILE, &before.dnsmasq_file);
	if (code == CTL_OK)
		code = check_host(ctl, &before);
	if (code == CTL_OK)
		code = connect_or_undo(ctl, &before);
	free(before.dnsmasq_file.bytes);
	return code;
}

static int disconnect_dnsmasq(struct ctl *ctl, const char *state)
{
	if (!path_exists(string_format(DNSMASQ_FILE)) && !units_is_owed("restart", DNSMASQ_UNIT))
		return CTL_OK;
	return strcmp(state, "active") == 0 ? set_dnsmasq(ctl, "") : services_set_file(ctl, DNSMASQ_FILE, "");
}

static int disconnect_resolved(struct ctl *ctl, const char *link_state)
{
	const bool is_enabled = path_exists(string_format(LINK_UNIT_ENABLED));
	if (!is_enabled && strcmp(link_state, "active") != 0 && strcmp(link_state, "failed") != 0)
		return CTL_OK;
	ctl->changed = true;
	CTL_TRY(run_systemctl("disable", LINK_UNIT));
	return stop_link(ctl);
}

/* systemd-resolved is disconnected even if disconnecting dnsmasq has failed. */
static int turn_off(struct ctl *ctl)
{
	struct systemd_unit dnsmasq, link;
	if (systemd_read_unit(DNSMASQ_UNIT, ctl_deadline_us(ctl), &dnsmasq) == CTL_TIMEOUT ||
	    systemd_read_unit(LINK_UNIT, ctl_deadline_us(ctl), &link) == CTL_TIMEOUT)
		return CTL_TIMEOUT;
	const int dnsmasq_code = disconnect_dnsmasq(ctl, dnsmasq.active_state), resolved_code = disconnect_resolved(ctl, link.active_state);
	return dnsmasq_code != CTL_OK ? dnsmasq_code : resolved_code;
}

int ctl_service_resolver(struct ctl *ctl)
{
	if (!config_is_installed(ctl->options.config_path))
		return ctl_fail(CTL_USAGE, "this command connects the installed agent. Leave out --config");
	CTL_TRY(ctl->options.off ? turn_off(ctl) : turn_on(ctl));
	return services_report(ctl, json_pack("{sb}", "connected", !ctl->options.off),
			       "this host's resolver %s the agent for names in .consul", ctl->options.off ? "does not ask" : "asks");
}
