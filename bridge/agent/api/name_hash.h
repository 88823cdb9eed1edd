/* Hashes the name of a service or a node, whose case does not matter. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_NAME_HASH_H
#define RAFT_KV_BRIDGE_AGENT_API_NAME_HASH_H

#include "common/base/hash.h"
#include "kv/catalog/definition.h"

#include <ctype.h>

static inline uint64_t hash_name(const char *name)
{
	char lowercase[DEFINITION_HOST_SIZE_MAX] = "";
	size_t size = 0;
	for (; size < sizeof lowercase && name[size] != '\0'; size++)
		lowercase[size] = (char)tolower((uint8_t)name[size]);
	return hash_bytes(lowercase, size);
}

#endif
