/*
 * Defines which roles may send each request type to a member, on ports that require credentials.
 */
#ifndef RAFT_KV_KV_PROTOCOL_PERMISSIONS_H
#define RAFT_KV_KV_PROTOCOL_PERMISSIONS_H

#include <stdint.h>

/* The sender's role, derived from its credential. The values are bit flags. */
enum kv_caller {
	KV_CALLER_CLIENT = 1,
	KV_CALLER_OPERATOR = 2,
	KV_CALLER_MEMBER = 4,	/* The key belongs to another member of the cluster. */
	KV_CALLER_ITSELF = 8,	/* The key belongs to the member that receives the request. */
	KV_CALLER_INVITED = 16, /* The key is an invitation. */
};
#define KV_CALLER_ANYBODY UINT32_MAX /* every sender has this set of roles on a port that requires no credential */

/* Returns the kv_caller bits of the roles that may send this kv_request_type. */
unsigned kv_access_callers(uint8_t type);
/* Returns a verb phrase for the request type, to follow "may not" in an error message. */
const char *kv_access_verb(uint8_t type);

#endif
