/*
 * A codec is the protocol of a connection: a table of functions from bytes to requests, and from answers to bytes. Nothing else in the
 * bridge knows a protocol. The functions do no I/O.
 *
 * line/line_protocol.h and resp/resp.h have the two codecs.
 */
#ifndef RAFT_KV_BRIDGE_BASE_CODEC_H
#define RAFT_KV_BRIDGE_BASE_CODEC_H

#include "bridge/base/memory.h"
#include "bridge/base/call.h"
#include "kv/store/changes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct codec;

/* The codec's state for one connection. `state`, `scanned` and `skipping` belong to the codec and are 0 at first. The connection sets
 * the other fields. */
struct speaker {
	const struct codec *codec;
	const struct key_space *space; /* the engine adds its prefix to the keys of requests; the codec strips it from answers */
	void *state;
	uint32_t scanned; /* bytes of the unfinished request that were looked at */
	bool skipping;	  /* the unfinished request is dropped up to its end */
	bool busy;	  /* some requests of the connection are unanswered */
	bool guarded;	  /* the client must give the password first, if a password is set */
	bool may_flush;	  /* one command may delete all keys of the space */
};

enum codec_verdict {
	CODEC_MORE = 0,	    /* the request is not complete */
	CODEC_EMPTY = 1,    /* the request asks for nothing and gets no answer */
	CODEC_CALL = 2,	    /* `call` goes to the engine */
	CODEC_ANSWERED = 3, /* the codec has put its own reply into `answer` */
	CODEC_PROBLEM = 4,  /* the request is refused with `problem` */
	CODEC_WAIT = 5,	    /* the request must wait for earlier answers; no bytes were consumed */
};

/* The result of parsing the first request of the input. Its pointers are valid until the next call. */
struct codec_input {
	size_t taken; /* the bytes that were consumed, possibly of an incomplete request */
	uint32_t work; /* the cost of the request beyond its bytes, in units of about a thousand instructions */
	bool last;    /* this is the last request: the connection is closed after its answer */
	struct request_call call;
	struct line_problem problem;
	const void *answer;
	size_t answer_size;
};

struct codec {
	void *arg; /* the codec's state that all its connections share */
	/* Parses the first request, and may modify the bytes. The caller sets `taken`, `work` and `last` to 0 first. */
	int (*read)(struct speaker *speaker, uint8_t *bytes, size_t len, struct codec_input *ret_input);
	/* Makes the codec drop the rest of an unfinished request that was already answered. `bytes` is its beginning. */
	void (*skip)(struct speaker *speaker, uint8_t *bytes, size_t len);
	/* Formats an answer, and strips the socket's prefix from its keys. */
	void (*write)(struct speaker *speaker, const struct answer *answer, struct output *output);
	/* Formats a change for a watch with this form. A NULL event means that all changes up to entry `at` were written. A codec
	 * without watches leaves this function NULL. */
	void (*change)(struct speaker *speaker, uint8_t form, const struct kv_event *event, uint64_t at,
		       struct output *output);
	/* Called when the connection ends. May be NULL. */
	void (*end)(struct speaker *speaker);
	bool writes_first;    /* clients may write a whole pipeline before they read an answer */
	bool ends_quietly;    /* the bridge ends a connection only when nothing is unanswered or half read */
	bool ends_with_watch; /* a watch ends only together with its connection, and the answer ANSWER_OK writes nothing */
	const char *unfinished; /* the error for a request that is cut off by the end of the input; may be NULL */
};

#endif
