/*
 * What all parts of raftd work on: the configuration, the replicator, the store, and the work of the present turn of the loop.
 */
#ifndef RAFT_KV_DAEMON_MEMBER_H
#define RAFT_KV_DAEMON_MEMBER_H

#include "daemon/base/role.h"
#include "daemon/config/config.h"
#include "daemon/replicator/replicator.h"
#include "daemon/service/service.h"
#include "kv/store/store.h"

/* A turn has five shares of work, in the units of kv_store_effort: taking frames, applying, waking watchers, answering reads, and tending
 * the heap. A part stops after the request that has spent its share, and goes on in the next turn. */
#define WORK_SHARE 1000U
#define WORK_BYTES 1024U /* bytes of frames and answers that are one unit: they are copied and hashed several times */

/* Each part has a function *_tend, which is called once a turn. It returns the microseconds until it needs another turn, or this. */
#define NO_TURN UINT64_MAX

struct member {
	struct config *config;
	const char *config_path;
	const struct config_member *own;
	uint64_t started_ms;
	struct replicator *replicator;
	struct replicator_status status; /* as of member_refresh: once a turn, and for operators */
	struct kv_store *store;		 /* a snapshot replaces it */
	bool has_data;			 /* as of member_has_data */
	bool hands_over;		 /* the process stops as soon as another member leads */
	uint64_t work;			 /* of this turn, besides the store's effort */
	uint64_t effort_before;		 /* kv_store_effort when the turn began */
};

static inline uint64_t member_turn_work(const struct member *member)
{
	return member->work + kv_store_effort(member->store) - member->effort_before;
}

static inline void member_refresh(struct member *member)
{
	replicator_get_status(member->replicator, &member->status, sizeof member->status);
}

static inline bool member_serves_as_leader(const struct member *member)
{
	return member->status.role == RAFT_LEADER && !member->status.former;
}

/* The number of members by the log, or by raft.conf while there is no cluster. */
static inline unsigned member_count(const struct member *member)
{
	return member->status.blank ? member->config->n_members : member->status.n_peers + 1;
}

static inline struct service_fields member_log_fields(const struct member *member)
{
	return (struct service_fields){.term = member->status.term,
				       .role = raft_role_name(member->status.role),
				       .leader = member->status.leader,
				       .index = member->status.commit};
}

/* False: this member began with an empty directory and has not received the cluster's data yet. Its store answers nothing. */
bool member_has_data(struct member *member);

#endif
