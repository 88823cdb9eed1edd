/* Tests that two processes with the same member id are reported, and that a reconnecting member is not. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

/* For `ms` milliseconds, member 1 gets a frame from member 2 on each of these connections every 100 ms. */
static void send_over(struct replica_cluster *cluster, const uint64_t *connections, unsigned n, unsigned ms)
{
	for (unsigned k = 0; k < ms / 100; k++) {
		cluster_run_ms(cluster, 100);
		for (unsigned i = 0; i < n; i++) {
			const struct transport_event arrived = {.connection = connections[i],
								.address = connections[i] == 7 ? "10.0.0.2" : "10.0.0.9"};
			struct replicator *replica = cluster_node(cluster, 1)->replica;
			replica_note_connection(replica, replica_find_peer(replica, 2), &arrived);
		}
	}
}

static void two_processes_as_one_member_are_named(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	send_over(cluster, (const uint64_t[]){7, 8}, 2, 4000);
	assert_false(cluster_journal_has(cluster, 1, "duplicate-member"));
	send_over(cluster, (const uint64_t[]){7, 8}, 2, 2000);
	assert_true(cluster_journal_has(cluster, 1, "2 duplicate-member two processes run as member 2, at 10.0.0."));
	assert_int_equal(cluster_status(cluster, 1).duplicate, 2);
	send_over(cluster, (const uint64_t[]){7}, 1, 20000);
	assert_int_equal(cluster_status(cluster, 1).duplicate, 0);
	cluster_free(cluster);
}

static void a_member_that_connects_again_is_one(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	for (uint64_t connection = 7; connection < 20; connection++)
		send_over(cluster, &connection, 1, 6000);
	assert_false(cluster_journal_has(cluster, 1, "duplicate-member"));
	cluster_free(cluster);
}

/* An empty member greets on both connections, and uses the control connection only when its snapshot has told it the feature level. */
static void a_member_that_joins_slowly_is_one(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	send_over(cluster, (const uint64_t[]){7, 8}, 2, 100);
	send_over(cluster, (const uint64_t[]){7}, 1, 6000);
	send_over(cluster, (const uint64_t[]){8}, 1, 6000);
	assert_false(cluster_journal_has(cluster, 1, "duplicate-member"));
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(two_processes_as_one_member_are_named),
		cmocka_unit_test(a_member_that_connects_again_is_one),
		cmocka_unit_test(a_member_that_joins_slowly_is_one),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
