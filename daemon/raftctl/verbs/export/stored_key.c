/* Converts the items of the store into the keys of a file, and visits those that an export contains. */
#include "daemon/raftctl/verbs/export/stored_key.h"

struct stored_key stored_key_of(const struct kv_item *item, const struct side_keys *side_keys)
{
	const struct bytes key = {item->key, item->key_size};
	const struct side_state side = side_keys_describe(side_keys, key, item->revision);
	bool is_reserved = side_keys_is_reserved(key);
	bool ends_with_lease = item->lease != 0 && item->attributes.attachment != KV_ATTACH_DETACH;
	return (struct stored_key){.content = {.key = key,
					       .value = {item->value, item->value_size},
					       .flags = side.flags != 0 ? side.flags : item->attributes.flags,
					       .revision = item->revision,
					       .deadline = item->deadline != 0 ? KV_DEADLINE_AT : KV_DEADLINE_NONE,
					       .time = item->deadline,
					       .is_lock = item->attributes.lock_index != 0},
				   .is_held = is_reserved || side.is_held || item->lease != 0,
				   .is_ephemeral = is_reserved || side.is_ephemeral || ends_with_lease};
}

int stored_keys_export(struct state_reader *reader, struct bytes prefix, struct omitted_caches *omitted,
		       int (*visit)(void *arg, const struct file_key *key), void *arg)
{
	struct side_keys side_keys = {0};
	int code = state_reader_seek(reader, prefix);
	if (code == CTL_OK)
		code = side_keys_read(&side_keys, reader, prefix);
	while (code == CTL_OK && key_has_prefix(reader->item.key, reader->item.key_size, prefix)) {
		const struct stored_key key = stored_key_of(&reader->item, &side_keys);
		if (omitted != NULL && databases_skips_cache(&reader->apps, prefix, key.content.key)) {
			code = omitted_caches_skip(omitted, reader);
			continue;
		}
		code = key.is_ephemeral ? CTL_OK : visit(arg, &key.content);
		if (code == CTL_OK)
			code = state_reader_next(reader);
	}
	side_keys_free(&side_keys);
	return code;
}
