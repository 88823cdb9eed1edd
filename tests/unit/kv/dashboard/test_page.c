/*
 * Tests output for operators: explanations from the journal catalog, the status page's JSON, and line wrapping.
 */
#include "daemon/raftctl/base/terminal.h"
#include "kv/dashboard/catalogue.h"
#include "kv/dashboard/page.h"
#include "common/service/messages.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static void test_events_are_explained_with_their_numbers(void **state)
{
	struct kv_logged_event event = {.name = "follower", .member = 3, .leader = 12, .term = 7};
	struct catalogue_entry entry;
	(void)state;
	catalogue_explain(&event, &entry);
	assert_string_equal(entry.title, "Member 3 follows member 12");
	assert_memory_equal(entry.advice, "Member 12 leads in term 7, ", 27);
	(void)snprintf(event.name, sizeof event.name, "%s", "former-data");
	(void)snprintf(event.text, sizeof event.text, "%s", "over after 3 s and 3 times: ignored member 2");
	catalogue_explain(&event, &entry);
	assert_string_equal(entry.title, "Over: A member has the data from before the cluster was recovered");
	assert_string_equal(entry.advice, "");
	event.text[0] = '\0';
	/* "connections-cut" is the last entry of the message catalog, so its advice ends at the end of the catalog */
	(void)snprintf(event.name, sizeof event.name, "%s", "connections-cut");
	catalogue_explain(&event, &entry);
	assert_non_null(strchr(entry.advice, '.'));
	assert_null(strstr(entry.advice, "Subject"));
	(void)snprintf(event.name, sizeof event.name, "%s", "no-such-event");
	catalogue_explain(&event, &entry);
	assert_string_equal(entry.title, "no-such-event");
	assert_string_equal(entry.advice, "");
}

/* Even the longest catalog entries must fit the buffer, or their advice would be truncated. */
static void test_no_entry_is_cut(void **state)
{
	static const char *const longest[] = {"configuration-differs", "far-term", "stopped",  "refused-handshake", "founded",
					      "member-missing",	       "diverged", "no-leader"};
	(void)state;
	for (size_t k = 0; k < sizeof longest / sizeof longest[0]; k++) {
		struct kv_logged_event event = {.member = 1};
		struct catalogue_entry entry;
		(void)snprintf(event.name, sizeof event.name, "%s", longest[k]);
		assert_non_null(message_id(event.name));
		catalogue_explain(&event, &entry);
		assert_in_range(strlen(entry.advice), 40, CATALOGUE_ADVICE_MAX - 2);
		assert_non_null(strchr(".)", entry.advice[strlen(entry.advice) - 1]));
	}
}

static struct kv_event_log event_log;
static char buffer[METRICS_TEXT_MAX];

static const char *write_page(const struct status_member *members, unsigned n, size_t capacity)
{
	static const struct kv_applications none;
	static const struct kv_caches no_caches;
	struct page_state page = {.applications = &none,
				  .caches = &no_caches,
				  .cluster = "shop",
				  .members = members,
				  .n_members = n,
				  .event_log = &event_log,
				  .now_ms = 1000};
	struct metrics_text text = metrics_text(buffer, capacity);
	page_write(&page, &text);
	if (text.overflow)
		return NULL;
	buffer[text.len] = '\0';
	return buffer;
}

static void test_the_document_escapes_all_text_and_has_a_limit(void **state)
{
	struct status_member member = {.id = 1, .client = "<script>\"\\\n\001\xff", .reachable = true, .has_status = true};
	struct kv_logged_event event = {.name = "leader", .member = 1, .at_ms = 500, .text = "</script><b>\t\""};
	(void)state;
	member.status =
		(struct kv_member_status){.id = 1, .role = 3, .leader = 1, .term = 2, .alarms = KV_ALARM_DISK_FULL, .n_fields = KV_FACTS};
	kv_event_log_add(&event_log, &event);
	const char *text = write_page(&member, 1, sizeof buffer);
	assert_non_null(text);
	assert_non_null(strstr(text, "\"<script>\\\"\\\\\\u000a\\u0001\\ufffd\""));
	assert_non_null(strstr(text, "\"text\":\"</script><b>\\u0009\\\"\""));
	assert_non_null(strstr(text, "\"led_by\":{\"member\":1,"));
	assert_non_null(strstr(text, "\"name\":\"disk_full\""));
	assert_non_null(strstr(text, "Free some space")); /* advice from the catalog entry "disk-full" */
	assert_null(write_page(&member, 1, 1000));
}

static void test_the_advice_fits_the_way_that_the_program_was_started(void **state)
{
	const struct status_member member = {.id = 3, .client = ""};
	char pid[32];
	(void)state;
	assert_int_equal(setenv("SYSTEMD_EXEC_PID", "0", 1), 0); /* The variable was inherited from another process. */
	assert_non_null(strstr(write_page(&member, 1, sizeof buffer), "raftd --id 3"));
	assert_int_equal(setenv("RAFT_RUN_LOCAL", "1", 1), 0);
	assert_non_null(strstr(write_page(&member, 1, sizeof buffer), "make run"));
	assert_null(strstr(buffer, "systemctl start raft@3"));
	(void)snprintf(pid, sizeof pid, "%d", (int)getpid());
	assert_int_equal(setenv("SYSTEMD_EXEC_PID", pid, 1), 0);
	assert_non_null(strstr(write_page(&member, 1, sizeof buffer), "systemctl start raft@3"));
	assert_null(strstr(buffer, "make run"));
}

static void expect_wrapped(const char *text, unsigned indent, unsigned columns, const char *expected)
{
	char out[512] = "";
	FILE *file = fmemopen(out, sizeof out, "w");
	assert_non_null(file);
	terminal_wrap(file, text, indent, columns);
	assert_int_equal(fclose(file), 0);
	assert_string_equal(out, expected);
}

static void test_lines_fit(void **state)
{
	char text[] = "grün und blau";
	(void)state;
	expect_wrapped("one two three", 0, 7, "one two\nthree\n");
	expect_wrapped("one\ntwo\n\nthree", 2, 20, "  one two\n\n  three\n");
	expect_wrapped("12345678901234 x", 2, 10, "  12345678901234\n  x\n");
	expect_wrapped("äöü äöü", 0, 7, "äöü äöü\n");
	expect_wrapped("", 4, 10, "\n");
	terminal_cut(text, 4);
	assert_string_equal(text, "grün");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_events_are_explained_with_their_numbers),
		cmocka_unit_test(test_no_entry_is_cut),
		cmocka_unit_test(test_the_document_escapes_all_text_and_has_a_limit),
		cmocka_unit_test(test_the_advice_fits_the_way_that_the_program_was_started),
		cmocka_unit_test(test_lines_fit),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
