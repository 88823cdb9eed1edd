/* Parses the lines that a bridge sends in the line protocol. The gateway, the agent and raftctl all read their replies with this code. */
#ifndef RAFT_KV_KV_CLIENT_BASE_REPLY_LINE_H
#define RAFT_KV_KV_CLIENT_BASE_REPLY_LINE_H

#include "kv/client/base/line_details.h"
#include "common/base/byte_slice.h"

/* Most kinds are named after the first word of the line. The comments say which fields of struct reply_line hold the other words. */
enum reply_line_kind {
	REPLY_KEY, /* A KEY, LEASED or APP line is one item of a reply, so more lines follow it. */
	REPLY_OK,
	REPLY_MORE,
	REPLY_COUNT, /* The field `number` holds the count that the line reports. */
	REPLY_MISMATCH,
	/* The field `number` holds the remaining TTL in milliseconds, or KV_LEASE_ENDLESS if there is no TTL. The field `key` holds the
	 * same value as unparsed text. */
	REPLY_TTL,
	REPLY_VALUE,
	REPLY_HELD, /* Another client holds the lock. The fields `revision` and `value` describe the lock's key. */
	REPLY_NOT_FOUND,
	REPLY_PONG,
	REPLY_IDENTITY, /* The field `key` holds the cluster's name, and the field `value` the application's name. */
	REPLY_MEMBER,	/* A reply to `status` has this line for each member, with its id in `number` and its role in `value`. */
	REPLY_REPORTED, /* An OK without a revision ends the reply to `status`, `health` or `apps`. `value` may name a warning. */
	REPLY_STUCK,	/* The bridge has failed its health check, and the field `value` holds the reason. */
	REPLY_AT,
	REPLY_PUT,
	REPLY_DELETE,	  /* A watch reports a DELETE or an EXPIRE. */
	REPLY_ERROR,	  /* The field `key` holds the error's code, and the field `value` its text. */
	REPLY_UNREADABLE, /* The line is not in the line protocol, and none of its fields has a meaning. */
	REPLY_CLOSED,	  /* A client makes up this line when its connection ends. The line has a code and a text like an error. */
};

/* A line from the bridge. The fields that the line does not have are 0, and the data of such words are NULL. */
struct reply_line {
	enum reply_line_kind kind;
	bool has_expired; /* A REPLY_DELETE has this flag if the key's TTL has ended. */
	uint64_t revision, number;
	uint64_t n_spared; /* the locks and anchors that a deletion by prefix has left */
	struct bytes key, value;
	struct bytes prefix; /* Only REPLY_IDENTITY has a prefix. */
	struct kv_details details;
};

/* Parses one line without its line feed. Quoted words are decoded in place, and the words of the result point into `text`. */
void reply_line_parse(uint8_t *text, size_t size, struct reply_line *ret);

static inline bool reply_line_is_error(const struct reply_line *line, enum line_error error)
{
	return line->kind == REPLY_ERROR && line_word_is(&line->key, line_error_name(error));
}

/* An error of a transaction may name operations, as in "ERR partial step 65, 66: …". This function returns the next of these numbers, or 0
 * if there is none. The caller sets *at to 0 before the first call. */
uint64_t reply_line_next_step(const struct reply_line *error, size_t *at);

#endif
