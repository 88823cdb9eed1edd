/*
 * What the replicator's results mean for those who asked: one row for each. Tickets and elections are not known here.
 */
#include "daemon/server.h"

#include <errno.h>

static const struct {
	enum kv_answer answer;
	const char *refusal; /* of a change that an operator asked for; NULL: kv_answer_text says all */
} results[] = {
	[REPLICATOR_OK] = {KV_ANSWER_OK, NULL},
	[REPLICATOR_E_NOT_LEADER] = {KV_ANSWER_NOT_LEADER, NULL},
	[REPLICATOR_E_BUSY] = {KV_ANSWER_BUSY,
			       "too few members answer to commit the change; start the missing members first"},
	[REPLICATOR_E_NOT_READY] =
		{KV_ANSWER_NOT_READY,
		 "voters have not answered the leader yet, or do not have its newest entries; try again"},
	[REPLICATOR_E_DISK_FULL] = {KV_ANSWER_DISK_FULL, NULL},
	[REPLICATOR_E_UNKNOWN] = {KV_ANSWER_UNKNOWN, NULL},
	[REPLICATOR_E_LOST] = {KV_ANSWER_LOST, NULL},
	[REPLICATOR_E_TARGET] = {KV_ANSWER_BAD_REQUEST, NULL},
	[REPLICATOR_E_PENDING] = {KV_ANSWER_REFUSED,
				  "the previous change of the membership is not committed yet; try again"},
	[REPLICATOR_E_MEMBERSHIP] = {KV_ANSWER_REFUSED,
				     "the membership does not allow this: add needs a new id; remove, promote and move "
				     "need an id of 'raftctl member list'; the last voter cannot be removed; no two "
				     "members can have the same address"},
	[REPLICATOR_E_STALE] = {KV_ANSWER_REFUSED, "the membership has changed meanwhile; see 'raftctl member list'"},
	/* With these the member stops or does not start. */
	[REPLICATOR_E_CONFIG] = {KV_ANSWER_UNKNOWN, NULL},
	[REPLICATOR_E_DAMAGED] = {KV_ANSWER_UNKNOWN, NULL},
	[REPLICATOR_E_CLUSTER] = {KV_ANSWER_UNKNOWN, NULL},
	[REPLICATOR_E_REMOVED] = {KV_ANSWER_UNKNOWN, NULL},
	[REPLICATOR_E_DIVERGED] = {KV_ANSWER_UNKNOWN, NULL},
	[REPLICATOR_E_LEVEL] = {KV_ANSWER_UNKNOWN, NULL},
};
#define N_RESULTS ((int)(sizeof results / sizeof results[0]))

enum kv_answer server_answer_from(int result)
{
	/* An errno, perhaps after something was appended: this member is about to stop. */
	return result >= 0 && result < N_RESULTS ? results[result].answer : KV_ANSWER_UNKNOWN;
}

const char *server_refusal_from(int result)
{
	if (result == -EINVAL)
		return "the member's number or an endpoint is not valid";
	if (result >= 0 && result < N_RESULTS && results[result].refusal != NULL)
		return results[result].refusal;
	enum kv_answer answer = server_answer_from(result);
	return answer != KV_ANSWER_UNKNOWN ? kv_answer_text((uint8_t)answer)
					   : "the leader cannot do this now; see its journal";
}
