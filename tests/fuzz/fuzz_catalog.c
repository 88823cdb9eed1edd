/*
 * Fuzzes the records of the catalog, as the store and the agent's saved copy hold them. Every accepted record can be served over DNS and
 * shortened for a full store. A copy that is saved and read again has the same records.
 */
#include "bridge/agent/store/saved_copy.h"
#include "bridge/agent/store/short_record.h"
#include "tests/fuzz/dns_property.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define LEASE 7u

static struct catalog_copy *new_copy(void)
{
	return copy_new("local", "192.0.2.1");
}

static void require_short_record(const struct instance *instance)
{
	size_t size_max = strlen(instance->record) * 3 / 4;
	char *record = record_shorten(instance->record, size_max);
	if (record == NULL)
		return;
	struct instance *shortened = must_have(instance_decode(record, strlen(record)));
	raft_assert(strlen(record) <= size_max && strcmp(shortened->key, instance->key) == 0 && shortened->status == instance->status);
	free(shortened);
	free(record);
}

/* Passes the line to the copy as the watch would. */
static void apply_record(struct catalog_copy *copy, const char *record, size_t size)
{
	struct instance *instance = instance_decode(record, size);
	if (instance == NULL)
		return;
	copy_apply_anchor(copy, instance->node, LEASE);
	copy_apply_record(copy, instance->key, LEASE, record, size);
	raft_assert(copy_is_local_key(copy, instance->key) || copy_instance(copy, instance->key)->is_confirmed);
	require_valid_replies_for(copy, instance->name);
	require_short_record(instance);
	free(instance);
}

static bool read_text(struct catalog_copy *copy, const char *text, size_t size)
{
	FILE *file = must_have(fmemopen((void *)text, size, "r"));
	bool is_intact = saved_copy_read(file, copy);
	(void)fclose(file);
	raft_assert(is_intact == copy_is_known(copy));
	return is_intact;
}

static void require_round_trip(const struct catalog_copy *copy)
{
	char *text = NULL;
	size_t size = 0;
	struct catalog_copy *again = new_copy();
	FILE *file = must_have(open_memstream(&text, &size));
	saved_copy_write(file, copy);
	(void)fclose(file);
	raft_assert(read_text(again, text, size));
	struct instance_list before = copy_instances(copy), after = copy_instances(again);
	raft_assert(before.count == after.count);
	for (size_t k = 0; k < before.count; k++)
		raft_assert(strcmp(before.items[k]->record, after.items[k]->record) == 0);
	copy_free(again);
	free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const char *text = (const char *)data;
	if (size == 0)
		return 0;
	struct catalog_copy *copy = new_copy();
	(void)read_text(copy, text, size);
	for (size_t at = 0; at < size;) {
		const char *end = memchr(text + at, '\n', size - at);
		size_t line_size = end != NULL ? (size_t)(end - text) - at : size - at;
		apply_record(copy, text + at, line_size);
		at += line_size + 1;
	}
	require_round_trip(copy);
	copy_begin_listing(copy);
	copy_age(copy, COPY_ABANDONED_MS + 1);
	raft_assert(copy_instances(copy).count == 0);
	copy_free(copy);
	return 0;
}
