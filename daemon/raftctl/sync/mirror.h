/* Decides whether a state of the prefix replaces the files, and replaces them. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_MIRROR_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_MIRROR_H

#include "daemon/raftctl/sync/directory.h"
#include "daemon/raftctl/sync/prefix_watch.h"
#include "daemon/raftctl/sync/settings.h"

/* A large deletion takes several revisions. A state that lacks keys of the files therefore waits until a leader has confirmed it several
 * times, a tick apart. A timer would also run out during an election that interrupts the deletion. */
struct sync_deletion {
	size_t n_lost;
	unsigned confirmations_left;
	uint64_t confirmed_ms;
};

struct sync_mirror {
	const struct sync_settings *settings;
	struct prefix_watch watch;
	struct sync_directory directory;
	struct sync_deletion deletion;
	uint64_t n_switches;
	bool is_held_back;   /* The last state has passed the check, and only lacks the permission to switch. */
	bool check_is_blind; /* The last check has opened none of the new files. */
};

/* Prints what is wrong. The caller closes the mirror in any case. */
int sync_mirror_open(struct sync_mirror *ret, const struct sync_settings *settings) __attribute__((warn_unused_result));
void sync_mirror_close(struct sync_mirror *mirror);

/* Waits a tick or two for a state. The results are those of prefix_watch_wait. */
int sync_mirror_wait(struct sync_mirror *mirror, struct sync_problem *problem);
/* Handles the state that has just arrived. After CTL_OK, the files equal it, unless sync_mirror_is_waiting or is_held_back.
 * Without may_switch, existing files stay. */
int sync_mirror_update(struct sync_mirror *mirror, bool may_switch, struct sync_problem *problem);

static inline bool sync_mirror_is_waiting(const struct sync_mirror *mirror)
{
	return mirror->deletion.confirmations_left > 0;
}

static inline bool sync_mirror_needs_reload(const struct sync_mirror *mirror)
{
	return sync_has_reload(mirror->settings) && sync_directory_needs_reload(&mirror->directory);
}

#endif
