/*
 * Limits the memory and descriptors that strangers can use up at a listening socket. A stranger is a connection from which no frame has
 * come yet.
 *
 * libzmq accepts every connection, and allows equally large messages before and after the handshake. So a thread follows the socket's
 * monitor, asks the kernel how much each stranger has sent, and closes connections. README.md, "Strangers", has the rules.
 */
#ifndef RAFT_KV_DAEMON_TRANSPORT_STRANGERS_H
#define RAFT_KV_DAEMON_TRANSPORT_STRANGERS_H

#include "daemon/keys/guard.h"

#include <stdbool.h>
#include <stdint.h>

#define STRANGERS_MAX 512u /* the most connections without a first frame at one listening socket */

struct strangers;
struct zmq_context;

enum stranger_end {
	STRANGER_OTHER_MECHANISM, /* only one end of the connection uses access keys */
	STRANGER_OTHER_CLUSTER,	  /* the connecting peer expects another cluster key */
	/* The connection sent more bytes than a handshake needs, while all connections without a first frame together exceeded their
	 * byte limit. */
	STRANGER_LARGE,
	STRANGER_CROWD,		  /* Too many connections had not sent a frame yet, and this connection was the oldest of them. */
};

/* Says why a connection was closed before its first frame. daemon/keys/reports.h limits how often an address is reported. */
struct stranger_report {
	enum stranger_end why;
	char address[KEY_ADDRESS_SIZE];
};

struct strangers_options {
	uint64_t frame_size_max;  /* the listening socket's limit for the size of a frame */
	unsigned descriptors_max; /* A connection is refused if its file descriptor is at least this number. 0: no limit. */
};

/* Starts the thread that watches `router`, a libzmq socket that is not bound yet. Returns 0 or a negative errno. */
int strangers_start(struct zmq_context *context, void *router, const struct strangers_options *options,
		    struct strangers **ret) __attribute__((warn_unused_result));
/* Ends the thread that watches the listening socket. Call this function before that socket is closed. Accepts NULL. */
void strangers_stop(struct strangers *strangers);

/* Records that a connection has sent a frame, and so is no longer a stranger. `connection` must not be 0. */
void strangers_note_frame(struct strangers *strangers, uint64_t connection, int fd);

/* The number of accepted connections that have ended. */
uint64_t strangers_count_ended(const struct strangers *strangers);
/* Asks the watching thread to close the connection on which a frame arrived. n_drained is what strangers_count_ended returned before the
 * last receive that found no frame.
 *
 * Nothing is closed if a connection with descriptor `fd` has ended since that receive, because the frame may be from the ended
 * connection, and `fd` may now belong to another socket. */
void strangers_hang_up(struct strangers *strangers, int fd, uint64_t n_drained);

/* Returns a file descriptor that is readable while strangers_take_report has a report to return. */
int strangers_report_fd(const struct strangers *strangers);
bool strangers_take_report(struct strangers *strangers, struct stranger_report *ret);
uint64_t strangers_count_refused(const struct strangers *strangers); /* counts connections refused because of descriptors_max */

#endif
