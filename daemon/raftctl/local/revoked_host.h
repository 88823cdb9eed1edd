/*
 * Checks whether a revoked host has further keys. The host that the list records for a key can be outdated, or be another name of the same
 * host. So the check compares the addresses from which the members have seen the keys connect. It revokes nothing, because hosts behind NAT
 * share an address.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_REVOKED_HOST_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_REVOKED_HOST_H

#include "daemon/raftctl/local/key_list.h"

#define REVOKED_HOST_SOURCES_MAX 64U

struct revoked_host {
	const char *name;    /* The operator gave this name or address. It is NULL if the keys were chosen in another way. */
	bool has_bridge_key; /* A client key was recorded, so `name` stands for a host, and not just for a person. */
	unsigned n_keys, n_sources;
	uint64_t sources[REVOKED_HOST_SOURCES_MAX]; /* The revoked keys have connected from these addresses. */
};

/* Records a key of the host. Call this before the key is removed, because the members then forget its use. */
void revoked_host_record(struct revoked_host *host, const struct key_list *list, const struct key_line *line);

/* Prints the keys in the list that the host may still have. Fails if one of them has connected from the address that the operator gave. */
int revoked_host_check(const struct revoked_host *host, const struct key_list *list);

#endif
