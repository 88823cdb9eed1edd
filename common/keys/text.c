/* Splits key files into lines and words, and tolerates the quirks of text editors. */
#include "common/keys/keys_internal.h"

#include "common/base/assert.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct key_span key_skip_mark(struct key_span text)
{
	if (text.len >= 3 && memcmp(text.at, "\xef\xbb\xbf", 3) == 0)
		return (struct key_span){text.at + 3, text.len - 3};
	return text;
}

bool key_next_line(struct key_span *text, struct key_span *ret_line)
{
	size_t len = 0;

	if (text->len == 0)
		return false;
	while (len < text->len && text->at[len] != '\n' && text->at[len] != '\r')
		len++;
	*ret_line = (struct key_span){text->at, len};
	size_t end = len == text->len ? 0 : len + 1 < text->len && memcmp(text->at + len, "\r\n", 2) == 0 ? 2 : 1;
	text->at += len + end;
	text->len -= len + end;
	return true;
}

/* Returns the size in bytes of the blank character at the start of the text, or 0 if the text starts otherwise. */
static size_t blank_size(struct key_span text)
{
	if (text.len == 0)
		return 0;
	if (text.at[0] == ' ' || text.at[0] == '\t')
		return 1;
	return text.len >= 2 && memcmp(text.at, "\xc2\xa0", 2) == 0 ? 2 : 0;
}

struct key_span key_next_word(struct key_span *line)
{
	size_t size;

	while ((size = blank_size(*line)) > 0) {
		line->at += size;
		line->len -= size;
	}
	struct key_span word = {line->at, 0};
	while (line->len > 0 && blank_size(*line) == 0) {
		line->at++;
		line->len--;
		word.len++;
	}
	return word;
}

ssize_t key_read_file(int fd, size_t max, char **ret_bytes)
{
	struct stat file;
	size_t len = 0;
	ssize_t n = 1;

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
	while (len < capacity && n != 0) {
		n = read(fd, bytes + len, capacity - len);
		if (n < 0 && errno != EINTR)
			break;
		len += n > 0 ? (size_t)n : 0;
	}
	if (n == 0) {
		*ret_bytes = bytes;
		return (ssize_t)len;
	}
	int error = n < 0 ? errno : EAGAIN;
	explicit_bzero(bytes, len); /* The buffer may hold a private key. */
	free(bytes);
	return -error;
}

const char *key_explain(int error)
{
	raft_assert(error < 0);
	switch (-error) {
	case EFBIG:
		return "it is too large";
	case ENOTSUP:
		return "it is not a regular file";
	case EAGAIN:
		return "another program is writing it; try again";
	default:
		return strerror(-error);
	}
}
