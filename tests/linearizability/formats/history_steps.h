/*
 * Parses the lines of a history file that describe transactions, ranges and TTLs. Only history_file.c uses this header.
 */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_FORMATS_HISTORY_STEPS_H
#define RAFT_KV_TESTS_LINEARIZABILITY_FORMATS_HISTORY_STEPS_H

#include "tests/linearizability/formats/words.h"

/* Holds the most recently parsed call and reply. Their keys and values point into the input line. */
struct lin_parser {
	struct lin_step *steps; /* owned */
	size_t n_steps, steps_capacity;
	struct lin_item *items; /* owned */
	size_t n_items, items_capacity;
	char *bounds; /* owned; a buffer for the computed start and end keys of a range */
};

/* Parses a call into parser->steps, skipping the words `TIME CLIENT call`. Returns NULL, or an error message. */
const char *lin_parse_steps(struct lin_parser *parser, const struct lin_words *words);
/* Parses the reply to an operation whose first step has the type `kind`. Returns NULL, or an error message. */
const char *lin_parse_answer(struct lin_parser *parser, const struct lin_words *words, enum lin_step_kind kind,
			     struct lin_answer *ret_answer);
void lin_parser_fini(struct lin_parser *parser);

/* Returns true if the line is the call of a transaction, a range read or an operation with a TTL. */
bool lin_words_are_steps(const struct lin_words *words);

#endif
