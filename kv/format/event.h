/* One change of a key, or one published message, as the store records it and as watchers receive it. */
#ifndef RAFT_KV_KV_FORMAT_EVENT_H
#define RAFT_KV_KV_FORMAT_EVENT_H

#include "kv/format/attributes.h"

#include <stdbool.h>
#include <stdint.h>

enum kv_event_kind {
	KV_EVENT_PUT = 1,      /* the key was given a value */
	KV_EVENT_DELETE = 2,   /* the key was removed */
	KV_EVENT_EXPIRE = 3,   /* the key was removed because its TTL or its lease expired */
	KV_EVENT_TIME = 4,     /* the key got a new TTL; its value and revision are unchanged */
	KV_EVENT_TIMELESS = 5, /* the key's TTL was removed; its value and revision are unchanged */
	KV_EVENT_MESSAGE = 6,  /* a message was published with KV_STEP_PUBLISH; no key changed */
};

/* A KV_EVENT_DELETE with this cause is an eviction. */
#define KV_CAUSE_EVICTION 255U

struct kv_event {
	uint64_t index;	    /* log index of the entry that made the change; for a put, also the key's new revision */
	uint8_t kind;	    /* enum kv_event_kind */
	uint8_t cause;	    /* the enum kv_step_operation that made the change, KV_CAUSE_EVICTION, or 0 */
	bool timed;	    /* the event is a put that also set a TTL */
	bool value_is_lost; /* the put's value has been dropped from the history */
	uint16_t key_size;
	uint32_t value_size; /* only PUT and MESSAGE have a value */
	const uint8_t *key;
	const uint8_t *value;
	struct kv_details details; /* the lease and the attributes after a put; lease_left_ms is always 0 */
};

#endif
