/*
 * The reserved keys of HTTP gateways, which have two layouts. Release 0.6 keeps sessions, locks and flags in side keys, and later gateways
 * use leases and attributes. One replicated bit selects the layout. The store rejects requests for the other one, so that a gateway that
 * missed the conversion can neither grant a lock nor show one as free.
 */
#ifndef RAFT_KV_KV_FORMAT_HTTP_LAYOUT_H
#define RAFT_KV_KV_FORMAT_HTTP_LAYOUT_H

#include "kv/format/reserved_folder.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_HTTP_LAST_FOLDER KV_RESERVED_FOLDER "last/"
#define KV_HTTP_SYNC_FOLDER KV_RESERVED_FOLDER "sync/"
#define KV_HTTP_APPS_FOLDER KV_RESERVED_FOLDER "apps/"
/* The lock of rolling restarts. While it exists, other hosts restart nothing, and raftd does not raise the feature level. */
#define KV_RESTART_TURN_KEY KV_HTTP_SYNC_FOLDER "restart"
#define KV_HTTP_PREFIX_SIZE_MAX 255u /* The longest key prefix of a gateway's socket that can precede KV_RESERVED_FOLDER in a key. */

enum kv_http_folder {
	KV_HTTP_ID,
	KV_HTTP_META,
	KV_HTTP_WAIT,
	KV_HTTP_LOCK,
	KV_HTTP_SESSION,
	KV_HTTP_LAST,
	KV_HTTP_NO_FOLDER,
};
/* Returns a name such as ".raft-http/id/". */
const char *kv_http_folder_name(enum kv_http_folder folder);
/* Returns the folder that follows the first KV_RESERVED_FOLDER in the key, and sets *ret_prefix_size to the offset of that root. */
enum kv_http_folder kv_http_folder_of(const uint8_t *key, size_t size, size_t *ret_prefix_size);

#define KV_HTTP_SIDE_KEYS 1u
#define KV_HTTP_LEASES 2u
/* Returns KV_HTTP_SIDE_KEYS or KV_HTTP_LEASES if the key is in a folder of that layout, and otherwise 0. */
uint8_t kv_http_layout_of(const uint8_t *key, size_t size);
/* Returns true if a request that needs feature level `level` must fail, because its keys have these layouts. */
bool kv_http_rejects(bool converted, uint8_t layouts, unsigned level);

#endif
