/*
 * Before a new cluster is made: looks for a running member that has data of the old one. A member that does not answer is
 * not found.
 */
#include "bridge/raftctl/raftctl.h"
#include "bridge/raftctl/call.h"
#include "daemon/base/clock.h"

#include <inttypes.h>
#include <string.h>

struct neighbours {
	struct ctl_links links;
	struct ctl_neighbour newest;
};

/* A member with a term or entries has data. The one with the newest entry is reported. */
static bool take_answer(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	struct neighbours *neighbours = arg;
	struct ctl_neighbour *newest = &neighbours->newest;
	struct kv_member_status status;
	if (!kv_status_decode(answer->data, answer->size, &status) || (status.term == 0 && status.last == 0))
		return false;
	newest->has_leader |= status.leader != 0;
	if (newest->id != 0 && status.last <= newest->last)
		return false;
	newest->id = neighbours->links.links[link].member->id;
	newest->last = status.last;
	return false;
}

static int look_around(struct neighbours *neighbours)
{
	uint64_t end_us = clock_us(CLOCK_MONOTONIC) + 2 * neighbours->links.connect_us;
	struct ctl_round round = {.type = KV_REQUEST_STATUS,
				  .connect_us = end_us,
				  .answer_us = end_us,
				  .take = take_answer,
				  .arg = neighbours};
	int r = ctl_call_all(&neighbours->links, &round);
	if (r < 0)
		(void)ctl_fail(CTL_FAILED, "cannot use the connections to the members: %s", strerror(-r));
	return r;
}

int ctl_find_neighbour(const struct ctl *ctl, uint64_t id, struct ctl_neighbour *ret)
{
	static struct config others;
	struct neighbours neighbours = {.newest = {.id = 0}};
	*ret = neighbours.newest;
	others = ctl->config;
	others.n_members = 0;
	for (unsigned k = 0; k < ctl->config.n_members; k++)
		if (ctl->config.members[k].id != id)
			others.members[others.n_members++] = ctl->config.members[k];
	if (others.n_members == 0 || ctl->options.force)
		return CTL_OK;
	int r = ctl_links_open(&ctl->access, &others, 0, &neighbours.links);
	if (r == 0)
		r = look_around(&neighbours);
	ctl_links_close(&neighbours.links);
	*ret = neighbours.newest;
	return r < 0 ? CTL_FAILED /* and it was said why */ : CTL_OK;
}

int ctl_refuse_neighbour(const struct ctl *ctl, const struct ctl_neighbour *neighbour, const char *advice)
{
	const struct config_member *member = config_find_member(&ctl->config, neighbour->id);
	return ctl_fail(CTL_FAILED, "member %" PRIu64 " at %s is running and has data of cluster %s. %s", member->id,
			member->client, ctl->config.cluster_name, advice);
}
