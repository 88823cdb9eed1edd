/*
 * The cluster as this member sees it, for the page in a browser: all about itself, and of the other members what a member knows of them.
 */
#include "daemon/answers.h"
#include "daemon/base/clock.h"
#include "daemon/server.h"

#include "daemon/metrics/process.h"
#include "daemon/page/page.h"

#include <string.h>

static const struct replicator_peer_status *find_peer(const struct replicator_status *status, uint64_t id)
{
	for (unsigned k = 0; k < status->n_peers; k++)
		if (status->peers[k].id == id)
			return &status->peers[k];
	return NULL;
}

static void describe_peer(const struct replicator_status *status, struct page_member *member)
{
	const struct replicator_peer_status *peer = find_peer(status, member->id);
	bool is_silent = member->replication != NULL && member->replication->state == KV_FOLLOWER_SILENT;
	member->reachable = peer != NULL && peer->connected && !is_silent;
	member->lag = PAGE_LAG_UNKNOWN;
	if (peer != NULL && status->role == RAFT_LEADER)
		member->lag = status->last_index > peer->match ? status->last_index - peer->match : 0;
}

/* Those of the cluster; before there is one, those of the file. */
static unsigned list_members(const struct server *server, struct replicator_membership *membership,
			     struct page_member members[RAFT_MEMBERS_MAX])
{
	const struct config *config = server->config;
	unsigned n = 0;
	replicator_get_membership(server->replicator, membership);
	for (; n < membership->n_members; n++)
		members[n] =
			(struct page_member){.id = membership->members[n].id, .client = membership->members[n].client};
	for (; membership->n_members == 0 && n < config->n_members; n++)
		members[n] = (struct page_member){.id = config->members[n].id, .client = config->members[n].client};
	return n;
}

bool server_write_state(void *arg, struct metrics_text *text)
{
	struct server *server = arg;
	struct replicator_metrics metrics;
	struct replicator_membership membership;
	struct kv_member_status facts;
	struct kv_replication replication;
	struct page_member members[RAFT_MEMBERS_MAX];
	struct kv_applications applications;
	unsigned n = list_members(server, &membership, members);
	struct page_state state = {.member = server->member->id,
				   .cluster = server->config->cluster_name,
				   .members = members,
				   .n_members = n,
				   .applications = &applications,
				   .story = &server->story,
				   .now_ms = clock_ms(CLOCK_MONOTONIC)};
	server_get_facts(server, &metrics, &facts);
	answers_replication(&server->status, &metrics, &replication);
	for (unsigned k = 0; k < n; k++) {
		if (members[k].id != state.member) {
			members[k].replication = kv_replication_find(&replication, members[k].id);
			describe_peer(&server->status, &members[k]);
			continue;
		}
		members[k].reachable = members[k].told = true;
		members[k].status = facts;
		members[k].status.told = KV_FACTS;
	}
	applications_list(&server->applications, server->store, clock_us(CLOCK_MONOTONIC), &applications);
	page_write(&state, text);
	return true;
}
