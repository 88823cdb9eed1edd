#include "kv/catalog/fields.h"

#include "common/base/duration.h"

#include <ctype.h>
#include <errno.h>

#define DURATION_MAX_MS (UINT64_C(365) * 24 * 3600 * 1000)

void fields_require(struct field_reader *reader, bool condition, const char *format, ...)
{
	if (condition || reader->error != 0)
		return;
	va_list arguments;
	va_start(arguments, format);
	error_vset(reader->problem, format, arguments);
	va_end(arguments);
	reader->error = -EINVAL;
}

static bool is_same_name(const char *a, const char *b)
{
	for (;; a++, b++) {
		a += strspn(a, "_");
		b += strspn(b, "_");
		if (*a == '\0' || tolower((uint8_t)*a) != tolower((uint8_t)*b))
			return *a == *b;
	}
}

/* Clients send the zero value for every field that they know. Each of jansson's accessors returns 0 for a value of another type. */
static bool is_empty(const json_t *value)
{
	return !json_is_true(value) && json_number_value(value) == 0 &&
	       json_string_length(value) + json_array_size(value) + json_object_size(value) == 0;
}

struct field_reader fields_open(json_t *json, const char *what, const char *const *known, struct error_message *problem)
{
	struct field_reader reader = {.json = json_object(), .problem = problem};
	const char *key;
	json_t *value;
	fields_require(&reader, json_is_object(json), "%s must be a JSON object", what);
	json_object_foreach (json, key, value) {
		if (is_empty(value))
			continue;
		const char *const *name = known;
		while (*name != NULL && !is_same_name(*name, key))
			name++;
		fields_require(&reader, *name != NULL,
			       "the field '%.64s' of %s is not supported; see \"Options and fields\" in raft-http(8)", key, what);
		if (*name == NULL)
			break;
		fields_require(&reader, !fields_has(&reader, *name), "%s has the field '%s' twice", what, *name);
		json_object_set(reader.json, *name, value);
	}
	return reader;
}

bool fields_has(const struct field_reader *reader, const char *name)
{
	return json_object_get(reader->json, name) != NULL;
}

void fields_default(struct field_reader *reader, const char *name, const char *text)
{
	if (!fields_has(reader, name) && text[0] != '\0')
		json_object_set_new(reader->json, name, json_string(text));
}

json_t *fields_get(struct field_reader *reader, const char *name, json_type type)
{
	static const char *const types[JSON_NULL + 1] = {
		[JSON_OBJECT] = "an object",   [JSON_ARRAY] = "an array",
		[JSON_STRING] = "a string",    [JSON_INTEGER] = "a whole number without quotes",
		[JSON_TRUE] = "true or false",
	};
	json_t *value = json_object_get(reader->json, name);
	fields_require(reader, value == NULL || json_typeof(value) == type, "'%s' must be %s", name, types[type]);
	return reader->error == 0 ? value : NULL;
}

const char *fields_text(struct field_reader *reader, const char *name)
{
	const char *text = json_string_value(fields_get(reader, name, JSON_STRING));
	return text != NULL ? text : "";
}

bool text_has_control(const char *text)
{
	while (!iscntrl((uint8_t)*text))
		text++;
	return *text != '\0';
}

const char *fields_id(struct field_reader *reader, const char *name)
{
	const char *id = fields_text(reader, name);
	fields_require(reader, strlen(id) <= DEFINITION_ID_SIZE_MAX && !text_has_control(id),
		       "the ID '%.64s' must have at most %u bytes, and no control characters", id, DEFINITION_ID_SIZE_MAX);
	return id;
}

uint16_t fields_u16(struct field_reader *reader, const char *name)
{
	json_int_t number = json_integer_value(fields_get(reader, name, JSON_INTEGER));
	fields_require(reader, number >= 0 && number <= UINT16_MAX, "'%s' must be between 0 and 65535", name);
	return (uint16_t)number;
}

uint64_t fields_duration_ms(struct field_reader *reader, const char *name)
{
	json_t *value = json_object_get(reader->json, name);
	uint64_t ms = (uint64_t)json_integer_value(value) / 1000000; /* Go writes a duration as nanoseconds. */
	bool is_valid = value == NULL || ms > 0 || duration_parse(json_string_value(value), json_string_length(value), &ms);
	fields_require(reader, is_valid && ms <= DURATION_MAX_MS, "'%s' must be a duration with a unit, such as \"10s\", of at most a year",
		       name);
	return reader->error == 0 ? ms : 0;
}
