/* The name by which a sync appears in turns and records, and the texts that show such names and keys. */
#ifndef RAFT_KV_BRIDGE_SYNC_IDENTITY_H
#define RAFT_KV_BRIDGE_SYNC_IDENTITY_H

#include "common/base/fixed_string.h"

/* The fields have only printable ASCII, because they are printed to a terminal, and any client that can write the keys can set them. */
struct sync_identity {
	char host[HOST_NAME_MAX + 1], machine_id[33], unit[NAME_MAX + 1];
};

/* Returns HOST/MACHINE_ID/UNIT. Either of the first two alone is often the same on several hosts. */
struct fixed_string sync_own_name(const char *unit);
struct sync_identity sync_identity_parse(const char *name);
/* Returns "UNIT on HOST". */
struct fixed_string sync_identity_describe(const char *name);

/* Returns the text as a word of the line protocol, which cannot control a terminal either. The text is at most as long as a key. */
struct fixed_string sync_word(const char *text);
/* Returns a shell command that deletes the key. */
struct fixed_string sync_delete_command(const char *key);

#endif
