/*
 * A connection is two drop-ins: one gives raft-sync@NAME.service its command line, and the other makes NAME.service wait for that unit and
 * lets it read the files.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_DROP_INS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_DROP_INS_H

#include "bridge/sync/host/names.h"
#include "bridge/sync/settings.h"
#include "daemon/raftctl/base/options.h"

struct sync_drop_ins {
	struct fixed_string sync_unit, service; /* The text of a missing drop-in is empty. */
};

/* Prints what is wrong. */
int sync_drop_ins_make(const struct ctl_options *options, const struct sync_names *names, const struct sync_settings *settings,
		       struct sync_drop_ins *ret) __attribute__((warn_unused_result));
struct sync_drop_ins sync_drop_ins_read(const struct sync_names *names);
/* Returns false if the drop-in of the sync unit is missing, or if somebody has rewritten it. */
bool sync_drop_ins_find_prefix(const struct sync_drop_ins *drop_ins, const struct sync_names *names, struct fixed_string *ret);
/* Returns true if both make sync write the same files, with the same owner and mode. */
bool sync_drop_ins_have_same_files(const struct sync_drop_ins *first, const struct sync_drop_ins *second, const struct sync_names *names);
bool sync_drop_ins_roll(const struct sync_drop_ins *drop_ins);
bool sync_drop_ins_give_variables(const struct sync_drop_ins *drop_ins);
bool sync_drop_ins_give_group(const struct sync_drop_ins *drop_ins);

#endif
