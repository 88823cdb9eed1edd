/*
 * Simulated clients that watch keys. They move between members, and compare every reply with the changes of the reference model.
 */
#ifndef RAFT_KV_TESTS_SIM_CLIENTS_WATCHERS_H
#define RAFT_KV_TESTS_SIM_CLIENTS_WATCHERS_H

#include "tests/sim/sim.h"

#include "daemon/raftd/requests/watches.h"

void sim_watchers_new(struct sim *sim);
void sim_watchers_free(struct sim *sim);
/* Lets a random watcher ask the member for changes. Returns 1 if a request was sent, otherwise 0. */
int sim_watchers_ask(struct sim *sim, unsigned member, uint64_t seed);
/* Makes a valid request with KV_WATCH_WAIT wait at the member. */
void sim_watchers_add_wait(struct sim *sim, unsigned number, uint64_t client, uint64_t id, const uint8_t *body, size_t size);
/* Replies to the watchers and bridges that wait at this member. Called after each of the member's event loop iterations. */
void sim_watchers_turn(struct sim *sim, unsigned member);
/* Checks at the end of a run that every member can bring each watcher up to date. */
void sim_watchers_check_calm(struct sim *sim);

/* Returns the request of the n-th watcher that has a position, or NULL if there are not that many. */
const struct kv_watch *sim_watchers_get(const struct sim *sim, unsigned number);
/* Returns true if the watch must get the changes of this key. */
bool sim_watch_selects(const struct kv_watch *watch, const uint8_t *key, size_t size);
/* Checks how a cluster restored from this backup replies to the run's watchers. */
void sim_watchers_restored(struct sim *sim, uint64_t applied, const uint8_t *bytes, size_t size);

struct changes_source sim_changes_source(const struct sim_member *member);

#endif
