/*
 * Finds out what runs at every address at which this host has heard of a member. Unlike a survey, a census does not assume one cluster:
 * after a restore, members of the old and of the new cluster may reply, with the same ids.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_CENSUS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_CENSUS_H

#include "daemon/raftctl/cluster/ctl.h"

#define CENSUS_MAX (4U * RAFT_MEMBERS_MAX) /* raft.conf, the saved members, and the members of two clusters */

struct census_entry {
	char client[KV_ENDPOINT_MAX + 1];
	bool is_asked;
	bool listens;	 /* Something accepts TCP connections at this address. */
	bool rejects;	 /* It rejects this host's credentials. */
	bool has_status; /* It is a member of a cluster with this name, and has sent `status`. */
	struct kv_member_status status;
};

struct census {
	unsigned n;
	struct census_entry entries[CENSUS_MAX];
};

/* Adds a client endpoint, unless it is empty or known. */
void census_add(struct census *census, const char *client);
/* Adds the client endpoints of all members but the one with the id `except`, which may be 0. */
void census_add_members(struct census *census, const struct kv_membership *membership, uint64_t except);

/* Asks at the addresses that were not asked yet. Prints any error. */
int census_take(const struct ctl *ctl, struct census *census) __attribute__((warn_unused_result));

bool census_has_data(const struct census_entry *entry);

/* Makes ctl->config list only this member, so that further requests reach no other cluster. */
void census_talk_to(struct ctl *ctl, uint64_t id, const char *client);
/* Asks that member with a request that has no body. Returns NULL if it does not reply soon. */
const struct kv_answer_body *census_ask(struct ctl *ctl, uint8_t type);

#endif
