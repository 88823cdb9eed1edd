/* Prints users' bytes and JSON in the forms that several commands share. */
#include "daemon/raftctl/cluster/ctl.h"

#include "common/base/assert.h"
#include "common/base/printable.h"
#include "common/json/json.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

void ctl_print_word(FILE *file, const uint8_t *data, size_t size)
{
	static uint8_t word[LINE_QUOTED_SIZE_MAX(KV_VALUE_SIZE_MAX)];
	raft_assert(size <= KV_VALUE_SIZE_MAX);
	(void)fwrite(word, 1, line_write_word(word, data, size), file);
}

void ctl_add_word(FILE *file, const void *data, size_t size)
{
	(void)fputc(' ', file);
	ctl_print_word(file, data, size);
}

struct json ctl_json_begin(void)
{
	struct json json = {.file = stdout};
	json_begin_object(&json, NULL);
	return json;
}

void ctl_json_end(struct json *json)
{
	json_end_object(json);
	(void)putchar('\n');
}

void ctl_print_json_text(const char *document)
{
	const uint8_t *text = (const uint8_t *)document;
	for (size_t at = 0, size = strlen(document), length; at < size; at += length) {
		if (begins_with_control(text + at, size - at, &length))
			printf("\\u%04x", (unsigned)utf8_code_point(text + at, length));
		else
			(void)fwrite(text + at, 1, length, stdout);
	}
}

void ctl_format_bytes(char text[CTL_BYTES_TEXT_SIZE], uint64_t bytes)
{
	static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
	double value = (double)bytes;
	size_t unit = 0;
	while (value >= 1024 && unit + 1 < sizeof units / sizeof units[0]) {
		value /= 1024;
		unit++;
	}
	(void)snprintf(text, CTL_BYTES_TEXT_SIZE, unit == 0 ? "%.0f %s" : "%.1f %s", value, units[unit]);
}

int ctl_run_reporting_change(struct ctl *ctl, int (*run)(struct ctl *ctl))
{
	if (!ctl->options.json)
		return run(ctl);
	int output = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	if (output < 0)
		return ctl_fail(CTL_FAILED, "cannot write the output: %s", strerror(errno));
	(void)dup2(STDERR_FILENO, STDOUT_FILENO);
	int code = run(ctl);
	(void)fflush(stdout);
	(void)dup2(output, STDOUT_FILENO);
	(void)close(output);
	if (code != CTL_OK)
		return code;
	struct json json = ctl_json_begin();
	json_bool(&json, "changed", ctl->changed);
	ctl_json_end(&json);
	return fflush(stdout) == 0 && ferror(stdout) == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot write the output");
}
