/* The commands that export, import and undo. cli/commands.h says what they return. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_COMMANDS_H

#include "daemon/raftctl/cluster/ctl.h"

int ctl_dump(struct ctl *ctl);
int ctl_export(struct ctl *ctl);
int ctl_import(struct ctl *ctl);
int ctl_edit(struct ctl *ctl);
int ctl_history(struct ctl *ctl);

/* Call this before anything that can take time, and then ctl_export. */
void ctl_export_begin(const struct ctl *ctl);

#endif
