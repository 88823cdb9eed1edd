/* Writes and reads the details of a key in the line protocol. They are pairs of a name and a value, which follow the key's value. */
#ifndef RAFT_KV_KV_CLIENT_BASE_LINE_DETAILS_H
#define RAFT_KV_KV_CLIENT_BASE_LINE_DETAILS_H

#include "kv/client/base/line.h"
#include "kv/format/attributes.h"

#define LINE_DETAILS_SIZE_MAX (256U + LINE_QUOTED_SIZE_MAX(KV_HOLDER_SIZE_MAX))

/* A leased key's mode is the name of its enum kv_attachment. KV_ATTACH_NONE is "hold", because the lease is then a bridge's. */
const char *line_mode_name(uint8_t attachment);
bool line_read_mode(const struct bytes *word, uint8_t *ret_attachment);

/* Writes each detail that is not 0 or empty, after a space. Returns the size of the text. */
size_t line_write_details(uint8_t buf[LINE_DETAILS_SIZE_MAX], const struct kv_details *details);

/* Splits a line of a reply into at most four words and the details after them. It decodes words in place, and the results point into
 * `text`. Names that a later release adds are ignored. Returns false if the line is malformed. */
bool line_split_details(uint8_t *text, size_t len, struct line *ret_line, struct kv_details *ret_details)
	__attribute__((warn_unused_result));

#endif
