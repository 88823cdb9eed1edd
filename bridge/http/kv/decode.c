#include "bridge/http/kv/decode.h"

#include "bridge/http/base/body.h"
#include "bridge/http/model/validation.h"
#include "common/base/base64.h"

struct http_problem decode_key_options(const struct http_target *target, struct key_options *ret)
{
	*ret = (struct key_options){
		.separator = target_option(target, "separator"),
		.acquire = target_option(target, "acquire"),
		.release = target_option(target, "release"),
		.recurse = target_has(target, "recurse"),
		.keys = target_has(target, "keys"),
		.raw = target_has(target, "raw"),
		.has_cas = target_has(target, "cas"),
	};
	if (!target_number(target, "cas", &ret->cas))
		return bad_request("cas must be a ModifyIndex, or 0 for a key that must not exist");
	if (!target_number(target, "flags", &ret->flags))
		return bad_request("flags must be a number from 0 to 2^64-1");
	return NO_PROBLEM;
}

/* Decodes a word of the arena in place. */
static bool decode_base64(struct bytes *word)
{
	return base64_decode((const char *)word->data, word->size, (void *)word->data, &word->size);
}

static struct http_problem check_operation_fields(struct arena *arena, json_t *item)
{
	static const char *const kinds[] = {"KV", NULL};
	static const char *const names[] = {"Verb", "Key", "Value", "Flags", "Index", "Session", "Namespace", "Partition", NULL};
	static const char only_keys[] =
		"each operation must be an object with the one field KV; Node, Service and Check operations are not supported";
	json_t *object = body_field(item, "KV");
	struct http_problem problem = body_check_fields(arena, item, kinds, only_keys);
	if (problem.status != 0)
		return problem;
	if (!json_is_object(object))
		return bad_request(only_keys);
	problem = check_namespace(body_string(body_field(object, "Namespace")));
	if (problem.status == 0)
		problem = check_namespace(body_string(body_field(object, "Partition")));
	if (problem.status != 0)
		return problem;
	return body_check_fields(arena, object, names, "an operation has Verb, Key, Value, Flags, Index and Session");
}

static struct http_problem decode_operation(struct arena *arena, json_t *object, struct http_operation *operation)
{
	static const char *const verbs[] = {
		[VERB_GET] = "get",
		[VERB_GET_OR_EMPTY] = "get-or-empty",
		[VERB_GET_TREE] = "get-tree",
		[VERB_SET] = "set",
		[VERB_CAS] = "cas",
		[VERB_LOCK] = "lock",
		[VERB_UNLOCK] = "unlock",
		[VERB_DELETE] = "delete",
		[VERB_DELETE_CAS] = "delete-cas",
		[VERB_DELETE_TREE] = "delete-tree",
		[VERB_CHECK_INDEX] = "check-index",
		[VERB_CHECK_SESSION] = "check-session",
		[VERB_CHECK_NOT_EXISTS] = "check-not-exists",
	};
	if (!body_read_string(arena, body_field(object, "Key"), &operation->key) ||
	    !body_read_string(arena, body_field(object, "Session"), &operation->session))
		return bad_request("Key and Session must be strings");
	if (!body_read_string(arena, body_field(object, "Value"), &operation->value) || !decode_base64(&operation->value))
		return bad_request("Value must be a string in base64");
	if (!body_read_unsigned(body_field(object, "Flags"), &operation->flags) ||
	    !body_read_unsigned(body_field(object, "Index"), &operation->index))
		return bad_request("Flags and Index must be numbers from 0 to 2^64-1");
	for (size_t k = 0; k < sizeof verbs / sizeof *verbs; k++) {
		operation->verb = (enum http_verb)k;
		if (bytes_equal(body_string(body_field(object, "Verb")), bytes_of(verbs[k])))
			return NO_PROBLEM;
	}
	return bad_request(
		"Verb must be get, get-or-empty, get-tree, set, cas, lock, unlock, delete, delete-cas, delete-tree, check-index, "
		"check-session or check-not-exists");
}

struct http_problem decode_transaction(struct arena *arena, struct bytes body, struct http_plan *plan)
{
	json_t *list = NULL;
	struct http_problem problem = body_load(arena, body, &list);
	if (problem.status == 0 && !json_is_array(list))
		problem = bad_request("a transaction must be a JSON array of operations");
	if (json_array_size(list) > OPERATIONS_MAX)
		problem = (struct http_problem){413, "the transaction has too many operations: the limit is 128"};
	if (problem.status == 0) {
		plan->n_operations = (unsigned)json_array_size(list);
		plan->operations = arena_get(arena, plan->n_operations * sizeof *plan->operations);
	}
	for (unsigned k = 0; problem.status == 0 && k < plan->n_operations; k++) {
		problem = check_operation_fields(arena, json_array_get(list, k));
		if (problem.status == 0)
			problem = decode_operation(arena, body_field(json_array_get(list, k), "KV"), &plan->operations[k]);
		if (problem.status == 0)
			problem = check_operation(plan, &plan->operations[k]);
	}
	json_decref(list);
	return problem;
}
