/*
 * Writes one JSON document; see writer.h. Errors of the file are the caller's to look for (ferror), once.
 */
#include "common/json/json.h"

#include "common/base/minmax.h"
#include "common/base/utf8.h"

#include <inttypes.h>
#include <nettle/base64.h>
#include <string.h>

#define NUMBER_SIZE_MAX 32u
#define TEXT_CHUNK_SIZE 128u
#define BASE64_CHUNK_SIZE 768u /* A multiple of three needs no padding. */

static inline void put(struct json *json, const void *data, size_t size)
{
	if (json->file != NULL) {
		(void)fwrite(data, 1, size, json->file);
		return;
	}
	if (json->capacity - json->used < size)
		json->flush(json, size);
	char *to = json->window + json->used;
	json->used += size;
	memcpy(to, data, size);
}

static void write_escape(struct json *json, uint32_t point)
{
	static const char digits[] = "0123456789abcdef";
	put(json, (char[]){'\\', 'u', digits[point >> 12], digits[point >> 8 & 15], digits[point >> 4 & 15], digits[point & 15]}, 6);
}

/* Writes a character that is not plain ASCII, or U+FFFD for a byte that begins none. Returns the number of bytes that it has consumed. */
static size_t write_special(struct json *json, const uint8_t *text, size_t size)
{
	size_t length = utf8_length(text, size);
	if (length == 0) {
		put(json, "\\ufffd", 6);
		return 1;
	}
	uint8_t last = text[length - 1];
	if (utf8_is_control(text))
		write_escape(json, utf8_code_point(text, length));
	else if (last == '"' || last == '\\')
		put(json, (uint8_t[]){'\\', last}, 2);
	else
		put(json, text, length);
	return length;
}

#define CONTROL(hex) [0x##hex] = {"\\u00" #hex, 6, 6}
#define FOUR_CONTROLS(high, a, b, c, d) CONTROL(high##a), CONTROL(high##b), CONTROL(high##c), CONTROL(high##d)
#define CONTROLS(high) FOUR_CONTROLS(high, 0, 1, 2, 3), FOUR_CONTROLS(high, 4, 5, 6, 7), \
		       FOUR_CONTROLS(high, 8, 9, a, b), FOUR_CONTROLS(high, c, d, e, f)

/* This table has the text for a byte that is no part of a multi-byte character. The byte itself is stored at `offset`, which lies after an
 * escape sequence that does not need it. */
static const struct spelling {
	[[gnu::nonstring]] char text[6];
	uint8_t length, offset;
} spellings[256] = {CONTROLS(0), CONTROLS(1), [' ' ... '!'] = {"", 1, 0}, ['"'] = {"\\", 2, 1}, ['#' ... '['] = {"", 1, 0},
		    ['\\'] = {"\\", 2, 1}, [']' ... '~'] = {"", 1, 0}, CONTROL(7f), [0x80 ... 0xff] = {"\\ufffd", 6, 6}};

/* Writes a chunk of text without a branch for each kind of byte, which binary data would mispredict. It stops before the last byte, and
 * before a multi-byte control character. Returns the number of bytes that it has consumed. */
static size_t write_chunk(struct json *json, const uint8_t *text, size_t size)
{
	uint8_t buffer[TEXT_CHUNK_SIZE * sizeof(struct spelling)], *out = buffer;
	size_t at = 0;
	for (const size_t end = min_u64(size - 1, TEXT_CHUNK_SIZE); at < end;) {
		const bool may_begin_character = ((text[at] << 8 | text[at + 1]) & 0xc0c0) == 0xc080;
		const size_t length = may_begin_character ? utf8_length(text + at, size - at) : 0;
		if (length == 0) {
			const uint8_t byte = text[at++];
			memcpy(out, &spellings[byte], sizeof *spellings);
			out[spellings[byte].offset] = byte;
			out += spellings[byte].length;
		} else if (utf8_is_control(text + at)) {
			break;
		} else {
			memcpy(out, text + at, length);
			out += length;
			at += length;
		}
	}
	if (at > 0)
		put(json, buffer, (size_t)(out - buffer));
	return at;
}

static void write_string(struct json *json, const uint8_t *text, size_t size)
{
	static const bool is_plain[256] = {[' ' ... '!'] = true, ['#' ... '['] = true, [']' ... '~'] = true};
	put(json, "\"", 1);
	for (size_t at = 0; at < size;) {
		size_t start = at;
		while (at < size && is_plain[text[at]])
			at++;
		if (at > start)
			put(json, text + start, at - start);
		else if ((at += write_chunk(json, text + at, size - at)) == start)
			at += write_special(json, text + at, size - at);
	}
	put(json, "\"", 1);
}

static void write_base64(struct json *json, const uint8_t *data, size_t size)
{
	put(json, "\"", 1);
	for (size_t at = 0; at < size; at += BASE64_CHUNK_SIZE) {
		char text[BASE64_ENCODE_RAW_LENGTH(BASE64_CHUNK_SIZE)];
		const size_t n = min_u64(size - at, BASE64_CHUNK_SIZE);
		base64_encode_raw(text, n, data + at);
		put(json, text, BASE64_ENCODE_RAW_LENGTH(n));
	}
	put(json, "\"", 1);
}

static void begin_element(struct json *json, const char *key)
{
	if (json->comma)
		put(json, ",", 1);
	if (key == NULL)
		return;
	write_string(json, (const uint8_t *)key, strlen(key));
	put(json, ":", 1);
}

static void end_element(struct json *json)
{
	json->comma = true;
	if (json->depth == 0 && json->file == NULL)
		json->flush(json, 0);
}

static void write_literal(struct json *json, const char *key, const char *text, size_t size)
{
	begin_element(json, key);
	put(json, text, size);
	end_element(json);
}

static void begin_container(struct json *json, const char *key, char bracket)
{
	begin_element(json, key);
	put(json, &bracket, 1);
	json->depth++;
	json->comma = false;
}

static void end_container(struct json *json, char bracket)
{
	put(json, &bracket, 1);
	json->depth--;
	end_element(json);
}

void json_begin_object(struct json *json, const char *key)
{
	begin_container(json, key, '{');
}

void json_end_object(struct json *json)
{
	end_container(json, '}');
}

void json_begin_array(struct json *json, const char *key)
{
	begin_container(json, key, '[');
}

void json_end_array(struct json *json)
{
	end_container(json, ']');
}

/* Long lists have several numbers for each key, and printf would take a tenth of their time. */
void json_u64(struct json *json, const char *key, uint64_t value)
{
	char text[NUMBER_SIZE_MAX];
	size_t at = sizeof text;
	do {
		text[--at] = (char)('0' + value % 10);
		value /= 10;
	} while (value > 0);
	write_literal(json, key, text + at, sizeof text - at);
}

void json_u64_string(struct json *json, const char *key, uint64_t value)
{
	char text[NUMBER_SIZE_MAX];
	(void)snprintf(text, sizeof text, "%" PRIu64, value);
	json_string(json, key, text);
}

void json_i64(struct json *json, const char *key, int64_t value)
{
	char text[NUMBER_SIZE_MAX];
	(void)snprintf(text, sizeof text, "%" PRId64, value);
	write_literal(json, key, text, strlen(text));
}

void json_milli(struct json *json, const char *key, uint64_t thousandths)
{
	char text[NUMBER_SIZE_MAX];
	(void)snprintf(text, sizeof text, "%" PRIu64 ".%03u", thousandths / 1000u, (unsigned)(thousandths % 1000u));
	write_literal(json, key, text, strlen(text));
}

void json_bool(struct json *json, const char *key, bool value)
{
	const char *text = value ? "true" : "false";
	write_literal(json, key, text, strlen(text));
}

void json_none(struct json *json, const char *key)
{
	write_literal(json, key, "null", strlen("null"));
}

void json_u64_or_null(struct json *json, const char *key, bool is_known, uint64_t value)
{
	if (is_known)
		json_u64(json, key, value);
	else
		json_null(json, key);
}

void json_hex(struct json *json, const char *key, uint64_t value)
{
	char text[NUMBER_SIZE_MAX];
	(void)snprintf(text, sizeof text, "%016" PRIx64, value);
	json_string(json, key, text);
}

void json_text(struct json *json, const char *key, const void *data, size_t size)
{
	begin_element(json, key);
	write_string(json, data, size);
	end_element(json);
}

void json_base64(struct json *json, const char *key, const uint8_t *data, size_t size)
{
	begin_element(json, key);
	write_base64(json, data, size);
	end_element(json);
}

void json_bytes(struct json *json, const char *key, const uint8_t *data, size_t size)
{
	json_text(json, key, data, size);
	if (utf8_is_valid(data, size))
		return;
	char exact_key[64];
	(void)snprintf(exact_key, sizeof exact_key, "%s_base64", key);
	json_base64(json, exact_key, data, size);
}
