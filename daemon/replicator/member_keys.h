/*
 * The keys of one member: its private keys, the ports that use them, and the keys that it accepts. The replicator has one struct
 * member_keys for the members' port, and raftd has another for the clients' port. members/access_keys.c stores the key list in the
 * Raft log.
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
	struct key member;  /* the key for this member's outgoing connections */
	struct key cluster; /* the key with which this member accepts connections */
};

struct replica_keys {
	/* the keys in authorized_keys; NULL: this member has no keys, and the other fields of this struct are unused */
	struct keyring *file;
	uint64_t file_digest;
	struct replica_own_keys own;
	bool uses_log; /* The leader stores its key list in the log. This is set only if the embedding program can edit a key list there. */

	struct keyring *heard;	  /* the newest committed key list that another member has sent; NULL: none */
	/* The newest committed key list that this member knows. If the list's version is 0, the list is a copy of authorized_keys. */
	struct keyring *list;
	struct keyring *accepted; /* the keys of the committed key list, plus the keys that an uncommitted change of that list adds */
	uint64_t generation;	  /* incremented each time that the set of accepted keys is computed again */
	/* The newest configuration in the log has a valid key list, and that list does not predate this member's own keys. */
	bool log_has_list;
	uint64_t fitting_version; /* the version of the oldest key list that contains one of this member's keys; 0: no such list was seen */
	/* this member's key list includes every key change that the cluster had committed when this member started */
	bool confirmed;
	bool leader_answered;	  /* the leader has answered this member's request for the key list */
	uint64_t confirm_us;	  /* when the request for the leader's key list may be retried */

	/* The accepted keys must be computed again, even if the configurations in the log have not changed. */
	bool outdated;
	/* These identify the newest and the committed configuration from which the accepted keys were last computed. */
	uint64_t newest_index, newest_term, committed_index;

	uint64_t question; /* the number of the leader's open poll, which asks the members which keys they use; 0: no poll is open */
	uint64_t n_questions, asked_us;
	uint64_t due_us; /* when replica_tend_keys next has work; UINT64_MAX: never */
};

/* For the program that embeds a replica ---------------------------------------------------------------- */

/* Call this after the start and after rereading authorized_keys. Takes ownership of `file`. Returns 0 or -ENOMEM. */
int replica_set_keys(struct replica *replica, struct keyring *file, const struct replica_own_keys *own)
	__attribute__((warn_unused_result));
/* Makes this member store the list of access keys in the Raft log when it leads and the feature level is at least 5. */
void replica_keep_keys_in_log(struct replica *replica);
const struct replica_keys *replica_get_keys(const struct replica *replica);
/* Returns true once a leader has confirmed this member's list of access keys since this member started. Until then this member may
 * accept keys that the cluster has removed. */
bool replica_keys_are_current(const struct replica *replica);

/* Replaces the key list. `next` must carry the stamp (cluster identity and version) of the list that it was derived from. That version
 * is 0 while the log has no list.
 *
 * Results are as for replica_change. With REPLICATOR_E_MEMBERSHIP, `why` has the reason. REPLICATOR_E_NOT_READY means that the members
 * are being asked which keys they use, and the caller should retry soon. */
int replica_change_keys(struct replica *replica, const struct keyring *next, uint64_t now_us, uint64_t wall_ms,
			char why[KEY_WHY_SIZE]) __attribute__((warn_unused_result));

/* The keys of this host -------------------------------------------------------------------------------- */

/* Collects the errors in a configuration, one per line. */
struct mistakes {
	char *text; /* REPLICATOR_MESSAGE_MAX bytes */
	size_t len;
};
void mistakes_add(void *arg, const char *line); /* `arg` is a struct mistakes */

struct member_keys {
	char *config_path; /* the path of the configuration file; NULL: the embedding program gave the keys as strings, not as files */
	uint64_t id;
	struct config config; /* the configuration that was read at startup; the ports never change later */
	/* the value of replica_keys.generation when the key guard last got the accepted keys; 0: the key guard uses authorized_keys */
	uint64_t generation;
	struct replica_own_keys own;
	struct key_guard *guard; /* NULL: no port uses keys */
	struct transport_keys zmq;
};

/* Loads a member's keys. `roles` has the bit 1 << enum key_role for each accepted role. *ret is NULL if no port uses keys. Returns 0,
 * REPLICATOR_E_CONFIG or a negative errno. `message` (REPLICATOR_MESSAGE_MAX bytes) gets the errors, one per line. */
int member_keys_new(const char *config_path, const struct config *config, uint64_t id, unsigned roles,
		    struct member_keys **ret, char *message) __attribute__((warn_unused_result));
struct replicator_keys;
/* Loads a member's keys from strings instead of files. Only peers with a member's key are accepted. Results are as for member_keys_new. */
int member_keys_from_texts(const struct replicator_keys *texts, const struct config *config, uint64_t id,
			   struct member_keys **ret, char *message) __attribute__((warn_unused_result));
/* Replaces the private keys with those in `texts`, and parses the accepted keys into *ret_ring. Results are as for member_keys_new. */
int member_keys_set_texts(struct member_keys *keys, const struct replicator_keys *texts, struct keyring **ret_ring,
			  char *message) __attribute__((warn_unused_result));
/* Frees `keys`, which may be NULL, and returns NULL. The caller must first close the transport that uses these keys. */
struct member_keys *member_keys_free(struct member_keys *keys);

void member_keys_fill(const struct member_keys *keys, struct transport_options *options);

/* Rereads the private keys, and reads authorized_keys into *ret_file. A failure changes nothing. Results are as for member_keys_new. */
int member_keys_reload(struct member_keys *keys, struct keyring **ret_file, char *message)
	__attribute__((warn_unused_result));

/* Passes the access keys that the replica accepts to keys->guard, which authenticates connections. Returns true if the accepted keys
 * have changed; the caller must then pass keys->zmq to its sockets. If memory is short, the next call retries. */
bool member_keys_follow(struct member_keys *keys, const struct replica_keys *in_force);

/* Each replicator_*keys* function wraps the replica_*keys* function of the same name. Only raftd calls these wrappers, because other
 * programs cannot edit a key list in the log and so keep using authorized_keys. */
struct replicator;
void replicator_keep_keys_in_log(struct replicator *replicator);
const struct replica_keys *replicator_get_keys(const struct replicator *replicator);
bool replicator_keys_are_current(const struct replicator *replicator);
int replicator_change_keys(struct replicator *replicator, const struct keyring *next, char why[KEY_WHY_SIZE])
	__attribute__((warn_unused_result));

#endif
