/* The JSON writer, with two more functions whose names are also jansson's. A file that uses jansson includes writer.h instead. */
#ifndef RAFT_KV_COMMON_JSON_JSON_H
#define RAFT_KV_COMMON_JSON_JSON_H

#include "common/json/writer.h"

#include <string.h>

static inline void json_null(struct json *json, const char *key)
{
	json_none(json, key);
}

static inline void json_string(struct json *json, const char *key, const char *text)
{
	json_text(json, key, text, strlen(text));
}

#endif
