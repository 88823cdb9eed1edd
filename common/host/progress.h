/*
 * Shows the progress of a long command in one line on stderr. Nothing is shown unless stderr is a terminal.
 */
#ifndef RAFT_KV_COMMON_HOST_PROGRESS_H
#define RAFT_KV_COMMON_HOST_PROGRESS_H

#include <stdint.h>

/* Shows "WHAT: DONE of TOTAL", or "WHAT: DONE" if `total` is 0. Quick commands show nothing, so callers may call this often. */
void progress_show(const char *what, uint64_t done, uint64_t total);
/* Erases the line. Call this before other output. */
void progress_clear(void);

#endif
