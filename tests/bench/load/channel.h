/* Carries the bytes of a load's connection. raft-bench links channel_plain.c, and raft-bench-tls links channel_tls.c, so that only the
 * second needs OpenSSL. */
#ifndef RAFT_KV_TESTS_BENCH_LOAD_CHANNEL_H
#define RAFT_KV_TESTS_BENCH_LOAD_CHANNEL_H

#include "tests/bench/load/load.h"

#include <sys/types.h>

int channel_open(struct connection *connection); /* The socket is connected, and still blocks. Returns 0 or a negative errno. */
void channel_close(struct connection *connection);
/* These two work like send and recv. */
ssize_t channel_send(struct connection *connection, const uint8_t *data, size_t size);
ssize_t channel_receive(struct connection *connection, uint8_t *data, size_t size);

#endif
