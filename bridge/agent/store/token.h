/*
 * The token is a random value that tells this host from another one with the same name. The publisher keeps it in the anchor of the host's
 * lease, and makes every write conditional on it.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_TOKEN_H
#define RAFT_KV_BRIDGE_AGENT_STORE_TOKEN_H

#define TOKEN_SIZE 16u

/* Reads the token from the agent's folders, or creates and saves one. Returns 0, or a negative errno if the runtime folder is not writable.
 */
int token_load(const char *state_folder, const char *runtime_folder, const char *address, char ret_token[TOKEN_SIZE + 1]);

#endif
