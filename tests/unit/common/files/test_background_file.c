/* A file that is written in the background: each write replaces the file, and the caller gets its result once. */
#include "common/files/background_file.h"

#include <errno.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static void start(struct background_file *file, const char *path, const char *text)
{
	background_file_start(file, "test", path, (struct atomic_file){.bytes = strdup(text), .size = strlen(text)});
	assert_true(file->is_writing);
}

static void assert_contents(const char *path, const char *expected)
{
	char text[16] = "";
	FILE *file = fopen(path, "re");
	assert_non_null(file);
	assert_non_null(fgets(text, sizeof text, file));
	assert_int_equal(fclose(file), 0);
	assert_string_equal(text, expected);
}

static void each_write_has_one_result(void **state)
{
	char folder[] = "/tmp/background-file-XXXXXX", path[64];
	struct background_file file = {0};
	int result = 1;
	(void)state;
	assert_non_null(mkdtemp(folder));
	(void)snprintf(path, sizeof path, "%s/file", folder);
	assert_false(background_file_poll(&file, &result));
	assert_false(background_file_wait(&file, &result));

	start(&file, path, "first");
	while (!background_file_poll(&file, &result))
		sched_yield();
	assert_int_equal(result, 0);
	assert_false(background_file_poll(&file, &result));
	assert_contents(path, "first");

	start(&file, path, "second");
	assert_true(background_file_wait(&file, &result));
	assert_int_equal(result, 0);
	assert_contents(path, "second");

	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(folder), 0);
	start(&file, path, "third");
	assert_true(background_file_wait(&file, &result));
	assert_int_equal(result, -ENOENT);
	assert_false(file.is_writing);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(each_write_has_one_result)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
