/*
 * Recognises the rate limiter that people write by hand, after the example in Redis's documentation of INCR:
 *
 *     local n = redis.call("incr", KEYS[1])
 *     if n == 1 then redis.call("expire", KEYS[1], ARGV[1]) end
 *     return n
 *
 * No digest can match it, because the variable's name and the window differ between programs. The parser also accepts INCRBY, PEXPIRE,
 * tonumber(), a literal window, and a missing return statement. Any other difference makes the script unknown.
 */
#include "bridge/proxy/resp/scripts/scripts.h"

#define WINDOW_DIGITS_MAX 9u
#define POSITION_MAX 9u

/* The parser consumes the simplified text, which has no whitespace or semicolons, from the front. */
static bool skip_word(struct bytes *rest, struct bytes word)
{
	if (rest->size < word.size || memcmp(rest->data, word.data, word.size) != 0)
		return false;
	*rest = (struct bytes){rest->data + word.size, rest->size - word.size};
	return true;
}

static bool skip(struct bytes *rest, const char *text)
{
	return skip_word(rest, bytes_of(text));
}

/* Returns a positive number, or 0 if there is none. */
static uint32_t read_number(struct bytes *rest)
{
	uint32_t number = 0;
	for (unsigned k = 0; k < WINDOW_DIGITS_MAX && rest->size > 0 && rest->data[0] >= '0' && rest->data[0] <= '9'; k++, rest->size--)
		number = 10 * number + (uint32_t)(*rest->data++ - '0');
	return number;
}

/* Reads ARGV[N] or tonumber(ARGV[N]). Returns N, or 0. */
static uint8_t read_argument(struct bytes *rest)
{
	bool converts = skip(rest, "tonumber(");
	uint32_t position = skip(rest, "argv[") ? read_number(rest) : 0;
	return position <= POSITION_MAX && skip(rest, converts ? "])" : "]") ? (uint8_t)position : 0;
}

/* Reads "local NAME =". After "local NAME NAME =" the name appears twice, so *ret_name may be the name doubled. */
static bool read_declaration(struct bytes *rest, struct bytes *ret_name)
{
	if (!skip(rest, "local"))
		return false;
	*ret_name = (struct bytes){rest->data, 0};
	for (; ret_name->size < rest->size; ret_name->size++) {
		uint8_t c = rest->data[ret_name->size];
		if (c != '_' && (c < 'a' || c > 'z') && (c < '0' || c > '9'))
			break;
	}
	return ret_name->size > 0 && skip_word(rest, *ret_name) && skip(rest, "=");
}

static bool read_increment(struct bytes *rest, struct script_details *details)
{
	if (skip(rest, "redis.call(\"incr\",keys[1])"))
		return true;
	return skip(rest, "redis.call(\"incrby\",keys[1],") && (details->amount_at = read_argument(rest)) != 0 && skip(rest, ")");
}

static bool read_condition(struct bytes *rest, struct bytes name)
{
	if (!skip(rest, "if"))
		return false;
	bool is_enclosed = skip(rest, "("), converts = skip(rest, "tonumber(");
	return skip_word(rest, name) && skip(rest, converts ? ")==1" : "==1") && skip(rest, is_enclosed ? ")then" : "then");
}

static bool read_expiry(struct bytes *rest, struct script_details *details)
{
	details->in_seconds = skip(rest, "redis.call(\"expire\",keys[1],");
	if (!details->in_seconds && !skip(rest, "redis.call(\"pexpire\",keys[1],"))
		return false;
	struct bytes argument = *rest;
	details->window_at = read_argument(&argument);
	if (details->window_at != 0)
		*rest = argument;
	else
		details->window = read_number(rest);
	return (details->window_at != 0 || details->window != 0) && skip(rest, ")end");
}

static bool read_body(struct bytes rest, struct bytes name, struct script_details *ret)
{
	*ret = (struct script_details){0};
	if (!read_increment(&rest, ret) || !read_condition(&rest, name) || !read_expiry(&rest, ret))
		return false;
	ret->returns_count = rest.size > 0;
	return rest.size == 0 || (skip(&rest, "return") && skip_word(&rest, name) && rest.size == 0);
}

bool resp_is_incr_expire(struct bytes simplified, struct script_details *ret)
{
	struct bytes name;
	if (!read_declaration(&simplified, &name))
		return false;
	const struct bytes half = {name.data, name.size / 2};
	bool is_doubled = name.size % 2 == 0 && memcmp(name.data, name.data + half.size, half.size) == 0;
	return read_body(simplified, name, ret) || (is_doubled && read_body(simplified, half, ret));
}
