/*
 * Finds the keys of a difference that have changed after the revision of an export.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_LATER_CHANGES_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_LATER_CHANGES_H

#include "daemon/raftctl/verbs/export/difference.h"

/* Turns CHANGE_WRITE into CHANGE_REVERT for those keys. A key's revision shows a later write, but only the change history shows a deletion
 * or a new TTL. *ret_is_complete is false if the history was needed, and no member has it back to `revision`. With --prefix,
 * the missing keys were never exported, so only the revisions are compared. */
int later_changes_mark(struct difference *difference, uint64_t revision, bool *ret_is_complete) __attribute__((warn_unused_result));

#endif
