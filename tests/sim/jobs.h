/*
 * Many runs: each in a process of its own, some at a time, a verdict line for each and a summary of all. What fails is shrunk
 * at the end, once for each kind of failure.
 */
#ifndef RAFT_KV_SIM_JOBS_H
#define RAFT_KV_SIM_JOBS_H

#include "tests/sim/sim.h"

#define SIM_JOBS_MAX 256u
#define SIM_SEEDS_PER_MISS 1000u

struct sim_options {
	const char *program; /* as the user called it: for the commands that are printed */
	uint64_t first_seed, last_seed;
	uint64_t run_ms;  /* of real time to begin new runs in; 0: as many as there are seeds */
	uint64_t hang_ms; /* of real time in which a run's virtual time may stand still */
	uint64_t span_us;
	uint64_t members;      /* 0: the seed decides */
	const char *scene;     /* see sim_plan_draw_scene; NULL: the seed decides everything */
	struct sim_plan goals; /* only what it is to reach */
	/* The tolerance for failed checks that are not safety checks: 1000 allows one such failure in 1000 seeds, and 0 allows none. */
	uint64_t seeds_per_miss;
	unsigned jobs;
	bool quiet;
	bool table;	       /* the summary is one */
	bool counters;	       /* --counters adds the total of each counter to the summary. */
	uint64_t shrink_ms;    /* of real time for each shrinking; 0: none */
	const char *directory; /* for replay files */
};

/* The plan of a seed under these options. */
void sim_options_plan(const struct sim_options *options, uint64_t seed, struct sim_plan *ret_plan);

/* Returns true if no run has failed, the missed expectations are within their budget, and all runs that were asked for have happened.
 * SIGINT and SIGTERM end it early, with a summary. */
bool sim_jobs_run(const struct sim_options *options);

void sim_print_passed(const struct sim_plan *plan, const struct sim_result *result);

#endif
