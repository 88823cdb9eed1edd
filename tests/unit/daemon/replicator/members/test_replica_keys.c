/* Tests how a member that was away learns the list of credentials, and what the frames for that may not disturb. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include "daemon/replicator/members/access_keys.h"

#define LEADER 1U
#define AWAY 2U
#define OTHER 3U

static struct key key_of(unsigned id)
{
	return (struct key){.bytes = {(uint8_t)(id + 1)}};
}

/* The cluster key has the number 0. */
static void give_keys(struct replica_cluster *cluster, unsigned id)
{
	struct replicator *replica = cluster_node(cluster, id)->replica;
	struct keyring *file = keyring_new((struct key_stamp){0});
	assert_non_null(file);
	for (unsigned k = 0; k <= cluster->n; k++)
		assert_int_equal(
			keyring_add(file, &(struct key_line){.key = key_of(k), .role = k == 0 ? KEY_CLUSTER : KEY_MEMBER, .member = k}), 0);
	assert_int_equal(replica_set_keys(replica, file, &(struct member_public_keys){key_of(id), key_of(0)}), 0);
	replica_get_keys(replica)->uses_log = true;
}

static struct replica_cluster *start_with_keys(void)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	for (unsigned id = 1; id <= cluster->n; id++)
		give_keys(cluster, id);
	cluster_run_ms(cluster, 3000);
	assert_true(replica_get_keys(cluster_node(cluster, AWAY)->replica)->log_has_list);
	return cluster;
}

static unsigned count_waiting(struct replica_cluster *cluster, unsigned id, enum wire_type type)
{
	static struct raft_entry entries[WIRE_ENTRIES_MAX];
	struct wire_message wire;
	unsigned n = 0;
	for (const struct frame *frame = cluster_node(cluster, id)->inbox; frame != NULL; frame = frame->next)
		n += wire_decode(frame->bytes, frame->len, entries, WIRE_ENTRIES_MAX, &wire) == WIRE_OK && wire.type == type;
	return n;
}

static struct wire_message from_leader(struct replica_cluster *cluster, uint8_t type)
{
	return (struct wire_message){
		.type = type, .from = LEADER, .from_incarnation = cluster_status(cluster, LEADER).incarnation, .to = AWAY};
}

/* A member that has moved sends no hello, and one that lacks the leader's key cannot get the list from the log. */
static void the_list_is_offered_without_a_hello(void **state)
{
	struct replica_cluster *cluster = start_with_keys();
	(void)state;
	cluster_node(cluster, AWAY)->deaf = cluster_node(cluster, AWAY)->mute = true;
	cluster_node(cluster, OTHER)->peer_up = AWAY;
	cluster_run_ms(cluster, 5);
	assert_int_equal(count_waiting(cluster, AWAY, WIRE_KEYS), 1);
	cluster_free(cluster);
}

static void the_leader_offers_no_list_to_a_follower_that_has_it(void **state)
{
	struct replica_cluster *cluster = start_with_keys();
	(void)state;
	cluster_node(cluster, AWAY)->deaf = true;
	cluster_node(cluster, LEADER)->peer_up = AWAY;
	cluster_run_ms(cluster, 5);
	assert_int_equal(count_waiting(cluster, AWAY, WIRE_KEYS), 0);
	cluster_free(cluster);
}

/* Restarts a follower and drops all its outgoing messages. Returns after it has sent its query for the list of credentials. */
static struct node *restart_and_lose_query(struct replica_cluster *cluster)
{
	struct node *node = cluster_node(cluster, AWAY);
	cluster_kill(cluster, AWAY);
	assert_int_equal(cluster_start(cluster, AWAY), 0);
	give_keys(cluster, AWAY);
	node->mute = true;
	for (unsigned ms = 0; replica_get_keys(node->replica)->confirm_us == 0; ms++) {
		assert_true(ms < 1000);
		cluster_run_ms(cluster, 1);
	}
	assert_int_equal(cluster_status(cluster, AWAY).leader, LEADER);
	return node;
}

static void expect_query_after_connection(unsigned from, unsigned to)
{
	struct replica_cluster *cluster = start_with_keys();
	struct node *node = restart_and_lose_query(cluster);
	node->mute = false;
	cluster_run_ms(cluster, 10);
	assert_false(replica_keys_are_current(node->replica));
	cluster_node(cluster, from)->peer_up = to;
	cluster_run_ms(cluster, 10);
	assert_true(replica_keys_are_current(node->replica));
	cluster_free(cluster);
}

static void the_query_is_repeated_when_a_connection_opens(void **state)
{
	(void)state;
	expect_query_after_connection(AWAY, LEADER);
	expect_query_after_connection(LEADER, AWAY);
}

static void a_new_leader_is_asked_at_once(void **state)
{
	struct replica_cluster *cluster = start_with_keys();
	struct node *node = restart_and_lose_query(cluster);
	(void)state;
	node->mute = false;
	assert_int_equal(replicator_transfer(cluster_node(cluster, LEADER)->replica, OTHER), 0);
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_status(cluster, AWAY).leader, OTHER);
	assert_true(replica_keys_are_current(node->replica));
	cluster_free(cluster);
}

static void a_reply_without_a_list_confirms_nothing(void **state)
{
	struct replica_cluster *cluster = start_with_keys();
	struct node *node = restart_and_lose_query(cluster);
	(void)state;
	struct wire_message reply = from_leader(cluster, WIRE_KEYS);
	reply.keys.answers = node->replica->options.raft.seed | 1U;
	cluster_arrives(cluster, reply);
	cluster_run_ms(cluster, 200);
	assert_false(replica_keys_are_current(node->replica));
	node->mute = false;
	cluster_run_ms(cluster, 1000);
	assert_true(replica_keys_are_current(node->replica));
	cluster_free(cluster);
}

/* Offers that arrive instead of a chunk mean that it is lost, unless lists of keys are still occupying the link. */
static void queued_lists_do_not_make_a_chunk_look_lost(void **state)
{
	struct replica_cluster *cluster = start_with_keys();
	struct wire_message reply = from_leader(cluster, WIRE_KEYS);
	struct wire_message offer = from_leader(cluster, WIRE_SNAPSHOT_OFFER);
	(void)state;
	offer.term = offer.snapshot_offer.term = cluster_status(cluster, LEADER).term;
	offer.snapshot_offer.index = 1000;
	offer.snapshot_offer.size = 5000;
	cluster_node(cluster, LEADER)->deaf = cluster_node(cluster, OTHER)->deaf = true;
	for (unsigned k = 0; k < 24; k++) {
		if (k < 20)
			cluster_arrives(cluster, reply);
		cluster_arrives(cluster, offer);
		cluster_run_ms(cluster, 100);
		if (k == 19)
			assert_int_equal(count_waiting(cluster, LEADER, WIRE_SNAPSHOT_REQUEST), 1);
	}
	assert_int_equal(count_waiting(cluster, LEADER, WIRE_SNAPSHOT_REQUEST), 2);
	cluster_free(cluster);
}

/* Removes the key of member `id` from the list, and runs until the leader has committed that. */
static void revoke_member_key(struct replica_cluster *cluster, unsigned id)
{
	struct replicator *leader = cluster_node(cluster, LEADER)->replica;
	const struct keyring *list = replica_get_keys(leader)->list;
	struct keyring *next = keyring_new(keyring_stamp(list));
	char why[KEY_WHY_SIZE];
	assert_non_null(next);
	for (size_t k = 0; k < keyring_size(list); k++)
		if (keyring_at(list, k)->member != id)
			assert_int_equal(keyring_add(next, keyring_at(list, k)), 0);
	assert_int_equal(replica_change_keys(leader, next, why), 0);
	(void)keyring_free(next);
	cluster_run_ms(cluster, 10);
	assert_int_equal(keyring_count(replica_get_keys(leader)->list, KEY_MEMBER, id), 0);
}

static uint64_t last_waiting_entry(struct replica_cluster *cluster, unsigned id)
{
	static struct raft_entry entries[WIRE_ENTRIES_MAX];
	struct wire_message wire;
	uint64_t last = 0;
	for (const struct frame *frame = cluster_node(cluster, id)->inbox; frame != NULL; frame = frame->next)
		if (wire_decode(frame->bytes, frame->len, entries, WIRE_ENTRIES_MAX, &wire) == WIRE_OK && wire.type == WIRE_APPEND &&
		    wire.append.n_entries > 0)
			last = wire.append.prev_index + wire.append.n_entries;
	return last;
}

/* The leader sends its log to a removed member for another election timeout, so that the member learns of its removal. */
static void a_removed_member_gets_no_entry_after_its_key_was_revoked(void **state)
{
	struct replica_cluster *cluster = start_with_keys();
	(void)state;
	cluster_node(cluster, AWAY)->deaf = true;
	cluster_change(cluster, LEADER, REPLICATOR_REMOVE, AWAY);
	cluster_run_ms(cluster, 10);
	revoke_member_key(cluster, AWAY);
	uint64_t revocation = cluster_status(cluster, LEADER).last_index;
	assert_int_equal(cluster_propose(cluster, LEADER, 1, 10), 0);
	cluster_run_ms(cluster, 1000);
	assert_true(cluster_status(cluster, LEADER).commit > revocation);
	assert_int_equal(last_waiting_entry(cluster, AWAY), revocation);

	cluster_node(cluster, AWAY)->deaf = false;
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_node(cluster, AWAY)->result, REPLICATOR_E_REMOVED);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_list_is_offered_without_a_hello),
		cmocka_unit_test(the_leader_offers_no_list_to_a_follower_that_has_it),
		cmocka_unit_test(the_query_is_repeated_when_a_connection_opens),
		cmocka_unit_test(a_new_leader_is_asked_at_once),
		cmocka_unit_test(a_reply_without_a_list_confirms_nothing),
		cmocka_unit_test(queued_lists_do_not_make_a_chunk_look_lost),
		cmocka_unit_test(a_removed_member_gets_no_entry_after_its_key_was_revoked),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
