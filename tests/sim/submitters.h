/* Programs that submit commands and reads on any member: submitters.c. */
#ifndef RAFT_KV_SIM_SUBMITTERS_H
#define RAFT_KV_SIM_SUBMITTERS_H

#include "tests/sim/sim.h"

void sim_submitters_new(struct sim *sim);
void sim_submitters_free(struct sim *sim);
/* The member has sent one of the frames of feature level 5 that they cause. */
void sim_submitters_sent(struct sim *sim, unsigned member);
/* Calls of the state machine. They return true if the ticket is a submitter's. */
bool sim_submitters_applied(struct sim *sim, unsigned member, uint64_t index, const uint8_t *data, uint32_t size,
			    uint64_t ticket);
bool sim_submitters_dropped(struct sim *sim, unsigned member, uint64_t ticket, int why);
bool sim_submitters_readable(struct sim *sim, unsigned member, uint64_t ticket);
/* Checks the runs in the meta data of the snapshot of that entry, and returns how many bytes they take. */
size_t sim_submitters_check_runs(struct sim *sim, uint64_t index, const uint8_t *meta, size_t len);
void sim_submitters_check_calm(struct sim *sim);

#endif
