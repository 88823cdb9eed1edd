/*
 * Who may connect: the list of access keys in the cluster's log. README.md, "Access keys", has the rules and their reasons.
 *
 * What this must not know: files, sockets, what a role may do.
 */
#ifndef RAFT_KV_REPLICA_ACCESS_KEYS_H
#define RAFT_KV_REPLICA_ACCESS_KEYS_H

#include "daemon/keys/keys.h"

#define RAFT_LEVEL_KEYS 5u /* the first feature level whose configurations can have a list of access keys */

struct replica;
struct wire_message;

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
	bool leader_answered;	  /* to the question of this member for its list */
	uint64_t confirm_us;	  /* that question is not repeated before this time */

	/* What `list` and `accepted` were made from. */
	bool outdated;
	uint64_t newest_index, newest_term, committed_index;

	/* The leader's question which keys the members use. */
	uint64_t question; /* its number; 0: none is open */
	uint64_t n_questions, asked_us;
	uint64_t due_us; /* replica_tend_keys has something to do then; UINT64_MAX: nothing */
};

/* For the owner ------------------------------------------------------------------------------------------- */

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

/* For the other parts of a replica -------------------------------------------------------------------------- */

int replica_tend_keys(struct replica *replica) __attribute__((warn_unused_result));
uint64_t replica_keys_deadline_us(const struct replica *replica);
void replica_offer_keys(struct replica *replica, uint64_t peer); /* it has said hello, so it may have been away */
void replica_on_keys(struct replica *replica, const struct wire_message *wire);
void replica_keys_fini(struct replica *replica);

#endif
