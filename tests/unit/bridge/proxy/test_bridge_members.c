/*
 * Tests how raft-bridge discovers members that are not in its configuration file, and how it remembers them across a restart.
 */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

#define PATIENT_KEYS "request_timeout_ms = 9000\n"

static int start_patient(void **state)
{
	return fixture_start(state, PATIENT_KEYS);
}

/* Polls `status` until the bridge lists `n` members. */
static void wait_for_members(struct fixture *f, int fd, unsigned n)
{
	int64_t deadline = fixture_now_ms() + WAIT_MS;
	unsigned seen = 0;
	while (seen != n) {
		assert_true(fixture_now_ms() < deadline);
		fixture_say(f, fd, "status\n");
		char *line = fixture_read_line(f, fd, NULL);
		for (seen = 0; strcmp(line, "OK") != 0; seen++) {
			free(line);
			line = fixture_read_line(f, fd, NULL);
		}
		free(line);
		fixture_pump(f, 20);
	}
}

/* The bridge learns of members 1 and 2, and member 2 leads. Then member 3 joins without the bridge being notified. */
static int let_a_member_join(struct fixture *f)
{
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	fixture_set_membership(f, 5, 2);
	fixture_elect(f, 1);
	fixture_say(f, fd, "put a 2\n");
	fixture_expect(f, fd, "OK 3");
	wait_for_members(f, fd, 2);
	fixture_set_membership(f, 9, 3);
	return fd;
}

static void a_leader_that_joined_later_is_found_when_the_old_one_steps_down(void **state)
{
	struct fixture *f = *state;
	int fd = let_a_member_join(f);
	int64_t begin = fixture_now_ms();
	fixture_elect(f, 2);
	fixture_say(f, fd, "put a 3\n");
	fixture_expect(f, fd, "OK 4");
	assert_true(fixture_now_ms() < begin + 3000); /* the bridge did not wait for its periodic membership query */
	close(fd);
}

static void a_leader_that_joined_later_is_found_when_the_old_one_falls_silent(void **state)
{
	struct fixture *f = *state;
	int fd = let_a_member_join(f);
	int64_t begin = fixture_now_ms();
	f->members[1].silent = true;
	fixture_elect(f, 2);
	fixture_say(f, fd, "put a 3\n");
	fixture_expect(f, fd, "OK 4");
	assert_true(fixture_now_ms() < begin + 3000);
	f->members[1].silent = false;
	close(fd);
}

/* The bridge knows a cluster of one member, and then two more members join. The bridge must discover them although no election or broken
 * connection prompts it. */
static void members_that_join_are_known_before_the_one_that_can_name_them_is_gone(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	fixture_set_membership(f, 5, 1);
	fixture_close_member(f, 2); /* makes the bridge query the membership */
	wait_for_members(f, fd, 1);
	fixture_open_member(f, 2);
	fixture_set_membership(f, 9, 3);
	wait_for_members(f, fd, 3);
	fixture_close_member(f, 0);
	fixture_elect(f, 1);
	fixture_say(f, fd, "put a 2\n");
	fixture_expect(f, fd, "OK 3");
	close(fd);
}

static void a_member_that_could_not_be_connected_to_is_tried_again(void **state)
{
	struct fixture *f = *state;
	int fd = let_a_member_join(f);
	struct rlimit before, none;
	assert_int_equal(prlimit(f->bridge, RLIMIT_NOFILE, NULL, &before), 0);
	none = (struct rlimit){.rlim_cur = 3, .rlim_max = before.rlim_max};
	assert_int_equal(prlimit(f->bridge, RLIMIT_NOFILE, &none, NULL), 0);
	uint64_t asked = f->members[1].n_memberships;
	int64_t deadline = fixture_now_ms() + WAIT_MS;
	while (f->members[1].n_memberships == asked && fixture_now_ms() < deadline)
		fixture_pump(f, 5);
	fixture_say(f, fd, "get a\n"); /* the bridge answers this get only after it has handled the reply to its membership query */
	fixture_expect(f, fd, "VALUE 3 2");
	assert_int_equal(prlimit(f->bridge, RLIMIT_NOFILE, &before, NULL), 0);
	wait_for_members(f, fd, 3);
	close(fd);
}

/* A cluster restored from a backup has a lower term and a lower membership index than the bridge saw before. */
static void the_membership_of_a_cluster_that_was_bootstrapped_again_is_followed(void **state)
{
	struct fixture *f = *state;
	int fd = let_a_member_join(f);
	fixture_set_membership(f, 4, 3);
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		f->members[k].term = 0;
	fixture_elect(f, 0);
	fixture_say(f, fd, "put a 3\n");
	fixture_expect(f, fd, "OK 4");
	wait_for_members(f, fd, 3);
	close(fd);
}

/* Rewrites the state file as release 0.5 wrote it: without the addresses that the configuration file had. */
static void forget_configured_addresses(const struct fixture *f)
{
	uint64_t data[2048];
	char path[128];
	struct kv_frame_reader reader;
	struct kv_frame_item item;
	struct kv_frame frame = {0};
	(void)snprintf(path, sizeof path, "%s/members", f->dir);
	FILE *file = fopen(path, "re");
	assert_non_null(file);
	size_t size = fread(data, 1, sizeof data, file);
	assert_int_equal(kv_frame_read((const uint8_t *)data, size, KV_FRAME_REPLIES, f->cluster, &reader), KV_FRAME_OK);
	assert_true(kv_frame_next(&reader, &item));
	kv_frame_begin(&frame);
	memcpy(kv_frame_add(&frame, item.id, item.type, item.size), item.body, item.size);
	kv_frame_finish(&frame, KV_FRAME_REPLIES, f->cluster);
	assert_non_null(freopen(path, "we", file));
	assert_int_equal(fwrite(frame.buf, 1, frame.len, file), frame.len);
	assert_int_equal(fclose(file), 0);
	kv_frame_free(&frame);
}

static void the_saved_members_are_used_when_the_file_is_out_of_date(void **state)
{
	struct fixture *f = *state;
	int fd = fixture_connect(f);
	fixture_set_membership(f, 5, 2);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	wait_for_members(f, fd, 2);
	close(fd);
	forget_configured_addresses(f);
	fixture_restart_bridge_elsewhere(f);
	fd = fixture_connect(f);
	fixture_say(f, fd, "get a\n");
	fixture_expect(f, fd, "VALUE 2 1");
	close(fd);
}

static void a_corrupt_members_file_is_ignored(void **state)
{
	struct fixture *f = *state;
	char path[128];
	int fd = fixture_connect(f);
	fixture_set_membership(f, 5, 2);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	wait_for_members(f, fd, 2);
	close(fd);
	snprintf(path, sizeof path, "%s/members", f->dir);
	FILE *file = fopen(path, "r+");
	assert_non_null(file); /* the bridge has saved the members */
	assert_int_equal(fseek(file, 60, SEEK_SET), 0);
	fputc(0xff, file);
	assert_int_equal(fclose(file), 0);
	fixture_restart_bridge_elsewhere(f);
	fd = fixture_connect(f);
	fixture_say(f, fd, "ping\nstatus\n");
	fixture_expect(f, fd, "PONG");
	for (unsigned k = 0; k < FAKE_MEMBERS; k++)
		fixture_expect_start(f, fd, "member ");
	fixture_expect(f, fd, "OK");
	close(fd);
}

/* Runs the fake members until `counter` shows two more queries. The second query gives the bridge time to handle the first reply. */
static void await_two_more(struct fixture *f, const uint64_t *counter)
{
	int64_t deadline = fixture_now_ms() + WAIT_MS;
	for (uint64_t target = *counter + 2; *counter < target; fixture_pump(f, 20))
		assert_true(fixture_now_ms() < deadline);
}

/* The cluster gets its ID while the bridge waits for a new leader's membership, and a follower's late reply reports that ID first. */
static void writes_continue_if_a_follower_reports_the_new_cluster_id_first(void **state)
{
	struct fixture *f = *state;
	struct fake_member *leader = &f->members[0], *follower = &f->members[1];
	f->cluster_id = 7;
	leader->lacks_cluster_id = leader->refuses_members = f->members[2].lacks_cluster_id = true;
	fixture_set_membership(f, 5, 3);
	fixture_depose_all(f);
	await_two_more(f, &follower->n_probes);
	follower->silent = true;
	await_two_more(f, &leader->n_probes);
	fixture_elect(f, 0);
	await_two_more(f, &leader->n_probes);
	follower->silent = false;
	await_two_more(f, &leader->n_memberships);
	leader->lacks_cluster_id = leader->refuses_members = false;

	int fd = fixture_connect(f);
	fixture_say(f, fd, "put a 1\n");
	fixture_expect(f, fd, "OK 2");
	close(fd);
}

int main(void)
{
#define PATIENT_TEST(name) cmocka_unit_test_setup_teardown(name, start_patient, fixture_stop)
	const struct CMUnitTest tests[] = {
		PATIENT_TEST(the_saved_members_are_used_when_the_file_is_out_of_date),
		PATIENT_TEST(a_corrupt_members_file_is_ignored),
		PATIENT_TEST(a_leader_that_joined_later_is_found_when_the_old_one_steps_down),
		PATIENT_TEST(a_leader_that_joined_later_is_found_when_the_old_one_falls_silent),
		PATIENT_TEST(members_that_join_are_known_before_the_one_that_can_name_them_is_gone),
		PATIENT_TEST(a_member_that_could_not_be_connected_to_is_tried_again),
		PATIENT_TEST(the_membership_of_a_cluster_that_was_bootstrapped_again_is_followed),
		PATIENT_TEST(writes_continue_if_a_follower_reports_the_new_cluster_id_first),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
