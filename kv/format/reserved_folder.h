#ifndef RAFT_KV_KV_FORMAT_RESERVED_FOLDER_H
#define RAFT_KV_KV_FORMAT_RESERVED_FOLDER_H

/* raft-kv keeps its own keys in the reserved folder: those of HTTP sessions, of the service catalog, of sync, and of Redis databases. The
 * name cannot change, because it is the only one that sync and the gateway of earlier releases hide and leave alone. */
#define KV_RESERVED_FOLDER ".raft-http/"

#endif
