/* Tests the number of connections that docs/guarantees.md states for a member's memory (daemon/raftd/requests/clients.h). */
#include "daemon/raftd/requests/clients.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define GIB (UINT64_C(1) << 30)

static uint64_t descriptors_max(uint64_t memory)
{
	static struct clients clients;

	clients_init(&clients, NULL, memory);
	return TRANSPORT_DESCRIPTORS_MAX(clients.transport_max);
}

static void the_number_of_connections_follows_the_memory(void **state)
{
	(void)state;
	assert_int_equal(descriptors_max(GIB) / 100, 14);
	assert_int_equal(descriptors_max(2 * GIB), 4096);
	assert_int_equal(descriptors_max(64 * GIB), 4096);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(the_number_of_connections_follows_the_memory)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
