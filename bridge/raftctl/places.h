/*
 * The hosts that the members are on, and the commands that bring files to them.
 */
#ifndef RAFTCTL_PLACES_H
#define RAFTCTL_PLACES_H

#include "daemon/config/config.h"
#include "daemon/transport/endpoint.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

struct place {
	char host[ENDPOINT_TEXT_SIZE]; /* as the members' endpoints name it; "": only sockets of this host */
	bool here;		       /* it is this host */
	unsigned n_members;
	uint64_t members[RAFT_MEMBERS_MAX]; /* their ids */
};

struct places {
	unsigned n;
	struct place places[RAFT_MEMBERS_MAX + 1]; /* one more than members can be on, for a host without any */
};

/* The hosts of these members, in their order. Names are looked up, to see which host is this one. */
void places_find(const struct config *config, struct places *ret);

/* The command, as a line of a step, after which a bridge that runs has a new private key. It does nothing where no bridge runs. */
#define PLACES_RESTART_BRIDGE "     systemctl try-restart raft-bridge\n"

/* The file is that of the systemd units. */
bool places_is_usual(const char *config_path);

/* Before steps with commands for the usual file: says what is different here with another one. */
void places_print_unusual(const char *config_path);

/* The endpoint is one of this host. */
bool places_is_here(const char *endpoint);

/* The folder of a file, with its '/'; "" for a file in the working directory. */
void places_folder(const char *path, char *ret, size_t ret_size);

/* How a file of this cluster's hosts is called in commands: root@HOST, with brackets for IPv6. */
void places_print_target(const char *host);

/* The steps after a change of authorized_keys: copy it, then make the members read it. Returns the number of the next step. */
unsigned places_print_spread(const struct places *places, const char *config_path, unsigned step);

#define PORT_MAX 65535u

struct ports {
	bool has[PORT_MAX + 2]; /* the last one is never set */
};

/* The port of a checked endpoint; 0: it has none. */
unsigned port_of(const char *endpoint);

/* The first client port of the members, for an example. */
unsigned port_of_clients(const struct config *config);

/* Adds the port of the endpoint, if it has one. */
void ports_add(struct ports *ports, const char *endpoint);

/* Neighbours are written as a range. `between` separates the ranges, `before_last` the last two. */
void ports_write(const struct ports *ports, const char *between, const char *before_last, FILE *file);

/* "TCP port 7501", "TCP ports 7401 and 7501". */
void ports_print(const struct ports *ports);

#endif
