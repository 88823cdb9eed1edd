/* What the files of this folder share. */
#ifndef RAFT_KV_KEYS_INTERNAL_H
#define RAFT_KV_KEYS_INTERNAL_H

#include "daemon/base/bytes.h"
#include "daemon/keys/keys.h"

#include <string.h>
#include <sys/types.h>

#define KEY_ROLES 4u /* of enum key_role */

void keyring_set_file_time(struct keyring *ring, uint64_t time_s);

/* Like key_parse. Returns NULL, or what is wrong with the text. */
const char *key_decode(const char *text, size_t len, struct key *ret);

/* A part of a file in memory. */
struct key_span {
	const char *at;
	size_t len;
};

/* Takes the next line off text, without its end (LF, CR LF or CR). False at the end of the text. */
bool key_next_line(struct key_span *text, struct key_span *ret_line);
/* Takes the next word off line: what stands between blanks. A no-break space, as web pages have, counts as a blank. Its
 * length is 0 at the end of the line. */
struct key_span key_next_word(struct key_span *line);
/* Skips a byte order mark. */
struct key_span key_skip_mark(struct key_span text);

/* Reads a whole file of at most max bytes. *ret_bytes is to be freed. The size, or negative errno. */
ssize_t key_read_file(int fd, size_t max, char **ret_bytes);
/* What such an error means to an operator. */
const char *key_explain(int error);

#endif
