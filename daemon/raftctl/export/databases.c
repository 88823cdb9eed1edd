/* See databases.h. */
#include "daemon/raftctl/export/databases.h"

#include "common/base/assert.h"
#include "kv/format/extended_app_table.h"

#include <stdlib.h>

struct omitted_owner {
	char prefix[KV_DATABASE_OWNER_MAX + 1];
	size_t prefix_size;
	unsigned databases; /* Bit N stands for database N. A cache has no bit. */
	bool has_cache;
};

struct fixed_string databases_folder_beside(const char *prefix)
{
	const struct fixed_string folder = string_format(KV_DATABASES_FOLDER "%s", prefix);
	const struct line_word word = word_of(prefix);
	bool is_covered = strncmp(folder.text, prefix, word.size) == 0;
	return kv_prefix_has_databases(word.data, word.size) && !is_covered ? folder : (struct fixed_string){0};
}

bool databases_contain(struct line_word key)
{
	return kv_database_of_key(key.data, key.size, &(struct kv_database_key){0});
}

static bool is_cache(const struct kv_app_table *apps, const struct kv_database_key *key)
{
	return key->database == KV_CACHE_DATABASE && kv_app_table_has_cache(apps, key->owner, key->owner_size);
}

bool databases_skips_cache(const struct kv_app_table *apps, struct line_word prefix, struct line_word key)
{
	struct kv_database_key parts;
	return kv_database_of_key(key.data, key.size, &parts) && prefix.size < parts.folder_size && is_cache(apps, &parts);
}

/* Finding the omitted databases ----------------------------------------------------------------------- */

void omitted_databases_init(struct omitted_databases *omitted, const char *prefix)
{
	*omitted = (struct omitted_databases){.prefix = prefix, .folder = databases_folder_beside(prefix)};
}

void omitted_databases_free(struct omitted_databases *omitted)
{
	free(omitted->owners);
	omitted->owners = NULL;
	omitted->n_owners = omitted->capacity = 0;
}

struct line_word omitted_databases_start(const struct omitted_databases *omitted)
{
	return word_of(omitted->folder.text[0] != '\0' ? omitted->folder.text : omitted->prefix);
}

/* The databases of one prefix are neighbours in key order, so only the last row can be that prefix's. Returns NULL if memory is short. */
static struct omitted_owner *find_or_add_owner(struct omitted_databases *omitted, const struct kv_database_key *key)
{
	struct omitted_owner *owner = omitted->n_owners > 0 ? &omitted->owners[omitted->n_owners - 1] : NULL;
	if (owner != NULL && owner->prefix_size == key->owner_size && memcmp(owner->prefix, key->owner, key->owner_size) == 0)
		return owner;
	if (omitted->owners == NULL || omitted->n_owners == omitted->capacity) {
		size_t capacity = (2 * omitted->capacity) + 16;
		struct omitted_owner *owners = reallocarray(omitted->owners, capacity, sizeof *owners);
		if (owners == NULL)
			return NULL;
		omitted->owners = owners;
		omitted->capacity = capacity;
	}
	owner = &omitted->owners[omitted->n_owners++];
	*owner = (struct omitted_owner){.prefix_size = key->owner_size};
	memcpy(owner->prefix, key->owner, key->owner_size);
	return owner;
}

int omitted_databases_skip(struct omitted_databases *omitted, struct state_reader *reader)
{
	uint8_t end[KV_KEY_SIZE_MAX];
	struct kv_database_key key;
	bool is_in_database = kv_database_of_key(reader->item.key, reader->item.key_size, &key);
	raft_assert(is_in_database);
	struct omitted_owner *owner = find_or_add_owner(omitted, &key);
	if (owner == NULL)
		return ctl_out_of_memory();
	if (is_cache(&reader->apps, &key))
		owner->has_cache = true;
	else
		owner->databases |= 1U << key.database;
	return state_reader_seek(reader, (struct line_word){end, kv_prefix_end(reader->item.key, key.folder_size, end)});
}

int omitted_databases_find(struct omitted_databases *omitted, struct state_reader *reader)
{
	const struct line_word folder = word_of(omitted->folder.text), prefix = word_of(omitted->prefix);
	const struct kv_item *item = &reader->item;
	int code = CTL_OK;
	omitted->n_owners = 0;
	if (folder.size == 0)
		return CTL_OK;
	while (code == CTL_OK && key_has_prefix(item->key, item->key_size, folder)) {
		bool is_in_database = databases_contain((struct line_word){item->key, item->key_size});
		code = is_in_database ? omitted_databases_skip(omitted, reader) : state_reader_next(reader);
	}
	if (code != CTL_OK)
		return code;
	return line_compare(&folder, &prefix) < 0 ? state_reader_seek(reader, prefix) : state_reader_rewind(reader, prefix);
}

/* Naming them ----------------------------------------------------------------------------------------- */

static struct quoted_key quote_owner(const struct omitted_owner *owner)
{
	return key_quote((struct line_word){(const uint8_t *)owner->prefix, owner->prefix_size});
}

static void report_databases(const struct omitted_owner *owner)
{
	const char *separator = __builtin_popcount(owner->databases) > 1 ? "  databases " : "  database ";
	for (unsigned database = 1; database < KV_DATABASES; database++) {
		if ((owner->databases & (1U << database)) == 0)
			continue;
		(void)fprintf(stderr, "%s%u", separator, database);
		separator = ", ";
	}
	(void)fprintf(stderr, " of %s\n", quote_owner(owner).text);
}

static void report_cache(const struct omitted_owner *owner, const char *command)
{
	char folder[KV_DATABASE_FOLDER_SIZE];
	(void)kv_database_folder((const uint8_t *)owner->prefix, owner->prefix_size, KV_CACHE_DATABASE, folder);
	ctl_note("left out database %u of %s, which is a cache. To export it, run: %s %s", KV_CACHE_DATABASE, quote_owner(owner).text,
		 command, shell_quote(folder).text);
}

void omitted_databases_report(const struct omitted_databases *omitted, const char *command)
{
	bool has_title = false;
	(void)fflush(stdout); /* The notes follow the keys also in a pipe. raftctl checks stdout before it exits. */
	for (size_t k = 0; k < omitted->n_owners; k++) {
		if (omitted->owners[k].databases == 0)
			continue;
		if (!has_title)
			ctl_note("left out these Redis databases, whose keys are stored outside the prefix:");
		has_title = true;
		report_databases(&omitted->owners[k]);
	}
	if (has_title)
		ctl_note("to export them, run: %s %s", command, shell_quote(omitted->folder.text).text);
	for (size_t k = 0; k < omitted->n_owners; k++)
		if (omitted->owners[k].has_cache)
			report_cache(&omitted->owners[k], command);
}
