/*
 * The codec of a connection that has not said anything yet. Its first bytes decide what it speaks from then on: Redis's protocol if they
 * begin an array or are the name of one of Redis's commands in capitals, otherwise lines. Pure.
 */
#ifndef RAFT_KV_BRIDGE_FIRST_CODEC_H
#define RAFT_KV_BRIDGE_FIRST_CODEC_H

#include "bridge/base/codec.h"

struct first_codec {
	struct codec codec;
	const struct codec *line;
	const struct codec *resp;
};
void first_codec_init(struct first_codec *first, const struct codec *line, const struct codec *resp);

#endif
