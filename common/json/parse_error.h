/* Describes an error of jansson's parser. Its own text quotes the input, which can have a value or a token, and so must not be logged. */
#ifndef RAFT_KV_COMMON_JSON_PARSE_ERROR_H
#define RAFT_KV_COMMON_JSON_PARSE_ERROR_H

#include <jansson.h>

/* The text is a constant. The caller adds the error's line and column. */
static inline const char *json_error_cause(const json_error_t *error)
{
	static const char *const causes[] = {
		[json_error_stack_overflow] = "the nesting is too deep",
		[json_error_invalid_utf8] = "the text is not UTF-8",
		[json_error_premature_end_of_input] = "the text ends too early",
		[json_error_end_of_input_expected] = "more text follows the end",
		[json_error_null_character] = "a string has a zero byte",
		[json_error_null_byte_in_key] = "a field's name has a zero byte",
		[json_error_duplicate_key] = "an object has the same field twice",
		[json_error_numeric_overflow] = "a number is too large",
	};
	size_t code = json_error_code(error);
	return code < sizeof causes / sizeof *causes && causes[code] != NULL ? causes[code] : "the syntax is wrong";
}

#endif
