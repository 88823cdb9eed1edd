/* Converts keys to and from base64 (RFC 4648). */
#include "common/keys/keys_internal.h"

#include "common/base/assert.h"
#include "common/base/base64.h"

#include <string.h>

#define KEY_TEXT_LEN (KEY_TEXT_SIZE - 1)

const char *key_decode(const char *text, size_t len, struct key *ret)
{
	struct key key;
	struct base64_decoder decoder = {.alphabet = BASE64_STANDARD, .out = key.bytes};

	raft_assert(text != NULL && ret != NULL);
	if (len == KEY_TEXT_LEN && text[len - 1] == '=')
		len--;
	if (len != KEY_TEXT_LEN - 1)
		return "a key has 44 characters";
	for (size_t k = 0; k < len; k++)
		if (!base64_decode_digit(&decoder, text[k]))
			return "a key holds only letters, digits, '+' and '/', and ends in '='";
	raft_assert(decoder.size == KEY_SIZE);
	if (decoder.bits != 0) /* Accept only the canonical encoding, so that a text search for a key always finds it. */
		return "the last character before '=' cannot end a key: part of it is missing or mistyped";
	*ret = key;
	return NULL;
}

bool key_parse(const char *text, size_t len, struct key *ret)
{
	return key_decode(text, len, ret) == NULL;
}

char *key_format(const struct key *key, char ret[KEY_TEXT_SIZE])
{
	raft_assert(key != NULL && ret != NULL);
	*base64_encode(BASE64_STANDARD, key->bytes, KEY_SIZE, ret) = '\0';
	return ret;
}

bool key_equal(const struct key *a, const struct key *b)
{
	return memcmp(a->bytes, b->bytes, KEY_SIZE) == 0;
}
