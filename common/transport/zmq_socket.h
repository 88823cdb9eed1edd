/*
 * One non-blocking ZeroMQ socket whose edge-triggered descriptor cannot be used wrongly.
 *
 * ZMQ_FD signals changes, not states: a message may be waiting while the descriptor stays silent, and any
 * call on the socket may consume the signal. So: every use goes through these functions, each re-reads
 * ZMQ_EVENTS, and before sleeping the owner asks zmq_socket_has_frame(). Other folders use transport.h.
 *
 * ZeroMQ's own heartbeats are never switched on: libzmq 4.3.4 aborts (see README.md).
 * A socket belongs to one thread.
 */
#ifndef RAFT_KV_ZMQ_SOCKET_H
#define RAFT_KV_ZMQ_SOCKET_H

#include "common/transport/transport.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <zmq.h>

struct accepted;
struct zmq_socket;
struct zmq_context; /* what the sockets of a transport share: one I/O thread, and the keys */

int zmq_context_new(struct zmq_context **ret) __attribute__((warn_unused_result));
struct zmq_context *zmq_context_free(struct zmq_context *context); /* after all its sockets; NULL is fine */
/* Copies the keys, for sockets that are opened later. A DEALER that is open uses them when it connects again. */
void zmq_context_set_keys(struct zmq_context *context, const struct transport_keys *keys);
/* The guard decides who may connect to endpoints with keys. Call this before the first ROUTER is opened. 0 or negative errno. */
int zmq_context_set_guard(struct zmq_context *context, struct key_guard *guard) __attribute__((warn_unused_result));

enum zmq_socket_kind {
	ZMQ_SOCKET_ROUTER, /* binds; ZMQ_ROUTER_MANDATORY; receives and sends with the peer's identity */
	ZMQ_SOCKET_DEALER, /* connects */
};

struct zmq_socket_options {
	enum zmq_socket_kind kind;
	int send_queue_frames;	  /* ZMQ_SNDHWM per connection */
	int receive_queue_frames; /* ZMQ_RCVHWM per connection */
	int64_t frame_size_max;	  /* of a received frame, after decryption */
	bool immediate;		  /* queue only to established connections */
	bool monitor;		  /* DEALER only: report when the connection is ready for use, and when it is lost */
	bool backs_off;		  /* DEALER only: it reconnects less often, because many hosts do so at once */
	bool keyed;		  /* connections to the endpoint are encrypted, and both ends prove their keys */
	uint64_t memory_max;	  /* ROUTER only: see transport_options */
};

#define ZMQ_IDENTITY_MAX 7u /* libzmq gives out 5 bytes. With its size an identity is a number of 64 bits */
struct zmq_identity {
	uint8_t size; /* ROUTER: of the sender or receiver; DEALER: 0 */
	uint8_t bytes[ZMQ_IDENTITY_MAX];
};
_Static_assert(sizeof(struct zmq_identity) == sizeof(uint64_t), "an identity is a number");

/* The number of a connection is its identity at the ROUTER. */
static inline uint64_t zmq_identity_number(const struct zmq_identity *identity)
{
	uint64_t number;
	memcpy(&number, identity, sizeof(number));
	return number;
}

/* endpoint (tcp:// or ipc:///) is bound by a ROUTER, connected by a DEALER. A name in it is looked up at once for a ROUTER; for a
 * DEALER, which then needs a monitor, in the background and as often as it takes. 0 or negative errno (EADDRINUSE, EINVAL …).
 * A stale ipc path is replaced; one that is served is -EADDRINUSE, one that is not a socket -EEXIST, one over 107 bytes
 * -ENAMETOOLONG. -ENOKEY: the endpoint uses keys, and the context has none for it. */
int zmq_socket_open(struct zmq_context *context, const struct zmq_socket_options *options, const char *endpoint,
		    struct zmq_socket **ret) __attribute__((warn_unused_result));
struct zmq_socket *zmq_socket_free(struct zmq_socket *socket);
/* ROUTER only: listens at one endpoint more. Some may use keys while others do not. As above. */
int zmq_socket_bind(struct zmq_socket *socket, const char *endpoint, bool keyed)
	__attribute__((warn_unused_result));

/* ROUTER only: the watch over its connections. */
struct accepted *zmq_socket_accepted(const struct zmq_socket *socket);

/* Descriptors to watch for reading: the socket's, the monitor's or -1, and the name lookup's or -1. The first two are edge-triggered. */
int zmq_socket_fd(const struct zmq_socket *socket);
int zmq_socket_monitor_fd(const struct zmq_socket *socket);
int zmq_socket_lookup_fd(const struct zmq_socket *socket);

/* True when a frame can be taken now. Ask after the last use in a loop turn, before sleeping. */
bool zmq_socket_has_frame(struct zmq_socket *socket);

/* Receives one message of exactly one payload frame; others are drained, counted (zmq_socket_bad_messages), skipped. 1:
 * *ret_data, *ret_len are valid until the next receive on this socket; 0: nothing now, or enough skipped for one call
 * (then zmq_socket_has_frame is true). Negative errno: socket unusable. */
int zmq_socket_receive(struct zmq_socket *socket, struct zmq_identity *ret_from, const uint8_t **ret_data,
		       size_t *ret_len);

/* The address from which the last received message came, without a port; "unknown" if libzmq does not tell. Valid like its data. */
const char *zmq_socket_sender_address(struct zmq_socket *socket);
/* The public key that the sender has proved, valid until the next receive. NULL: the message came to an endpoint without keys. */
const struct key *zmq_socket_sender_key(struct zmq_socket *socket);

/* Sends one frame, and closes the message. 0; -EAGAIN: queue full or not connected, dropped; -EHOSTUNREACH: that identity is gone. */
int zmq_socket_send_message(struct zmq_socket *socket, const struct zmq_identity *to, zmq_msg_t *message);

enum zmq_socket_link {
	ZMQ_LINK_NONE,
	ZMQ_LINK_UP,
	ZMQ_LINK_DOWN,
	ZMQ_LINK_UNKNOWN_HOST, /* no link, and the name in the endpoint has had no address for some seconds */
	ZMQ_LINK_REFUSED, /* no link: the handshake of a connection has failed; zmq_socket_refusal tells why. Trying goes on */
};
/* The next connection event from the monitor, ZMQ_LINK_NONE when there is none. A link that was lost and that libzmq gave
 * up for good (README.md, "Connections") is opened anew by this or by a send that finds no connection. */
enum zmq_socket_link zmq_socket_link_event(struct zmq_socket *socket);

/* Does the same without looking for events. True: it has used the socket. */
bool zmq_socket_revive(struct zmq_socket *socket);

/* The other end was heard: a DEALER that has lost its link connects at once, not after libzmq's pause. It does so once for each lost link,
 * and never during a handshake. */
void zmq_socket_connect_now(struct zmq_socket *socket);

/* The reason for the last ZMQ_LINK_REFUSED. */
enum transport_refusal zmq_socket_refusal(const struct zmq_socket *socket);

uint64_t zmq_socket_bad_messages(const struct zmq_socket *socket);

#endif
