/*
 * The member's files after its start: reading them again, and whether the member could start again with them.
 */
#ifndef RAFT_KV_DAEMON_RELOAD_H
#define RAFT_KV_DAEMON_RELOAD_H

#include "daemon/access.h"
#include "daemon/applications.h"
#include "daemon/config/watch.h"
#include "daemon/limit.h"
#include "daemon/manager.h"

#define RELOAD_TEXT_SIZE 2048U

struct reload {
	struct member *member;
	const struct access *access;
	struct limit *limit;
	struct applications *applications;
	struct manager *manager;
	struct config_watch file;
	uint64_t checked_stamp; /* of the files when reload_could_start_again last read them */
	bool could_start;
};

/* Takes over what a running member can. False: the files have mistakes, and nothing changed. ret_text says what was done, in lines. */
bool reload_now(struct reload *reload, char ret_text[RELOAD_TEXT_SIZE]);
/* While there is no cluster, reads a changed raft.conf without being asked. */
void reload_tend(struct reload *reload);
/* Reads the files only if one has changed. Under systemd the private keys are copies from the start, so raftctl checks the real ones. */
bool reload_could_start_again(struct reload *reload);

#endif
