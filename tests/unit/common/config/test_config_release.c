/* Tests the table of releases, and the check of a configuration file against an earlier release. */
#include "common/base/entry.h"
#include "common/config/release.h"
#include "tests/unit/common/config/config_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static void test_versions_are_ordered_by_their_numbers(void **state)
{
	(void)state;
	assert_true(config_release_number("0.9") < config_release_number("0.10"));
	assert_true(config_release_number("0.65535") < config_release_number("1.0"));
	assert_int_equal(config_release_number("1.0.7"), config_release_number("1.0"));
}

static void test_other_texts_are_no_versions(void **state)
{
	(void)state;
	static const char *const texts[] = {
		"", "1", "1.", ".4", "0.0", "0.04", "0.4.", "0.4.0.0", "v0.4", "0.65536", "0.4.00000000000000000"};
	for (size_t k = 0; k < sizeof texts / sizeof texts[0]; k++)
		assert_int_equal(config_release_level(texts[k]), 0);
}

static void test_a_version_has_the_level_of_its_row_or_of_the_row_before_it(void **state)
{
	(void)state;
	assert_int_equal(config_release_level("0.1"), RAFT_LEVEL_MIN);
	assert_int_equal(config_release_level("0.7.3"), 7);
	assert_int_equal(config_release_level("0.8.0"), 8);
	assert_int_equal(config_release_level("0.9.0"), 9);
	assert_int_equal(config_release_level("0.10.0"), 9);
	assert_int_equal(config_release_level("0.11.0"), 9);
	assert_int_equal(config_release_level("1.0.0"), 9);
	assert_int_equal(config_release_level("1.1.0"), 10);
	assert_int_equal(config_release_level("2.0.0"), 11);
	assert_int_equal(config_release_level(RAFT_KV_VERSION), RAFT_LEVEL_MAX);
	assert_int_equal(config_release_level("99.0"), RAFT_LEVEL_MAX);
}

static int count_rejected(struct config_text *file, const char *text, const char *version)
{
	(void)config_text_read(file, text);
	file->n_lines = 0;
	return config_check_release(file->path, version, config_text_collect, file);
}

static void test_a_setting_is_known_from_its_release_on(void **state)
{
	struct config_text *file = *state;
	const char *text = "[cluster]\nbootstrap = no\n";
	assert_int_equal(count_rejected(file, text, "0.5.9"), 1);
	assert_non_null(strstr(file->lines[0], "unknown before version 0.6"));
	assert_int_equal(count_rejected(file, text, "0.6"), 0);
	assert_int_equal(count_rejected(file, text, "1.0"), 0);
}

static void test_the_limit_of_the_feature_level_comes_from_the_table(void **state)
{
	struct config_text *file = *state;
	assert_int_equal(count_rejected(file, "[raft]\nfeature_level_max = 8\n", "0.7"), 1);
	assert_non_null(strstr(file->lines[0], "version 0.7 knows no feature level above 7"));
	assert_int_equal(count_rejected(file, "[raft]\nfeature_level_max = 8\n", "1.0"), 0);
	assert_int_equal(count_rejected(file, "[raft]\nfeature_level_max = 200\n", "0.200"), 1);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, config_text_set_up, config_text_tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_versions_are_ordered_by_their_numbers),
		cmocka_unit_test(test_other_texts_are_no_versions),
		cmocka_unit_test(test_a_version_has_the_level_of_its_row_or_of_the_row_before_it),
		CASE(test_a_setting_is_known_from_its_release_on),
		CASE(test_the_limit_of_the_feature_level_comes_from_the_table),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
