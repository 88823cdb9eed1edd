#include "bridge/link/words.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/client/base/line.h"

#include <inttypes.h>

void append_text(struct evbuffer *out, const char *text)
{
	evbuffer_add(out, text, strlen(text));
}

void write_word(struct evbuffer *out, struct bytes word)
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
	write_word(out, (struct bytes){digits, line_write_u64(digits, number)});
}

void write_ttl(struct evbuffer *out, uint64_t ttl_ms)
{
	if (ttl_ms != 0)
		evbuffer_add_printf(out, " %" PRIu64 "ms", ttl_ms);
	else
		append_text(out, " never");
}

void write_key(struct evbuffer *out, const char *prefix, struct bytes key)
{
	uint8_t joined[2 * KV_KEY_SIZE_MAX];
	struct bytes first = bytes_of(prefix);
	raft_assert(first.size + key.size <= sizeof joined);
	put_bytes(joined, first.data, first.size);
	put_bytes(joined + first.size, key.data, key.size);
	write_word(out, (struct bytes){joined, first.size + key.size});
}

void write_check(struct evbuffer *out, const char *prefix, struct bytes key, uint64_t revision)
{
	append_text(out, " if");
	write_key(out, prefix, key);
	write_number(out, revision);
}

void write_expire(struct evbuffer *out, const char *prefix, struct bytes key, uint64_t ttl_ms)
{
	append_text(out, " expire --");
	write_key(out, prefix, key);
	write_ttl(out, ttl_ms);
}

void write_delete(struct evbuffer *out, const char *prefix, struct bytes key)
{
	append_text(out, " delete");
	write_key(out, prefix, key);
}
