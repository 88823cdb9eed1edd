/* Divides --timeout among the steps of `status` and `health`. */
#include "daemon/raftctl/base/time_budget.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"

#include <stdio.h>
#include <string.h>

void time_budget_init(struct time_budget *budget, uint64_t timeout_ms)
{
	*budget = (struct time_budget){.timeout_ms = timeout_ms, .end_ms = clock_ms(CLOCK_MONOTONIC) + timeout_ms};
}

uint64_t time_budget_member_wait_us(const struct time_budget *budget)
{
	return budget->timeout_ms * 1000U / 2;
}

/* The result is never 0, which as the timeout of a socket would mean no limit. */
uint64_t time_budget_local_wait_ms(const struct time_budget *budget)
{
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC);
	uint64_t left_ms = budget->end_ms > now_ms ? budget->end_ms - now_ms : 0;
	return max_u64(left_ms / 2, budget->timeout_ms / 10 + 1);
}

void time_budget_add_silent(struct time_budget *budget, const char *endpoint)
{
	if (budget->n_silent < TIME_BUDGET_SILENT_MAX && !time_budget_is_silent(budget, endpoint))
		(void)snprintf(budget->silent[budget->n_silent++], sizeof budget->silent[0], "%s", endpoint);
}

bool time_budget_is_silent(const struct time_budget *budget, const char *endpoint)
{
	for (unsigned k = 0; k < budget->n_silent; k++)
		if (strcmp(budget->silent[k], endpoint) == 0)
			return true;
	return false;
}
