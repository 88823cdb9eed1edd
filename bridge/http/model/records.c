#include "bridge/http/model/records.h"

#include "common/base/assert.h"
#include "kv/format/database.h"

#include <inttypes.h>

size_t reserved_folder_size(struct bytes key)
{
	size_t prefix_size = 0;
	if (bytes_begin_with(key, bytes_of(KV_RESERVED_FOLDER)))
		return strlen(KV_RESERVED_FOLDER);
	enum kv_http_folder folder = kv_http_folder_of(key.data, key.size, &prefix_size);
	return folder != KV_HTTP_NO_FOLDER ? prefix_size + strlen(kv_http_folder_name(folder)) : 0;
}

struct bytes key_skip_databases(struct bytes key)
{
	return bytes_begin_with(key, bytes_of(KV_DATABASES_FOLDER)) ? bytes_of(KV_RESERVED_FOLDER "db0")
								    : key; /* '0' follows '/' in ASCII. */
}

void entry_read_details(struct arena *arena, struct http_entry *entry, const struct reply_line *line)
{
	const struct kv_attributes *attributes = &line->details.attributes;
	entry->revision = line->revision;
	entry->value = line->value;
	entry->exists = line->revision != 0;
	entry->leased = entry->was_leased = line->details.lease != 0;
	const enum kv_lock_kind kind = line->details.lease_left_ms > 0 ? kv_lock_kind_of(attributes) : KV_LOCK_NONE;
	entry->foreign_lock = kind != KV_LOCK_SESSION ? kind : KV_LOCK_NONE;
	entry->flags = attributes->flags;
	entry->lock_index = kv_lock_index(attributes);
	entry->is_lock = attributes->lock_index != 0;
	if (attributes->holder_size > 0)
		entry->holder = arena_copy(arena, (struct bytes){attributes->holder, attributes->holder_size});
}

/* A record is a sequence of words in the quoting of the line protocol. */
struct record_reader {
	uint8_t *text;
	size_t size, at;
	bool failed;
};

static struct record_reader read_record(struct arena *arena, struct bytes value)
{
	return (struct record_reader){.text = (uint8_t *)arena_copy(arena, value).data, .size = value.size};
}

static struct bytes read_word(struct record_reader *reader)
{
	struct bytes word = {0};
	if (reader->failed || line_next_word(reader->text, reader->size, &reader->at, &word) != LINE_OK || word.data == NULL)
		reader->failed = true;
	return word;
}

static uint64_t read_number(struct record_reader *reader)
{
	struct bytes word = read_word(reader);
	uint64_t number = 0;
	reader->failed |= !line_read_u64(&word, &number);
	return number;
}

/* A session record is LIFE_MS DELAY_MS BEHAVIOUR CREATE_INDEX TTL NODE NAME. The first record of a session cannot know its own
 * revision, and has 0 as CREATE_INDEX. A record that was converted from side keys has further words, which are ignored. */
void write_session(struct evbuffer *out, const struct http_session *session)
{
	struct evbuffer *record = evbuffer_new();
	raft_assert(record != NULL);
	evbuffer_add_printf(record, "%" PRIu64 " %" PRIu64 " %s %" PRIu64, session->life_ms, session->delay_ms,
			    session->deletes ? "delete" : "release", session->create_index);
	write_word(record, session->ttl);
	write_word(record, session->node);
	write_word(record, session->name);
	write_word(out, (struct bytes){evbuffer_pullup(record, -1), evbuffer_get_length(record)});
	evbuffer_free(record);
}

bool session_parse(struct arena *arena, struct bytes id, struct bytes value, uint64_t revision, struct http_session *ret)
{
	struct record_reader reader = read_record(arena, value);
	struct http_session session = {.id = id, .revision = revision};
	session.life_ms = read_number(&reader);
	session.delay_ms = read_number(&reader);
	session.deletes = bytes_equal(read_word(&reader), bytes_of("delete"));
	session.create_index = read_number(&reader);
	session.create_index = session.create_index != 0 ? session.create_index : revision;
	session.ttl = read_word(&reader);
	session.node = read_word(&reader);
	session.name = read_word(&reader);
	if (!reader.failed)
		*ret = session;
	return !reader.failed;
}
