/*
 * Works on 16 bytes at once, with the compiler's vector types, which become SSE2 or NEON instructions. A comparison gives a signed_block in
 * which the marked bytes are -1, and all others 0.
 */
#ifndef RAFT_KV_KV_CLIENT_BASE_BLOCK_H
#define RAFT_KV_KV_CLIENT_BASE_BLOCK_H

#include "common/base/bytes.h"

#include <string.h>

typedef uint8_t block __attribute__((vector_size(16)));
typedef int8_t signed_block __attribute__((vector_size(16)));

/* Returns the bytes of `a` from the constant offset `at` on, followed by the first bytes of `b`. */
#define BLOCK_SLICE(a, b, at)                                                                                                              \
	__builtin_shufflevector(a, b, (at), (at) + 1, (at) + 2, (at) + 3, (at) + 4, (at) + 5, (at) + 6, (at) + 7, (at) + 8, (at) + 9,      \
				(at) + 10, (at) + 11, (at) + 12, (at) + 13, (at) + 14, (at) + 15)

static inline block block_load(const uint8_t *data)
{
	block bytes;
	memcpy(&bytes, data, sizeof bytes);
	return bytes;
}

static inline size_t block_store(uint8_t *out, block bytes)
{
	memcpy(out, &bytes, sizeof bytes);
	return sizeof bytes;
}

/* The addition moves the range to the lowest signed numbers, so one comparison is enough. */
static inline signed_block block_in_range(block bytes, uint8_t lowest, uint8_t highest)
{
	return (signed_block)(bytes + (uint8_t)(0x80 - lowest)) < (int8_t)(highest - lowest - 127);
}

/* Returns the prefix sums of the block's first (0) or second (1) eight bytes, one in each byte. No sum may exceed 255. */
static inline uint64_t block_half_sums(block bytes, size_t half)
{
	return get_le64((const uint8_t *)&bytes + 8 * half) * UINT64_C(0x0101010101010101);
}

static inline bool block_has_mark(signed_block marks)
{
#ifdef __SSE2__
	return __builtin_ia32_pmovmskb128((char __attribute__((vector_size(16))))marks) != 0;
#else
	return (get_le64((const uint8_t *)&marks) | get_le64((const uint8_t *)&marks + 8)) != 0;
#endif
}

static inline block block_select(signed_block marks, block marked, block others)
{
	return ((block)marks & marked) | (~(block)marks & others);
}

static inline size_t block_sum(block bytes)
{
	return (block_half_sums(bytes, 0) >> 56) + (block_half_sums(bytes, 1) >> 56);
}

static inline void block_interleave(block ret[2], block even, block odd)
{
	ret[0] = __builtin_shufflevector(even, odd, 0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23);
	ret[1] = __builtin_shufflevector(even, odd, 8, 24, 9, 25, 10, 26, 11, 27, 12, 28, 13, 29, 14, 30, 15, 31);
}

/* `cells` has 16 cells of `cell_size` bytes. The function joins the first lengths[k] bytes of each cell, and returns their number. It
 * copies whole cells, so it overwrites up to one cell after the result. */
static inline __attribute__((always_inline)) size_t block_pack(uint8_t *out, const block *cells, size_t cell_size, block lengths)
{
	const uint8_t *cell = (const uint8_t *)cells, *start = out;
	/* The compiler would otherwise extract each cell from its register, which is slower than loading it. */
	__asm__("" : "+r"(cell) : : "memory");
#pragma GCC unroll 2
	for (size_t half = 0; half < 2; half++) {
		const uint64_t ends = block_half_sums(lengths, half);
#pragma GCC unroll 8
		for (size_t k = 0; k < 8; k++)
			memcpy(out + (ends << 8 >> 8 * k & 0xff), cell + (8 * half + k) * cell_size, cell_size);
		out += ends >> 56;
	}
	return (size_t)(out - start);
}

#endif
