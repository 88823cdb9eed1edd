/*
 * The store's copy of the table of applications, and the limit for each application's client leases. A lease counts for every application
 * that may write its anchor, except for those without a prefix. It also counts for its owner (lease_owners.h).
 */
#ifndef RAFT_KV_KV_STORE_APPS_H
#define RAFT_KV_KV_STORE_APPS_H

#include "kv/store/store.h"

#define KV_APPS_PER_EFFORT 12U /* Checking and counting an anchor costs one unit of work for this many rows. */

struct kv_record;

/* The number of anchors for each row of the table. It follows from the keys, so it is not part of snapshots. */
struct kv_app_anchors {
	uint32_t of_row[KV_APPS_MAX];
};

struct kv_apps {
	struct kv_app_table table;
	struct kv_app_anchors anchors;
};

/* Replaces the table by a decoded one. Returns false if out of memory. */
bool kv_apps_replace(struct kv_store *store, const struct kv_app_table *table) __attribute__((warn_unused_result));
/* Executes KV_SET_APPS or KV_SET_EXTENDED_APPS. */
struct kv_reply kv_apps_apply(struct kv_store *store, const struct kv_command *command);
void kv_apps_enable_databases(struct kv_store *store);

/* Call this with `change` 1 for each record that is added, and with -1 for each that is removed. Only anchors count. */
void kv_apps_count(struct kv_apps *apps, const struct kv_record *record, int change);
/* Returns a copy of the counts, to which kv_apps_reserve_lease adds the grants of one transaction. */
struct kv_app_anchors kv_apps_anchors(const struct kv_store *store);
/* Returns false if an anchor with this key would take an application beyond KV_APP_LEASES_MAX. */
bool kv_apps_reserve_lease(const struct kv_store *store, struct kv_app_anchors *anchors, const uint8_t *key, size_t key_size);

/* Asserts that the counts are correct. Used by tests. */
void kv_apps_check(const struct kv_store *store);

#endif
