/* Decides whether a state of the prefix replaces the files, and replaces them. */
#ifndef RAFT_KV_BRIDGE_SYNC_MIRROR_H
#define RAFT_KV_BRIDGE_SYNC_MIRROR_H

#include "bridge/sync/directory.h"
#include "bridge/sync/prefix_watch.h"
#include "bridge/sync/settings.h"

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
	bool check_is_blind; /* The last check has opened none of the new files. */
	bool has_accepted_prefix;
	uint64_t intact_stamp; /* The files had this stamp when they were last found intact. */
};

/* Prints what is wrong. The caller closes the mirror in any case. */
int sync_mirror_open(struct sync_mirror *ret, const struct sync_settings *settings) __attribute__((warn_unused_result));
void sync_mirror_close(struct sync_mirror *mirror);

/* Waits a tick or two for a state. The results are those of prefix_watch_wait. */
int sync_mirror_wait(struct sync_mirror *mirror, struct sync_problem *problem);
/* Compares the state that has just arrived with the files. If they differ, it writes the candidate and checks it. A candidate that no
 * check needs is written only with will_switch, or if there are no files yet. */
int sync_mirror_stage(struct sync_mirror *mirror, bool will_switch, bool *ret_has_change, struct sync_problem *problem);
/* Returns true if a file of the state was edited or deleted since the state was delivered. Further files and other permissions do not
 * count, because an editor's swap file or a program's cache must not restart the service. */
bool sync_mirror_is_edited(struct sync_mirror *mirror);
/* Makes the candidate the current version. *ret_has_switched can be true after a failure to make that durable. */
int sync_mirror_switch(struct sync_mirror *mirror, bool *ret_has_switched, struct sync_problem *problem);

static inline bool sync_mirror_is_waiting(const struct sync_mirror *mirror)
{
	return mirror->deletion.confirmations_left > 0;
}

#endif
