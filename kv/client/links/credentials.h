/*
 * The credential with which a bridge or raftctl connects to members: its private key and the cluster's public keys.
 *
 * This module must not know who the members are, or where problems are reported.
 */
#ifndef RAFT_KV_KV_CLIENT_LINKS_CREDENTIALS_H
#define RAFT_KV_KV_CLIENT_LINKS_CREDENTIALS_H

#include "common/config/config.h"
#include "common/keys/keys.h"
#include "common/transport/transport.h"

#include <stdbool.h>

struct client_credentials {
	const char *role; /* the role of the private key: "client", "operator", or NULL for any other file */
	/* This is the path of operator.key if that key was chosen by default, so that deleting it selects another key. Otherwise it is "".
	 */
	char optional_file[KEY_PATH_SIZE];
	struct transport_keys keys; /* the keys for the transport; keys.n_cluster_keys is 0 if a required key is missing */
	char why[KEY_WHY_SIZE];	    /* an error message that names the missing key and says what to do; "" if no key is missing */
};

/* Reads the keys if the configuration has ports that need them. Returns false if a needed key is missing.
 *
 * `names` is a NULL-terminated list of private key files. The first file whose key is in authorized_keys is used. On hosts without
 * members no key is listed there. Then the last existing file is used, because earlier files may be left from another cluster. If no file
 * exists, the error names the last one, which must be the one with the fewest rights. */
bool access_read(struct client_credentials *ret, const char *config_path, const struct config *config, const char *const names[]);

/* The size of the buffer for access_explain. That function writes why a member has rejected the connection and what to do, and returns the
 * buffer. */
#define ACCESS_TEXT_SIZE (KEY_PATH_SIZE + 500u)
const char *access_explain(const struct client_credentials *access, enum transport_refusal refusal, char ret[ACCESS_TEXT_SIZE]);

#endif
