/* See memory.h. */
#include "bridge/base/memory.h"

#include <malloc.h>
#include <stdlib.h>

static size_t used;

static void *count(void *memory)
{
	used += malloc_usable_size(memory);
	return memory;
}

void *memory_get(size_t size)
{
	return count(malloc(size));
}

void *memory_zero(size_t n, size_t size)
{
	return count(calloc(n, size));
}

void *memory_resize(void *memory, size_t n, size_t size)
{
	size_t before = malloc_usable_size(memory);
	void *moved = reallocarray(memory, n, size);
	used -= moved != NULL ? before : 0;
	return count(moved);
}

void memory_free(void *memory)
{
	used -= malloc_usable_size(memory);
	free(memory);
}

size_t memory_used(void)
{
	return used;
}
