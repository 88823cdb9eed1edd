/*
 * Test fixture: the bridge's Redis codec with a single connection and an in-memory store that replies at once.
 */
#ifndef RAFT_KV_TESTS_UNIT_BRIDGE_PROXY_RESP_RESP_WORLD_H
#define RAFT_KV_TESTS_UNIT_BRIDGE_PROXY_RESP_RESP_WORLD_H

#include "kv/client/base/key_space.h"
#include "kv/client/engine/request.h"
#include "bridge/proxy/resp/resp.h"
#include "kv/store/store.h"

#define RESP_WORLD_LOG_MAX 256u

struct resp_world {
	struct pool pool;
	struct resp *resp;
	struct codec_state codec_state;
	struct kv_store *store;
	uint64_t index;
	struct buffer in;
	struct buffer out;	    /* replies */
	struct codec_state *asker;  /* the connection that sends requests; default: `codec_state` */
	struct buffer *replies;	    /* receives the replies to the requests that the test sends; default: `out` */
	unsigned n_waits;	    /* counts requests that had to wait because the connection was busy */
	bool ended;		    /* the codec has asked to close the connection */
	enum line_error problem;    /* the error that every request gets while `fails` is set */
	struct cover subscribed;    /* the prefixes of all subscriptions that have begun */
	enum resp_lookup databases; /* says whether the cluster offers databases; default: RESP_LOOKUP_NO */
	bool has_cache;
	bool logs_reads; /* The answers to reads say that these went through the log. */
	/* The log keeps the newest commands, each in the slot of its index. */
	struct resp_world_entry {
		uint8_t *command;
		size_t size;
	} log[RESP_WORLD_LOG_MAX];
	unsigned n_calls; /* counts the codec's requests to the cluster */
	/* If this function is set, it is called before each of these requests, so that a test can interfere with a long command. */
	void (*before_call)(struct resp_world *world, const struct request_call *call);
	bool fails;
};

void resp_world_init(struct resp_world *world, const struct key_space *space);
void resp_world_fini(struct resp_world *world);
/* Passes bytes to the codec as if a single read() had returned them. */
void resp_world_feed(struct resp_world *world, const void *bytes, size_t size);
/* Applies a command as if another host had sent it. */
struct kv_reply resp_world_apply(struct resp_world *world, const struct kv_command *command);

#define RESP_WORLD_TIME_MS UINT64_C(1000000000000) /* the constant time that the test's store and codec see */

#endif
