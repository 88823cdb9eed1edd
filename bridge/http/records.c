#include "bridge/http/records.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"

#include <inttypes.h>

size_t reserved_folder_size(struct line_word key)
{
	size_t prefix_size = 0;
	if (word_begins(key, word_of(RESERVED_PREFIX)))
		return strlen(RESERVED_PREFIX);
	enum kv_http_folder folder = kv_http_folder_of(key.data, key.size, &prefix_size);
	return folder != KV_HTTP_NO_FOLDER ? prefix_size + strlen(kv_http_folder_name(folder)) : 0;
}

size_t prefix_end(struct line_word prefix, uint8_t *ret)
{
	while (prefix.size > 0 && prefix.data[prefix.size - 1] == UINT8_MAX)
		prefix.size--;
	put_bytes(ret, prefix.data, prefix.size);
	if (prefix.size > 0)
		ret[prefix.size - 1]++;
	return prefix.size;
}

void append_text(struct evbuffer *out, const char *text)
{
	evbuffer_add(out, text, strlen(text));
}

void write_word(struct evbuffer *out, struct line_word word)
{
	struct evbuffer_iovec space;
	size_t size = 1 + line_written_size(word.data, word.size);
	int n = evbuffer_reserve_space(out, (ev_ssize_t)size, &space, 1);
	raft_assert(n == 1);
	uint8_t *bytes = space.iov_base;
	bytes[0] = ' ';
	space.iov_len = 1 + line_write_word(bytes + 1, word.data, word.size);
	evbuffer_commit_space(out, &space, 1);
}

void write_number(struct evbuffer *out, uint64_t number)
{
	uint8_t digits[LINE_U64_SIZE_MAX];
	write_word(out, (struct line_word){digits, line_write_u64(digits, number)});
}

void write_ttl(struct evbuffer *out, uint64_t ttl_ms)
{
	if (ttl_ms != 0)
		evbuffer_add_printf(out, " %" PRIu64 "ms", ttl_ms);
	else
		append_text(out, " never");
}

void write_key(struct evbuffer *out, const char *prefix, struct line_word key)
{
	uint8_t joined[2 * KV_KEY_SIZE_MAX];
	struct line_word first = word_of(prefix);
	raft_assert(first.size + key.size <= sizeof joined);
	put_bytes(joined, first.data, first.size);
	put_bytes(joined + first.size, key.data, key.size);
	write_word(out, (struct line_word){joined, first.size + key.size});
}

void write_check(struct evbuffer *out, const char *prefix, struct line_word key, uint64_t revision)
{
	append_text(out, " if");
	write_key(out, prefix, key);
	write_number(out, revision);
}

void write_expire(struct evbuffer *out, const char *prefix, struct line_word key, uint64_t ttl_ms)
{
	append_text(out, " expire --");
	write_key(out, prefix, key);
	write_ttl(out, ttl_ms);
}

void write_delete(struct evbuffer *out, const char *prefix, struct line_word key)
{
	append_text(out, " delete");
	write_key(out, prefix, key);
}

struct record_reader read_record(struct arena *arena, struct line_word value)
{
	return (struct record_reader){.text = (uint8_t *)arena_copy(arena, value).data, .size = value.size};
}

struct line_word read_word(struct record_reader *reader)
{
	struct line_word word = {0};
	if (reader->failed || line_next_word(reader->text, reader->size, &reader->at, &word) != LINE_OK || word.data == NULL)
		reader->failed = true;
	return word;
}

uint64_t read_number(struct record_reader *reader)
{
	struct line_word word = read_word(reader);
	uint64_t number = 0;
	reader->failed |= !line_read_u64(&word, &number);
	return number;
}

/* A session record is LIFE_MS DELAY_MS BEHAVIOUR CREATE_INDEX TTL NODE NAME KEY... The first record of a session cannot know its own
 * revision, and has 0 as CREATE_INDEX. */
void write_session(struct evbuffer *out, const struct http_session *session)
{
	struct evbuffer *record = evbuffer_new();
	raft_assert(record != NULL);
	evbuffer_add_printf(record, "%" PRIu64 " %" PRIu64 " %s %" PRIu64, session->life_ms, session->delay_ms,
			    session->deletes ? "delete" : "release", session->create_index);
	write_word(record, session->ttl);
	write_word(record, session->node);
	write_word(record, session->name);
	for (unsigned k = 0; k < session->n_keys; k++)
		write_word(record, session->keys[k]);
	write_word(out, (struct line_word){evbuffer_pullup(record, -1), evbuffer_get_length(record)});
	evbuffer_free(record);
}

bool session_parse(struct arena *arena, struct line_word id, struct line_word value, uint64_t revision, struct http_session *ret)
{
	struct record_reader reader = read_record(arena, value);
	struct http_session session = {.id = id, .revision = revision};
	session.life_ms = read_number(&reader);
	session.delay_ms = read_number(&reader);
	session.deletes = word_equals(read_word(&reader), word_of("delete"));
	session.create_index = read_number(&reader);
	session.create_index = session.create_index != 0 ? session.create_index : revision;
	session.ttl = read_word(&reader);
	session.node = read_word(&reader);
	session.name = read_word(&reader);
	session.keys = arena_get(arena, SESSION_KEYS_MAX * sizeof *session.keys);
	while (!reader.failed && reader.at < reader.size && session.n_keys < SESSION_KEYS_MAX) {
		struct line_word key = read_word(&reader);
		reader.failed |= key.size == 0 || !key_has_side_keys(key);
		session.keys[session.n_keys++] = key;
	}
	if (!reader.failed)
		*ret = session;
	return !reader.failed;
}
