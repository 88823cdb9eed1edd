/* Finds the keys that a prefix covers in the Redis databases, and skips and reports the caches among them. */
#include "daemon/raftctl/verbs/export/databases.h"

#include "common/base/assert.h"
#include "common/host/shell_quote.h"
#include "kv/client/blocking/quoting.h"
#include "kv/format/extended_app_table.h"

struct fixed_string databases_folder_beside(const char *prefix)
{
	const struct fixed_string folder = string_format(KV_DATABASES_FOLDER "%s", prefix);
	const struct bytes word = bytes_of(prefix);
	bool is_covered = strncmp(folder.text, prefix, word.size) == 0;
	return kv_prefix_has_databases(word.data, word.size) && !is_covered ? folder : (struct fixed_string){0};
}

bool databases_contain(struct bytes key)
{
	return kv_database_of_key(key.data, key.size, &(struct kv_database_key){0});
}

static bool is_cache(const struct kv_app_table *apps, const struct kv_database_key *key)
{
	return key->database == KV_CACHE_DATABASE && kv_app_table_has_cache(apps, key->owner, key->owner_size);
}

bool databases_skips_cache(const struct kv_app_table *apps, struct bytes prefix, struct bytes key)
{
	struct kv_database_key parts;
	return kv_database_of_key(key.data, key.size, &parts) && prefix.size < parts.folder_size && is_cache(apps, &parts);
}

void key_ranges_init(struct key_ranges *ranges, const char *prefix)
{
	*ranges = (struct key_ranges){.folder = databases_folder_beside(prefix), .prefixes = {bytes_of(prefix)}, .n = 1};
	const struct bytes folder = bytes_of(ranges->folder.text);
	if (folder.size == 0)
		return;
	const bool is_first = line_compare(&folder, &ranges->prefixes[0]) < 0;
	ranges->prefixes[0] = is_first ? folder : bytes_of(prefix);
	ranges->prefixes[1] = is_first ? bytes_of(prefix) : folder;
	ranges->n = 2;
}

int omitted_caches_skip(struct omitted_caches *omitted, struct state_reader *reader)
{
	uint8_t end[KV_KEY_SIZE_MAX];
	struct kv_database_key key;
	bool is_in_database = kv_database_of_key(reader->item.key, reader->item.key_size, &key);
	raft_assert(is_in_database && omitted->n < KV_APPS_MAX);
	*(char *)mempcpy(omitted->owners[omitted->n++], key.owner, key.owner_size) = '\0';
	return state_reader_seek(reader, (struct bytes){end, kv_prefix_end(reader->item.key, key.folder_size, end)});
}

void omitted_caches_report(const struct omitted_caches *omitted, const char *command)
{
	(void)fflush(stdout); /* The notes follow the keys also in a pipe. raftctl checks stdout before it exits. */
	for (size_t k = 0; k < omitted->n; k++) {
		char folder[KV_DATABASE_FOLDER_SIZE];
		const struct bytes owner = bytes_of(omitted->owners[k]);
		(void)kv_database_folder(owner.data, owner.size, KV_CACHE_DATABASE, folder);
		ctl_note("left out database %u of %s, which is a cache. To export it, run: %s %s", KV_CACHE_DATABASE, key_quote(owner).text,
			 command, shell_quote(folder).text);
	}
}
