/*
 * Hosts whose clients hold keys: hosts.c. They run the bridge's own bridge/engine/holds.c. Hosts are paused, cut off, killed and replaced.
 */
#ifndef RAFT_KV_SIM_HOSTS_H
#define RAFT_KV_SIM_HOSTS_H

#include "model.h"
#include "sim.h"

#include "kv/request.h"

#define SIM_HOSTS_MAX 3u
#define SIM_HOST_CLIENT 64u /* their numbers as clients, in tickets and events, begin here */

void sim_hosts_new(struct sim *sim);
void sim_hosts_free(struct sim *sim);
void sim_hosts_event(struct sim *sim, unsigned client); /* SIM_CLIENT */
void sim_hosts_answer(struct sim *sim, unsigned client, uint64_t ticket, const struct kv_answer_body *body);
/* The entry was applied for the first time. */
void sim_hosts_modelled(struct sim *sim, uint64_t index, const struct kv_command *command,
			const struct model_effect *effect);
/* Nobody holds a key or waits for one, and the hosts have nothing left to write. */
void sim_hosts_check_calm(const struct sim *sim);

#endif
