/* See origin.h. */
#include "daemon/replicator/recovery/origin.h"

#include "common/base/minmax.h"

/* Such a term comes from a bug and not from elections. Members reject it (common/base/entry.h), and members of version 0.2.0 and older may
 * be unable to campaign in it. */
uint64_t origin_plausible_term(uint64_t term, uint64_t entry_term)
{
	return term - entry_term > RAFT_TERMS_AHEAD_MAX ? entry_term + 1 : term;
}

/* A recovery counts as unfinished while the cluster has not grown back, and cannot elect a leader without this member. With
 * three members, the other two could. A cluster of two has grown back if it waits for no further voters. */
struct raft_origin origin_if_unfinished(const struct raft_config *config, uint64_t id)
{
	const struct raft_config_member *member = raft_config_find(config, id);
	const bool is_small = config->n_members == 1 || (config->n_members == 2 && config->origin.voters_needed != 0);
	const bool is_unfinished =
		config->origin.recovered_incarnation != 0 && is_small && member != NULL && member->role == RAFT_MEMBER_VOTER;
	return is_unfinished ? config->origin : (struct raft_origin){0};
}

/* A cluster can fence only one earlier cluster. A repeated recovery chooses the same one again, because its lost members can still form a
 * quorum, whereas the other members of the unfinished recovery cannot. */
struct raft_origin origin_choose(struct raft_origin unfinished, uint64_t incarnation, uint64_t identity)
{
	struct raft_origin origin = unfinished;
	const bool is_repeated = origin.recovered_incarnation != 0;
	if (!is_repeated)
		origin.recovered_incarnation = incarnation;
	/* A cluster does not suspend itself for the leader of its recovered_identity, because it fences that leader. The lost members
	 * believe only the member that made the first recovery, whose incarnation has given the source its cluster ID. */
	struct raft_config founded_here = {.level = RAFT_LEVEL_IDENTITY};
	raft_config_identify(&founded_here, incarnation);
	if (!is_repeated || founded_here.identity != identity)
		origin.recovered_identity = identity;
	return origin;
}

/* A repeated recovery waits for as many voters as the first one did, even if the lost members are no longer listed. */
void origin_begin_cluster(struct raft_config *config, uint64_t own_incarnation, unsigned n_listed)
{
	const unsigned n_former = config->origin.voters_needed > 0 ? (2 * config->origin.voters_needed) - 1 : 0;
	raft_config_begin(config, own_incarnation, (unsigned)max_u64(n_listed, n_former));
}
