/*
 * The connections of an engine to the members: its engine_links, on a transport.
 *
 * What this must not know: what the frames mean, event loops.
 */
#ifndef RAFT_KV_COMMON_WIRES_H
#define RAFT_KV_COMMON_WIRES_H

#include "bridge/common/access.h"
#include "bridge/engine/engine.h"

struct wires;

struct wires_options {
	const struct config *config; /* outlives the wires, as the next one does */
	const struct access *access;
	void (*note)(void *arg, const struct engine_note *note); /* may be NULL */
	void *arg;
};

int wires_new(const struct wires_options *options, struct wires **ret_wires) __attribute__((warn_unused_result));
struct wires *wires_free(struct wires *wires); /* after the engine; NULL is fine; returns NULL */
struct engine_links wires_links(struct wires *wires);
/* The configuration or the keys have changed. Connections that are up stay as they are. */
void wires_configure(struct wires *wires);
/* Only the keys have changed. It may be called while the engine runs. */
void wires_set_keys(struct wires *wires);

/* Call wires_receive when the descriptor is readable, or wires_pending is true. Ask that after the engine's turn, before sleeping. */
int wires_fd(const struct wires *wires);
bool wires_pending(const struct wires *wires);
#define WIRES_EVENTS_PER_TURN 128u
bool wires_receive(struct wires *wires, struct engine *engine, uint64_t now_ms); /* one event; false: there was none */

enum transport_refusal wires_refusal(const struct wires *wires, unsigned member); /* the last one */

#endif
