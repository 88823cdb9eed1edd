/* Reads facts about another process from /proc. The functions print nothing, and return "" if the process is gone or hidden. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_PROCESSES_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_PROCESSES_H

#include "common/base/fixed_string.h"

#include <stdbool.h>
#include <sys/types.h>

struct fixed_string process_name(pid_t pid);
/* Returns true if the process runs and has the group. *ret_user is then its real user. */
bool process_has_group(pid_t pid, gid_t group, uid_t *ret_user);
/* Returns the path of a program or library that the process runs, although the file was since replaced or deleted. */
struct fixed_string process_replaced_file(pid_t pid);

#endif
