#include "bridge/http/decode.h"

#include "common/base/base64.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"

#include <jansson.h>
#include <strings.h>

#define WAIT_DEFAULT_MS (5u * 60000u)
#define WAIT_MAX_MS (10u * 60000u)
#define TTL_MIN_MS 10000u
#define TTL_MAX_MS (24u * 3600000u)
#define DELAY_DEFAULT_MS 15000u
#define DELAY_MAX_MS 60000u
#define NAME_SIZE_MAX 1024u
#define LONG_DIGITS 19u /* A number with this many digits may exceed jansson's signed integers. */

static const struct http_problem fine = {0};

static struct http_problem bad(const char *text)
{
	return (struct http_problem){400, text};
}

static const char no_namespaces[] = "namespaces and partitions are not supported; use a key prefix";

static bool is_other_namespace(struct line_word name)
{
	return name.size > 0 && !line_word_is(&name, "default");
}

static bool is_digit(uint8_t c)
{
	return c >= '0' && c <= '9';
}

bool decode_duration(struct line_word text, uint64_t *ret_ms)
{
	static const struct {
		const char *name;
		double ns;
	} units[] = {{"ns", 1}, {"us", 1e3}, {"\xc2\xb5s", 1e3}, {"ms", 1e6}, {"s", 1e9}, {"m", 60e9}, {"h", 3600e9}};
	const size_t n_units = sizeof units / sizeof *units;
	double ns = 0;
	if (text.size == 0 || text.size > 64)
		return false;
	if (line_word_is(&text, "0"))
		text.size = 0;
	while (text.size > 0) {
		double number = 0, divisor = 1;
		bool has_digits = false, has_point = false;
		for (; text.size > 0 && (is_digit(text.data[0]) || (text.data[0] == '.' && !has_point)); text = word_after(text, 1)) {
			if (text.data[0] == '.') {
				has_point = true;
				continue;
			}
			has_digits = true;
			number = number * 10 + (text.data[0] - '0');
			divisor *= has_point ? 10 : 1;
		}
		size_t k = 0;
		while (k < n_units && !word_begins(text, word_of(units[k].name)))
			k++;
		if (!has_digits || k == n_units)
			return false;
		ns += number * units[k].ns / divisor;
		text = word_after(text, strlen(units[k].name));
	}
	if (ns > 9e18)
		return false;
	*ret_ms = ((uint64_t)ns + 999999) / 1000000;
	return true;
}

/* The request target ----------------------------------------------------------------------------------- */

static bool decode_percent(struct arena *arena, const char *text, size_t size, bool in_query, struct line_word *ret)
{
	uint8_t *bytes = arena_get(arena, size + 1);
	size_t n = 0;
	for (size_t at = 0; at < size; at++) {
		if (text[at] != '%') {
			bytes[n++] = in_query && text[at] == '+' ? ' ' : (uint8_t)text[at];
			continue;
		}
		if (size - at < 3 || line_hex_digit((uint8_t)text[at + 1]) < 0 || line_hex_digit((uint8_t)text[at + 2]) < 0)
			return false;
		bytes[n++] = (uint8_t)(line_hex_digit((uint8_t)text[at + 1]) * 16 + line_hex_digit((uint8_t)text[at + 2]));
		at += 2;
	}
	*ret = (struct line_word){bytes, n};
	return true;
}

/* Options that are not named here, such as pretty, have no effect. */
static struct http_problem decode_option(struct http_target *target, const struct line_word *name, struct line_word value)
{
	target->recurse |= line_word_is(name, "recurse");
	target->keys |= line_word_is(name, "keys");
	target->raw |= line_word_is(name, "raw");
	target->consistent |= line_word_is(name, "consistent");
	target->stale |= line_word_is(name, "stale");
	target->has_cas |= line_word_is(name, "cas");
	if (line_word_is(name, "token"))
		target->token = value;
	else if (line_word_is(name, "dc"))
		target->datacenter = value;
	else if (line_word_is(name, "key"))
		target->key = value;
	else if (line_word_is(name, "from"))
		target->from = value;
	else if (line_word_is(name, "separator"))
		target->separator = value;
	else if (line_word_is(name, "acquire"))
		target->acquire = value;
	else if (line_word_is(name, "release"))
		target->release = value;
	else if (line_word_is(name, "cas") && !line_read_u64(&value, &target->cas))
		return bad("cas must be a ModifyIndex, or 0 for a key that must not exist");
	else if (line_word_is(name, "flags") && !line_read_u64(&value, &target->flags))
		return bad("flags must be a number from 0 to 2^64-1");
	else if (line_word_is(name, "index") && value.size > 0 && !line_read_u64(&value, &target->index))
		return bad("index must be a number; use the X-Consul-Index of the previous reply");
	else if (line_word_is(name, "wait") && value.size > 0 && !decode_duration(value, &target->wait_ms))
		return bad("wait must be a duration with a unit, such as 30s or 5m");
	else if ((line_word_is(name, "ns") || line_word_is(name, "partition")) && is_other_namespace(value))
		return bad(no_namespaces);
	else if (line_word_is(name, "filter") && value.size > 0)
		return bad("filter is not supported");
	return fine;
}

struct http_problem decode_target(struct arena *arena, const char *uri, struct http_target *ret)
{
	static const char escape[] = "the URL has a % without two hexadecimal digits; write a percent sign as %25";
	size_t size = strcspn(uri, "?");
	*ret = (struct http_target){.key = word_of(""), .from = word_of("")};
	if (!decode_percent(arena, uri, size, false, &ret->path))
		return bad(escape);
	for (uri += size; *uri != '\0'; uri += size) {
		size = strcspn(++uri, "&");
		struct line_word name = {(const uint8_t *)uri, strcspn(uri, "=&")}, value;
		size_t skipped = min_u64(name.size + 1, size);
		if (name.size == 0)
			continue;
		if (!decode_percent(arena, uri + skipped, size - skipped, true, &value))
			return bad(escape);
		struct http_problem problem = decode_option(ret, &name, value);
		if (problem.status != 0)
			return problem;
	}
	ret->wait_ms = ret->wait_ms == 0 ? WAIT_DEFAULT_MS : min_u64(ret->wait_ms, WAIT_MAX_MS);
	return fine;
}

/* Keys and operations ---------------------------------------------------------------------------------- */

bool is_session_id(struct line_word id)
{
	for (size_t k = 0; k < id.size; k++)
		if (id.data[k] != '-' && line_hex_digit(id.data[k]) < 0)
			return false;
	return id.size == SESSION_ID_SIZE;
}

struct http_problem check_key(struct line_word key, bool is_prefix)
{
	if (key.size == 0 && !is_prefix)
		return bad("Missing key name");
	if (key.size > KV_KEY_SIZE_MAX)
		return bad("the key is longer than 1024 bytes");
	if (key_is_reserved(key))
		return (struct http_problem){403, "keys under " RESERVED_PREFIX " are reserved for sessions, locks and flags"};
	return fine;
}

struct http_problem check_operation(struct http_plan *plan, const struct http_operation *operation)
{
	bool locks = operation->verb == VERB_LOCK;
	/* OpenTofu splits its state into chunks only if the text has the words "too large". */
	if (operation->value.size > HTTP_VALUE_SIZE_MAX)
		return (struct http_problem){413, "the value is too large: the limit is 524288 bytes"};
	if (locks && !is_session_id(operation->session))
		return (struct http_problem){500, plan_invalid_session};
	if (locks && plan->action == PLAN_SESSION_RENEW && !word_equals(plan->session.id, operation->session))
		return bad("all lock operations of a transaction must use the same session");
	if (locks) {
		plan->action = PLAN_SESSION_RENEW;
		plan->session.id = operation->session;
	}
	struct http_problem problem = check_key(operation->key, verb_has_prefix(operation->verb));
	if (problem.status == 0 && (locks || operation->flags != 0) && !key_has_side_keys(operation->key))
		return bad("a key with flags or a lock has at most 1008 bytes");
	return problem;
}

/* JSON ------------------------------------------------------------------------------------------------- */

/* Checks the limits before jansson builds a tree, and puts quotes around long integers, because flags use all 64 bits. */
static struct http_problem load_json(struct arena *arena, struct line_word body, json_t **ret)
{
	if (body.size > JSON_SIZE_MAX)
		return (struct http_problem){413, "the request is too large: the limit for JSON is 1048576 bytes"};
	if (word_begins(body, word_of("\xef\xbb\xbf")))
		body = word_after(body, 3);
	uint8_t *text = arena_get(arena, body.size + 2 * (body.size / LONG_DIGITS) + 1);
	size_t n = 0, depth = 0, items = 0;
	for (size_t at = 0, end; at < body.size; at = end) {
		uint8_t c = body.data[at];
		end = at + 1;
		while (c == '"' && end < body.size && body.data[end++] != '"')
			end += body.data[end - 1] == '\\' && end < body.size;
		while (is_digit(c) && end < body.size && is_digit(body.data[end]))
			end++;
		depth += c == '[' || c == '{';
		depth -= (c == ']' || c == '}') && depth > 0;
		items += c == ',';
		if (depth > JSON_DEPTH_MAX)
			return bad("the JSON is nested more than 16 levels deep");
		if (items >= JSON_ITEMS_MAX)
			return (struct http_problem){413, "the request is too large: the JSON has more than 4096 items"};
		bool is_long = is_digit(c) && end - at >= LONG_DIGITS;
		if (is_long)
			text[n++] = '"';
		put_bytes(text + n, body.data + at, end - at);
		n += end - at;
		if (is_long)
			text[n++] = '"';
	}
	json_error_t error;
	*ret = json_loadb((const char *)text, n, JSON_ALLOW_NUL, &error);
	if (*ret != NULL)
		return fine;
	char message[sizeof error.text + 64];
	(void)snprintf(message, sizeof message, "the body is not valid JSON: line %d: %s", error.line, error.text);
	return bad((const char *)arena_copy(arena, word_of(message)).data);
}

/* Field names are case-insensitive, and a field that is null counts as missing. */
static json_t *field(json_t *object, const char *name)
{
	for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at))
		if (strcasecmp(json_object_iter_key(at), name) == 0 && !json_is_null(json_object_iter_value(at)))
			return json_object_iter_value(at);
	return NULL;
}

/* Rejects a field that is not among `names`, which end with NULL. `advice` ends the message. */
static struct http_problem check_fields(struct arena *arena, json_t *object, const char *const *names, const char *advice)
{
	for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
		const char *const *name = names;
		while (*name != NULL && strcasecmp(json_object_iter_key(at), *name) != 0)
			name++;
		if (*name != NULL || json_is_null(json_object_iter_value(at)))
			continue;
		char message[256];
		(void)snprintf(message, sizeof message, "unknown field \"%.64s\": %s", json_object_iter_key(at), advice);
		return bad((const char *)arena_copy(arena, word_of(message)).data);
	}
	return fine;
}

static struct line_word string_of(const json_t *value)
{
	return (struct line_word){(const uint8_t *)json_string_value(value), json_string_length(value)};
}

/* These two functions return false if the field has another type. They leave *ret as it is if the field is missing. */
static bool read_string(struct arena *arena, const json_t *value, struct line_word *ret)
{
	if (json_is_string(value))
		*ret = arena_copy(arena, string_of(value));
	return value == NULL || json_is_string(value);
}

static bool read_unsigned(const json_t *value, uint64_t *ret)
{
	struct line_word digits = string_of(value);
	if (!json_is_integer(value))
		return value == NULL || line_read_u64(&digits, ret);
	*ret = (uint64_t)json_integer_value(value);
	return json_integer_value(value) >= 0;
}

/* Decodes a word of the arena in place. */
static bool decode_base64(struct line_word *word)
{
	return base64_decode((const char *)word->data, word->size, (void *)word->data, &word->size);
}

static struct http_problem check_operation_fields(struct arena *arena, json_t *item)
{
	static const char *const kinds[] = {"KV", NULL};
	static const char *const names[] = {"Verb", "Key", "Value", "Flags", "Index", "Session", "Namespace", "Partition", NULL};
	static const char only_keys[] =
		"each operation must be an object with the one field KV; Node, Service and Check operations are not supported";
	json_t *object = field(item, "KV");
	struct http_problem problem = check_fields(arena, item, kinds, only_keys);
	if (problem.status != 0)
		return problem;
	if (!json_is_object(object))
		return bad(only_keys);
	if (is_other_namespace(string_of(field(object, "Namespace"))) || is_other_namespace(string_of(field(object, "Partition"))))
		return bad(no_namespaces);
	return check_fields(arena, object, names, "an operation has Verb, Key, Value, Flags, Index and Session");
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
	if (!read_string(arena, field(object, "Key"), &operation->key) ||
	    !read_string(arena, field(object, "Session"), &operation->session))
		return bad("Key and Session must be strings");
	if (!read_string(arena, field(object, "Value"), &operation->value) || !decode_base64(&operation->value))
		return bad("Value must be a string in base64");
	if (!read_unsigned(field(object, "Flags"), &operation->flags) || !read_unsigned(field(object, "Index"), &operation->index))
		return bad("Flags and Index must be numbers from 0 to 2^64-1");
	for (size_t k = 0; k < sizeof verbs / sizeof *verbs; k++) {
		operation->verb = (enum http_verb)k;
		if (word_equals(string_of(field(object, "Verb")), word_of(verbs[k])))
			return fine;
	}
	return bad("Verb must be get, get-or-empty, get-tree, set, cas, lock, unlock, delete, delete-cas, delete-tree, check-index, "
		   "check-session or "
		   "check-not-exists");
}

struct http_problem decode_transaction(struct arena *arena, struct line_word body, struct http_plan *plan)
{
	json_t *list = NULL;
	struct http_problem problem = load_json(arena, body, &list);
	if (problem.status == 0 && !json_is_array(list))
		problem = bad("a transaction must be a JSON array of operations");
	if (json_array_size(list) > OPERATIONS_MAX)
		problem = (struct http_problem){413, "the transaction has too many operations: the limit is 128"};
	if (problem.status == 0) {
		plan->n_operations = (unsigned)json_array_size(list);
		plan->operations = arena_get(arena, plan->n_operations * sizeof *plan->operations);
	}
	for (unsigned k = 0; problem.status == 0 && k < plan->n_operations; k++) {
		problem = check_operation_fields(arena, json_array_get(list, k));
		if (problem.status == 0)
			problem = decode_operation(arena, field(json_array_get(list, k), "KV"), &plan->operations[k]);
		if (problem.status == 0)
			problem = check_operation(plan, &plan->operations[k]);
	}
	json_decref(list);
	return problem;
}

/* A number is in seconds if it is below 1000, and otherwise in nanoseconds. */
static bool read_delay(const json_t *value, uint64_t *ret_ms)
{
	uint64_t number = 0;
	if (value == NULL || json_is_string(value))
		return value == NULL || decode_duration(string_of(value), ret_ms);
	if (!read_unsigned(value, &number))
		return false;
	*ret_ms = number < 1000 ? number * 1000 : (number + 999999) / 1000000;
	return true;
}

/* Clients name serfHealth, the liveness of their node, because it is the default. It has no effect. */
static bool has_checks(json_t *object, const char *name)
{
	const json_t *checks = field(object, name);
	for (size_t k = 0; k < json_array_size(checks); k++)
		if (!word_equals(string_of(json_array_get(checks, k)), word_of("serfHealth")))
			return true;
	return checks != NULL && !json_is_array(checks);
}

static struct http_problem read_session(struct arena *arena, json_t *object, struct http_session *session)
{
	static const char *const names[] = {"Name",	   "Node",	 "TTL",		  "Behavior",  "LockDelay",
					    "Checks",	   "NodeChecks", "ServiceChecks", "ID",	       "CreateIndex",
					    "ModifyIndex", "Datacenter", "Namespace",	  "Partition", NULL};
	struct line_word behavior = {0};
	uint64_t ttl_ms = 0;
	session->delay_ms = DELAY_DEFAULT_MS;
	if (!read_string(arena, field(object, "Name"), &session->name) || !read_string(arena, field(object, "Node"), &session->node) ||
	    !read_string(arena, field(object, "TTL"), &session->ttl) || !read_string(arena, field(object, "Behavior"), &behavior))
		return bad("Name, Node, TTL and Behavior must be strings");
	if (session->name.size > NAME_SIZE_MAX || session->node.size > NAME_SIZE_MAX)
		return bad("Name and Node have at most 1024 bytes");
	if (has_checks(object, "Checks") || has_checks(object, "NodeChecks") || has_checks(object, "ServiceChecks"))
		return bad("health checks are not supported; give the session a TTL instead");
	if (session->ttl.size > 0 &&
	    (!decode_duration(session->ttl, &ttl_ms) || (ttl_ms > 0 && ttl_ms < TTL_MIN_MS) || ttl_ms > TTL_MAX_MS))
		return (struct http_problem){500, "Invalid Session TTL: it must be a duration from 10s to 24h"};
	if (!read_delay(field(object, "LockDelay"), &session->delay_ms))
		return bad("LockDelay must be a duration, such as 15s");
	session->deletes = line_word_is(&behavior, "delete");
	if (behavior.size > 0 && !session->deletes && !line_word_is(&behavior, "release"))
		return (struct http_problem){500, "Invalid Behavior: it must be release or delete"};
	session->delay_ms = min_u64(session->delay_ms, DELAY_MAX_MS);
	session->life_ms = 2 * ttl_ms; /* Clients rely on the doubling: Patroni halves its TTL to allow for it. */
	/* A misspelt TTL would make a session that never ends. */
	return ttl_ms > 0 ? fine : check_fields(arena, object, names, "a session has Name, Node, TTL, Behavior and LockDelay");
}

struct http_problem decode_session(struct arena *arena, struct line_word body, struct http_session *session)
{
	json_t *object = NULL;
	struct http_problem problem = load_json(arena, body.size > 0 ? body : word_of("{}"), &object);
	if (problem.status == 0)
		problem = json_is_object(object) ? read_session(arena, object, session) : bad("a session must be a JSON object");
	json_decref(object);
	return problem;
}
