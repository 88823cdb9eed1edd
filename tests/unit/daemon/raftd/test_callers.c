/*
 * Tests the counts of clients that reach a member, and that cannot reach the leader (daemon/raftd/requests/callers.h).
 */
#include "daemon/raftd/requests/callers.c"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define SECOND_US UINT64_C(1000000)

static struct callers table;

static int reset(void **state)
{
	(void)state;
	memset(&table, 0, sizeof table);
	callers_init(&table);
	return 0;
}

/* The first `n` bridges ask for the leader once in each of these seconds. */
static void ask(uint64_t n, uint64_t leader, unsigned first_second, unsigned last_second)
{
	for (unsigned second = first_second; second <= last_second; second++)
		for (uint64_t k = 0; k < n; k++)
			callers_record(&table, k, true, leader, (second * SECOND_US) + k);
}

static void a_whole_fleet_is_counted_and_forgotten(void **state)
{
	(void)state;
	ask(BRIDGES_MAX, 1, 1, 2);
	assert_int_equal(table.n_lost, 0);
	ask(BRIDGES_MAX, 1, 3, 4);
	assert_int_equal(table.n_lost, BRIDGES_MAX);
	ask(10, 1, 5, 7);
	assert_int_equal(table.n_lost, 10);
	assert_int_equal(table.n_present, BRIDGES_MAX);
	callers_record(&table, 0, false, 1, 16 * SECOND_US);
	assert_int_equal(table.n_lost, 0);
	assert_int_equal(table.n_present, 10);
}

static void an_election_makes_no_client_lost(void **state)
{
	(void)state;
	ask(100, 0, 1, 5);
	assert_int_equal(table.n_lost, 0);
	ask(100, 1, 6, 7);
	ask(100, 2, 8, 9);
	assert_int_equal(table.n_lost, 0);
	ask(100, 2, 10, 10);
	assert_int_equal(table.n_lost, 100);
}

static void a_full_table_keeps_the_newest(void **state)
{
	(void)state;
	ask(1, 1, 1, 3);
	for (uint64_t k = 1; k <= 3 * CLIENTS_MAX; k++) {
		callers_record(&table, k, false, 1, 3 * SECOND_US);
		assert_int_equal(table.n_lost, k < CLIENTS_MAX);
	}
	assert_int_equal(table.n_present, CLIENTS_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_whole_fleet_is_counted_and_forgotten, reset),
		cmocka_unit_test_setup(an_election_makes_no_client_lost, reset),
		cmocka_unit_test_setup(a_full_table_keeps_the_newest, reset),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
