/*
 * The rules of --rolling. A host with a steady service switches to a new state only while it has the prefix's turn, and keeps the turn
 * until it is steady again. A state that breaks the service therefore stops at the first host. Hosts without a steady service
 * go last. This code is pure.
 */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_TURN_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_TURN_H

#include "bridge/sync/service/port.h"
#include "bridge/sync/service/verdict.h"

enum sync_turn_action {
	SYNC_TURN_WAIT,
	SYNC_TURN_CLAIM,  /* The host writes its name into the key, reads the prefix again, and switches to what it finds. */
	SYNC_TURN_SWITCH, /* The host switches without the turn, provided that the waiting state and the verdict stay the same. */
	SYNC_TURN_GIVE_BACK,
};

struct sync_turn_facts {
	uint64_t now_ms;
	enum sync_holder holder;
	bool has_change;      /* A state that the check accepts differs from the files. */
	uint64_t change_hash; /* This identifies that state. */
	bool has_passed;      /* One host has already run with that state for --trial. */
	const struct sync_service *service;
};

/* This state is only in memory. A restarted sync begins with zeros, and the key in the store still says who has the turn. */
struct sync_turn {
	uint64_t yields_until_ms; /* Until this time, the host leaves a free turn to those that have waited for it. */
	/* Until this time, a new change interrupts this host's trial. The value is 0 unless this host has the turn. */
	uint64_t open_until_ms;
	bool is_unclaimed; /* The state with unclaimed_hash has been waiting since unclaimed_ms, and the turn has been free. */
	uint64_t unclaimed_hash, unclaimed_ms;
};

/* The caller asks about once a second while it has a change or the turn, and otherwise every few seconds. */
enum sync_turn_action sync_turn_decide(struct sync_turn *turn, const struct sync_turn_facts *facts);

#endif
