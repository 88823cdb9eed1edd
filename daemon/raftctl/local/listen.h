/*
 * Chooses the setting `listen` for new members. Debian maps a host's own name to 127.0.1.1, so a member with that name would listen where
 * no other host can reach it. Such a member listens on all addresses instead, and its ports must therefore require credentials.
 * A member behind NAT listens on the local address to which its public one is forwarded.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_LISTEN_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_LISTEN_H

#include "common/base/fixed_string.h"
#include "common/config/config.h"
#include "kv/protocol/admin.h"

#define LISTEN_ALL "::" /* A member accepts both IPv6 and IPv4 on this address. */
#define LISTEN_ALL_IPV4 "0.0.0.0"

/* Returns the value of `listen` if one of the members has this host's own name, and that name leads only to the loopback interface here.
 * Returns NULL otherwise. */
const char *listen_choose(const struct kv_membership *members);

/* Works like listen_choose for a new member on this host, which may also be behind NAT. *ret is valid until the next call. The function
 * prints its errors, and returns an exit status. */
int listen_choose_own(const struct kv_member *member, const char **ret) __attribute__((warn_unused_result));

/* Returns the value of `listen` that stands for all addresses of this host. */
const char *listen_all_addresses(const char *endpoint);

/* Returns the member's `listen` address from raft.conf, or NULL if it has none. */
const char *listen_of(const struct config_member *member);

/* Returns the endpoint that a member binds with this value of `listen`, which may be NULL. */
struct fixed_string listen_bound_endpoint(const char *listen, const char *endpoint);

/* Tells the operator that a new member has got the setting. It prints nothing if `listen` is NULL. */
void listen_report(const char *listen);
/* Works like listen_report for the result of listen_choose_own. */
void listen_report_own(const char *listen, const char *peer);
/* Works like listen_report for a member on another host. Without the setting, it says when that host needs it. */
void listen_report_for_other_host(const char *listen);

/* Warns about each member in this raft.conf that needs the setting and lacks it. */
void listen_warn_if_missing(const char *config_path);

#endif
