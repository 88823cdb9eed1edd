/* Reads text files with read(2), because stdio would leave copies of private keys and passwords in its buffers. */
#include "common/files/text_file.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/base/utf8.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

ssize_t text_file_read_fd(int fd, char *text, size_t capacity)
{
	size_t size = 0;
	raft_assert(capacity > 0);
	for (ssize_t n = 1; n > 0 && size < capacity; size += (size_t)n) {
		n = TEMP_FAILURE_RETRY(read(fd, text + size, capacity - size));
		if (n < 0) {
			text[0] = '\0';
			return -errno;
		}
	}
	const size_t end = min_u64(size, capacity - 1), mark = utf8_mark_size(text, end);
	text[end] = '\0';
	memmove(text, text + mark, end - mark + 1);
	if (strlen(text) < end - mark)
		return -EILSEQ;
	return size < capacity ? (ssize_t)(size - mark) : -EFBIG;
}

ssize_t text_file_read(const char *path, char *text, size_t capacity)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
	if (fd < 0) {
		text[0] = '\0';
		return -errno;
	}
	const ssize_t size = text_file_read_fd(fd, text, capacity);
	(void)close(fd); /* Nothing was written, so errors do not matter. */
	return size;
}

const char *text_file_explain(ssize_t error)
{
	if (error == -EILSEQ)
		return TEXT_FILE_NOT_TEXT;
	return error == -EFBIG ? "it is too large" : strerror((int)-error);
}
