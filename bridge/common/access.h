/*
 * The keys with which a bridge or raftctl connects to members: its private key and the cluster's public keys.
 *
 * What this must not know: who the members are, where problems are reported.
 */
#ifndef RAFT_KV_COMMON_ACCESS_H
#define RAFT_KV_COMMON_ACCESS_H

#include "daemon/config/config.h"
#include "daemon/keys/keys.h"
#include "daemon/transport/transport.h"

#include <stdbool.h>

struct access {
	const char *role;	/* of the private key: "client" or "operator" */
	struct transport_keys keys;	/* none (n_cluster_keys == 0) when something is missing … */
	char why[KEY_WHY_SIZE]; /* … which this names, with what to do; otherwise "" */
};

/* Reads the keys if the configuration has ports that use them. names: files of private keys as for key_read_private; NULL ends the list.
 * The first one whose key authorized_keys lists is used. If it lists none, as on hosts without members, the last one that exists is used:
 * the others may be left from another cluster. False: keys are needed, and something is missing. */
bool access_read(struct access *ret, const char *config_path, const struct config *config, const char *const names[]);

/* Why a member has refused the connection, and what to do: one sentence. Returns ret. */
#define ACCESS_TEXT_SIZE 400u
const char *access_explain(const struct access *access, enum transport_refusal refusal, char ret[ACCESS_TEXT_SIZE]);

#endif
