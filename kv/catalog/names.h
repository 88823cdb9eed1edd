/* Names on which raft-agent and raftctl must agree. */
#ifndef RAFT_KV_KV_CATALOG_NAMES_H
#define RAFT_KV_KV_CATALOG_NAMES_H

#include "kv/format/http_layout.h"

#define CATALOG_PREFIX KV_RESERVED_FOLDER "catalog/"
#define CATALOG_NOT_CHECKED "not checked yet" /* the output of a check before its first result */

/* The IDs of the checks that the agent itself reports. */
#define SERVICE_MAINTENANCE_PREFIX "_service_maintenance:"
#define NODE_MAINTENANCE_ID "_node_maintenance"
#define NODE_CHECK_ID "serfHealth"

/* The agent recognises raftctl by this header, and keeps its drains longer than those of other clients. */
#define RAFTCTL_USER_AGENT "raftctl"

#endif
