/* Splits key files into lines and words, and tolerates the quirks of text editors. */
#include "common/keys/keys_internal.h"

#include "common/base/assert.h"
#include "common/files/text_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

bool key_next_line(struct bytes *text, struct bytes *ret_line)
{
	size_t len = 0;

	if (text->size == 0)
		return false;
	while (len < text->size && text->data[len] != '\n' && text->data[len] != '\r')
		len++;
	*ret_line = (struct bytes){text->data, len};
	size_t end = len == text->size ? 0 : len + 1 < text->size && memcmp(text->data + len, "\r\n", 2) == 0 ? 2 : 1;
	text->data += len + end;
	text->size -= len + end;
	return true;
}

/* Returns the size in bytes of the blank character at the start of the text, or 0 if the text starts otherwise. */
static size_t blank_size(struct bytes text)
{
	if (text.size == 0)
		return 0;
	if (text.data[0] == ' ' || text.data[0] == '\t')
		return 1;
	return text.size >= 2 && memcmp(text.data, "\xc2\xa0", 2) == 0 ? 2 : 0;
}

struct bytes key_next_word(struct bytes *line)
{
	size_t size;

	while ((size = blank_size(*line)) > 0) {
		line->data += size;
		line->size -= size;
	}
	struct bytes word = {line->data, 0};
	while (line->size > 0 && blank_size(*line) == 0) {
		line->data++;
		line->size--;
		word.size++;
	}
	return word;
}

ssize_t key_read_file(int fd, size_t max, char **ret_bytes)
{
	struct stat file;

	raft_assert(fd >= 0 && ret_bytes != NULL);
	if (fstat(fd, &file) < 0)
		return -errno;
	if (!S_ISREG(file.st_mode))
		return S_ISDIR(file.st_mode) ? -EISDIR : -ENOTSUP;
	if (file.st_size > (off_t)max)
		return -EFBIG;
	/* Try to read one extra byte, to detect that another program is still writing the file. */
	size_t capacity = (size_t)file.st_size + 1;
	char *bytes = malloc(capacity);
	if (bytes == NULL)
		return -ENOMEM;
	ssize_t len = text_file_read_fd(fd, bytes, capacity);
	if (len >= 0) {
		explicit_bzero(bytes + len, capacity - (size_t)len); /* The removal of a byte order mark leaves a copy of the last bytes. */
		*ret_bytes = bytes;
		return len;
	}
	explicit_bzero(bytes, capacity); /* The buffer may hold a private key. */
	free(bytes);
	return len == -EFBIG ? -EAGAIN : len;
}

const char *key_explain(int error)
{
	raft_assert(error < 0);
	switch (-error) {
	case ENOTSUP:
		return "it is not a regular file";
	case EAGAIN:
		return "another program is writing it; try again";
	default:
		return text_file_explain(error);
	}
}
