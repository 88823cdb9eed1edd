/*
 * From a parsed line to a request, and from an answer with data to lines. Pure.
 */
#ifndef RAFT_KV_BRIDGE_LINE_CODEC_H
#define RAFT_KV_BRIDGE_LINE_CODEC_H

#include "bridge/base/key_space.h"
#include "kv/store/changes.h"

/* What the last call points to. Zero-initialise it. */
struct line_codec {
	struct kv_step *steps; /* owned */
	size_t capacity;
	struct kv_range range;
	uint8_t bounds[2][KV_KEY_SIZE_MAX];
};

void line_codec_fini(struct line_codec *codec);
/* The call is valid until the next one. A REQUEST_LOCAL has its answer in `value`. False: *ret_problem says why not. */
bool line_codec_read(struct line_codec *codec, struct line_request *line, struct request_call *ret_call,
		     struct line_problem *ret_problem) __attribute__((warn_unused_result));

/* Answers with data: ANSWER_RESULTS, _CHECK_FAILED, _PAGE. How many bytes they take at most, and have taken. Their keys are written
 * without the prefix of the connection's key space. */
size_t line_codec_size(const struct key_space *space, const struct answer *answer);
size_t line_codec_write(const struct key_space *space, const struct answer *answer, uint8_t *buf);
/* The same for a change that a client watches. A change of a deadline takes no bytes: clients are not told of it. */
size_t line_codec_change_size(const struct key_space *space, const struct kv_event *event);
size_t line_codec_write_change(const struct key_space *space, const struct kv_event *event, uint8_t *buf);

#endif
