/*
 * Clients that watch keys: watchers.c. They go from member to member, and compare every page of changes with what the model did.
 */
#ifndef RAFT_KV_SIM_WATCHERS_H
#define RAFT_KV_SIM_WATCHERS_H

#include "tests/sim/sim.h"

#include "daemon/changes.h"

void sim_watchers_new(struct sim *sim);
void sim_watchers_free(struct sim *sim);
/* A watcher asks the member for the next page. 1, or 0 when there was nothing to do. */
int sim_watchers_ask(struct sim *sim, unsigned member, uint64_t seed);
/* The member has ended a turn: it answers those that wait. */
void sim_watchers_turn(struct sim *sim, unsigned member);
/* After the calm: every change can be told. */
void sim_watchers_check_calm(struct sim *sim);

/* The number-th watcher that has a position; NULL: there are no more. */
const struct kv_watch *sim_watchers_get(const struct sim *sim, unsigned number);
/* restored.c: the watchers turn to a cluster that was made from this backup. */
void sim_watchers_restored(struct sim *sim, uint64_t applied, const uint8_t *bytes, size_t size);

struct changes_source sim_changes_source(const struct sim_member *member);

#endif
