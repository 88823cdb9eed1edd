/*
 * Groups the members by host, and handles sets of TCP ports.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_HOSTS_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_HOSTS_H

#include "common/base/fixed_string.h"
#include "common/config/config.h"
#include "common/transport/endpoint.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

struct host_entry {
	char host[ENDPOINT_TEXT_SIZE]; /* The host name from the members' endpoints, or "" if the members use Unix sockets. */
	bool here;		       /* raftctl is running on this host. */
	unsigned n_members;
	uint64_t member_ids[RAFT_MEMBERS_MAX];
};

struct host_list {
	unsigned n;
	struct host_entry entries[RAFT_MEMBERS_MAX + 1]; /* The extra slot is for this host if it has no member. */
};

/* Groups the members by host, in the order of the configuration. Host names are resolved to find out which host is the local one. */
void hosts_find(const struct config *config, struct host_list *ret);

/* The operator is told to run this command, so that a running bridge loads a new private key. It does nothing if no bridge is running. */
#define HOSTS_RESTART_BRIDGE "     systemctl try-restart raft-bridge\n"

/* Returns true if the path is the default raft.conf, and the systemd units use it. They do not with a prefix such as ~/.local. */
bool config_is_installed(const char *config_path);

/* The printed steps assume the default raft.conf. For any other path, this function prints how the commands differ. */
void hosts_print_unusual(const char *config_path);

/* Returns true if the endpoint's address belongs to this host. */
bool hosts_is_here(const char *endpoint);
/* Returns true if this member of `config` runs on this host. */
bool hosts_has_member(const struct config *config, const struct config_member *member);

/* Returns a socket of this type that is connected to the TCP endpoint, or -1 with the reason in *ret_why. */
int hosts_connect(const char *endpoint, int type, unsigned timeout_s, const char **ret_why);
/* Finds the IP address from which this host reaches the TCP endpoint. Returns false, with the reason in *ret_why, if there is none. */
bool hosts_find_own_address(const char *endpoint, char *ret, unsigned ret_size, const char **ret_why);

/* Returns root@HOST for an scp command, with brackets around an IPv6 address. */
struct fixed_string hosts_target(const char *host);

struct ports {
	/* The last element is always false, so that a search for the end of a range stops there. */
	bool has[CONFIG_PORT_MAX + 2];
};

/* Returns a client port of the members, to show in an example command. */
unsigned port_of_clients(const struct config *config);

/* Adds the endpoint's TCP port to the set. An endpoint without a port is ignored. */
void ports_add(struct ports *ports, const char *endpoint);

/* Writes the ports, with consecutive ports as a range such as 7401-7403. The separator is `between`, or `before_last` in front of the
 * last range. */
void ports_write(const struct ports *ports, const char *between, const char *before_last, FILE *file);

/* Prints the set as "TCP port 7501" or "TCP ports 7401 and 7501". */
void ports_print(const struct ports *ports);

#endif
