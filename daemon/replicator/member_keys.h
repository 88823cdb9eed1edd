/*
 * The keys of one member: which of its ports use them, its private keys, and whose keys it accepts. All of it is read from
 * raft.conf and the files beside it. The replicator has one for the members' ports, raftd one for the clients'.
 *
 * What this must not know: a running member.
 */
#ifndef RAFT_KV_MEMBER_KEYS_H
#define RAFT_KV_MEMBER_KEYS_H

#include "daemon/config/config.h"
#include "daemon/keys/guard.h"
#include "daemon/transport/transport.h"
#include "daemon/replicator/access_keys.h"

struct member_keys {
	char *config_path; /* NULL: the program has given the keys as texts */
	uint64_t id;
	struct config config;	 /* as it was at the start: ports do not change later */
	uint64_t generation;	 /* of the replica's list that the guard has; 0: it has authorized_keys */
	struct replica_own_keys own;
	struct key_guard *guard; /* NULL: no port uses keys */
	struct transport_keys zmq;
};

/* roles: whose keys are accepted, a bit 1 << enum key_role for each. *ret is NULL when no port uses keys. 0; REPLICATOR_E_CONFIG or
 * negative errno: message (REPLICATOR_MESSAGE_MAX bytes) has the reasons, one a line. */
int member_keys_new(const char *config_path, const struct config *config, uint64_t id, unsigned roles,
		    struct member_keys **ret, char *message) __attribute__((warn_unused_result));
/* The same for a program that gives its keys as texts. Only members' keys are accepted. */
struct replicator_keys;
int member_keys_from_texts(const struct replicator_keys *texts, const struct config *config, uint64_t id,
			   struct member_keys **ret, char *message) __attribute__((warn_unused_result));
/* Replaces such keys, as member_keys_reload does. */
int member_keys_set_texts(struct member_keys *keys, const struct replicator_keys *texts, struct keyring **ret_ring,
			  char *message)
	__attribute__((warn_unused_result));
struct member_keys *member_keys_free(struct member_keys *keys); /* after the transport; returns NULL; NULL is fine */

void member_keys_fill(const struct member_keys *keys, struct transport_options *options);

/* Reads authorized_keys into *ret_file, and the private keys again. A failure changes nothing. Results as above. */
int member_keys_reload(struct member_keys *keys, struct keyring **ret_file, char *message)
	__attribute__((warn_unused_result));

/* Takes over the list that is in force in the replica. True: it has changed, and the owner hands keys->zmq to its sockets. Without memory
 * the next call tries again. */
bool member_keys_follow(struct member_keys *keys, const struct replica_keys *in_force);

/* For raftd: the functions of access_keys.h. Programs that embed the library have no way to change a list in the log, so they keep
 * authorized_keys. */
struct replicator;
void replicator_keep_keys_in_log(struct replicator *replicator);
const struct replica_keys *replicator_get_keys(const struct replicator *replicator);
bool replicator_keys_are_current(const struct replicator *replicator);
int replicator_change_keys(struct replicator *replicator, const struct keyring *next, char why[KEY_WHY_SIZE])
	__attribute__((warn_unused_result));

#endif
