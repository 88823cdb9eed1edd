/*
 * Edits the members and their ports in the text of a valid raft.conf. Unrelated lines and comments stay as they are.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_CONF_EDIT_H
#define RAFT_KV_BRIDGE_RAFTCTL_CONF_EDIT_H

#include "daemon/config/config.h"
#include "kv/protocol/admin.h"

#include <stdbool.h>
#include <stddef.h>

struct conf_text {
	char *text; /* The caller frees the text, also after an error. */
	size_t len;
	bool is_changed; /* The new text differs from the configuration file. Only conf_edit_members sets this flag. */
};

/* Reads the raft.conf at `path`, and returns its text edited to list the members in `membership`. Prints each edit on stdout. An
 * also_peer or also_client line gives a member a second address, and is dropped if that address has become the member's main address. */
int conf_edit_members(const char *path, const struct kv_membership *membership, bool drop_keyed_ports,
		      struct conf_text *ret) __attribute__((warn_unused_result));

/* Gives each member a second peer port and client port, `shift` above its present ports, by adding the settings keyed_ports, also_peer
 * and also_client. A running cluster needs both pairs of ports while it switches to authentication by access keys. */
int conf_edit_second_ports(const struct conf_text *old, const struct config *config, unsigned shift,
			   struct conf_text *ret) __attribute__((warn_unused_result));

/* Returns the smallest multiple of ten that can be added to every member's ports so that all resulting ports are unused. Returns 0 if
 * there is no such number. */
unsigned conf_edit_find_shift(const struct config *config);

/* Copies the endpoint with its port raised by `shift`. Returns false if the endpoint has no port. */
bool conf_edit_shift(const char *endpoint, unsigned shift, char ret[CONFIG_ENDPOINT_MAX + 1]);

#endif
