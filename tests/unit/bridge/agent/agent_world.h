/* A registry on a host whose store accepts everything, and whose checks do no I/O. The test reports results and passes the time. */
#ifndef RAFT_KV_TESTS_UNIT_BRIDGE_AGENT_AGENT_WORLD_H
#define RAFT_KV_TESTS_UNIT_BRIDGE_AGENT_AGENT_WORLD_H

#include "bridge/agent/local/registry.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define START_MS 1000000u
#define KEY "web/host/web"
#define WORLD_TEST(test) cmocka_unit_test_setup_teardown(test, create_world, free_world)

struct world {
	char folder[sizeof "/tmp/agent-world-XXXXXX"];
	struct check_environment environment;
	struct registry_parts parts;
	struct registry *registry;
	struct evbuffer *requests; /* what the publisher has sent since the last call of is_sent */
	struct {
		link_reply_handler handler;
		void *context;
	} pending[8];
	unsigned n_pending;
};

int create_world(void **state);
int free_world(void **state);
void start_agent(struct world *world, uint64_t now_ms);
void stop_agent(struct world *world);
void delete_files(const struct world *world, const char *pattern);
void reboot(struct world *world);
/* Runs one batch of the publisher, and returns true if it writes the record with KEY. */
bool is_sent(struct world *world);
/* In the JSON, single quotes stand for double ones. The caller releases the result. */
__attribute__((format(printf, 1, 2))) struct service_definition parse_service(const char *format, ...);

#endif
