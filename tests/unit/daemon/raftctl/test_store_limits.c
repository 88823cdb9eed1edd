/* Tests when `raftctl health` warns of members that differ in store_max. */
#include "daemon/raftctl/verbs/health/store_limits.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* The first member has a default limit of 1,000,000 bytes, and the third one has not replied. */
static bool warns(uint64_t second_limit, bool is_configured, uint64_t used)
{
	static struct survey survey = {.n = 3, .n_members = 3};
	survey.members[0] = (struct status_member){.has_status = true, .status = {.store_max_bytes = 1000000, .store_bytes = used}};
	survey.members[1] = survey.members[0];
	survey.members[1].status.store_max_bytes = second_limit;
	survey.members[1].status.store_max_configured = is_configured;
	return store_limits_differ(&survey);
}

static void a_setting_must_be_the_same_everywhere(void **state)
{
	(void)state;
	assert_true(warns(1000001, true, 0));
	assert_false(warns(1000000, true, 900000));
}

static void defaults_count_only_if_they_differ_much_and_the_data_are_large(void **state)
{
	(void)state;
	assert_false(warns(1050000, false, 900000));
	assert_false(warns(2000000, false, 400000));
	assert_true(warns(2000000, false, 600000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_setting_must_be_the_same_everywhere),
		cmocka_unit_test(defaults_count_only_if_they_differ_much_and_the_data_are_large),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
