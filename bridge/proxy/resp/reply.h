/*
 * How a command describes its reply. The handler that parses a command sets resp_call.reply_type, usually to a constant that stands just
 * before it. When the cluster has replied, answers.c calls that type's functions, also for a command inside EXEC.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_REPLY_H
#define RAFT_KV_BRIDGE_PROXY_RESP_REPLY_H

#include "bridge/proxy/resp/protocol.h"
#include "kv/client/base/call.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"

/* A reply that is being written. Inside EXEC, `answer` and `results` have only the part that belongs to one command. */
struct resp_response {
	struct resp *resp;
	struct resp_client *client;
	const struct key_space *space;
	const struct answer *answer;
	struct kv_results results; /* These are empty unless the answer is that of a transaction. */
	struct resp_writer *writer;
};

/* A constant reply is a line of RESP without its CRLF, such as "+OK", ":0" or "-ERR no such key", or this one. */
#define RESP_NULL "_"

/* A type needs either write_reply, or a reply for each status that its last operation can have. All other fields are optional. */
struct resp_reply_type {
	/* The constant replies if the last operation has succeeded, has not found its key, or was prevented by its condition. An operation
	 * that has failed in another way gets the error of resp_write_failure. */
	const char *if_done, *if_missing, *if_mismatch;
	/* Writes the reply from the result of the last operation, if there is no constant for its status. */
	void (*write_result)(const struct resp_response *response, const struct kv_result *result);
	/* Writes the reply from all results, or from an answer that is no transaction's, such as a page of a range. */
	void (*write_reply)(const struct resp_response *response);
	/* Without this function, a failed check gets the reply 0. */
	void (*write_failed_check)(const struct resp_response *response, const struct kv_step *check, const struct kv_result *result);
	/* Handles an ANSWER_PROBLEM in place of resp_write_problem. If the bridge itself has rejected the call, the answer has neither a
	 * body nor a context. */
	void (*write_problem)(const struct resp_response *response);

	/* A single step with this operation, without a condition or a TTL, is sent as a plain get, put or delete, which is cheaper than a
	 * transaction. Its reply comes from the constants or from write_result, and its result has no `number`. */
	uint8_t plain_operation;
	bool reports_limits; /* write_reply also handles results with KV_STEP_LIMIT, which otherwise replace the reply by an error. */
	bool is_read_batch;  /* If the store skips values of the request, long_read.c reads them before the reply is written. */
	bool may_publish;    /* The steps can include a message, which a read-only socket mutes (pubsub/messages.c). */
};

/* replies.c has the types and the parts of replies that several commands share. ------------------------------- */

extern const struct resp_reply_type resp_ok_reply;
extern const struct resp_reply_type resp_ok_or_null_reply; /* The reply is null if a condition has prevented the write. */
extern const struct resp_reply_type resp_flag_reply;	   /* The reply is 1 if the last operation has succeeded, and otherwise 0. */
extern const struct resp_reply_type resp_count_reply;	   /* The reply is the number of operations that have succeeded. */
extern const struct resp_reply_type resp_number_reply;	   /* The reply is result.number. */

struct kv_result resp_last_result(const struct resp_response *response);
void resp_write_number(const struct resp_response *response, const struct kv_result *result);
void resp_write_value(const struct resp_response *response, const struct kv_result *result); /* writes null if there is no value */
void resp_null_for_failed_check(const struct resp_response *response, const struct kv_step *check, const struct kv_result *result);
/* Returns the reply of PTTL for the result of a KV_STEP_GET: the remaining milliseconds, -1 without a TTL, or -2 for a missing key. */
int64_t resp_remaining_ms(const struct resp_response *response, const struct kv_result *result);
/* Rounds milliseconds to seconds as Redis does, and keeps the negative numbers of resp_remaining_ms. */
int64_t resp_seconds(int64_t ms);
void resp_write_ttl(const struct resp_response *response, const struct kv_result *result);
void resp_write_pttl(const struct resp_response *response, const struct kv_result *result);

/* errors.c ---------------------------------------------------------------------------------------------------- */

const char *resp_problem_code(const struct line_problem *problem); /* Returns the first word of the error reply. */
void resp_write_problem(const struct answer *answer, struct resp_writer *writer);
void resp_write_problem_as(const char *code, const struct answer *answer, struct resp_writer *writer); /* replaces the error's code */
/* Writes the error reply and returns true if the operation failed. A missing key or an unmet condition is not a failure here. */
bool resp_write_failure(struct resp_writer *writer, const struct kv_result *result);
/* If the store skipped any operation because of a size limit, writes the error and returns true. */
bool resp_write_skipped(struct resp_writer *writer, struct kv_results results, bool only_gets);

/* answers.c --------------------------------------------------------------------------------------------------- */

/* These two write the reply of a command whose checks have passed, or of one whose check has failed. */
void resp_write_outcome(const struct resp_reply_type *type, const struct resp_response *response);
void resp_write_failed_check(const struct resp_reply_type *type, const struct resp_response *response, const struct kv_step *check,
			     const struct kv_result *result);

#endif
