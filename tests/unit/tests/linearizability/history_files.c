#include "tests/unit/tests/linearizability/history_files.h"

#include <dirent.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static void check_explanation(struct lin_checker *checker, const char *const explained[2])
{
	char *text = NULL;
	size_t size;
	FILE *memory = open_memstream(&text, &size);
	lin_explain(checker, memory);
	assert_int_equal(fclose(memory), 0);
	assert_non_null(strstr(text, explained[0]));
	assert_non_null(strstr(text, explained[1]));
	free(text);
}

/* Checks the history in a file, and returns the verdict. If `explained` is not NULL, the explanation of a violation must contain both of
 * its strings. */
static enum lin_verdict verdict_of_file(const char *path, const struct lin_options *options, const char *const explained[2])
{
	char message[LIN_MESSAGE_SIZE] = "";
	FILE *file = fopen(path, "re");
	assert_non_null(file);
	struct lin_checker *checker = lin_new(options);
	if (lin_read(file, checker, message) != 0)
		fail_msg("%s: %s", path, message);
	enum lin_verdict verdict = lin_finish(checker);
	if (explained != NULL && verdict == LIN_VIOLATION)
		check_explanation(checker, explained);
	lin_free(checker);
	assert_int_equal(fclose(file), 0);
	return verdict;
}

void check_histories(const char *folder, enum lin_verdict wanted, const struct lin_options *options, unsigned n_options,
		     const char *const explained[2])
{
	DIR *directory = opendir(folder);
	const struct dirent *entry;
	unsigned count = 0;
	if (directory == NULL) {
		fail_msg("%s cannot be opened: unit tests run from the top folder", folder);
		return;
	}
	while ((entry = readdir(directory)) != NULL) {
		char path[400];
		if (strstr(entry->d_name, ".txt") == NULL)
			continue;
		assert_true((size_t)snprintf(path, sizeof path, "%s%s", folder, entry->d_name) < sizeof path);
		for (unsigned k = 0; k < n_options; k++)
			if (verdict_of_file(path, &options[k], k == 0 ? explained : NULL) != wanted)
				fail_msg("%s: wrong verdict with options %u", path, k);
		count++;
	}
	assert_int_equal(closedir(directory), 0);
	assert_true(count >= 10);
}

int read_history(const char *text, char message[LIN_MESSAGE_SIZE], const struct lin_options *options)
{
	FILE *file = fmemopen((void *)text, strlen(text), "r");
	struct lin_checker *checker = lin_new(options);
	message[0] = '\0';
	int result = lin_read(file, checker, message);
	lin_free(checker);
	assert_int_equal(fclose(file), 0);
	return result;
}
