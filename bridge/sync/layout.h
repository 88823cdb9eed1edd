/* Defines the names of the keys that sync writes to the store, and of its systemd drop-in and target. README.md shows their contents. */
#ifndef RAFT_KV_BRIDGE_SYNC_LAYOUT_H
#define RAFT_KV_BRIDGE_SYNC_LAYOUT_H

#include "common/base/entry.h"
#include "common/base/fixed_string.h"
#include "kv/format/http_layout.h"

#include <string.h>

#define SYNC_DROP_IN "raft-sync.conf"
#define SYNC_TARGET_PREFIX "raft-wanted@"

#define SYNC_RECORD_FOLDER KV_HTTP_SYNC_FOLDER "hosts/"
#define SYNC_TURN_FOLDER KV_HTTP_SYNC_FOLDER "turns/"
#define SYNC_PASS_FOLDER KV_HTTP_SYNC_FOLDER "tried/"
#define SYNC_TURN_PREFIX_SIZE_MAX (KV_KEY_SIZE_MAX - (sizeof SYNC_TURN_FOLDER - 1))
_Static_assert(sizeof SYNC_PASS_FOLDER <= sizeof SYNC_TURN_FOLDER, "each prefix with a turn must have room for a pass");

/* Returns true if a restore or a recovery may have brought the key back. Both raise the revision by at least this gap. */
static inline bool sync_key_is_restored(uint64_t key_revision, uint64_t store_revision)
{
	return store_revision >= key_revision + RAFT_RECOVERY_GAP;
}

/* `unit` is a full name, and not an alias. host/target.h explains the target. */
static inline struct fixed_string sync_target_name(const char *unit)
{
	return string_format(SYNC_TARGET_PREFIX "%s.target", unit);
}

static inline bool sync_is_target(const char *unit)
{
	return strncmp(unit, SYNC_TARGET_PREFIX, strlen(SYNC_TARGET_PREFIX)) == 0;
}

#endif
