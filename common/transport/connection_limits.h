/*
 * Limits the memory and descriptors that accepted connections use up at a listening socket.
 *
 * libzmq accepts every connection, and limits its queues in messages for each connection, not in bytes for all. So a thread follows the
 * socket's monitor, asks the kernel how much each connection has sent, subtracts the frames that the socket's owner has received, and
 * closes connections. README.md, "Accepted connections", has the rules.
 */
#ifndef RAFT_KV_COMMON_TRANSPORT_CONNECTION_LIMITS_H
#define RAFT_KV_COMMON_TRANSPORT_CONNECTION_LIMITS_H

#include "common/keys/guard.h"
#include "common/transport/zmq_socket.h"

#include <stdbool.h>
#include <stdint.h>

struct accepted;

/* Says why a connection was closed. common/service/limiter.h limits how often an address is reported. */
struct accepted_report {
	enum transport_event_type type;
	const char *why;
	bool expects_other_key; /* the other end expects another cluster key */
	bool keys_differ;	/* the other end expects another cluster key, or only one end uses keys */
	char address[KEY_ADDRESS_SIZE];
};

/* Starts the thread that watches `router`, a libzmq socket that is not bound yet. Returns 0 or a negative errno. */
int accepted_start(struct zmq_context *context, void *router, const struct zmq_socket_options *options, struct accepted **ret)
	__attribute__((warn_unused_result));
/* Ends the thread that watches the listening socket. Call this function before that socket is closed. Accepts NULL. */
void accepted_stop(struct accepted *accepted);

/* Records that the owner has received a frame, which libzmq has read from `fd`. Returns false if the owner must drop the frame, because
 * the frames of ended connections may take too much memory. */
bool accepted_record_frame(struct accepted *accepted, uint64_t connection, int fd, size_t size, bool keyed);
/* Records that no frame waits for the owner. */
void accepted_record_empty(struct accepted *accepted);

/*
 * Asks the thread to close a connection from which a frame has arrived. The request may be lost, or dropped because the connection's
 * descriptor was just reused, so repeat it after the next frame. If stalled_ms is not 0, the connection is closed and reported only if
 * it is stalled, as transport_close_if_stalled defines it.
 */
void accepted_hang_up(struct accepted *accepted, uint64_t connection, uint64_t stalled_ms);

/* Returns a file descriptor that is readable while accepted_receive_report has a report to return. */
int accepted_report_fd(const struct accepted *accepted);
bool accepted_receive_report(struct accepted *accepted, struct accepted_report *ret);
/* Returns true while connections keep arriving that expect another cluster key. */
bool accepted_sees_other_key(const struct accepted *accepted);
uint64_t accepted_count_rejected(const struct accepted *accepted); /* counts connections rejected for lack of descriptors */

#endif
