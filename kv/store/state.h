/*
 * The internal structures of the store and its snapshots. Code outside kv/store must use store.h instead.
 */
#ifndef RAFT_KV_KV_STORE_STATE_H
#define RAFT_KV_KV_STORE_STATE_H

#include "kv/store/apps.h"
#include "kv/store/changes.h"
#include "kv/store/deadlines.h"
#include "kv/store/lease.h"
#include "kv/store/session.h"
#include "kv/store/store.h"
#include "kv/store/tree/prefetch.h"

/* A growable scratch buffer that is reused between commands. */
struct kv_buffer {
	uint8_t *bytes;
	size_t size, capacity;
};

/* What the last KV_RECORD_LAG has recorded. Both numbers are 0 if there is no lag. */
struct kv_lag {
	uint64_t ms;
	uint64_t time_ms; /* the timestamp of that entry */
};

struct kv_store {
	struct kv_tree tree;
	struct kv_sessions sessions;
	struct kv_deadlines deadlines;
	struct kv_leases leases;
	struct kv_lag lag;
	struct kv_apps *apps;	  /* NULL until the first application is defined */
	struct kv_buffer results; /* encoded results of the last transaction */
	struct kv_buffer value;	  /* scratch space in which APPEND and OVERWRITE build the new value */
	uint64_t hash;		  /* sum of the hashes of all records; sessions and leases are hashed separately */
	uint64_t keys;
	uint64_t key_bytes;
	uint64_t value_bytes;
	uint32_t value_size_peak; /* No stored value is larger than this. The number never falls, and is not replicated. */
	uint64_t attributed;	  /* number of keys that have attributes */
	/* An operation of feature level 7 has been applied. This is never reset, and also covers the cached results of such operations. */
	bool extended;
	bool http_converted; /* HTTP gateways use leases and attributes instead of side keys (kv/format/http_layout.h). */
	uint64_t applied;
	uint64_t effort;
	/* Total bytes of records that were overwritten or removed. A snapshot holds at most what was replaced since it was taken, and
	 * the nodes. */
	uint64_t replaced;
	uint64_t expired, transactions;	      /* statistics since this process started; not replicated */
	struct kv_expiry_outcome last_expiry; /* not replicated */
	uint64_t last_spared_bytes;	      /* not replicated */
	struct kv_changes changes;	      /* change history for watchers; not replicated */
	struct kv_guesses guesses;	      /* the tree positions of the keys that were last prefetched; not replicated */
	void (*on_progress)(void);
};

struct kv_snapshot {
	struct kv_node *root; /* the root of the key tree, to which the snapshot owns one reference; NULL for an empty store */
	uint64_t applied;
	uint64_t hash; /* hash of the whole state, including sessions and leases */
	uint64_t keys;
	uint64_t record_bytes; /* total serialized size of all records */
	uint64_t kept_replies; /* number of replies that all sessions cache for retries */
	uint64_t deadlines;    /* number of keys with a TTL */
	struct kv_shift shift;
	struct kv_lag lag;
	struct kv_leases leases; /* a copy of the lease table, without the index of keys by lease */
	uint8_t *apps;		 /* the encoded table of applications, or NULL if it is empty */
	uint32_t apps_size;
	bool has_extended_apps; /* `apps` has the extended encoding */
	bool extended, http_converted;
	bool has_lease_owners;
	bool has_nonces;		/* at least one session has a nonce */
	bool has_transactions;		/* at least one cached reply belongs to a transaction */
	struct kv_result_cache results; /* the snapshot owns one reference to this tree */
	uint32_t session_count;
	struct kv_session sessions[]; /* least recently used session first */
};

/* Adds a newly inserted record to the store's counters and hash. */
static inline void kv_store_count(struct kv_store *store, const struct kv_record *record)
{
	store->keys++;
	if (kv_record_has_attributes(record)) {
		store->attributed++;
		kv_apps_count(store->apps, record, 1);
	}
	store->key_bytes += kv_record_key_size(record);
	store->value_bytes += kv_record_value_size(record);
	if (kv_record_value_size(record) > store->value_size_peak)
		store->value_size_peak = kv_record_value_size(record);
	store->hash += kv_record_hash(record);
}

static inline uint64_t kv_store_deadline(const struct kv_store *store, const struct kv_record *record)
{
	return kv_shift_add(store->deadlines.shift, kv_record_deadline(record));
}

/* Returns true if the key at `path` is still stored, although its TTL has run out by `time_ms`. */
static inline bool kv_store_is_overdue(const struct kv_store *store, const struct kv_path *path, uint64_t time_ms)
{
	return path->found && kv_record_has_deadline(kv_path_record(path)) && kv_store_deadline(store, kv_path_record(path)) <= time_ms;
}

/* Returns the content of a record, for a write that changes a part of it. The value and the holder point into the record. */
static inline struct kv_content kv_store_content(const struct kv_store *store, const struct kv_record *record)
{
	return (struct kv_content){.value = kv_record_value(record),
				   .value_size = kv_record_value_size(record),
				   .revision = kv_record_revision(record),
				   .deadline = kv_store_deadline(store, record),
				   .lease = kv_record_lease(record),
				   .attributes = kv_record_attributes(record)};
}

/* Charges one work unit for a key, plus one unit per KV_EFFORT_BYTES bytes processed. */
static inline void kv_store_count_effort(struct kv_store *store, uint64_t bytes)
{
	store->effort += 1 + bytes / KV_EFFORT_BYTES;
}

/* The weight of key bytes in the work count. It is high because a write compares, copies and hashes its key repeatedly. */
#define KV_EFFORT_KEY_WEIGHT 8u

/* These functions write or remove the key at `path`, which must come from a seek with no later change to the tree. */
void kv_store_write(struct kv_store *store, struct kv_path *path, const uint8_t *key, size_t key_size, const struct kv_content *content);
void kv_store_remove(struct kv_store *store, struct kv_path *path);

/* Like kv_store_write, but also reports the write to watchers, as a put of the entry that is being applied. */
void kv_store_write_reported(struct kv_store *store, struct kv_path *path, const uint8_t *key, size_t key_size,
			     const struct kv_content *content);

/* What one entry has removed so far. KV_REMOVED_KEYS_MAX and KV_REMOVED_SIZE_MAX limit it. */
struct kv_removal {
	uint64_t keys, bytes;
	uint64_t key_bytes; /* This has no limit of its own. */
};

static inline bool kv_removal_has_capacity(const struct kv_removal *removal)
{
	return removal->keys < KV_REMOVED_KEYS_MAX && removal->bytes < KV_REMOVED_SIZE_MAX;
}

/* Deletes or detaches the keys of an ended lease. Returns false if the limits of the entry leave some of them. */
bool kv_store_release(struct kv_store *store, uint64_t lease, struct kv_removal *removal);

/* Runs a transaction whose steps have already been validated. */
struct kv_reply kv_store_transact(struct kv_store *store, uint64_t index, uint64_t time_ms, const struct kv_command *command);
/* Removes the key at `path`, and reports its expiry to watchers. */
void kv_store_expire_key(struct kv_store *store, struct kv_path *path, const uint8_t *key, size_t key_size);
/* Expires the overdue keys that the command names, in their order, until their values reach KV_TOUCHED_SIZE_MAX. Returns false if that
 * limit leaves some of them. */
bool kv_store_expire_named(struct kv_store *store, uint64_t time_ms, const struct kv_command *command);
/* Executes a KV_EXPIRE command. */
void kv_store_expire(struct kv_store *store, uint64_t time_ms);
/* Executes a KV_EVICT command, and returns the number of evicted keys. */
uint64_t kv_store_evict(struct kv_store *store, const struct kv_command *command);

#endif
