#include "tests/unit/common/config/config_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

void config_text_collect(void *arg, const char *line)
{
	struct config_text *file = arg;

	assert_true(file->n_lines < 64);
	assert_null(strchr(line, '\n'));
	(void)snprintf(file->lines[file->n_lines++], sizeof(file->lines[0]), "%s", line);
}

int config_text_set_up(void **state)
{
	struct config_text *file = calloc(1, sizeof *file);

	assert_non_null(file);
	strcpy(file->path, "/tmp/raft-test-config-XXXXXX");
	int fd = mkstemp(file->path);
	assert_true(fd >= 0);
	close(fd);
	*state = file;
	return 0;
}

int config_text_tear_down(void **state)
{
	struct config_text *file = *state;

	unlink(file->path);
	free(file);
	return 0;
}

int config_text_read_bytes(struct config_text *file, const void *bytes, size_t len)
{
	FILE *stream = fopen(file->path, "w");

	assert_non_null(stream);
	assert_int_equal(fwrite(bytes, 1, len, stream), len);
	assert_int_equal(fclose(stream), 0);
	file->n_lines = 0;
	memset(&file->config, 0xa5, sizeof(file->config));
	int count = config_read(file->path, &file->config, config_text_collect, file);
	assert_int_equal(count, file->n_lines);
	/* A failed read must leave the configuration untouched. */
	if (count != 0)
		assert_int_equal(file->config.n_members, 0xa5a5a5a5u);
	return count;
}

int config_text_read(struct config_text *file, const char *text)
{
	return config_text_read_bytes(file, text, strlen(text));
}
