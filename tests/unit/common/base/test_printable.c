#include "common/base/printable.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static void expect_replaced(const char *text, const char *kept, const char *expected)
{
	char copy[64];
	(void)snprintf(copy, sizeof copy, "%s", text);
	assert_int_equal(replace_controls(copy, kept), strcmp(text, expected) != 0);
	assert_string_equal(copy, expected);
}

static void each_control_character_becomes_one_question_mark(void **state)
{
	(void)state;
	expect_replaced("\x1b[2J\x7f\r\n", "", "?[2J???");
	expect_replaced("\t\r\n", "\n", "??\n");
	expect_replaced("\xc2\x80-\xc2\x9b-\xc2\x9f", "", "?-?-?");
	expect_replaced("\xe2\x80\xaa-\xe2\x80\xae-\xe2\x80\xac\xe2\x80\xac", "", "?-?-??");
	expect_replaced("\xe2\x81\xa6-\xe2\x81\xa9", "", "?-?");
}

static void a_c1_control_also_counts_as_a_single_byte(void **state)
{
	(void)state;
	expect_replaced("\x9b-\xe2\x9b", "", "?-\xe2?");
}

/* The second text has continuation bytes in the range of C1, and the third has the neighbours of the controls. */
static void ordinary_text_stays(void **state)
{
	static const char *const texts[] = {"", "Ûß 😀 日本語", "\xc2\xa0\xe2\x80\xa9\xe2\x80\xaf\xe2\x81\xa5\xe2\x81\xaa", "caf\xe9"};
	(void)state;
	for (size_t k = 0; k < sizeof texts / sizeof texts[0]; k++)
		expect_replaced(texts[k], "", texts[k]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_control_character_becomes_one_question_mark),
		cmocka_unit_test(a_c1_control_also_counts_as_a_single_byte),
		cmocka_unit_test(ordinary_text_stays),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
