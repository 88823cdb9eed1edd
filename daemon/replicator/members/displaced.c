/*
 * A member is displaced if it starts at another address than its log gives it. It has either moved or been cloned, and cannot know which.
 * So it stays away from the addresses in its log unless the log has its own. ../README.md, "Endpoints", has the rule.
 */
#include "daemon/replicator/members/members.h"

#include <string.h>
#include <syslog.h>

#define MOVE_US 50000U

const struct raft_config_member *replica_find_listed(const struct replicator *replica, const struct raft_config_member *member)
{
	const struct raft_config_member *listed = raft_config_find(&replica->options.file_config, member->id);
	bool is_same = listed != NULL && strcmp(listed->peer_endpoint, member->peer_endpoint) == 0 &&
		       strcmp(listed->client_endpoint, member->client_endpoint) == 0;
	return is_same ? NULL : listed;
}

/* The committed configuration counts, because a newer one may be truncated, which would bring the old addresses back. */
static const struct raft_config_member *find_committed(const struct replicator *replica, uint64_t id)
{
	uint64_t index = 0;
	const struct raft_config *config = replica_committed_config(replica, &index);
	return config != NULL ? raft_config_find(config, id) : NULL;
}

bool replica_file_moves(const struct replicator *replica, uint64_t id)
{
	const struct raft_config_member *logged = find_committed(replica, id);
	const struct raft_config_member *listed = raft_config_find(&replica->options.file_config, id);
	return logged != NULL && listed != NULL && strcmp(logged->peer_endpoint, listed->peer_endpoint) != 0;
}

static bool listens_elsewhere(const struct replicator *replica)
{
	uint64_t id = replica->options.raft.id;
	const struct raft_config_member *logged = find_committed(replica, id);
	return logged != NULL && replica_file_moves(replica, id) && strcmp(logged->peer_endpoint, replica->options.also_peer) != 0;
}

/*
 * A configuration with this member's new address cannot have been copied along with a clone, so its other addresses are those of this
 * member's own cluster. It need not be known as committed: the member learns that only from a leader, and may be the only one that can be
 * elected. The member stays displaced until then, so it avoids the log again if that configuration is truncated.
 */
bool replica_avoids_log(const struct replicator *replica)
{
	if (!replica->is_displaced)
		return false;
	const struct raft_config_member *newest = replica_find_member(replica, replica->options.raft.id);
	const struct raft_config_member *listed = raft_config_find(&replica->options.file_config, replica->options.raft.id);
	return newest == NULL || listed == NULL || strcmp(newest->peer_endpoint, listed->peer_endpoint) != 0;
}

void replica_displaced_start(struct replicator *replica)
{
	uint64_t id = replica->options.raft.id;

	replica->connections.first_config_index = replica->status.config_index;
	replica->is_displaced = listens_elsewhere(replica);
	if (replica_avoids_log(replica))
		replica_log(replica, LOG_NOTICE, "configuration-differs",
			    "this member has the address %s in its configuration file, and %s in its log. It may be a clone, so it does "
			    "not contact members at their logged addresses until they contact it",
			    raft_config_find(&replica->options.file_config, id)->peer_endpoint, find_committed(replica, id)->peer_endpoint);
}

/* If the file gives every member a new address, no member of the original cluster can be reached afterwards. So the leader logs the new
 * addresses, whether the hosts have moved or were cloned. */
static void log_new_addresses(struct replicator *replica)
{
	struct raft_config config = *replica_config(replica);

	for (struct raft_config_member *member = config.members; member < config.members + config.n_members; member++) {
		const struct raft_config_member *listed = replica_find_listed(replica, member);
		if (listed == NULL || (config.n_members > 1 && !replica_file_moves(replica, member->id)))
			return;
		memcpy(member->peer_endpoint, listed->peer_endpoint, sizeof member->peer_endpoint);
		memcpy(member->client_endpoint, listed->client_endpoint, sizeof member->client_endpoint);
	}
	uint64_t index = replica->status.last_index + 1;
	if (replica_try_config(replica, &config))
		replica_log_about(replica, ABOUT_ENTRY(index), LOG_NOTICE, "membership-change",
				  "entry %ju changes the membership: all members have the addresses of the configuration file", index);
}

void replica_tick_displaced(struct replicator *replica)
{
	struct replica_connections *connections = &replica->connections;

	if (replica->is_displaced && !listens_elsewhere(replica))
		replica->is_displaced = false;
	/* A sole member also adopts a new client address from its file, but does not undo an operator's later change. */
	bool is_alone = replica->status.config_index == connections->first_config_index && replica_config_or_file(replica)->n_members == 1;
	if ((replica->is_displaced || is_alone) && replica_leads(replica) && !replica->status.config_pending &&
	    replica_is_due(replica, &connections->move_tried_us, MOVE_US))
		log_new_addresses(replica);
}
