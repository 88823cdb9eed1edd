/*
 * Parses JSON with jansson, and adds what jansson does not keep: the exact text of numbers, and the lines of entries.
 *
 * common/json/json.h has functions named json_string and json_null, like jansson, so users of this header must not call those two.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_FORMATS_JSON_DOCUMENT_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_FORMATS_JSON_DOCUMENT_H

#include "daemon/raftctl/verbs/export/formats/key_file.h"

#include <jansson.h>

/* Parses file->text, which must stay unchanged while the document is in use. Prints the error and returns NULL if it is not JSON. The
 * document's numbers can only be read with json_document_text. */
json_t *json_document_load(const struct key_file *file);

/* Overwrites comments and trailing commas in file->text with spaces, so that errors keep their lines. */
int json_document_blank_comments(struct key_file *file) __attribute__((warn_unused_result));

/* Returns the content of a string, or a number or Boolean as it was written. The result is empty for any other value. */
struct bytes json_document_text(const struct key_file *file, const json_t *value);

/* A tree takes several times the size of its text, so the list of an export is parsed one entry at a time. That list is the document's
 * first array that has at most one object around it. */
struct json_list {
	size_t at, end;	     /* These are the offsets of the next entry, and of the closing bracket. */
	size_t line, column; /* The next entry is in this line, after this many characters. */
	bool has_next;
};

/* Works like json_document_load, but the list is empty in the result. */
json_t *json_document_load_outline(const struct key_file *file, struct json_list *ret_list);
/* Returns true if one of the remaining entries has a field with one of these names, in any case. NULL ends the names. */
bool json_list_has_field(const struct key_file *file, const struct json_list *list, const char *const *names);
/* Parses the next entry. Prints the error and returns NULL if it is not JSON. The caller may overwrite the entry's text when it has read
 * the entry's numbers. */
json_t *json_list_next(const struct key_file *file, struct json_list *list);

#endif
