/* The list of credentials in the cluster's log, for the program that embeds a replica. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_MEMBERS_ACCESS_KEYS_H
#define RAFT_KV_DAEMON_REPLICATOR_MEMBERS_ACCESS_KEYS_H

#include "common/transport/member_keys.h"

#define RAFT_LEVEL_KEYS 5u /* the first feature level whose configurations can have a list of credentials */

struct replicator;

struct replica_keys {
	struct keyring *file; /* authorized_keys; NULL: this member has no keys, and the other fields are unused */
	uint64_t file_digest;
	struct member_public_keys own;
	bool uses_log; /* only raftd sets this, because other programs cannot edit a list in the log */

	struct keyring *heard;	  /* the newest committed list that another member has sent; NULL: none */
	struct keyring *list;	  /* the newest committed list; with version 0, a copy of authorized_keys */
	struct keyring *accepted; /* `list`, and the keys that an uncommitted change adds */
	uint64_t generation;	  /* counts the computations of `accepted` */
	bool log_has_list;	  /* the newest configuration has a valid list, not older than this member's keys */
	uint64_t fitting_version; /* the oldest version of the credentials that includes a key of this member; 0: none was seen */

	bool confirmed; /* `list` has every change that was committed when this member started */
	bool leader_answered;
	/* This member last sent its query for the list of credentials to this leader. Setting it to 0 resends the query at once. */
	uint64_t asked_leader;
	uint64_t confirm_us; /* An unanswered query for the list of credentials is resent at this time. */

	bool outdated;					     /* `accepted` must be computed again in any case */
	uint64_t newest_index, newest_term, committed_index; /* the configurations behind `accepted` */

	uint64_t question; /* the number of the leader's poll of the keys in use; 0: no poll is open */
	uint64_t n_queries, asked_us;
	uint64_t due_us; /* when replica_tick_keys next has work; UINT64_MAX: never */
};

/* Call this after the start and after rereading authorized_keys. Takes ownership of `file`. Returns 0 or -ENOMEM. */
int replica_set_keys(struct replicator *replica, struct keyring *file, const struct member_public_keys *own)
	__attribute__((warn_unused_result));
struct replica_keys *replica_get_keys(struct replicator *replica);
/* False until a leader has confirmed this member's list. Until then this member may accept keys that the cluster has removed. */
bool replica_keys_are_current(const struct replicator *replica);

/* Replaces the list. `next` must carry the stamp of the list that it was derived from, with version 0 while the log has no list. Results
 * are as for replicator_change. With REPLICATOR_E_MEMBERSHIP, `why` has the reason. After REPLICATOR_E_NOT_READY the members are being
 * asked which keys they use, and the caller should retry soon. */
int replica_change_keys(struct replicator *replica, const struct keyring *next, char why[KEY_WHY_SIZE]) __attribute__((warn_unused_result));

#endif
