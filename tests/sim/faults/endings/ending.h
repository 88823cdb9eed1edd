/* Helpers for the tests at the end of a run, each of which gives a healthy and idle cluster a single fault. */
#ifndef RAFT_KV_TESTS_SIM_FAULTS_ENDINGS_ENDING_H
#define RAFT_KV_TESTS_SIM_FAULTS_ENDINGS_ENDING_H

#include "tests/sim/faults/fault_steps.h"

/* Returns the longest configured election timeout, which is the unit of time in these tests. */
uint64_t ending_timeout_us(const struct sim *sim);
/* Runs the world until the condition holds. After n_timeouts the run fails with the message `what`. */
void ending_await(struct sim *sim, bool (*holds)(const struct sim *sim), unsigned n_timeouts, const char *what);
/* Returns NULL if no member leads. */
const struct raft_status *ending_leader(const struct sim *sim);
/* Returns true if a leader has committed its whole log. */
bool ending_is_committed(const struct sim *sim);
/* Returns true if all running members have also applied that log. */
bool ending_is_settled(const struct sim *sim);
/* Returns true if the cluster is settled, has a quorum without its leader, and the run's own delays leave the heartbeats a margin. */
bool ending_can_begin(const struct sim *sim);
/* Tells all other running members, within a quarter of a heartbeat interval, that their connection to the peer has opened or closed. */
void ending_report_connection(struct sim *sim, unsigned peer, bool is_up);

#endif
