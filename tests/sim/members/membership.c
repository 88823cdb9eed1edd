/* Tracks the membership of the simulated cluster: each member's latest configuration, and the committed configuration. */
#include "tests/sim/members/cluster_internal.h"

#include "common/base/assert.h"

static void view_fill(struct sim_view *view, const struct raft *core, const struct raft_config *config, uint64_t index)
{
	*view = (struct sim_view){.index = index, .term = raft_term_at(core, index), .level = config->level};
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		raft_assert(member->id >= 1 && member->id <= SIM_MEMBERS_MAX);
		view->members |= 1u << (member->id - 1);
		if (member->role == RAFT_MEMBER_VOTER)
			view->voters |= 1u << (member->id - 1);
		view->incarnations[member->id - 1] = member->incarnation;
	}
}

/* Restarts members that stopped as "removed" although the committed configuration lists them. A member can stop like that if the entry
 * that adds it is committed late. */
static void start_those_added(struct sim *sim)
{
	for (unsigned k = 0; k < sim_members(sim); k++) {
		const struct sim_member *member = &sim->members[k];
		if (((sim->committed.members >> k) & 1) != 0 && member->removed && !member->up && !member->lost)
			sim_fault_restart(sim, k, 100000);
	}
}

/* Records the member's latest configuration, and updates the cluster's committed configuration if the member knows a newer version. */
void sim_membership_update(struct sim *sim, unsigned number)
{
	const struct raft *core = sim->members[number].replica->core;
	struct sim_view *view = &sim->members[number].view;
	struct raft_status status;
	uint64_t index = 0;
	raft_get_own_status(core, &status);
	const struct raft_config *config = raft_config_at(core, status.last_index, &index);
	if (config != NULL)
		sim_level_seen(sim, number, config, index);
	if (config != NULL && (index != view->index || raft_term_at(core, index) != view->term)) {
		view_fill(view, core, config, index);
		sim->members[number].follows_anew = true;
		sim->members[number].configured_us = sim_clock_us(sim, number);
	}
	config = raft_config_at(core, status.commit, &index);
	if (config == NULL || index <= sim->committed.index)
		return;
	view_fill(&sim->committed, core, config, index);
	sim->ever |= sim->committed.members;
	if (sim->calm)
		start_those_added(sim);
	uint32_t founders = (1u << sim->plan.members) - 1;
	if (!sim->founded && (sim->committed.voters & founders) == founders) {
		sim->founded = true;
		sim_note(sim, "all founders are voters");
	}
}

bool sim_member_belongs(const struct sim *sim, unsigned number)
{
	return ((sim->committed.members >> number) & 1) != 0 && !sim->members[number].lost;
}

bool sim_member_is_whole(const struct sim *sim, unsigned number)
{
	const struct sim_member *member = &sim->members[number];
	return ((sim->committed.voters >> number) & 1) != 0 && !member->lost && !member->expendable &&
	       sim->committed.incarnations[number] == member->incarnation;
}

bool sim_member_is_warned(const struct sim *sim, unsigned number)
{
	if (sim->plan.old_files == 0 || number >= sim->plan.members)
		return true;
	for (unsigned k = 0; k < sim->plan.members; k++)
		if (k != number && sim_member_is_whole(sim, k))
			return true;
	return false;
}
