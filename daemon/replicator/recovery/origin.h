/* Decides how a restored or recovered cluster relates to the cluster that its data come from. raftctl uses these pure functions too. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_RECOVERY_ORIGIN_H
#define RAFT_KV_DAEMON_REPLICATOR_RECOVERY_ORIGIN_H

#include "daemon/raft/config_codec.h"

/* The new data directory starts 100,000 terms above the old term. Former members may come back and hold elections of their own. The
 * highest term wins, so the member with the new data must stay ahead of them. */
#define ORIGIN_TERM_GAP 100000U

/* Returns `term`, unless that is implausibly far above the term of the last entry. */
uint64_t origin_plausible_term(uint64_t term, uint64_t entry_term);

/* Returns the configuration's origin if member `id` has it from an unfinished recovery. Otherwise all fields of the result are 0. */
struct raft_origin origin_if_unfinished(const struct raft_config *config, uint64_t id);

/* Returns the origin of a cluster that replaces the data directory `incarnation` of the cluster `identity`. `unfinished` is the result of
 * origin_if_unfinished for that directory. */
struct raft_origin origin_choose(struct raft_origin unfinished, uint64_t incarnation, uint64_t identity);

/* Works like raft_config_begin, for a configuration that already has its origin. */
void origin_begin_cluster(struct raft_config *config, uint64_t own_incarnation, unsigned n_listed);

#endif
