/* Quotes users' bytes as words of the line protocol, for requests, for output and for messages. */
#ifndef RAFT_KV_KV_CLIENT_BLOCKING_QUOTING_H
#define RAFT_KV_KV_CLIENT_BLOCKING_QUOTING_H

#include "kv/client/base/line.h"

#include <stdio.h>

/* Writes the bytes as one word, so that the output can be sent to the bridge. `size` is at most KV_VALUE_SIZE_MAX. The caller checks
 * ferror. */
void ctl_print_word(FILE *file, const uint8_t *data, size_t size);
/* Writes a space, and then the word. */
void ctl_add_word(FILE *file, const void *data, size_t size);

/* Quotes a key or a name for a message, so that it cannot control the terminal. */
struct quoted_key {
	char text[LINE_QUOTED_SIZE_MAX(KV_KEY_SIZE_MAX) + 1];
};
struct quoted_key key_quote(struct bytes key);
/* Also shortens the quoted text to `size_max` bytes. Unlike a precision in printf, it never cuts a UTF-8 character in two. */
struct quoted_key key_quote_short(struct bytes key, size_t size_max);

#endif
