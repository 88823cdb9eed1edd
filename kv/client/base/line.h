/* The words of the line protocol: splitting, quoting, numbers, times and errors. raft-kv-line-protocol(7) is the specification. Pure. */
#ifndef RAFT_KV_LINE_H
#define RAFT_KV_LINE_H

#include "common/base/byte_slice.h"
#include "kv/format/limits.h"
#include "kv/format/ttl.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* `cas KEY REVISION VALUE` has the most words that mean something; one more shows that there are too many. */
#define LINE_WORDS_MAX 5u

/* The longest request that can be right: the largest key and value with every byte written as \xHH. */
#define LINE_SIZE_MAX (4u * (KV_KEY_SIZE_MAX + KV_VALUE_SIZE_MAX) + 64u)

/* Bytes of a quoted word of so many bytes, at most. */
#define LINE_QUOTED_SIZE_MAX(size) (4u * (size_t)(size) + 2u)
#define LINE_U64_SIZE_MAX 20u

struct line {
	unsigned n_words;
	struct bytes words[LINE_WORDS_MAX];
};

enum line_result {
	LINE_OK = 0,
	LINE_CONTROL = 1,      /* a control character outside quotes */
	LINE_QUOTE = 2,	       /* a quote inside an unquoted word */
	LINE_UNTERMINATED = 3, /* no closing quote */
	LINE_ESCAPE = 4,       /* an escape that is not known */
	LINE_AFTER_QUOTE = 5,  /* something other than a space follows a closing quote */
	LINE_WORDS = 6,	       /* more than LINE_WORDS_MAX words */
	LINE_ZERO = 7,	       /* a zero byte outside quotes */
};
const char *line_result_text(int result); /* what is wrong and what to do */

/* Splits a line (without its LF; a CR at its end is dropped) into words. Quoted words are decoded in place: the
 * words point into text, which is changed even on failure. */
int line_split(uint8_t *text, size_t len, struct line *ret_line) __attribute__((warn_unused_result));

/* The next word from text[*at] on, decoded in place. A word whose data are NULL: there is none. */
int line_next_word(uint8_t *text, size_t len, size_t *at, struct bytes *ret_word)
	__attribute__((warn_unused_result));

static inline bool line_word_is(const struct bytes *word, const char *text)
{
	return word->size == strlen(text) && (word->size == 0 || memcmp(word->data, text, word->size) == 0);
}

int line_hex_digit(uint8_t c);						/* -1: the byte is no such digit */
int line_compare(const struct bytes *a, const struct bytes *b); /* bytewise, as memcmp */

enum line_error {
	LINE_E_BAD_REQUEST,
	LINE_E_UNKNOWN_COMMAND,
	LINE_E_TOO_BIG,
	LINE_E_NO_QUORUM,
	LINE_E_UNKNOWN,
	LINE_E_BUSY,
	LINE_E_DISK_FULL,
	LINE_E_STORE_FULL,
	LINE_E_QUOTA,
	LINE_E_INTERNAL,
	LINE_E_DENIED,
	LINE_E_COMPACTED, /* changes are missing */
	LINE_E_LOST,	  /* the client does not hold its key any more */
	LINE_E_NO_LEASE,  /* the client lease that a write names does not exist */
	LINE_E_LOCKED,	  /* The write would end a lock. The answer's data have the conflict (lock_text.h). */
	LINE_E_PARTIAL,	  /* some steps of a transaction were not executed */
};
#define LINE_ERRORS (LINE_E_PARTIAL + 1)
/* An error has this text if the store has rejected a transaction because it could not complete one of its operations. */
#define LINE_ABORTED_TEXT "no operation was executed"
/* An error begins with this text if a read has failed because the cluster cannot remove an expired key. Codecs pass such a text on. */
#define LINE_OVERDUE_TEXT "a key of this read has expired, but "
/* An error begins with this text if the cluster has old data and cannot raise its feature level. Codecs pass such a text on, too. */
#define LINE_LEVEL_TEXT "the cluster serves no requests below feature level 10"
/* The whole text. Both arguments are the member's id. */
#define LINE_LEVEL_FORMAT                                                                                                                  \
	LINE_LEVEL_TEXT ", and member %llu holds the level back; start or upgrade that member, or run 'raftctl member remove %llu' if it " \
			"is lost"
const char *line_error_name(enum line_error error);

struct line_problem {
	enum line_error error;
	uint16_t step;	  /* the one of a transaction that is wrong, from 1; 0: none */
	const char *text; /* static */
};

/* Reads 30, 30s, 500ms, 10m, 2h or 7d as KV_DEADLINE_AFTER, and @MILLISECONDS since 1970 as KV_DEADLINE_AT. Returns what is wrong, or NULL. */
const char *line_read_ttl(const struct bytes *word, uint8_t *ret_deadline, uint64_t *ret_time);

/* True when the word can be written without quotes. */
bool line_is_plain(const uint8_t *data, size_t size);
/* How long the word is when written, quotes and escapes included where they are needed. */
size_t line_written_size(const uint8_t *data, size_t size);
/* Writes the word as replies do and returns its length: line_written_size bytes. */
size_t line_write_word(uint8_t *buf, const uint8_t *data, size_t size);
/* Writes the number in decimal and returns its length, at most LINE_U64_SIZE_MAX. */
size_t line_write_u64(uint8_t *buf, uint64_t value);
/* True and *ret only if the word is one decimal number that fits. */
bool line_read_u64(const struct bytes *word, uint64_t *ret);

#endif
