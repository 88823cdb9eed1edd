/*
 * The token is a random value that tells this host from another one with the same name. The publisher keeps it in the anchor of the host's
 * lease, and makes every write conditional on it. The state folder has the token with the host's address, and the runtime folder has the
 * token alone.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_TOKEN_H
#define RAFT_KV_BRIDGE_AGENT_STORE_TOKEN_H

#include <netinet/in.h>
#include <stdbool.h>

#define TOKEN_SIZE 16u

struct host_token {
	char text[TOKEN_SIZE + 1];
	bool is_first_start; /* The runtime folder had no token, so no agent has run since the host has booted. */
};

/* Reads the token, or creates and saves one. Returns 0, or a negative errno if the runtime folder is not writable. */
int token_load(const char *state_folder, const char *runtime_folder, const char *address, struct host_token *ret);
/* Returns the address with which the token was last saved, or an empty text. */
const char *token_saved_address(const char *state_folder, char ret_address[INET6_ADDRSTRLEN]);
/* Saves this host's token and IP address for the next start. If that fails, it logs the error and returns false. */
bool token_save_address(const char *state_folder, const struct host_token *token, const char *address);
/* Removes the token from the runtime folder, as a reboot would. */
void token_end_boot(const char *runtime_folder);

#endif
