/* Removes the tag from submitted entries (daemon/replicator/entries/submit.c), for code that applies or displays the log. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_UNTAGGED_H
#define RAFT_KV_DAEMON_REPLICATOR_UNTAGGED_H

#include "common/base/entry.h"

/* Converts a RAFT_ENTRY_SUBMITTED entry to a plain command by removing its tag. Other entries are returned unchanged. */
static inline struct raft_entry raft_entry_untagged(struct raft_entry entry)
{
	if (entry.type == RAFT_ENTRY_SUBMITTED && entry.size >= RAFT_ENTRY_TAG_SIZE) {
		entry.type = RAFT_ENTRY_COMMAND;
		entry.data += RAFT_ENTRY_TAG_SIZE;
		entry.size -= RAFT_ENTRY_TAG_SIZE;
	}
	return entry;
}

#endif
