#include "kv/client/base/lock_text.h"

#include "common/base/minmax.h"
#include "common/base/byte_slice.h"
#include "kv/format/lock_conflict.h"

#include <inttypes.h>

#define SHOWN_SIZE_MAX 100U

/* Returns false if the key is outside the space, so that the client must not learn its name. */
static bool strip_prefix(const struct key_space *space, struct bytes *key)
{
	if (space->prefix_size == 0)
		return true;
	if (!bytes_begin_with(*key, (struct bytes){space->prefix, space->prefix_size}))
		return false;
	*key = bytes_after(*key, space->prefix_size);
	return true;
}

struct fixed_string lock_text_quote(struct bytes word)
{
	uint8_t quoted[LINE_QUOTED_SIZE_MAX(SHOWN_SIZE_MAX)];
	const size_t size = line_write_word(quoted, word.data, min_u64(word.size, SHOWN_SIZE_MAX));
	return string_format("%.*s%s", (int)size, (const char *)quoted, word.size > SHOWN_SIZE_MAX ? "..." : "");
}

/* The advice is pasted into nc, redis-cli and shells, so it has the key only if none of them needs quotes for it. */
static bool needs_no_quotes(struct bytes key)
{
	for (size_t k = 0; k < key.size; k++) {
		const uint8_t c = key.data[k];
		const bool is_letter = (c | 0x20U) >= 'a' && (c | 0x20U) <= 'z';
		if (!is_letter && (c < '-' || c > ':') && c != '_' && c != '@') /* The range has the digits and "-./:". */
			return false;
	}
	return key.size > 0 && key.size <= SHOWN_SIZE_MAX && key.data[0] != '-';
}

static struct fixed_string describe_lock(const struct kv_lock_conflict *conflict, const struct key_space *space)
{
	struct bytes holder = {conflict->holder, conflict->holder_size};
	if (conflict->kind == KV_LOCK_HELD)
		return string_format("is a lock that is held by %s", lock_text_quote(holder).text);
	if (conflict->kind == KV_LOCK_SESSION)
		return string_format("is locked by the HTTP session %s", lock_text_quote(holder).text);
	if (conflict->kind == KV_LOCK_ANCHOR)
		return string_format("is the anchor of a lease");
	if (!strip_prefix(space, &holder))
		return string_format("is locked under a lease outside this client's prefix");
	return string_format("is locked under the lease %s", lock_text_quote(holder).text);
}

struct fixed_string lock_text(const struct answer *answer, const struct key_space *space, enum lock_text_syntax syntax)
{
	struct kv_lock_conflict conflict;
	if (!kv_lock_conflict_decode(answer->data, answer->size, &conflict))
		return string_format(LOCK_TEXT_GENERAL);
	struct bytes key = {conflict.key, conflict.key_size};
	if (!strip_prefix(space, &key))
		return string_format(LOCK_TEXT_GENERAL);
	const struct fixed_string name = needs_no_quotes(key) ? lock_text_quote(key) : string_format("KEY");
	const struct fixed_string request =
		syntax == LOCK_TEXT_REDIS ? string_format("RAFT.TXN IF %s %" PRIu64 " DELETE %s", name.text, conflict.token, name.text)
					  : string_format("txn if %s %" PRIu64 " delete %s", name.text, conflict.token, name.text);
	return string_format("%s %s, so nothing was written. To %s" LOCK_TEXT_ADVICE "%s", lock_text_quote(key).text,
			     describe_lock(&conflict, space).text, conflict.kind == KV_LOCK_ANCHOR ? "end the lease" : "break the lock",
			     request.text);
}
