/*
 * Hosts with a bridge and its programs. They run the engine, the codecs and front/ of raft-bridge; only sockets and clocks are simulated.
 *
 *   hosts.c          the bridge's loop, its sockets, and its faults: it is paused, cut off, killed and restarted
 *   host_links.c     frames between a bridge and the members, and what members do with them
 *   host_programs.c  programs that pipeline requests, watch keys and subscribe; what they may be told
 *   host_locks.c     programs that hold keys
 */
#ifndef RAFT_KV_SIM_HOSTS_H
#define RAFT_KV_SIM_HOSTS_H

#include "tests/sim/model.h"
#include "tests/sim/sim.h"

#include "kv/protocol/request.h"

#define SIM_HOSTS_MAX 3u
#define SIM_HOST_CLIENT 64u /* their numbers as clients, in tickets and events, begin here */

void sim_hosts_new(struct sim *sim);
void sim_hosts_free(struct sim *sim);
void sim_hosts_event(struct sim *sim, unsigned client); /* SIM_CLIENT */
/* A member has dealt with a ticket of a host. For a read, `answer` says only whether it was confirmed. */
void sim_hosts_answer(struct sim *sim, uint64_t ticket, const struct kv_answer_body *answer);
/* The entry was applied for the first time. */
void sim_hosts_modelled(struct sim *sim, uint64_t index, const struct kv_command *command,
			const struct model_effect *effect);
bool sim_hosts_wait(const struct sim *sim); /* for an answer */
/* Every request was answered, nobody holds a key or waits for one, and the bridges have nothing left to write. */
void sim_hosts_check_calm(const struct sim *sim);

#endif
