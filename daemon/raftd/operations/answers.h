/*
 * What a member tells its operators, filled in from what the replicator and the store say: shared by raftd and by the simulator's
 * members, so that what operators are told is tried where everything fails. Must not know who asked, sockets, clocks or the loop.
 *
 * Threads: all of this belongs to the thread that owns the replicator and the store.
 */
#ifndef RAFT_KV_ANSWERS_H
#define RAFT_KV_ANSWERS_H

#include "daemon/replicator/replicator.h"
#include "kv/protocol/admin.h"
#include "kv/protocol/replication.h"
#include "kv/protocol/request.h"
#include "kv/store/store.h"

/* The facts of the replicator and of the store (MEMBER_FACT in kv/protocol/facts.def). Those of the process are 0, for the caller to add. */
void answers_status(const struct replicator_status *status, const struct replicator_metrics *metrics,
		    const struct kv_store *store, struct kv_member_status *ret_answer);

uint64_t answers_missing_followers(const struct replicator_metrics *metrics);
/* Empty unless the member leads. */
void answers_replication(const struct replicator_status *status, const struct replicator_metrics *metrics,
			 struct kv_replication *ret_answer);
void answers_membership(const struct replicator_membership *membership, struct kv_membership *ret_answer);
/* Removes all endpoints if the member may be a clone, whose log leads to the original cluster. Clients then keep their own addresses. */
void answers_hide_endpoints(const struct replicator_status *status, struct kv_membership *answer);
/* Returns the answer to KV_REQUEST_LEADER, which points to `data`. */
struct kv_answer_body answers_leader(const struct replicator_status *status, uint8_t data[KV_LEADER_DATA_SIZE]);

/* `n` beats, at most KV_BEATS_MAX, and their count; the rest of *answer is the caller's. */
void answers_beats(const struct replicator_beat *beats, unsigned n, struct kv_beats *answer);

/* Bytes of a page with these `n` entries, header included; and the page, into so many bytes at `data`. page->count entries are
 * written, the first of which is page->first. */
size_t answers_log_size(const struct raft_entry *entries, uint32_t n);
void answers_log_write(const struct kv_log_page *page, const struct raft_entry *entries, uint8_t *data);

/* Writes a page of a dump, and returns its size: at most size_max, or the header and one item. */
size_t answers_dump(const struct kv_snapshot *snapshot, const struct kv_dump_request *request, size_t size_max,
		    uint8_t *data, struct kv_dump_page *ret_page);

#endif
