/* Evaluates the condition of a step. transaction.h describes each condition. */
#ifndef RAFT_KV_KV_STORE_EXECUTOR_CONDITION_H
#define RAFT_KV_KV_STORE_EXECUTOR_CONDITION_H

#include "kv/format/transaction.h"
#include "kv/store/state.h"

/* Returns true if the record, which may be NULL, was locked and is free now. */
bool kv_record_is_released(const struct kv_record *record);
/* `record` is the record of the step's key, or NULL if that key does not exist. */
bool kv_condition_holds(const struct kv_store *store, const struct kv_record *record, const struct kv_step *step);

#endif
