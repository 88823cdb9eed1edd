/* The forms of `raftctl init` for an existing cluster: --keys and --add. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_INIT_HOSTS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_INIT_HOSTS_H

#include "daemon/raftctl/local/hostfiles.h"

int ctl_init_keys(struct ctl *ctl, struct host_files *files);
int ctl_init_add(struct ctl *ctl, struct host_files *files);

#endif
