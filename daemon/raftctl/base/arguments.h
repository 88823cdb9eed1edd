/* Checks the keys and prefixes on a command line. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_ARGUMENTS_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_ARGUMENTS_H

/* Prints an error and returns CTL_USAGE if the key is empty or too long. */
int ctl_check_key(const char *key);
/* Prints an error and returns CTL_USAGE if the prefix is too long. */
int ctl_check_prefix(const char *prefix);

#endif
