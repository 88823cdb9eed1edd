/* The encoding of release 0.6, which keeps flags, locks and sessions in ordinary keys. Its bytes must not change. */
#ifndef RAFT_KV_BRIDGE_HTTP_SIDE_KEYS_SIDE_KEYS_H
#define RAFT_KV_BRIDGE_HTTP_SIDE_KEYS_SIDE_KEYS_H

#include "bridge/http/model/encoding.h"

extern const struct http_encoding side_key_encoding;

#endif
