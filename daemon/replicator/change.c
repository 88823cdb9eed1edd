/* Changes of the membership: those that operators ask for, and the one way to the core for all of them. */
#include "daemon/replicator/change.h"

#include "daemon/replicator/former.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/membership.h"
#include "daemon/replicator/room.h"
#include "daemon/replicator/update.h"

#include <errno.h>
#include <string.h>

static int result_from_change(int r)
{
	switch ((enum raft_result)r) {
	case RAFT_OK:
		return REPLICATOR_OK;
	case RAFT_E_NOT_LEADER:
	case RAFT_E_BUSY: /* a hand-over is under way: the next leader can be asked in a moment */
		return REPLICATOR_E_NOT_LEADER;
	case RAFT_E_NOT_READY:
		return REPLICATOR_E_NOT_READY;
	case RAFT_E_NO_QUORUM:
		return REPLICATOR_E_BUSY;
	case RAFT_E_CONFIG_PENDING:
		return REPLICATOR_E_PENDING;
	case RAFT_E_STALE:
		return REPLICATOR_E_STALE;
	case RAFT_E_CONFIG_INVALID:
	case RAFT_E_UNKNOWN_MEMBER:
	case RAFT_E_NOT_BLANK:
	case RAFT_E_INVALID:
	case RAFT_E_FAR_TERM:
		return REPLICATOR_E_MEMBERSHIP;
	}
	return r;
}

int replica_propose_config(struct replica *replica, const struct raft_config *config, uint64_t previous_index,
			   uint64_t *ret_index)
{
	struct raft_event event = {.type = RAFT_EVENT_CONFIG,
				   .now_us = replica->now_us,
				   .config = {.config = config, .previous_index = previous_index}};
	if (!storage_has_room(replica->storage) || !replica_has_room(replica, &event))
		return REPLICATOR_E_DISK_FULL;
	return result_from_change(replica_step(replica, &event, NULL, ret_index));
}

static bool set_endpoints(struct raft_config_member *member, const struct replicator_change *change)
{
	size_t peer = strlen(change->peer);
	size_t client = strlen(change->client);
	if (peer > RAFT_ENDPOINT_MAX || client > RAFT_ENDPOINT_MAX)
		return false;
	memset(member->peer_endpoint, 0, sizeof member->peer_endpoint);
	memset(member->client_endpoint, 0, sizeof member->client_endpoint);
	memcpy(member->peer_endpoint, change->peer, peer);
	memcpy(member->client_endpoint, change->client, client);
	return true;
}

static bool uses(const struct raft_config_member *member, const char *endpoint)
{
	return endpoint[0] != '\0' &&
	       (strcmp(member->peer_endpoint, endpoint) == 0 || strcmp(member->client_endpoint, endpoint) == 0);
}

/* Two members with one address: the others would take one for the other, and could lose their majority without a way back. */
static bool endpoint_is_taken(const struct raft_config *config, const struct raft_config_member *member)
{
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *other = &config->members[k];
		if (other->id != member->id &&
		    (uses(other, member->peer_endpoint) || uses(other, member->client_endpoint)))
			return true;
	}
	return false;
}

/* Makes the change in *config. 0, REPLICATOR_E_MEMBERSHIP or -EINVAL. */
static int change_config(struct raft_config *config, const struct replicator_change *change)
{
	const struct raft_config_member *known = raft_config_find(config, change->id);
	struct raft_config_member member = {.id = change->id,
					    .role = change->stay_learner ? RAFT_MEMBER_LEARNER : RAFT_MEMBER_JOINING};
	if (change->id == RAFT_NO_MEMBER || (change->type == REPLICATOR_ADD) != (known == NULL))
		return REPLICATOR_E_MEMBERSHIP;
	if (known != NULL)
		member = *known;
	switch (change->type) {
	case REPLICATOR_REMOVE:
		return raft_config_remove(config, change->id) ? 0 : REPLICATOR_E_MEMBERSHIP;
	case REPLICATOR_PROMOTE:
		if (member.role == RAFT_MEMBER_VOTER)
			return REPLICATOR_E_MEMBERSHIP;
		member.role = RAFT_MEMBER_JOINING; /* the leader makes it a voter when it has caught up */
		break;
	case REPLICATOR_ADD:
	case REPLICATOR_MOVE:
		if (!set_endpoints(&member, change))
			return -EINVAL;
		if (endpoint_is_taken(config, &member))
			return REPLICATOR_E_MEMBERSHIP;
		break;
	}
	return raft_config_set(config, &member) ? 0 : REPLICATOR_E_MEMBERSHIP;
}

static void log_change(const struct replica *replica, const struct replicator_change *change, uint64_t index)
{
	static const char *const did[] = {[REPLICATOR_ADD] = "added",
					  [REPLICATOR_REMOVE] = "removed",
					  [REPLICATOR_PROMOTE] = "a voter once it has caught up",
					  [REPLICATOR_MOVE] = "moved"};
	replica_log_about(replica, (struct replica_about){index, change->id}, 5, "membership-change",
			  "entry %llu changes the membership: member %llu is %s", (unsigned long long)index,
			  (unsigned long long)change->id, did[change->type]);
}

int replica_change(struct replica *replica, const struct replicator_change *change, uint64_t now_us, uint64_t wall_ms,
		   uint64_t *ret_index)
{
	uint64_t index = 0;
	const struct raft_config *current = replica_config(replica, &index);
	struct raft_status status;
	if (replica->failed != 0)
		return replica->failed;
	replica->now_us = now_us;
	replica->wall_ms = wall_ms;
	raft_get_own_status(replica->core, &status);
	if (status.role != RAFT_LEADER || current == NULL || replica_is_former(replica))
		return REPLICATOR_E_NOT_LEADER;
	if (change->if_index != 0 && change->if_index != index)
		return REPLICATOR_E_STALE;
	struct raft_config config = *current;
	int r = change_config(&config, change);
	if (r == 0)
		r = replica_propose_config(replica, &config, index, ret_index);
	if (r == 0)
		log_change(replica, change, *ret_index);
	return r;
}
