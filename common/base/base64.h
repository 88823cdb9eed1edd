/* Decodes base64 (RFC 4648) by the rules of Go's decoder, so that the gateway and imports accept what Consul and etcd accept. */
#ifndef RAFT_KV_COMMON_BASE_BASE64_H
#define RAFT_KV_COMMON_BASE_BASE64_H

#include <nettle/base64.h>

/* Skips the line breaks that the base64 command adds. `out` may be the text itself. Returns false if the text is malformed.
 *
 * This function checks the padding itself, because Nettle's rules differ from Go's. Nettle accepts spaces and "A===", and it rejects a
 * last digit whose unused bits are not zero. */
static inline bool base64_decode(const char *text, size_t len, uint8_t *out, size_t *ret_size)
{
	struct base64_decode_ctx decoder;
	size_t size = 0, n_digits = 0, n_padding = 0;
	base64_decode_init(&decoder);
	for (size_t at = 0; at < len; at++) {
		if (text[at] == '=') {
			n_padding++;
		} else if (text[at] != '\n' && text[at] != '\r') {
			const int n = n_padding == 0 && text[at] > ' ' ? base64_decode_single(&decoder, out + size, text[at]) : -1;
			if (n < 0)
				return false;
			size += (size_t)n;
			n_digits++;
		}
	}
	*ret_size = size;
	return n_padding <= 2 && (n_digits + n_padding) % 4 == 0;
}

#endif
