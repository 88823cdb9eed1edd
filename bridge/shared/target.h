/* Splits the target of a request into its path and its options. Each API interprets its own options. */
#ifndef RAFT_KV_BRIDGE_SHARED_TARGET_H
#define RAFT_KV_BRIDGE_SHARED_TARGET_H

#include "bridge/shared/arena.h"
#include "bridge/shared/problem.h"

struct http_option {
	struct bytes name, value;
};

/* The path and the values are percent-decoded. An option can occur several times. */
struct http_target {
	struct bytes path;
	struct http_option *options;
	unsigned n_options;
};

struct http_problem target_decode(struct arena *arena, const char *uri, struct http_target *ret);
/* Returns the last value of the option. Its data are NULL if the option is missing. */
struct bytes target_option(const struct http_target *target, const char *name);
bool target_has(const struct http_target *target, const char *name);
/* Returns false if a value of the option is not a number. A missing option leaves *ret as it is. */
bool target_number(const struct http_target *target, const char *name, uint64_t *ret);

#endif
