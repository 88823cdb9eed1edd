/* The state of a request for keys, and the steps that the files of this folder share. */
#ifndef RAFT_KV_BRIDGE_HTTP_KV_REQUEST_H
#define RAFT_KV_BRIDGE_HTTP_KV_REQUEST_H

#include "bridge/http/kv/decode.h"
#include "bridge/http/store/call.h"

struct key_request {
	struct key_options options;
	struct tree_delete *tree;
	struct json list; /* It writes the reply to ?recurse, which is an open array while n_listed is not 0. */
	unsigned n_listed;
};

static inline struct key_request *request_of(const struct store_call *call)
{
	return call->state;
}

static inline const struct key_options *options_of(const struct store_call *call)
{
	return &request_of(call)->options;
}

static inline bool reads_prefix(const struct store_call *call)
{
	return options_of(call)->keys || options_of(call)->recurse;
}

/* Serves ?keys and ?recurse for the prefix call->key. */
void key_list_serve(struct store_call *call);
/* Deletes the keys with the prefix call->key, atomically if possible. */
void tree_delete_run(struct store_call *call, store_step done);
/* Redirects a read of the key or prefix call->key, or calls `read` if its doubled slashes are to be taken literally. */
void redirect_or_read(struct store_call *call, store_step read);

#endif
