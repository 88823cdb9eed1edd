/*
 * The state that all parts of raftd share: the configuration, the replicator, the store, and the work done in the current event loop
 * iteration.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_MEMBER_H
#define RAFT_KV_DAEMON_RAFTD_MEMBER_H

#include "common/base/role.h"
#include "common/config/config.h"
#include "daemon/replicator/replicator.h"
#include "common/service/service.h"
#include "kv/store/store.h"

/* Each activity may do this much work in one event loop iteration, in units of kv_store_effort. The activities are receiving frames,
 * applying entries, waking watchers, serving reads, and maintaining the heap. An activity that has used up its budget finishes its current
 * request, and continues in the next iteration. */
#define WORK_BUDGET 1000U
/* This many bytes of frames and replies count as one unit of work, because they are copied and hashed several times. */
#define WORK_BYTES 1024U

/* The *_tick functions and clients_tend run once per event loop iteration. They return the microseconds until they must run again, or
 * NO_TIMER if they need no timer. */
#define NO_TIMER UINT64_MAX

struct member {
	struct config *config;
	const char *config_path;
	const struct config_member *own;
	uint64_t started_ms;
	struct replicator *replicator;
	/* member_refresh updates this copy of the replicator's status in each event loop iteration, and for operators' requests. */
	struct replicator_status status;
	struct kv_store *store;		   /* the store is replaced by a new object when a snapshot is installed, so this pointer changes */
	bool has_joined;		   /* member_has_data has found this member in the membership */
	uint64_t data_index;		   /* the commit index at that moment */
	bool transfers_leadership;	   /* the process is stopping, and exits once it has transferred the leadership */
	uint64_t work;			   /* work done in this event loop iteration that kv_store_effort does not count */
	uint64_t effort_before;		   /* value of kv_store_effort when this event loop iteration began */
	uint64_t next_blocked_transfer_us; /* KV_REQUEST_BLOCKED causes no leadership transfer before this time */
};

static inline uint64_t member_iteration_work(const struct member *member)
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

/* Returns the number of members in the log's membership. Before the cluster has bootstrapped, returns the number in raft.conf. */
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

/* Returns false if this member began with an empty directory and has not received the cluster's data yet. It must then serve no reads. */
bool member_has_data(struct member *member);

#endif
