#include "common/service/conditions.h"

#include "common/base/assert.h"

#include <stdio.h>
#include <string.h>

static struct condition *find(struct conditions *conditions, const char *event, uint64_t peer)
{
	struct condition *oldest = &conditions->slots[0];
	for (unsigned k = 0; k < CONDITIONS_MAX; k++) {
		struct condition *condition = &conditions->slots[k];
		if (condition->peer == peer && strncmp(condition->event, event, CONDITION_EVENT_MAX - 1) == 0)
			return condition;
		if (condition->seen_us < oldest->seen_us)
			oldest = condition;
	}
	*oldest = (struct condition){.peer = peer};
	(void)snprintf(oldest->event, sizeof oldest->event, "%s", event);
	return oldest;
}

bool conditions_record(struct conditions *conditions, const char *event, uint64_t peer, const char *text, uint64_t now_us,
		       uint64_t *ret_times)
{
	raft_assert(event[0] != '\0');
	struct condition *condition = find(conditions, event, peer);
	condition->seen_us = now_us;
	*ret_times = ++condition->times;
	if (condition->times > 1 && now_us < condition->logged_us + CONDITION_REPEAT_US)
		return false;
	if (condition->times == 1)
		condition->began_us = now_us;
	condition->logged_us = now_us;
	(void)snprintf(condition->text, sizeof condition->text, "%s", text); /* A long text is truncated. */
	return true;
}

/* Truncates the text to its first sentence, without the full stop. The later sentences are advice. */
static void remove_advice(char *text)
{
	for (char *end = strstr(text, ". "); end != NULL; end = strstr(end + 1, ". ")) {
		if (end[2] < 'A' || end[2] > 'Z')
			continue;
		*end = '\0';
		return;
	}
}

bool conditions_pop_ended(struct conditions *conditions, uint64_t now_us, struct condition *ret_ended)
{
	for (unsigned k = 0; k < CONDITIONS_MAX; k++) {
		struct condition *condition = &conditions->slots[k];
		if (condition->event[0] == '\0' || now_us < condition->seen_us + CONDITION_OVER_US)
			continue;
		*ret_ended = *condition;
		remove_advice(ret_ended->text);
		*condition = (struct condition){0};
		return true;
	}
	return false;
}
