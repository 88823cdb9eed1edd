/* Reads a file of keys, passes it to the parser of its format, and checks and sorts the keys. */
#include "daemon/raftctl/verbs/export/formats/key_file.h"

#include "common/base/minmax.h"
#include "common/base/utf8.h"
#include "common/files/text_file.h"
#include "common/host/fail.h"
#include "common/host/progress.h"
#include "daemon/raftctl/base/dates.h"
#include "kv/client/blocking/quoting.h"
#include "kv/format/database.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>

#define BLOCK_SIZE_MIN 65536u

struct key_file_block {
	struct key_file_block *next;
	size_t unused; /* The block is filled from its end. */
	uint8_t bytes[];
};

uint8_t *key_file_allocate(struct key_file *file, size_t size)
{
	if (file->blocks == NULL || file->blocks->unused < size) {
		size_t capacity = max_u64(size, BLOCK_SIZE_MIN);
		struct key_file_block *block = malloc(sizeof *block + capacity);
		if (block == NULL)
			exit(ctl_out_of_memory());
		*block = (struct key_file_block){.next = file->blocks, .unused = capacity};
		file->blocks = block;
	}
	file->blocks->unused -= size;
	return file->blocks->bytes + file->blocks->unused;
}

struct bytes key_file_copy(struct key_file *file, struct bytes word)
{
	return (struct bytes){memcpy(key_file_allocate(file, word.size), word.data, word.size), word.size};
}

int key_file_reject(const struct key_file *file, const struct file_key *where, const char *format, ...)
{
	char text[512], line[32] = "", entry[128] = "";
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(text, sizeof text, format, arguments);
	va_end(arguments);
	if (where != NULL && where->line != 0)
		(void)snprintf(line, sizeof line, ", line %" PRIu32, where->line);
	if (where != NULL && where->entry != 0)
		(void)snprintf(entry, sizeof entry, ", entry %" PRIu32, where->entry);
	else if (where != NULL && where->line == 0)
		(void)snprintf(entry, sizeof entry, ", key %.100s", key_quote_short(where->key, 100).text);
	return ctl_fail(CTL_USAGE, "%s%s%s: %s. Nothing was changed", file->name, line, entry, text);
}

int key_file_too_large(const struct key_file *file)
{
	return ctl_fail(CTL_USAGE, "%s is larger than 1 GiB, the limit of an import. Split it by prefix", file->name);
}

void key_file_explain_memory(const struct key_file *file, const char *extent)
{
	struct rlimit address_space = {.rlim_cur = RLIM_INFINITY}, data = address_space;
	(void)getrlimit(RLIMIT_AS, &address_space);
	(void)getrlimit(RLIMIT_DATA, &data);
	const uint64_t lowest = min_u64(address_space.rlim_cur, data.rlim_cur);
	char limit[64] = "the host has no more";
	if (lowest != RLIM_INFINITY)
		(void)snprintf(limit, sizeof limit, "'ulimit -%c' allows %" PRIu64 " MiB", lowest == address_space.rlim_cur ? 'v' : 'd',
			       lowest >> 20);
	ctl_explain_out_of_memory("%.512s %s. An import is held in memory, and %s. Split it by prefix, or give raftctl more memory",
				  file->name, extent, limit);
}

int key_file_check_sizes(const struct key_file *file, const struct file_key *key)
{
	size_t key_size = file->added_prefix.size + key->key.size;
	if (key_size == 0 || key_size > KV_KEY_SIZE_MAX)
		return key_file_reject(file, key, "the key has %zu bytes, but 1 to %u are allowed", key_size, KV_KEY_SIZE_MAX);
	if (key->value.size > KV_VALUE_SIZE_MAX)
		return key_file_reject(file, key, "the value has %zu bytes, but at most %u are allowed", key->value.size,
				       KV_VALUE_SIZE_MAX);
	return CTL_OK;
}

/* The keys of a Redis database move to the same database of the longer prefix. Elsewhere no client could reach them. */
static int add_prefix(struct key_file *file, struct file_key *key)
{
	const struct bytes prefix = file->added_prefix, name = key->key;
	struct kv_database_key parts;
	bool moves_database = !key_file_has_settings(file) && kv_database_of_key(name.data, name.size, &parts);
	const size_t offset = moves_database ? strlen(KV_DATABASES_FOLDER) : 0;
	uint8_t *joined = key_file_allocate(file, prefix.size + name.size);
	memcpy(mempcpy(mempcpy(joined, name.data, offset), prefix.data, prefix.size), name.data + offset, name.size - offset);
	if (moves_database && !kv_prefix_has_databases(joined + offset, prefix.size + parts.owner_size))
		return key_file_reject(file, key,
				       "the key is in a Redis database, but a prefix with '@' or with more than %u bytes has no databases. "
				       "Choose another --prefix",
				       KV_DATABASE_OWNER_MAX);
	key->key = (struct bytes){joined, prefix.size + name.size};
	return CTL_OK;
}

int key_file_add(struct key_file *file, const struct file_key *key)
{
	if (key_file_check_sizes(file, key) != CTL_OK)
		return CTL_USAGE;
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
	return file->added_prefix.size > 0 ? add_prefix(file, &file->keys[file->n_keys - 1]) : CTL_OK;
}

/* Leaves at least one free byte after the text. */
static int read_all(struct key_file *file, FILE *input)
{
	struct stat status;
	bool too_large = fstat(fileno(input), &status) == 0 && (uint64_t)status.st_size > KEY_FILE_SIZE_MAX;
	for (size_t capacity = 0; !too_large && file->size == capacity; too_large = file->size > KEY_FILE_SIZE_MAX) {
		capacity = min_u64(2 * capacity + 65536, KEY_FILE_SIZE_MAX + 1);
		uint8_t *text = realloc(file->text, capacity);
		if (text == NULL)
			return ctl_out_of_memory();
		file->text = text;
		file->size += fread(text + file->size, 1, capacity - file->size, input);
	}
	if (too_large)
		return key_file_too_large(file);
	return ferror(input) == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot read %s: %s", file->name, strerror(errno));
}

int key_file_normalize(struct key_file *file)
{
	uint8_t *text = file->text;
	if (memchr(text, '\0', file->size) != NULL) {
		if (bytes_begin_with((struct bytes){text, file->size}, bytes_of("RKVB")))
			return key_file_reject(file, NULL, "this is a backup. Get its keys with 'raftctl export --backup FILE PREFIX'");
		return key_file_reject(file, NULL, TEXT_FILE_NOT_TEXT);
	}
	size_t at = utf8_mark_size(text, file->size), size = 0;
	if (at == 0 && memchr(text, '\r', file->size) == NULL)
		at = size = file->size;
	for (; at < file->size; at++) {
		at += text[at] == '\r' && at + 1 < file->size && text[at + 1] == '\n';
		text[size++] = text[at] == '\r' ? '\n' : text[at];
	}
	text[size] = '\0';
	file->size = size;
	return CTL_OK;
}

static int parse(struct key_file *file)
{
	uint8_t first = file->text[strspn((const char *)file->text, " \t\n")];
	if (file->format == KEY_FILE_ENV)
		return key_file_parse_env(file);
	if (file->format == KEY_FILE_NESTED_JSON)
		return key_file_parse_nested_json(file);
	return file->format == KEY_FILE_CONSUL || first == '{' || first == '[' ? key_file_parse_json(file) : key_file_parse_text(file);
}

static uint32_t position_of(const struct file_key *key)
{
	return key->entry != 0 ? key->entry : key->line;
}

static int by_key(const void *first, const void *second)
{
	const struct file_key *a = first, *b = second;
	return line_compare(&a->key, &b->key);
}

static int by_key_and_position(const void *first, const void *second)
{
	int order = by_key(first, second);
	return order != 0 ? order : (position_of(first) > position_of(second)) - (position_of(first) < position_of(second));
}

static int sort_keys(struct key_file *file)
{
	if (file->n_keys > 0)
		qsort(file->keys, file->n_keys, sizeof *file->keys, by_key_and_position);
	for (size_t k = 1; k < file->n_keys; k++) {
		const struct file_key *earlier = &file->keys[k - 1], *key = &file->keys[k];
		if (by_key(earlier, key) != 0)
			continue;
		if (position_of(earlier) == 0)
			return key_file_reject(file, key, "two paths give the same key; remove one of the two");
		return key_file_reject(file, key, "%s %" PRIu32 " has the same key; remove one of the two",
				       earlier->entry != 0 ? "entry" : "line", position_of(earlier));
	}
	return CTL_OK;
}

struct file_key *key_file_find(const struct key_file *file, struct bytes key)
{
	return file->n_keys > 0 ? bsearch(&(struct file_key){.key = key}, file->keys, file->n_keys, sizeof *file->keys, by_key) : NULL;
}

bool key_file_is_in_array(const struct key_file *file, struct bytes key)
{
	for (size_t size = 1; file->arrays != NULL && size < key.size; size++) {
		bool index_follows = key.data[size - 1] == '/' && key.data[size] >= '0' && key.data[size] <= '9';
		if (index_follows && key_file_find(file->arrays, (struct bytes){key.data, size}) != NULL)
			return true;
	}
	return false;
}

/* No format has a line that begins with this marker, so the import names the cause instead of a syntax error. */
static bool ends_with_failure(const struct key_file *file)
{
	const char *last_line = strrchr((const char *)file->text, '\n');
	return last_line != NULL && strcmp(last_line + 1, CTL_INCOMPLETE_MARKER) == 0;
}

static int read_text(struct key_file *file, const char *path)
{
	bool is_stdin = strcmp(path, "-") == 0;
	file->name = is_stdin ? "standard input" : path;
	FILE *input = is_stdin ? stdin : fopen(path, "re");
	if (input == NULL)
		return ctl_fail(CTL_FAILED, "cannot open %s: %s", path, strerror(errno));
	key_file_explain_memory(file, "is too large");
	int code = read_all(file, input);
	if (!is_stdin)
		(void)fclose(input); /* The file was only read, so an error does not matter. */
	CTL_TRY(code);
	CTL_TRY(key_file_normalize(file));
	if (ends_with_failure(file))
		return key_file_reject(file, NULL, "the raftctl command that wrote it has failed. Correct that error, and export again");
	file->is_blank = strspn((const char *)file->text, " \t\n") == file->size;
	return file->size > 0 ? parse(file) : CTL_OK;
}

int key_file_read(struct key_file *file, const char *path)
{
	CTL_TRY(file->format == KEY_FILE_DIRECTORY ? key_file_read_directory(file, path) : read_text(file, path));
	if (file->arrays != NULL)
		qsort(file->arrays->keys, file->arrays->n_keys, sizeof *file->arrays->keys, by_key);
	return sort_keys(file);
}

void key_file_free(struct key_file *file)
{
	for (struct key_file_block *block = file->blocks, *next; block != NULL; block = next) {
		next = block->next;
		free(block);
	}
	if (file->arrays != NULL)
		key_file_free(file->arrays);
	free(file->arrays);
	free(file->text);
	free(file->keys);
	*file = (struct key_file){0};
}
