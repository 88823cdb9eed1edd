/*
 * Sends questions to the cluster. A "call" gets one answer, or prints why it got none. It finds the leader, follows changes of the
 * leader, and asks again until the deadline. A "round" asks every member once. This module does not print the answers.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_CALL_H
#define RAFT_KV_BRIDGE_RAFTCTL_CALL_H

#include "bridge/raftctl/links.h"

struct request_call;

struct ctl_question {
	uint8_t type; /* enum kv_request_type */
	const uint8_t *body;
	uint32_t size;
	bool write; /* The question modifies the cluster. After a timeout, the error message then says whether it may have taken effect. */
};

struct ctl_call {
	struct ctl_links *links;
	uint64_t deadline_us;
	unsigned link; /* After CTL_OK, this is the index in `links` of the connection that delivered the answer. */
	bool wrote;    /* An earlier request has already modified the cluster, so error messages must not say "Nothing was changed". */
	bool repeated; /* The question was resent, and may have been executed twice. The flag is valid after CTL_OK. */
};

/* Asks the leader. After CTL_OK, *ret_answer holds KV_ANSWER_OK, _NOT_FOUND, _REFUSED or _BAD_REQUEST, and is valid until the next call.
 * On failure, prints the error and returns CTL_UNREACHABLE, CTL_FAILED or CTL_TIMEOUT. */
int ctl_call_leader(struct ctl_call *call, const struct ctl_question *question, struct kv_answer_body *ret_answer)
	__attribute__((warn_unused_result));

/* Works like ctl_call_leader, but asks the only member in call->links, even if that member is not the leader. */
int ctl_call_any(struct ctl_call *call, const struct ctl_question *question, struct kv_answer_body *ret_answer)
	__attribute__((warn_unused_result));

/* Submits a request that reads or writes keys. The engine retries it where that is safe, and passes the answer or the error to `take`.
 * Returns CTL_OK once `take` was called. Prints an error if no member can be reached. */
int ctl_call_keys(struct ctl_call *call, const struct request_call *request,
		  void (*take)(void *arg, const struct answer *answer), void *arg) __attribute__((warn_unused_result));

/* Prints that a member refused the request, with the member's explanation if it sent one. Returns CTL_FAILED. */
int ctl_call_refused(const struct kv_answer_body *answer);

/* Waits until a member other than `not_id` says that it leads, and stores that member's id and term. If `not_id` is 0, any leader will
 * do. Fails like ctl_call_leader. */
int ctl_call_find_leader(struct ctl_call *call, uint64_t not_id, uint64_t *ret_id, uint64_t *ret_term)
	__attribute__((warn_unused_result));

/* Describes a question that is sent to every member, and not only to the leader. */
struct ctl_round {
	uint8_t type;	     /* The enum kv_request_type to send. The request has no body. */
	uint64_t connect_us; /* Time at which to stop waiting for members that are not connected. */
	uint64_t answer_us;  /* Time at which to stop waiting for the answers of connected members. */
	bool leader_will_do; /* If set, the wait ends as soon as the leader has answered. */
	/* This callback gets each successful answer. It returns true to stop waiting for the other members. */
	bool (*take)(void *arg, unsigned link, const struct kv_answer_body *answer);
	void *arg;
};
/* Asks all members and waits for their answers. Late answers to earlier questions are ignored. Returns 0, or a negative errno if the
 * sockets cannot be used. */
int ctl_call_all(struct ctl_links *links, const struct ctl_round *round) __attribute__((warn_unused_result));

#endif
