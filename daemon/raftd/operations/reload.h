/*
 * Reloads a running member's configuration and credentials, and checks whether the member could restart with the current files.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_RELOAD_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_RELOAD_H

#include "daemon/raftd/requests/access.h"
#include "daemon/raftd/limits/applications.h"
#include "common/config/watch.h"
#include "daemon/raftd/limits/memory_limit.h"
#include "daemon/raftd/operations/manager.h"

#define RELOAD_TEXT_SIZE 2048U

struct reload {
	struct member *member;
	const struct access *access;
	struct limit *limit;
	struct applications *applications;
	struct manager *manager;
	struct config_watch file;
	uint64_t checked_stamp; /* fingerprint of the files when reload_could_start_again last read them */
	bool could_start;
};

/* Applies the settings that can change at run time, and describes the result in ret_text. Returns false, and changes nothing, if the
 * files have errors. */
bool reload_now(struct reload *reload, char ret_text[RELOAD_TEXT_SIZE]);
/* Until the cluster has bootstrapped, this function reloads raft.conf automatically when it changes. */
void reload_tick(struct reload *reload);
/* Returns whether the member could restart with its current files, and reads them only if they have changed. Under systemd this process
 * sees only copies of the private keys, so raftctl checks the originals. */
bool reload_could_start_again(struct reload *reload);

#endif
