/*
 * Proves for the usual atomic transactions that the store will complete all their operations, so that they need no trial (trial.h).
 * The proof only reads the store. It is not exact: where an operation depends on an earlier one in an unusual way, it gives up.
 */
#ifndef RAFT_KV_KV_STORE_EXECUTOR_FORECAST_H
#define RAFT_KV_KV_STORE_EXECUTOR_FORECAST_H

#include "kv/format/transaction.h"
#include "kv/store/state.h"

/* Returns true only if no operation will be skipped or cut short. `touched` is what the checks have used of KV_TOUCHED_SIZE_MAX. */
bool kv_operations_surely_complete(struct kv_store *store, struct kv_steps operations, uint64_t touched);

#endif
