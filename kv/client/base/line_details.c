#include "kv/client/base/line_details.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"

#define WORDS_BEFORE_DETAILS 4U

static const char *const mode_names[] = {[KV_ATTACH_NONE] = "hold",
					 [KV_ATTACH_DELETE] = "delete",
					 [KV_ATTACH_DETACH] = "detach",
					 [KV_ATTACH_LINGER] = "linger",
					 [KV_ATTACH_ANCHOR] = "anchor"};
#define N_MODES (sizeof mode_names / sizeof *mode_names)

const char *line_mode_name(uint8_t attachment)
{
	raft_assert(attachment < N_MODES);
	return mode_names[attachment];
}

bool line_read_mode(const struct bytes *word, uint8_t *ret_attachment)
{
	for (size_t k = 0; k < N_MODES; k++) {
		if (line_word_is(word, mode_names[k])) {
			*ret_attachment = (uint8_t)k;
			return true;
		}
	}
	return false;
}

static uint8_t *write_text(uint8_t *at, const char *text)
{
	put_bytes(at, (const uint8_t *)text, strlen(text));
	return at + strlen(text);
}

static uint8_t *write_unless_zero(uint8_t *at, const char *name, uint64_t number)
{
	if (number == 0)
		return at;
	at = write_text(at, name);
	return at + line_write_u64(at, number);
}

size_t line_write_details(uint8_t buf[LINE_DETAILS_SIZE_MAX], const struct kv_details *details)
{
	const struct kv_attributes *attributes = &details->attributes;
	uint8_t *at = write_unless_zero(buf, " flags ", attributes->flags);
	if (attributes->lock_index != 0) {
		at = write_text(at, " lock_index ");
		at += line_write_u64(at, kv_lock_index(attributes));
	}
	if (attributes->holder_size > 0) {
		at = write_text(at, " holder ");
		at += line_write_word(at, attributes->holder, attributes->holder_size);
	}
	at = write_unless_zero(at, " lease ", details->lease);
	if (details->lease != 0)
		at = write_text(write_text(at, " mode "), line_mode_name(attributes->attachment));
	if (details->lease_left_ms == KV_LEASE_ENDLESS)
		at = write_text(at, " left never");
	else
		at = write_unless_zero(at, " left ", details->lease_left_ms);
	at = write_unless_zero(at, " expires ", details->expires_ms);
	at = write_unless_zero(at, " ttl ", attributes->ttl_ms);
	return (size_t)(write_unless_zero(at, " delay ", attributes->delay_ms) - buf);
}

static bool read_detail(const struct bytes *name, const struct bytes *value, struct kv_details *details)
{
	struct kv_attributes *attributes = &details->attributes;
	uint64_t number = 0;
	bool is_number = line_read_u64(value, &number);
	if (line_word_is(name, "mode"))
		return line_read_mode(value, &attributes->attachment);
	if (line_word_is(name, "holder")) {
		attributes->holder = value->data;
		attributes->holder_size = (uint8_t)value->size;
		return value->size <= KV_HOLDER_SIZE_MAX;
	}
	if (line_word_is(name, "left")) {
		details->lease_left_ms = is_number ? number : KV_LEASE_ENDLESS;
		return is_number || line_word_is(value, "never");
	}
	if (line_word_is(name, "flags"))
		attributes->flags = number;
	else if (line_word_is(name, "lock_index"))
		kv_set_lock_index(attributes, number);
	else if (line_word_is(name, "lease"))
		details->lease = number;
	else if (line_word_is(name, "expires"))
		details->expires_ms = number;
	else if (line_word_is(name, "ttl"))
		attributes->ttl_ms = (uint32_t)number;
	else if (line_word_is(name, "delay"))
		attributes->delay_ms = (uint16_t)number;
	else
		return true;
	return is_number;
}

bool line_split_details(uint8_t *text, size_t len, struct line *ret_line, struct kv_details *ret_details)
{
	struct bytes word, value;
	size_t at = 0;
	*ret_line = (struct line){0};
	*ret_details = (struct kv_details){0};
	while (line_next_word(text, len, &at, &word) == LINE_OK) {
		if (word.data == NULL)
			return true;
		if (ret_line->n_words < WORDS_BEFORE_DETAILS)
			ret_line->words[ret_line->n_words++] = word;
		else if (line_next_word(text, len, &at, &value) != LINE_OK || value.data == NULL ||
			 !read_detail(&word, &value, ret_details))
			break;
	}
	return false;
}
