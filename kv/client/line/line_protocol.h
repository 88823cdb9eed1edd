/* The codec (base/codec.h) of the line protocol, which parses lines into calls and formats replies as lines. It is pure. */
#ifndef RAFT_KV_KV_CLIENT_LINE_LINE_PROTOCOL_H
#define RAFT_KV_KV_CLIENT_LINE_LINE_PROTOCOL_H

#include "kv/client/base/codec.h"
#include "kv/format/database.h"

/* The codec adds conditions to a `txn`, after those of the client, so that it is not executed in part. Replies do not count them. */
struct line_guards {
	uint16_t first; /* the index of the first added condition among the transaction's steps */
	uint16_t n;
};

/* The state that all connections of the line protocol share. */
struct line_protocol {
	struct client_codec codec;
	/* Recognises Redis commands, so that an error message can give a hint. May be NULL. */
	bool (*is_redis_name)(const uint8_t *word, size_t size, bool is_partial);
	const char *cluster_name; /* It may be NULL. */
	/* Returns the reply to `diagnose`, which must stay valid until the next request. Only a bridge has this function. */
	const char *(*diagnose)(void *arg);
	void *diagnose_arg;

	/* The most recently parsed request points into the remaining fields of this struct. */
	struct kv_step *steps;
	size_t steps_capacity;
	struct line_guards guards;
	struct kv_range range;
	uint8_t range_end[KV_KEY_SIZE_MAX];
	uint8_t databases_from[KV_DATABASE_FOLDER_SIZE], databases_end[KV_DATABASE_FOLDER_SIZE];
	uint8_t identity[5 * KV_KEY_SIZE_MAX]; /* It has space for two names and a prefix in which every byte is escaped. */
};

void line_protocol_init(struct line_protocol *protocol);
void line_protocol_fini(struct line_protocol *protocol);

#endif
