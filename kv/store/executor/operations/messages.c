/* The operation that publishes a message. It changes no key, and reaches watchers through the change history. */
#include "kv/store/executor/step.h"

uint8_t kv_execute_publish(struct step_execution *operation)
{
	const struct kv_step *step = operation->step;

	step_record_change(operation, KV_EVENT_MESSAGE, &(struct kv_content){.value = step->argument, .value_size = step->argument_size});
	return KV_STEP_OK;
}
