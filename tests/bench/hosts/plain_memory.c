/*
 * Replaces libsodium's guarded allocator in the player. libzmq uses it several times in each handshake, and each use maps, protects and
 * unmaps pages. That is nothing on a real host, but here the handshakes of all hosts would take the CPU from the members. The members are
 * not affected, and the bytes on the wire stay the same.
 */
#include <stdlib.h>

#define EXPORTED __attribute__((visibility("default")))

EXPORTED void *sodium_allocarray(size_t count, size_t size);
EXPORTED void sodium_free(void *memory);

void *sodium_allocarray(size_t count, size_t size)
{
	return calloc(count, size);
}

void sodium_free(void *memory)
{
	free(memory);
}
