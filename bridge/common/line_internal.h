/*
 * What line.c (words), line_commands.c (requests) and line_steps.c share. Nobody else includes this.
 */
#ifndef RAFT_KV_LINE_INTERNAL_H
#define RAFT_KV_LINE_INTERNAL_H

#include "bridge/common/line.h"

const char *line_usage(enum line_command command);
bool line_word_is(const struct line_word *word, const char *text);
/* Quotes and blanks of word processors and web pages are letters here, and the words are not those that were meant. */
bool line_is_typographic(const uint8_t *text, size_t len);
int line_refuse(enum line_error error, const char *text, struct line_problem *ret_problem); /* LINE_REQUEST_BAD */
int line_check_key(const struct line_word *key, struct line_problem *ret_problem);
int line_check_value(const struct line_word *value, struct line_problem *ret_problem);

/* The words that are left of a line. */
struct line_reader {
	uint8_t *text;
	size_t len, at;
	struct line_problem *problem;
};
/* LINE_REQUEST_OK, _EMPTY: there are no more words, or _BAD. */
int line_reader_next(struct line_reader *reader, struct line_word *ret_word);
/* The same where a word must follow; usage: what is said if there is none. */
int line_reader_need(struct line_reader *reader, const char *usage, struct line_word *ret_word);

#endif
