/* Whole members that found a cluster, once, and those that are not blank and may not. What an operator reads of it. */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include <stdio.h>

/* An operator founded while it was away. It starts empty, and what the others said when they were blank arrives now. */
static void old_hellos_found_no_second_cluster(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	assert_int_equal(cluster_start(cluster, 2), 0);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 1000);
	assert_int_equal(replicator_bootstrap(cluster_node(cluster, 2)->replica), 0);
	assert_int_equal(cluster_elect(cluster), 2);
	cluster_write(cluster, 2, 5, 10);
	cluster_node(cluster, 1)->cut = true;
	assert_int_equal(cluster_start(cluster, 1), 0);
	cluster_hello_arrives(cluster, 2, cluster_status(cluster, 2).incarnation, 1);
	cluster_hello_arrives(cluster, 3, cluster_status(cluster, 3).incarnation, 1);
	cluster_run_ms(cluster, 1000);
	assert_true(cluster_status(cluster, 1).blank);
	cluster_node(cluster, 1)->cut = false;
	cluster_run_ms(cluster, 5000);
	cluster_expect_voter(cluster, 2, 1, cluster_status(cluster, 1).incarnation);
	assert_false(cluster_journal_has(cluster, 1, "bootstrapping the cluster"));
	cluster_free(cluster);
}

/* The first host of a cluster that grew by invitations has a raft.conf that names only itself. With bootstrap = no, it creates no second
 * cluster after it has lost its disk, however long it is alone. */
static void emptied_member_without_bootstrap_waits_for_a_leader(void **state)
{
	struct replica_cluster *cluster = cluster_led_by_first(3);
	(void)state;
	cluster_write(cluster, 1, 5, 10);
	cluster->options.no_bootstrap = true;
	cluster_node(cluster, 1)->file = 1u << 1;
	cluster_node(cluster, 1)->cut = true;
	cluster_start_empty(cluster, 1);
	cluster_run_ms(cluster, 20000);
	assert_true(cluster_status(cluster, 1).blank);
	assert_true(cluster_journal_has(cluster, 1, "bootstrap = no"));
	cluster_node(cluster, 1)->cut = false;
	cluster_run_ms(cluster, 10000);
	cluster_expect_voter(cluster, cluster_leader(cluster), 1, cluster_status(cluster, 1).incarnation);
	assert_int_equal(cluster_node(cluster, 1)->hash, cluster_node(cluster, 2)->hash);
	cluster_free(cluster);
}

struct snapshot_file {
	uint64_t index;
	uint64_t term;
	uint64_t size;
	uint8_t *bytes;
};

/* The newest one of a cluster that is gone afterwards. */
static struct snapshot_file make_snapshot(bool spoilt)
{
	struct replica_cluster *cluster = cluster_new(3);
	struct snapshot_file file;
	char name[64];
	cluster_start_all(cluster);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_write(cluster, 1, 5, 10);
	cluster_node(cluster, 1)->spoils = spoilt;
	assert_int_equal(replicator_snapshot(cluster_node(cluster, 1)->replica), 0);
	cluster_run_ms(cluster, 1000);
	file.index = cluster_status(cluster, 1).snapshot_index;
	file.term = cluster_status(cluster, 1).term;
	(void)snprintf(name, sizeof name, "snapshot-%016llx", (unsigned long long)file.index);
	const uint8_t *bytes = memory_disk_contents(cluster_node(cluster, 1)->disk, name, &file.size);
	assert_non_null(bytes);
	file.bytes = malloc(file.size);
	assert_non_null(file.bytes);
	memcpy(file.bytes, bytes, file.size);
	cluster_free(cluster);
	return file;
}

/* The snapshot from there on; nothing is taken unless that is what is wanted next. */
static void chunk_arrives(struct replica_cluster *cluster, unsigned to, const struct snapshot_file *file,
			  uint64_t offset, uint64_t end)
{
	cluster_arrives(cluster, (struct wire_message){.type = WIRE_SNAPSHOT_CHUNK,
						       .from = 2,
						       .from_incarnation = 77,
						       .to = to,
						       .snapshot_chunk = {.index = file->index,
									  .term = file->term,
									  .total = file->size,
									  .offset = offset,
									  .size = (uint32_t)(end - offset),
									  .data = file->bytes + offset}});
}

/* It is there but for its name, and the disk hangs. */
static void receive_all_but_the_name(struct replica_cluster *cluster, unsigned to, const struct snapshot_file *file)
{
	cluster_arrives(cluster,
			(struct wire_message){
				.type = WIRE_SNAPSHOT_OFFER,
				.from = 2,
				.from_incarnation = 77,
				.to = to,
				.term = file->term,
				.snapshot_offer = {.index = file->index, .term = file->term, .size = file->size}});
	cluster_run_ms(cluster, 10);
	chunk_arrives(cluster, to, file, 0, file->size - 1);
	cluster_run_ms(cluster, 10);
	cluster_node(cluster, to)->background_hangs = true;
	for (uint64_t offset = 1; offset < file->size; offset++)
		chunk_arrives(cluster, to, file, offset, file->size);
	cluster_run_ms(cluster, 10);
}

/* The last leader was sending its snapshot to an empty directory when all that it had was lost. Until that is installed the directory
 * has no log and no term, and is not blank all the same. */
static void a_received_snapshot_is_not_blank(void **state)
{
	struct snapshot_file file = make_snapshot(false);
	(void)state;
	for (unsigned to = 1; to <= 3; to += 2) {
		struct replica_cluster *cluster = cluster_new(3);
		assert_int_equal(cluster_start(cluster, to), 0);
		receive_all_but_the_name(cluster, to, &file);
		assert_int_equal(replicator_bootstrap(cluster_node(cluster, to)->replica), REPLICATOR_E_MEMBERSHIP);
		for (unsigned id = 1; id <= 3; id++)
			if (id != to)
				assert_int_equal(cluster_start(cluster, id), 0);
		cluster_run_ms(cluster, 10000);
		assert_int_equal(cluster_leader(cluster), 0);
		cluster_node(cluster, to)->background_hangs = false;
		cluster_run_ms(cluster, 10000);
		assert_int_equal(cluster_status(cluster, to).applied, file.index);
		assert_int_equal(cluster_leader(cluster), 0);
		cluster_free(cluster);
	}
	free(file.bytes);
}

/* Nor if the member cannot load it: it is of some cluster all the same. */
static void a_refused_snapshot_is_not_blank(void **state)
{
	struct snapshot_file file = make_snapshot(true);
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	assert_int_equal(cluster_start(cluster, 3), 0);
	receive_all_but_the_name(cluster, 3, &file);
	cluster_node(cluster, 3)->background_hangs = false;
	cluster_run_ms(cluster, 1000);
	assert_true(cluster_journal_has(cluster, 3, "restart that member"));
	for (unsigned k = 0; k < 2; k++) {
		struct replicator *replica = cluster_node(cluster, 3)->replica;
		assert_int_equal(replicator_bootstrap(replica), REPLICATOR_E_MEMBERSHIP);
		cluster_kill(cluster, 3);
		assert_int_equal(cluster_start(cluster, 3), 0);
		assert_true(cluster_journal_has(cluster, 3, "skipped an unusable snapshot"));
		cluster_run_ms(cluster, 1000);
	}
	assert_int_equal(cluster_start(cluster, 1), 0);
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_run_ms(cluster, 10000);
	assert_int_equal(cluster_leader(cluster), 0);
	cluster_free(cluster);
	free(file.bytes);
}

/* Nor if it rots before the member has looked at it, as long as it may still be there: the next start would take what was founded for the
 * rest of a lost log. */
static void a_rotten_snapshot_is_not_blank(void **state)
{
	struct snapshot_file file = make_snapshot(false);
	struct replica_cluster *cluster = cluster_new(3);
	struct node *node = cluster_node(cluster, 3);
	char name[64];
	uint64_t size = 0;
	(void)state;
	assert_int_equal(cluster_start(cluster, 3), 0);
	receive_all_but_the_name(cluster, 3, &file);
	(void)snprintf(name, sizeof name, "snapshot-%016llx.part", (unsigned long long)file.index);
	uint8_t *bytes = memory_disk_contents(node->disk, name, &size);
	assert_true(bytes != NULL && size > 40);
	bytes[40] ^= 1;
	memory_disk_settle(node->disk);
	while (!cluster_journal_has(cluster, 3, "snapshot-refused")) {
		assert_true(memory_disk_step(node->disk, DISK_LANE_BACKGROUND));
		cluster_run_ms(cluster, 1);
	}
	assert_int_equal(replicator_bootstrap(node->replica), REPLICATOR_E_MEMBERSHIP);
	node->background_hangs = false;
	cluster_run_ms(cluster, 1000);
	assert_int_equal(replicator_bootstrap(node->replica), 0);
	cluster_free(cluster);
	free(file.bytes);
}

/* Whoever was blank some time ago need not be now. */
static void only_those_who_are_there_found(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	assert_int_equal(cluster_start(cluster, 1), 0);
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_run_ms(cluster, 1000);
	cluster_kill(cluster, 2);
	cluster_run_ms(cluster, 5000);
	assert_int_equal(cluster_start(cluster, 3), 0);
	cluster_run_ms(cluster, 5000);
	assert_true(cluster_status(cluster, 1).blank);
	assert_int_equal(cluster_start(cluster, 2), 0);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_free(cluster);
}

/* Lines that an operator sees: info and above. */
static unsigned count_lines(const char *journal)
{
	unsigned n = 0;
	for (const char *line = journal; *line != '\0'; line = strchr(line, '\n') + 1)
		n += *line <= '6';
	return n;
}

/* A founding of five is four changes of the membership, which every member sees: who is not concerned says nothing. */
static void founding_is_told_once(void **state)
{
	struct replica_cluster *cluster = cluster_new(5);
	(void)state;
	cluster_start_all(cluster);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 3000);
	for (unsigned id = 2; id <= 5; id++) {
		/* Starts empty, follows, has a vote. */
		assert_true(cluster_journal_has(cluster, id, "5 voter became a voter with entry"));
		if (count_lines(cluster_node(cluster, id)->journal) != 3)
			fail_msg("member %u says:\n%s", id, cluster_node(cluster, id)->journal);
	}
	/* Starts empty, founds, is a candidate, leads, makes four others voters. */
	if (count_lines(cluster_node(cluster, 1)->journal) != 8)
		fail_msg("member 1 says:\n%s", cluster_node(cluster, 1)->journal);
	cluster_run_ms(cluster, 10000);
	assert_int_equal(count_lines(cluster_node(cluster, 1)->journal), 8);
	cluster_free(cluster);
}

/* Whoever is cut off asks for votes for ever, and says so once. */
static void a_lost_leader_is_told_once(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	cluster_start_all(cluster);
	assert_int_equal(cluster_elect(cluster), 1);
	cluster_run_ms(cluster, 1000);
	unsigned before = count_lines(cluster_node(cluster, 3)->journal);
	cluster_kill(cluster, 1);
	cluster_kill(cluster, 2);
	cluster_run_ms(cluster, 10000);
	assert_true(cluster_journal_has(cluster, 3, "6 pre-candidate no leader; starting pre-vote"));
	unsigned lost = count_lines(cluster_node(cluster, 3)->journal) - before;
	if (lost != 1)
		fail_msg("%u lines:\n%s", lost, cluster_node(cluster, 3)->journal);
	cluster_free(cluster);
}

/* One host is down, or its address is wrong in the file. */
static void missing_founder_is_named(void **state)
{
	struct replica_cluster *cluster = cluster_new(3);
	(void)state;
	for (unsigned id = 1; id <= 3; id += 2)
		assert_int_equal(cluster_start(cluster, id), 0);
	cluster_run_ms(cluster, 4000);
	assert_false(cluster_journal_has(cluster, 1, "member-missing"));
	cluster_run_ms(cluster, 10000);
	for (unsigned id = 1; id <= 3; id += 2) {
		assert_true(cluster_journal_has(cluster, id, "member 2 at test:2 has not responded"));
		assert_false(cluster_journal_has(cluster, id, "member 1 at"));
		assert_false(cluster_journal_has(cluster, id, "member 3 at"));
		assert_int_equal(cluster_status(cluster, id).missing, 2);
	}
	assert_int_equal(cluster_start(cluster, 2), 0);
	assert_int_equal(cluster_elect(cluster), 1);
	assert_int_equal(cluster_status(cluster, 1).missing, 0);
	cluster_free(cluster);
}

/* It could never campaign from there. A cluster that an older release led to such a term repeats it. */
static void blank_member_believes_no_single_frame_with_a_far_term(void **state)
{
	struct replica_cluster *cluster = cluster_new(2);
	struct wire_message append = {
		.type = WIRE_APPEND, .from = 1, .from_incarnation = 77, .to = 2, .term = (uint64_t)1 << 60};
	(void)state;
	assert_int_equal(cluster_start(cluster, 2), 0);
	cluster_arrives(cluster, append);
	cluster_run_ms(cluster, 6000);
	cluster_arrives(cluster, append);
	cluster_run_ms(cluster, 100);
	assert_int_equal(cluster_status(cluster, 2).term, 0);
	for (unsigned k = 0; k < 10; k++) {
		cluster_arrives(cluster, append);
		cluster_run_ms(cluster, 100);
	}
	assert_true(cluster_status(cluster, 2).term == append.term);
	cluster_free(cluster);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(founding_is_told_once),
		cmocka_unit_test(missing_founder_is_named),
		cmocka_unit_test(old_hellos_found_no_second_cluster),
		cmocka_unit_test(emptied_member_without_bootstrap_waits_for_a_leader),
		cmocka_unit_test(a_received_snapshot_is_not_blank),
		cmocka_unit_test(a_refused_snapshot_is_not_blank),
		cmocka_unit_test(a_rotten_snapshot_is_not_blank),
		cmocka_unit_test(only_those_who_are_there_found),
		cmocka_unit_test(a_lost_leader_is_told_once),
		cmocka_unit_test(blank_member_believes_no_single_frame_with_a_far_term),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
