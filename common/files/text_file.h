/* Reads a whole text file into the caller's buffer. */
#ifndef RAFT_KV_COMMON_FILES_TEXT_FILE_H
#define RAFT_KV_COMMON_FILES_TEXT_FILE_H

#include <sys/types.h>

#define TEXT_FILE_NOT_TEXT "it has a zero byte, so it is not text; save it as UTF-8"

/* Stores the file's text without a byte order mark, and returns its size or a negative errno. The error is -EILSEQ if the file has a zero
 * byte, as UTF-16 does, and -EFBIG if it has `capacity` bytes or more.
 *
 * The buffer always holds a string afterwards: the beginning of the file after these two errors, and "" after any other. */
ssize_t text_file_read(const char *path, char *text, size_t capacity);

/* Does the same for a caller that opens and checks the file itself. */
ssize_t text_file_read_fd(int fd, char *text, size_t capacity);

/* Returns the words that follow "cannot read FILE: " for an error of these functions. */
const char *text_file_explain(ssize_t error);

#endif
