/*
 * Redis's protocol, RESP2 and RESP3: requests from bytes, and the parts of replies. Pure. It knows no command.
 *
 * A request is an array of bulk strings, or a line of words. Both may follow each other on one connection.
 */
#ifndef RAFT_KV_BRIDGE_RESP_PROTOCOL_H
#define RAFT_KV_BRIDGE_RESP_PROTOCOL_H

#include "bridge/base/memory.h"
#include "bridge/common/line.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Requests ----------------------------------------------------------------------------------------------- */

#define RESP_LINE_SIZE_MAX (64u * 1024u)		   /* of a line of words, and of a number */
#define RESP_STRING_SIZE_MAX (UINT64_C(512) * 1024 * 1024) /* a longer one breaks the protocol */
#define RESP_WORDS_MAX 16384u
/* What is kept of a request that is not complete. A larger one is read and dropped: no request of this size can be executed. */
#define RESP_REQUEST_SIZE_MAX (4u * 1024u * 1024u)
/* Before AUTH, as in Redis. */
#define RESP_STRANGER_WORDS_MAX 10u
#define RESP_STRANGER_STRING_MAX 16384u

/* How far the unfinished request of a connection has been read. Zero-initialise it. */
struct resp_reader {
	size_t at;	   /* bytes of the request that have been read */
	uint64_t dropping; /* bytes of a string that are to be dropped */
	uint32_t left;	   /* strings of the array that have not been read */
	bool in_array;
	bool too_big; /* it is dropped up to its end */
	bool stranger;
};

/* The words of a request. They point into the bytes that were read. Zero-initialise it. */
struct resp_words {
	struct line_word *words; /* owned */
	uint32_t n;
	uint32_t capacity;
};
void resp_words_fini(struct resp_words *words);
bool resp_words_add(struct resp_words *words, const uint8_t *data, size_t size); /* false: no memory */

enum resp_result {
	RESP_MORE = 0,	  /* the request is not complete */
	RESP_REQUEST = 1, /* it may have no words: then it gets no reply */
	RESP_TOO_BIG = 2, /* a request that was dropped has ended */
	RESP_BROKEN = 3,  /* nothing after this can be understood */
};
/* Why a request is RESP_BROKEN, in Redis's words. */
struct resp_problem {
	const char *text;
	char got; /* a byte that the text ends with, in quotes; 0: none */
};
/* Reads on in the request that begins at `bytes`, which the reader has seen up to reader->at. *ret_taken: so many bytes are done with and
 * may be forgotten; some may be even if the request is not complete. A line of words is decoded in place. */
int resp_read(struct resp_reader *reader, uint8_t *bytes, size_t len, struct resp_words *words, size_t *ret_taken,
	      struct resp_problem *ret_problem) __attribute__((warn_unused_result));

/* Replies ------------------------------------------------------------------------------------------------- */

struct resp_writer {
	struct output *output;
	uint8_t version; /* 2 or 3 */
};

void resp_put_bytes(struct resp_writer *writer, const void *bytes, size_t size); /* as they are */
void resp_put_simple(struct resp_writer *writer, const char *text);		 /* +OK */
/* -ERR text. The format begins with the code, as in "ERR syntax error". Line breaks become spaces. */
void resp_put_error(struct resp_writer *writer, const char *format, ...) __attribute__((format(printf, 2, 3)));
void resp_put_integer(struct resp_writer *writer, int64_t number);
void resp_put_string(struct resp_writer *writer, const void *bytes, size_t size);
void resp_put_joined(struct resp_writer *writer, const struct line_word *first,
		     const struct line_word *second); /* as one string */
void resp_put_text(struct resp_writer *writer, const char *text);
void resp_put_verbatim(struct resp_writer *writer, const void *text, size_t size); /* for people */
void resp_put_null(struct resp_writer *writer);
void resp_put_null_array(struct resp_writer *writer);
void resp_put_array(struct resp_writer *writer, size_t n);
void resp_put_map(struct resp_writer *writer, size_t n_pairs);
void resp_put_set(struct resp_writer *writer, size_t n);
void resp_put_push(struct resp_writer *writer, size_t n); /* what no request asked for */

#endif
