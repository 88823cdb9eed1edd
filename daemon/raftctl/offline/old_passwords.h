/* A restore or a recovery brings back the passwords that the applications had in its data, even those that were ended later. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_OFFLINE_OLD_PASSWORDS_H
#define RAFT_KV_DAEMON_RAFTCTL_OFFLINE_OLD_PASSWORDS_H

#include "kv/store/store.h"

/* Prints, for each application with a password, the command that makes its present password the only one. */
void warn_of_old_passwords(const struct kv_store *store);

#endif
