/* See json_document.h. */
#include "daemon/raftctl/export/formats/json_document.h"

#include "daemon/raftctl/fail.h"

#include <stdlib.h>

/* jansson reports most failed allocations as syntax errors, so it must not see them. */
static void *allocate(size_t size)
{
	void *memory = malloc(size);
	if (memory == NULL)
		exit(ctl_fail(CTL_FAILED, "out of memory: JSON takes several times its size. Split the file. Nothing was changed"));
	return memory;
}

/* Returns the offset of the next of these characters outside a string, or the end of the valid document. The set must include a quote. */
static size_t find_token(const struct key_file *file, size_t at, const char *set)
{
	const char *text = (const char *)file->text;
	for (at += strcspn(text + at, set); text[at] == '"'; at += 1 + strcspn(text + at + 1, set))
		for (at++; text[at] != '"'; at++)
			at += text[at] == '\\';
	return at;
}

static struct line_word number_at(const struct key_file *file, size_t at)
{
	return (struct line_word){file->text + at, strspn((const char *)file->text + at, "0123456789+-.eE")};
}

/* Replaces each number by its offset in the text, because flags need 64 bits and version 1.10 is not 1.1. jansson keeps the order of the
 * members, and limits the depth. */
static void locate_numbers(const struct key_file *file, json_t *value, size_t *at)
{
	if (json_is_real(value)) {
		*at = find_token(file, *at, "\"-0123456789");
		json_real_set(value, (double)*at);
		*at += number_at(file, *at).size;
	}
	for (size_t k = 0; k < json_array_size(value); k++)
		locate_numbers(file, json_array_get(value, k), at);
	for (void *member = json_object_iter(value); member != NULL; member = json_object_iter_next(value, member))
		locate_numbers(file, json_object_iter_value(member), at);
}

json_t *json_document_load(const struct key_file *file)
{
	json_error_t error;
	json_set_alloc_funcs(allocate, free);
	if (memchr(file->text, 0, file->size) != NULL) {
		key_file_reject(file, NULL, "the file is corrupt or binary: JSON cannot have a zero byte");
		return NULL;
	}
	json_t *root =
		json_loadb((const char *)file->text, file->size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
	if (root != NULL) {
		locate_numbers(file, root, &(size_t){0});
		return root;
	}
	const char *cause = json_error_code(&error) == json_error_invalid_utf8 ? ". Save the file as UTF-8" : "";
	if (json_error_code(&error) == json_error_premature_end_of_input ||
	    ((size_t)error.position == file->size && strchr("]}", file->text[file->size - 1]) == NULL))
		cause = ". The file is truncated";
	else if (file->format == KEY_FILE_DETECT && error.position > 0 && file->text[error.position - 1] == '/')
		cause = ". For settings with comments, add --format json --prefix PREFIX";
	for (char *c = error.text; *c != '\0'; c++) /* The text quotes the file, which must not control the terminal. */
		*c = *c >= ' ' && *c <= '~' ? *c : '?';
	key_file_reject(file, &(struct file_key){.line = error.line > 0 ? (uint32_t)error.line : 1}, "invalid JSON at column %d: %s%s",
			error.column, error.text, cause);
	return NULL;
}

struct line_word json_document_text(const struct key_file *file, const json_t *value)
{
	if (json_is_string(value))
		return (struct line_word){(const uint8_t *)json_string_value(value), json_string_length(value)};
	if (json_is_real(value))
		return number_at(file, (size_t)json_real_value(value));
	if (json_is_boolean(value))
		return word_of(json_is_true(value) ? "true" : "false");
	return word_of("");
}

void json_document_find_lines(const struct key_file *file, unsigned depth, uint32_t *lines, size_t n)
{
	uint32_t line = 1;
	unsigned n_open = 0;
	bool in_array = false;
	for (size_t at = 0, n_found = 0; n_found < n && at < file->size; at++) {
		at = find_token(file, at, "\"\n[]{}");
		uint8_t byte = file->text[at];
		line += byte == '\n';
		if (byte == '{' && n_open == depth && in_array)
			lines[n_found++] = line;
		if ((byte == '{' || byte == '[') && ++n_open == depth)
			in_array = byte == '[';
		n_open -= byte == '}' || byte == ']';
	}
}
