/*
 * A batch is a request of plain reads or of plain writes, which the bridge may execute in several transactions: long_read.c does so for
 * reads, and long_write.c for writes. The command's handler adds its operations as usual. A struct resp_batch keeps a copy of them, and
 * finally passes their results to the handler's reply type, as if one transaction had produced them.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_BATCH_H
#define RAFT_KV_BRIDGE_PROXY_RESP_BATCH_H

#include "bridge/proxy/resp/reply.h"

#define RESP_BATCH_TOO_LARGE                                                                                                               \
	"LIMIT a batch has at most 16 MiB, and 100000 keys in one command or 200000 in one MULTI; nothing was written. Split it into "     \
	"several requests"
#define RESP_BATCH_END UINT32_MAX

struct resp_call;
struct resp_command;

/* The kind of a MULTI is the bitwise OR of the kinds of its commands. */
enum resp_batch_kind { RESP_BATCH_EMPTY = 0, RESP_BATCH_READS = 1, RESP_BATCH_WRITES = 2, RESP_NO_BATCH = 3 };

enum resp_batch_kind resp_batch_kind_of_command(const struct resp_command *command);
/* Returns the kind of the call's request, which is the whole transaction for EXEC and for a command after MULTI. */
enum resp_batch_kind resp_batch_kind(const struct resp_call *call);
/* Returns the number of operations that the call's request may have. */
size_t resp_batch_steps_max(const struct resp_call *call);

struct resp_batch {
	const struct resp_reply_type *reply_type;
	struct bytes context, body; /* The body has the encoded operations, without the prefix of their key space. */
	size_t memory_bytes;
	uint64_t seed;
	uint32_t *slots, n_slots; /* This hash table holds the first operation of each key. Its size is a power of two. */
	uint32_t n_steps;
	struct resp_batch_step {
		const uint8_t *key;
		uint32_t offset;      /* in the body */
		uint32_t first, next; /* These are the first and the next operation on the same key. The last has RESP_BATCH_END as next. */
		uint16_t key_size;
	} steps[];
};

/* Takes the operations that the call has added. If memory runs out, it fails the call and returns NULL. memory_free frees the batch. */
struct resp_batch *resp_batch_new(struct resp_call *call, struct bytes context);
uint32_t resp_batch_find(const struct resp_batch *batch, struct bytes key); /* Returns the key's first operation, or RESP_BATCH_END. */
struct kv_step resp_batch_decode(const struct resp_batch *batch, uint32_t number);
/* `results` has one encoded result for each operation. */
void resp_batch_write_reply(const struct resp_batch *batch, struct resp_call *call, struct bytes results);

/* long_read.c */
/* Returns true if the call may become a long read, and must therefore wait for the replies to earlier requests. */
bool resp_long_read_waits(const struct resp_call *call);
/* Replaces the call's operations, which do not fit into one transaction, by the first chunk of them. */
void resp_long_read_begin(struct resp_call *call);
/* Continues a read of this type, some of whose values the store has skipped. */
void resp_long_read_resume(const struct resp_reply_type *type, const struct resp_response *response);
void resp_long_read_free(struct resp *resp, struct resp_client *client);

/* long_write.c */
/* Returns true if the operations are too few to exceed KV_TOUCHED_SIZE_MAX, however large the old values of their keys are. */
bool resp_write_is_short(const struct kv_step *steps, size_t n_steps);
/* Begins a sequence that takes over the call's operations. Returns false, and does nothing, if one of them is no plain write. */
bool resp_long_write_begin(struct resp_call *call);

#endif
