/*
 * Serves the applications of `raftctl app`. Everybody can connect to the socket and to the port that they share. At the socket, the
 * client's group selects an application, and at the port its password does. The cluster's table gives that application's rights.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_APPLICATIONS_APP_SOCKET_H
#define RAFT_KV_BRIDGE_PROXY_APPLICATIONS_APP_SOCKET_H

#include "bridge/proxy/sockets/sockets.h"
#include "kv/protocol/applications.h"

struct app_socket *app_socket_new(struct bridge_clients *clients); /* Returns NULL if out of memory. */
void app_socket_free(struct app_socket *apps);			   /* Call this after the engine is freed. Accepts NULL. */

extern const struct resp_applications app_socket_lookups; /* for clients_options.applications */

/* Takes over a new connection at the socket. */
void app_socket_accept(struct app_socket *apps, int fd);
/* Receives a reply to engine_ask. Returns false if the query came from another module. */
bool app_socket_reply(struct app_socket *apps, uint64_t id, const struct kv_answer_body *answer);
/* Call this in each event loop iteration, before the engine runs. Returns the time at which it is due again. */
uint64_t app_socket_tick(struct app_socket *apps, uint64_t now_ms);
/* Lists this host's applications with name, prefix and connections, and their requests since the start. With `for_report`, only the
 * requests since the last such call count. */
void clients_list_applications(const struct bridge_clients *clients, bool for_report, struct kv_applications *ret_applications,
			       uint64_t ret_requests[KV_APPLICATIONS_MAX]);

#endif
