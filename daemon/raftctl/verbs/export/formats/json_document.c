/* Loads a JSON document with jansson, and recovers the text of its numbers and the lines of its entries. */
#include "daemon/raftctl/verbs/export/formats/json_document.h"

#include "common/base/minmax.h"
#include "common/host/fail.h"

#include <stdlib.h>
#include <strings.h>

#define SPACES " \t\n"

/* jansson reports most failed allocations as syntax errors, so it must not see them. */
static void *allocate(size_t size)
{
	void *memory = malloc(size);
	if (memory == NULL)
		exit(ctl_fail(CTL_FAILED, "out of memory: JSON takes several times its size. Split the file. Nothing was changed"));
	return memory;
}

/* Returns the offset after the string that begins at `at`, or the file's size if the string has no end. */
static size_t skip_string(const struct key_file *file, size_t at)
{
	const char *text = (const char *)file->text;
	for (const char *quote = text + at; (quote = strchr(quote + 1, '"')) != NULL;) {
		const char *backslashes = quote;
		while (backslashes[-1] == '\\')
			backslashes--;
		if ((quote - backslashes) % 2 == 0)
			return (size_t)(quote + 1 - text);
	}
	return file->size;
}

/* Returns the offset of the next of these characters outside a string, or the file's size. The set must include a quote. */
static size_t find_token(const struct key_file *file, size_t at, const char *set)
{
	const char *text = (const char *)file->text;
	for (at += strcspn(text + at, set); text[at] == '"'; at += strcspn(text + at, set))
		at = skip_string(file, at);
	return at;
}

/* Returns the offset of the comma or the bracket that ends the value at `at`, or the file's size. The value is not validated. */
static size_t find_value_end(const struct key_file *file, size_t at)
{
	for (size_t depth = 0;; at++) {
		at = find_token(file, at, "\",[]{}");
		const uint8_t byte = file->text[at];
		if (byte == '[' || byte == '{')
			depth++;
		else if (byte == '\0' || depth == 0)
			return at;
		else if (byte != ',')
			depth--;
	}
}

static struct bytes number_at(const struct key_file *file, size_t at)
{
	return (struct bytes){file->text + at, strspn((const char *)file->text + at, "0123456789+-.eE")};
}

/* Replaces each number by its offset in the text, because flags need 64 bits and version 1.10 is not 1.1. jansson keeps the order of the
 * members, and limits the depth. The value lacks the numbers of the list `omitted`. */
static void locate_numbers(const struct key_file *file, json_t *value, size_t *at, const struct json_list *omitted)
{
	if (json_is_real(value)) {
		*at = find_token(file, *at, "\"-0123456789");
		if (*at >= omitted->at && *at < omitted->end)
			*at = find_token(file, omitted->end, "\"-0123456789");
		json_real_set(value, (double)*at);
		*at += number_at(file, *at).size;
	}
	for (size_t k = 0; k < json_array_size(value); k++)
		locate_numbers(file, json_array_get(value, k), at, omitted);
	for (void *member = json_object_iter(value); member != NULL; member = json_object_iter_next(value, member))
		locate_numbers(file, json_object_iter_value(member), at, omitted);
}

static struct bytes text_between(const struct key_file *file, size_t start, size_t end)
{
	return (struct bytes){file->text + start, end - start};
}

static size_t read_parts(void *buffer, size_t size, void *arg)
{
	struct bytes *parts = arg, *part = &parts[parts[0].size == 0];
	size = min_u64(size, part->size);
	memcpy(buffer, part->data, size);
	*part = bytes_after(*part, size);
	return size;
}

/* Parses the concatenation of two texts. */
static json_t *parse(struct bytes first, struct bytes second, size_t flags, json_error_t *error)
{
	json_set_alloc_funcs(allocate, free);
	return json_load_callback(read_parts, (struct bytes[]){first, second},
				  flags | JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, error);
}

static void report(const struct key_file *file, json_error_t *error)
{
	const char *cause = json_error_code(error) == json_error_invalid_utf8 ? ". Save the file as UTF-8" : "";
	if (json_error_code(error) == json_error_premature_end_of_input ||
	    ((size_t)error->position == file->size && strchr("]}", file->text[file->size - 1]) == NULL))
		cause = ". The file is truncated";
	else if (file->format == KEY_FILE_DETECT && error->position > 0 && file->text[error->position - 1] == '/')
		cause = ". For settings with comments, add --format json --prefix PREFIX";
	for (char *c = error->text; *c != '\0'; c++) /* The text quotes the file, which must not control the terminal. */
		*c = *c >= ' ' && *c <= '~' ? *c : '?';
	key_file_reject(file, &(struct file_key){.line = error->line > 0 ? (uint32_t)error->line : 1}, "invalid JSON at column %d: %s%s",
			error->column, error->text, cause);
}

static bool has_zero_byte(const struct key_file *file)
{
	return memchr(file->text, 0, file->size) != NULL;
}

json_t *json_document_load(const struct key_file *file)
{
	json_error_t error;
	if (has_zero_byte(file)) {
		key_file_reject(file, NULL, "the file is corrupt or binary: JSON cannot have a zero byte");
		return NULL;
	}
	json_t *root = parse(text_between(file, 0, file->size), bytes_of(""), 0, &error);
	if (root != NULL)
		locate_numbers(file, root, &(size_t){0}, &(struct json_list){});
	else
		report(file, &error);
	return root;
}

struct bytes json_document_text(const struct key_file *file, const json_t *value)
{
	if (json_is_string(value))
		return (struct bytes){(const uint8_t *)json_string_value(value), json_string_length(value)};
	if (json_is_real(value))
		return number_at(file, (size_t)json_real_value(value));
	if (json_is_boolean(value))
		return bytes_of(json_is_true(value) ? "true" : "false");
	return bytes_of("");
}

/* Lists ----------------------------------------------------------------------------------------------- */

/* Moves the list's position to the entry that follows the bracket or comma at the offset `separator`. The column counts UTF-8
 * characters and not bytes, so that it agrees with the positions in jansson's errors. */
static void advance(const struct key_file *file, struct json_list *list, size_t separator)
{
	const uint8_t *next = file->text + list->at;
	list->at = separator + 1 + strspn((const char *)file->text + separator + 1, SPACES);
	const uint8_t *end = file->text + list->at;
	for (const uint8_t *newline; (newline = memchr(next, '\n', (size_t)(end - next))) != NULL; next = newline + 1) {
		list->line++;
		list->column = 0;
	}
	for (; next < end; next++)
		list->column += (*next & 0xc0) != 0x80;
}

/* Returns the offset of the list's opening bracket, or the file's size. */
static size_t find_list(const struct key_file *file)
{
	size_t at = find_token(file, 0, "\"[{");
	while (file->text[at] == '{' || file->text[at] == ',' || file->text[at] == '}') {
		at = find_token(file, at + 1, "\"[{");
		if (file->text[at] == '{')
			at = find_value_end(file, at);
	}
	return file->text[at] == '[' ? at : file->size;
}

json_t *json_document_load_outline(const struct key_file *file, struct json_list *ret_list)
{
	struct json_list list = {.line = 1};
	const size_t bracket = has_zero_byte(file) ? file->size : find_list(file);
	*ret_list = list;
	if (bracket == file->size)
		return json_document_load(file);
	advance(file, &list, bracket);
	list.end = find_value_end(file, list.at);
	while (file->text[list.end] == ',')
		list.end = find_value_end(file, list.end + 1);
	list.has_next = list.at < list.end;
	json_t *root = parse(text_between(file, 0, list.at), text_between(file, list.end, file->size), 0, NULL);
	if (root == NULL)
		return json_document_load(file); /* The whole file is parsed again, because its first error may be inside the list. */
	locate_numbers(file, root, &(size_t){0}, &list);
	*ret_list = list;
	return root;
}

bool json_list_has_field(const struct key_file *file, const struct json_list *list, const char *const *names)
{
	const char *text = (const char *)file->text;
	for (size_t at = list->at, end; (at += strcspn(text + at, "\"")) < list->end; at = end) {
		end = skip_string(file, at);
		if (text[end + strspn(text + end, SPACES)] != ':')
			continue;
		for (const char *const *name = names; *name != NULL; name++)
			if (strlen(*name) == end - at - 2 && strncasecmp(text + at + 1, *name, end - at - 2) == 0)
				return true;
	}
	return false;
}

/* An export has a binary value twice: in base64, and as a lossy text of about four times its size, which an import ignores. This function
 * parses an entry without that text. */
static json_t *parse_entry(const struct key_file *file, size_t start, size_t end)
{
	static const char lossy[] = ",\"value\":\"", exact[] = ",\"value_base64\":\"";
	const uint8_t *field = memmem(file->text + start, end - start, lossy, strlen(lossy));
	size_t text_start = end, text_end = end;
	if (field != NULL) {
		const size_t quote = (size_t)(field - file->text) + strlen(lossy) - 1, after = skip_string(file, quote);
		if (after < end && bytes_begin_with(text_between(file, after, end), bytes_of(exact))) {
			text_start = quote + 1;
			text_end = after - 1;
		}
	}
	return parse(text_between(file, start, text_start), text_between(file, text_end, end), JSON_DECODE_ANY, NULL);
}

/* Parses the invalid entry again as a part of a list, so that jansson describes the error as it would in the whole document. */
static void report_entry(const struct key_file *file, const struct json_list *list)
{
	const struct bytes context = bytes_of("[0,");
	json_error_t error;
	json_decref(parse(context, text_between(file, list->at, file->size), 0, &error));
	error.position += (int)list->at - (int)context.size;
	error.column += error.line == 1 ? (int)list->column - (int)context.size : 0;
	error.line += (int)list->line - 1;
	report(file, &error);
}

json_t *json_list_next(const struct key_file *file, struct json_list *list)
{
	const size_t end = find_value_end(file, list->at);
	json_t *entry = parse_entry(file, list->at, end);
	if (entry == NULL) {
		report_entry(file, list);
		return NULL;
	}
	locate_numbers(file, entry, &(size_t){list->at}, &(struct json_list){});
	list->has_next = end < list->end;
	advance(file, list, end);
	return entry;
}
