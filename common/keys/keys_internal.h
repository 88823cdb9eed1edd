/* Declarations that are private to common/keys. */
#ifndef RAFT_KV_COMMON_KEYS_KEYS_INTERNAL_H
#define RAFT_KV_COMMON_KEYS_KEYS_INTERNAL_H

#include "common/base/byte_slice.h"
#include "common/base/bytes.h"
#include "common/keys/keys.h"

#include <string.h>
#include <sys/types.h>

#define KEY_ROLES 4u /* number of roles that authorized_keys can have; the roles of invitations follow them */

void keyring_set_file_time(struct keyring *ring, uint64_t time_s);

/* Decodes a key from its text. Returns NULL on success, and an error message otherwise. */
const char *key_decode(const char *text, size_t len, struct key *ret);

/* Removes the first line from `text` and stores it without its terminator (LF, CR LF or CR). Returns false if `text` is empty. */
bool key_next_line(struct bytes *text, struct bytes *ret_line);
/* Removes the first word from `line` and returns it; the word is empty at the end of the line. No-break spaces also separate words,
 * because text copied from web pages contains them. */
struct bytes key_next_word(struct bytes *line);

/* Reads a regular text file of at most `max` bytes. Returns its size or a negative errno. The caller frees *ret_bytes. */
ssize_t key_read_file(int fd, size_t max, char **ret_bytes);
/* Returns a message for operators that explains an error of key_read_file. */
const char *key_explain(int error);

#endif
