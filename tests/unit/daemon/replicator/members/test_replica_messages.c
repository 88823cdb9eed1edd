/* Tests the messages that programs send outside the log. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include <errno.h>

static int send_bytes(struct replica_cluster *cluster, unsigned from, uint64_t to, uint32_t size)
{
	static uint8_t data[REPLICATOR_SEND_SIZE_MAX + 1];
	for (uint32_t k = 0; k < size; k++)
		data[k] = (uint8_t)k;
	return replicator_send(cluster_node(cluster, from)->replica, to, size > 0 ? data : NULL, size);
}

/* Returns how many messages were accepted before the first refusal. */
static unsigned fill_window(struct replica_cluster *cluster, unsigned from, unsigned to, uint32_t size)
{
	unsigned n = 0;
	while (n < 10000 && send_bytes(cluster, from, to, size) == 0)
		n++;
	assert_int_equal(send_bytes(cluster, from, to, size), REPLICATOR_E_BUSY);
	return n;
}

static void messages_reach_one_member_or_all(void **state)
{
	static const uint32_t sizes[] = {0, 1, 7, 8, 3001, REPLICATOR_SEND_SIZE_MAX};
	struct replica_cluster *cluster = cluster_led_by_first(3);
	uint64_t last_index = cluster_status(cluster, 1).last_index;
	(void)state;
	for (unsigned k = 0; k < sizeof sizes / sizeof *sizes; k++) {
		assert_int_equal(send_bytes(cluster, 2, 3, sizes[k]), 0);
		cluster_run_ms(cluster, 5);
		assert_int_equal(cluster_node(cluster, 3)->n_received, k + 1);
		assert_int_equal(cluster_node(cluster, 3)->last_sender, 2);
		assert_int_equal(cluster_node(cluster, 3)->last_received_size, sizes[k]);
	}
	cluster_node(cluster, 1)->echoes = true;
	assert_int_equal(send_bytes(cluster, 3, REPLICATOR_TO_ALL, 10), 0);
	cluster_run_ms(cluster, 5);
	assert_int_equal(cluster_node(cluster, 1)->n_received, 1);
	assert_int_equal(cluster_node(cluster, 2)->n_received, 1);
	assert_int_equal(cluster_node(cluster, 3)->last_sender, 1);
	assert_int_equal(cluster_status(cluster, 1).last_index, last_index);
	cluster_free(cluster);
}

static void impossible_messages_are_rejected(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	cluster_start_all(cluster);
	assert_int_equal(send_bytes(cluster, 1, 2, 1), REPLICATOR_E_NOT_READY);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(send_bytes(cluster, 1, 1, 1), REPLICATOR_E_TARGET);
	assert_int_equal(send_bytes(cluster, 1, 4, 1), REPLICATOR_E_TARGET);
	assert_int_equal(send_bytes(cluster, 1, 2, REPLICATOR_SEND_SIZE_MAX + 1), -EINVAL);
	cluster_kill(cluster, 3);
	assert_int_equal(send_bytes(cluster, 1, 3, 1), REPLICATOR_E_BUSY);
	cluster_free(cluster);
}

static void a_hung_member_gets_a_bounded_amount(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_node(cluster, 3)->deaf = true;
	assert_int_equal(fill_window(cluster, 2, 3, 0), 129);
	for (unsigned k = 0; k < 100; k++) {
		assert_int_equal(send_bytes(cluster, 2, REPLICATOR_TO_ALL, REPLICATOR_SEND_SIZE_MAX), 0);
		cluster_run_ms(cluster, 50);
	}
	assert_int_equal(cluster_node(cluster, 1)->n_received, 100);
	cluster_node(cluster, 3)->deaf = false;
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_node(cluster, 3)->n_received, 129);
	assert_int_equal(fill_window(cluster, 2, 3, REPLICATOR_SEND_SIZE_MAX), 1);
	cluster_free(cluster);
}

static void lost_messages_do_not_block_later_ones(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_node(cluster, 2)->mute = true;
	assert_true(fill_window(cluster, 2, 3, 1000) > 0);
	cluster_node(cluster, 2)->mute = false;
	cluster_run_ms(cluster, 200);
	assert_int_equal(send_bytes(cluster, 2, 3, 1000), REPLICATOR_E_BUSY);
	cluster_run_ms(cluster, 5);
	assert_int_equal(send_bytes(cluster, 2, 3, 1000), 0);
	cluster_run_ms(cluster, 5);
	assert_int_equal(cluster_node(cluster, 3)->n_received, 1);
	cluster_free(cluster);
}

static void heartbeats_overtake_messages(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	cluster->options.raft.bulk_bytes = 16 * 1024;
	cluster_start_all(cluster);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	uint64_t term = cluster_status(cluster, 1).term;
	cluster_node(cluster, 1)->main_delay_ms = 1000;
	for (unsigned k = 0; k < 500; k++) {
		assert_int_equal(send_bytes(cluster, 1, REPLICATOR_TO_ALL, 1000), 0);
		cluster_run_ms(cluster, 10);
		assert_in_range(cluster_status(cluster, 2).peers[0].silent_us, 0, cluster->options.raft.heartbeat_us + 2000);
	}
	assert_int_equal(cluster_status(cluster, 1).term, term);
	assert_true(cluster_node(cluster, 2)->n_received > 50);
	cluster_free(cluster);
}

static void a_slow_callback_ends_the_turn(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct node *leader = cluster_node(cluster, 1);
	(void)state;
	cluster->turn_by_turn = true;
	leader->receiving_ms = 10;
	unsigned n = fill_window(cluster, 2, 1, 8);
	cluster_run_ms(cluster, 1);
	assert_int_equal(leader->n_received, 1);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(leader->n_received, n);
	cluster_free(cluster);
}

static void only_members_are_heard(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	struct replicator_status sender = cluster_status(cluster, 2);
	struct wire_message wire = {
		.type = WIRE_MESSAGE, .identity = sender.identity, .from = 2, .from_incarnation = sender.incarnation, .to = 1};
	(void)state;
	cluster->forger = 3; /* The frame comes with another member's key. */
	cluster_arrives(cluster, wire);
	cluster->forger = 2;
	wire.from_incarnation++;
	cluster_arrives(cluster, wire);
	wire.from_incarnation--;
	wire.identity++;
	cluster_arrives(cluster, wire);
	cluster_run_ms(cluster, 5);
	assert_int_equal(cluster_node(cluster, 1)->n_received, 0);
	wire.identity--;
	cluster_arrives(cluster, wire);
	cluster_run_ms(cluster, 5);
	assert_int_equal(cluster_node(cluster, 1)->n_received, 1);
	cluster_free(cluster);
}

static void no_message_is_sent_while_a_member_is_older(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	cluster_node(cluster, 3)->level_max = RAFT_LEVEL_MESSAGES - 1;
	cluster_start_all(cluster);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 2000);
	assert_int_equal(send_bytes(cluster, 1, REPLICATOR_TO_ALL, 1), REPLICATOR_E_LEVEL);
	cluster_kill(cluster, 3);
	cluster_node(cluster, 3)->level_max = 0;
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 3000);
	assert_int_equal(cluster_node(cluster, 3)->n_received, 0);
	assert_int_equal(send_bytes(cluster, 1, REPLICATOR_TO_ALL, 1), 0);
	cluster_run_ms(cluster, 5);
	assert_int_equal(cluster_node(cluster, 3)->n_received, 1);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(messages_reach_one_member_or_all),    cmocka_unit_test(impossible_messages_are_rejected),
		cmocka_unit_test(a_hung_member_gets_a_bounded_amount), cmocka_unit_test(lost_messages_do_not_block_later_ones),
		cmocka_unit_test(heartbeats_overtake_messages),	       cmocka_unit_test(only_members_are_heard),
		cmocka_unit_test(a_slow_callback_ends_the_turn),       cmocka_unit_test(no_message_is_sent_while_a_member_is_older),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
