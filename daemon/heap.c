/*
 * Memory for a large store. See heap.h.
 *
 * The C library extends the heap by 132 KiB at a time, in pages of 4 KiB: a store of a million keys takes 2,500 system calls and 80,000 page
 * faults, which was a third of the time of loading it. Looking for a key then waits for the processor's table of pages. A heap
 * that has become large therefore grows by 16 MiB, and asks for huge pages. A small one stays as it is: huge pages would double what an idle member takes.
 */
#include "daemon/heap.h"

#include <malloc.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#define MIB ((size_t)1024 * 1024)
#define LARGE (8 * MIB) /* a member without data stays far below */
#define STEP (16 * MIB)
#define HUGE_PAGE (2 * MIB)
#define KEPT (4 * MIB)
/* Setting one of the allocator's limits ends that it adapts the others. Frames and values stay below this one; larger buffers go back to the system at once. */
#define MAPPED_MIN (2 * MIB)

void heap_begin(void)
{
	/* Otherwise each frame of 128 KiB or more is mapped anew, and what a smaller one took at the end of a heap is given back when it is freed. */
	(void)mallopt(M_MMAP_THRESHOLD, (int)MAPPED_MIN);
	(void)mallopt(M_TRIM_THRESHOLD, (int)KEPT);
}

static uintptr_t begin, last_end;

uint64_t heap_size(void)
{
	return last_end > begin ? last_end - begin : 0;
}

void heap_tend(void)
{
	static uintptr_t large_until;
	uintptr_t end = (uintptr_t)sbrk(0); /* no system call */

	if (end == last_end)
		return;
	last_end = end;
	if (begin == 0)
		begin = end;
	if (end - begin < LARGE)
		return;
	if (large_until == 0) { /* these fail only for values out of range */
		(void)mallopt(M_TOP_PAD, (int)STEP);
		(void)mallopt(M_TRIM_THRESHOLD, (int)(2 * STEP));
		large_until = begin;
	}
	if (end < large_until)
		large_until = end; /* the heap became smaller; it grows again from here */
	uintptr_t from = (large_until + HUGE_PAGE - 1) / HUGE_PAGE * HUGE_PAGE;
	if (from < end)
		(void)madvise((void *)from, end - from,
			      MADV_HUGEPAGE); /* a kernel without them goes on with small ones */
	large_until = end;
}
