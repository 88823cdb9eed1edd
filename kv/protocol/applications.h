/*
 * Encodes the resource usage of applications, for KV_REQUEST_USAGE and for the reply to KV_REQUEST_APPLICATIONS. An application is a
 * tenant, which `raftctl app` or a [socket NAME] section of raft.conf defines.
 *
 * A row holds max, bytes, keys, connections and requests_per_s as u64. The name (72 bytes) and the prefix (256 bytes) follow, both padded
 * with zeros.
 */
#ifndef RAFT_KV_KV_PROTOCOL_APPLICATIONS_H
#define RAFT_KV_KV_PROTOCOL_APPLICATIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_APPLICATIONS_MAX 64u
#define KV_APPLICATION_NAME_SIZE 72u
#define KV_APPLICATION_PREFIX_SIZE 256u
#define KV_APPLICATION_SIZE (5u * 8u + KV_APPLICATION_NAME_SIZE + KV_APPLICATION_PREFIX_SIZE)
/* A bridge reports usage at this interval while its applications have connections or requests. */
#define KV_USAGE_EVERY_MS 2000u

struct kv_application {
	uint64_t max;	/* quota in bytes; 0: unlimited */
	uint64_t bytes; /* memory used by the keys under `prefix`, counted as in struct kv_usage */
	uint64_t keys;
	uint64_t connections;
	uint64_t requests_per_s;
	char name[KV_APPLICATION_NAME_SIZE];
	char prefix[KV_APPLICATION_PREFIX_SIZE]; /* An empty prefix covers all keys. */
};

struct kv_applications {
	unsigned n;
	struct kv_application rows[KV_APPLICATIONS_MAX];
};

/* Returns the row with this name, and adds it with zero counters if it is missing. Returns NULL if the table is full. */
struct kv_application *kv_applications_add(struct kv_applications *applications, const char *name, const char *prefix);

/* Writes n * KV_APPLICATION_SIZE bytes. */
void kv_applications_encode(uint8_t *data, const struct kv_applications *applications);
bool kv_applications_decode(const uint8_t *data, size_t size, struct kv_applications *ret_applications);

#endif
