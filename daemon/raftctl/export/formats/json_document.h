/*
 * Parses JSON with jansson, and adds what jansson does not keep: the exact text of numbers, and the lines of entries.
 *
 * common/json/json.h has functions named json_string and json_null, like jansson, so users of this header must not call those two.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_EXPORT_FORMATS_JSON_DOCUMENT_H
#define RAFT_KV_DAEMON_RAFTCTL_EXPORT_FORMATS_JSON_DOCUMENT_H

#include "daemon/raftctl/export/formats/key_file.h"

#include <jansson.h>

/* Parses file->text, which must stay unchanged while the document is in use. Prints the error and returns NULL if it is not JSON. The
 * document's numbers can only be read with json_document_text. */
json_t *json_document_load(const struct key_file *file);

/* Overwrites comments and trailing commas in file->text with spaces, so that errors keep their lines. */
int json_document_blank_comments(struct key_file *file) __attribute__((warn_unused_result));

/* Returns the content of a string, or a number or Boolean as it was written. The result is empty for any other value. */
struct line_word json_document_text(const struct key_file *file, const json_t *value);

/* Finds the lines of the first `n` objects that are in an array and have `depth` containers around them. */
void json_document_find_lines(const struct key_file *file, unsigned depth, uint32_t *lines, size_t n);

#endif
