/*
 * A token is one word with everything that a new host needs to reach the cluster and to prove its invitation. The functions are pure.
 * daemon/raftctl/README.md has the layout.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_JOIN_TOKEN_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_JOIN_TOKEN_H

#include "common/config/config.h"
#include "common/keys/keys.h"

#define TOKEN_PREFIX "raftkv1_"
#define TOKEN_ENDPOINTS_MAX 5U
#define TOKEN_TEXT_SIZE 2048U

struct token {
	struct key secret; /* the private half of the invitation */
	uint64_t member;   /* the id of the new member; 0 for a client host */
	uint64_t expires_s;
	uint16_t peer_port; /* The new member listens on this port, and on the port of the first endpoint. */
	unsigned n_cluster_keys;
	struct key cluster_keys[KEYRING_CLUSTER_KEYS_MAX];
	char cluster_name[CONFIG_NAME_MAX + 1];
	unsigned n_endpoints;
	char endpoints[TOKEN_ENDPOINTS_MAX][CONFIG_ENDPOINT_MAX + 1]; /* client endpoints of members */
};

void token_format(const struct token *token, char ret[TOKEN_TEXT_SIZE]);

enum token_result {
	TOKEN_OK = 0,
	TOKEN_E_MISSING,
	TOKEN_E_TRUNCATED,
	TOKEN_E_CORRUPT,
};
/* Parses the first token in the text. Other text may surround it, and white space may interrupt it, as when a mail wraps the line. */
enum token_result token_parse(const char *text, size_t len, struct token *ret) __attribute__((warn_unused_result));

#endif
