/*
 * Base64 and base64url (RFC 4648).
 */
#ifndef RAFT_KV_COMMON_BASE_BASE64_H
#define RAFT_KV_COMMON_BASE_BASE64_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum base64_alphabet { BASE64_STANDARD, BASE64_URL };

/* The number of characters that encode `size` bytes, including the padding. */
#define BASE64_LENGTH(size) (((size_t)(size) + 2) / 3 * 4)

static inline const char *base64_digits(enum base64_alphabet alphabet)
{
	return alphabet == BASE64_URL ? "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
				      : "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
}

/* Writes BASE64_LENGTH(size) characters without a NUL, and returns their end. */
static inline char *base64_encode(enum base64_alphabet alphabet, const uint8_t *data, size_t size, char *text)
{
	const char *digits = base64_digits(alphabet);
	for (; size >= 3; size -= 3, data += 3) {
		unsigned bits = (unsigned)data[0] << 16 | (unsigned)data[1] << 8 | data[2];
		*text++ = digits[bits >> 18];
		*text++ = digits[bits >> 12 & 63];
		*text++ = digits[bits >> 6 & 63];
		*text++ = digits[bits & 63];
	}
	if (size > 0) {
		unsigned bits = (unsigned)data[0] << 16 | (size > 1 ? (unsigned)data[1] << 8 : 0);
		*text++ = digits[bits >> 18];
		*text++ = digits[bits >> 12 & 63];
		*text++ = size > 1 ? digits[bits >> 6 & 63] : '=';
		*text++ = '=';
	}
	return text;
}

/* Decodes digit by digit, for formats that have their own rules for spaces and padding. */
struct base64_decoder {
	enum base64_alphabet alphabet;
	uint8_t *out;
	size_t size;	       /* The decoder has written this many bytes. */
	unsigned bits, n_bits; /* These bits do not fill a byte yet. They are zero at the end of a canonical encoding. */
};

/* Writes at most one byte. Returns false if the character is not a digit. */
static inline bool base64_decode_digit(struct base64_decoder *decoder, char c)
{
	const char *digits = base64_digits(decoder->alphabet);
	int digit = c == digits[62] ? 62 : 63;
	if (c >= 'A' && c <= 'Z')
		digit = c - 'A';
	else if (c >= 'a' && c <= 'z')
		digit = c - 'a' + 26;
	else if (c >= '0' && c <= '9')
		digit = c - '0' + 52;
	else if (c != digits[digit])
		return false;
	decoder->bits = decoder->bits << 6 | (unsigned)digit;
	decoder->n_bits += 6;
	if (decoder->n_bits >= 8) {
		decoder->n_bits -= 8;
		decoder->out[decoder->size++] = (uint8_t)(decoder->bits >> decoder->n_bits);
		decoder->bits &= (1u << decoder->n_bits) - 1;
	}
	return true;
}

/* Decodes standard base64 with padding, and skips the line breaks that the base64 command adds. `out` may be the text itself. Returns
 * false if the text is malformed. */
static inline bool base64_decode(const char *text, size_t len, void *out, size_t *ret_size)
{
	struct base64_decoder decoder = {.alphabet = BASE64_STANDARD, .out = out};
	size_t n_padding = 0;
	for (size_t at = 0; at < len; at++) {
		if (text[at] == '=')
			n_padding++;
		else if (text[at] != '\n' && text[at] != '\r' && (n_padding > 0 || !base64_decode_digit(&decoder, text[at])))
			return false;
	}
	*ret_size = decoder.size;
	return n_padding <= 2 && decoder.n_bits == 2 * n_padding;
}

#endif
