/*
 * Decides when the leader proposes the command that converts the side keys of HTTP gateways (kv/format/http_layout.h). That command is
 * KV_START_CLUSTER in a new cluster (new_cluster.h), and otherwise KV_CONVERT_HTTP.
 *
 * The conversion fails while the leases would exceed their limit, and is then repeated. Other clients must be served meanwhile, because
 * nobody could otherwise end a lease.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_CONVERSION_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_CONVERSION_H

#include "daemon/raftd/requests/new_cluster.h"

#define CONVERSION_PAUSE_MIN_US 1000000U
/* Each attempt makes all members survey the whole store, so the pause doubles up to this limit. */
#define CONVERSION_PAUSE_MAX_US 32000000U

struct conversion_state {
	uint64_t term;	/* the term in which this member leads, or 0; the other fields belong to that term */
	uint64_t index; /* the last entry at the beginning of the term; an entry up to this one may convert the store */
	enum new_cluster_state cluster;
	bool is_done, is_proposed;
	bool has_logged_full_disk;
	uint64_t pause_us, retry_us; /* both are 0 until the store has rejected an attempt */
};

/* Returns the operation that the leader must propose now, or 0. Reports in *ret_wait_us when to call again at the latest. */
uint8_t conversion_due(struct conversion_state *conversion, const struct member *member, uint64_t now_us, uint64_t *ret_wait_us);
/* `result` is that of replicator_propose. */
void conversion_proposed(struct conversion_state *conversion, int result);
/* `reply` is NULL if the proposal was dropped. */
void conversion_finished(struct conversion_state *conversion, const struct kv_reply *reply, uint64_t now_us);

/* True while the leader of a new cluster waits for KV_START_CLUSTER to be applied. */
static inline bool conversion_starts_cluster(const struct conversion_state *conversion)
{
	return !conversion->is_done && (conversion->cluster == NEW_CLUSTER_NEEDS_START || conversion->cluster == NEW_CLUSTER_HAS_START);
}

/* True while the conversion is pending and no attempt has failed. Reads of gateways then wait for it, instead of failing. */
static inline bool conversion_is_imminent(const struct conversion_state *conversion)
{
	return conversion->term != 0 && !conversion->is_done && conversion->pause_us == 0 && !conversion->has_logged_full_disk;
}

#endif
