/* Prints the steps that the operator must take after a change of the credentials. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_KEY_STEPS_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_KEY_STEPS_H

#include "daemon/raftctl/local/key_list.h"

/* Prints the steps that bring a changed authorized_keys into effect. No step is needed if the list is in the log. Returns the number of the
 * next step. */
unsigned key_print_spread(const struct key_list *list, unsigned step);
/* Prints the step that makes the bridges load the current cluster keys. Returns the number of the next step. */
unsigned key_print_reload_bridges(const struct key_list *list, unsigned step);

#endif
