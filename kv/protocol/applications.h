/*
 * What applications use of the cluster: the rows in KV_REQUEST_USAGE and in the reply to KV_REQUEST_APPLICATIONS. An application is a section
 * [socket NAME] of raft.conf. Pure functions over bytes.
 *
 * A row: max, bytes, keys, connections, requests_per_s as u64; the name in 72 bytes and the prefix in 256, both padded with zeros.
 */
#ifndef KV_APPLICATIONS_H
#define KV_APPLICATIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_APPLICATIONS_MAX 64u
#define KV_APPLICATION_NAME_SIZE 72u
#define KV_APPLICATION_PREFIX_SIZE 256u
#define KV_APPLICATION_SIZE (5u * 8u + KV_APPLICATION_NAME_SIZE + KV_APPLICATION_PREFIX_SIZE)
#define KV_USAGE_EVERY_MS                                                                                              \
	2000u /* a bridge reports at this interval while its applications have connections or requests */

struct kv_application {
	uint64_t max;	/* its quota in bytes; 0: none */
	uint64_t bytes; /* of the keys with its prefix, as in struct kv_usage */
	uint64_t keys;
	uint64_t connections;
	uint64_t requests_per_s;
	char name[KV_APPLICATION_NAME_SIZE];
	char prefix[KV_APPLICATION_PREFIX_SIZE]; /* "": all keys */
};

struct kv_applications {
	unsigned n;
	struct kv_application rows[KV_APPLICATIONS_MAX];
};

/* The row with this name, or a new one that has only name and prefix. NULL: the table is full. */
struct kv_application *kv_applications_add(struct kv_applications *applications, const char *name, const char *prefix);

/* Writes n * KV_APPLICATION_SIZE bytes. */
void kv_applications_encode(uint8_t *data, const struct kv_applications *applications);
bool kv_applications_decode(const uint8_t *data, size_t size, struct kv_applications *ret_applications);

#endif
