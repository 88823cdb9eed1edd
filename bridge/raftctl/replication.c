/* See replication.h. */
#include "bridge/raftctl/replication.h"

#include "bridge/raftctl/call.h"
#include "daemon/base/clock.h"

static bool take_status(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	(void)link;
	return kv_status_decode(answer->data, answer->size, arg);
}

static bool take_table(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	(void)link;
	return kv_replication_decode(answer->data, answer->size, arg);
}

static bool ask(struct ctl_links *links, struct ctl_round round)
{
	round.connect_us = round.answer_us = clock_us(CLOCK_MONOTONIC) + links->connect_us;
	return ctl_call_all(links, &round) == 0;
}

/* The status comes first, because an older member would report the unknown request in its journal. */
void ctl_ask_replication(const struct ctl *ctl, uint64_t leader, struct ctl_replication *ret)
{
	struct ctl_links links;
	struct kv_member_status status = {0};
	*ret = (struct ctl_replication){0};
	if (leader == 0 || config_find_member(&ctl->known, leader) == NULL)
		return;
	if (ctl_open(ctl, leader, &links) == 0 &&
	    ask(&links, (struct ctl_round){.type = KV_REQUEST_STATUS, .take = take_status, .arg = &status}) &&
	    status.id == leader) {
		ret->leader_is_old = !kv_status_tells(&status, KV_FACT_missing_followers);
		ret->asked_us = clock_us(CLOCK_MONOTONIC);
		if (!ret->leader_is_old)
			(void)ask(&links, (struct ctl_round){.type = KV_REQUEST_REPLICATION,
							     .take = take_table,
							     .arg = &ret->table}); /* or it stays empty */
	}
	ctl_links_close(&links);
}

/* A new leader counts silence from its election, so the member must also have confirmed an entry to it. */
const struct kv_follower *ctl_heard_since(const struct ctl_replication *replication, uint64_t id, uint64_t since_us)
{
	const struct kv_follower *row = kv_replication_find(&replication->table, id);
	bool heard = row != NULL && (row->match > 0 || row->state == KV_FOLLOWER_SNAPSHOT) &&
		     replication->asked_us >= since_us && row->silence_us <= replication->asked_us - since_us;
	return heard ? row : NULL;
}
