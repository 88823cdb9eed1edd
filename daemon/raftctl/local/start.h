/* Starts a host's programs, for `raftctl init --start` and `raftctl join`. All functions print their errors, and return an exit status. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_START_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_START_H

#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/local/previous.h"

#define START_TIMEOUT_MS 30000U		       /* the default of --timeout, for each step of init --start and join */
#define START_CLUSTER_LINES "bootstrap = no\n" /* Both commands write this into [cluster]. */

/* Starting the programs of this host (start.c) -------------------------------------------------------- */

/* Returns an error unless this host could listen on these endpoints. `listen` is the member's setting, or NULL. */
int start_check_endpoints(const char *peer, const char *client, const char *listen) __attribute__((warn_unused_result));
/* Makes a running bridge load the new files. For another cluster, it also forgets the previous one. */
int start_renew_bridge(const struct ctl *ctl, bool is_other_cluster) __attribute__((warn_unused_result));
/* Disables the units of the members that this host has in its previous raft.conf. They could not start with the new files. */
int start_disable_previous(struct previous_setup *previous) __attribute__((warn_unused_result));
/* Prints the commands that undo start_renew_bridge and start_disable_previous, once the previous files are back. */
void start_print_undo(const struct previous_setup *previous);
/* Enables and starts the unit of one member, and no other unit. */
int start_member_unit(uint64_t id) __attribute__((warn_unused_result));
/* Stops the unit of a member that has left the cluster. */
int start_stop_member(uint64_t id) __attribute__((warn_unused_result));
/* Enables and starts the bridge, and the member unless `id` is 0. The units use only the default raft.conf, so for another file this
 * function prints the commands. */
int start_units(struct ctl *ctl, uint64_t id) __attribute__((warn_unused_result));
/* Returns true if authorized_keys is a copy from a cluster's log, or has the keys of members other than `id`. That outlasts the data. */
bool start_was_bootstrapped(const struct ctl *ctl, uint64_t id);
/* Starts this member of raft.conf, and creates the cluster unless this host has done so before. */
int start_cluster(struct ctl *ctl, uint64_t id) __attribute__((warn_unused_result));

/* Recognising a reinstalled host (former_peers.c) ----------------------------------------------------- */

/* Listens at this peer endpoint for three seconds. *ret_address gets the address from which a member connects, or "". */
int former_peers_find(const char *endpoint, struct fixed_string *ret_address) __attribute__((warn_unused_result));
/* Works like former_peers_find, and returns an error for `init --start` if a member connects. */
int former_peers_check(const char *endpoint) __attribute__((warn_unused_result));

#endif
