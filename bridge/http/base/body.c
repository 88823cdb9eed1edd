#include "bridge/http/base/body.h"

#include "bridge/http/base/budget.h"
#include "common/base/bytes.h"
#include "common/base/utf8.h"
#include "common/json/parse_error.h"
#include "kv/client/base/line.h"

#include <strings.h>

#define JSON_DEPTH_MAX 16u
#define JSON_ITEMS_MAX 4096u
#define LONG_DIGITS 19u /* A number with this many digits may exceed jansson's signed integers. */

static bool is_digit(uint8_t c)
{
	return c >= '0' && c <= '9';
}

struct http_problem body_load(struct arena *arena, struct bytes body, json_t **ret)
{
	if (body.size > JSON_SIZE_MAX)
		return (struct http_problem){413, "the request is too large: the limit for JSON is 1048576 bytes"};
	body = bytes_after(body, utf8_mark_size(body.data, body.size));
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
			return bad_request("the JSON is nested more than 16 levels deep");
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
		return NO_PROBLEM;
	char message[128];
	(void)snprintf(message, sizeof message, "the body is not valid JSON: line %d, near column %d: %s", error.line, error.column,
		       json_error_cause(&error));
	return bad_request((const char *)arena_copy(arena, bytes_of(message)).data);
}

json_t *body_field(json_t *object, const char *name)
{
	for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at))
		if (strcasecmp(json_object_iter_key(at), name) == 0 && !json_is_null(json_object_iter_value(at)))
			return json_object_iter_value(at);
	return NULL;
}

struct http_problem body_check_fields(struct arena *arena, json_t *object, const char *const *names, const char *advice)
{
	for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
		const char *const *name = names;
		while (*name != NULL && strcasecmp(json_object_iter_key(at), *name) != 0)
			name++;
		if (*name != NULL || json_is_null(json_object_iter_value(at)))
			continue;
		char message[256];
		(void)snprintf(message, sizeof message, "unknown field \"%.64s\": %s", json_object_iter_key(at), advice);
		return bad_request((const char *)arena_copy(arena, bytes_of(message)).data);
	}
	return NO_PROBLEM;
}

struct bytes body_string(const json_t *value)
{
	return (struct bytes){(const uint8_t *)json_string_value(value), json_string_length(value)};
}

bool body_read_string(struct arena *arena, const json_t *value, struct bytes *ret)
{
	if (json_is_string(value))
		*ret = arena_copy(arena, body_string(value));
	return value == NULL || json_is_string(value);
}

bool body_read_unsigned(const json_t *value, uint64_t *ret)
{
	struct bytes digits = body_string(value);
	if (!json_is_integer(value))
		return value == NULL || line_read_u64(&digits, ret);
	*ret = (uint64_t)json_integer_value(value);
	return json_integer_value(value) >= 0;
}
