/*
 * The keys of one member: its private keys, which of its ports use them, and whose keys it accepts. The replicator has one struct
 * member_keys for the members' port, raftd one for the clients' port. The list in the cluster's log is kept by members/access_keys.c.
 */
#ifndef RAFT_KV_DAEMON_REPLICATOR_MEMBER_KEYS_H
#define RAFT_KV_DAEMON_REPLICATOR_MEMBER_KEYS_H

#include "daemon/config/config.h"
#include "daemon/keys/guard.h"
#include "daemon/transport/transport.h"

struct replica;

#define RAFT_LEVEL_KEYS 5u /* the first feature level whose configurations can have a list of access keys */

/* The public halves of a member's private keys. */
struct replica_own_keys {
	struct key member;  /* it connects with this key */
	struct key cluster; /* it serves with this key */
};

struct replica_keys {
	struct keyring *file; /* authorized_keys; NULL: this member has no keys, and nothing below is used */
	uint64_t file_digest;
	struct replica_own_keys own;
	bool uses_log; /* the program can change a list in the log, so the leader puts its list there */

	struct keyring *heard;	  /* the newest committed list that another member has sent; NULL: none */
	struct keyring *list;	  /* the newest committed list that is known here; with version 0: a copy of the file */
	struct keyring *accepted; /* `list`, and the keys that a change adds which is not committed yet */
	uint64_t generation;	  /* counts the times that `accepted` was replaced */
	bool log_has_list;	  /* the configuration in force has a list, and it counts here */
	uint64_t fitting_version; /* of the oldest list seen that has a key of this member; 0: none was seen */
	bool confirmed;		  /* `list` is at least as new as the cluster's was when this member started */
	bool leader_answered;	  /* the leader has answered this member's question for its list */
	uint64_t confirm_us;	  /* that question is not repeated before this time */

	/* What `list` and `accepted` were made from. */
	bool outdated;
	uint64_t newest_index, newest_term, committed_index;

	/* The leader's question which keys the members use. */
	uint64_t question; /* its number; 0: none is open */
	uint64_t n_questions, asked_us;
	uint64_t due_us; /* replica_tend_keys has something to do then; UINT64_MAX: nothing */
};

/* For the owner of a replica ----------------------------------------------------------------------------- */

/* After the start, and when authorized_keys was read again. Takes `file`. 0 or -ENOMEM. */
int replica_set_keys(struct replica *replica, struct keyring *file, const struct replica_own_keys *own)
	__attribute__((warn_unused_result));
/* From feature level 5 on this member, as leader, puts the list into the log. */
void replica_keep_keys_in_log(struct replica *replica);
const struct replica_keys *replica_get_keys(const struct replica *replica);
/* False: the cluster may have removed keys that this member still accepts, because it has followed no leader since its start. */
bool replica_keys_are_current(const struct replica *replica);

/* Replaces the list. `next` has the stamp of the list that it was made from: version 0 while the log has none. Results as replica_change;
 * with REPLICATOR_E_MEMBERSHIP `why` has the reason. After REPLICATOR_E_NOT_READY the members are being asked: call again soon. */
int replica_change_keys(struct replica *replica, const struct keyring *next, uint64_t now_us, uint64_t wall_ms,
			char why[KEY_WHY_SIZE]) __attribute__((warn_unused_result));

/* The keys of this host -------------------------------------------------------------------------------- */

/* Collects the mistakes of a configuration, one a line. */
struct mistakes {
	char *text; /* REPLICATOR_MESSAGE_MAX bytes */
	size_t len;
};
void mistakes_add(void *arg, const char *line); /* arg: a struct mistakes */

struct member_keys {
	char *config_path; /* NULL: the program has given the keys as texts */
	uint64_t id;
	struct config config; /* as it was at the start: ports do not change later */
	uint64_t generation;  /* of the replica's list that the guard has; 0: it has authorized_keys */
	struct replica_own_keys own;
	struct key_guard *guard; /* NULL: no port uses keys */
	struct transport_keys zmq;
};

/* roles: whose keys are accepted, a bit 1 << enum key_role for each. *ret is NULL when no port uses keys. 0; REPLICATOR_E_CONFIG or
 * negative errno: message (REPLICATOR_MESSAGE_MAX bytes) has the reasons, one a line. */
int member_keys_new(const char *config_path, const struct config *config, uint64_t id, unsigned roles,
		    struct member_keys **ret, char *message) __attribute__((warn_unused_result));
/* As member_keys_new, for a program that gives its keys as texts. Only members' keys are accepted. */
struct replicator_keys;
int member_keys_from_texts(const struct replicator_keys *texts, const struct config *config, uint64_t id,
			   struct member_keys **ret, char *message) __attribute__((warn_unused_result));
/* Replaces such keys, as member_keys_reload does. */
int member_keys_set_texts(struct member_keys *keys, const struct replicator_keys *texts, struct keyring **ret_ring,
			  char *message) __attribute__((warn_unused_result));
struct member_keys *member_keys_free(struct member_keys *keys); /* after the transport; returns NULL; NULL is fine */

void member_keys_fill(const struct member_keys *keys, struct transport_options *options);

/* Reads authorized_keys into *ret_file, and the private keys again. A failure changes nothing. Results as above. */
int member_keys_reload(struct member_keys *keys, struct keyring **ret_file, char *message)
	__attribute__((warn_unused_result));

/* Takes over the list that is in force in the replica. True: it has changed, and the owner hands keys->zmq to its sockets. Without memory
 * the next call tries again. */
bool member_keys_follow(struct member_keys *keys, const struct replica_keys *in_force);

/* For raftd: the replica's functions above. Other programs have no way to change a list in the log, so they keep authorized_keys. */
struct replicator;
void replicator_keep_keys_in_log(struct replicator *replicator);
const struct replica_keys *replicator_get_keys(const struct replicator *replicator);
bool replicator_keys_are_current(const struct replicator *replicator);
int replicator_change_keys(struct replicator *replicator, const struct keyring *next, char why[KEY_WHY_SIZE])
	__attribute__((warn_unused_result));

#endif
