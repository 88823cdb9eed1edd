/* Reads the JSON body of a request. */
#ifndef RAFT_KV_BRIDGE_HTTP_BASE_BODY_H
#define RAFT_KV_BRIDGE_HTTP_BASE_BODY_H

#include "bridge/shared/arena.h"
#include "bridge/shared/problem.h"

#include <jansson.h>

/* Checks the limits before jansson builds a tree, and puts quotes around long integers, because flags use all 64 bits. */
struct http_problem body_load(struct arena *arena, struct bytes body, json_t **ret);
/* Field names are case-insensitive, and a field that is null counts as missing. */
json_t *body_field(json_t *object, const char *name);
/* Rejects a field that is not among `names`, which end with NULL. `advice` ends the message. */
struct http_problem body_check_fields(struct arena *arena, json_t *object, const char *const *names, const char *advice);
struct bytes body_string(const json_t *value);
/* These two functions return false if the field has another type. They leave *ret as it is if the field is missing. */
bool body_read_string(struct arena *arena, const json_t *value, struct bytes *ret);
bool body_read_unsigned(const json_t *value, uint64_t *ret);

#endif
