/* Prints sizes and JSON in the forms that several commands share. */
#include "daemon/raftctl/base/print.h"

#include "common/base/printable.h"
#include "common/json/json.h"

#include <string.h>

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
