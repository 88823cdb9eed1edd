/*
 * Simulated client hosts, each with a bridge and client programs. The code of raft-bridge is real. Only sockets and clocks are simulated.
 *
 *   hosts.c          the bridge's loop, its sockets, and its faults: it is paused, cut off, stopped slowly, killed and restarted
 *   host_links.c     connections between a bridge and the members, and the members' handling of requests
 *   host_programs.c  programs that pipeline requests, watch keys and subscribe, and checks of their replies
 *   host_locks.c     programs that take locks
 *   host_tenants.c   programs that watch quiet prefixes, and must not find their watches silent
 */
#ifndef RAFT_KV_TESTS_SIM_CLIENTS_HOSTS_H
#define RAFT_KV_TESTS_SIM_CLIENTS_HOSTS_H

#include "tests/sim/model/model.h"
#include "tests/sim/sim.h"

#include "kv/protocol/request.h"

#define SIM_HOSTS_MAX 3u
#define SIM_HOST_CLIENT 64u /* first client id used for hosts in request ids and events */

void sim_hosts_new(struct sim *sim);
void sim_hosts_free(struct sim *sim);
void sim_hosts_event(struct sim *sim, unsigned client); /* handles a SIM_CLIENT event addressed to a host */
/* Passes a member's result for a request to the host that sent it. For a read, `answer` says only whether the read may now be executed. */
void sim_hosts_answer(struct sim *sim, uint64_t ticket, const struct kv_answer_body *answer);
/* Passes the reply to a waiting watch request (changes_reply) to the host that sent it. */
void sim_hosts_changed(struct sim *sim, unsigned member, unsigned client, uint64_t id, const uint8_t *page, size_t size);
/* Starts or ends the quiet tenants. While they run, a page of changes covers only about `page_entries` log entries. */
void sim_hosts_set_tenants(struct sim *sim, bool run, unsigned page_entries);
/* Fails the run unless the watch of the prefix tenant/NUMBER/ has reached this log entry on every host where it runs. */
void sim_hosts_check_tenant(struct sim *sim, unsigned number, uint64_t index);
/* Tells the tenants that there has been no quorum until now. */
void sim_hosts_excuse_silence(struct sim *sim);
void sim_hosts_restart_bridge(struct sim *sim, unsigned host, uint64_t down_us);
/* Called once for each log entry, after the reference model has applied it. */
void sim_hosts_modelled(struct sim *sim, uint64_t index, const struct kv_command *command, const struct model_effect *effect);
bool sim_hosts_wait(const struct sim *sim); /* true if a bridge still has connections, requests, held keys or watches */
/* Checks at the end of a run that no bridge has connections, requests, held keys or watches left. */
void sim_hosts_check_calm(const struct sim *sim);

#endif
