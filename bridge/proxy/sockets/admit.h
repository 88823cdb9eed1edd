/* Admits new connections within the limits, or rejects them. */
#ifndef RAFT_KV_BRIDGE_PROXY_SOCKETS_ADMIT_H
#define RAFT_KV_BRIDGE_PROXY_SOCKETS_ADMIT_H

#include "bridge/proxy/sockets/sockets.h"

/* client_admit and client_turn_away take over `fd`. */
void client_admit(struct bridge_clients *clients, struct socket_listener *listener, int fd);
/* Rejects a connection on a Unix socket. `rejection` must be static. */
void client_turn_away(struct bridge_clients *clients, int fd, const struct client_rejection *rejection);
extern const struct client_rejection client_too_many;
/* Returns true if connections_max allows another connection. To that end, it may close one that has not authenticated. */
bool clients_make_space(struct bridge_clients *clients);
/* Returns NULL if the socket or the application may have another connection, and otherwise logs the rejection. */
const struct client_rejection *client_check_listener_limit(const struct socket_listener *listener);

#endif
