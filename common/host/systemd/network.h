/* Asks systemd-resolved and systemd-networkd about their state, on the system bus. No query starts a service, and none prints anything.
 * The functions return false if the service does not reply before the deadline, which is a time of CLOCK_MONOTONIC. */
#ifndef RAFT_KV_COMMON_HOST_SYSTEMD_NETWORK_H
#define RAFT_KV_COMMON_HOST_SYSTEMD_NETWORK_H

#include "common/base/fixed_string.h"

#include <net/if.h>
#include <stdbool.h>
#include <stdint.h>

/* Returns true if systemd-resolved has only its fallback servers, apart from those of this link, and is of a version that stops using them
 * when the link has a server. The link need not exist. */
bool systemd_link_displaces_fallback_dns(const char *link, uint64_t deadline_us);

/* This is a search domain or a routing domain of systemd-resolved. */
struct systemd_domain {
	struct fixed_string name;
	char link[IF_NAMESIZE]; /* This is empty for a global domain. */
};

/* Finds a domain that `matches` accepts, and that this link does not have too. The link need not exist. */
bool systemd_find_foreign_domain(const char *link, bool (*matches)(const char *domain, const void *arg), const void *arg,
				 uint64_t deadline_us, struct systemd_domain *ret);

/* Returns true if systemd-networkd has applied a .network file to the link. */
bool systemd_networkd_manages(const char *link, uint64_t deadline_us);

#endif
