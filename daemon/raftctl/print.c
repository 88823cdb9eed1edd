/* Prints users' bytes and JSON in the forms that several commands share. */
#include "daemon/raftctl/raftctl.h"

#include "common/base/assert.h"
#include "common/json/json.h"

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
