/* Decides whether the leases that a transaction may grant fit the limits of the cluster and of their applications. */
#ifndef RAFT_KV_KV_STORE_EXECUTOR_GRANT_LIMITS_H
#define RAFT_KV_KV_STORE_EXECUTOR_GRANT_LIMITS_H

#include "kv/format/transaction.h"
#include "kv/store/state.h"

/* Returns the owner (lease_owners.h) of the leases that the command grants, or 0. */
uint32_t kv_grant_owner(const struct kv_command *command);
/* If a GRANT exceeds a limit, this returns false and sets *ret_result to the only result of the transaction. */
bool kv_grants_fit(struct kv_store *store, const struct kv_command *command, struct kv_result *ret_result);

#endif
