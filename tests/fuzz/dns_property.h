/* What every DNS reply of the agent must satisfy, whatever the query and the catalog were. */
#ifndef RAFT_KV_TESTS_FUZZ_DNS_PROPERTY_H
#define RAFT_KV_TESTS_FUZZ_DNS_PROPERTY_H

#include "bridge/agent/dns/answer.h"

#include <ldns/ldns.h>
#include <string.h>

#define PLAIN_UDP_SIZE 512u

static inline void require_valid_reply(const struct catalog_copy *copy, const char *datacenter, const uint8_t *query, size_t size,
				       bool is_tcp)
{
	static uint8_t reply[DNS_MESSAGE_SIZE_MAX];
	struct dns_zone zone = {.copy = copy, .datacenter = datacenter};
	ldns_pkt *asked = NULL, *answered = NULL;
	size_t reply_size = dns_answer(&zone, query, size, is_tcp, reply);
	bool is_query = size >= LDNS_HEADER_SIZE && !LDNS_QR_WIRE(query);
	raft_assert((reply_size > 0) == is_query); /* Replying to a reply could start an endless exchange with another server. */
	if (!is_query)
		return;
	raft_assert(ldns_wire2pkt(&answered, reply, reply_size) == LDNS_STATUS_OK);
	raft_assert(ldns_pkt_qr(answered) && ldns_pkt_id(answered) == LDNS_ID_WIRE(query));
	if (!is_tcp && reply_size > PLAIN_UDP_SIZE)
		raft_assert(ldns_wire2pkt(&asked, query, size) == LDNS_STATUS_OK && reply_size <= ldns_pkt_edns_udp_size(asked));
	ldns_pkt_free(asked);
	ldns_pkt_free(answered);
}

/* Asks for the addresses and the SRV records of a service. The datacenter has the greatest length, so that the targets do too. */
static inline void require_valid_replies_for(const struct catalog_copy *copy, const char *service)
{
	static const char datacenter[] = "d23456789012345678901234567890123456789012345678901234567890123";
	static const uint8_t types[] = {LDNS_RR_TYPE_ANY, LDNS_RR_TYPE_SRV};
	for (size_t k = 0; k < sizeof types; k++) {
		uint8_t query[PLAIN_UDP_SIZE] = {[LDNS_QDCOUNT_OFF + 1] = 1};
		size_t size = LDNS_HEADER_SIZE;
		size += (size_t)snprintf((char *)query + size, sizeof query - size, "%c%s\007service\006consul", (int)strlen(service),
					 service) +
			1;
		query[size + 1] = types[k];
		query[size + 3] = LDNS_RR_CLASS_IN;
		require_valid_reply(copy, datacenter, query, size + 4, false);
	}
}

#endif
