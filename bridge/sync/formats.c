/* Turns keys into the contents of files. Each function check_… returns what is wrong with a key, or NULL. */
#include "bridge/sync/formats.h"

#include "common/base/assert.h"
#include "common/base/utf8.h"
#include "common/json/writer.h"
#include "kv/client/blocking/quoting.h"

#include <ctype.h>
#include <stdlib.h>

#define DEPTH_MAX 32U
/* execve(2) accepts 128 KiB for one variable, and by default 2 MiB for all variables, arguments and the pointers to them. */
#define VARIABLE_SIZE_MAX (127U * 1024U)
#define ENVIRONMENT_SIZE_MAX (1024U * 1024U)
#define VARIABLE_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

static const char *name_of(const struct sync_entry *key)
{
	return (const char *)key->name.data;
}

/* Paths ------------------------------------------------------------------------------------------------ */

static const char *check_part(struct bytes part)
{
	if (part.size == 0)
		return "its name has an empty part";
	if (line_word_is(&part, ".") || line_word_is(&part, ".."))
		return "its name has the part . or ..";
	if (part.size > NAME_MAX)
		return "a part of its name has more than 255 bytes";
	return NULL;
}

/* `next` is the following key in the order of paths, or NULL. */
static const char *check_path(const struct sync_entry *key, const struct sync_entry *next)
{
	for (size_t k = 0; k < key->name.size; k++)
		if (iscntrl(key->name.data[k]))
			return "its name has a control character";
	for (size_t at = 0, depth = 1; at <= key->name.size; depth++) {
		const struct bytes part = {key->name.data + at, strcspn(name_of(key) + at, "/")};
		const char *fault = depth > DEPTH_MAX ? "its name has more than 32 parts" : check_part(part);
		if (fault != NULL)
			return fault;
		at += part.size + 1;
	}
	if (next != NULL && bytes_begin_with(next->name, key->name) && next->name.data[key->name.size] == '/')
		return "it has a value, and is also the folder of other keys";
	return NULL;
}

/* Variables -------------------------------------------------------------------------------------------- */

/* These are U+FDD0 to U+FDEF, and the last two code points of each plane. systemd rejects a whole file that contains one. */
static bool is_noncharacter(const uint8_t *character, size_t length)
{
	if (length < 3)
		return false;
	uint32_t point = character[0] & 0x0fU;
	for (size_t k = 1; k < length; k++)
		point = point << 6 | (character[k] & 0x3fU);
	return (point >= 0xfdd0 && point <= 0xfdef) || (point & 0xfffe) == 0xfffe;
}

static const char *check_variable(const struct sync_entry *key)
{
	if (strspn(name_of(key), VARIABLE_CHARACTERS) != key->name.size || isdigit(key->name.data[0]))
		return "a variable's name has only ASCII letters, digits and _, and does not begin with a digit";
	if (key->name.size + key->value.size > VARIABLE_SIZE_MAX)
		return "a variable has at most 127 KiB";
	for (size_t at = 0, length; at < key->value.size; at += length) {
		const uint8_t *character = key->value.data + at;
		length = utf8_length(character, key->value.size - at);
		if (length == 0 || is_noncharacter(character, length))
			return "its value is not UTF-8 text";
		if (*character == '\r')
			return "its value has a carriage return, as in the line ends of Windows";
		if (iscntrl(*character) && *character != '\n' && *character != '\t')
			return "its value has a control character";
	}
	return NULL;
}

/* systemd and the shell agree about double quotes and these four escapes. */
static void write_variable(FILE *file, const struct sync_entry *key)
{
	(void)fprintf(file, "%s=\"", name_of(key));
	for (size_t k = 0; k < key->value.size; k++) {
		if (strchr("\\\"$`", key->value.data[k]) != NULL)
			(void)fputc('\\', file);
		(void)fputc(key->value.data[k], file);
	}
	(void)fputs("\"\n", file);
}

/* JSON ------------------------------------------------------------------------------------------------- */

static const char *check_member(const struct sync_entry *key, const struct sync_entry *next)
{
	if (!utf8_is_valid(key->name.data, key->name.size))
		return "its name is not UTF-8 text";
	if (!utf8_is_valid(key->value.data, key->value.size) || memchr(key->value.data, '\0', key->value.size) != NULL)
		return "its value is not UTF-8 text";
	return check_path(key, next);
}

/* Writes the keys from `at` on that lie in the folder as one object. Returns the index of the first key outside it. */
static size_t write_object(struct json *json, const char *name, struct bytes folder, const struct sync_list *keys, size_t at)
{
	json_begin_object(json, name);
	while (at < keys->n && bytes_begin_with(keys->entries[at].name, folder)) {
		const struct sync_entry *key = &keys->entries[at];
		const char *rest = name_of(key) + folder.size;
		size_t size = strcspn(rest, "/");
		if (rest[size] == '/') {
			const struct bytes subfolder = {key->name.data, folder.size + size + 1};
			at = write_object(json, string_format("%.*s", (int)size, rest).text, subfolder, keys, at);
		} else {
			json_text(json, rest, key->value.data, key->value.size);
			at++;
		}
	}
	json_end_object(json);
	return at;
}

/* All formats ------------------------------------------------------------------------------------------ */

static const char *check_key(enum sync_format format, const struct sync_entry *key, const struct sync_entry *next)
{
	if (key->name.size == 0)
		return "it equals the prefix, so it has no name";
	if (key->name.data[0] == '/')
		return "its name after the prefix begins with a slash";
	if (format == SYNC_FORMAT_ENV)
		return check_variable(key);
	return format == SYNC_FORMAT_JSON ? check_member(key, next) : check_path(key, next);
}

static int reject(const char *prefix, struct bytes name, const char *fault, struct sync_problem *problem)
{
	char key[KV_KEY_SIZE_MAX + 1];
	size_t size = strlen(prefix) + name.size;
	raft_assert(size <= KV_KEY_SIZE_MAX);
	memcpy(stpcpy(key, prefix), name.data, name.size);
	const size_t prefix_size = strlen(prefix);
	const bool prefix_ends_with_slash = prefix_size > 0 && prefix[prefix_size - 1] == '/';
	struct fixed_string advice = {""};
	if (name.size > 0 && name.data[0] == '/' && !prefix_ends_with_slash)
		advice = string_format(". Write the prefix as %s",
				       key_quote_short((struct bytes){(uint8_t *)key, prefix_size + 1}, 200).text);
	return sync_fail(problem, CTL_NEGATIVE, "cannot write the key %s: %s%s",
			 key_quote_short((struct bytes){(uint8_t *)key, size}, 700).text, fault, advice.text);
}

static void write_document(struct sync_contents *contents, enum sync_format format)
{
	FILE *file = file_text_open(&contents->text);
	if (format == SYNC_FORMAT_ENV) {
		contents->document.name = bytes_of(SYNC_ENV_FILE);
		for (size_t k = 0; k < contents->keys.n; k++)
			write_variable(file, &contents->keys.entries[k]);
	} else {
		contents->document.name = bytes_of(SYNC_JSON_FILE);
		(void)write_object(&(struct json){.file = file}, NULL, bytes_of(""), &contents->keys, 0);
		(void)fputc('\n', file);
	}
	file_text_close(file);
	contents->document.value = (struct bytes){(const uint8_t *)contents->text.bytes, contents->text.len};
	contents->files = (struct sync_list){&contents->document, 1};
}

int sync_contents_make(struct sync_contents *ret, enum sync_format format, const struct sync_keys *keys, const char *prefix,
		       struct sync_problem *problem)
{
	const struct sync_list list = sync_keys_list(keys);
	*ret = (struct sync_contents){.keys = list, .files = list};
	for (size_t k = 0; k < list.n; k++) {
		const char *fault = check_key(format, &list.entries[k], k + 1 < list.n ? &list.entries[k + 1] : NULL);
		if (fault != NULL)
			return reject(prefix, list.entries[k].name, fault, problem);
	}
	if (format == SYNC_FORMAT_ENV && keys->size > ENVIRONMENT_SIZE_MAX)
		return sync_fail(problem, CTL_NEGATIVE, "the variables have more than 1 MiB, which is the limit. Use --format files");
	if (format != SYNC_FORMAT_FILES)
		write_document(ret, format);
	return CTL_OK;
}

void sync_contents_free(struct sync_contents *contents)
{
	free(contents->keys.entries);
	free(contents->text.bytes);
}
