#include "bridge/http/kv/encode.h"

#include "common/json/json.h"

void encode_entry(struct json *json, const char *name, const struct http_entry *entry)
{
	json_begin_object(json, name);
	json_text(json, "Key", entry->key.data, entry->key.size);
	if (entry->value.size > 0)
		json_base64(json, "Value", entry->value.data, entry->value.size);
	else
		json_null(json, "Value");
	if (entry->holder.size > 0)
		json_text(json, "Session", entry->holder.data, entry->holder.size);
	json_u64(json, "Flags", entry->flags);
	json_u64(json, "LockIndex", entry->lock_index);
	json_u64(json, "CreateIndex", entry->revision);
	json_u64(json, "ModifyIndex", entry->revision);
	json_end_object(json);
}

static void encode_error(struct json *json, unsigned index, const char *error)
{
	json_begin_object(json, NULL);
	json_u64(json, "OpIndex", index);
	json_string(json, "What", error);
	json_end_object(json);
}

static void encode_results(struct json *json, const struct http_operation *operation, uint64_t revision)
{
	for (unsigned k = 0; k < operation->n_results; k++) {
		struct http_entry entry = operation->results[k];
		if (entry.written)
			entry.revision = revision;
		json_begin_object(json, NULL);
		encode_entry(json, "KV", &entry);
		json_end_object(json);
	}
}

void encode_transaction(struct json *json, const struct http_plan *plan, uint64_t revision)
{
	json_begin_object(json, NULL);
	json_null(json, plan->failed ? "Results" : "Errors");
	json_begin_array(json, plan->failed ? "Errors" : "Results");
	for (unsigned k = 0; k < plan->n_operations; k++) {
		if (!plan->failed)
			encode_results(json, &plan->operations[k], revision);
		else if (plan->operations[k].error != NULL)
			encode_error(json, k, plan->operations[k].error);
	}
	json_end_array(json);
	json_end_object(json);
}
