/*
 * The conversion first surveys all keys, because a gateway may have used any prefix, and because nothing may change if the leases do not
 * fit. It then converts the four folders of each prefix. A key whose value no gateway can have written is left alone.
 */
#include "kv/store/http/convert.h"

#include "common/base/assert.h"
#include "common/base/byte_slice.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "kv/store/anchor.h"
#include "kv/format/http_layout.h"

#define SESSION_ID_SIZE 36u
/* The events of more side keys could exceed the memory of the change history, so watchers must then read the keys again. */
#define REPORTED_KEYS_MAX 10000u
#define SURVEYED_KEYS_PER_EFFORT 8u
#define EFFORT_PER_PROGRESS 4096u

struct full_key {
	size_t size;
	uint8_t bytes[KV_KEY_SIZE_MAX];
};

struct conversion {
	struct kv_store *store;
	uint64_t time_ms;
	struct bytes prefix;  /* the prefix of the socket whose keys are being read */
	struct kv_tree roots; /* The keys of this tree are the prefixes that have side keys, each followed by KV_RESERVED_FOLDER. */
	uint64_t surveyed, side_keys, leases;
	uint64_t reported_effort;
};

/* The work grows with the store. If a watchdog ended it, every member would fail at this entry again after each start. */
static void report_progress(struct conversion *conversion)
{
	const struct kv_store *store = conversion->store;

	if (store->on_progress == NULL || store->effort - conversion->reported_effort < EFFORT_PER_PROGRESS)
		return;
	conversion->reported_effort = store->effort;
	store->on_progress();
}

/* Reading side keys ------------------------------------------------------------------------------------- */

static void make_key(const struct conversion *conversion, enum kv_http_folder folder, struct bytes name, struct full_key *ret_key)
{
	const char *middle = kv_http_folder_name(folder);
	size_t middle_size = strlen(middle);

	ret_key->size = conversion->prefix.size + middle_size + name.size;
	raft_assert(ret_key->size <= sizeof ret_key->bytes);
	put_bytes(ret_key->bytes, conversion->prefix.data, conversion->prefix.size);
	put_bytes(ret_key->bytes + conversion->prefix.size, (const uint8_t *)middle, middle_size);
	put_bytes(ret_key->bytes + conversion->prefix.size + middle_size, name.data, name.size);
}

static const struct kv_record *find(const struct conversion *conversion, enum kv_http_folder folder, struct bytes name)
{
	struct full_key key;

	make_key(conversion, folder, name, &key);
	return kv_tree_find(conversion->store->tree.root, key.bytes, key.size);
}

static struct bytes value_of(const struct kv_record *record)
{
	return (struct bytes){kv_record_value(record), kv_record_value_size(record)};
}

static struct bytes next_word(struct bytes *text)
{
	const uint8_t *space = memchr(text->data, ' ', text->size);
	struct bytes word = {text->data, space != NULL ? (size_t)(space - text->data) : text->size};
	size_t used = word.size + (space != NULL);

	*text = (struct bytes){text->data + used, text->size - used};
	return word;
}

static bool next_number(struct bytes *text, uint64_t *ret_number)
{
	struct bytes word = next_word(text);

	*ret_number = 0;
	for (size_t k = 0; k < word.size; k++) {
		unsigned digit = word.data[k] - (unsigned)'0';

		if (digit > 9 || *ret_number > (UINT64_MAX - digit) / 10)
			return false;
		*ret_number = *ret_number * 10 + digit;
	}
	return word.size > 0;
}

/* The record of a session begins with LIFE_MS DELAY_MS. */
static bool parse_session(struct bytes text, struct kv_attributes *ret_anchor)
{
	uint64_t life_ms, delay_ms;

	if (!next_number(&text, &life_ms) || !next_number(&text, &delay_ms) || life_ms > KV_CLIENT_LEASE_MAX_MS ||
	    delay_ms > KV_LEASE_DELAY_MAX_MS)
		return false;
	*ret_anchor = (struct kv_attributes){.attachment = KV_ATTACH_ANCHOR, .ttl_ms = (uint32_t)life_ms, .delay_ms = (uint16_t)delay_ms};
	return true;
}

/* A meta record is FLAGS LOCK_INDEX, followed by SESSION LIFE_MS if the key is held. LIFE_MS is 0 unless the key ends with its session. */
static bool parse_meta(struct bytes text, struct kv_attributes *ret_attributes)
{
	uint64_t life_ms;

	*ret_attributes = (struct kv_attributes){.flags = 0};
	if (!next_number(&text, &ret_attributes->flags) || !next_number(&text, &ret_attributes->lock_index))
		return false;
	struct bytes holder = next_word(&text);
	if (holder.size == SESSION_ID_SIZE && next_number(&text, &life_ms)) {
		kv_set_lock_index(ret_attributes, ret_attributes->lock_index);
		ret_attributes->holder = holder.data;
		ret_attributes->holder_size = SESSION_ID_SIZE;
		ret_attributes->attachment = life_ms != 0 ? KV_ATTACH_DELETE : KV_ATTACH_DETACH;
	}
	return true;
}

/* The survey --------------------------------------------------------------------------------------------- */

/* Each session needs a lease, and so does each lock-delay whose session has ended. */
static bool needs_lease(const struct conversion *conversion, enum kv_http_folder folder, const struct kv_record *record)
{
	struct kv_attributes anchor;

	if (folder != KV_HTTP_WAIT || kv_record_value_size(record) != SESSION_ID_SIZE)
		return folder == KV_HTTP_ID;
	const struct kv_record *session = find(conversion, KV_HTTP_ID, value_of(record));
	return session == NULL || !parse_session(value_of(session), &anchor);
}

static void survey(struct conversion *conversion)
{
	struct kv_path path, root;

	kv_tree_seek(conversion->store->tree.root, NULL, 0, &path);
	for (bool more = kv_path_settle(&path); more; more = kv_path_next(&path)) {
		const struct kv_record *record = kv_path_record(&path);
		const uint8_t *key = conversion->prefix.data = kv_record_key(record);

		kv_path_prefetch_ahead(&path);
		conversion->store->effort += ++conversion->surveyed % SURVEYED_KEYS_PER_EFFORT == 0;
		report_progress(conversion);
		enum kv_http_folder folder = kv_http_folder_of(key, kv_record_key_size(record), &conversion->prefix.size);
		if (folder > KV_HTTP_LOCK)
			continue;
		conversion->side_keys++;
		conversion->leases += needs_lease(conversion, folder, record);
		size_t root_size = conversion->prefix.size + strlen(KV_RESERVED_FOLDER);
		kv_tree_seek(conversion->roots.root, key, root_size, &root);
		if (!root.found)
			(void)kv_tree_put(&conversion->roots, &root, key, root_size, &(struct kv_content){.revision = 0});
	}
}

/* Writing ------------------------------------------------------------------------------------------------ */

static void report(struct kv_store *store, enum kv_event_kind kind, const struct full_key *key)
{
	kv_changes_record(
		&store->changes,
		&(struct kv_event){.index = store->applied, .kind = (uint8_t)kind, .key = key->bytes, .key_size = (uint16_t)key->size});
}

static void put(const struct conversion *conversion, enum kv_http_folder folder, struct bytes name, const struct kv_content *content)
{
	struct full_key key;
	struct kv_path path;

	make_key(conversion, folder, name, &key);
	kv_tree_seek(conversion->store->tree.root, key.bytes, key.size, &path);
	kv_store_write_reported(conversion->store, &path, key.bytes, key.size, content);
}

/* The survey has counted the leases, so this fails only if a side key of one prefix has removed a session of another. */
static bool put_anchor(const struct conversion *conversion, enum kv_http_folder folder, struct bytes name, struct kv_content *content)
{
	struct kv_leases *leases = &conversion->store->leases;

	if (!kv_leases_can_grant(leases, 1))
		return false;
	content->lease = kv_leases_grant(leases, conversion->time_ms, content->attributes.ttl_ms, content->attributes.delay_ms > 0, 0);
	put(conversion, folder, name, content);
	return true;
}

static uint64_t lease_of_session(const struct conversion *conversion, const uint8_t *id)
{
	return kv_anchor_lease(conversion->store, find(conversion, KV_HTTP_SESSION, (struct bytes){id, SESSION_ID_SIZE}));
}

/* Each of the next functions converts the side key `side`, and returns true if that key is no longer needed. */

static bool convert_session(const struct conversion *conversion, struct bytes id, const struct kv_record *side)
{
	struct kv_content content = kv_store_content(conversion->store, side);

	content.deadline = 0;
	return id.size == SESSION_ID_SIZE && parse_session(value_of(side), &content.attributes) &&
	       put_anchor(conversion, KV_HTTP_SESSION, id, &content);
}

/* A gateway of 0.6 leaves the release of an expired lock to the next reader. */
static void complete_release(struct kv_store *store, struct kv_path *path, const struct full_key *key, struct kv_content *content)
{
	if (content->attributes.attachment == KV_ATTACH_DELETE) {
		report(store, KV_EVENT_EXPIRE, key);
		kv_store_remove(store, path);
		return;
	}
	content->attributes.attachment = KV_ATTACH_NONE;
	content->attributes.holder_size = 0;
	content->revision = store->applied;
	kv_store_write_reported(store, path, key->bytes, key->size, content);
}

static bool convert_meta(const struct conversion *conversion, struct bytes name, const struct kv_record *side)
{
	struct kv_store *store = conversion->store;
	struct kv_attributes attributes;
	struct full_key key;
	struct kv_path path;

	if (!parse_meta(value_of(side), &attributes))
		return false;
	make_key(conversion, KV_HTTP_NO_FOLDER, name, &key);
	kv_tree_seek(store->tree.root, key.bytes, key.size, &path);
	if (!path.found)
		return true;
	struct kv_content content = kv_store_content(store, kv_path_record(&path));
	if (content.revision != kv_record_revision(side) || content.lease != 0)
		return true; /* Another protocol has written the key since, which has reset its flags and broken its lock. */
	content.attributes = attributes;
	if (attributes.holder_size > 0 && find(conversion, KV_HTTP_LOCK, name) != NULL)
		content.lease = lease_of_session(conversion, attributes.holder);
	if (attributes.holder_size > 0 && content.lease == 0) {
		complete_release(store, &path, &key, &content);
		return true;
	}
	/* A key under a client lease has no TTL, because no renewal would extend it. */
	if (content.lease != 0 && content.deadline != 0) {
		content.deadline = 0;
		report(store, KV_EVENT_TIMELESS, &key);
	}
	kv_store_write(store, &path, key.bytes, key.size, &content);
	return true;
}

static bool convert_delay(const struct conversion *conversion, struct bytes name, const struct kv_record *side)
{
	struct kv_store *store = conversion->store;
	struct kv_content content = {.value = kv_record_value(side), .value_size = kv_record_value_size(side), .revision = store->applied};
	uint64_t deadline = kv_store_deadline(store, side);

	if (content.value_size != SESSION_ID_SIZE)
		return false;
	uint64_t lease = lease_of_session(conversion, content.value);
	const struct kv_record *locked = find(conversion, KV_HTTP_NO_FOLDER, name);
	if (lease != 0 && locked != NULL && kv_record_lease(locked) == lease) {
		content.attributes.attachment = KV_ATTACH_LINGER;
		kv_anchor_attach(store, lease, &content);
		put(conversion, KV_HTTP_LAST, name, &content);
	}
	if (lease != 0 || deadline <= conversion->time_ms)
		return true;
	/* The delay is running, and becomes a lease of its own. */
	content.attributes.attachment = KV_ATTACH_ANCHOR;
	content.attributes.ttl_ms = (uint32_t)min_u64(deadline - conversion->time_ms, KV_CLIENT_LEASE_MAX_MS);
	return put_anchor(conversion, KV_HTTP_LAST, name, &content);
}

static bool convert_lock(const struct conversion *conversion, struct bytes name, const struct kv_record *side)
{
	(void)conversion;
	(void)name;
	return kv_record_value_size(side) == SESSION_ID_SIZE;
}

/* Replaces `key` with the next key that shares its first `folder_size` bytes, and returns that record, or NULL. */
static const struct kv_record *advance(const struct kv_store *store, size_t folder_size, struct full_key *key)
{
	struct kv_path path;

	kv_tree_seek(store->tree.root, key->bytes, key->size, &path);
	if (!(path.found ? kv_path_next(&path) : kv_path_settle(&path)))
		return NULL;
	const struct kv_record *record = kv_path_record(&path);
	key->size = kv_record_key_size(record);
	if (key->size < folder_size || memcmp(kv_record_key(record), key->bytes, folder_size) != 0)
		return NULL;
	memcpy(key->bytes, kv_record_key(record), key->size);
	return record;
}

static void convert_folder(struct conversion *conversion, enum kv_http_folder folder,
			   bool (*convert)(const struct conversion *conversion, struct bytes name, const struct kv_record *side))
{
	struct kv_store *store = conversion->store;
	const struct kv_record *side;
	struct full_key key;
	struct kv_path path;

	make_key(conversion, folder, (struct bytes){.size = 0}, &key);
	size_t folder_size = key.size;
	while ((side = advance(store, folder_size, &key)) != NULL) {
		kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * key.size);
		report_progress(conversion);
		if (!convert(conversion, (struct bytes){key.bytes + folder_size, key.size - folder_size}, side))
			continue;
		report(store, KV_EVENT_DELETE, &key);
		kv_tree_seek(store->tree.root, key.bytes, key.size, &path);
		kv_store_remove(store, &path);
	}
}

static void convert_prefixes(struct conversion *conversion)
{
	struct kv_path path;

	kv_tree_seek(conversion->roots.root, NULL, 0, &path);
	for (bool more = kv_path_settle(&path); more; more = kv_path_next(&path)) {
		const struct kv_record *root = kv_path_record(&path);

		conversion->prefix = (struct bytes){kv_record_key(root), kv_record_key_size(root) - strlen(KV_RESERVED_FOLDER)};
		/* A meta key needs the lease of its session and its lock key, and a delay needs the lease of the locked key. */
		convert_folder(conversion, KV_HTTP_ID, convert_session);
		convert_folder(conversion, KV_HTTP_META, convert_meta);
		convert_folder(conversion, KV_HTTP_WAIT, convert_delay);
		convert_folder(conversion, KV_HTTP_LOCK, convert_lock);
	}
}

struct kv_reply kv_http_convert(struct kv_store *store, uint64_t time_ms)
{
	struct conversion conversion = {.store = store, .time_ms = time_ms, .reported_effort = store->effort};

	if (store->http_converted)
		return (struct kv_reply){.status = KV_OK};
	survey(&conversion);
	if (kv_leases_can_grant(&store->leases, conversion.leases)) {
		if (conversion.side_keys > REPORTED_KEYS_MAX)
			kv_changes_begin_after(&store->changes, store->applied);
		convert_prefixes(&conversion);
		store->http_converted = store->extended = true;
	}
	kv_node_unref(conversion.roots.root);
	return (struct kv_reply){.status = store->http_converted ? KV_OK : KV_NOT_FOUND, .revision = conversion.side_keys};
}
