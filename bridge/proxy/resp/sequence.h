/*
 * A sequence executes a command that needs several requests to the cluster, one after another. These requests are its parts.
 *
 * The codec leaves the last byte of the command in the connection's input until the reply is ready. So the bridge keeps calling the codec,
 * which sends the next part each time, and the client's later commands wait. The first part waits for the replies to earlier commands.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_SEQUENCE_H
#define RAFT_KV_BRIDGE_PROXY_RESP_SEQUENCE_H

#include "bridge/proxy/resp/reply.h"

struct resp_call;
struct resp_sequence;

struct resp_sequence_type {
	/* Prepares the next part and returns true, or writes the command's reply and returns false. Like a handler, the function adds
	 * operations, sets a range, or fills in call->request, and it may fail. The call has no words, and needs no reply type. */
	bool (*advance)(struct resp_sequence *sequence, struct resp_call *call);
	/* Receives the answer to a part, and writes nothing. Results may have the status KV_STEP_LIMIT. */
	void (*handle_answer)(struct resp_sequence *sequence, const struct resp_response *response);
	/* This optional function frees the memory that the command's state owns. */
	void (*free)(struct resp_sequence *sequence);
	bool handles_problems; /* handle_answer also receives an ANSWER_PROBLEM, which otherwise becomes the command's reply. */
};

/* This struct is the first member of the command's state. */
struct resp_sequence {
	const struct resp_sequence_type *type;
	/* The type's functions keep this size of the state up to date, and the sequence accounts it to the connection. */
	int64_t memory_bytes;
	const char *error; /* If one of the type's functions sets this error, it becomes the command's reply. */
	/* The type sets this error once a part has written. It then replaces every other error, because those say that nothing was written.
	 */
	const char *error_after_write;

	/* The remaining fields are private to sequence.c. */
	int64_t accounted_bytes;
	bool awaits_answer;
	struct line_problem problem; /* This is the cluster's error if problem.text is set. */
	enum request_kind problem_kind;
};

/* A handler calls this function outside EXEC, and then asks for nothing itself. Returns the command's state, which has `size` bytes and is
 * zero after its struct resp_sequence. Returns NULL if the command has failed. If the command fails later, the codec frees the state. */
void *resp_sequence_begin(struct resp_call *call, const struct resp_sequence_type *type, size_t size);
/* Accounts memory that the handler has allocated for the state. */
void resp_sequence_add_memory(struct resp_call *call, size_t size);
/* Prepares the next part of the client's sequence and returns true, or writes the reply and frees the sequence. */
bool resp_sequence_continue(struct resp_call *call);
void resp_sequence_free(struct resp *resp, struct resp_client *client); /* The client need not have a sequence. */

#endif
