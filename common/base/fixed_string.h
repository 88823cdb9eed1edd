/* A string that is passed and returned by value, so that nobody has to free it. It holds a path, a message or a small file. */
#ifndef RAFT_KV_COMMON_BASE_FIXED_STRING_H
#define RAFT_KV_COMMON_BASE_FIXED_STRING_H

#include <limits.h>

/* A text that does not fit is truncated. A truncated path has a length that every system call rejects, so callers need not check it. */
struct fixed_string {
	char text[PATH_MAX + 1];
};

struct fixed_string string_format(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
