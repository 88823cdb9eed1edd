/*
 * Fuzzes DNS queries to the agent. Every query gets a reply that ldns can parse, that has the query's ID, and that fits into the size which
 * the client has offered. The catalog has every kind of address, and a service with more instances than a reply over TCP can hold.
 */
#include "tests/fuzz/dns_property.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define MANY_INSTANCES 400u

static void add_instance(struct catalog_copy *copy, const char *name, const char *node, unsigned id, const char *address)
{
	char record[1024];
	(void)snprintf(record, sizeof record,
		       "{\"name\":\"%s\",\"node\":\"%s\",\"id\":\"%u\",\"port\":%u,\"node_address\":\"192.0.2.1\",\"address\":\"%s\","
		       "\"tags\":[\"a\",\"b.c\"]}",
		       name, node, id, id, address);
	copy_put_saved(copy, must_have(instance_decode(record, strlen(record))));
}

static struct catalog_copy *create_catalog(void)
{
	char node[NODE_SIZE_MAX], address[64];
	struct catalog_copy *copy = copy_new("local", "192.0.2.2");
	add_instance(copy, "web", "n", 1, "");
	add_instance(copy, "web", "n", 2, "2001:db8::1");
	add_instance(copy, "web", "n", 3, "example.org");
	add_instance(copy, "ext", "n", 1, "example.org");
	add_instance(copy, "ext", "n", 2, "ext.service.consul");
	add_instance(copy, "ext", "n", 3, "big.service.consul.");
	for (unsigned id = 0; id < MANY_INSTANCES; id++) {
		(void)snprintf(node, sizeof node, "%063u.%063u", id, id);
		(void)snprintf(address, sizeof address, "2001:db8::%x", id);
		add_instance(copy, "big", node, id, id % 10 == 0 ? address : "");
	}
	copy_set_known(copy);
	return copy;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct catalog_copy *copy;
	if (copy == NULL)
		copy = create_catalog();
	require_valid_reply(copy, "dc1", data, size, false);
	require_valid_reply(copy, "dc1", data, size, true);
	return 0;
}
