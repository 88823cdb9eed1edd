/*
 * The members of the configuration file beside those of the log.
 *
 * The log decides who is a member and where. The journal names the differences, because an operator may have meant what the file says.
 *
 * The file decides in one case: all members got new addresses while they were down. Then nobody is at the log's endpoints, and no leader can
 * change them. So a member without a leader that cannot connect to others tries the endpoints of the log and of the file in turn. The new
 * leader puts those at which members answer into the log.
 */
#include "daemon/replicator/config_file.h"

#include "daemon/replicator/change.h"
#include "daemon/replicator/connections.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/membership.h"

#include <string.h>

#define DIFFERENCE_US 5000000u	    /* a configuration that is in force for this long is compared with the file */
#define ENDPOINTS_TRIED_US 5000000u /* an election takes well below a second, and so does a connection */
#define CORRECTED_US 50000u

static bool has_same_endpoints(const struct raft_config_member *a, const struct raft_config_member *b)
{
	return strcmp(a->peer_endpoint, b->peer_endpoint) == 0 && strcmp(a->client_endpoint, b->client_endpoint) == 0;
}

const struct raft_config_member *replica_find_listed(const struct replica *replica,
						     const struct raft_config_member *member)
{
	const struct raft_config_member *listed = raft_config_find(&replica->options.founders, member->id);
	return listed != NULL && !has_same_endpoints(listed, member) ? listed : NULL;
}

const char *replica_current_endpoint(const struct replica *replica, const struct raft_config_member *member)
{
	const struct raft_config_member *other =
		replica->config_file->is_used ? replica_find_listed(replica, member) : NULL;
	return other != NULL ? other->peer_endpoint : member->peer_endpoint;
}

/* A member does not answer where it is looked for, and may be elsewhere. */
static bool may_be_elsewhere(const struct replica *replica, const struct raft_config *config)
{
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		if (member->id != replica->options.raft.id && replica_find_listed(replica, member) != NULL &&
		    !replica_is_connected(replica, member->id))
			return true;
	}
	return false;
}

void replica_start_config_file(struct replica *replica)
{
	struct replica_config_file *file = replica->config_file;
	file->difference_us = UINT64_MAX;
	const struct raft_config *config = replica_config(replica, NULL);
	/* A member that is alone can always lead: it takes over the endpoints of its file at once. */
	bool alone = config != NULL && config->n_members == 1 && config->members[0].id == replica->options.raft.id;
	if (alone && replica_find_listed(replica, &config->members[0]) != NULL)
		file->doubts_log = file->is_used = true;
}

void replica_try_endpoints(struct replica *replica)
{
	struct replica_config_file *file = replica->config_file;
	struct raft_status status;
	const struct raft_config *config = replica_config(replica, NULL);
	raft_get_own_status(replica->core, &status);
	bool looks = status.leader == RAFT_NO_MEMBER || (status.role == RAFT_LEADER && file->doubts_log);
	if (config == NULL || !looks) {
		file->tried_us = replica->now_us;
		return;
	}
	if (replica->now_us < file->tried_us + ENDPOINTS_TRIED_US || !may_be_elsewhere(replica, config))
		return;
	if (!file->doubts_log)
		replica_log(replica, 4, "configuration-differs",
			    "no leader, and members do not answer where the log says: trying the addresses of the "
			    "configuration file as well");
	file->doubts_log = true;
	file->tried_us = replica->now_us;
	file->is_used = !file->is_used;
	replica_reconnect_members(replica, config);
}

int replica_correct_endpoints(struct replica *replica)
{
	struct replica_config_file *file = replica->config_file;
	struct raft_status status;
	uint64_t index = 0;
	unsigned n = 0;
	if (!file->doubts_log || !file->is_used || replica->now_us < file->corrected_us + CORRECTED_US)
		return 0;
	const struct raft_config *current = replica_config(replica, &index);
	raft_get_own_status(replica->core, &status);
	if (status.role != RAFT_LEADER || current == NULL)
		return 0;
	file->corrected_us = replica->now_us;
	struct raft_config config = *current;
	for (unsigned k = 0; k < config.n_members; k++) {
		struct raft_config_member *member = &config.members[k];
		const struct raft_config_member *other = replica_find_listed(replica, member);
		if (other == NULL ||
		    (member->id != replica->options.raft.id && !replica_is_connected(replica, member->id)))
			continue;
		memcpy(member->peer_endpoint, other->peer_endpoint, sizeof member->peer_endpoint);
		memcpy(member->client_endpoint, other->client_endpoint, sizeof member->client_endpoint);
		n++;
	}
	if (n == 0) {
		/* From here on the log is right: later differences are changes that an operator asked for. */
		file->doubts_log = file->is_used = may_be_elsewhere(replica, current);
		return 0;
	}
	int r = replica_propose_config(replica, &config, index, &index);
	if (r == 0)
		replica_log_about(replica, (struct replica_about){.index = index}, 5, "membership-change",
				  "entry %llu changes the membership: %u members have the addresses of the "
				  "configuration file, where they answer",
				  (unsigned long long)index, n);
	return r < 0 ? r : 0;
}

/* A member listens at the endpoint of its own file. That was written for this host; the log may name an address that the host lacks. */
static void report_own_difference(struct replica *replica, const struct raft_config_member *member,
				  const struct raft_config_member *listed)
{
	if (strcmp(listed->peer_endpoint, member->peer_endpoint) == 0 &&
	    strcmp(listed->client_endpoint, member->client_endpoint) == 0)
		return;
	replica_log(
		replica, 4, "configuration-differs",
		"this member listens at %s and %s, as its configuration file says, but the cluster looks for it at %s "
		"and %s. To take the addresses of the cluster, run 'raftctl init --from-cluster' and restart the "
		"member. "
		"Only if the file is right, and no other process runs as member %llu: raftctl member move %llu %s %s",
		listed->peer_endpoint, listed->client_endpoint, member->peer_endpoint, member->client_endpoint,
		(unsigned long long)member->id, (unsigned long long)member->id, listed->peer_endpoint,
		listed->client_endpoint);
}

static void report_difference(struct replica *replica, const struct raft_config *config)
{
	const struct raft_config *file = &replica->options.founders;
	if (config == NULL)
		return; /* it was truncated */
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		const struct raft_config_member *other = raft_config_find(file, member->id);
		if (member->id == replica->options.raft.id && other != NULL)
			report_own_difference(replica, member, other);
		else if (other == NULL || strcmp(other->peer_endpoint, member->peer_endpoint) != 0)
			replica_log(replica, 5, "configuration-differs",
				    "the cluster has member %llu at %s, the configuration file has it at %s: the "
				    "cluster decides",
				    (unsigned long long)member->id, member->peer_endpoint,
				    other != NULL ? other->peer_endpoint : "no address");
	}
	for (unsigned k = 0; k < file->n_members; k++)
		if (raft_config_find(config, file->members[k].id) == NULL)
			replica_log(replica, 5, "configuration-differs",
				    "the configuration file has a member %llu, and the cluster has none: the cluster "
				    "decides",
				    (unsigned long long)file->members[k].id);
}

void replica_compare_config_file(struct replica *replica)
{
	struct replica_config_file *file = replica->config_file;
	/* A member that joins reads old configurations first. */
	file->difference_us = file->difference_told ? UINT64_MAX : replica->now_us + DIFFERENCE_US;
}

void replica_report_differences(struct replica *replica)
{
	struct replica_config_file *file = replica->config_file;
	if (replica->now_us < file->difference_us)
		return;
	file->difference_us = UINT64_MAX;
	file->difference_told = true;
	report_difference(replica, replica_config(replica, NULL));
}
