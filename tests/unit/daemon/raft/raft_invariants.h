/*
 * These functions check the invariants of the consensus core, as LogCabin's RaftConsensusInvariants do, and abort if one is broken. The
 * unit tests and the simulator call them after each step. They change nothing.
 */
#ifndef RAFT_KV_TESTS_UNIT_DAEMON_RAFT_RAFT_INVARIANTS_H
#define RAFT_KV_TESTS_UNIT_DAEMON_RAFT_RAFT_INVARIANTS_H

#include "daemon/raft/raft.h"

void raft_check_invariants(const struct raft *core);
/* Asserts that the core has made a legal state transition in handling one event. For example, the term, the commit index and the
 * match indexes must not decrease. */
void raft_check_delta(const struct raft_status *before, const struct raft_status *after);

#endif
