/*
 * The reserve is memory above store_max, which keeps locks and failovers working in a full store. The leader tries it only for a write that
 * it would otherwise reject, and ordinary writes stay rejected until the store is below store_max again.
 *
 * - Small writes that attach keys to leases may fill it. So may the keys of a small folder that holds a leased key, and those of its
 *   subfolders, because programs such as Patroni and Vault keep plain keys beside and below their lock.
 * - The applications and the records of `raftctl sync` and `raftctl app` each get an equal share of the first half, from which their
 *   present keys are subtracted. So an application that has filled the store gets no share, and only its leases work.
 *
 * The keys of a declared cache get the reserve only with a lease. Increments of stored numbers may exceed the reserve by the margin that
 * they have in a full store without a reserve (admission_full_from), so that a used reserve rejects none of them.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_RESERVE_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_RESERVE_H

#include "daemon/raftd/limits/applications.h"

uint64_t reserve_size(uint64_t store_max);
/* Returns the most by which the reserve and the increments can exceed store_max. */
uint64_t reserve_excess_max(uint64_t store_max);
/* Returns the limit for a write that does not fit into `ordinary`, which is the limit of the whole store. `size` is that of the reserve.
 * The cost of the decision is added to applications->effort. */
struct admission_limit reserve_limit(const struct admission_limit *ordinary, uint64_t size, struct applications *applications,
				     const struct kv_store *store, const struct kv_command *command);

#endif
