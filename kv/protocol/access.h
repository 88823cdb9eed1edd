/*
 * Who may ask a member for what, at ports that use keys: one table, a row for each type of request. Pure.
 */
#ifndef KV_ACCESS_H
#define KV_ACCESS_H

#include <stdint.h>

/* What the sender's key makes it. Bits. */
enum kv_caller {
	KV_CALLER_CLIENT = 1,
	KV_CALLER_OPERATOR = 2,
	KV_CALLER_MEMBER = 4, /* another member of the cluster, or its host */
	KV_CALLER_ITSELF = 8, /* the member that is asked, or its host */
};
#define KV_CALLER_ANYBODY UINT32_MAX /* ports without keys */

/* The bits of those that may make requests of this type: enum kv_request_type. */
unsigned kv_access_callers(uint8_t type);
/* What such a request does, after "may not". */
const char *kv_access_verb(uint8_t type);

#endif
