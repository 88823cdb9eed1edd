/*
 * Serves the applications of `raftctl app`. Everybody can connect to the socket and to the port that they share. At the socket, the
 * client's group selects an application, and at the port its password does. The cluster's table gives that application's rights.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_APPLICATIONS_APP_SOCKET_H
#define RAFT_KV_BRIDGE_PROXY_APPLICATIONS_APP_SOCKET_H

#include "bridge/proxy/connections/client.h"

/* An application that has had a client on this host. It stays until the bridge ends, because sessions, cursors and unfinished writes point
 * to its key space. */
struct local_app {
	struct local_app *next;
	struct kv_app row;
	bool is_defined;		 /* The table still has this name with this prefix. */
	bool lost_rights;		 /* The last change of the table has removed it, or made it read-only. */
	struct socket_listener listener; /* This has the rights and the counters, but no descriptor. */
};

struct app_socket *app_socket_new(struct bridge_clients *clients); /* Returns NULL if out of memory. */
void app_socket_free(struct app_socket *apps);			   /* Call this after the engine is freed. Accepts NULL. */

extern const struct resp_applications app_socket_lookups; /* for clients_options.applications */

/* Takes over a new connection at the socket. */
void app_socket_accept(struct app_socket *apps, int fd);
/* Receives a reply to engine_ask. Returns false if the query came from another module. */
bool app_socket_reply(struct app_socket *apps, uint64_t id, const struct kv_answer_body *answer);
/* Call this in each event loop iteration, before the engine runs. Returns the time at which it is due again. */
uint64_t app_socket_tick(struct app_socket *apps, uint64_t now_ms);
struct local_app *app_socket_first(const struct app_socket *apps);

#endif
