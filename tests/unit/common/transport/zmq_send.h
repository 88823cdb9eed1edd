/* Sends a copy of a frame through one ZeroMQ socket, for tests that play a member or a client. */
#ifndef RAFT_KV_TESTS_UNIT_COMMON_TRANSPORT_ZMQ_SEND_H
#define RAFT_KV_TESTS_UNIT_COMMON_TRANSPORT_ZMQ_SEND_H

#include "common/transport/zmq_socket.h"

#include <errno.h>

/* Results are as for zmq_socket_send_message. */
static inline int zmq_socket_send(struct zmq_socket *socket, const struct zmq_identity *to, const uint8_t *data, size_t len)
{
	zmq_msg_t message;

	if (zmq_msg_init_size(&message, len) < 0)
		return -ENOMEM;
	if (len > 0)
		memcpy(zmq_msg_data(&message), data, len);
	return zmq_socket_send_message(socket, to, &message);
}

#endif
