/* The file that records how long a member's lease grants ("promises") may last (../replicator/README.md, "Leases"). */
#ifndef RAFT_KV_DAEMON_STORAGE_PROMISE_H
#define RAFT_KV_DAEMON_STORAGE_PROMISE_H

#include "daemon/storage/disk/disk.h"

#define PROMISE_FILE "promise"

/*
 * Records in PROMISE_FILE that this member's lease grants may last up to promise_us (0: it gives none). A longer duration that is already
 * in the file is kept. Stores the file's previous duration in *ret_promised_us. Returns 0, -EBADMSG if the file is corrupted, or another
 * negative errno.
 */
int promise_begin(struct disk *disk, uint64_t promise_us, uint64_t *ret_promised_us) __attribute__((warn_unused_result));
/*
 * Lowers the duration in PROMISE_FILE to promise_us, after this member's longer lease grants have expired. Returns 0 or a negative errno. A
 * failure only makes the member wait longer after its next start.
 */
int promise_end(struct disk *disk, uint64_t promise_us);

#endif
