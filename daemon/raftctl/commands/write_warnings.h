/*
 * Tells a user at a terminal what `put` or `delete` has destroyed besides its subject. The reply to a write does not show that, so the keys
 * are read before it. A script is spared these reads. There is no question, because scripts under `ssh -t` have a terminal too.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_COMMANDS_WRITE_WARNINGS_H
#define RAFT_KV_DAEMON_RAFTCTL_COMMANDS_WRITE_WARNINGS_H

#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/export/formats/key_file.h"

/* The caller zeroes this structure. */
struct write_warnings {
	uint64_t n_leased; /* This many of the command's keys were locks or anchors. The next three fields describe the first of them. */
	struct quoted_key key;
	uint64_t lease;
	bool is_anchor;
	uint64_t n_in_folder; /* If the prefix does not end with a slash, this many keys have a slash after it. */
};

/* A read that is rejected only suppresses the warning. If there is no reply at all, the function prints why, and returns an exit status. */
int write_warnings_prepare(struct line_client *client, struct write_warnings *ret) __attribute__((warn_unused_result));
/* The caller calls this after the write has succeeded. `n_deleted` is the result of `delete -p`. */
void write_warnings_print(struct line_client *client, const struct write_warnings *before, uint64_t n_deleted);

#endif
