/*
 * A trial is a copy of the store on which operations can run without any effect on the original, or on its watchers. It shares the
 * copy-on-write trees, so it costs a copy of the table of leases, and of the nodes and records that the operations change.
 */
#ifndef RAFT_KV_KV_STORE_TRIAL_H
#define RAFT_KV_KV_STORE_TRIAL_H

#include "kv/store/state.h"

/* The trial has the keys and the leases of `store`, but neither its sessions nor its applications. */
void kv_trial_begin(const struct kv_store *store, struct kv_store *ret_trial);
/* Frees the trial, and charges its work to `store`. */
void kv_trial_end(struct kv_store *store, struct kv_store *trial);

#endif
