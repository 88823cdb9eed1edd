/*
 * Reads and writes lines of words. As in the line protocol, a word is plain, or in double quotes with escapes. This code must not know
 * what the words mean.
 */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_FORMATS_WORDS_H
#define RAFT_KV_TESTS_LINEARIZABILITY_FORMATS_WORDS_H

#include "tests/linearizability/linearizability.h"

struct lin_words {
	struct lin_bytes *items; /* the array is owned; the words point into the input line */
	size_t count, capacity;
};

/* Splits and unescapes the line in place. Returns 0, or the number of the first malformed word, counted from 1. */
size_t lin_words_split(struct lin_words *words, char *line, size_t size) __attribute__((warn_unused_result));
void lin_words_fini(struct lin_words *words);

bool lin_word_is(const struct lin_words *words, size_t k, const char *text);
/* Parses word `k` as a decimal number. Returns false if the word is missing, is not a number, or does not fit in 64 bits. */
bool lin_word_number(const struct lin_words *words, size_t k, uint64_t *ret_number);

/* Writes a space and then the quoted word. */
void lin_write_word(struct lin_bytes word, FILE *file);

#endif
