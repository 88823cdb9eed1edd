/*
 * Reads the side keys in which the HTTP gateways of release 0.6 kept flags and locks. They exist in old exports and backups, in the history
 * of an old log, and in a running cluster until its leader has converted them.
 *
 * A gateway sees the keys below its socket's prefix, which is called a root here. The side keys of ROOT+NAME are ROOT.raft-http/meta/NAME
 * and ROOT.raft-http/lock/NAME. Any host can have sockets of its own, so the roots are found in the data.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_SIDE_KEYS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_SIDE_KEYS_H

#include "daemon/raftctl/verbs/export/state_reader.h"

struct side_keys {
	struct side_key *all; /* They are sorted by the key that they describe. */
	size_t n, capacity;
};

struct side_state {
	uint64_t flags;
	bool is_held, is_ephemeral;
};

/* Returns true for the keys that `raftctl sync` keeps for itself. Their folder exists only at the top level, and not below other roots. */
bool side_keys_is_sync_record(struct bytes key);
/* Returns true for those keys, and for the keys of any gateway, before or after the conversion. */
bool side_keys_is_reserved(struct bytes key);

/* Collects the side keys of all keys with the prefix. The reader stands at the first of those keys before and afterwards. */
int side_keys_read(struct side_keys *side_keys, struct state_reader *reader, struct bytes prefix) __attribute__((warn_unused_result));
void side_keys_free(struct side_keys *side_keys);
struct side_state side_keys_describe(const struct side_keys *side_keys, struct bytes key, uint64_t revision);

/* An export of version 0.6 and a dump can contain side keys. This function gives their flags to the file's keys, and skips the reserved and
 * the ephemeral keys, so that no session comes back. */
int side_keys_resolve_file(struct key_file *file) __attribute__((warn_unused_result));

#endif
