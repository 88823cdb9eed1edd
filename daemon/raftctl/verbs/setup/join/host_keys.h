/*
 * The keys that `raftctl join` makes for this host. They are saved in a temporary folder before the cluster sees them, so that an
 * interrupted join goes on with the same keys. All functions print their errors.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_JOIN_HOST_KEYS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_JOIN_HOST_KEYS_H

#include "common/keys/invitation.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/verbs/setup/join/token.h"

struct host_keys {
	struct fixed_string folder;   /* the folder of raft.conf */
	struct fixed_string saved_in; /* the temporary folder, whose name has the id of the invitation */
	const struct token *token;
	unsigned n;
	struct key_pair pairs[TRADE_KEYS];
	bool were_saved; /* An earlier run with this token has saved the keys, and has not finished installing them. */
};

/* Reads the keys of an earlier run, or else makes new ones. It writes nothing. */
int host_keys_open(const char *config_path, const struct token *token, struct host_keys *ret) __attribute__((warn_unused_result));
int host_keys_save(const struct host_keys *keys) __attribute__((warn_unused_result));
/* Deletes the temporary folder. */
void host_keys_discard(const struct host_keys *keys);

/* Returns true if an earlier run has begun to replace the host's files. */
bool host_keys_are_in_place(const struct host_keys *keys);
/* Replaces the host's private keys and authorized_keys. `cluster` is used only for a member. */
int host_keys_install(const struct host_keys *keys, const struct key_pair *cluster, const struct keyring *list)
	__attribute__((warn_unused_result));

#endif
