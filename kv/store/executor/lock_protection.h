/*
 * Rejects the writes that would end a lock or a lease by accident. kv/README.md has the rule, which applies to the entries that have
 * kv_command.protects_locks.
 */
#ifndef RAFT_KV_KV_STORE_EXECUTOR_LOCK_PROTECTION_H
#define RAFT_KV_KV_STORE_EXECUTOR_LOCK_PROTECTION_H

#include "kv/format/lock_conflict.h"
#include "kv/store/state.h"

struct kv_named_key {
	const uint8_t *bytes;
	size_t size;
};

/* The keys whose revision, value or lease a transaction names, in sorted order. They are collected only if the transaction meets a lock,
 * or has a CLEAR. The owner frees `keys`. */
struct kv_named_keys {
	struct kv_named_key *keys;
	size_t n;
};

/* Returns KV_LOCK_NONE unless the record is a lock or an anchor whose lease is alive. `record` may be NULL. */
enum kv_lock_kind kv_record_lock_kind(const struct kv_store *store, const struct kv_record *record);

/* Returns true if the transaction's step on the key of `record` would end a lock that the transaction does not name. */
bool kv_step_breaks_lock(struct kv_store *store, const struct kv_command *command, const struct kv_step *step,
			 const struct kv_record *record, struct kv_named_keys *named);
/* Returns the first lock that one of the operations would end although the transaction does not name it, or NULL. Call this before the
 * first write. */
const struct kv_record *kv_find_broken_lock(struct kv_store *store, const struct kv_command *command, struct kv_steps operations,
					    struct kv_named_keys *named);

enum kv_sparing {
	KV_SPARING_NONE,
	KV_SPARING_LOCK,
	KV_SPARING_DELAY, /* The key is the companion that gives the lock of a live HTTP session its lock-delay. */
};
/* Returns why a CLEAR must leave the record in the store. */
enum kv_sparing kv_clear_spares(struct kv_store *store, const struct kv_record *record, const struct kv_named_keys *named);

/* Makes the conflict with this lock the only result of the entry. */
void kv_report_lock(struct kv_store *store, uint64_t time_ms, const struct kv_record *lock);

#endif
