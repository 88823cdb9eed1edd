/*
 * What the store and its snapshots are, for the files that make them: store.c, execute.c, expire.c, snapshot.c, snapshot_stream.c,
 * snapshot_load.c. Everything else uses store.h.
 */
#ifndef KV_STATE_H
#define KV_STATE_H

#include "kv/store/changes.h"
#include "kv/store/deadlines.h"
#include "kv/store/lease.h"
#include "kv/store/session.h"
#include "kv/store/store.h"
#include "kv/store/tree.h"

/* Memory that is used again and again. */
struct kv_buffer {
	uint8_t *bytes;
	size_t size, capacity;
};

struct kv_store {
	struct kv_tree tree;
	struct kv_sessions sessions;
	struct kv_deadlines deadlines;
	struct kv_leases leases;
	struct kv_buffer results; /* of the last transaction */
	struct kv_buffer value;	  /* that an operation computes */
	uint64_t hash;		  /* sum over the records; the sessions keep their own */
	uint64_t keys;
	uint64_t key_bytes;
	uint64_t value_bytes;
	uint64_t applied;
	uint64_t effort;
	uint64_t replaced;		/* see kv_store_replaced */
	uint64_t expired, transactions; /* since the start: no part of the state */
	struct kv_changes changes;	/* no part of the state */
};

struct kv_snapshot {
	struct kv_node *root; /* a reference of our own, or NULL */
	uint64_t applied;
	uint64_t hash; /* of the whole state */
	uint64_t keys;
	uint64_t record_bytes;		/* images of all records */
	uint64_t kept_replies;		/* of all sessions */
	uint64_t deadlines;		/* keys that have one */
	struct kv_shift shift;
	struct kv_leases leases;	/* without the index of their keys */
	bool has_nonces;		/* some session has one */
	bool has_transactions;		/* among the kept replies */
	struct kv_kept_results results; /* a reference of our own to the tree */
	uint32_t session_count;
	struct kv_session_image sessions[]; /* the one used the longest ago first */
};

/* Adds a record that came to the tree to the totals. */
static inline void kv_store_count(struct kv_store *store, const struct kv_record *record)
{
	store->keys++;
	store->key_bytes += kv_record_key_size(record);
	store->value_bytes += kv_record_value_size(record);
	store->hash += kv_record_hash(record);
}

static inline uint64_t kv_store_deadline(const struct kv_store *store, const struct kv_record *record)
{
	return kv_shift_add(store->deadlines.shift, kv_record_deadline(record));
}

/* Work on one key, and on so many bytes. */
static inline void kv_store_count_effort(struct kv_store *store, uint64_t bytes)
{
	store->effort += 1 + bytes / KV_EFFORT_BYTES;
}

/* A key is compared, copied and hashed several times in a search and a write. */
#define KV_EFFORT_KEY_WEIGHT 8u

/* Writes and removes at the path of the last seek up. */
void kv_store_write(struct kv_store *store, struct kv_path *path, const uint8_t *key, size_t key_size,
		    const struct kv_content *content);
void kv_store_remove(struct kv_store *store, struct kv_path *path);

/* execute.c. The steps and the command are valid. */
struct kv_reply kv_store_transact(struct kv_store *store, uint64_t index, uint64_t time_ms, const uint8_t *steps,
				  size_t size);
/* expire.c */
void kv_store_expire(struct kv_store *store, uint64_t index, uint64_t time_ms);

#endif
