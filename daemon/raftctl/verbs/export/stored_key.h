/*
 * A key as export, import and edit see it, whichever protocol has written or locked it.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_STORED_KEY_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_STORED_KEY_H

#include "daemon/raftctl/verbs/export/databases.h"
#include "daemon/raftctl/verbs/export/side_keys.h"

struct stored_key {
	struct file_key content;
	bool is_held;	   /* A client holds the key, or it belongs to the HTTP gateway or to sync. It must not be written. */
	bool is_ephemeral; /* The key ends with its holder or is reserved, so it is not exported. */
};

/* The result points into the item. */
struct stored_key stored_key_of(const struct kv_item *item, const struct side_keys *side_keys);

/* Calls `visit` for each key with the prefix that is not ephemeral, and stops at its first error. Unless `omitted` is NULL, it
 * skips the caches that databases_skips_cache selects, and adds them to that list. */
int stored_keys_export(struct state_reader *reader, struct bytes prefix, struct omitted_caches *omitted,
		       int (*visit)(void *arg, const struct file_key *key), void *arg) __attribute__((warn_unused_result));

#endif
