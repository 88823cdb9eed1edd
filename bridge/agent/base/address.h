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
bool address_is_loopback(struct ip_address ip);
bool address_is_local(struct ip_address ip);
/* Finds the source address of the route to a member in raft.conf. The error is -ENETUNREACH if there is no such route. Resolving
 * the names of members can block for minutes, so the thread of the event loop must not call this function. */
int address_detect(const char *config_path, char ret_address[INET6_ADDRSTRLEN], struct error_message *problem);
/* This variant never blocks, because it considers only the members with numeric addresses. Both functions return 0 or a negative errno. */
int address_detect_without_names(const char *config_path, char ret_address[INET6_ADDRSTRLEN]);

#endif
