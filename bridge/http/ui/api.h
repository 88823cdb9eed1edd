/* The key browser: its page, and the private API under /ui/api/. */
#ifndef RAFT_KV_BRIDGE_HTTP_UI_API_H
#define RAFT_KV_BRIDGE_HTTP_UI_API_H

#include "bridge/http/server/router.h"

extern const struct http_api ui_api;

#endif
