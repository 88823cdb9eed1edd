/* Answers a DNS query for the domain `consul` from the copy. It has no I/O. */
#ifndef RAFT_KV_BRIDGE_AGENT_DNS_ANSWER_H
#define RAFT_KV_BRIDGE_AGENT_DNS_ANSWER_H

#include "bridge/agent/copy/copy.h"

#define DNS_MESSAGE_SIZE_MAX 65535u

struct dns_zone {
	const struct catalog_copy *copy; /* While this is NULL, all names in the domain get SERVFAIL. */
	const char *datacenter;
	unsigned seed; /* for shuffling */
};

/* Returns the size of the reply, or 0 if the message deserves none. */
size_t dns_answer(struct dns_zone *zone, const uint8_t *query, size_t size, bool is_tcp, uint8_t ret_reply[DNS_MESSAGE_SIZE_MAX]);

#endif
