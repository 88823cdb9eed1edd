/* Recognises the data directories of other programs that embed libreplicator. They have the same files as those of raftd, but their
 * commands and snapshots belong to another state machine. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_OFFLINE_OTHER_PROGRAM_H
#define RAFT_KV_DAEMON_RAFTCTL_OFFLINE_OTHER_PROGRAM_H

#include "daemon/storage/storage.h"

/* Sets *ret to true if the data cannot be those of raftd. Prints any error, and returns an exit status. */
int other_program_detect(struct storage *storage, const struct storage_state *state, bool *ret) __attribute__((warn_unused_result));

/* Prints that raftctl leaves such a directory alone, and returns CTL_FAILED. */
int other_program_reject(const char *directory);

#endif
