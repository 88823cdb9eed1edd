/*
 * The parts of `raftctl init --start`, `raftctl invite` and `raftctl join`. ../README.md, "Joining with a token", describes the steps.
 * All functions print their errors, and return an exit status.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_JOIN_JOIN_H
#define RAFT_KV_DAEMON_RAFTCTL_JOIN_JOIN_H

#include "common/keys/invitation.h"
#include "daemon/raftctl/files.h"
#include "daemon/raftctl/join/token.h"
#include "daemon/raftctl/raftctl.h"

#define JOIN_TIMEOUT_MS 30000U		      /* the default of --timeout, for each step of init --start and join */
#define JOIN_CLUSTER_LINES "bootstrap = no\n" /* Both commands write this into [cluster]. */

/* Reaching the cluster with a token (trade.c) --------------------------------------------------------- */

/* Makes credentials that prove `private_key` to the token's cluster. */
int trade_make_credentials(const struct token *token, const struct key *private_key, struct client_credentials *ret)
	__attribute__((warn_unused_result));

/* Finds the address from which this host reaches the token's cluster. */
int trade_find_address(const struct token *token, char ret[KEY_COMMENT_MAX + 1]) __attribute__((warn_unused_result));

/* Trades the invitation for the host's keys, and waits until they are committed. ctl->config then has the endpoints of the token and the
 * leader, under made-up ids. CTL_TIMEOUT means that the cluster may have the keys. After other errors, this call has added none. */
int trade_run(struct ctl *ctl, const struct token *token, const struct key_trade *keys) __attribute__((warn_unused_result));

/* Changing the membership (membership.c) -------------------------------------------------------------- */

/* Removes a member, and waits until that is committed. */
int join_remove_member(struct ctl *ctl, uint64_t id) __attribute__((warn_unused_result));
/* Adds the member as a learner, and waits until that is committed. */
int join_add_learner(struct ctl *ctl, const struct config_member *member) __attribute__((warn_unused_result));
/* Waits until the running member has the data. It then gets a vote, unless it would be the second voter. */
int join_catch_up(struct ctl *ctl, const struct config_member *member) __attribute__((warn_unused_result));

/* Starting the programs of this host (start.c) -------------------------------------------------------- */

/* Returns an error unless this host could listen on these endpoints. */
int start_check_endpoints(const char *peer, const char *client) __attribute__((warn_unused_result));
/* Makes a running bridge load the new files. */
int start_renew_bridge(const struct ctl *ctl) __attribute__((warn_unused_result));
/* Disables the unit of a member that has left the cluster. */
int start_disable_member(const struct ctl *ctl, uint64_t id) __attribute__((warn_unused_result));
/* Enables and starts the bridge, and the member unless `id` is 0. The units use only the default raft.conf, so for another file this
 * function prints the commands. */
int start_units(const struct ctl *ctl, uint64_t id) __attribute__((warn_unused_result));
/* Returns true if authorized_keys is a copy from a cluster's log, or has the keys of members other than `id`. That outlasts the data. */
bool start_was_bootstrapped(const struct ctl *ctl, uint64_t id);
/* Starts the first member in raft.conf, and creates the cluster unless this host has done so before. */
int start_cluster(struct ctl *ctl) __attribute__((warn_unused_result));

/* Recognising a reinstalled host (former_peers.c) ----------------------------------------------------- */

/* Listens at this peer endpoint for three seconds, and returns an error if a member of an existing cluster connects. */
int former_peers_check(const char *endpoint) __attribute__((warn_unused_result));

/* Revoking the keys of a replaced host (replace.c) ---------------------------------------------------- */

struct replaced_host {
	uint64_t member;		   /* 0: no host is replaced */
	char address[KEY_COMMENT_MAX + 1]; /* the host of the member's endpoints, or "" if the member was removed before */
	const struct kv_membership *membership;
};

/* Removes the member of --replace from the cluster, unless it is running. Its keys stay in `list`. */
int replace_remove_member(struct ctl *ctl, const struct keyring *list, struct replaced_host *ret) __attribute__((warn_unused_result));
/* Returns true if this line of the list is a key of the replaced host. */
bool replace_revokes(const struct replaced_host *host, const struct keyring *list, const struct key_line *line);
/* Reports which keys of `list`, the list before the change, were revoked. */
void replace_report(const struct replaced_host *host, const struct keyring *list);

#endif
