/*
 * Decides which cluster a bridge uses if several have the same name, as after a split brain. The bridge stays with its cluster, and moves
 * to another one only after its own has had no leader for CLUSTER_ID_MOVE_MS. It never returns to a cluster that it has left, because that
 * cluster lacks the later writes.
 */
#ifndef RAFT_KV_KV_CLIENT_ENGINE_CLUSTER_ID_H
#define RAFT_KV_KV_CLIENT_ENGINE_CLUSTER_ID_H

#include "kv/protocol/admin.h"
#include "kv/protocol/request.h"

#define CLUSTER_ID_MOVE_MS 10000U
#define CLUSTER_IDS_LEFT_MAX 16U

/* The bridge saves these ids across restarts. */
struct cluster_ids {
	uint64_t own;			     /* This is 0 if the bridge has no cluster yet, or if its cluster is below feature level 5. */
	uint64_t left[CLUSTER_IDS_LEFT_MAX]; /* the newest comes first; unused elements are 0 */
};

/* A member reports this about its cluster in the reply to a leader query. */
struct cluster_claim {
	uint64_t id;
	bool has_id; /* The reply has the field for the id, which may still be 0. */
	bool serves; /* The member knows a leader, and its cluster accepts reads and writes. */
};

struct cluster_claim cluster_claim_decode(const struct kv_answer_body *answer);
/* Returns true if a member with this claim must not be used. */
bool cluster_ids_exclude(const struct cluster_ids *ids, const struct cluster_claim *claim);
bool cluster_ids_have_left(const struct cluster_ids *ids, uint64_t id);
/* Makes the claim's cluster the bridge's own if the rules allow that. Returns true if *ids has changed. */
bool cluster_ids_follow(struct cluster_ids *ids, const struct cluster_claim *claim, uint64_t leaderless_ms);

/* Compares clusters whose ids are unknown. Returns true if some member has the same id and incarnation in both memberships, or if
 * `before` is empty. */
bool cluster_shares_member(const struct kv_membership *before, const struct kv_membership *now);

#endif
