/*
 * Tests the parsing of integers and decimals, and exact decimal addition (kv/format/number.h).
 */
#include "kv/format/number.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static bool parse_integer(const char *text, int64_t *ret_number)
{
	return kv_integer_parse((const uint8_t *)text, strlen(text), ret_number);
}

static void integers_are_read_as_they_are_written(void **state)
{
	static const int64_t numbers[] = {0, 1, -1, 9, 10, -10, 1234567890123, INT64_MAX, INT64_MIN, INT64_MAX - 9};

	(void)state;
	for (unsigned i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
		uint8_t text[KV_INTEGER_TEXT_MAX];
		char expected[32];
		int64_t number = 99;
		size_t size = kv_integer_write(numbers[i], text);

		assert_int_equal(snprintf(expected, sizeof(expected), "%lld", (long long)numbers[i]), size);
		assert_memory_equal(text, expected, size);
		assert_true(kv_integer_parse(text, size, &number));
		assert_true(number == numbers[i]);
	}
}

static void other_texts_are_no_integers(void **state)
{
	static const char *const texts[] = {
		"",
		"-",
		"+1",
		" 1",
		"1 ",
		"01",
		"-0",
		"00",
		"1a",
		"a1",
		"0x10",
		"1.0",
		"1e3",
		"9223372036854775808",
		"-9223372036854775809",
		"99999999999999999999",
		"--1",
		"-01",
		"18446744073709551616",
		"18446744073709551617",
	};
	int64_t number = 77;

	(void)state;
	for (unsigned i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		assert_false(parse_integer(texts[i], &number));
	assert_int_equal(number, 77);
	assert_false(kv_integer_parse((const uint8_t *)"1\0", 2, &number));
}

/* Returns the sum as text, or "" if an operand is not a number or the sum is out of range. */
static const char *add(const char *a, const char *b)
{
	static char text[KV_DECIMAL_TEXT_MAX + 1];
	struct kv_decimal left, right;

	text[0] = '\0';
	if (!kv_decimal_parse((const uint8_t *)a, strlen(a), &left) || !kv_decimal_parse((const uint8_t *)b, strlen(b), &right) ||
	    !kv_decimal_add(&left, &right, &left))
		return text;
	text[kv_decimal_write(&left, (uint8_t *)text)] = '\0';
	return text;
}

static void decimal_sums_are_exact(void **state)
{
	(void)state;
	assert_string_equal(add("3.0", "0.1"), "3.1");
	assert_string_equal(add("10.50", "0.1"), "10.6");
	assert_string_equal(add("0.1", "0.2"), "0.3");
	assert_string_equal(add("5.0e3", "2.0e2"), "5200");
	assert_string_equal(add("1", "-1.1"), "-0.1");
	assert_string_equal(add("-1", "1"), "0");
	assert_string_equal(add("-0", "0"), "0");
	assert_string_equal(add("-0.00000000000000001", "0"), "-0.00000000000000001");
	assert_string_equal(add(".5", "5."), "5.5");
	assert_string_equal(add("+1", "1E0"), "2");
	assert_string_equal(add("17179869184", "17179869184"), "34359738368");
	assert_string_equal(add("99", "0.99999999999999999"), "99.99999999999999999");
	assert_string_equal(add("99.99999999999999999", "0.00000000000000001"), "100");
	assert_string_equal(add("100", "-0.00000000000000001"), "99.99999999999999999");
	assert_string_equal(add("-5", "3"), "-2");
	assert_string_equal(add("3", "-5"), "-2");
	assert_string_equal(add("00012", "0000"), "12");
}

static void places_after_the_17th_are_rounded(void **state)
{
	(void)state;
	assert_string_equal(add("0.000000000000000005", "0"), "0.00000000000000001");
	assert_string_equal(add("0.000000000000000004999", "0"), "0");
	assert_string_equal(add("-0.000000000000000004999", "0"), "0");
	assert_string_equal(add("1.999999999999999999", "0"), "2");
	assert_string_equal(add("5e-18", "0"), "0.00000000000000001");
	assert_string_equal(add("50e-19", "0"), "0.00000000000000001");
	assert_string_equal(add("1e-99999999999", "1"), "1");
}

static void range_of_decimals_is_exact(void **state)
{
	static const char largest[] = "99999999999999999999.99999999999999999";

	(void)state;
	assert_string_equal(add(largest, "0"), largest);
	assert_string_equal(add(largest, "0.00000000000000001"), "");
	assert_string_equal(add("-99999999999999999999", "-1"), "");
	assert_string_equal(add("1e19", "0"), "10000000000000000000");
	assert_string_equal(add("1e20", "0"), "");
	assert_string_equal(add("0.01e21", "0"), "10000000000000000000");
	assert_string_equal(add("99999999999999999999.999999999999999999", "0"), "");
	assert_string_equal(add("0e999999999999", "1"), "1");
}

static void other_texts_are_no_decimals(void **state)
{
	static const char *const texts[] = {"",	   ".",	  "-",	 "e1",	 "1e",	"1e+", "1.2.3", " 1",	"1 ",
					    "inf", "nan", "0x1", "1e1.", "--1", "+-1", "1,5",	"1e 1", ".e1"};
	char digits[KV_DECIMAL_SIZE_MAX + 2];

	(void)state;
	for (unsigned i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		assert_string_equal(add(texts[i], "1"), "");
	memset(digits, '0', sizeof(digits));
	digits[KV_DECIMAL_SIZE_MAX] = '\0';
	assert_string_equal(add(digits, "1"), "1");
	digits[KV_DECIMAL_SIZE_MAX] = '0';
	digits[KV_DECIMAL_SIZE_MAX + 1] = '\0';
	assert_string_equal(add(digits, "1"), "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(integers_are_read_as_they_are_written),
		cmocka_unit_test(other_texts_are_no_integers),
		cmocka_unit_test(decimal_sums_are_exact),
		cmocka_unit_test(places_after_the_17th_are_rounded),
		cmocka_unit_test(range_of_decimals_is_exact),
		cmocka_unit_test(other_texts_are_no_decimals),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
