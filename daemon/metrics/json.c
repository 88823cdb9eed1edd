/*
 * Writes one JSON document; see json.h. Errors of the file are the caller's to look for (ferror), once.
 */
#include "daemon/metrics/json.h"

#include <inttypes.h>
#include <string.h>

/* Bytes of the UTF-8 sequence at text, 0 if it is none (overlong forms and surrogates included). */
static unsigned utf8_length(const unsigned char *text)
{
	unsigned char c = text[0];
	if (c < 0x80)
		return 1;
	unsigned n = c >= 0xc2 && c <= 0xdf ? 2 : (c & 0xf0) == 0xe0 ? 3 : c >= 0xf0 && c <= 0xf4 ? 4 : 0;
	for (unsigned k = 1; k < n; k++)
		if ((text[k] & 0xc0) != 0x80)
			return 0; /* also at the end of the text */
	if ((c == 0xe0 && text[1] < 0xa0) || (c == 0xed && text[1] > 0x9f) || (c == 0xf0 && text[1] < 0x90) ||
	    (c == 0xf4 && text[1] > 0x8f))
		return 0;
	return n;
}

/* A NUL byte follows the text. */
static void write_bytes(FILE *file, const unsigned char *text, size_t size)
{
	const unsigned char *end = text + size;
	(void)fputc('"', file);
	while (text < end) {
		unsigned n = utf8_length(text);
		if (n == 0)
			(void)fputs("\\ufffd", file);
		else if (*text == '"' || *text == '\\')
			(void)fprintf(file, "\\%c", *text);
		else if (*text < 0x20 || *text == 0x7f)
			(void)fprintf(file, "\\u%04x", *text);
		else
			(void)fwrite(text, 1, n, file);
		text += n == 0 ? 1 : n;
	}
	(void)fputc('"', file);
}

static void write_string(FILE *file, const char *text)
{
	write_bytes(file, (const unsigned char *)text, strlen(text));
}

static void begin_element(struct json *json, const char *key)
{
	if (json->comma)
		(void)fputc(',', json->file);
	json->comma = true;
	if (key == NULL)
		return;
	write_string(json->file, key);
	(void)fputc(':', json->file);
}

void json_begin_object(struct json *json, const char *key)
{
	begin_element(json, key);
	(void)fputc('{', json->file);
	json->comma = false;
}

void json_end_object(struct json *json)
{
	(void)fputc('}', json->file);
	json->comma = true;
}

void json_begin_array(struct json *json, const char *key)
{
	begin_element(json, key);
	(void)fputc('[', json->file);
	json->comma = false;
}

void json_end_array(struct json *json)
{
	(void)fputc(']', json->file);
	json->comma = true;
}

void json_u64(struct json *json, const char *key, uint64_t value)
{
	begin_element(json, key);
	(void)fprintf(json->file, "%" PRIu64, value);
}

void json_i64(struct json *json, const char *key, int64_t value)
{
	begin_element(json, key);
	(void)fprintf(json->file, "%" PRId64, value);
}

void json_milli(struct json *json, const char *key, uint64_t thousandths)
{
	begin_element(json, key);
	(void)fprintf(json->file, "%" PRIu64 ".%03u", thousandths / 1000u, (unsigned)(thousandths % 1000u));
}

void json_bool(struct json *json, const char *key, bool value)
{
	begin_element(json, key);
	(void)fputs(value ? "true" : "false", json->file);
}

void json_null(struct json *json, const char *key)
{
	begin_element(json, key);
	(void)fputs("null", json->file);
}

void json_hex(struct json *json, const char *key, uint64_t value)
{
	begin_element(json, key);
	(void)fprintf(json->file, "\"%016" PRIx64 "\"", value);
}

void json_string(struct json *json, const char *key, const char *text)
{
	begin_element(json, key);
	write_string(json->file, text);
}

void json_bytes(struct json *json, const char *key, const uint8_t *text, size_t size)
{
	begin_element(json, key);
	write_bytes(json->file, text, size);
}

bool json_is_exact(const uint8_t *text, size_t size)
{
	for (size_t at = 0; at < size;) {
		unsigned n = utf8_length(text + at);
		if (n == 0)
			return false;
		at += n;
	}
	return true;
}

void json_base64(struct json *json, const char *key, const uint8_t *data, size_t size)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	begin_element(json, key);
	(void)fputc('"', json->file);
	for (size_t at = 0; at < size; at += 3) {
		size_t n = size - at < 3 ? size - at : 3;
		unsigned bits = (unsigned)data[at] << 16 | (n > 1 ? (unsigned)data[at + 1] << 8 : 0) |
				(n > 2 ? (unsigned)data[at + 2] : 0);
		for (size_t k = 0; k < 4; k++)
			(void)fputc(k <= n ? digits[bits >> (18 - 6 * k) & 63] : '=', json->file);
	}
	(void)fputc('"', json->file);
}
