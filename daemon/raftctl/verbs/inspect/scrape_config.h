/* Prints the configuration with which Prometheus scrapes the monitoring ports of a cluster. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_INSPECT_SCRAPE_CONFIG_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_INSPECT_SCRAPE_CONFIG_H

#include "daemon/raftctl/cluster/ctl.h"

/* Needs ctl->config. If other hosts can reach this host's port, it asks the cluster for its members, and lists their hosts, too. */
void scrape_config_print(struct ctl *ctl, const struct config_listen *address);

#endif
