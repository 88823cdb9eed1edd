/*
 * Tests the list of recent cluster events (kv/protocol/event_log.h). Truncated input is rejected, and an event that several members report
 * appears once.
 */
#include "kv/protocol/event_log.h"

#include "common/service/messages.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define NOW_MS 1000000u

static struct kv_logged_event event(const char *name, uint64_t at_ms, uint64_t member, uint64_t peer)
{
	struct kv_logged_event event = {.at_ms = at_ms, .member = member, .peer = peer, .level = 5, .term = 7};
	(void)snprintf(event.name, sizeof event.name, "%s", name);
	(void)snprintf(event.text, sizeof event.text, "member %llu says %s", (unsigned long long)member, name);
	return event;
}

static void add_event(struct kv_event_log *log, const char *name, uint64_t at_ms, uint64_t member, uint64_t peer)
{
	struct kv_logged_event noted = event(name, at_ms, member, peer);
	kv_event_log_add(log, &noted);
}

static bool merge(struct kv_event_log *log, uint64_t member, const uint8_t *bytes, size_t size, uint64_t *newest)
{
	uint8_t *copy = malloc(size > 0 ? size : 1); /* exact size, so that ASan detects overreads */
	assert_non_null(copy);
	memcpy(copy, bytes, size);
	bool good = kv_event_log_merge(log, member, copy, size, NOW_MS, newest);
	free(copy);
	return good;
}

/* Encodes the events of `from` after number `after`, and merges them into `to`. Returns the newest event number. */
static uint64_t merge_reply(struct kv_event_log *to, const struct kv_event_log *from, uint64_t member, uint64_t after)
{
	static uint8_t bytes[64 * 1024];
	uint64_t newest = 0;
	size_t size = kv_event_log_size(from, after);
	assert_true(size <= sizeof bytes);
	kv_event_log_encode(bytes, from, after, NOW_MS);
	assert_true(merge(to, member, bytes, size, &newest));
	return newest;
}

static void test_only_events_of_the_journal_are_wanted(void **state)
{
	static const char *const wanted[] = {"leader", "follower", "disk-full", "store-full", "leader-missing", "ready"};
	(void)state;
	for (size_t k = 0; k < sizeof wanted / sizeof wanted[0]; k++) {
		assert_true(kv_event_log_wants(wanted[k]));
		assert_non_null(message_id(wanted[k]));
	}
	assert_false(kv_event_log_wants("vote-granted"));
	assert_false(kv_event_log_wants(""));
}

static void test_a_list_travels_whole_or_from_a_number_on(void **state)
{
	struct kv_event_log member = {.newest = 100}, viewer = {0};
	(void)state;
	add_event(&member, "disk-full", 500000, 3, 0);
	add_event(&member, "disk-has-room", 600000, 3, 0);
	assert_int_equal(merge_reply(&viewer, &member, 3, 0), 102);
	assert_int_equal(viewer.count, 2);
	assert_string_equal(viewer.events[0].name, "disk-full");
	assert_string_equal(viewer.events[0].text, "member 3 says disk-full");
	assert_int_equal(viewer.events[0].at_ms, 500000);
	assert_int_equal(viewer.events[0].number, 101);
	assert_int_equal(viewer.events[0].term, 7);
	assert_int_equal(viewer.events[0].level, 5);
	assert_int_equal(merge_reply(&viewer, &member, 3, 102), 102);
	assert_int_equal(merge_reply(&viewer, &member, 3, 0), 102); /* merging again adds no duplicates */
	assert_int_equal(viewer.count, 2);
}

static void test_no_malformed_bytes_are_taken(void **state)
{
	struct kv_event_log member = {0}, viewer = {0};
	uint8_t bytes[512];
	uint64_t newest;
	(void)state;
	add_event(&member, "leader", 1, 3, 0);
	size_t size = kv_event_log_size(&member, 0);
	assert_true(size <= sizeof bytes);
	kv_event_log_encode(bytes, &member, 0, NOW_MS);
	for (size_t cut = 0; cut < size; cut++)
		assert_false(merge(&viewer, 3, bytes, cut, &newest));
	for (size_t k = 0; k < size; k++) { /* no corrupt byte may cause an overread */
		uint8_t before = bytes[k];
		bytes[k] = 0xff;
		(void)merge(&viewer, 3, bytes, size, &newest);
		bytes[k] = before;
	}
	viewer.count = 0;
	bytes[size - 1] = '\033'; /* an escape character must never reach a terminal */
	assert_false(merge(&viewer, 3, bytes, size, &newest));
	assert_int_equal(viewer.count, 0);
}

/* Three followers and then the leader report the same election. */
static void test_an_election_stands_once_with_its_time(void **state)
{
	struct kv_event_log followers[3] = {{0}}, leader = {0}, viewer = {0};
	(void)state;
	for (uint64_t k = 0; k < 3; k++) {
		add_event(&followers[k], "no-leader", 800000 + k, k + 1, 0);
		add_event(&followers[k], "peer-down", 800001 + k, k + 1, 5);
		/* The followers notice the leader at different times. */
		add_event(&followers[k], "follower", 800100 + 50000 * k, k + 1, 4);
		(void)merge_reply(&viewer, &followers[k], k + 1, 0);
	}
	assert_int_equal(viewer.count, 3);
	assert_string_equal(viewer.events[2].name, "leader");
	assert_int_equal(viewer.events[2].member, 4);
	assert_int_equal(viewer.events[2].at_ms, 800100);
	assert_string_equal(viewer.events[2].text, "");
	add_event(&leader, "leader", 800050, 4, 0);
	(void)merge_reply(&viewer, &leader, 4, 0);
	assert_int_equal(viewer.count, 3);
	assert_string_equal(viewer.events[2].text, "member 4 says leader");
	assert_int_equal(viewer.events[2].at_ms, 800050);
}

static void test_the_oldest_event_is_evicted(void **state)
{
	struct kv_event_log log = {0};
	(void)state;
	for (uint64_t k = 0; k < 3 * KV_EVENT_LOG_MAX; k++)
		add_event(&log, "disk-stalled", k, 1, 0);
	assert_int_equal(log.count, KV_EVENT_LOG_MAX);
	for (uint32_t k = 0; k < log.count; k++)
		assert_int_equal(log.events[k].at_ms, 2 * KV_EVENT_LOG_MAX + k);
	add_event(&log, "disk-stalled", 1, 1, 0); /* this event is dropped, because it is older than all events in the full list */
	assert_int_equal(log.events[0].at_ms, 2 * KV_EVENT_LOG_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_events_of_the_journal_are_wanted),
		cmocka_unit_test(test_a_list_travels_whole_or_from_a_number_on),
		cmocka_unit_test(test_no_malformed_bytes_are_taken),
		cmocka_unit_test(test_an_election_stands_once_with_its_time),
		cmocka_unit_test(test_the_oldest_event_is_evicted),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
