/* The tests that `service resolver` makes before and after its change. They change nothing, and print nothing. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_RESOLVER_PROBES_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_RESOLVER_PROBES_H

#include "common/host/shell_quote.h"
#include "daemon/raftctl/cluster/ctl.h"

#define DNSMASQ_FOLDER "/etc/dnsmasq.d"

/* Returns true if the DNS server at this IPv4 address resolves a name in .consul. */
bool probe_server_resolves_consul(const char *address, uint16_t port, uint64_t deadline_us);
/* Looks up a name in .consul once, in the way that programs do. */
bool probe_programs_resolve_consul(uint64_t deadline_us);

/* These names stand for all that the host resolves apart from its services. */
struct other_names {
	struct fixed_string members[RAFT_MEMBERS_MAX]; /* These are the host names in raft.conf that resolve. */
	unsigned n_members;
	bool has_name_server; /* A name server replies to a query that no cache can answer. */
};

void probe_other_names(const struct ctl *ctl, struct other_names *ret);
/* Repeats the lookups that succeeded before, until they succeed again or the time is up. Returns what is lost, in words, or "". */
struct fixed_string probe_lost_names(const struct ctl *ctl, const struct other_names *before);

/* Returns the error that dnsmasq finds in its configuration files, or "". */
struct fixed_string probe_dnsmasq_error(uint64_t deadline_us);
/* Returns a unit that is ordered after nss-lookup.target, and directly or indirectly before basic.target, or "". */
struct fixed_string probe_early_user_of_names(uint64_t deadline_us);

#endif
