/*
 * The one interface for frames: between members, and between a member and its clients. ZeroMQ (zmq_transport.c) and the simulated
 * network (tests/sim) both implement it. Delivery is best effort: frames may be lost, and the sender repeats what matters.
 *
 * A transport connects to its peers, and may listen for connections of others. It belongs to one thread.
 *
 * With the option `control` there are two connections to each peer, so that small, urgent frames do not wait behind bulk data. Each keeps
 * the order of its own frames. The peer is up while both are, so TRANSPORT_PEER_DOWN reports every possible loss of frames.
 *
 * What this must not know: Raft, what is in a frame, the disk.
 */
#ifndef RAFT_KV_TRANSPORT_H
#define RAFT_KV_TRANSPORT_H

#include "common/base/entry.h"
#include "common/keys/keys.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct transport;

enum transport_event_type {
	TRANSPORT_FRAME,	     /* data, len: a received frame; from whom is for its contents to say */
	TRANSPORT_PEER_UP,	     /* a connection to peer was established */
	TRANSPORT_PEER_DOWN,	     /* an established connection to peer was closed */
	TRANSPORT_PEER_UNKNOWN_HOST, /* not connected: the name in the peer's endpoint has had no address for some seconds */
	TRANSPORT_PEER_REFUSED,	     /* not connected: peer refused the handshake; refusal says why */
	TRANSPORT_KEY_REMOVED,	     /* closed the connection from address, because its key was removed; text is the key */
	TRANSPORT_STRANGER_CLOSED,   /* a connection from address has ended before its first frame; text says why */
	TRANSPORT_OVERFULL,	     /* closed the connection from address to save memory; text says why */
};
enum transport_refusal {
	TRANSPORT_REFUSAL_KEY,	     /* it does not accept the key of this process */
	TRANSPORT_REFUSAL_HANDSHAKE, /* only one of the two uses keys, or the peer has an unknown cluster key */
};
struct transport_event {
	enum transport_event_type type;
	uint64_t peer; /* of the PEER events; of a FRAME that is a peer's reply, otherwise 0 */
	enum transport_refusal refusal;
	const uint8_t *data; /* FRAME: valid until the next receive, as all pointers here */
	size_t len;
	uint64_t connection;		 /* FRAME: the number of the accepted connection that brought it; 0: not known */
	const char *address;		 /* of the other end of an accepted connection */
	const struct key_line *key_line; /* FRAME: of the key that the other end has proved; NULL: the endpoint uses no keys */
	uint64_t sender;		 /* FRAME: the member to which that key belongs, or 0 */
	const char *text;
	bool keys_differ; /* STRANGER_CLOSED: the other end speaks ZeroMQ, but has another cluster key or disagrees about using keys */
};

struct transport_peer_stats {
	uint64_t id;
	bool connected;
	uint64_t sent_frames, sent_bytes;
	uint64_t dropped_frames;      /* queue full or not connected, or no memory */
	uint64_t dropped_unconnected; /* the second of these */
};

struct transport_ops {
	void (*close)(struct transport *transport);
	/* A buffer of len bytes to be filled and given to send; NULL when memory is short. */
	uint8_t *(*prepare)(struct transport *transport, size_t len);
	/* Sends the buffer that the last prepare returned to peer. Never blocks. 0, or -EAGAIN: dropped and counted. */
	int (*send)(struct transport *transport, uint64_t peer);
	/* The same through the control connection, whose frames may overtake those of send. Without the option `control` this is send. */
	int (*send_control)(struct transport *transport, uint64_t peer);
	/* The same, back through the accepted connection that a frame came with. 0; -EAGAIN: its queue is full; -EHOSTUNREACH: it has
	 * ended. NULL: this transport listens for members only. */
	int (*reply)(struct transport *transport, uint64_t connection);
	/* Next event, never blocks: 1 and *ret_event, or 0 when there is none now. A peer's replies come before the end of its connection. */
	int (*receive)(struct transport *transport, struct transport_event *ret_event);
	/* Descriptor to watch for reading, level-triggered. NULL in simulated networks, which have no event loop. */
	int (*fd)(struct transport *transport);
	/* True when receive would return an event although fd may not become readable. Ask after the last use, before sleeping. */
	bool (*pending)(struct transport *transport);
	bool (*peer_stats)(struct transport *transport, uint64_t peer, struct transport_peer_stats *ret);
	/* set_peer: from now on there is this peer at this endpoint (tcp:// or ipc:///; copied); one that is there
	 * already with the same endpoint is left alone, one with another is connected anew. remove_peer: frames to it are
	 * dropped from now on; an unknown one is fine. No events about it follow. Not between prepare and send. 0 or
	 * negative errno (-EINVAL, -EPROTONOSUPPORT: no endpoint; -E2BIG: more than TRANSPORT_PEERS_MAX). */
	int (*set_peer)(struct transport *transport, uint64_t peer, const char *endpoint);
	void (*remove_peer)(struct transport *transport, uint64_t peer);
	/* The peer was heard, so it runs. If the connection to it was lost, the next attempt is made now, not after the usual pause.
	 * Not between prepare and send. NULL: this transport has no such pause. */
	void (*connect_now)(struct transport *transport, uint64_t peer);
	/* Closes the accepted connection that a frame came with. The other end may connect again. NULL: this transport cannot. */
	void (*hang_up)(struct transport *transport, uint64_t connection);
	/* Returns true while handshakes keep failing because the other ends expect another cluster key. Anybody who reaches the port can
	 * cause that. NULL: this transport has no handshakes. */
	bool (*is_mistaken_for_other)(struct transport *transport);
};
struct transport {
	const struct transport_ops *ops; /* first member of every implementation */
};

#define TRANSPORT_ENDPOINT_MAX 200u /* characters of an endpoint */
/* Peers at a time: the members by the log, those of a configuration file that may name none of these, and one that only said itself
 * where it is. */
#define TRANSPORT_PEERS_MAX (2u * RAFT_MEMBERS_MAX + 1u)

struct key_guard;

/* What a process needs for endpoints with keys. */
struct transport_keys {
	bool serves; /* it has the private half of the cluster's key, to listen with */
	struct key server_private;
	unsigned n_cluster_keys; /* to connect with: the cluster's public keys, and a pair of its own. 0: none of this */
	struct key cluster_keys[KEYRING_CLUSTER_KEYS_MAX];
	struct key own_private, own_public;
};

enum transport_use {
	TRANSPORT_MEMBER, /* listens for members, and sends to them as peers */
	TRANSPORT_SERVER, /* listens for clients, and replies */
	TRANSPORT_CLIENT, /* sends to members as peers, and receives their replies */
};

#define TRANSPORT_MEMBER_FRAME_MAX (8u * 1024u * 1024u) /* between members */
#define TRANSPORT_CLIENT_FRAME_MAX (4u * 1024u * 1024u) /* between a client and a member */
#define TRANSPORT_CONNECTION_BYTES (UINT64_C(96) * 1024) /* libzmq's buffers and empty queues for one connection */
/* A server refuses connections while the process has this many descriptors, so that a quarter of memory_max is left for frames. */
#define TRANSPORT_DESCRIPTORS_MAX(memory_max) ((memory_max) / 4 * 3 / TRANSPORT_CONNECTION_BYTES)
#define TRANSPORT_RECEIVED_FRAMES 16U /* libzmq's receive queue at both ends of a client's connection; it reads one frame more */
#define TRANSPORT_BLOCKED_MS 10000U /* a connection is closed when none of its bytes has been acknowledged for this long */
#define TRANSPORT_MESSAGE_SIZE 256u

/* The keys are all zero for a transport without keys. */
struct transport_options {
	enum transport_use use;
	const char *listen;	 /* NULL for a client */
	const char *also_listen; /* a second endpoint, or NULL */
	bool control;		 /* each peer gets a second connection, for send_control */
	uint64_t memory_max;	 /* of a server: the most that libzmq may keep for its connections and their frames; 0: no limit */
	/* Of which endpoints, here and at peers, connections use keys. NULL: of none. arg lives as long as the transport. */
	bool (*is_keyed)(const void *arg, const char *endpoint);
	const void *arg;
	const struct transport_keys *keys; /* copied */
	struct key_guard *guard;	   /* whose keys are accepted; lives longer than the transport */
};

/* Opens a transport without peers. Copies all strings. 0 or negative errno; ret_message (TRANSPORT_MESSAGE_SIZE bytes) then says what went
 * wrong, and with which endpoint. The functions after this one are for such transports only. */
int transport_open(const struct transport_options *options, struct transport **ret_transport, char *ret_message)
	__attribute__((warn_unused_result));
/* The keys after their files were read again, for the next connections. Copies them. The guard is for the owner to change. */
void transport_set_keys(struct transport *transport, const struct transport_keys *keys);
/* As prepare, but with the caller's bytes, which are not copied. Any thread sets *returned when they are no longer needed: also when the frame
 * is refused, and at the latest in close. With keys, libzmq then keeps an encrypted copy until it takes the connection's next frame.
 * False: no memory. */
bool transport_lend(struct transport *transport, uint8_t *data, size_t len, atomic_bool *returned);
/* Closes an accepted connection soon if it is stalled: its send queue is not empty and, with TCP, nothing was sent for stalled_ms.
 * TRANSPORT_OVERFULL reports it. The request may be lost, and can be repeated. The other end may connect again. */
void transport_close_if_stalled(struct transport *transport, uint64_t connection, uint64_t stalled_ms);
/* Connections that a server has refused for lack of descriptors. */
uint64_t transport_count_refused(struct transport *transport);

#endif
