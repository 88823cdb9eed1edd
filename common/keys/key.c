/* Converts keys to and from base64 (RFC 4648). */
#include "common/keys/keys_internal.h"

#include "common/base/assert.h"

#include <string.h>

#define KEY_TEXT_LEN (KEY_TEXT_SIZE - 1)

static const char alphabet[64] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

const char *key_decode(const char *text, size_t len, struct key *ret)
{
	struct key key;
	uint32_t bits = 0;
	unsigned n_bits = 0;
	size_t at = 0;

	raft_assert(text != NULL && ret != NULL);
	if (len == KEY_TEXT_LEN && text[len - 1] == '=')
		len--;
	if (len != KEY_TEXT_LEN - 1)
		return "a key has 44 characters";
	for (size_t k = 0; k < len; k++) {
		const char *digit = memchr(alphabet, text[k], sizeof(alphabet));
		if (digit == NULL)
			return "a key holds only letters, digits, '+' and '/', and ends in '='";
		bits = bits << 6 | (uint32_t)(digit - alphabet);
		n_bits += 6;
		if (n_bits >= 8) {
			n_bits -= 8;
			key.bytes[at++] = (uint8_t)(bits >> n_bits);
		}
	}
	raft_assert(at == KEY_SIZE && n_bits == 2);
	if ((bits & 3) != 0) /* Accept only the canonical encoding, so that a text search for a key always finds it. */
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
	uint32_t bits = 0;
	unsigned n_bits = 0;
	size_t at = 0;

	raft_assert(key != NULL && ret != NULL);
	for (size_t k = 0; k < KEY_SIZE; k++) {
		bits = bits << 8 | key->bytes[k];
		for (n_bits += 8; n_bits >= 6; n_bits -= 6)
			ret[at++] = alphabet[bits >> (n_bits - 6) & 63];
	}
	raft_assert(n_bits == 4 && at == KEY_TEXT_LEN - 2);
	ret[at++] = alphabet[bits << 2 & 63];
	ret[at++] = '=';
	ret[at] = '\0';
	return ret;
}

bool key_equal(const struct key *a, const struct key *b)
{
	return memcmp(a->bytes, b->bytes, KEY_SIZE) == 0;
}
