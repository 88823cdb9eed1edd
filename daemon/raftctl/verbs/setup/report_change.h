/* Gives `init` and `join` their output for --json. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_REPORT_CHANGE_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_REPORT_CHANGE_H

#include "daemon/raftctl/cluster/ctl.h"

/* Runs init or join. With --json their text goes to stderr, and after a success stdout gets ctl->changed. */
int ctl_run_reporting_change(struct ctl *ctl, int (*run)(struct ctl *ctl));

#endif
