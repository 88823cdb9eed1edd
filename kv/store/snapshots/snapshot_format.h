/*
 * Offsets and sizes of the fields in a serialized snapshot, shared by the writer and the loader. kv/README.md describes the format.
 */
#ifndef RAFT_KV_KV_STORE_SNAPSHOTS_SNAPSHOT_FORMAT_H
#define RAFT_KV_KV_STORE_SNAPSHOTS_SNAPSHOT_FORMAT_H

#include "kv/store/tree/node.h"

#define KV_SNAPSHOT_MAGIC "RKVS"
#define KV_SNAPSHOT_VERSION 1u
#define KV_SNAPSHOT_VERSION_NONCES 2u	    /* adds session nonces */
#define KV_SNAPSHOT_VERSION_TRANSACTIONS 3u /* adds TTLs and cached transaction results */
#define KV_SNAPSHOT_VERSION_LEASES 4u	    /* adds leases */
/* Version 5 adds the total time by which KV_MOVE_DEADLINES has moved the expiry times. Its lease table may be empty. */
#define KV_SNAPSHOT_VERSION_SHIFT 5u
#define KV_SNAPSHOT_VERSION_ATTRIBUTES 6u    /* adds client leases, attributes, applications and the HTTP layout */
#define KV_SNAPSHOT_VERSION_OWNERS 7u	     /* adds the owners of leases */
#define KV_SNAPSHOT_VERSION_EXTENDED_APPS 8u /* adds caches, passwords and the switch for Redis databases */
#define KV_SNAPSHOT_VERSION_LAG 9u	     /* adds the recorded lag of the cluster time */

enum {
	KV_SNAPSHOT_OFFSET_MAGIC = 0,
	KV_SNAPSHOT_OFFSET_VERSION = 4,
	KV_SNAPSHOT_OFFSET_RESERVED = 6,
	KV_SNAPSHOT_OFFSET_APPLIED = 8,
	KV_SNAPSHOT_OFFSET_KEYS = 16,
	KV_SNAPSHOT_OFFSET_SESSIONS = 24,
	KV_SNAPSHOT_OFFSET_RESULTS = 28, /* this field is unused before format version 3 */
	KV_SNAPSHOT_HEADER_SIZE = 32,

	KV_SNAPSHOT_SESSION_OFFSET_ID = 0,
	KV_SNAPSHOT_SESSION_OFFSET_LAST = 8,
	KV_SNAPSHOT_SESSION_OFFSET_ACKNOWLEDGED = 16,
	KV_SNAPSHOT_SESSION_OFFSET_USED = 24,
	KV_SNAPSHOT_SESSION_SIZE = 32,
	KV_SNAPSHOT_SESSION_OFFSET_NONCE = 32, /* present from version 2 on */
	KV_SNAPSHOT_SESSION_SIZE_NONCE = 40,
	KV_SNAPSHOT_REPLY_SIZE = 8,

	KV_SNAPSHOT_RESULTS_OFFSET_INDEX = 0,
	KV_SNAPSHOT_RESULTS_OFFSET_SIZE = 8,
	KV_SNAPSHOT_RESULTS_OFFSET_BYTES = 12,

	/* The KV_SNAPSHOT_LEASES_ constants describe the header of the lease table. From format version 4 on, that table precedes the
	 * keys. */
	KV_SNAPSHOT_LEASES_OFFSET_NOW = 0,
	KV_SNAPSHOT_LEASES_OFFSET_TIME = 8,
	KV_SNAPSHOT_LEASES_OFFSET_COUNT = 16,
	KV_SNAPSHOT_LEASES_OFFSET_RESERVED = 20,
	KV_SNAPSHOT_LEASES_SIZE = 24,
	KV_SNAPSHOT_LEASES_OFFSET_SHIFT = 24, /* present from version 5 on */
	KV_SNAPSHOT_LEASES_SIZE_SHIFT = 32,
	KV_SNAPSHOT_LEASES_OFFSET_GRANTED = 32, /* present from version 6 on, like the next two */
	KV_SNAPSHOT_LEASES_OFFSET_FLAGS = 40,
	KV_SNAPSHOT_LEASES_OFFSET_APPS_SIZE = 44, /* the size of the table of applications, which follows the leases */
	KV_SNAPSHOT_LEASES_SIZE_ATTRIBUTES = 48,
	KV_SNAPSHOT_LEASES_OFFSET_LAG = 48, /* present from version 9 on, like the next one */
	KV_SNAPSHOT_LEASES_OFFSET_LAG_TIME = 56,
	KV_SNAPSHOT_LEASES_SIZE_LAG = 64,
	KV_SNAPSHOT_FLAG_SHIFT = 1,
	KV_SNAPSHOT_FLAG_HTTP_CONVERTED = 2,
	KV_SNAPSHOT_LEASE_OFFSET_ID = 0,
	KV_SNAPSHOT_LEASE_OFFSET_ENDS = 8,
	KV_SNAPSHOT_LEASE_SIZE = 16,
	KV_SNAPSHOT_LEASE_OFFSET_OWNER = 16, /* present from version 7 on */
	KV_SNAPSHOT_LEASE_SIZE_OWNER = 20,

	KV_SNAPSHOT_END_OFFSET_HASH = 0,
	KV_SNAPSHOT_END_OFFSET_CHECKSUM = 8,
	KV_SNAPSHOT_END_SIZE = 16,

	/* Number of session replies that are buffered at a time. This does not affect the format. */
	KV_SNAPSHOT_REPLIES_AT_ONCE = 64,
};

/* Returns the size of the lease table's header, or 0 if this version has no lease table. */
static inline size_t kv_snapshot_leases_size(uint16_t version)
{
	if (version >= KV_SNAPSHOT_VERSION_LAG)
		return KV_SNAPSHOT_LEASES_SIZE_LAG;
	if (version >= KV_SNAPSHOT_VERSION_ATTRIBUTES)
		return KV_SNAPSHOT_LEASES_SIZE_ATTRIBUTES;
	if (version == KV_SNAPSHOT_VERSION_SHIFT)
		return KV_SNAPSHOT_LEASES_SIZE_SHIFT;
	return version == KV_SNAPSHOT_VERSION_LEASES ? KV_SNAPSHOT_LEASES_SIZE : 0;
}

static inline size_t kv_snapshot_lease_size(uint16_t version)
{
	return version >= KV_SNAPSHOT_VERSION_OWNERS ? KV_SNAPSHOT_LEASE_SIZE_OWNER : KV_SNAPSHOT_LEASE_SIZE;
}

/* The sections of a serialized snapshot, used as states by the writer and the loader. */
enum kv_snapshot_part {
	KV_SNAPSHOT_HEADER,
	KV_SNAPSHOT_SESSION,
	KV_SNAPSHOT_REPLIES,
	KV_SNAPSHOT_RESULTS,
	KV_SNAPSHOT_RESULTS_BYTES,
	KV_SNAPSHOT_LEASES,
	KV_SNAPSHOT_LEASE,
	KV_SNAPSHOT_APPS,
	KV_SNAPSHOT_RECORD,
	KV_SNAPSHOT_RECORD_BYTES, /* a record's key and value; only the loader uses this state, after it has read their sizes */
	KV_SNAPSHOT_END,
	KV_SNAPSHOT_NOTHING,
};

#endif
