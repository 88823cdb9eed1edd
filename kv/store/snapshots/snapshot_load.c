/*
 * Loads a serialized snapshot into a new store.
 *
 * The input may come from a corrupted file or a hostile peer, so every field is validated. Memory is allocated only for the item being
 * read, never for a count that the input merely announces. The loader collects one part of the format at a time. When a part is
 * complete, it is validated and determines which part comes next.
 */
#include "kv/store/snapshots/snapshot_stream.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/entry.h"
#include "common/base/hash.h"
#include "kv/format/extended_app_table.h"
#include "kv/store/anchor.h"
#include "kv/store/snapshots/snapshot_format.h"
#include "kv/store/state.h"
#include "kv/format/transaction.h"
#include "kv/store/tree/tree_build.h"

#include <stdlib.h>

_Static_assert(KV_REVISION_MAX < KV_TREE_BUILD_KEYS_MAX, "the builder accepts as many keys as there can be revisions");

/* A loaded record's share of the nodes, which are three quarters full. */
#define SLOT_MEMORY (KV_SLOT_MEMORY / 2)
/* The memory for one record of the expiry or lease index, without the key, plus the space to sort the record. */
#define INDEX_MEMORY (48 + 2 * sizeof(struct kv_due))

struct kv_store_loader {
	struct kv_store *store;
	struct kv_tree_builder builder;
	XXH3_state_t *checksum; /* running checksum of all bytes before the trailer */
	int result;
	uint64_t applied_min, applied_max; /* the allowed range for the snapshot's last applied index */
	uint64_t offset;		   /* number of input bytes consumed so far */
	uint64_t item_offset;		   /* input offset at which the current item starts, for error reports */
	enum kv_snapshot_part part;
	uint8_t *bytes; /* destination buffer for the current part */
	size_t have, size;
	uint64_t keys_left;
	uint32_t sessions_left;
	uint32_t results_left;
	uint16_t version;
	struct kv_tree_builder results; /* builds the tree of cached transaction results */
	struct kv_session session;	/* the session whose replies are being read */
	uint64_t reply;			/* sequence number of the next reply to read */
	uint64_t last_results;		/* log index of the most recently read transaction results */
	struct kv_record *record;	/* the record being filled with a key and value, or with transaction results */
	const struct kv_record *last;
	uint64_t key_memory, memory_max;
	bool only_measures;
	uint32_t leases_left;
	uint32_t apps_size; /* the size of the table of applications, until it has been read */
	uint64_t live_anchors;
	bool leases_read;
	struct due_list {
		struct kv_due *due;
		size_t n, capacity;
	} deadlines, leased;			/* the keys that have a TTL, and the keys that have a lease */
	uint8_t buf[KV_EXTENDED_APPS_SIZE_MAX]; /* The table is the largest part, except for records and results. */
};

const char *kv_load_result_name(int result)
{
	static const char *const names[] = {
		[KV_LOAD_OK] = "ok",
		[KV_LOAD_SHORT] = "it is truncated",
		[KV_LOAD_LONG] = "it has extra bytes after its end",
		[KV_LOAD_MAGIC] = "it is not a snapshot",
		[KV_LOAD_VERSION] = "a newer version wrote it",
		[KV_LOAD_RESERVED] = "a reserved field is not zero",
		[KV_LOAD_COUNTS] = "a count is wrong",
		[KV_LOAD_SESSION] = "a session is invalid",
		[KV_LOAD_SESSION_ORDER] = "sessions are out of order",
		[KV_LOAD_REPLY] = "a cached reply is invalid",
		[KV_LOAD_RECORD] = "a key, value, revision or expiry time is out of range",
		[KV_LOAD_KEY_ORDER] = "keys are out of order",
		[KV_LOAD_CHECKSUM] = "the checksum is wrong",
		[KV_LOAD_HASH] = "the hash of the state is wrong",
		[KV_LOAD_MEMORY] = "out of memory",
		[KV_LOAD_APPLIED] = "it belongs to another log index",
		[KV_LOAD_RESULTS] = "the cached results of a transaction are invalid",
		[KV_LOAD_LEASE] = "a lease is invalid",
		[KV_LOAD_APPS] = "the table of applications is invalid",
	};

	_Static_assert(sizeof(names) / sizeof(names[0]) == KV_LOAD_APPS + 1, "each has a name");
	return result >= 0 && (size_t)result < sizeof(names) / sizeof(names[0]) ? names[result] : NULL;
}

/* Choosing the next part to read -------------------------------------------------------------------------- */

static void expect(struct kv_store_loader *loader, enum kv_snapshot_part part, uint8_t *bytes, size_t size)
{
	raft_assert(bytes != loader->buf || size <= sizeof(loader->buf));
	loader->part = part;
	loader->bytes = bytes;
	loader->have = 0;
	loader->size = size;
}

static void expect_item(struct kv_store_loader *loader, enum kv_snapshot_part part, size_t size)
{
	loader->item_offset = loader->offset;
	expect(loader, part, loader->buf, size);
}

static void expect_next_item(struct kv_store_loader *loader)
{
	if (loader->sessions_left > 0)
		expect_item(loader, KV_SNAPSHOT_SESSION,
			    loader->version == KV_SNAPSHOT_VERSION ? KV_SNAPSHOT_SESSION_SIZE : KV_SNAPSHOT_SESSION_SIZE_NONCE);
	else if (loader->results_left > 0)
		expect_item(loader, KV_SNAPSHOT_RESULTS, KV_SNAPSHOT_RESULTS_OFFSET_BYTES);
	else if (loader->version >= KV_SNAPSHOT_VERSION_LEASES && !loader->leases_read)
		expect_item(loader, KV_SNAPSHOT_LEASES, kv_snapshot_leases_size(loader->version));
	else if (loader->leases_left > 0)
		expect_item(loader, KV_SNAPSHOT_LEASE, kv_snapshot_lease_size(loader->version));
	else if (loader->apps_size > 0)
		expect_item(loader, KV_SNAPSHOT_APPS, loader->apps_size);
	else if (loader->keys_left > 0)
		expect_item(loader, KV_SNAPSHOT_RECORD, KV_RECORD_IMAGE_OFFSET_KEY);
	else
		expect_item(loader, KV_SNAPSHOT_END, KV_SNAPSHOT_END_SIZE);
}

/* Validating and storing complete parts -------------------------------------------------------------------- */

static int load_header(struct kv_store_loader *loader)
{
	const uint8_t *bytes = loader->buf;
	uint64_t applied = get_le64(bytes + KV_SNAPSHOT_OFFSET_APPLIED);
	uint64_t keys = get_le64(bytes + KV_SNAPSHOT_OFFSET_KEYS);
	uint32_t sessions = get_le32(bytes + KV_SNAPSHOT_OFFSET_SESSIONS);
	uint32_t results = get_le32(bytes + KV_SNAPSHOT_OFFSET_RESULTS);

	if (memcmp(bytes + KV_SNAPSHOT_OFFSET_MAGIC, KV_SNAPSHOT_MAGIC, strlen(KV_SNAPSHOT_MAGIC)) != 0)
		return KV_LOAD_MAGIC;
	uint16_t version = get_le16(bytes + KV_SNAPSHOT_OFFSET_VERSION);
	if (version < KV_SNAPSHOT_VERSION || version > KV_SNAPSHOT_VERSION_LAG)
		return KV_LOAD_VERSION;
	if (get_le16(bytes + KV_SNAPSHOT_OFFSET_RESERVED) != 0 || (version < KV_SNAPSHOT_VERSION_TRANSACTIONS && results != 0))
		return KV_LOAD_RESERVED;
	/* Reject impossible counts. Each log entry can create at most one session or KV_STEPS_MAX keys. */
	if (applied > KV_REVISION_MAX || sessions > KV_SESSIONS_MAX || sessions > applied || keys > KV_REVISION_MAX ||
	    (keys + KV_STEPS_MAX - 1) / KV_STEPS_MAX > applied - sessions)
		return KV_LOAD_COUNTS;
	if (results > applied - sessions || !kv_result_cache_fits(results, 0))
		return KV_LOAD_COUNTS;
	if (applied < loader->applied_min || applied > loader->applied_max)
		return KV_LOAD_APPLIED;
	loader->store->applied = applied;
	kv_changes_loaded(loader->store, loader->applied_max < KV_REVISION_MAX ? loader->applied_max : applied);
	loader->sessions_left = sessions;
	loader->results_left = results;
	loader->version = version;
	loader->keys_left = keys;
	kv_tree_builder_init(&loader->results, results);
	kv_tree_builder_init(&loader->builder, keys);
	expect_next_item(loader);
	return KV_LOAD_OK;
}

/* Returns true if the session's numbers are consistent with each other and with the last applied index. */
static bool is_session_valid(const struct kv_session *session, uint64_t applied)
{
	if (session->id == 0 || session->used < session->id || session->used > applied)
		return false;
	/* A session cannot have more requests than there are log entries between its opening and its last use. */
	if (session->last > session->used - session->id)
		return false;
	if (session->acknowledged == 0 || session->acknowledged > session->last + 1)
		return false;
	return kv_session_kept(session) <= KV_SESSION_WINDOW;
}

static int complete_session(struct kv_store_loader *loader)
{
	if (!kv_sessions_restore(&loader->store->sessions, &loader->session))
		return KV_LOAD_MEMORY;
	loader->session.ring = NULL;
	loader->sessions_left--;
	expect_next_item(loader);
	return KV_LOAD_OK;
}

static void expect_replies(struct kv_store_loader *loader)
{
	uint64_t left = loader->session.last + 1 - loader->reply;

	if (left > KV_SNAPSHOT_REPLIES_AT_ONCE)
		left = KV_SNAPSHOT_REPLIES_AT_ONCE;
	expect(loader, KV_SNAPSHOT_REPLIES, loader->buf, left * KV_SNAPSHOT_REPLY_SIZE);
}

static int load_session(struct kv_store_loader *loader)
{
	const struct kv_sessions *sessions = &loader->store->sessions;
	struct kv_session session = {
		.id = get_le64(loader->buf + KV_SNAPSHOT_SESSION_OFFSET_ID),
		.last = get_le64(loader->buf + KV_SNAPSHOT_SESSION_OFFSET_LAST),
		.acknowledged = get_le64(loader->buf + KV_SNAPSHOT_SESSION_OFFSET_ACKNOWLEDGED),
		.used = get_le64(loader->buf + KV_SNAPSHOT_SESSION_OFFSET_USED),
	};

	if (loader->version != KV_SNAPSHOT_VERSION)
		session.nonce = get_le64(loader->buf + KV_SNAPSHOT_SESSION_OFFSET_NONCE);
	if (!is_session_valid(&session, loader->store->applied))
		return KV_LOAD_SESSION;
	if (sessions->count > 0 && session.used <= TAILQ_FIRST(&sessions->by_use)->used)
		return KV_LOAD_SESSION_ORDER;
	if (kv_sessions_know(sessions, session.id))
		return KV_LOAD_SESSION_ORDER;
	loader->session = session;
	if (kv_session_kept(&session) == 0)
		return complete_session(loader);
	loader->session.ring = kv_ring_alloc(kv_ring_capacity_for(kv_session_kept(&session)));
	if (loader->session.ring == NULL)
		return KV_LOAD_MEMORY;
	loader->reply = session.acknowledged;
	expect_replies(loader);
	return KV_LOAD_OK;
}

static int load_replies(struct kv_store_loader *loader)
{
	for (size_t at = 0; at < loader->size; at += KV_SNAPSHOT_REPLY_SIZE) {
		uint64_t kept = get_le64(loader->buf + at);
		struct kv_reply reply = kv_kept_unpack(kept);

		if (!kv_is_kept_status(reply.status) || reply.revision > loader->session.used)
			return KV_LOAD_REPLY;
		if (kv_has_results(reply.status) && loader->version < KV_SNAPSHOT_VERSION_TRANSACTIONS)
			return KV_LOAD_REPLY;
		loader->session.transactions += kv_has_results(reply.status);
		*kv_ring_at(loader->session.ring, loader->reply) = kept;
		loader->reply++;
	}
	if (loader->reply > loader->session.last)
		return complete_session(loader);
	expect_replies(loader);
	return KV_LOAD_OK;
}

static int load_results(struct kv_store_loader *loader)
{
	struct kv_result_cache *kept = &loader->store->sessions.results;
	uint64_t index = get_le64(loader->buf + KV_SNAPSHOT_RESULTS_OFFSET_INDEX);
	uint32_t size = get_le32(loader->buf + KV_SNAPSHOT_RESULTS_OFFSET_SIZE);

	if (size > KV_RESULTS_SIZE_MAX || index > loader->store->applied ||
	    !kv_result_cache_fits((uint64_t)kept->count + 1, kept->bytes + size))
		return KV_LOAD_RESULTS;
	if (index <= loader->last_results)
		return KV_LOAD_RESULTS;
	loader->last_results = index;
	loader->record = kv_record_alloc(KV_RESULT_CACHE_KEY_SIZE, size, index, 0);
	if (loader->record == NULL)
		return KV_LOAD_MEMORY;
	kv_result_cache_key(index, loader->record->bytes);
	kept->count++;
	kept->bytes += size;
	expect(loader, KV_SNAPSHOT_RESULTS_BYTES, loader->record->bytes + KV_RESULT_CACHE_KEY_SIZE, size);
	return KV_LOAD_OK;
}

static int load_results_bytes(struct kv_store_loader *loader)
{
	struct kv_sessions *sessions = &loader->store->sessions;
	struct kv_results results;

	if (!kv_results_decode(kv_record_value(loader->record), kv_record_value_size(loader->record), &results))
		return KV_LOAD_RESULTS;
	if (!kv_tree_builder_append(&loader->results, loader->record))
		return KV_LOAD_MEMORY;
	loader->record = NULL;
	loader->results_left--;
	if (loader->results_left == 0) {
		sessions->results.tree = kv_tree_builder_finish(&loader->results);
		if (!kv_sessions_need_results(sessions))
			return KV_LOAD_RESULTS;
	}
	expect_next_item(loader);
	return KV_LOAD_OK;
}

/* Loads the fields that versions 6 and 9 append to the header of the lease table. */
static int load_extension(struct kv_store_loader *loader)
{
	struct kv_store *store = loader->store;
	uint32_t flags = get_le32(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_FLAGS);

	store->extended = true;
	store->http_converted = (flags & KV_SNAPSHOT_FLAG_HTTP_CONVERTED) != 0;
	store->deadlines.shift.exists = (flags & KV_SNAPSHOT_FLAG_SHIFT) != 0;
	store->leases.granted = get_le64(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_GRANTED);
	loader->apps_size = get_le32(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_APPS_SIZE);
	if (loader->apps_size > KV_EXTENDED_APPS_SIZE_MAX)
		return KV_LOAD_APPS;
	if (flags > (KV_SNAPSHOT_FLAG_SHIFT | KV_SNAPSHOT_FLAG_HTTP_CONVERTED) ||
	    (!store->deadlines.shift.exists && get_le64(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_SHIFT) != 0))
		return KV_LOAD_RESERVED;
	if (loader->version >= KV_SNAPSHOT_VERSION_LAG) {
		store->lag.ms = get_le64(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_LAG);
		store->lag.time_ms = get_le64(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_LAG_TIME);
		if (store->lag.ms == 0 || store->lag.ms > INT64_MAX)
			return KV_LOAD_RESERVED;
	}
	return store->leases.granted <= KV_REVISION_MAX ? KV_LOAD_OK : KV_LOAD_LEASE;
}

static int load_leases(struct kv_store_loader *loader)
{
	struct kv_leases *leases = &loader->store->leases;
	struct kv_shift *shift = &loader->store->deadlines.shift;

	if (get_le32(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_RESERVED) != 0)
		return KV_LOAD_RESERVED;
	leases->now = get_le64(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_NOW);
	leases->time_ms = get_le64(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_TIME);
	loader->leases_left = get_le32(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_COUNT);
	loader->leases_read = true;
	shift->exists = loader->version == KV_SNAPSHOT_VERSION_SHIFT;
	int result = loader->version >= KV_SNAPSHOT_VERSION_ATTRIBUTES ? load_extension(loader) : KV_LOAD_OK;
	if (result != KV_LOAD_OK)
		return result;
	shift->ms = shift->exists ? (int64_t)get_le64(loader->buf + KV_SNAPSHOT_LEASES_OFFSET_SHIFT) : 0;
	if (shift->ms == INT64_MIN)
		return KV_LOAD_RECORD;
	if (loader->leases_left == 0 && (loader->version == KV_SNAPSHOT_VERSION_LEASES || leases->now != 0 || leases->time_ms != 0))
		return KV_LOAD_LEASE;
	if (loader->leases_left > KV_LEASES_MAX + (loader->store->extended ? KV_CLIENT_LEASES_MAX + KV_LEASE_DELAYS_MAX : 0) ||
	    leases->now > KV_LEASE_TIME_MAX)
		return KV_LOAD_LEASE;
	if (loader->leases_left > 0 && !kv_leases_reserve(leases, loader->leases_left))
		return KV_LOAD_MEMORY;
	expect_next_item(loader);
	return KV_LOAD_OK;
}

static int load_lease(struct kv_store_loader *loader)
{
	struct kv_lease lease = {.id = get_le64(loader->buf + KV_SNAPSHOT_LEASE_OFFSET_ID),
				 .ends = get_le64(loader->buf + KV_SNAPSHOT_LEASE_OFFSET_ENDS)};

	if (loader->version >= KV_SNAPSHOT_VERSION_OWNERS)
		lease.owner = get_le32(loader->buf + KV_SNAPSHOT_LEASE_OFFSET_OWNER);
	if ((kv_lease_kind(lease.id) == KV_LEASE_OF_BRIDGE && lease.id > loader->store->applied) ||
	    !kv_leases_restore(&loader->store->leases, &lease))
		return KV_LOAD_LEASE;
	loader->leases_left--;
	expect_next_item(loader);
	return KV_LOAD_OK;
}

static int load_apps(struct kv_store_loader *loader)
{
	struct kv_app_table table = {0};
	bool is_valid = loader->version >= KV_SNAPSHOT_VERSION_EXTENDED_APPS
				? kv_extended_apps_decode(loader->buf, loader->apps_size, &table)
				: kv_app_table_decode(loader->buf, loader->apps_size, &table);

	if (!is_valid)
		return KV_LOAD_APPS;
	if (!kv_apps_replace(loader->store, &table))
		return KV_LOAD_MEMORY;
	loader->apps_size = 0;
	expect_next_item(loader);
	return KV_LOAD_OK;
}

static uint16_t flags_of_version(uint16_t version)
{
	if (version >= KV_SNAPSHOT_VERSION_ATTRIBUTES)
		return KV_RECORD_HAS_DEADLINE | KV_RECORD_HAS_LEASE | KV_RECORD_HAS_ATTRIBUTES;
	if (version >= KV_SNAPSHOT_VERSION_LEASES)
		return KV_RECORD_HAS_DEADLINE | KV_RECORD_HAS_LEASE;
	return version == KV_SNAPSHOT_VERSION_TRANSACTIONS ? KV_RECORD_HAS_DEADLINE : 0;
}

static void drop_keys(struct kv_store_loader *loader)
{
	kv_tree_builder_fini(&loader->builder);
	loader->last = NULL;
	loader->only_measures = true;
}

static int load_record(struct kv_store_loader *loader)
{
	uint32_t value_size = get_le32(loader->buf + KV_RECORD_IMAGE_OFFSET_VALUE_SIZE);
	uint64_t revision = get_le64(loader->buf + KV_RECORD_IMAGE_OFFSET_REVISION);
	uint16_t key_size = get_le16(loader->buf + KV_RECORD_IMAGE_OFFSET_KEY_SIZE);
	uint16_t flags = key_size & flags_of_version(loader->version);

	key_size &= (uint16_t)~flags;
	if (key_size == 0 || key_size > KV_KEY_SIZE_MAX || value_size > KV_VALUE_SIZE_MAX)
		return KV_LOAD_RECORD;
	if (revision == 0 || revision > loader->store->applied)
		return KV_LOAD_RECORD;
	loader->record = kv_record_alloc(key_size, value_size, revision, flags);
	if (loader->record == NULL) {
		drop_keys(loader);
		loader->record = kv_record_alloc(key_size, value_size, revision, flags);
	}
	if (loader->record == NULL)
		return KV_LOAD_MEMORY;
	expect(loader, KV_SNAPSHOT_RECORD_BYTES, loader->record->bytes, (size_t)key_size + value_size + kv_record_trailer_size(flags));
	return KV_LOAD_OK;
}

/* Adds a key to `list`, from which the index of deadlines or of leases is built after all keys are loaded. Returns false if out of
 * memory. */
static bool add_due(struct due_list *list, uint64_t deadline, const struct kv_record *record)
{
	if (list->n == list->capacity) {
		size_t capacity = 2 * list->capacity + 64;
		struct kv_due *due = realloc(list->due, capacity * sizeof(*due));

		if (due == NULL)
			return false;
		list->due = due;
		list->capacity = capacity;
	}
	list->due[list->n++] = (struct kv_due){.deadline = deadline, .record = record};
	return true;
}

/* Adds the record to the tree being built. Returns false if out of memory, and the caller then still owns the record. */
static bool keep_record(struct kv_store_loader *loader, struct kv_record *record)
{
	if (kv_record_has_deadline(record) && !add_due(&loader->deadlines, kv_record_deadline(record), record))
		return false;
	if (kv_record_lease(record) != 0 && !add_due(&loader->leased, kv_record_index_id(record), record))
		return false;
	return kv_tree_builder_append(&loader->builder, record);
}

static int load_record_bytes(struct kv_store_loader *loader)
{
	struct kv_record *record = loader->record;

	if (loader->last != NULL && kv_record_compare(loader->last, kv_record_key(record), kv_record_key_size(record), 0) >= 0)
		return KV_LOAD_KEY_ORDER;
	if (kv_record_has_deadline(record) && (kv_record_deadline(record) == 0 || kv_store_deadline(loader->store, record) > KV_TIME_MAX))
		return KV_LOAD_RECORD;
	if ((kv_record_flags(record) & KV_RECORD_HAS_LEASE) != 0 && !kv_leases_contains(&loader->store->leases, kv_record_lease(record)))
		return KV_LOAD_LEASE;
	if (!kv_record_is_attached_properly(record))
		return KV_LOAD_RECORD;
	loader->live_anchors += kv_anchor_lease(loader->store, record) != 0;
	uint64_t indexes = kv_record_numbers_size(kv_record_flags(record)) / KV_RECORD_NUMBER_SIZE;
	loader->key_memory += kv_record_memory(record) + SLOT_MEMORY + indexes * (INDEX_MEMORY + kv_record_key_size(record) + SLOT_MEMORY);
	kv_store_count(loader->store, record);
	loader->record = NULL;
	loader->last = record;
	if (loader->only_measures || loader->key_memory > loader->memory_max || !keep_record(loader, record)) {
		drop_keys(loader);
		kv_record_unref(record);
	}
	loader->keys_left--;
	expect_next_item(loader);
	return KV_LOAD_OK;
}

static int load_end(struct kv_store_loader *loader)
{
	if (get_le64(loader->buf + KV_SNAPSHOT_END_OFFSET_CHECKSUM) != XXH3_64bits_digest(loader->checksum))
		return KV_LOAD_CHECKSUM;
	if (loader->version == KV_SNAPSHOT_VERSION_OWNERS && loader->store->leases.owners.n == 0)
		return KV_LOAD_LEASE;
	if (loader->version == KV_SNAPSHOT_VERSION_EXTENDED_APPS && !kv_app_table_has_extensions(kv_store_apps(loader->store)))
		return KV_LOAD_APPS;
	if (loader->live_anchors != kv_leases_live_clients(&loader->store->leases))
		return KV_LOAD_LEASE;
	if (get_le64(loader->buf + KV_SNAPSHOT_END_OFFSET_HASH) != kv_store_hash(loader->store))
		return KV_LOAD_HASH;
	expect_item(loader, KV_SNAPSHOT_NOTHING, 0);
	return KV_LOAD_OK;
}

static int load_part(struct kv_store_loader *loader)
{
	switch (loader->part) {
	case KV_SNAPSHOT_HEADER:
		return load_header(loader);
	case KV_SNAPSHOT_SESSION:
		return load_session(loader);
	case KV_SNAPSHOT_REPLIES:
		return load_replies(loader);
	case KV_SNAPSHOT_RESULTS:
		return load_results(loader);
	case KV_SNAPSHOT_RESULTS_BYTES:
		return load_results_bytes(loader);
	case KV_SNAPSHOT_LEASES:
		return load_leases(loader);
	case KV_SNAPSHOT_LEASE:
		return load_lease(loader);
	case KV_SNAPSHOT_APPS:
		return load_apps(loader);
	case KV_SNAPSHOT_RECORD:
		return load_record(loader);
	case KV_SNAPSHOT_RECORD_BYTES:
		return load_record_bytes(loader);
	case KV_SNAPSHOT_END:
		return load_end(loader);
	case KV_SNAPSHOT_NOTHING:
		break;
	}
	return KV_LOAD_LONG;
}

/* The loader ------------------------------------------------------------------------------------------------ */

struct kv_store_loader *kv_store_load_new(void)
{
	struct kv_store_loader *loader = calloc(1, sizeof(*loader));

	if (loader == NULL)
		return NULL;
	loader->store = kv_store_new();
	loader->checksum = XXH3_createState();
	if (loader->store == NULL || loader->checksum == NULL)
		return kv_store_load_free(loader);
	(void)XXH3_64bits_reset(loader->checksum); /* can fail only for a NULL pointer */
	loader->applied_max = KV_REVISION_MAX;
	loader->memory_max = UINT64_MAX;
	expect_item(loader, KV_SNAPSHOT_HEADER, KV_SNAPSHOT_HEADER_SIZE);
	return loader;
}

void kv_store_load_between(struct kv_store_loader *loader, uint64_t applied_min, uint64_t applied_max)
{
	raft_assert(loader->offset == 0 && loader->have == 0);
	loader->applied_min = applied_min;
	loader->applied_max = applied_max;
}

void kv_store_load_limit(struct kv_store_loader *loader, uint64_t memory_max)
{
	loader->memory_max = memory_max;
}

uint64_t kv_store_load_memory(const struct kv_store_loader *loader)
{
	return loader->key_memory + kv_store_kept_memory(loader->store);
}

struct kv_store_loader *kv_store_load_free(struct kv_store_loader *loader)
{
	if (loader != NULL) {
		kv_tree_builder_fini(&loader->builder);
		kv_tree_builder_fini(&loader->results);
		kv_record_unref(loader->record);
		kv_ring_unref(loader->session.ring);
		free(loader->deadlines.due);
		free(loader->leased.due);
		kv_store_free(loader->store);
		(void)XXH3_freeState(loader->checksum); /* accepts NULL and never fails */
		free(loader);
	}
	return NULL;
}

static bool is_summed(enum kv_snapshot_part part)
{
	return part != KV_SNAPSHOT_END && part != KV_SNAPSHOT_NOTHING;
}

int kv_store_load_feed(struct kv_store_loader *loader, const uint8_t *bytes, size_t len)
{
	size_t consumed = 0;
	bool ended = !is_summed(loader->part);

	raft_assert(loader->store != NULL);
	while (loader->result == KV_LOAD_OK && consumed < len) {
		size_t missing = loader->size - loader->have;
		size_t n = missing < len - consumed ? missing : len - consumed;

		memcpy(loader->bytes + loader->have, bytes + consumed, n);
		loader->have += n;
		loader->offset += n;
		consumed += n;
		if (loader->have < loader->size)
			break;
		loader->result = load_part(loader);
		/* When the snapshot's trailer is reached, add the bytes read so far to the checksum, because the trailer holds the
		 * expected checksum. Otherwise the bytes are added only once, at the end of this function, which is faster. */
		if (!ended && !is_summed(loader->part)) {
			hash_add(loader->checksum, bytes, consumed);
			ended = true;
		}
	}
	if (!ended)
		hash_add(loader->checksum, bytes, consumed);
	return loader->result;
}

int kv_store_load_finish(struct kv_store_loader *loader, struct kv_store **ret_store)
{
	raft_assert(loader->store != NULL);
	if (loader->result == KV_LOAD_OK && loader->part != KV_SNAPSHOT_NOTHING)
		loader->result = KV_LOAD_SHORT;
	if (loader->result == KV_LOAD_OK &&
	    (loader->only_measures || !kv_deadlines_build(&loader->store->deadlines, loader->deadlines.due, loader->deadlines.n) ||
	     !kv_deadlines_build(&loader->store->leases.keys, loader->leased.due, loader->leased.n)))
		loader->result = KV_LOAD_MEMORY;
	if (loader->result != KV_LOAD_OK)
		return loader->result;
	loader->store->tree = kv_tree_builder_finish(&loader->builder);
	*ret_store = loader->store;
	loader->store = NULL;
	return KV_LOAD_OK;
}

uint64_t kv_store_load_offset(const struct kv_store_loader *loader)
{
	return loader->result == KV_LOAD_OK ? loader->offset : loader->item_offset;
}
