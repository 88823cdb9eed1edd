/* The operations that read or change the value of one key. */
#include "kv/store/executor/step.h"

#include "common/base/bytes.h"
#include "kv/format/number.h"

#include <stdckdint.h>

#define DECIMAL_EFFORT 4u /* extra work units for a decimal addition, which parses two numbers digit by digit */

uint8_t kv_execute_get(struct step_execution *operation)
{
	if (operation->record == NULL)
		return KV_STEP_NOT_FOUND;
	operation->result.number = (int64_t)step_old_deadline(operation);
	return step_return_old_value(operation) ? KV_STEP_OK : KV_STEP_LIMIT;
}

uint8_t kv_execute_size(struct step_execution *operation)
{
	operation->result.number = step_old_size(operation);
	return operation->record != NULL ? KV_STEP_OK : KV_STEP_NOT_FOUND;
}

/* Converts a negative offset, which counts from the end as in Redis, to an absolute offset of at least 0. */
static int64_t absolute_offset(int64_t offset, uint32_t size)
{
	if (offset < 0)
		offset = offset < -(int64_t)size ? 0 : offset + size;
	return offset;
}

uint8_t kv_execute_part(struct step_execution *operation)
{
	uint32_t size = step_old_size(operation);
	int64_t first = absolute_offset(operation->step->first, size);
	int64_t last = absolute_offset(operation->step->last, size);

	if (operation->record == NULL)
		return KV_STEP_NOT_FOUND;
	if (last >= (int64_t)size)
		last = (int64_t)size - 1;
	/* As in Redis, two negative offsets in the wrong order give an empty result, even if both were clamped to 0. */
	if (operation->step->last < 0 && operation->step->first < 0 && operation->step->first > operation->step->last)
		last = first - 1;
	uint32_t part_size = first <= last ? (uint32_t)(last - first + 1) : 0;
	const uint8_t *part = kv_record_value(operation->record) + (part_size > 0 ? first : 0);
	return step_return_value(operation, part, part_size) ? KV_STEP_OK : KV_STEP_LIMIT;
}

uint8_t kv_execute_put(struct step_execution *operation)
{
	const struct kv_step *step = operation->step;
	struct kv_content content = {.lease = step->lease};

	if ((step->flags & KV_STEP_LEASE) != 0) {
		if (kv_lease_kind(step->lease) != KV_LEASE_OF_BRIDGE || !kv_leases_has(&operation->execution->store->leases, step->lease))
			return KV_STEP_NOT_FOUND;
	} else if (step->deadline == KV_DEADLINE_KEEP) {
		step_keep_holder(operation, &content);
	}
	return step_store_argument(operation, &content);
}

uint8_t kv_execute_add(struct step_execution *operation)
{
	const struct kv_record *record = operation->record;
	uint8_t text[KV_INTEGER_TEXT_MAX];
	int64_t number = 0;

	if (record != NULL && !kv_integer_parse(kv_record_value(record), step_old_size(operation), &number))
		return KV_STEP_NO_NUMBER;
	if (ckd_add(&number, number, operation->step->first))
		return KV_STEP_OVERFLOW;
	operation->result.number = number;
	step_write_value(operation, text, (uint32_t)kv_integer_write(number, text));
	return KV_STEP_OK;
}

uint8_t kv_execute_add_decimal(struct step_execution *operation)
{
	const struct kv_record *record = operation->record;
	const struct kv_step *step = operation->step;
	uint8_t text[KV_DECIMAL_TEXT_MAX];
	struct kv_decimal number = {.negative = false}, addend;
	uint32_t size;

	operation->execution->store->effort += DECIMAL_EFFORT;
	if (record != NULL && !kv_decimal_parse(kv_record_value(record), step_old_size(operation), &number))
		return KV_STEP_NO_NUMBER;
	if (!kv_decimal_parse(step->argument, step->argument_size, &addend))
		return KV_STEP_NO_NUMBER;
	if (!kv_decimal_add(&number, &addend, &number))
		return KV_STEP_OVERFLOW;
	size = (uint32_t)kv_decimal_write(&number, text);
	if (!step_return_value(operation, text, size))
		return KV_STEP_LIMIT;
	step_write_value(operation, text, size);
	return KV_STEP_OK;
}

/* For SETRANGE and APPEND, writes the client's bytes into the stored value at `offset`. A gap before `offset` is filled with zeros. */
static uint8_t write_at(struct step_execution *operation, uint64_t offset)
{
	const struct kv_step *step = operation->step;
	struct kv_buffer *buffer = &operation->execution->store->value;
	uint32_t size = step_old_size(operation);
	uint64_t new_size = offset + step->argument_size > size ? offset + step->argument_size : size;

	if (new_size > KV_VALUE_SIZE_MAX)
		return KV_STEP_VALUE_SIZE;
	if (!step_may_touch(operation->execution, size + new_size))
		return KV_STEP_LIMIT;
	operation->execution->store->effort += new_size / KV_EFFORT_BYTES;
	buffer->size = 0;
	uint8_t *value = kv_buffer_extend(buffer, new_size + 1); /* one extra byte, so that the pointer is valid even for an empty value */
	if (operation->record != NULL)
		put_bytes(value, kv_record_value(operation->record), size);
	memset(value + size, 0, new_size - size);
	put_bytes(value + offset, step->argument, step->argument_size);
	operation->result.number = (int64_t)new_size;
	step_write_value(operation, value, (uint32_t)new_size);
	return KV_STEP_OK;
}

uint8_t kv_execute_append(struct step_execution *operation)
{
	return write_at(operation, step_old_size(operation));
}

uint8_t kv_execute_overwrite(struct step_execution *operation)
{
	if (operation->step->argument_size == 0) {
		operation->result.number = step_old_size(operation);
		return KV_STEP_OK; /* writing zero bytes at an offset does not create a missing key */
	}
	if (operation->step->first > (int64_t)KV_VALUE_SIZE_MAX)
		return KV_STEP_VALUE_SIZE;
	return write_at(operation, (uint64_t)operation->step->first);
}
