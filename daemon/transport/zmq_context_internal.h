/*
 * What zmq_context.c does for the other files of this folder.
 *
 * handle is libzmq's socket. The functions return 0 or negative errno.
 */
#ifndef RAFT_KV_ZMQ_CONTEXT_INTERNAL_H
#define RAFT_KV_ZMQ_CONTEXT_INTERNAL_H

#include "daemon/transport/zmq_context.h"
#include "daemon/transport/zmq_socket.h"

#include <pthread.h>
#include <stdint.h>
#include <zmq.h>

#define ZMQ_HANDSHAKE_MS 5000 /* libzmq closes a connection whose handshake takes longer */

struct zmq_context {
	void *handle;
	uint64_t n_monitors; /* ever opened: names their endpoints */
	struct transport_keys keys;
	struct zap *zap; /* NULL: no endpoint uses keys */
};

/* The last error of a call that failed, as a negative errno. */
int zmq_error(void);

/* Starts a thread that takes no signals: those are for the program's own threads. */
int zmq_start_thread(pthread_t *ret_thread, void *(*run)(void *), void *arg);

int zmq_get_fd(void *handle, int *ret_fd);
int zmq_set_int(void *handle, int name, int value);
/* All settings but the keys. */
int zmq_set_options(void *handle, const struct zmq_socket_options *options);

/* Endpoints that a ROUTER binds next use keys. -ENOKEY: the context has none for a ROUTER. */
int zmq_set_server_keys(void *handle, const struct zmq_context *context);
/* A DEALER uses keys when it connects next. *cluster_key is the index of the cluster's key; after the last one comes the first.
 * -ENOKEY: the context has none for a DEALER. */
int zmq_set_client_keys(void *handle, const struct zmq_context *context, unsigned *cluster_key);

/* One part of a message. 1: *part holds it, and is to be closed; 0: nothing now; or negative errno. */
int zmq_receive_part(void *handle, zmq_msg_t *part);
/* Drops the remaining parts of a message. They are there: a message arrives whole or not at all. */
void zmq_drain_parts(void *handle);

/* Opens the reading end of a monitor for these events of a socket, before the socket binds or connects. libzmq's I/O thread blocks while
 * 1,000 events and queue_events more wait; 0: never. The caller closes *ret_monitor if it is not NULL, also after a failure. */
int zmq_open_monitor(struct zmq_context *context, void *handle, int events, int queue_events, void **ret_monitor,
		     int *ret_fd);
/* The number of the next event, or 0. */
unsigned zmq_take_monitor_event(void *monitor, uint32_t *ret_value);

/* zmq_socket_send without a copy. The message is closed afterwards. */
int zmq_socket_send_message(struct zmq_socket *socket, const struct zmq_identity *to, zmq_msg_t *message);

#endif
