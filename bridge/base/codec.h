/*
 * What a connection speaks: a table of functions from bytes to requests, and from answers to bytes. Nothing else in the bridge knows a
 * protocol. The functions do no I/O.
 *
 * line_protocol.h has the line protocol.
 */
#ifndef RAFT_KV_BRIDGE_CODEC_H
#define RAFT_KV_BRIDGE_CODEC_H

#include "bridge/base/memory.h"
#include "bridge/base/call.h"
#include "kv/store/changes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct codec;

/* What a codec keeps of a connection. All but `codec`, `space`, `busy`, `guarded` and `may_flush` is its own, and 0 at first. */
struct speaker {
	const struct codec *codec;
	const struct key_space *space; /* keys of requests get its prefix later; keys of answers lose it here */
	void *state;
	uint32_t scanned; /* bytes of the unfinished request that were looked at */
	bool skipping;	  /* the unfinished request is dropped up to its end */
	bool busy;	  /* not the codec's: some of its requests are unanswered */
	bool guarded;	  /* not the codec's: whoever knows no password may do nothing, if there is one */
	bool may_flush;	  /* not the codec's: one command may delete all keys of the space */
};

enum codec_verdict {
	CODEC_MORE = 0,	    /* the request is not complete */
	CODEC_EMPTY = 1,    /* it asks for nothing and gets no answer */
	CODEC_CALL = 2,	    /* `call` */
	CODEC_ANSWERED = 3, /* the codec answers it itself: `answer` */
	CODEC_PROBLEM = 4,  /* `problem` */
	CODEC_WAIT = 5,	    /* it depends on answers that the connection does not have yet: nothing was taken */
};

/* What stands first in the input. What it points to is valid until the next call. */
struct codec_input {
	size_t taken; /* so many bytes are done with, also of a request that is not complete */
	uint32_t work; /* that the request has made, beyond what its bytes cost: in units of about a thousand instructions */
	bool last;    /* nothing after it is served: the connection is closed when the answers are out */
	struct request_call call;
	struct line_problem problem;
	const void *answer;
	size_t answer_size;
};

struct codec {
	void *arg; /* of the codec, for all its connections */
	/* Looks at the first request. `taken`, `work` and `last` are 0 before. The bytes may be changed. */
	int (*read)(struct speaker *speaker, uint8_t *bytes, size_t len, struct codec_input *ret_input);
	/* The rest of the unfinished request, whose first bytes these are, shall be dropped: it was answered. */
	void (*skip)(struct speaker *speaker, uint8_t *bytes, size_t len);
	/* Writes the answer. Keys in it are whole. */
	void (*write)(struct speaker *speaker, const struct answer *answer, struct output *output);
	/* For a call with REQUEST_WATCH and this form: writes a change. event: NULL: all changes up to entry `at` were written. NULL: the codec
	 * makes no such call. */
	void (*change)(struct speaker *speaker, uint8_t form, const struct kv_event *event, uint64_t at,
		       struct output *output);
	/* The connection ends. NULL: nothing is to be done. */
	void (*end)(struct speaker *speaker);
	bool writes_first;    /* clients may write a whole pipeline before they read an answer */
	bool ends_quietly;    /* the bridge ends a connection only when nothing is unanswered or half read */
	bool ends_with_watch; /* a watch ends only together with its connection, and the answer ANSWER_OK writes nothing */
	const char *unfinished; /* answer to a request that is cut off by the end of the input; NULL: none */
};

#endif
