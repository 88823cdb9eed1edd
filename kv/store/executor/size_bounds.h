/*
 * Proves for the usual transactions that no operation will exceed a size limit (kv_result_exceeds_limit), so that they need no trial
 * (trial.h). Both functions compute upper bounds. If they return false, the transaction may still fit.
 */
#ifndef RAFT_KV_KV_STORE_EXECUTOR_SIZE_BOUNDS_H
#define RAFT_KV_KV_STORE_EXECUTOR_SIZE_BOUNDS_H

#include "kv/format/transaction.h"
#include "kv/store/state.h"

/* Takes constant time, because it assumes that every key has the largest value of the store. */
bool kv_command_is_small(const struct kv_store *store, const struct kv_command *command);
/* Looks up the key of each operation. `touched` is what the checks have used of KV_TOUCHED_SIZE_MAX. */
bool kv_operations_surely_fit(struct kv_store *store, struct kv_steps operations, uint64_t touched);

#endif
