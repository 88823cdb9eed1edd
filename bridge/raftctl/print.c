/* Prints users' bytes and JSON in the forms that several commands share. */
#include "bridge/raftctl/raftctl.h"

#include "daemon/base/assert.h"
#include "daemon/metrics/json.h"

#include <string.h>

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

void ctl_json_bytes(struct json *json, const char *name, const uint8_t *data, size_t size)
{
	static uint8_t text[KV_VALUE_SIZE_MAX + 1];
	raft_assert(size <= KV_VALUE_SIZE_MAX);
	if (size > 0)
		memcpy(text, data, size);
	text[size] = '\0';
	json_bytes(json, name, text, size);
	if (!json_is_exact(text, size)) {
		char exact_name[32];
		(void)snprintf(exact_name, sizeof exact_name, "%s_base64", name);
		json_base64(json, exact_name, text, size);
	}
}

void ctl_json_number(struct json *json, const char *name, bool is_known, uint64_t number)
{
	if (is_known)
		json_u64(json, name, number);
	else
		json_null(json, name);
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
