/*
 * One non-blocking ZeroMQ socket: see zmq_socket.h for the contract, zmq_context.c for the settings.
 *
 * What this must not know: what is in a frame, who the peers are, event loops.
 *
 * Two facts about libzmq shape this file. A socket learns of new connections, freed queue places and arrived
 * messages by commands in a mailbox; ZMQ_FD says that the mailbox is not empty, not that a message waits, and
 * nearly every call empties it. And calls that send or receive look into the mailbox only now and then
 * (max_command_delay), whereas reading ZMQ_EVENTS always does: so a send that fails is tried once more behind a
 * reading of ZMQ_EVENTS, or it would be refused for a queue that has room.
 */
#include "common/transport/zmq_socket.h"

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/transport/connection_limits.h"
#include "common/transport/endpoint.h"
#include "common/transport/lookup.h"
#include "common/transport/zap.h"
#include "common/transport/zmq_context.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <zmq.h>

#define MONITOR_EVENTS                                                                                                 \
	(ZMQ_EVENT_CONNECTED | ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH | \
	 ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL)

/* If libzmq has made no new connection this long after one ended, it may have given up: see connect_again(). */
#define REVIVE_AFTER_MS 1500

/* Bad messages that one receive skips before it lets the owner do something else. */
#define SKIPPED_MAX 64u

/* With two cluster keys: the other one is tried at most this often, so that a port that accepts and closes is not flooded. */
#define OTHER_KEY_AFTER_MS 250

/* A member that starts or stops may close a connection in its handshake. One that does it so often has a reason. */
#define FAILURES_BEFORE_REFUSAL 4u

struct zmq_socket {
	enum zmq_socket_kind kind;
	struct zmq_context *context;
	void *handle;
	void *monitor;		   /* the reading end of the monitor, or NULL */
	struct accepted *accepted; /* of a ROUTER */
	int fd;
	int monitor_fd;
	int64_t frame_size_max;
	struct lookup *lookup; /* of the name in a DEALER's endpoint, or NULL */
	bool connected;	       /* a connection exists: it is in its handshake, or the link is up */
	bool link_up;
	bool link_lost;			   /* and zmq_socket_connect_now() was not called since */
	uint64_t revive_at_ms;		   /* monotonic clock; 0: the link is up, or libzmq is sure to go on trying */
	char endpoint[ENDPOINT_TEXT_SIZE]; /* where a DEALER connects to; "": the address is not known yet */
	char next_endpoint[ENDPOINT_TEXT_SIZE]; /* the address to use when the present connection has ended, or "" */
	bool keyed;			   /* ROUTER: one of its endpoints at least */
	unsigned cluster_key;		   /* DEALER: which one of the context's it uses */
	uint64_t cluster_key_since_ms;	   /* monotonic clock */
	uint64_t keys_version; /* of the context's keys that libzmq has for this DEALER */
	unsigned n_failed;		   /* handshakes since the last link */
	bool refused;			   /* the handshake under way fails, for a reason that is known */
	enum transport_refusal refusal;
	const char *sender_key_text; /* of the last received message; NULL: its endpoint uses no keys */
	struct key sender_key;
	bool has_received;
	zmq_msg_t received; /* the payload that the caller looks at, if has_received */
	uint64_t bad_messages;
};

/* Opening ---------------------------------------------------------------------------------------------- */

/* libzmq copies a socket's options when it binds: the next endpoint may have others. */
static int set_server_keys(struct zmq_socket *socket, bool keyed)
{
	if (!keyed)
		return socket->keyed ? zmq_set_int(socket->handle, ZMQ_CURVE_SERVER, 0) : 0;
	int r = zmq_set_server_keys(socket->handle, socket->context);
	if (r == 0)
		socket->keyed = true;
	return r;
}

static int set_client_keys(struct zmq_socket *socket)
{
	socket->keys_version = socket->context->keys_version;
	return socket->keyed ? zmq_set_client_keys(socket->handle, socket->context, &socket->cluster_key) : 0;
}

/* One line in raft.conf says where to listen and where to connect to. It may hold a name, which may have several addresses. */
int zmq_socket_bind(struct zmq_socket *socket, const char *endpoint, bool keyed)
{
	struct endpoint_addresses addresses;
	int r = endpoint_check(endpoint);

	raft_assert(socket->kind == ZMQ_SOCKET_ROUTER);
	if (r == 0)
		r = set_server_keys(socket, keyed);
	if (r == 0)
		r = zmq_set_frame_limit(socket->handle, socket->frame_size_max, keyed);
	if (r == 0)
		r = endpoint_resolve_local(endpoint, &addresses);
	for (unsigned k = 0; r == 0 && k < addresses.n; k++)
		if (zmq_bind(socket->handle, addresses.endpoints[k]) < 0)
			r = zmq_error();
	return r;
}

struct accepted *zmq_socket_accepted(const struct zmq_socket *socket)
{
	raft_assert(socket->accepted != NULL);
	return socket->accepted;
}

static int connect_to(struct zmq_socket *socket, const char *endpoint)
{
	if (strcmp(socket->endpoint, endpoint) == 0)
		return 0;
	if (socket->endpoint[0] != '\0')
		(void)zmq_disconnect(socket->handle, socket->endpoint); /* ENOENT when libzmq forgot it already */
	memcpy(socket->endpoint, endpoint, strlen(endpoint) + 1);
	int r = set_client_keys(socket);
	return r == 0 && zmq_connect(socket->handle, endpoint) < 0 ? zmq_error() : r;
}

static int open_handles(struct zmq_socket *socket, const struct zmq_socket_options *options, const char *endpoint)
{
	struct zmq_context *context = socket->context;
	bool router = options->kind == ZMQ_SOCKET_ROUTER;

	socket->handle = zmq_socket(context->handle, router ? ZMQ_ROUTER : ZMQ_DEALER);
	if (socket->handle == NULL)
		return zmq_error();
	int r = zmq_set_options(socket->handle, options);
	if (r == 0)
		r = zmq_get_fd(socket->handle, &socket->fd);
	/* The queue has no limit, so that a busy owner blocks no connection. Each reconnection adds two small events, spaced in time. */
	if (r == 0 && options->monitor)
		r = zmq_open_monitor(context, socket->handle, MONITOR_EVENTS, 0, &socket->monitor, &socket->monitor_fd);
	if (r == 0 && router)
		r = accepted_start(context, socket->handle, options, &socket->accepted);
	if (r < 0)
		return r;
	if (router)
		return zmq_socket_bind(socket, endpoint, options->keyed);
	if (!endpoint_has_name(endpoint))
		return connect_to(socket, endpoint);
	raft_assert(socket->monitor != NULL); /* it tells when to look no longer */
	return lookup_new(endpoint, &socket->lookup);
}

int zmq_socket_open(struct zmq_context *context, const struct zmq_socket_options *options, const char *endpoint,
		    struct zmq_socket **ret)
{
	raft_assert(context != NULL && options != NULL && endpoint != NULL);
	raft_assert(options->kind == ZMQ_SOCKET_DEALER || !options->monitor); /* of which connection would it speak? */

	int r = endpoint_check(endpoint);
	if (r < 0)
		return r;
	struct zmq_socket *socket = calloc(1, sizeof(*socket));
	if (socket == NULL)
		return -ENOMEM;
	socket->kind = options->kind;
	socket->context = context;
	socket->frame_size_max = options->frame_size_max;
	socket->keyed = options->keyed && options->kind == ZMQ_SOCKET_DEALER;
	socket->fd = -1;
	socket->monitor_fd = -1;
	r = open_handles(socket, options, endpoint);
	if (r < 0) {
		(void)zmq_socket_free(socket); /* always NULL */
		return r;
	}
	*ret = socket;
	return 0;
}

static void close_handle(void *handle)
{
	int r = zmq_close(handle);

	raft_assert(r == 0); /* it fails only for something that is not a socket */
}

static void drop_received(struct zmq_socket *socket)
{
	if (socket->has_received)
		(void)zmq_msg_close(&socket->received); /* fails only for an invalid message */
	socket->has_received = false;
}

struct zmq_socket *zmq_socket_free(struct zmq_socket *socket)
{
	if (socket == NULL)
		return NULL;
	drop_received(socket);
	accepted_stop(socket->accepted);
	if (socket->monitor != NULL) {
		/* In this order: an event without a reader blocks libzmq's I/O thread. */
		(void)zmq_socket_monitor(socket->handle, NULL, 0); /* switches it off */
		close_handle(socket->monitor);
	}
	if (socket->handle != NULL)
		close_handle(socket->handle);
	lookup_free(socket->lookup);
	free(socket);
	return NULL;
}

/* libzmq connects again after errors of the network, but never after one of the protocol: a peer's port on which some
 * other program answered for a while would be lost until this process restarts. It does not tell which of the two it
 * was, so a DEALER that has been without a connection for long enough is connected anew by hand. That would abort a
 * handshake, which takes several round trips. So it is done at most once after each connection, and never during one. */
static void connect_again(struct zmq_socket *socket)
{
	raft_assert(socket->kind == ZMQ_SOCKET_DEALER && !socket->link_up);
	(void)zmq_disconnect(socket->handle, socket->endpoint); /* ENOENT when libzmq forgot it already */
	bool is_trying = set_client_keys(socket) == 0 && zmq_connect(socket->handle, socket->endpoint) == 0;
	socket->connected = false;
	socket->revive_at_ms = is_trying ? 0 : clock_ms(CLOCK_MONOTONIC) + REVIVE_AFTER_MS;
}

/* Returns true if the monitor may report a new connection. Unlike a call of libzmq, this leaves the descriptor's signal to the owner. */
static bool has_unread_events(const struct zmq_socket *socket)
{
	return poll(&(struct pollfd){.fd = socket->monitor_fd, .events = POLLIN}, 1, 0) > 0;
}

bool zmq_socket_revive(struct zmq_socket *socket)
{
	if (socket->revive_at_ms == 0 || clock_ms(CLOCK_MONOTONIC) < socket->revive_at_ms ||
	    socket->endpoint[0] == '\0' || has_unread_events(socket))
		return false;
	connect_again(socket);
	return true;
}

/* While the cluster's key is replaced, some members have the old one and some the new one. libzmq does not tell that a
 * handshake failed because of it: the other end just closes the connection. libzmq also retries with the keys that it had
 * at first, even if the process has read others since. */
static void try_other_key(struct zmq_socket *socket)
{
	uint64_t now = clock_ms(CLOCK_MONOTONIC);
	bool has_other = socket->context->keys.n_cluster_keys > 1 || socket->keys_version != socket->context->keys_version;

	if (!socket->keyed || !has_other || socket->endpoint[0] == '\0' ||
	    now < socket->cluster_key_since_ms + OTHER_KEY_AFTER_MS)
		return;
	socket->cluster_key++; /* set_client_keys wraps it */
	socket->cluster_key_since_ms = now;
	connect_again(socket);
}

/* Waiting ---------------------------------------------------------------------------------------------- */

int zmq_socket_fd(const struct zmq_socket *socket)
{
	raft_assert(socket->fd >= 0);
	return socket->fd;
}

int zmq_socket_monitor_fd(const struct zmq_socket *socket)
{
	raft_assert((socket->monitor_fd >= 0) == (socket->monitor != NULL));
	return socket->monitor_fd;
}

int zmq_socket_lookup_fd(const struct zmq_socket *socket)
{
	return socket->lookup != NULL ? lookup_fd(socket->lookup) : -1;
}

/* Works off the mailbox completely, whatever else; 0 on failure: the next call on the socket meets the error. */
static int read_events(void *handle)
{
	int events;
	size_t size = sizeof(events);

	while (zmq_getsockopt(handle, ZMQ_EVENTS, &events, &size) < 0)
		if (zmq_errno() != EINTR)
			return 0;
	return events;
}

bool zmq_socket_has_frame(struct zmq_socket *socket)
{
	bool has_frame = (read_events(socket->handle) & ZMQ_POLLIN) != 0;

	if (!has_frame && socket->accepted != NULL)
		accepted_record_empty(socket->accepted);
	return has_frame;
}

void zmq_socket_connect_now(struct zmq_socket *socket)
{
	raft_assert(socket->kind == ZMQ_SOCKET_DEALER);
	if (!socket->link_lost || socket->connected || socket->endpoint[0] == '\0')
		return;
	if (socket->monitor != NULL && (read_events(socket->monitor) & ZMQ_POLLIN) != 0)
		return; /* there may be a link again */
	socket->link_lost = false;
	connect_again(socket);
}

/* Receiving -------------------------------------------------------------------------------------------- */

/* Takes the identity that a ROUTER puts in front of each message out of `part`, and receives the next part in its place. Returns false if
 * struct zmq_identity cannot hold the identity. */
static bool take_identity(struct zmq_socket *socket, zmq_msg_t *part, struct zmq_identity *ret_from)
{
	size_t size = zmq_msg_size(part);

	if (zmq_msg_more(part) == 0 || size == 0 || size > ZMQ_IDENTITY_MAX)
		return false;
	ret_from->size = (uint8_t)size;
	memcpy(ret_from->bytes, zmq_msg_data(part), size);
	(void)zmq_msg_close(part); /* fails only for an invalid message */
	int r = zmq_receive_part(socket->handle, part);
	raft_assert(r == 1); /* libzmq delivers only whole messages */
	return true;
}

/* Returns false if the frame that a ROUTER has received must be dropped. */
static bool note_frame(struct zmq_socket *socket, const struct zmq_identity *from)
{
	/* zap.c writes the User-Id for every connection, so that none can bring its own. It is empty without keys. */
	const char *text = socket->keyed ? zmq_msg_gets(&socket->received, "User-Id") : "";

	if (text == NULL)
		text = "nobody was asked";
	socket->sender_key_text = text[0] != '\0' ? text : NULL;
	return accepted_record_frame(socket->accepted, zmq_identity_number(from), zmq_msg_get(&socket->received, ZMQ_SRCFD),
				   zmq_msg_size(&socket->received), socket->sender_key_text != NULL);
}

int zmq_socket_receive(struct zmq_socket *socket, struct zmq_identity *ret_from, const uint8_t **ret_data,
		       size_t *ret_len)
{
	bool router = socket->kind == ZMQ_SOCKET_ROUTER;

	for (unsigned skipped = 0; skipped < SKIPPED_MAX; skipped++) {
		struct zmq_identity from = {0};
		drop_received(socket);
		int r = zmq_receive_part(socket->handle, &socket->received);
		if (r == 0 && router)
			accepted_record_empty(socket->accepted);
		if (r != 1)
			return r;
		socket->has_received = true;
		bool valid = !router || take_identity(socket, &socket->received, &from);
		if (zmq_msg_more(&socket->received) != 0) {
			zmq_drain_parts(socket->handle);
		} else if (valid && (!router || note_frame(socket, &from))) {
			*ret_from = from;
			*ret_data = zmq_msg_data(&socket->received);
			*ret_len = zmq_msg_size(&socket->received);
			return 1;
		}
		socket->bad_messages++;
	}
	return 0; /* for now: zmq_socket_has_frame says that there is more */
}

const char *zmq_socket_sender_address(struct zmq_socket *socket)
{
	raft_assert(socket->has_received);
	const char *address = zmq_msg_gets(&socket->received, "Peer-Address");
	if (address == NULL || address[0] == '\0')
		return "unknown";
	return zap_plain_address(address);
}

const struct key *zmq_socket_sender_key(struct zmq_socket *socket)
{
	const char *text = socket->sender_key_text;

	raft_assert(socket->has_received && socket->kind == ZMQ_SOCKET_ROUTER);
	if (text != NULL && !zap_parse_user(text, &socket->sender_key))
		socket->sender_key = (struct key){0}; /* a key that nobody has */
	return text != NULL ? &socket->sender_key : NULL;
}

uint64_t zmq_socket_bad_messages(const struct zmq_socket *socket)
{
	return socket->bad_messages;
}

/* Sending ---------------------------------------------------------------------------------------------- */

/* Both parts of a ROUTER's message, or the one of a DEALER's. When the identity was taken, the payload is taken too:
 * libzmq checks the queue with the identity, and drops the payload if the connection ends in between. */
static int try_send(struct zmq_socket *socket, const struct zmq_identity *to, zmq_msg_t *message)
{
	int r = 0;

	if (socket->kind == ZMQ_SOCKET_ROUTER) {
		do {
			r = zmq_send(socket->handle, to->bytes, to->size, ZMQ_DONTWAIT | ZMQ_SNDMORE);
		} while (r < 0 && zmq_errno() == EINTR);
		if (r < 0)
			return zmq_error();
	}
	do {
		r = zmq_msg_send(message, socket->handle, ZMQ_DONTWAIT);
	} while (r < 0 && zmq_errno() == EINTR);
	return r < 0 ? zmq_error() : 0;
}

int zmq_socket_send_message(struct zmq_socket *socket, const struct zmq_identity *to, zmq_msg_t *message)
{
	raft_assert(socket->kind == ZMQ_SOCKET_DEALER || (to != NULL && to->size <= ZMQ_IDENTITY_MAX));

	int r = try_send(socket, to, message);
	if (r == -EAGAIN || r == -EHOSTUNREACH) {
		(void)read_events(socket->handle); /* for its effect: see the top of this file */
		r = try_send(socket, to, message);
	}
	(void)zmq_msg_close(message); /* a sent one is empty by now */
	if (r == -EAGAIN)
		(void)zmq_socket_revive(socket);
	return r;
}

/* Connections ------------------------------------------------------------------------------------------ */

/* Tries the address that was found last, but lets a handshake with the previous address finish first. */
static enum zmq_socket_link follow_lookup(struct zmq_socket *socket)
{
	char endpoint[ENDPOINT_TEXT_SIZE];
	enum lookup_event news = lookup_receive(socket->lookup, endpoint);

	if (news == LOOKUP_ADDRESS)
		memcpy(socket->next_endpoint, endpoint, strlen(endpoint) + 1);
	if (socket->next_endpoint[0] != '\0' && !socket->connected) {
		(void)connect_to(socket, socket->next_endpoint); /* if not, zmq_socket_revive() tries again */
		socket->next_endpoint[0] = '\0';
	}
	return news == LOOKUP_UNKNOWN ? ZMQ_LINK_UNKNOWN_HOST : ZMQ_LINK_NONE;
}

/* A connection has ended before it was a link. */
static bool note_failure(struct zmq_socket *socket)
{
	bool refused = socket->refused;

	socket->n_failed++;
	socket->refused = false;
	try_other_key(socket);
	/* The other end just closes the connection, again and again. */
	if (!refused && socket->n_failed >= FAILURES_BEFORE_REFUSAL) {
		socket->refusal = TRANSPORT_REFUSAL_HANDSHAKE;
		refused = true;
	}
	return refused;
}

/* A handshake fails. The end of the connection is the next event. */
static void note_reason(struct zmq_socket *socket, unsigned event, uint32_t value)
{
	if (event == ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL && value != ZMQ_PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH)
		return;
	socket->refused = true;
	socket->refusal =
		event == ZMQ_EVENT_HANDSHAKE_FAILED_AUTH ? TRANSPORT_REFUSAL_KEY : TRANSPORT_REFUSAL_HANDSHAKE;
}

static enum zmq_socket_link follow_monitor(struct zmq_socket *socket)
{
	unsigned event;
	uint32_t value = 0;

	while ((event = zmq_receive_monitor_event(socket->monitor, &value)) != 0) {
		if (event == ZMQ_EVENT_CONNECTED) {
			socket->connected = true;
			/* libzmq reports the handshake's end in time, unless this file has just cancelled the connection. */
			socket->revive_at_ms = clock_ms(CLOCK_MONOTONIC) + ZMQ_HANDSHAKE_MS + REVIVE_AFTER_MS;
			continue;
		}
		if (event != ZMQ_EVENT_HANDSHAKE_SUCCEEDED && event != ZMQ_EVENT_DISCONNECTED) {
			note_reason(socket, event, value);
			continue;
		}
		bool up = event == ZMQ_EVENT_HANDSHAKE_SUCCEEDED;
		socket->connected = up;
		socket->revive_at_ms = up ? 0 : clock_ms(CLOCK_MONOTONIC) + REVIVE_AFTER_MS;
		/* DISCONNECTED without a link: keys do not fit, or what answered there is no ZeroMQ peer. */
		if (up == socket->link_up) {
			if (!up && note_failure(socket))
				return ZMQ_LINK_REFUSED;
			continue;
		}
		socket->link_up = up;
		socket->link_lost = !up;
		socket->n_failed = 0;
		socket->refused = false;
		if (socket->lookup != NULL)
			lookup_set_connected(socket->lookup, up);
		(void)read_events(socket->handle); /* takes the new connection's queue in, or lets the old one go */
		return up ? ZMQ_LINK_UP : ZMQ_LINK_DOWN;
	}
	return ZMQ_LINK_NONE;
}

enum zmq_socket_link zmq_socket_link_event(struct zmq_socket *socket)
{
	if (socket->monitor == NULL)
		return ZMQ_LINK_NONE;
	enum zmq_socket_link event = follow_monitor(socket);
	if (event != ZMQ_LINK_NONE)
		return event;
	(void)zmq_socket_revive(socket); /* for owners that send only where there is a link */
	return socket->lookup != NULL ? follow_lookup(socket) : ZMQ_LINK_NONE;
}

enum transport_refusal zmq_socket_refusal(const struct zmq_socket *socket)
{
	return socket->refusal;
}
