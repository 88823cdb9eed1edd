/* Makes and compares byte slices. A slice is a range of bytes that its user does not own. */
#ifndef RAFT_KV_COMMON_BASE_BYTE_SLICE_H
#define RAFT_KV_COMMON_BASE_BYTE_SLICE_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct bytes {
	const uint8_t *data;
	size_t size;
};

static inline struct bytes bytes_of(const char *text)
{
	return (struct bytes){(const uint8_t *)text, strlen(text)};
}

static inline bool bytes_begin_with(struct bytes slice, struct bytes prefix)
{
	return slice.size >= prefix.size && (prefix.size == 0 || memcmp(slice.data, prefix.data, prefix.size) == 0);
}

static inline bool bytes_equal(struct bytes a, struct bytes b)
{
	return a.size == b.size && bytes_begin_with(a, b);
}

static inline struct bytes bytes_after(struct bytes slice, size_t size)
{
	return (struct bytes){slice.data + size, slice.size - size};
}

#endif
