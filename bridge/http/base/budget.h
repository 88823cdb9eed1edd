/* Divides the gateway's memory among its uses. */
#ifndef RAFT_KV_BRIDGE_HTTP_BASE_BUDGET_H
#define RAFT_KV_BRIDGE_HTTP_BASE_BUDGET_H

#include "bridge/shared/problem.h"

#include <stdbool.h>
#include <stddef.h>

#define JSON_SIZE_MAX (1024u * 1024u) /* No route accepts a larger body. */
#define SMALL_SIZE_MAX (16u * 1024u)

void budget_init(void); /* It also tunes the allocator. */
size_t budget_total(void);
size_t budget_unauthenticated_max(void); /* This is for all unfinished requests that have not shown the token. */
size_t budget_list_max(void);
size_t budget_kept_lists_max(void); /* This is for all lists that no request is using. */
struct http_problem budget_list_problem(void);

/* Returns true if memory is too short to hold `size` more bytes for a client. Small sizes have a higher limit, so that large requests
 * cannot stop the renewal of sessions. */
bool budget_is_short(size_t size);
bool budget_is_ample(void); /* Returns true if memory may be spent merely to save time. */
extern const struct http_problem budget_memory_problem;

#endif
