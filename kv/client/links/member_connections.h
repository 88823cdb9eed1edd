/*
 * Connects an engine to the members: implements engine_links on a transport.
 *
 * This module must not know what the frames mean, or any event loop.
 */
#ifndef RAFT_KV_KV_CLIENT_LINKS_MEMBER_CONNECTIONS_H
#define RAFT_KV_KV_CLIENT_LINKS_MEMBER_CONNECTIONS_H

#include "kv/client/links/access.h"
#include "kv/client/engine/engine.h"

/* The most that frames from and to one member take outside memory_used(). Besides libzmq's queue, these are a frame that arrives, the
 * frame that the engine has read last, and the frame that it fills. */
#define WIRES_MEMBER_BYTES ((TRANSPORT_RECEIVED_FRAMES + 3) * (uint64_t)TRANSPORT_CLIENT_FRAME_MAX)

struct wires;

struct wires_options {
	const struct config *config; /* `config` and `access` must outlive the wires */
	const struct client_credentials *access;
	bool control;						 /* each member gets a second connection, for engine_links.send_control */
	void (*note)(void *arg, const struct engine_note *note); /* may be NULL */
	void *arg;
};

int wires_new(const struct wires_options *options, struct wires **ret_wires) __attribute__((warn_unused_result));
struct wires *wires_free(struct wires *wires); /* free the engine first; accepts and returns NULL */
struct engine_links wires_links(struct wires *wires);
/* Applies a changed configuration or changed keys. Established connections stay as they are. */
void wires_configure(struct wires *wires);
/* Applies changed access keys, but no other changes of the configuration. A callback of the engine may call this function. */
void wires_set_keys(struct wires *wires);

/* Call wires_receive when the descriptor is readable or wires_pending is true. Check wires_pending after the engine's turn, before
 * sleeping. */
int wires_fd(const struct wires *wires);
bool wires_pending(const struct wires *wires);
#define WIRES_EVENTS_PER_TURN 128u
bool wires_receive(struct wires *wires, struct engine *engine, uint64_t now_ms); /* handles one event; returns false if there was none */

enum transport_refusal wires_refusal(const struct wires *wires, unsigned member); /* why the member last refused a connection */

#endif
