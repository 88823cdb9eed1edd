/*
 * The parts of `raftctl invite` and `raftctl join`. daemon/raftctl/README.md, "Joining with a token", describes the steps.
 * All functions print their errors, and return an exit status.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_JOIN_JOIN_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_JOIN_JOIN_H

#include "common/keys/invitation.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/verbs/setup/join/token.h"

/* Reaching the cluster with a token (trade.c) --------------------------------------------------------- */

/* Lists the token's endpoints as members, so that raftctl can connect to them. A token lacks their ids, so they are numbered from 1. */
void trade_make_config(const struct token *token, struct config *ret);

/* Makes credentials that prove `private_key` to the token's cluster. */
int trade_make_credentials(const struct token *token, const struct key *private_key, struct client_credentials *ret)
	__attribute__((warn_unused_result));

/* Finds the address from which this host reaches the token's cluster. */
int trade_find_address(const struct token *token, char ret[KEY_COMMENT_MAX + 1]) __attribute__((warn_unused_result));

/* Trades the invitation for the host's keys, and waits until they are committed. ctl->config then has the endpoints of the token and the
 * leader, under made-up ids. CTL_TIMEOUT means that the cluster may have the keys. After other errors, this call has added none. */
int trade_run(struct ctl *ctl, const struct token *token, const struct key_trade *keys) __attribute__((warn_unused_result));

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
/* Names the keys that the host may still have under another name or address. This is no error, because the token is valid anyway. */
void replace_warn_of_other_keys(struct ctl *ctl, const struct replaced_host *host);

#endif
