/* Encodes and parses the token with which a host joins. */
#include "daemon/raftctl/verbs/setup/join/token.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "common/config/parse.h"

#include <nettle/base64.h>
#include <string.h>

enum { AT_SIZE = 0, AT_PEER_PORT = 2, AT_MEMBER = 4, AT_EXPIRES = 12, AT_SECRET = 20, AT_N_CLUSTER_KEYS = 52, HEADER_SIZE = 53 };
enum {
	CHECKSUM_SIZE = 4,
	BYTES_MAX = HEADER_SIZE + (KEYRING_CLUSTER_KEYS_MAX * KEY_SIZE) + CONFIG_NAME_MAX + 1 +
		    (TOKEN_ENDPOINTS_MAX * (CONFIG_ENDPOINT_MAX + 1)) + 2 + CHECKSUM_SIZE,
};
_Static_assert(sizeof TOKEN_PREFIX + ((size_t)BYTES_MAX * 4 / 3) < TOKEN_TEXT_SIZE, "the longest token fits");

static size_t put_text(uint8_t *bytes, size_t at, const char *text)
{
	size_t size = strlen(text) + 1;
	memcpy(bytes + at, text, size);
	return at + size;
}

/* Fills the zeroed buffer. The size is a multiple of three, so that the checksum covers every bit of the token's characters. */
static size_t encode(const struct token *token, uint8_t bytes[BYTES_MAX])
{
	size_t size = HEADER_SIZE + ((size_t)token->n_cluster_keys * KEY_SIZE);
	put_le16(bytes + AT_PEER_PORT, token->peer_port);
	put_le64(bytes + AT_MEMBER, token->member);
	put_le64(bytes + AT_EXPIRES, token->expires_s);
	memcpy(bytes + AT_SECRET, token->secret.bytes, KEY_SIZE);
	bytes[AT_N_CLUSTER_KEYS] = (uint8_t)token->n_cluster_keys;
	memcpy(bytes + HEADER_SIZE, token->cluster_keys, size - HEADER_SIZE);
	size = put_text(bytes, size, token->cluster_name);
	for (unsigned k = 0; k < token->n_endpoints; k++)
		size = put_text(bytes, size, token->endpoints[k]);
	size = (size + CHECKSUM_SIZE + 2) / 3 * 3;
	put_le16(bytes + AT_SIZE, (uint16_t)size);
	put_le32(bytes + size - CHECKSUM_SIZE, (uint32_t)hash_bytes(bytes, size - CHECKSUM_SIZE));
	return size;
}

void token_format(const struct token *token, char ret[TOKEN_TEXT_SIZE])
{
	uint8_t bytes[BYTES_MAX] = {0};
	size_t size = encode(token, bytes);
	char *digits = stpcpy(ret, TOKEN_PREFIX);
	struct base64_encode_ctx encoder;
	base64url_encode_init(&encoder); /* The characters of base64url mean nothing to a shell. */
	digits[base64_encode_update(&encoder, digits, size, bytes)] = '\0';
	explicit_bzero(bytes, sizeof bytes);
}

/* Reads characters until the size in the first two bytes is reached. Nettle skips white space. */
static enum token_result read_bytes(const char *at, const char *end, uint8_t bytes[BYTES_MAX])
{
	struct base64_decode_ctx decoder;
	size_t size = 0;
	base64url_decode_init(&decoder);
	for (; size < HEADER_SIZE || size < get_le16(bytes + AT_SIZE); at++) {
		if (at == end)
			return TOKEN_E_TRUNCATED;
		const int n = size < BYTES_MAX && *at != '=' ? base64_decode_single(&decoder, bytes + size, *at) : -1;
		if (n < 0)
			return TOKEN_E_CORRUPT;
		size += (size_t)n;
	}
	return size == get_le16(bytes + AT_SIZE) ? TOKEN_OK : TOKEN_E_CORRUPT;
}

/* Copies the text at *at, and advances *at. Returns false if the text is too long or does not end in time. */
static bool get_text(const uint8_t **at, const uint8_t *end, char *ret, size_t size)
{
	const uint8_t *zero = memchr(*at, 0, (size_t)(end - *at));
	if (zero == NULL || (size_t)(zero - *at) >= size)
		return false;
	memcpy(ret, *at, (size_t)(zero - *at) + 1);
	*at = zero + 1;
	return true;
}

static bool decode(const uint8_t *bytes, struct token *ret)
{
	size_t size = get_le16(bytes + AT_SIZE) - (size_t)CHECKSUM_SIZE;
	size_t keys_size = (size_t)bytes[AT_N_CLUSTER_KEYS] * KEY_SIZE;
	if (get_le32(bytes + size) != (uint32_t)hash_bytes(bytes, size) || keys_size == 0 || keys_size > sizeof ret->cluster_keys ||
	    HEADER_SIZE + keys_size > size)
		return false;
	*ret = (struct token){.member = get_le64(bytes + AT_MEMBER),
			      .expires_s = get_le64(bytes + AT_EXPIRES),
			      .peer_port = get_le16(bytes + AT_PEER_PORT),
			      .n_cluster_keys = bytes[AT_N_CLUSTER_KEYS]};
	memcpy(ret->secret.bytes, bytes + AT_SECRET, KEY_SIZE);
	memcpy(ret->cluster_keys, bytes + HEADER_SIZE, keys_size);
	const uint8_t *at = bytes + HEADER_SIZE + keys_size;
	const uint8_t *end = bytes + size;
	if (!get_text(&at, end, ret->cluster_name, sizeof ret->cluster_name) || !config_parse_name(ret->cluster_name))
		return false;
	while (at < end && *at != 0 && ret->n_endpoints < TOKEN_ENDPOINTS_MAX) {
		char *endpoint = ret->endpoints[ret->n_endpoints++];
		const char *why;
		if (!get_text(&at, end, endpoint, sizeof ret->endpoints[0]) || !config_parse_endpoint(endpoint, &why) ||
		    config_port_of(endpoint) == 0)
			return false;
	}
	return ret->n_endpoints > 0 && ret->member <= INT64_MAX && ret->peer_port != 0;
}

enum token_result token_parse(const char *text, size_t len, struct token *ret)
{
	uint8_t bytes[BYTES_MAX] = {0};
	const char *begin = memmem(text, len, TOKEN_PREFIX, strlen(TOKEN_PREFIX));
	if (begin == NULL)
		return TOKEN_E_MISSING;
	enum token_result result = read_bytes(begin + strlen(TOKEN_PREFIX), text + len, bytes);
	if (result == TOKEN_OK && !decode(bytes, ret))
		result = TOKEN_E_CORRUPT;
	explicit_bzero(bytes, sizeof bytes);
	return result;
}
