/*
 * Writes one JSON document (RFC 8259) to a file or a buffer: commas, escapes and nothing else. The caller calls begin and end in
 * pairs; keys are NULL inside an array.
 */
#ifndef RAFT_KV_COMMON_JSON_WRITER_H
#define RAFT_KV_COMMON_JSON_WRITER_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* The text goes to `file` if that is set, and otherwise into a window of memory. */
struct json {
	FILE *file;
	bool comma; /* The next element of the innermost object or array needs a comma. */
	unsigned depth;

	char *window;
	size_t used, capacity;
	/* Passes the used part of the window to the sink, and opens a window of at least `size` bytes, or none for 0. */
	void (*flush)(struct json *json, size_t size);
	void *sink;
};

void json_begin_object(struct json *json, const char *key);
void json_end_object(struct json *json);
void json_begin_array(struct json *json, const char *key);
void json_end_array(struct json *json);
void json_u64(struct json *json, const char *key, uint64_t value);
void json_i64(struct json *json, const char *key, int64_t value);
void json_milli(struct json *json, const char *key, uint64_t thousandths); /* as a number with three decimals */
void json_bool(struct json *json, const char *key, bool value);
void json_none(struct json *json, const char *key); /* Writes null. */
void json_u64_or_null(struct json *json, const char *key, bool is_known, uint64_t value);
void json_hex(struct json *json, const char *key, uint64_t value); /* Writes a string of 16 digits. */
/* Bytes that are no UTF-8 are replaced by U+FFFD, as JSON has no other place for them. */
void json_text(struct json *json, const char *key, const void *data, size_t size); /* The text may contain zero bytes. */
void json_base64(struct json *json, const char *key, const uint8_t *data, size_t size);
/* Writes the number as a string, because JavaScript rounds numbers above 2^53. */
void json_u64_string(struct json *json, const char *key, uint64_t value);
/* Writes any bytes as json_text does. If they are no UTF-8, a second field KEY_base64 holds them exactly (RFC 4648). */
void json_bytes(struct json *json, const char *key, const uint8_t *data, size_t size);

#endif
