#include "bridge/shared/target.h"

#include "common/base/minmax.h"
#include "kv/client/base/line.h"

static bool decode_percent(struct arena *arena, const char *text, size_t size, bool in_query, struct bytes *ret)
{
	uint8_t *bytes = arena_get(arena, size + 1);
	size_t n = 0;
	for (size_t at = 0; at < size; at++) {
		if (text[at] != '%') {
			bytes[n++] = in_query && text[at] == '+' ? ' ' : (uint8_t)text[at];
			continue;
		}
		if (size - at < 3 || line_hex_digit((uint8_t)text[at + 1]) < 0 || line_hex_digit((uint8_t)text[at + 2]) < 0)
			return false;
		bytes[n++] = (uint8_t)(line_hex_digit((uint8_t)text[at + 1]) * 16 + line_hex_digit((uint8_t)text[at + 2]));
		at += 2;
	}
	*ret = (struct bytes){bytes, n};
	return true;
}

struct http_problem target_decode(struct arena *arena, const char *uri, struct http_target *ret)
{
	static const char escape[] = "the URL has a % without two hexadecimal digits; write a percent sign as %25";
	size_t size = strcspn(uri, "?");
	size_t n_options_max = 1;
	for (const char *c = uri + size; *c != '\0'; c++)
		n_options_max += *c == '&';
	*ret = (struct http_target){.options = arena_get(arena, n_options_max * sizeof *ret->options)};
	if (!decode_percent(arena, uri, size, false, &ret->path))
		return bad_request(escape);
	for (uri += size; *uri != '\0'; uri += size) {
		size = strcspn(++uri, "&");
		struct bytes name = {(const uint8_t *)uri, strcspn(uri, "=&")}, value;
		size_t skipped = min_u64(name.size + 1, size);
		if (name.size == 0)
			continue;
		if (!decode_percent(arena, uri + skipped, size - skipped, true, &value))
			return bad_request(escape);
		ret->options[ret->n_options++] = (struct http_option){name, value};
	}
	return NO_PROBLEM;
}

struct bytes target_option(const struct http_target *target, const char *name)
{
	for (unsigned k = target->n_options; k > 0; k--)
		if (line_word_is(&target->options[k - 1].name, name))
			return target->options[k - 1].value;
	return (struct bytes){0};
}

bool target_has(const struct http_target *target, const char *name)
{
	return target_option(target, name).data != NULL;
}

bool target_number(const struct http_target *target, const char *name, uint64_t *ret)
{
	for (unsigned k = 0; k < target->n_options; k++)
		if (line_word_is(&target->options[k].name, name) && !line_read_u64(&target->options[k].value, ret))
			return false;
	return true;
}
