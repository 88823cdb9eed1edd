/*
 * Asks the cluster a question. A call returns one answer, or reports why there is none: it finds the leader, follows it when it
 * changes, and asks again until the deadline. A round asks all members once. Knows nothing of what the commands of raftctl print.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_CALL_H
#define RAFT_KV_BRIDGE_RAFTCTL_CALL_H

#include "bridge/raftctl/links.h"

struct request_call;

struct ctl_question {
	uint8_t type; /* enum kv_request_type */
	const uint8_t *body;
	uint32_t size;
	bool write; /* executing the question twice may change something twice: a failure then says what is not known */
};

struct ctl_call {
	struct ctl_links *links;
	uint64_t deadline_us;
	unsigned link; /* the link that answered; valid after a call returned CTL_OK */
	bool wrote;    /* an earlier question has changed something: no report says that nothing was changed */
	bool repeated; /* an earlier copy of the question may have been executed as well; valid after CTL_OK */
};

/* Asks the leader. On CTL_OK *ret_answer (valid until the next call) is a final answer: KV_ANSWER_OK, _NOT_FOUND, _REFUSED or
 * _BAD_REQUEST. Otherwise reports what is wrong and returns CTL_UNREACHABLE, CTL_FAILED or CTL_TIMEOUT. */
int ctl_call_leader(struct ctl_call *call, const struct ctl_question *question, struct kv_answer_body *ret_answer)
	__attribute__((warn_unused_result));

/* Like ctl_call_leader, for links to one member, which need not lead. */
int ctl_call_any(struct ctl_call *call, const struct ctl_question *question, struct kv_answer_body *ret_answer)
	__attribute__((warn_unused_result));

/* A request for keys, through the engine: the engine repeats it safely, and `take` gets its answer, which may be a problem. CTL_OK after
 * that, or reports that no member can be reached. */
int ctl_call_keys(struct ctl_call *call, const struct request_call *request,
		  void (*take)(void *arg, const struct answer *answer), void *arg) __attribute__((warn_unused_result));

/* Reports a final answer that is a refusal, with the member's own words if it has sent any. Returns CTL_FAILED. */
int ctl_call_refused(const struct kv_answer_body *answer);

/* Waits until a member other than `not_id` (0: any) says that it leads. CTL_OK and its id and term, or as above. */
int ctl_call_find_leader(struct ctl_call *call, uint64_t not_id, uint64_t *ret_id, uint64_t *ret_term)
	__attribute__((warn_unused_result));

/* One question to all members, each of which answers for itself. */
struct ctl_round {
	uint8_t type;	     /* enum kv_request_type; the question has no body */
	uint64_t connect_us; /* until when to wait for members that are not connected */
	uint64_t answer_us;  /* until when to wait for the answers of connected members */
	bool leader_will_do; /* when the leader has answered, the others are not waited for */
	/* Takes a member's answer, a KV_ANSWER_OK. True: the other answers are not needed. */
	bool (*take)(void *arg, unsigned link, const struct kv_answer_body *answer);
	void *arg;
};
/* Asks and waits for the answers; those to earlier questions do not count. 0, or negative errno: the sockets cannot be used. */
int ctl_call_all(struct ctl_links *links, const struct ctl_round *round) __attribute__((warn_unused_result));

#endif
