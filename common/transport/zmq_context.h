/*
 * libzmq's context, settings and monitors, for the other files of this folder.
 *
 * A parameter "handle" is a socket of libzmq. Functions that can fail return 0 or negative errno.
 */
#ifndef RAFT_KV_COMMON_TRANSPORT_ZMQ_CONTEXT_H
#define RAFT_KV_COMMON_TRANSPORT_ZMQ_CONTEXT_H

#include "common/transport/zmq_socket.h"

#include <stdint.h>
#include <zmq.h>

#define ZMQ_HANDSHAKE_MS 10000 /* libzmq closes a connection whose handshake takes longer than this time. */

struct zmq_context {
	void *handle;
	uint64_t n_monitors_opened;
	struct transport_keys keys;
	uint64_t keys_version; /* counts the calls of zmq_context_set_keys */
	struct zap *zap;       /* authenticates connections; NULL if no endpoint uses keys */
};

/* Returns the error of the last libzmq call that failed, as a negative errno. */
int zmq_error(void);

int zmq_get_fd(void *handle, int *ret_fd);
int zmq_set_int(void *handle, int name, int value);
/* Applies all of a socket's settings except its keys. */
int zmq_set_options(void *handle, const struct zmq_socket_options *options);

#define CURVE_BYTES 33U /* what CURVE adds to each frame */
/* Limits the plaintext of received frames, for the endpoints that the socket uses from now on. libzmq checks the size before it
 * decrypts, so an encrypted endpoint must allow CURVE_BYTES more. */
int zmq_set_frame_limit(void *handle, int64_t frame_size_max, bool keyed);

/* Makes a ROUTER use keys on the endpoints that it binds from now on. Returns -ENOKEY if the context has no keys for a ROUTER. */
int zmq_set_server_keys(void *handle, const struct zmq_context *context);
/* Makes a DEALER use keys for its next connection. *cluster_key is an index into the cluster's keys, and wraps around. Returns -ENOKEY
 * if the context has no keys for a DEALER. */
int zmq_set_client_keys(void *handle, const struct zmq_context *context, unsigned *cluster_key);

/* Receives one part of a message. Returns 1 if *part was filled, and the caller must then close it. Returns 0 if no message waits, or a
 * negative errno. */
int zmq_receive_part(void *handle, zmq_msg_t *part);
/* Drops the remaining parts of a message. This never waits, because libzmq delivers only whole messages. */
void zmq_drain_parts(void *handle);

/* Opens a monitor that receives the given events of a socket. Call it before the socket binds or connects. libzmq's I/O thread blocks
 * while 1,000 + queue_events events are unread, but never if queue_events is 0. The caller closes *ret_monitor if it is not NULL, also
 * after a failure. */
int zmq_open_monitor(struct zmq_context *context, void *handle, int events, int queue_events, void **ret_monitor, int *ret_fd);
/* Returns the monitor's next ZMQ_EVENT_*, or 0. */
unsigned zmq_receive_monitor_event(void *monitor, uint32_t *ret_value);

#endif
