/* See key_file.h. */
#include "daemon/raftctl/export/formats/key_file.h"

#include "common/base/minmax.h"
#include "daemon/raftctl/export/dates.h"
#include "daemon/raftctl/fail.h"
#include "daemon/raftctl/progress.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>

#define FILE_SIZE_MAX (UINT64_C(1) << 30)

int key_file_reject(const struct key_file *file, const struct file_key *where, const char *format, ...)
{
	char text[512], entry[32] = "";
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(text, sizeof text, format, arguments);
	va_end(arguments);
	if (where->entry != 0)
		(void)snprintf(entry, sizeof entry, ", entry %" PRIu32, where->entry);
	return ctl_fail(CTL_USAGE, "%s, line %" PRIu32 "%s: %s. Nothing was changed", file->name, where->line, entry, text);
}

int key_file_add(struct key_file *file, const struct file_key *key)
{
	if (key->key.size == 0 || key->key.size > KV_KEY_SIZE_MAX)
		return key_file_reject(file, key, "the key has %zu bytes, but 1 to %u are allowed", key->key.size, KV_KEY_SIZE_MAX);
	if (key->value.size > KV_VALUE_SIZE_MAX)
		return key_file_reject(file, key, "the value has %zu bytes, but at most %u are allowed", key->value.size,
				       KV_VALUE_SIZE_MAX);
	if (key->deadline == KV_DEADLINE_AT && date_is_in_seconds(key->time))
		return key_file_reject(file, key, DATE_IN_SECONDS_TEXT);
	if (file->n_keys == file->capacity) {
		size_t capacity = 2 * file->capacity + 256;
		struct file_key *keys = reallocarray(file->keys, capacity, sizeof *keys);
		if (keys == NULL)
			return ctl_out_of_memory();
		file->keys = keys;
		file->capacity = capacity;
	}
	file->keys[file->n_keys++] = *key;
	progress_show("keys checked", file->n_keys, 0);
	return CTL_OK;
}

static int read_all(struct key_file *file, FILE *input)
{
	struct stat status;
	bool too_large = fstat(fileno(input), &status) == 0 && (uint64_t)status.st_size > FILE_SIZE_MAX;
	for (size_t capacity = 0; !too_large && file->size == capacity; too_large = file->size > FILE_SIZE_MAX) {
		capacity = min_u64(2 * capacity + 65536, FILE_SIZE_MAX + 1);
		uint8_t *text = realloc(file->text, capacity);
		if (text == NULL)
			return ctl_out_of_memory();
		file->text = text;
		file->size += fread(text + file->size, 1, capacity - file->size, input);
	}
	if (too_large)
		return ctl_fail(CTL_USAGE, "%s is larger than 1 GiB, the limit of an import. Split it by prefix", file->name);
	return ferror(input) == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot read %s: %s", file->name, strerror(errno));
}

static bool begins_with(const struct key_file *file, const char *bytes)
{
	return file->size >= strlen(bytes) && memcmp(file->text, bytes, strlen(bytes)) == 0;
}

static int parse(struct key_file *file)
{
	const struct file_key first_line = {.line = 1};
	if (begins_with(file, "RKVB"))
		return key_file_reject(file, &first_line, "this is a backup. Get its keys with 'raftctl export --backup FILE PREFIX'");
	if (begins_with(file, "\x1f\x8b"))
		return key_file_reject(file, &first_line, "the file is compressed. Run 'zcat FILE | raftctl import -'");
	if (begins_with(file, "\xff\xfe") || begins_with(file, "\xfe\xff") || memchr(file->text, 0, min_u64(file->size, 2)) != NULL)
		return key_file_reject(file, &first_line, "the file is in UTF-16 or UTF-32. Save it as UTF-8");
	if (begins_with(file, "\xef\xbb\xbf"))
		memset(file->text, ' ', 3);
	size_t at = 0;
	while (at < file->size && strchr(" \t\r\n", file->text[at]) != NULL)
		at++;
	bool is_json = at < file->size && (file->text[at] == '{' || file->text[at] == '[');
	return is_json ? key_file_parse_json(file) : key_file_parse_text(file);
}

static int by_key_and_offset(const void *first, const void *second)
{
	const struct file_key *a = first, *b = second;
	int order = line_compare(&a->key, &b->key);
	return order != 0 ? order : (a->key.data > b->key.data) - (a->key.data < b->key.data);
}

static int sort_keys(struct key_file *file)
{
	if (file->n_keys > 0)
		qsort(file->keys, file->n_keys, sizeof *file->keys, by_key_and_offset);
	for (size_t k = 1; k < file->n_keys; k++) {
		const struct file_key *earlier = &file->keys[k - 1];
		if (line_compare(&earlier->key, &file->keys[k].key) == 0)
			return key_file_reject(file, &file->keys[k], "%s %" PRIu32 " has the same key; remove one of the two",
					       earlier->entry != 0 ? "entry" : "line",
					       earlier->entry != 0 ? earlier->entry : earlier->line);
	}
	return CTL_OK;
}

/* A put with an expiry in the past would delete a newer value of the key. */
static void drop_expired(struct key_file *file, uint64_t now_ms)
{
	size_t n = 0;
	uint32_t line = 0;
	for (size_t k = 0; k < file->n_keys; k++) {
		if (file->keys[k].deadline != KV_DEADLINE_AT || file->keys[k].time > now_ms)
			file->keys[n++] = file->keys[k];
		else if (line == 0 || file->keys[k].line < line)
			line = file->keys[k].line;
	}
	if (n < file->n_keys)
		ctl_note("skipping keys that have already expired: %zu, the first in line %" PRIu32, file->n_keys - n, line);
	file->n_keys = n;
}

int key_file_read(const char *path, uint64_t now_ms, struct key_file *ret)
{
	bool is_stdin = strcmp(path, "-") == 0;
	*ret = (struct key_file){.name = is_stdin ? "standard input" : path};
	FILE *input = is_stdin ? stdin : fopen(path, "re");
	if (input == NULL)
		return ctl_fail(CTL_FAILED, "cannot open %s: %s", path, strerror(errno));
	int code = read_all(ret, input);
	if (!is_stdin)
		(void)fclose(input); /* The file was only read, so an error does not matter. */
	if (code == CTL_OK)
		code = parse(ret);
	if (code == CTL_OK)
		code = sort_keys(ret);
	if (code == CTL_OK)
		drop_expired(ret, now_ms);
	return code;
}

void key_file_free(struct key_file *file)
{
	free(file->text);
	free(file->keys);
}
