/*
 * A codec is the protocol of a connection: a table of functions from bytes to requests, and from replies to bytes. Nothing else in the
 * bridge knows a protocol. The functions do no I/O.
 *
 * line/line_protocol.h and resp/resp.h have the two codecs.
 */
#ifndef RAFT_KV_KV_CLIENT_BASE_CODEC_H
#define RAFT_KV_KV_CLIENT_BASE_CODEC_H

#include "common/base/allocator.h"
#include "kv/client/base/call.h"
#include "kv/format/event.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct client_codec;

/* The codec's state for one connection. `data`, `follow_up`, `scanned` and `skipping` belong to the codec and start at 0. The connection
 * sets the other fields. */
struct codec_state {
	const struct client_codec *codec;
	/* The engine adds the prefix of this key space to the keys of requests, and the codec strips it from replies. The codec
	 * replaces it when the client selects a database. */
	const struct key_space *space;
	void *data;
	/* `write` may set this read instead of formatting the answer to a read. The connection then submits it as a follow-up, and clears
	 * this field. The follow-up takes the place of the answered read, so it precedes all later requests. */
	const struct request_call *follow_up;
	uint32_t scanned;   /* how many bytes of the unfinished request the codec has already examined */
	bool skipping;	    /* the codec discards input until the unfinished request ends */
	bool busy;	    /* some requests of the connection are unanswered */
	bool holds;	    /* the connection holds a lock, or waits for one */
	bool by_password;   /* the client must authenticate first, and its password selects its application */
	bool guarded;	    /* the client must authenticate first, if a password is set */
	bool may_flush;	    /* the client may delete all keys of its key space with one command, such as FLUSHDB */
	bool forbids_flush; /* raft.conf says redis_flush = no, which also protects the databases above 0 */
	/* If this is not NULL, it says why an application may not flush, and what to do. Others are told to set redis_flush. */
	const char *flush_advice;
};

enum codec_verdict {
	CODEC_MORE = 0,	    /* the request is not complete */
	CODEC_EMPTY = 1,    /* the request is empty and gets no reply */
	CODEC_CALL = 2,	    /* the request was parsed into codec_input.call, which the engine must execute */
	CODEC_ANSWERED = 3, /* the codec has answered the request itself, in codec_input.answer */
	CODEC_PROBLEM = 4,  /* the request is rejected, and codec_input.problem holds the error */
	CODEC_WAIT = 5,	    /* the request must wait for earlier replies; no bytes were consumed */
};

/* The result of parsing the first request of the input. Its pointers are valid until the next call. */
struct codec_input {
	size_t consumed; /* the number of bytes consumed, which may include part of an incomplete request */
	/* The CPU cost of the request, in addition to the cost that is charged for its size. A unit is about a thousand instructions. */
	uint32_t work;
	bool last; /* the connection is closed after the reply to this request */
	struct request_call call;
	struct line_problem problem;
	const void *answer;
	size_t answer_size;
};

struct client_codec {
	void *arg; /* state that all connections of this codec share */
	/* Parses the first request in `bytes`, and may modify the bytes. The caller must first zero `consumed`, `work` and `last` in
	 * *ret_input. */
	int (*read)(struct codec_state *codec_state, uint8_t *bytes, size_t len, struct codec_input *ret_input);
	/* Makes the codec discard the rest of an unfinished request that was already answered. `bytes` is the part received so far. */
	void (*skip)(struct codec_state *codec_state, uint8_t *bytes, size_t len);
	/* Formats a reply, and strips the socket's prefix from its keys. */
	void (*write)(struct codec_state *codec_state, const struct answer *answer, struct output *output);
	/* Formats a change of a key. `form` comes from the call that began the watch. A NULL event means that all changes up to log
	 * entry `at` were written. A codec without watches leaves this function NULL. */
	void (*change)(struct codec_state *codec_state, uint8_t form, const struct kv_event *event, uint64_t at, struct output *output);
	/* Called when the connection ends. May be NULL. */
	void (*end)(struct codec_state *codec_state);
	bool writes_first;	/* clients may write a whole pipeline before they read a reply */
	bool resends;		/* A client that gives up waiting may send its request again on a new connection. */
	bool ends_quietly;	/* a stopping bridge closes the connection only when no request is unanswered or partly read */
	bool ends_with_watch;	/* When a watch ends, its connection is closed. The watch's final ANSWER_OK produces no output. */
	const char *unfinished; /* the error message for a request that is still incomplete when the input ends; may be NULL */
};

#endif
