/*
 * Puts the transports of all played hosts on one context of libzmq, so that a host costs no threads. The linker sends the transport's calls
 * of zmq_context_new here (tests/bench/bench.mk). Each transport keeps its own keys and sockets. It must never be closed, because that
 * would end the context for all.
 */
#include "common/transport/zmq_context.h"

#include <errno.h>
#include <stdlib.h>

/* Each socket with a monitor counts three times, and libzmq allows only 1,023 by default. */
#define SOCKETS_MAX 65535
/* An I/O thread searches all its timers to cancel one, and each handshake has a timer. A single thread would also fall so far behind in a
 * restart that the transports would give up attempts that have long succeeded. */
#define IO_THREADS 8

int __wrap_zmq_context_new(struct zmq_context **ret);

int __wrap_zmq_context_new(struct zmq_context **ret)
{
	static void *handle;
	static uint64_t n_contexts;
	if (handle == NULL) {
		handle = zmq_ctx_new();
		if (handle == NULL || zmq_ctx_set(handle, ZMQ_MAX_SOCKETS, SOCKETS_MAX) < 0 ||
		    zmq_ctx_set(handle, ZMQ_IO_THREADS, IO_THREADS) < 0 || zmq_ctx_set(handle, ZMQ_BLOCKY, 0) < 0)
			return zmq_error();
	}
	struct zmq_context *context = calloc(1, sizeof *context);
	if (context == NULL)
		return -ENOMEM;
	/* Monitors are named after their number, so each transport gets its own range of numbers. */
	*context = (struct zmq_context){.handle = handle, .n_monitors_opened = n_contexts++ << 32};
	*ret = context;
	return 0;
}
