/*
 * Writes one JSON document; see json.h. Errors of the file are the caller's to look for (ferror), once.
 */
#include "common/json/json.h"

#include "common/base/base64.h"

#include <inttypes.h>
#include <string.h>

/* Bytes of the UTF-8 sequence at text, 0 if it is none (overlong forms and surrogates included). */
static unsigned utf8_length(const uint8_t *text, size_t size)
{
	uint8_t c = text[0];
	if (c < 0x80)
		return 1;
	unsigned n = c >= 0xc2 && c <= 0xdf ? 2 : (c & 0xf0) == 0xe0 ? 3 : c >= 0xf0 && c <= 0xf4 ? 4 : 0;
	for (unsigned k = 1; k < n; k++)
		if (k == size || (text[k] & 0xc0) != 0x80)
			return 0;
	if ((c == 0xe0 && text[1] < 0xa0) || (c == 0xed && text[1] > 0x9f) || (c == 0xf0 && text[1] < 0x90) ||
	    (c == 0xf4 && text[1] > 0x8f))
		return 0;
	return n;
}

/* Returns false if a byte was replaced. */
static bool write_string(FILE *file, const uint8_t *text, size_t size)
{
	bool is_exact = true;
	(void)fputc('"', file);
	for (size_t at = 0; at < size;) {
		unsigned n = utf8_length(text + at, size - at);
		if (n == 0)
			(void)fputs("\\ufffd", file);
		else if (text[at] == '"' || text[at] == '\\')
			(void)fprintf(file, "\\%c", text[at]);
		else if (text[at] < 0x20 || text[at] == 0x7f)
			(void)fprintf(file, "\\u%04x", text[at]);
		else
			(void)fwrite(text + at, 1, n, file);
		is_exact &= n > 0;
		at += n == 0 ? 1 : n;
	}
	(void)fputc('"', file);
	return is_exact;
}

static void begin_element(struct json *json, const char *key)
{
	if (json->comma)
		(void)fputc(',', json->file);
	json->comma = true;
	if (key == NULL)
		return;
	(void)write_string(json->file, (const uint8_t *)key, strlen(key));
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

void json_u64_or_null(struct json *json, const char *key, bool is_known, uint64_t value)
{
	if (is_known)
		json_u64(json, key, value);
	else
		json_null(json, key);
}

void json_hex(struct json *json, const char *key, uint64_t value)
{
	begin_element(json, key);
	(void)fprintf(json->file, "\"%016" PRIx64 "\"", value);
}

void json_string(struct json *json, const char *key, const char *text)
{
	begin_element(json, key);
	(void)write_string(json->file, (const uint8_t *)text, strlen(text));
}

void json_bytes(struct json *json, const char *key, const uint8_t *data, size_t size)
{
	begin_element(json, key);
	if (write_string(json->file, data, size))
		return;
	(void)fprintf(json->file, ",\"%s_base64\":\"", key);
	for (size_t at = 0; at < size; at += 3) {
		char text[4];
		base64_encode(BASE64_STANDARD, data + at, size - at < 3 ? size - at : 3, text);
		(void)fwrite(text, 1, sizeof text, json->file);
	}
	(void)fputc('"', json->file);
}
