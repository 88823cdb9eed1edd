/*
 * Bounds what strangers can make a listening socket hold. A stranger is a connection from which no frame has come yet.
 *
 * libzmq accepts every connection, and has one limit for the size of a message before and after the handshake. So a thread follows the
 * socket's monitor, asks the kernel how much each stranger has sent, and closes connections. README.md, "Strangers", has the rules.
 */
#ifndef RAFT_KV_TRANSPORT_STRANGERS_H
#define RAFT_KV_TRANSPORT_STRANGERS_H

#include "daemon/keys/guard.h"

#include <stdbool.h>
#include <stdint.h>

#define STRANGERS_MAX 512u /* at one socket */

struct strangers;
struct zmq_context;

enum stranger_end {
	STRANGER_OTHER_MECHANISM, /* only one of the two ends uses keys */
	STRANGER_OTHER_CLUSTER,	  /* it expects another cluster key */
	STRANGER_LARGE,		  /* it has sent more than a handshake, and all strangers together too much */
	STRANGER_CROWD,		  /* it was the oldest of too many */
};

/* A connection that has ended. Each address is reported seldom (../keys/reports.h). */
struct stranger_report {
	enum stranger_end why;
	char address[KEY_ADDRESS_SIZE];
};

struct strangers_options {
	uint64_t frame_size_max; /* of the socket */
	unsigned
		descriptors_max; /* a connection whose descriptor has this number or a higher one is refused; 0: none is */
};

/* router: libzmq's socket, not bound yet. 0 or negative errno. */
int strangers_start(struct zmq_context *context, void *router, const struct strangers_options *options,
		    struct strangers **ret) __attribute__((warn_unused_result));
/* Call it before the socket is closed. NULL is fine. */
void strangers_stop(struct strangers *strangers);

/* A frame has come from the connection with this number, not 0, and this descriptor. */
void strangers_note_frame(struct strangers *strangers, uint64_t connection, int fd);
/* Ends the connection of the frame that was noted last, unless the descriptor has become another socket since its first frame. */
void strangers_hang_up(struct strangers *strangers, int fd);

int strangers_report_fd(const struct strangers *strangers); /* readable while a report waits */
bool strangers_take_report(struct strangers *strangers, struct stranger_report *ret);
uint64_t strangers_count_refused(const struct strangers *strangers); /* because of descriptors_max */

#endif
