/*
 * Parses requests and writes replies in RESP2 and RESP3. This layer does no I/O and knows no commands.
 *
 * A request is an array of bulk strings or an inline command. A connection may mix both kinds.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_PROTOCOL_H
#define RAFT_KV_BRIDGE_PROXY_RESP_PROTOCOL_H

#include "common/base/allocator.h"
#include "kv/client/base/line.h"

#include <stdarg.h>

/* Requests ----------------------------------------------------------------------------------------------- */

#define RESP_LINE_SIZE_MAX (64u * 1024u)		   /* limit for an inline command or a length line */
#define RESP_STRING_SIZE_MAX (UINT64_C(512) * 1024 * 1024) /* a longer bulk string is a protocol error */
/* A command that works in several parts can name or return this many keys. The names that KEYS returns have this many bytes together. */
#define RESP_LONG_KEYS_MAX 100000u
#define RESP_LONG_NAMES_SIZE_MAX (8u * 1024u * 1024u)
#define RESP_BATCH_SIZE_MAX                                                                                                                \
	(16u * 1024u * 1024u)	  /* This limits the keys and values that a batch sends, and the values that it returns.                   \
				   */
#define RESP_NAME_FRAMING_MAX 10u /* RESP adds fewer bytes than this to the name of a key. */
#define RESP_WORDS_MAX (1u + 2u * RESP_LONG_KEYS_MAX)
/* A request above this size is read and discarded instead of buffered, because it could never be executed. */
#define RESP_REQUEST_SIZE_MAX (RESP_BATCH_SIZE_MAX + RESP_WORDS_MAX * RESP_NAME_FRAMING_MAX)
/* The codec applies these lower limits to all commands that cannot work in several parts. */
#define RESP_USUAL_WORDS_MAX 16384u
#define RESP_USUAL_SIZE_MAX (4u * 1024u * 1024u)
/* Limits for clients that have not authenticated, as in Redis. */
#define RESP_UNAUTHENTICATED_WORDS_MAX 10u
#define RESP_UNAUTHENTICATED_STRING_MAX 16384u

/* The parser's position in a connection's incomplete request. Zero-initialise it. */
struct resp_reader {
	size_t at;	   /* bytes of the request parsed so far */
	uint64_t dropping; /* bytes of the current string still to discard */
	uint32_t left;	   /* array elements still to read */
	bool in_array;
	bool too_big; /* the request is being discarded */
	bool needs_auth;
	bool has_dropped; /* The reader has dropped a string of this connection. */
	/* If this optional function returns true, a string that is too large for a value is dropped as it arrives, and the request gets
	 * resp_dropped_word in its place. */
	bool (*drops_large_strings)(const struct resp_reader *reader);
};

/* This word is one byte too large for a value. */
extern const struct bytes resp_dropped_word;

static inline bool resp_is_dropped(const struct bytes *word)
{
	return word->data == resp_dropped_word.data;
}

/* The name and arguments of a request. The words point into the input buffer. Zero-initialise the struct. */
struct resp_words {
	struct bytes *words; /* the array is owned by this struct */
	uint32_t n;
	uint32_t capacity;
	bool has_dropped; /* One of the words is resp_dropped_word. */
};
void resp_words_fini(struct resp_words *words);
bool resp_words_add(struct resp_words *words, const uint8_t *data, size_t size); /* Returns false if out of memory. */

enum resp_verdict {
	RESP_MORE = 0,	  /* the request is not complete */
	RESP_REQUEST = 1, /* a complete request; an empty request gets no reply */
	RESP_TOO_BIG = 2, /* an oversized request was discarded */
	RESP_BROKEN = 3,  /* the client has violated the protocol, so its connection must be closed */
	RESP_DROPPED = 4, /* A string of the request was dropped, and the rest of the input has not been examined yet. */
};
/* The text of a protocol error, as Redis words it. */
struct resp_problem {
	const char *text;
	char got; /* the unexpected byte of the request, which is appended in quotes to the error text, or 0 if there is none */
};
/* Continues parsing the request that starts at `bytes`, from offset reader->at. The caller may discard the first *ret_consumed bytes, even
 * if the request is incomplete. An inline command is decoded in place. */
int resp_read(struct resp_reader *reader, uint8_t *bytes, size_t len, struct resp_words *words, size_t *ret_consumed,
	      struct resp_problem *ret_problem) __attribute__((warn_unused_result));

/* Replies ------------------------------------------------------------------------------------------------- */

struct resp_writer {
	struct output *output;
	uint8_t version; /* RESP version, 2 or 3 */
};

void resp_put_bytes(struct resp_writer *writer, const void *bytes, size_t size); /* raw, without framing */
void resp_put_simple(struct resp_writer *writer, const char *text);		 /* a simple string, like +OK */
/* Writes an error reply. The format must begin with the error code, as in "ERR syntax error". Line breaks become spaces. */
void resp_put_error(struct resp_writer *writer, const char *format, ...) __attribute__((format(printf, 2, 3)));
void resp_put_verror(struct resp_writer *writer, const char *format, va_list arguments) __attribute__((format(printf, 2, 0)));
void resp_put_integer(struct resp_writer *writer, int64_t number);
void resp_put_string(struct resp_writer *writer, const void *bytes, size_t size);
void resp_put_joined(struct resp_writer *writer, const struct bytes *first,
		     const struct bytes *second); /* writes `first` and `second` together as a single bulk string */
void resp_put_text(struct resp_writer *writer, const char *text);
/* writes a verbatim string in RESP3, and a bulk string in RESP2 */
void resp_put_verbatim(struct resp_writer *writer, const void *text, size_t size);
void resp_put_null(struct resp_writer *writer);
void resp_put_null_array(struct resp_writer *writer);
void resp_put_array(struct resp_writer *writer, size_t n);
void resp_put_map(struct resp_writer *writer, size_t n_pairs);
void resp_put_set(struct resp_writer *writer, size_t n);
void resp_put_push(struct resp_writer *writer, size_t n); /* header of a push message; an array in RESP2 */

static inline uint32_t resp_mark(const struct resp_writer *writer)
{
	return writer->output->buffer->len;
}
/* Inserts a header at `mark`, for elements that were counted while they were written. `put` is resp_put_array or one of its kind. */
void resp_put_before(struct resp_writer *writer, uint32_t mark, void (*put)(struct resp_writer *, size_t), size_t n);

#endif
