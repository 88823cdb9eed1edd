/*
 * XXH3-64 from libxxhash, using the widest SIMD instructions that the processor supports.
 *
 * The *_dispatch functions exist only on x86, and only in some builds of the library. Without them the plain functions are used, which
 * return the same hashes.
 */
#ifndef RAFT_KV_COMMON_BASE_HASH_H
#define RAFT_KV_COMMON_BASE_HASH_H

#include <stddef.h>
#include <stdint.h>
/* Exposes the definition of XXH3_state_t, so that it can be allocated on the stack. */
#define XXH_STATIC_LINKING_ONLY
#include <xxhash.h>

extern __typeof__(XXH3_64bits) XXH3_64bits_dispatch __attribute__((weak));
extern __typeof__(XXH3_64bits_withSeed) XXH3_64bits_withSeed_dispatch __attribute__((weak));
extern __typeof__(XXH3_64bits_update) XXH3_64bits_update_dispatch __attribute__((weak));

#ifdef __x86_64__
__attribute__((target("avx"))) static inline void hash_clear_avx(void)
{
	__builtin_ia32_vzeroupper();
}
#endif

/* The *_dispatch functions of libxxhash 0.8.1 leave the upper halves of the AVX registers in use. The next SSE instruction then stalls
 * for 100 ns on some processors, which is six times as long as hashing a record takes. */
static inline uint64_t hash_finish(uint64_t hash)
{
#ifdef __x86_64__
	if (__builtin_cpu_supports("avx"))
		hash_clear_avx();
#endif
	return hash;
}

static inline uint64_t hash_bytes(const void *bytes, size_t size)
{
	return XXH3_64bits_dispatch != NULL ? hash_finish(XXH3_64bits_dispatch(bytes, size)) : XXH3_64bits(bytes, size);
}

static inline uint64_t hash_seeded(const void *bytes, size_t size, uint64_t seed)
{
	return XXH3_64bits_withSeed_dispatch != NULL ? hash_finish(XXH3_64bits_withSeed_dispatch(bytes, size, seed))
						     : XXH3_64bits_withSeed(bytes, size, seed);
}

/* Call this between XXH3_64bits_reset and XXH3_64bits_digest. */
static inline void hash_add(XXH3_state_t *state, const void *bytes, size_t size)
{
	/* The update functions fail only for a null pointer. */
	(void)(XXH3_64bits_update_dispatch != NULL ? hash_finish(XXH3_64bits_update_dispatch(state, bytes, size))
						   : XXH3_64bits_update(state, bytes, size));
}

#endif
