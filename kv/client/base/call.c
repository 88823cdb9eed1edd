#include "kv/client/base/call.h"

#include "kv/format/transaction.h"

struct kv_step answer_step(const struct answer *answer, int64_t number)
{
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	struct kv_step step = {.key = (const uint8_t *)""};
	while (number-- >= 0 && kv_steps_next(&steps, &step))
		;
	return step;
}
