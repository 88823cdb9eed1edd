/*
 * These functions check the invariants of the consensus core, as LogCabin's RaftConsensusInvariants do, and abort if one is broken. The
 * unit tests and the simulator call them after each step. They change nothing.
 */
#ifndef RAFT_KV_TESTS_UNIT_DAEMON_RAFT_RAFT_INVARIANTS_H
#define RAFT_KV_TESTS_UNIT_DAEMON_RAFT_RAFT_INVARIANTS_H

#include "daemon/raft/raft.h"

void raft_check_invariants(const struct raft *core);
/* Compares the statuses before and after a step. For example, the term, the commit index and the match indexes never go back. */
void raft_check_delta(const struct raft_status *before, const struct raft_status *after);

#endif
