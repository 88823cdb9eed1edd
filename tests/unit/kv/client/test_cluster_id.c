/* Tests the rules by which a bridge chooses among clusters with one name. */
#include "common/base/bytes.h"
#include "kv/client/engine/cluster_id.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct cluster_claim claim_of(uint64_t id, enum kv_answer answer, uint64_t leader, bool yields)
{
	uint8_t data[KV_LEADER_DATA_SIZE];

	put_le64(data, id);
	data[KV_LEADER_AT_YIELDS] = yields;
	return cluster_claim_decode(
		&(struct kv_answer_body){.answer = (uint8_t)answer, .number = leader, .data = data, .size = sizeof data});
}

static void bridge_moves_late_and_never_back(void **state)
{
	struct cluster_ids ids = {0};
	const struct cluster_claim first = claim_of(7, KV_ANSWER_OK, 1, false), second = claim_of(8, KV_ANSWER_NOT_LEADER, 2, false);

	(void)state;
	assert_true(cluster_ids_follow(&ids, &first, 0));
	assert_false(cluster_ids_follow(&ids, &second, CLUSTER_ID_MOVE_MS - 1));
	assert_true(cluster_ids_exclude(&ids, &second));
	assert_true(cluster_ids_follow(&ids, &second, CLUSTER_ID_MOVE_MS));
	assert_false(cluster_ids_follow(&ids, &first, UINT64_MAX));
	assert_true(cluster_ids_exclude(&ids, &first));
	assert_false(cluster_ids_exclude(&ids, &second));
}

static void only_a_cluster_that_serves_attracts_a_bridge(void **state)
{
	const struct cluster_claim claims[] = {claim_of(8, KV_ANSWER_NOT_LEADER, 0, false), claim_of(8, KV_ANSWER_OK, 1, true),
					       claim_of(0, KV_ANSWER_NOT_LEADER, 1, false), claim_of(8, KV_ANSWER_BUSY, 1, false)};
	struct cluster_ids ids = {.own = 7};

	(void)state;
	for (size_t k = 0; k < sizeof claims / sizeof *claims; k++)
		assert_false(cluster_ids_follow(&ids, &claims[k], UINT64_MAX));
}

static void members_without_an_id_lock_no_bridge_out(void **state)
{
	const struct cluster_claim older = cluster_claim_decode(&(struct kv_answer_body){.answer = KV_ANSWER_OK});
	const struct cluster_claim unsure = claim_of(0, KV_ANSWER_OK, 1, false), sure = claim_of(7, KV_ANSWER_OK, 1, false);
	struct cluster_ids ids = {.own = 7};

	(void)state;
	assert_false(cluster_ids_exclude(&ids, &older));
	assert_true(cluster_ids_follow(&ids, &unsure, CLUSTER_ID_MOVE_MS));
	assert_true(cluster_ids_follow(&ids, &sure, 0));
	assert_int_equal(ids.own, 7);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(bridge_moves_late_and_never_back),
		cmocka_unit_test(only_a_cluster_that_serves_attracts_a_bridge),
		cmocka_unit_test(members_without_an_id_lock_no_bridge_out),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
