/*
 * A configuration: who the members of a cluster are, as a value, and its bytes, which are the data of an entry
 * RAFT_ENTRY_CONFIG and part of every snapshot.
 *
 * Pure functions, total over any bytes and any struct: no input crashes them. README.md in this folder has the
 * byte table.
 *
 * Must not know: the core, and what an endpoint means.
 */
#ifndef RAFT_KV_CONFIG_CODEC_H
#define RAFT_KV_CONFIG_CODEC_H

#include "common/base/entry.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RAFT_ENDPOINT_MAX 200u /* bytes of an endpoint, without the terminating zero */

#define RAFT_LEVEL_IDENTITY 5u /* the first feature level whose configurations have an identity */
#define RAFT_LEVEL_ORIGIN 6u   /* the first feature level whose configurations can have an origin */

#define RAFT_CONFIG_KEYS_MAX (128u * 1024u) /* bytes of the list of access keys */

#define RAFT_CONFIG_HEADER_SIZE 4u
#define RAFT_CONFIG_KEYS_HEADER_SIZE 4u
#define RAFT_CONFIG_IDENTITY_SIZE 8u
#define RAFT_CONFIG_ORIGIN_SIZE 17u
#define RAFT_CONFIG_MEMBER_SIZE 20u /* without the two endpoints */
/* Without a list of access keys. */
#define RAFT_CONFIG_SIZE_MAX                                                                                           \
	(RAFT_CONFIG_HEADER_SIZE + RAFT_CONFIG_IDENTITY_SIZE + RAFT_CONFIG_ORIGIN_SIZE +                               \
	 RAFT_MEMBERS_MAX * (RAFT_CONFIG_MEMBER_SIZE + 2u * RAFT_ENDPOINT_MAX))

_Static_assert(RAFT_CONFIG_SIZE_MAX + RAFT_CONFIG_KEYS_HEADER_SIZE + RAFT_CONFIG_KEYS_MAX <= RAFT_ENTRY_SIZE_MAX,
	       "a configuration is the data of one entry");

enum raft_member_role {
	RAFT_MEMBER_VOTER = 1,	 /* counts for elections and commitment */
	RAFT_MEMBER_LEARNER = 2, /* receives the log and counts for nothing, until an operator says otherwise */
	RAFT_MEMBER_JOINING = 3, /* a learner that the leader makes a voter by itself once it has caught up */
};

struct raft_config_member {
	uint64_t id;				     /* never 0; never given to another machine again */
	uint64_t incarnation;			     /* of its data directory; 0: not known yet */
	enum raft_member_role role;		     /* what it counts for */
	char peer_endpoint[RAFT_ENDPOINT_MAX + 1];   /* where members reach it; opaque here, may be empty */
	char client_endpoint[RAFT_ENDPOINT_MAX + 1]; /* where clients reach it; opaque here, may be empty */
};

/* How a cluster came to be. All fields are 0 for a complete cluster that was not recovered, and below RAFT_LEVEL_ORIGIN. */
struct raft_origin {
	/* The data directory that `raftctl recover` made this cluster from, and the identity of that directory's cluster, if it had one. */
	uint64_t recovered_incarnation, recovered_identity;
	/* The cluster is incomplete until it first has this many voters. From then on the field is 0. */
	unsigned voters_needed;
};

/* Valid when raft_config_problem finds nothing: 1 to RAFT_MEMBERS_MAX members in ascending order of id, at least one
 * voter, a level. As a blank member's (nobody has told it yet): n_members is 0. */
struct raft_config {
	unsigned level; /* feature level of the cluster: nothing above it is used, and every member knows it */
	unsigned n_members;
	uint64_t identity; /* random number that tells the cluster from others with its name; 0: none yet */
	struct raft_origin origin;
	/* The list of access keys, opaque here. Not owned: it lives as long as the bytes that were decoded, or as the core's record. */
	const uint8_t *keys;
	size_t keys_size; /* 0: there is no list */
	struct raft_config_member members[RAFT_MEMBERS_MAX];
};

enum raft_config_result {
	RAFT_CONFIG_OK = 0,
	RAFT_CONFIG_E_FORMAT = 1, /* not the bytes of a configuration: too short, too long, impossible lengths */
	RAFT_CONFIG_E_VERSION =
		2, /* in an encoding that this program does not know: raft_config_level tells the level */
	RAFT_CONFIG_E_INVALID = 3, /* well formed, but no valid configuration */
};

/* Why this is no valid configuration, in words for an operator; NULL: it is one. */
const char *raft_config_problem(const struct raft_config *config);

/* Why one configuration must not follow the other directly, in words for an operator; NULL: it may. Both are valid by
 * themselves. At most one voter more or fewer (dissertation, section 4.1: then any two majorities of the two have a
 * member in common), a voter under another incarnation being another voter; a new voter was a learner before, in the same
 * incarnation. Anything else about members that do not vote may change at once. The level never goes back, and an identity
 * never changes. */
const char *raft_config_step_problem(const struct raft_config *before, const struct raft_config *after);

/* Gives a configuration its identity, if its level has one and it has none yet. The identity is made from the incarnation of the member
 * that writes the configuration, which is random. */
void raft_config_identify(struct raft_config *config, uint64_t own_incarnation);

/* Makes this the first configuration of a new cluster, whose configuration file names n_listed members. The cluster gets its identity and
 * its origin, as far as its level has them. It is incomplete until its voters are a majority of n_listed. */
void raft_config_begin(struct raft_config *config, uint64_t own_incarnation, unsigned n_listed);

/* Ends the incomplete state if the configuration has enough voters. */
void raft_config_complete(struct raft_config *config);

/* The member, or NULL. */
const struct raft_config_member *raft_config_find(const struct raft_config *config, uint64_t id);

/* Adds the member, or replaces the one with its id. False: there is no room for one more. */
bool raft_config_set(struct raft_config *config, const struct raft_config_member *member)
	__attribute__((warn_unused_result));

/* Removes the member. False: there is none with this id. */
bool raft_config_remove(struct raft_config *config, uint64_t id);

/* The bytes that are enough for any configuration whose list of access keys has this size. */
size_t raft_config_size_max(size_t keys_size);

/* The size of the list of access keys in bytes that raft_config_decode accepts. For other bytes: at most len. */
size_t raft_config_keys_size(const uint8_t *bytes, size_t len);

/* Writes a valid configuration into a buffer of raft_config_size_max bytes; returns how many were used. Equal
 * configurations have equal bytes. */
size_t raft_config_encode(const struct raft_config *config, uint8_t *buf);

/* The feature level that bytes of a configuration ask for, of any version that has been or will be; 0: they are none. */
unsigned raft_config_level(const uint8_t *bytes, size_t len);

/* Fills *ret_config only with RAFT_CONFIG_OK, and then completely: equal bytes give equal memory, but for `keys`, which points into them. */
int raft_config_decode(const uint8_t *bytes, size_t len, struct raft_config *ret_config)
	__attribute__((warn_unused_result));

#endif
