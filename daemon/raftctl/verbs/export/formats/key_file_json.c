/*
 * Parses the JSON formats that list keys, and writes the entries of the first one:
 *
 *     raftctl export --json   {"revision", "cluster", "prefix", "keys": [{"key", "value", "expires_ms", "flags", "lock_index"}]}, with
 *                             "key_base64" or "value_base64" for bytes that are not UTF-8, and "revert": true for a past state
 *     raftctl scan --json     [{"key", "revision", "value"}], likewise
 *     consul kv export        [{"key", "flags", "value"}], with the value in base64; a reply of the HTTP API has more fields
 *     etcdctl get -w json     {"header", "kvs": [{"key", "value", "lease"}], "count"}, with key and value in base64
 *
 * Field names are case-insensitive, as in Consul. Unknown fields are rejected, because a misspelt name must not drop a value or a TTL.
 */
#include "common/base/base64.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "common/base/utf8.h"
#include "common/host/fail.h"
#include "common/json/writer.h"
#include "daemon/raftctl/verbs/export/formats/json_document.h"
#include "kv/client/blocking/quoting.h"

#include <stdlib.h>
#include <strings.h>

#define NAMES(...) ((const char *const[]){__VA_ARGS__, NULL})

enum json_format { FORMAT_RAFTCTL, FORMAT_CONSUL, FORMAT_ETCD };

static const char *const *const entry_fields[] = {
	[FORMAT_RAFTCTL] = NAMES("key", "value", "expires_ms", "flags", "lock_index", "key_base64", "value_base64", "revision"),
	[FORMAT_CONSUL] = NAMES("key", "value", "flags", "CreateIndex", "ModifyIndex", "LockIndex", "Session", "namespace", "partition"),
	[FORMAT_ETCD] = NAMES("key", "value", "lease", "create_revision", "mod_revision", "version"),
};

struct json_parser {
	struct key_file *file;
	enum json_format format;
	struct json_list list;
	bool lists_flags;  /* An entry without flags has the flags 0. */
	bool may_be_plain; /* Nothing in the file confirms that its values are in base64. */
	bool has_value;
	size_t n_leased;
};

/* Fields ---------------------------------------------------------------------------------------------- */

static void *find_member(json_t *object, const char *name)
{
	void *member = json_object_iter(object);
	while (member != NULL && strcasecmp(json_object_iter_key(member), name) != 0)
		member = json_object_iter_next(object, member);
	return member;
}

/* A field that is null counts as missing. */
static json_t *field(json_t *object, const char *name)
{
	json_t *value = json_object_iter_value(find_member(object, name));
	return json_is_null(value) ? NULL : value;
}

static int reject_field(const struct key_file *file, const struct file_key *where, const char *name, const char *const *names)
{
	char known[256] = "";
	for (char *end = known; *names != NULL; names++)
		end = stpcpy(stpcpy(end, *names), names[1] != NULL ? ", " : "");
	return key_file_reject(file, where, "a field is unknown: %s. This format has %s", key_quote_short(bytes_of(name), 80).text, known);
}

static int check_fields(const struct key_file *file, const struct file_key *where, json_t *object, const char *const *names)
{
	for (void *member = json_object_iter(object); member != NULL; member = json_object_iter_next(object, member)) {
		const char *name = json_object_iter_key(member), *const *known = names;
		while (*known != NULL && strcasecmp(*known, name) != 0)
			known++;
		if (*known == NULL)
			return reject_field(file, where, name, names);
		if (find_member(object, name) != member)
			return key_file_reject(file, where, "the field \"%s\" appears twice; remove one of the two", name);
	}
	return CTL_OK;
}

/* The number may be in quotes, or end in ".0". A missing field leaves *ret unchanged. */
static int read_number(const struct key_file *file, const struct file_key *where, json_t *object, const char *name, uint64_t *ret)
{
	const json_t *value = field(object, name);
	struct bytes text = json_document_text(file, value);
	if (text.size > 2 && memcmp(text.data + text.size - 2, ".0", 2) == 0)
		text.size -= 2;
	if (value == NULL || line_read_u64(&text, ret))
		return CTL_OK;
	return key_file_reject(file, where, "\"%s\" must be a whole number from 0 to 18446744073709551615", name);
}

/* The result points into the object, where base64 is decoded in place. */
static int read_bytes(const struct key_file *file, const struct file_key *where, json_t *object, const char *name, bool is_base64,
		      struct bytes *ret)
{
	const json_t *value = field(object, name);
	if (!json_is_string(value))
		return key_file_reject(file, where, value == NULL ? "\"%s\" is missing" : "\"%s\" must be a string in double quotes", name);
	*ret = json_document_text(file, value);
	if (is_base64 && !base64_decode((const char *)ret->data, ret->size, (void *)ret->data, &ret->size))
		return key_file_reject(
			file, where,
			"\"%s\" must be in base64 in this format. For plain text, write {\"keys\": [{\"key\": KEY, \"value\": "
			"VALUE}]}",
			name);
	return CTL_OK;
}

/* Reads the field NAME_base64 if it exists, and otherwise NAME. */
static int read_exact_bytes(const struct key_file *file, const struct file_key *where, json_t *object, const char *name, struct bytes *ret)
{
	char exact[32];
	stpcpy(stpcpy(exact, name), "_base64");
	bool is_exact = field(object, exact) != NULL;
	return read_bytes(file, where, object, is_exact ? exact : name, is_exact, ret);
}

/* Entries --------------------------------------------------------------------------------------------- */

static int read_expiry(const struct key_file *file, const json_t *value, struct file_key *key)
{
	struct bytes text = json_document_text(file, value);
	double time_ms = json_is_number(value) ? strtod((const char *)text.data, NULL) : 0;
	if (time_ms < 1 || time_ms > (double)KV_TIME_MAX)
		return key_file_reject(file, key, "\"expires_ms\" must be null, or a number of milliseconds since 1970");
	key->deadline = KV_DEADLINE_AT;
	if (!line_read_u64(&text, &key->time) || key->time > KV_TIME_MAX) /* Scripts compute times with fractions. */
		key->time = time_ms < (double)KV_TIME_MAX ? (uint64_t)time_ms : KV_TIME_MAX;
	return CTL_OK;
}

static int read_own_entry(struct key_file *file, json_t *entry, struct file_key *key)
{
	const json_t *expiry = field(entry, "expires_ms");
	int code = read_exact_bytes(file, key, entry, "key", &key->key);
	if (code == CTL_OK)
		code = read_exact_bytes(file, key, entry, "value", &key->value);
	if (code == CTL_OK)
		code = read_number(file, key, entry, "lock_index", &(uint64_t){0});
	if (code == CTL_OK)
		code = read_number(file, key, entry, "revision", &key->revision);
	if (!file->is_export)
		file->origin.revision = max_u64(file->origin.revision, key->revision);
	key->is_lock = field(entry, "lock_index") != NULL;
	return code == CTL_OK && expiry != NULL ? read_expiry(file, expiry, key) : code;
}

static bool is_text(struct bytes word)
{
	for (size_t k = 0; k < word.size; k++)
		if (word.data[k] < ' ' && word.data[k] != '\t' && word.data[k] != '\n' && word.data[k] != '\r')
			return false;
	return utf8_is_valid(word.data, word.size);
}

static int read_foreign_entry(struct json_parser *parser, json_t *entry, struct file_key *key)
{
	struct key_file *file = parser->file;
	struct bytes lease = json_document_text(file, field(entry, "lease"));
	key->is_skipped = lease.size > 0 && !line_word_is(&lease, "0");
	parser->n_leased += key->is_skipped;
	key->value = bytes_of(""); /* etcd omits an empty value, and Consul can write null. */
	CTL_TRY(read_bytes(file, key, entry, "key", parser->format == FORMAT_ETCD, &key->key));
	if (field(entry, "value") != NULL)
		CTL_TRY(read_bytes(file, key, entry, "value", true, &key->value));
	/* Words such as 8080 and true are valid base64, too. */
	if (parser->may_be_plain && !is_text(key->value))
		return key_file_reject(
			file, key,
			"it is unclear whether the values are in base64, because this one does not decode to text. If they are, "
			"add --format consul. If not, write {\"keys\": [{\"key\": KEY, \"value\": VALUE}]}");
	return CTL_OK;
}

static int read_entry(struct json_parser *parser, json_t *entry, struct file_key *key)
{
	struct key_file *file = parser->file;
	if (!json_is_object(entry))
		return key_file_reject(file, &(struct file_key){.entry = key->entry},
				       "an entry must be an object with \"key\" and \"value\"");
	key->has_flags = parser->lists_flags || field(entry, "flags") != NULL;
	parser->has_value |= find_member(entry, "value") != NULL;
	CTL_TRY(check_fields(file, key, entry, entry_fields[parser->format]));
	CTL_TRY(parser->format == FORMAT_RAFTCTL ? read_own_entry(file, entry, key) : read_foreign_entry(parser, entry, key));
	return read_number(file, key, entry, "flags", &key->flags);
}

/* The key and the value overwrite the entry's text, which is longer than both together. */
static int add_next_entry(struct json_parser *parser)
{
	struct key_file *file = parser->file;
	struct file_key key = {.entry = (uint32_t)file->n_keys + 1, .line = (uint32_t)parser->list.line};
	uint8_t *text = file->text + parser->list.at;
	json_t *entry = json_list_next(file, &parser->list);
	int code = entry != NULL ? read_entry(parser, entry, &key) : CTL_USAGE;
	if (code == CTL_OK) {
		put_bytes(text, key.key.data, key.key.size);
		put_bytes(text + key.key.size, key.value.data, key.value.size);
		key.key.data = text;
		key.value.data = text + key.key.size;
		code = key_file_add(file, &key);
	}
	json_decref(entry);
	return code;
}

/* Documents ------------------------------------------------------------------------------------------- */

static bool any_entry_has(const struct json_parser *parser, const char *const *names)
{
	return json_list_has_field(parser->file, &parser->list, names);
}

/* A list is in Consul's format, unless it has a field that only another format has. */
static void open_list(struct json_parser *parser)
{
	bool detects = parser->file->format == KEY_FILE_DETECT;
	if (detects && any_entry_has(parser, NAMES("create_revision", "mod_revision"))) {
		parser->format = FORMAT_ETCD;
	} else if (detects && any_entry_has(parser, NAMES("revision", "expires_ms", "key_base64", "value_base64"))) {
		parser->format = FORMAT_RAFTCTL;
		parser->file->has_ttls = any_entry_has(parser, NAMES("expires_ms"));
	} else {
		parser->format = FORMAT_CONSUL;
		parser->lists_flags = true;
		parser->may_be_plain = detects && !any_entry_has(parser, NAMES("flags", "ModifyIndex"));
	}
}

static int open_export(struct json_parser *parser, json_t *root)
{
	struct key_file *file = parser->file;
	parser->format = FORMAT_RAFTCTL;
	parser->lists_flags = field(root, "cluster") != NULL; /* An export of version 0.6 has neither flags nor a cluster ID. */
	file->has_ttls = true;
	file->is_export = field(root, "revision") != NULL;
	file->origin.cluster = strtoull((const char *)json_document_text(file, field(root, "cluster")).data, NULL, 16);
	file->origin.reverts = json_is_true(field(root, "revert"));
	int code = check_fields(file, NULL, root, NAMES("keys", "revision", "cluster", "prefix", "prefix_base64", "revert"));
	if (code == CTL_OK && field(root, "prefix") != NULL)
		code = read_exact_bytes(file, NULL, root, "prefix", &file->origin.prefix);
	if (file->origin.prefix.data != NULL)
		file->origin.prefix = key_file_copy(file, file->origin.prefix);
	if (code == CTL_OK && file->origin.prefix.size > 0 && !parser->lists_flags)
		return key_file_reject(file, NULL, "\"prefix\" only describes an export. To add a prefix to the keys, use --prefix");
	return code == CTL_OK ? read_number(file, NULL, root, "revision", &file->origin.revision) : code;
}

static int open_etcd_reply(struct json_parser *parser, json_t *root)
{
	const struct key_file *file = parser->file;
	uint64_t count = 0;
	parser->format = FORMAT_ETCD;
	CTL_TRY(check_fields(file, NULL, root, NAMES("header", "kvs", "more", "count")));
	CTL_TRY(read_number(file, NULL, root, "count", &count));
	if (json_is_true(field(root, "more")) || (!parser->list.has_next && count > 0))
		return key_file_reject(file, NULL, "etcd has more keys than this file. Run 'etcdctl get' without --limit and --count-only");
	return CTL_OK;
}

/* json_document_load_outline takes the first array for the list of entries, so no other field may be an array. */
static int check_single_list(const struct key_file *file, json_t *root)
{
	for (void *member = json_object_iter(root); member != NULL; member = json_object_iter_next(root, member)) {
		const char *name = json_object_iter_key(member);
		if (json_is_array(json_object_iter_value(member)) && strcasecmp(name, "keys") != 0 && strcasecmp(name, "kvs") != 0)
			return key_file_reject(file, NULL, "\"%s\" must not be a list", name);
	}
	return CTL_OK;
}

/* Sets parser->format. */
static int open_document(struct json_parser *parser, json_t *root)
{
	if (json_is_array(root)) {
		open_list(parser);
		return CTL_OK;
	}
	if (parser->file->format == KEY_FILE_CONSUL)
		return key_file_reject(parser->file, NULL, "Consul's format is a list, but this JSON is an object. Leave out --format");
	if (json_is_array(field(root, "keys")))
		return open_export(parser, root);
	if (json_is_array(field(root, "kvs")) || (field(root, "kvs") == NULL && field(field(root, "header"), "raft_term") != NULL))
		return open_etcd_reply(parser, root);
	return key_file_reject(
		parser->file, NULL,
		"this is not the JSON of 'raftctl export', 'consul kv export' or 'etcdctl get -w json'. To store an object of "
		"settings as keys, add --format json --prefix PREFIX");
}

static int read_entries(struct json_parser *parser)
{
	const struct key_file *file = parser->file;
	while (parser->list.has_next)
		CTL_TRY(add_next_entry(parser));
	if (file->n_keys == 0)
		return CTL_OK;
	if ((parser->format == FORMAT_ETCD || parser->may_be_plain) && !parser->has_value)
		return key_file_reject(file, NULL, "no key has a value. %s",
				       parser->may_be_plain ? "To store empty values, add --format consul"
							    : "Run 'etcdctl get' without --keys-only");
	if (parser->may_be_plain)
		ctl_note("decoding the values from base64, as 'consul kv import' does");
	if (parser->n_leased > 0)
		ctl_note("skipping keys with an etcd lease, whose TTL is not in the file: %zu. 'copy-from-etcd --leases' copies them",
			 parser->n_leased);
	return CTL_OK;
}

int key_file_parse_json(struct key_file *file)
{
	struct json_parser parser = {.file = file};
	json_t *root = json_document_load_outline(file, &parser.list);
	int code = root != NULL ? open_document(&parser, root) : CTL_USAGE;
	if (code == CTL_OK)
		code = check_single_list(file, root);
	if (code == CTL_OK)
		code = read_entries(&parser);
	json_decref(root);
	return code;
}

/* Writing --------------------------------------------------------------------------------------------- */

/* Flags are a string, because jq and JavaScript round the large numbers by which Consul's clients recognise their locks. */
void key_file_write_json_entry(FILE *out, const struct file_key *key)
{
	struct json json = {.file = out};
	json_begin_object(&json, NULL);
	json_bytes(&json, "key", key->key.data, key->key.size);
	json_bytes(&json, "value", key->value.data, key->value.size);
	json_u64_or_null(&json, "expires_ms", key->time != 0, key->time);
	if (key->flags != 0)
		json_u64_string(&json, "flags", key->flags);
	if (key->is_lock)
		json_u64(&json, "lock_index", 0);
	json_end_object(&json);
}
