/*
 * Edits the text of a valid raft.conf. All other lines stay as they are, including comments.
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

/* Reads the file and returns its text with the given members. Prints each change on stdout. A line also_peer or also_client is dropped if
 * its address has become the member's main address. */
int conf_edit_members(const char *path, const struct kv_membership *membership, bool drop_keyed_ports,
		      struct conf_text *ret) __attribute__((warn_unused_result));

/* Gives each member a second pair of ports, `shift` above its first pair, by adding keyed_ports, also_peer and also_client. A running
 * cluster needs the second ports while it changes to access keys. */
int conf_edit_second_ports(const struct conf_text *old, const struct config *config, unsigned shift,
			   struct conf_text *ret) __attribute__((warn_unused_result));

/* Returns the smallest multiple of ten that moves all ports of the members to unused ports, or 0 if there is none. */
unsigned conf_edit_find_shift(const struct config *config);

/* Copies the endpoint with its port raised by `shift`. Returns false if the endpoint has no port. */
bool conf_edit_shift(const char *endpoint, unsigned shift, char ret[CONFIG_ENDPOINT_MAX + 1]);

#endif
