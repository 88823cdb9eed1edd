/* Finds the leader through a read that a quorum confirms. */
#include "daemon/raftctl/cluster/confirmed_leader.h"

#include "daemon/raftctl/cluster/ask.h"

struct confirmation {
	uint64_t revision;
	bool replied;
};

static void receive_revision(void *arg, const struct answer *answer)
{
	*(struct confirmation *)arg = (struct confirmation){answer->number, answer->kind == ANSWER_PAGE};
}

int ctl_find_confirmed_leader(struct ctl *ctl, uint64_t *ret_leader, uint64_t *ret_revision)
{
	const struct kv_range all = {.flags = KV_RANGE_COUNT, .from = (const uint8_t *)"", .end = (const uint8_t *)""};
	struct request_call count = {.kind = REQUEST_READ, .type = KV_REQUEST_RANGE, .range = &all};
	struct confirmation confirmation = {0};
	ctl->deadline_us = ctl_deadline_us(ctl);
	CTL_TRY(ctl_connect(ctl, 0));
	/* A member may believe that it leads after it was replaced. Only a read is confirmed by a quorum. */
	CTL_TRY(ctl_submit(ctl, &count, receive_revision, &confirmation));
	if (!confirmation.replied)
		return ctl_fail(CTL_TIMEOUT, "%s. With --id N, export and history read the copy of one member, which may be stale",
				engine_explain_level(ctl->links.engine, "no leader replied in time. Run 'raftctl status'"));
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_LEADER}));
	*ret_leader = ctl->answerer_id;
	*ret_revision = confirmation.revision;
	return CTL_OK;
}
