/*
 * Carries out the rules of --rolling (turn.h) through the port. Two keys in the store coordinate the hosts of a prefix:
 *
 * - The "turn" is the lock that a host takes in order to try a change on its service, while the other hosts keep their files.
 * - The "pass" is the hash of the state that has survived such a trial. It lets hosts without a steady service switch without the turn.
 *
 * This code never changes the files. It gives the loop a permit, and the loop switches them.
 */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_ROLLOUT_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_ROLLOUT_H

#include "bridge/sync/service/port.h"
#include "bridge/sync/service/turn.h"

struct sync_server;

/* A permit allows the loop to switch to a staged change. It is valid only during the poll that has granted it. */
enum sync_permit {
	SYNC_PERMIT_NONE,
	SYNC_PERMIT_WITH_TURN,	  /* This host has just claimed the turn, and may switch to any state that is as new as that claim. */
	SYNC_PERMIT_WITHOUT_TURN, /* This host may switch, provided that the state and the service's verdict stay the same. */
};

/* Only rollout.c uses these fields. They begin as zeros. */
struct sync_rollout {
	struct sync_turn turn;
	struct sync_turn_view turn_key;
	struct sync_pass pass;
	uint64_t decided_hash; /* The last decision was about the state with this hash. */
	bool has_failure;      /* A request to the store has failed during the present poll. */
};

/* A poll calls the next four functions in this order. The two in the middle are needed only with a permit. */

/* Reads the rollout lock (the turn) and the unit's state, and then acquires or releases that lock as sync_turn_decide asks. */
enum sync_permit sync_rollout_begin_poll(struct sync_server *server);
/* Call this after reading the prefix again. Returns the permit if it covers the state that was found, and otherwise SYNC_PERMIT_NONE. */
enum sync_permit sync_rollout_recheck_permit(const struct sync_server *server, enum sync_permit permit);
/* Call this after the check, just before existing files are replaced. With a permit, it deletes the pass of any other state, and
 * observes the unit again. Returns true if the switch may proceed. */
bool sync_rollout_confirm_switch(struct sync_server *server, enum sync_permit permit);
/* Clears the problem in server->roll if all requests of this poll have succeeded. */
void sync_rollout_end_poll(struct sync_server *server);

/* Returns true if this state has survived a trial on some host. It also returns false if the last poll had no reason to read the pass. */
bool sync_rollout_has_passed(const struct sync_server *server, const struct sync_state *state);

#endif
