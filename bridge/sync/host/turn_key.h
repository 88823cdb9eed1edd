/*
 * The key that represents the turn of a prefix. Its value is the holder's name. It has no lease, because a reboot of a broken host must not
 * pass the change on.
 */
#ifndef RAFT_KV_BRIDGE_SYNC_HOST_TURN_KEY_H
#define RAFT_KV_BRIDGE_SYNC_HOST_TURN_KEY_H

#include "bridge/sync/problem.h"
#include "bridge/sync/service/port.h"
#include "bridge/sync/settings.h"
#include "common/base/fixed_string.h"
#include "kv/client/blocking/bridge_connection.h"

struct sync_turn_key {
	const struct sync_settings *settings;
	struct bridge_connection connection;
	enum sync_holder holder;
	struct fixed_string holder_name;
	uint64_t revision; /* This is the revision of the key, or 0 if nobody has the turn. */
};

void sync_turn_key_init(struct sync_turn_key *key, const struct sync_settings *settings);
void sync_turn_key_close(struct sync_turn_key *key);

/* The next three functions update the holder. It is unknown after a failure, and after a write that another host has forestalled. */
int sync_turn_key_read(struct sync_turn_key *key, struct sync_problem *problem);
/* The holder also claims the turn before each switch. That changes the revision, so that an earlier attempt to give the turn back, which
 * has timed out, can no longer succeed. */
int sync_turn_key_claim(struct sync_turn_key *key, struct sync_problem *problem);
int sync_turn_key_give_back(struct sync_turn_key *key, const struct sync_state *passed, struct sync_problem *problem);

/* The pass is a second key, whose value is the hash of a state. */
int sync_turn_key_read_pass(struct sync_turn_key *key, struct sync_pass *ret, struct sync_problem *problem);
int sync_turn_key_delete_pass(struct sync_turn_key *key, const struct sync_pass *pass, struct sync_problem *problem);

/* Returns the shell command that frees the turn of a prefix. */
struct fixed_string sync_turn_free_command(const char *prefix);

#endif
