/*
 * Connects an engine to the members: implements engine_links on a transport.
 *
 * This module must not know what the frames mean, or any event loop.
 */
#ifndef RAFT_KV_KV_CLIENT_LINKS_MEMBER_CONNECTIONS_H
#define RAFT_KV_KV_CLIENT_LINKS_MEMBER_CONNECTIONS_H

#include "kv/client/links/credentials.h"
#include "kv/client/engine/engine.h"

/* The most memory that the frames from and to one member use outside memory_used(). Besides libzmq's queue, these are a frame that is
 * arriving, the frame that the engine has read last, and the frame that it is filling. */
#define MEMBER_FRAMES_BYTES ((TRANSPORT_RECEIVED_FRAMES + 3) * (uint64_t)TRANSPORT_CLIENT_FRAME_MAX)

struct member_connections;

struct member_connections_options {
	const struct config *config; /* `config` and `access` must outlive the connections. */
	const struct client_credentials *access;
	bool control; /* each member gets a second connection, for engine_links.send_control */
	void (*log)(void *arg, const struct engine_log_entry *entry); /* may be NULL */
	void *arg;
};

int member_connections_new(const struct member_connections_options *options, struct member_connections **ret_connections)
	__attribute__((warn_unused_result));
/* Free the engine first; accepts and returns NULL. */
struct member_connections *member_connections_free(struct member_connections *connections);
struct engine_links member_connections_links(struct member_connections *connections);
/* Applies a changed configuration or changed keys. Established connections stay as they are. */
void member_connections_configure(struct member_connections *connections);
/* Applies changed credentials, but no other changes of the configuration. A callback of the engine may call this function. */
void member_connections_set_keys(struct member_connections *connections);

/* Call member_connections_receive when the descriptor is readable or member_connections_pending is true. Check member_connections_pending
 * after engine_tick, before sleeping. */
int member_connections_fd(const struct member_connections *connections);
bool member_connections_pending(const struct member_connections *connections);
#define MEMBER_CONNECTIONS_EVENTS_MAX 128u
/* Handles one event; returns false if there was none. */
bool member_connections_receive(struct member_connections *connections, struct engine *engine, uint64_t now_ms);

/* Why the member last rejected a connection. */
enum transport_refusal member_connections_refusal(const struct member_connections *connections, unsigned member);

#endif
