/*
 * Joins client leases to their anchor keys. Clients name a lease only through its anchor, so prefixes, quotas, listings and watches apply
 * to leases as they do to keys. Every live client lease has exactly one anchor, which stores its TTL and its delay.
 */
#ifndef RAFT_KV_KV_STORE_ANCHOR_H
#define RAFT_KV_KV_STORE_ANCHOR_H

#include "kv/store/state.h"

/* Returns the id of the live lease whose anchor is `record`, or 0. `record` may be NULL. */
uint64_t kv_anchor_lease(const struct kv_store *store, const struct kv_record *record);
/* Does the same for the record of `key`. */
uint64_t kv_anchor_find(const struct kv_store *store, const uint8_t *key, size_t key_size);
/* Returns the anchor of the client lease, or NULL if the lease has ended and its anchor is gone. */
const struct kv_record *kv_anchor_of(const struct kv_store *store, uint64_t lease);
/* Sets the lease of `content`, whose attachment is set, to the live client lease `lease` or to its delay. */
void kv_anchor_attach(const struct kv_store *store, uint64_t lease, struct kv_content *content);
/* If `record` is an anchor, this ends its lease and starts its delay. Call it before the record is removed or loses its lease. */
void kv_anchor_drop(struct kv_store *store, const struct kv_record *record);
/* Returns true if the record belongs to a lease that has ended, so that it awaits its removal, or lingers. */
bool kv_record_is_orphaned(const struct kv_store *store, const struct kv_record *record);
/* Returns the id under which the index of leased keys lists the record, or 0 if it has no lease. */
uint64_t kv_record_index_id(const struct kv_record *record);
/* Returns true if the record's attributes are valid, and fit the kind of its lease. */
bool kv_record_is_attached_properly(const struct kv_record *record);

#endif
