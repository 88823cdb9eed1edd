/* See limiter.h. */
#include "common/service/limiter.h"

#include <stdio.h>
#include <string.h>

static const struct rules {
	uint32_t window_lines;
	uint64_t window_us;
	uint64_t quiet_us; /* If this is 0, a source ends with its first window. */
	int n_sources;
	bool evicts;
} policies[] = {
	[LIMITER_BURSTS] = {LIMITER_BURST_LINES, LIMITER_BURST_US, 0, LIMITER_SOURCES_MAX, true},
	[LIMITER_CONDITIONS] = {1, LIMITER_REMINDER_US, LIMITER_QUIET_US, LIMITER_SOURCES_MAX, true},
	[LIMITER_REJECTIONS] = {1, LIMITER_REJECTION_US, 0, LIMITER_REJECTIONS_MAX, false},
};

static bool is_active(const struct rules *rules, const struct limiter_source *source, uint64_t now_us)
{
	uint64_t end_us = rules->quiet_us != 0 ? source->seen_us + rules->quiet_us : source->began_us + rules->window_us;
	return source->times > 0 && now_us < end_us;
}

/* Returns the slot of this active source, or -1. */
static int find_source(const struct limiter *limiter, const char *name, uint64_t number, uint64_t now_us)
{
	const struct rules *rules = &policies[limiter->policy];
	for (int k = 0; k < rules->n_sources; k++) {
		const struct limiter_source *source = &limiter->sources[k];
		if (is_active(rules, source, now_us) && source->number == number && strncmp(source->name, name, LIMITER_NAME_SIZE - 1) == 0)
			return k;
	}
	return -1;
}

/* Returns the slot for a new source, or NULL if the policy admits no more. */
static struct limiter_source *find_slot(struct limiter *limiter, uint64_t now_us)
{
	const struct rules *rules = &policies[limiter->policy];
	struct limiter_source *quietest = &limiter->sources[0];
	for (int k = 0; k < rules->n_sources; k++) {
		struct limiter_source *source = &limiter->sources[k];
		if (!is_active(rules, source, now_us))
			return source;
		if (source->times < quietest->times || (source->times == quietest->times && source->seen_us < quietest->seen_us))
			quietest = source;
	}
	return rules->evicts ? quietest : NULL;
}

struct limiter_source *limiter_admit(struct limiter *limiter, const char *name, uint64_t number, uint64_t now_us)
{
	const struct rules *rules = &policies[limiter->policy];
	int known = find_source(limiter, name, number, now_us);
	struct limiter_source *source = known >= 0 ? &limiter->sources[known] : find_slot(limiter, now_us);
	if (source == NULL)
		return NULL;
	if (known < 0) {
		*source = (struct limiter_source){.number = number, .began_us = now_us, .window_began_us = now_us};
		(void)snprintf(source->name, sizeof source->name, "%s", name);
	} else if (now_us >= source->window_began_us + rules->window_us) {
		source->window_began_us = now_us;
		source->window_lines = 0;
	}
	source->times++;
	source->seen_us = now_us;
	if (source->window_lines == rules->window_lines)
		return NULL;
	source->window_lines++;
	return source;
}

bool limiter_has(const struct limiter *limiter, const char *name, uint64_t number, uint64_t now_us)
{
	return find_source(limiter, name, number, now_us) >= 0;
}

bool limiter_pop_ended(struct limiter *limiter, uint64_t now_us, struct limiter_source *ret_source)
{
	const struct rules *rules = &policies[limiter->policy];
	for (int k = 0; k < rules->n_sources; k++) {
		struct limiter_source *source = &limiter->sources[k];
		if (source->times > 0 && !is_active(rules, source, now_us)) {
			*ret_source = *source;
			source->times = 0;
			return true;
		}
	}
	return false;
}
