/* Test fixture for the Redis commands that name or return very many keys. Key number N is "k", N in seven digits, and padding. */
#ifndef RAFT_KV_TESTS_UNIT_BRIDGE_PROXY_RESP_LONG_COMMANDS_H
#define RAFT_KV_TESTS_UNIT_BRIDGE_PROXY_RESP_LONG_COMMANDS_H

#include "tests/unit/bridge/proxy/resp/resp_world.h"

#define LONG_NAME_SIZE_MIN 8u

/* These functions are for cmocka. The connection has the key space "app/", and the teardown checks that it keeps no memory. */
int long_set_up(void **state);
int long_set_up_cache(void **state); /* The connection has also selected a declared cache. */
int long_tear_down(void **state);

void long_set_name_size(size_t size);	/* Each test begins with LONG_NAME_SIZE_MIN. */
const char *long_name(unsigned number); /* The next call overwrites the name. */
/* These two functions write the keys from `first` up to `end` as another host would, in as few transactions as possible. */
void long_put(struct resp_world *world, unsigned first, unsigned end, uint32_t value_size);
void long_delete(struct resp_world *world, unsigned first, unsigned end);
uint64_t long_count_keys(const struct resp_world *world);

void long_send(struct resp_world *world, const char *text);
void long_send_string(struct resp_world *world, char byte, size_t size); /* Sends a bulk string that repeats the byte. */
/* Consumes the next bytes of the replies, which must equal the formatted text. */
void long_expect(struct resp_world *world, const char *format, ...) __attribute__((format(printf, 2, 3)));
void long_expect_string(struct resp_world *world, char byte, size_t size);
/* Consumes the next line of the replies, which must begin with `start`. */
void long_expect_line(struct resp_world *world, const char *start);

#endif
