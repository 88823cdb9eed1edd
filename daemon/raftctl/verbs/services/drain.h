/* What other subcommands need to know about this host's drains. The functions print their errors, and return an exit status. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_DRAIN_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_DRAIN_H

#include "daemon/raftctl/verbs/services/agent_client.h"

/* Sets *ret to an object that maps each ID which is drained, but not registered, to its reason. The caller releases it, even after an
 * error. */
int drain_find_unregistered(const struct ctl *ctl, json_t **ret);
/* Ends the drain of an ID that is not registered, and sets *ret_was_drained if it had one. */
int drain_end_unregistered(const struct ctl *ctl, const char *id, bool *ret_was_drained);

#endif
