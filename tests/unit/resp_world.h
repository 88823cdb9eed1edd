/*
 * One connection that speaks Redis's protocol, and a store that answers at once: the codec of the bridge without a bridge.
 */
#ifndef RAFT_KV_TESTS_RESP_WORLD_H
#define RAFT_KV_TESTS_RESP_WORLD_H

#include "bridge/base/key_space.h"
#include "bridge/engine/request.h"
#include "bridge/resp/resp.h"
#include "kv/store/store.h"

struct resp_world {
	struct pool pool;
	struct resp *resp;
	struct speaker speaker;
	struct kv_store *store;
	uint64_t index;
	struct buffer in;
	struct buffer out;	 /* replies */
	struct speaker *asker;	 /* sends what is fed: `speaker`, unless a test names another connection */
	struct buffer *replies;	 /* for the asker: `out`, unless a test names another buffer */
	unsigned n_waits;	 /* requests that waited while speaker.busy was set; that ends it */
	bool ended;		 /* the connection would be closed */
	enum line_error problem; /* every call is answered with it, if `fails` */
	bool fails;
	bool mutes; /* messages, as the session does in an older cluster */
};

void resp_world_init(struct resp_world *world, const struct key_space *space);
void resp_world_fini(struct resp_world *world);
/* As many bytes as came at once. */
void resp_world_feed(struct resp_world *world, const void *bytes, size_t size);

#define RESP_WORLD_TIME_MS UINT64_C(1000000000000) /* the present of the store and of the codec */

#endif
