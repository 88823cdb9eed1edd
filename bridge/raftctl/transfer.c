/* raftctl transfer: hands the leadership over. */
#include "bridge/raftctl/raftctl.h"
#include "bridge/raftctl/call.h"

#include <stdio.h>

/* Waits until another member leads. target 0: any member. */
static int await_successor(struct ctl_call *call, uint64_t old, uint64_t target)
{
	uint64_t leader;
	uint64_t term;
	int code = ctl_call_find_leader(call, old, &leader, &term);
	if (code != CTL_OK)
		return code;
	if (target != 0 && leader != target)
		return ctl_fail(CTL_FAILED, "member %llu became the leader, not member %llu",
				(unsigned long long)leader, (unsigned long long)target);
	printf("leader %llu, term %llu\n", (unsigned long long)leader, (unsigned long long)term);
	return CTL_OK;
}

static int transfer_to(struct ctl_call *call, uint64_t target)
{
	uint64_t old;
	uint64_t term;
	int code = ctl_call_find_leader(call, 0, &old, &term);
	if (code != CTL_OK)
		return code;
	if (old == target) {
		printf("leader %llu, term %llu\n", (unsigned long long)old, (unsigned long long)term);
		return CTL_OK;
	}
	uint8_t body[KV_TRANSFER_BODY_SIZE];
	kv_transfer_encode(body, target);
	struct ctl_question question = {.type = KV_REQUEST_TRANSFER, .body = body, .size = sizeof body};
	struct kv_answer_body answer;
	code = ctl_call_leader(call, &question, &answer);
	if (code != CTL_OK)
		return code;
	old = call->links->links[call->link].member->id;
	if (answer.answer != KV_ANSWER_OK && answer.size > 0)
		return ctl_call_refused(&answer);
	if (answer.answer != KV_ANSWER_OK)
		return ctl_fail(CTL_FAILED,
				"the leader, member %llu, refused: the other member has no vote, or is not up to date",
				(unsigned long long)old);
	return await_successor(call, old, target);
}

int ctl_transfer(struct ctl *ctl)
{
	uint64_t target = 0;
	if (ctl->n_arguments == 1 && (!config_parse_u64(ctl->arguments[0], 1, INT64_MAX, &target) ||
				      config_find_member(&ctl->config, target) == NULL))
		return ctl_fail(CTL_USAGE, "there is no member %s. See 'raftctl member list'", ctl->arguments[0]);
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "transfer finds the leader itself. Leave out --id, and name the next "
					   "leader: raftctl transfer N");
	struct ctl_links links;
	struct ctl_call call = {.links = &links, .deadline_us = ctl_deadline_us(ctl)};
	int code = CTL_FAILED;
	if (ctl_open(ctl, 0, &links) == 0)
		code = transfer_to(&call, target);
	ctl_links_close(&links);
	return code;
}
