/* Submitted entries (../replicator/entries/submit.c) for those who apply or show the log. */
#ifndef RAFT_KV_UNTAGGED_H
#define RAFT_KV_UNTAGGED_H

#include "daemon/base/entry.h"

/* The entry as programs see it: a submitted command is a command, without its tag. */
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
