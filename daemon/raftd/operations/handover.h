/* Decides when a leader that is stopping may exit. The simulator's members follow the same rule. */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_HANDOVER_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_HANDOVER_H

#include "daemon/replicator/replicator.h"

/* ZeroMQ gets this time to send the last replies before the process exits. */
#define HANDOVER_LINGER_US 50000U

/* `led_term` is the term in which the member began to transfer its leadership. */
bool handover_is_over(const struct replicator_status *status, uint64_t led_term);

#endif
