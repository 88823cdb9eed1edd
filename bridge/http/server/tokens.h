/* The tokens that clients may send. A file has several while one is being replaced, or to give each client its own. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_TOKENS_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_TOKENS_H

#include "bridge/link/words.h"

/* Reads the file, or else the systemd credential `token` if there is one. After logging an error, it returns false. */
bool tokens_read(const char *path);
/* Without tokens every client is admitted, which the caller allows only on Unix sockets. */
bool tokens_exist(void);
/* The time of the comparison does not depend on how much of a token is right. */
bool tokens_contain(struct bytes given);

#endif
