/*
 * Parses the JSON formats that import accepts:
 *
 *     raftctl export --json   {"keys": [{"key", "value", "expires_ms"}]}, with "key_base64" or "value_base64" for bytes that are not UTF-8
 *     raftctl scan --json     [{"key", "revision", "value"}], likewise
 *     consul kv export        [{"key", "flags", "value"}], with the value in base64
 *     etcdctl get -w json     {"header", "kvs": [{"key", "value", "lease"}], "count"}, with key and value in base64
 *
 * common/metrics/json.h has functions named json_string and json_null, like jansson, so this file must not call those two.
 */
#include "daemon/raftctl/export/formats/key_file.h"

#include "common/base/base64.h"
#include "daemon/raftctl/fail.h"

#include <jansson.h>
#include <stdlib.h>

enum json_format { FORMAT_RAFTCTL, FORMAT_CONSUL, FORMAT_ETCD };

struct json_parser {
	struct key_file *file;
	enum json_format format;
	json_t *entries;
	uint32_t *lines; /* Each entry begins in this line. */
	size_t used;	 /* Decoded keys and values overwrite file->text up to here. They are never longer than their JSON. */
	size_t n_leased, n_with_flags;
};

/* jansson keeps no positions, so this scan of the valid document finds the line of each object that opens at the entries' depth. */
static void find_lines(const struct json_parser *parser, unsigned entry_depth)
{
	const struct key_file *file = parser->file;
	uint32_t line = 1;
	unsigned depth = 0;
	bool quoted = false, in_array = false;
	for (size_t at = 0, n = 0; at < file->size && n < json_array_size(parser->entries); at++) {
		uint8_t byte = file->text[at];
		line += byte == '\n';
		at += quoted && byte == '\\';
		quoted ^= byte == '"';
		if (quoted)
			continue;
		if (byte == '{' && depth == entry_depth && in_array)
			parser->lines[n++] = line;
		if ((byte == '{' || byte == '[') && ++depth == entry_depth)
			in_array = byte == '[';
		depth -= byte == '}' || byte == ']';
	}
}

static int read_bytes(struct json_parser *parser, const struct file_key *where, const json_t *entry, const char *name, bool is_base64,
		      struct line_word *ret)
{
	const json_t *field = json_object_get(entry, name);
	uint8_t *out = parser->file->text + parser->used;
	*ret = (struct line_word){out, 0};
	/* etcd omits an empty value, and some versions of Consul write null. */
	if (parser->format != FORMAT_RAFTCTL && strcmp(name, "value") == 0 && (field == NULL || json_is_null(field)))
		return CTL_OK;
	if (!json_is_string(field))
		return key_file_reject(parser->file, where,
				       field == NULL ? "\"%s\" is missing" : "\"%s\" must be a string in double quotes", name);
	if (!is_base64) {
		ret->size = json_string_length(field);
		memcpy(out, json_string_value(field), ret->size);
	} else if (!base64_decode(json_string_value(field), json_string_length(field), out, &ret->size)) {
		return key_file_reject(parser->file, where, "\"%s\" must be in base64 in this format", name);
	}
	parser->used += ret->size;
	return CTL_OK;
}

/* A misspelt field must not silently drop a TTL. */
static int check_field_names(const struct json_parser *parser, const struct file_key *where, json_t *entry)
{
	static const char *const names[] = {"key", "key_base64", "value", "value_base64", "revision", "expires_ms"};
	size_t n_known = 0;
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		n_known += json_object_get(entry, names[k]) != NULL;
	if (n_known == json_object_size(entry))
		return CTL_OK;
	return key_file_reject(parser->file, where, "a field is unknown; write \"key\", \"value\", and \"expires_ms\" for a TTL");
}

static int read_expiry(const struct json_parser *parser, const json_t *entry, struct file_key *key)
{
	const json_t *field = json_object_get(entry, "expires_ms");
	if (field == NULL || json_is_null(field))
		return CTL_OK;
	double time_ms = json_number_value(field);
	if (time_ms < 1 || time_ms > (double)KV_TIME_MAX)
		return key_file_reject(parser->file, key, "\"expires_ms\" must be null, or a number of milliseconds since 1970");
	key->deadline = KV_DEADLINE_AT;
	key->time = time_ms < (double)KV_TIME_MAX ? (uint64_t)time_ms : KV_TIME_MAX;
	return CTL_OK;
}

static int read_entry(struct json_parser *parser, size_t index)
{
	json_t *entry = json_array_get(parser->entries, index);
	struct file_key key = {.line = parser->lines[index] != 0 ? parser->lines[index] : 1, .entry = (uint32_t)index + 1};
	bool is_own = parser->format == FORMAT_RAFTCTL;
	if (!json_is_object(entry))
		return key_file_reject(parser->file, &key, "an entry must be an object with \"key\" and \"value\"");
	bool exact_key = is_own && json_object_get(entry, "key_base64") != NULL;
	bool exact_value = is_own && json_object_get(entry, "value_base64") != NULL;
	int code = is_own ? check_field_names(parser, &key, entry) : CTL_OK;
	if (code == CTL_OK)
		code = read_bytes(parser, &key, entry, exact_key ? "key_base64" : "key", exact_key || parser->format == FORMAT_ETCD,
				  &key.key);
	if (code == CTL_OK)
		code = read_bytes(parser, &key, entry, exact_value ? "value_base64" : "value", exact_value || !is_own, &key.value);
	if (code == CTL_OK)
		code = read_expiry(parser, entry, &key);
	if (code != CTL_OK)
		return code;
	parser->n_with_flags += json_number_value(json_object_get(entry, "flags")) != 0;
	if (json_object_get(entry, "lease") == NULL ||
	    (json_is_number(json_object_get(entry, "lease")) && json_number_value(json_object_get(entry, "lease")) == 0))
		return key_file_add(parser->file, &key);
	parser->n_leased++;
	return CTL_OK;
}

static bool any_entry_has(const json_t *entries, const char *name)
{
	for (size_t k = 0; k < json_array_size(entries); k++)
		if (json_object_get(json_array_get(entries, k), name) != NULL)
			return true;
	return false;
}

/* Sets parser->format and parser->entries. Returns what is wrong, or NULL. */
static const char *detect_format(struct json_parser *parser, json_t *root)
{
	if (json_is_array(root)) {
		parser->entries = root;
		parser->format = any_entry_has(root, "flags") ? FORMAT_CONSUL : FORMAT_RAFTCTL;
		if (json_array_size(root) > 0 && parser->format != FORMAT_CONSUL && !any_entry_has(root, "revision"))
			return "it is unclear whether the values are in base64. If they are, as from 'consul kv export', add \"flags\": 0 "
			       "to the "
			       "entries. If not, write {\"keys\": [{\"key\": KEY, \"value\": VALUE}]}";
		return NULL;
	}
	if (json_object_get(root, "header") == NULL) {
		parser->entries = json_object_get(root, "keys");
		if (!json_is_array(parser->entries))
			return "this is not the JSON of 'raftctl export', 'consul kv export' or 'etcdctl get -w json'. Write {\"keys\": "
			       "[{\"key\": KEY, \"value\": VALUE}]}";
		return NULL;
	}
	parser->format = FORMAT_ETCD;
	parser->entries = json_object_get(root, "kvs");
	size_t n = json_array_size(parser->entries);
	if (json_is_true(json_object_get(root, "more")) || (n == 0 && json_number_value(json_object_get(root, "count")) > 0))
		return "etcd has more keys than this file. Run 'etcdctl get' without --limit and --count-only";
	if (n > 0 && !any_entry_has(parser->entries, "value"))
		return "no key has a value. Run 'etcdctl get' without --keys-only";
	return NULL;
}

static int read_document(struct json_parser *parser, json_t *root)
{
	const char *problem = detect_format(parser, root);
	if (problem != NULL)
		return key_file_reject(parser->file, &(struct file_key){.line = 1}, "%s", problem);
	parser->lines = calloc(json_array_size(parser->entries) + 1, sizeof *parser->lines);
	if (parser->lines == NULL)
		return ctl_out_of_memory();
	find_lines(parser, json_is_array(root) ? 1 : 2);
	int code = CTL_OK;
	for (size_t k = 0; code == CTL_OK && k < json_array_size(parser->entries); k++)
		code = read_entry(parser, k);
	free(parser->lines);
	if (code == CTL_OK && parser->n_leased > 0)
		ctl_note("skipping keys with an etcd lease, whose TTL is not in the file: %zu. copy-from-etcd copies them",
			 parser->n_leased);
	if (code == CTL_OK && parser->n_with_flags > 0)
		ctl_note("keys that lose their Consul flags, because raft-kv stores only values: %zu", parser->n_with_flags);
	return code;
}

int key_file_parse_json(struct key_file *file)
{
	json_error_t error;
	/* Consul's flags use all 64 bits, which jansson's integers lack. A double is exact for any realistic date in milliseconds. */
	json_t *root =
		json_loadb((const char *)file->text, file->size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
	if (root == NULL && json_error_code(&error) == json_error_out_of_memory)
		return ctl_out_of_memory();
	if (root == NULL) {
		for (char *c = error.text; *c != '\0'; c++) /* The text quotes the file, which must not control the terminal. */
			*c = *c >= ' ' && *c <= '~' ? *c : '?';
		return key_file_reject(file, &(struct file_key){.line = error.line > 0 ? (uint32_t)error.line : 1},
				       "invalid JSON at column %d: %s%s", error.column, error.text,
				       json_error_code(&error) == json_error_invalid_utf8 ? ". Save the file as UTF-8" : "");
	}
	int code = read_document(&(struct json_parser){.file = file}, root);
	json_decref(root);
	return code;
}
