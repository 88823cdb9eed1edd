/* SHA-1 as specified in FIPS 180-4, section 6.1. */
#include "bridge/proxy/resp/scripts/scripts.h"

#include <endian.h>

#define BLOCK_SIZE 64u

static uint32_t rotate(uint32_t x, unsigned n)
{
	return x << n | x >> (32 - n);
}

static void add_block(uint32_t state[5], const uint8_t *block)
{
	static const uint32_t constants[4] = {0x5a827999, 0x6ed9eba1, 0x8f1bbcdc, 0xca62c1d6};
	uint32_t words[80], a = state[0], b = state[1], c = state[2], d = state[3], e = state[4];
	memcpy(words, block, BLOCK_SIZE);
	for (unsigned t = 0; t < 16; t++)
		words[t] = be32toh(words[t]);
	for (unsigned t = 16; t < 80; t++)
		words[t] = rotate(words[t - 3] ^ words[t - 8] ^ words[t - 14] ^ words[t - 16], 1);
	for (unsigned t = 0; t < 80; t++) {
		uint32_t f = t < 20 ? (b & c) | (~b & d) : t >= 40 && t < 60 ? (b & c) | (b & d) | (c & d) : b ^ c ^ d;
		uint32_t next = rotate(a, 5) + f + e + constants[t / 20] + words[t];
		e = d;
		d = c;
		c = rotate(b, 30);
		b = a;
		a = next;
	}
	state[0] += a;
	state[1] += b;
	state[2] += c;
	state[3] += d;
	state[4] += e;
}

void sha1(const uint8_t *data, size_t size, uint8_t ret_digest[SHA1_SIZE])
{
	uint32_t state[5] = {0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0};
	uint8_t last[2 * BLOCK_SIZE] = {0};
	size_t rest = size % BLOCK_SIZE, last_size = rest < BLOCK_SIZE - 8 ? BLOCK_SIZE : 2 * BLOCK_SIZE;
	uint64_t bits = htobe64((uint64_t)size * 8);
	for (size_t at = 0; at + BLOCK_SIZE <= size; at += BLOCK_SIZE)
		add_block(state, data + at);
	if (rest > 0)
		memcpy(last, data + size - rest, rest);
	last[rest] = 0x80;
	memcpy(last + last_size - 8, &bits, 8);
	for (size_t at = 0; at < last_size; at += BLOCK_SIZE)
		add_block(state, last + at);
	for (unsigned k = 0; k < 5; k++)
		state[k] = htobe32(state[k]);
	memcpy(ret_digest, state, SHA1_SIZE);
}
