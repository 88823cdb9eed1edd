/*
 * Writes one JSON document (RFC 8259) to a file: commas, escapes and nothing else. The caller calls begin and end in
 * pairs; keys are NULL inside an array.
 */
#ifndef RAFT_KV_METRICS_JSON_H
#define RAFT_KV_METRICS_JSON_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct json {
	FILE *file;
	bool comma; /* the next element of the innermost object or array needs one */
};

void json_begin_object(struct json *json, const char *key);
void json_end_object(struct json *json);
void json_begin_array(struct json *json, const char *key);
void json_end_array(struct json *json);
void json_u64(struct json *json, const char *key, uint64_t value);
void json_i64(struct json *json, const char *key, int64_t value);
void json_milli(struct json *json, const char *key, uint64_t thousandths); /* as a number with three decimals */
void json_bool(struct json *json, const char *key, bool value);
void json_null(struct json *json, const char *key);
void json_hex(struct json *json, const char *key, uint64_t value); /* a string of 16 digits: 64 bits are too many for
								    * readers that have only doubles */
/* Bytes that are no UTF-8 are replaced by U+FFFD, as JSON has no other place for them. */
void json_string(struct json *json, const char *key, const char *text);
/* The same for text that may have NUL bytes. One more follows it. */
void json_bytes(struct json *json, const char *key, const uint8_t *text, size_t size);
/* Whether json_bytes writes this text without replacing a byte. A NUL byte follows it. */
bool json_is_exact(const uint8_t *text, size_t size);
/* A string with the bytes in base64 (RFC 4648). */
void json_base64(struct json *json, const char *key, const uint8_t *data, size_t size);

#endif
