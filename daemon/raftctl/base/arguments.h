/* Checks the keys, prefixes and durations on a command line. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_ARGUMENTS_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_ARGUMENTS_H

#include <stdint.h>

/* Prints an error and returns CTL_USAGE if the key is empty or too long. */
int ctl_check_key(const char *key);
/* Prints an error and returns CTL_USAGE if the prefix is too long. */
int ctl_check_prefix(const char *prefix);
/* Reads a time such as 30s, from min_ms to a day. */
bool ctl_read_duration(const char *text, uint64_t min_ms, uint64_t *ret_ms);

#endif
