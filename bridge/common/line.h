/*
 * The line protocol: words, quoting, and what a line asks for. Pure functions over bytes. raft-kv(7) is the
 * specification. raft-bridge, raftctl and the tests use it.
 *
 * What this must not know: sockets, buffers' owners, the cluster.
 */
#ifndef RAFT_KV_LINE_H
#define RAFT_KV_LINE_H

#include "kv/store/limits.h"
#include "kv/store/transaction.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* `cas KEY REVISION VALUE` has the most words that mean something; one more shows that there are too many. */
#define LINE_WORDS_MAX 5u

/* The longest request that can be right: the largest key and value with every byte written as \xHH. */
#define LINE_SIZE_MAX (4u * (KV_KEY_SIZE_MAX + KV_VALUE_SIZE_MAX) + 64u)

/* Bytes of a quoted word of so many bytes, at most. */
#define LINE_QUOTED_SIZE_MAX(size) (4u * (size_t)(size) + 2u)
#define LINE_U64_SIZE_MAX 20u

struct line_word {
	const uint8_t *data;
	size_t size;
};

struct line {
	unsigned n_words;
	struct line_word words[LINE_WORDS_MAX];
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
int line_next_word(uint8_t *text, size_t len, size_t *at, struct line_word *ret_word)
	__attribute__((warn_unused_result));

enum line_command {
#define COMMAND(id, ...) LINE_##id,
#include "bridge/common/line_commands.def"
#undef COMMAND
};

struct line_request {
	enum line_command command;
	bool stale;	      /* -s */
	bool prefix;	      /* delete -p: the key is a prefix */
	bool list;	      /* watch -i */
	bool has_after;	      /* watch: `after` */
	bool keys_only;	      /* scan -k, range -k */
	bool has_last;	      /* scan -a, range -a */
	uint8_t deadline;     /* put, expire: enum kv_deadline; with KV_DEADLINE_AFTER and _AT: `time` */
	uint32_t limit;	      /* scan, range; 0: none */
	struct line_word key; /* scan, count: the prefix; range: where it begins */
	struct line_word value;
	struct line_word end;  /* range */
	struct line_word last; /* the key after which to begin */
	union {
		uint64_t expected; /* cas */
		uint64_t time;	   /* put, expire, hold: ms */
		uint64_t after;	   /* watch: go on after this entry */
	};
	/* txn, for line_next_step: the rest of the line; how many steps were before it, and their bytes; one was no check. */
	uint8_t *steps;
	size_t steps_size;
	uint32_t n_steps;
	uint32_t steps_bytes;
	bool operates;
};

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
	LINE_E_PARTIAL,	  /* some steps of a transaction were not executed */
};
const char *line_error_name(enum line_error error);

struct line_problem {
	enum line_error error;
	uint16_t step;	  /* the one of a transaction that is wrong, from 1; 0: none */
	bool typographic; /* the line has quotes or blanks that only look like those of the protocol */
	const char *text; /* static */
};

enum line_request_result { LINE_REQUEST_OK = 0, LINE_REQUEST_EMPTY = 1, LINE_REQUEST_BAD = 2 };

/* What a line asks for. LINE_REQUEST_BAD fills only *ret_problem. Changes text like line_split. */
int line_parse(uint8_t *text, size_t len, struct line_request *ret_request, struct line_problem *ret_problem)
	__attribute__((warn_unused_result));

/* The next step of a transaction: takes it off the front of the request's steps. LINE_REQUEST_EMPTY: that was the last one. The step
 * points into the line. All steps together fit a transaction, and are in an order that it may have. */
int line_next_step(struct line_request *request, struct kv_step *ret_step, struct line_problem *ret_problem)
	__attribute__((warn_unused_result));

/* Steps of a transaction that the store did not execute, although it executed others: KV_STEP_LIMIT. Begins with number 0. */
struct line_left_out {
	struct kv_steps steps;
	struct kv_results results;
	unsigned number; /* of the step, from 1 */
};
bool line_next_left_out(struct line_left_out *step); /* false: there are no more */
extern const char line_left_out_text[];

/* 30, 30s, 500ms, 10m, 2h, 7d: KV_DEADLINE_AFTER. @MILLISECONDS since 1970, as in a dump: KV_DEADLINE_AT. LINE_REQUEST_OK or _BAD. */
int line_read_ttl(const struct line_word *word, uint8_t *ret_deadline, uint64_t *ret_time,
		  struct line_problem *ret_problem);

/* The text of `help`, ending with a line "OK". */
const char *line_help(void);

/* True when the word can be written without quotes. */
bool line_is_plain(const uint8_t *data, size_t size);
/* How long the word is when written, quotes and escapes included where they are needed. */
size_t line_written_size(const uint8_t *data, size_t size);
/* Writes the word as replies do and returns its length: line_written_size bytes. */
size_t line_write_word(uint8_t *buf, const uint8_t *data, size_t size);
/* Writes the number in decimal and returns its length, at most LINE_U64_SIZE_MAX. */
size_t line_write_u64(uint8_t *buf, uint64_t value);
/* True and *ret only if the word is one decimal number that fits. */
bool line_read_u64(const struct line_word *word, uint64_t *ret);

#endif
