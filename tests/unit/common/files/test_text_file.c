/* A text file loses its byte order mark, and the buffer holds a string after every error. */
#include "common/files/text_file.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <unistd.h>

#include <cmocka.h>

static void expect_read(const char *contents, size_t size, ssize_t result, const char *expected)
{
	char text[8] = "garbage";
	int ends[2];
	assert_int_equal(pipe(ends), 0);
	assert_int_equal(write(ends[1], contents, size), size);
	assert_int_equal(close(ends[1]), 0);
	assert_int_equal(text_file_read_fd(ends[0], text, sizeof text), result);
	assert_string_equal(text, expected);
	assert_int_equal(close(ends[0]), 0);
}

static void only_the_byte_order_mark_is_removed(void **state)
{
	(void)state;
	expect_read("", 0, 0, "");
	expect_read("\xef\xbb\xbf", 3, 0, "");
	expect_read("\xef\xbb", 2, 2, "\xef\xbb");
	expect_read("\xef\xbb\xbfx\r\n", 6, 3, "x\r\n");
	expect_read("1234567", 7, 7, "1234567");
}

static void errors_leave_a_string(void **state)
{
	char text[8] = "garbage";
	(void)state;
	expect_read("12345678", 8, -EFBIG, "1234567");
	expect_read("x\0", 2, -EILSEQ, "x");
	expect_read("x\0y\0z\0\r\0\n\0", 10, -EILSEQ, "x");
	assert_int_equal(text_file_read("/", text, sizeof text), -EISDIR);
	assert_string_equal(text, "");
	text[0] = 'x';
	assert_int_equal(text_file_read("", text, sizeof text), -ENOENT);
	assert_string_equal(text, "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_byte_order_mark_is_removed),
		cmocka_unit_test(errors_leave_a_string),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
