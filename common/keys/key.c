/* Converts keys to and from base64 (RFC 4648). */
#include "common/keys/keys_internal.h"

#include "common/base/assert.h"

#include <nettle/base64.h>
#include <string.h>

#define KEY_TEXT_LEN (KEY_TEXT_SIZE - 1)

const char *key_decode(const char *text, size_t len, struct key *ret)
{
	struct key key;
	struct base64_decode_ctx decoder;
	size_t size = KEY_SIZE;

	raft_assert(text != NULL && ret != NULL);
	if (len == KEY_TEXT_LEN && text[len - 1] == '=')
		len--;
	if (len != KEY_TEXT_LEN - 1)
		return "a key has 44 characters";
	base64_decode_init(&decoder);
	if (!base64_decode_update(&decoder, &size, key.bytes, len, text) || size != KEY_SIZE) /* Nettle skips white space. */
		return "a key holds only letters, digits, '+' and '/', and ends in '='";
	/* Nettle accepts the padding only after the canonical encoding, so a text search for a key always finds it. */
	if (base64_decode_single(&decoder, key.bytes, '=') < 0)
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
	base64_encode_raw(ret, KEY_SIZE, key->bytes);
	ret[KEY_TEXT_LEN] = '\0';
	return ret;
}

bool key_equal(const struct key *a, const struct key *b)
{
	return memcmp(a->bytes, b->bytes, KEY_SIZE) == 0;
}
