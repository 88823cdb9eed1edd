/* Formats the replies of the line protocol. */
#ifndef RAFT_KV_KV_CLIENT_LINE_REPLIES_H
#define RAFT_KV_KV_CLIENT_LINE_REPLIES_H

#include "kv/client/base/codec.h"

/* The output formats for the results of a transaction. The form of a range is its flags. */
enum form {
	FORM_STEPS, /* the reply has a line for each `get` operation, and then OK or MISMATCH */
	FORM_WRITE, /* the reply is "OK REVISION" or "NOT_FOUND" */
	FORM_TTL,
	FORM_DELETED, /* the reply is "COUNT AT N" */
	FORM_INSPECT,
	FORM_RENEWED,
	FORM_REVOKED,
	FORM_LEASE_TTL,
	FORM_LEASE_KEYS,
	FORM_LOCK,
};
#define FORM_ONLY_ANCHORS 128U /* In the form of a range, this flag leaves out the keys that are not the names of leases. */
_Static_assert(KV_RANGE_LEASED < FORM_ONLY_ANCHORS && KV_RANGE_DETAILS < FORM_ONLY_ANCHORS, "the flags of a range leave this bit free");

void line_write_answer(struct codec_state *codec_state, const struct answer *answer, struct output *output);
void line_write_change(struct codec_state *codec_state, uint8_t form, const struct kv_event *event, uint64_t at, struct output *output);

#endif
