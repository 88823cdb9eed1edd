/* An instance of a service as all hosts see it, and its record in the store. bridge/agent/README.md has the format. */
#ifndef RAFT_KV_BRIDGE_AGENT_COPY_INSTANCE_H
#define RAFT_KV_BRIDGE_AGENT_COPY_INSTANCE_H

#include "common/base/assert.h"
#include "kv/catalog/definition.h"
#include "kv/catalog/names.h"

#define CATALOG_NODES CATALOG_PREFIX "node/"
#define CATALOG_SERVICES CATALOG_PREFIX "service/"
#define CATALOG_LEASE_MS 15000u
#define RECORD_GONE "gone"
#define CHECK_OUTPUT_SIZE 100u
#define NODE_SIZE_MAX 128u

#define SERVICE_MAINTENANCE_NAME "Service Maintenance Mode"
#define NODE_MAINTENANCE_NAME "Node Maintenance Mode"
#define MAINTENANCE_TYPE "maintenance"

struct ip_address {
	uint8_t size; /* 4, 16, or 0 for a host name */
	uint8_t bytes[16];
};

/* Maintenance appears as a critical check of the type "maintenance", with Consul's ID and with the reason as notes and output. */
struct instance_check {
	const char *id, *name, *type, *notes, *output;
	enum check_status status;
	bool is_of_node; /* The check belongs to the host, and appears in all of its instances. */
};

struct instance_meta {
	const char *name, *value;
};

struct instance_tagged_address {
	const char *name, *address;
	uint16_t port;
};

/* An instance is one allocation. Its texts are valid UTF-8, and never NULL. */
struct instance {
	const char *key;    /* NAME/NODE/ID, with the first two in lowercase */
	const char *record; /* without padding */
	const char *node, *node_address, *name, *id;
	const char *address;  /* If it is empty, the node's address applies. */
	struct ip_address ip; /* the address that applies */
	uint16_t port, passing_weight, warning_weight;
	bool enable_tag_override;
	enum check_status status; /* the status of the worst check */
	unsigned n_tags, n_meta, n_tagged_addresses, n_checks;
	const char **tags;
	struct instance_meta *meta;
	struct instance_tagged_address *tagged_addresses;
	struct instance_check *checks;

	/* The copy maintains these fields. */
	bool is_local;
	bool is_confirmed;  /* The store has the instance. */
	bool is_replaced;   /* Only a query for its tags can still return the instance; see copy.h. */
	uint64_t absent_ms; /* the time in contact with a leader since the store had it */
	uint64_t grace_ms;  /* When absent_ms exceeds this time, another instance may replace this one. */
};

/* Returns an instance, which the caller frees with free(), or NULL if the record is malformed. */
struct instance *instance_decode(const char *record, size_t size);
bool instance_has_tag(const struct instance *instance, const char *tag); /* Tags ignore case. */
struct ip_address ip_address_parse(const char *text);
bool instance_is_node_name(const char *text);
size_t record_unpadded_size(const char *record, size_t size);

/* An agent that runs out of memory aborts, and its next start continues from its files. That is safer than answering from a part of the
 * catalog. */
static inline void *must_have(void *allocation)
{
	raft_assert(allocation != NULL);
	return allocation;
}

#endif
