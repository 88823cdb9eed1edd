/* Checks the JSON writer and the UTF-8 validator against jansson. */
#include "common/base/base64.h"
#include "common/base/utf8.h"
#include "common/json/buffer.h"

#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

static void utf8_is_what_jansson_accepts(void **state)
{
	static const uint8_t edges[] = {0, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0};
	const size_t n = sizeof edges;
	(void)state;
	for (size_t k = 0; k < 256 * n * n * n; k++) {
		uint8_t text[] = {(uint8_t)k, edges[k / 256 % n], edges[k / 256 / n % n], edges[k / 256 / n / n]};
		for (size_t size = 1; size <= sizeof text; size++) {
			json_t *string = json_stringn((const char *)text, size);
			assert_int_equal(utf8_is_valid(text, size), string != NULL);
			json_decref(string);
		}
	}
}

/* The reference escapes one character at a time. */
static void write_reference(FILE *file, const uint8_t *text, size_t size)
{
	(void)fputc('"', file);
	for (size_t at = 0, length; at<size; at += length> 0 ? length : 1) {
		length = utf8_length(text + at, size - at);
		if (length == 0 || utf8_is_control(text + at))
			(void)fprintf(file, "\\u%04x", length == 0 ? 0xfffd : utf8_code_point(text + at, length));
		else
			(void)fprintf(file, "%s%.*s", text[at] == '"' || text[at] == '\\' ? "\\" : "", (int)length,
				      (const char *)text + at);
	}
	(void)fputc('"', file);
}

static void random_bytes_are_escaped_like_the_reference(void **)
{
	unsigned seed = 1;
	for (unsigned round = 0; round < 3000; round++) {
		uint8_t text[300];
		char written[6 * sizeof text + 3] = "", expected[sizeof written] = "";
		const size_t size = round % sizeof text;
		for (size_t k = 0; k < size; k++)
			text[k] = (uint8_t)(rand_r(&seed) >> 8);
		FILE *file = fmemopen(written, sizeof written, "w"), *reference = fmemopen(expected, sizeof expected, "w");
		json_text(&(struct json){.file = file}, NULL, text, size);
		write_reference(reference, text, size);
		assert_int_equal(fclose(file) | fclose(reference), 0);
		assert_string_equal(written, expected);
	}
}

static void a_long_document_in_a_buffer_is_read_back(void **state)
{
	uint8_t data[1000], decoded[sizeof data];
	struct evbuffer *buffer = evbuffer_new();
	struct json json = json_to_buffer(buffer);
	(void)state;
	json_begin_array(&json, NULL);
	for (size_t size = 0; size < sizeof data; size++) {
		data[size] = size * 7 % 128;
		json_text(&json, NULL, data, size);
		json_base64(&json, NULL, data, size);
	}
	json_end_array(&json);
	json_t *list = json_loadb((const char *)evbuffer_pullup(buffer, -1), evbuffer_get_length(buffer), JSON_ALLOW_NUL, NULL);
	assert_int_equal(json_array_size(list), 2 * sizeof data);
	for (size_t size = 0, decoded_size = 0; size < sizeof data; size++) {
		const json_t *text = json_array_get(list, 2 * size), *digits = json_array_get(list, 2 * size + 1);
		assert_true(base64_decode(json_string_value(digits), json_string_length(digits), decoded, &decoded_size));
		assert_true(json_string_length(text) == size && decoded_size == size);
		assert_memory_equal(json_string_value(text), data, size);
		assert_memory_equal(decoded, data, size);
	}
	json_decref(list);
	evbuffer_free(buffer);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(utf8_is_what_jansson_accepts),
		cmocka_unit_test(random_bytes_are_escaped_like_the_reference),
		cmocka_unit_test(a_long_document_in_a_buffer_is_read_back),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
