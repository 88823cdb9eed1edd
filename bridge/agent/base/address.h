/* This host's IP addresses. */
#ifndef RAFT_KV_BRIDGE_AGENT_BASE_ADDRESS_H
#define RAFT_KV_BRIDGE_AGENT_BASE_ADDRESS_H

#include "bridge/agent/copy/instance.h"

#include <netinet/in.h>

union ip_socket_address {
	struct sockaddr any;
	struct sockaddr_in ipv4;
	struct sockaddr_in6 ipv6;
};

union ip_socket_address address_with_port(struct ip_address ip, uint16_t port);
bool address_is_local(struct ip_address ip);
/* Finds the source address of the route to a member in raft.conf. Resolving the names of members can block. */
int address_detect(const char *config_path, bool resolves_names, char ret_address[INET6_ADDRSTRLEN], struct error_message *problem);

#endif
