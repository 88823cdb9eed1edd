/* A backup can contain passwords that were ended later. So a restore keeps only those that this host's present data still have. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_RESTORE_PASSWORDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_RESTORE_PASSWORDS_H

#include "daemon/raftctl/verbs/repair/own_member.h"

/* Reads the applications in the member's data. The table is empty if there are no readable data. This loads the whole store for a moment,
 * so call it before loading the backup. */
void restore_passwords_read(const struct ctl *ctl, const struct own_member *own, struct kv_app_table *ret_table);

/* Ends the passwords in `store` that `present` does not confirm. With `advises`, prints the command for each application whose clients are
 * then locked out. */
void restore_passwords_end(struct kv_store *store, const struct kv_app_table *present, bool advises);

#endif
