/*
 * The transport's connections follow the configuration in force, and the endpoints that members announce.
 *
 * Each pair of members has two connections, one for each direction. So a member that receives frames must also know where to answer.
 */
#include "daemon/replicator/members/members.h"

#include <string.h>

#define ENDPOINT_TOLD_US 1000000u
#define CONNECT_AGAIN_US 10000000u /* retry delay after a connection could not be opened */
#define UNLISTED_US 3000000u	   /* the connection to a removed member lasts this long: it says hello every second */

#define DIFFERENCE_US 5000000u	    /* a configuration that is in force for this long is compared with the file */
#define ENDPOINTS_TRIED_US 5000000u /* an election takes well below a second, and so does a connection */
#define CORRECTED_US 50000u

_Static_assert(RAFT_ENDPOINT_MAX <= WIRE_ENDPOINT_MAX, "an endpoint of the configuration fits a frame");

bool replica_is_connected(const struct replica *replica, uint64_t id)
{
	struct transport_peer_stats stats;
	return replica->transport->ops->peer_stats(replica->transport, id, &stats) && stats.connected;
}

/* Whom to answer -------------------------------------------------------------------------------------- */

static bool has_same_endpoints(const struct raft_config_member *a, const struct raft_config_member *b)
{
	return strcmp(a->peer_endpoint, b->peer_endpoint) == 0 && strcmp(a->client_endpoint, b->client_endpoint) == 0;
}

/* The file's entry for a member of the log's configuration if it has other endpoints, else NULL. */
static const struct raft_config_member *replica_find_listed(const struct replica *replica,
							    const struct raft_config_member *member)
{
	const struct raft_config_member *listed = raft_config_find(&replica->options.founders, member->id);
	return listed != NULL && !has_same_endpoints(listed, member) ? listed : NULL;
}

/* Announces this member's endpoint to members that it does not hear. They may know it at another endpoint, or not at all: a member
 * with an empty directory knows only its configuration file, and a member that was down for long only its old log. Without the
 * endpoint they could not acknowledge entries, vote for this member, or tell it that it was removed. If the newest change removes this
 * member, the configuration before that has its endpoint. */
static void tell_endpoint(struct replica *replica)
{
	struct raft_status status;
	uint64_t index = 0;
	if (replica->now_us < replica->connections->endpoint_told_us + ENDPOINT_TOLD_US ||
	    replica_lets_others_ask(replica))
		return;
	replica->connections->endpoint_told_us = replica->now_us;
	raft_get_status(replica->core, &status);
	const struct raft_config_member *self = replica_find_self(replica, &status, &index);
	bool wants_answers = status.role == RAFT_LEADER || status.leader == RAFT_NO_MEMBER;
	if (!wants_answers || self == NULL || self->peer_endpoint[0] == '\0')
		return;
	const struct raft_config_member *listed =
		replica->config_file->doubts_log ? replica_find_listed(replica, self) : NULL;
	const char *endpoint = listed != NULL ? listed->peer_endpoint : self->peer_endpoint; /* it listens there */
	for (unsigned k = 0; k < status.n_peers; k++) {
		if (replica->now_us < status.peers[k].last_contact_us + replica->options.raft.election_timeout_max_us)
			continue;
		struct wire_message wire = replica_wire_message(replica, WIRE_ENDPOINT, status.peers[k].id);
		wire.term = status.role == RAFT_LEADER ? status.hard_state.term : 0; /* durable: this member leads */
		memcpy(wire.endpoint.peer, endpoint, strlen(endpoint) + 1);
		replica_send_wire(replica, &wire);
	}
}

static void connect_to(struct replica *replica, const struct wire_message *wire)
{
	int r = replica->transport->ops->set_peer(replica->transport, wire->from, wire->endpoint.peer);
	replica->connections->unconnected |= r < 0; /* the connection that there was is closed */
	if (r < 0)
		replica_log_lasting(replica, (struct replica_about){.peer = wire->from}, 4, "unreachable",
				    "cannot connect to member %llu at %s: %s", (unsigned long long)wire->from,
				    wire->endpoint.peer, strerror(-r));
	else
		replica_send_hello(replica, wire->from);
}

void replica_note_unknown_host(const struct replica *replica, uint64_t id)
{
	const struct raft_config_member *member = replica_find_member(replica, id);
	if (member == NULL)
		member = raft_config_find(&replica->options.founders, id);
	replica_log_lasting(replica, (struct replica_about){.peer = id}, 4, "unreachable",
			    "cannot connect to member %llu%s%s: its host's name cannot be looked up; trying again",
			    (unsigned long long)id, member != NULL ? " at " : "",
			    member != NULL ? member->peer_endpoint : "");
}

/* Where that member is looked for: the log's endpoint, or the file's. */
static const char *replica_current_endpoint(const struct replica *replica, const struct raft_config_member *member)
{
	const struct raft_config_member *other =
		replica->config_file->is_used ? replica_find_listed(replica, member) : NULL;
	return other != NULL ? other->peer_endpoint : member->peer_endpoint;
}

static void connect_member(struct replica *replica, const struct raft_config_member *member)
{
	if (member->id == replica->options.raft.id || member->peer_endpoint[0] == '\0')
		return;
	const char *endpoint = replica_current_endpoint(replica, member);
	int r = replica->transport->ops->set_peer(replica->transport, member->id, endpoint);
	replica->connections->unconnected |= r < 0;
	if (r < 0)
		replica_log_lasting(replica, (struct replica_about){.peer = member->id}, 3, "unreachable",
				    "cannot connect to member %llu at %s: %s", (unsigned long long)member->id, endpoint,
				    strerror(-r));
}

static void forget_unlisted(struct replica *replica)
{
	uint64_t id = replica->connections->unlisted_peer_id;
	if (id != 0 && !replica_is_known(replica, id))
		replica->transport->ops->remove_peer(replica->transport, id);
	replica->connections->unlisted_peer_id = 0;
}

/* The sender has no leader, and the committed configuration does not name it: it was probably removed while it was down. This member,
 * which has a leader, connects to it for a while, so that the answer to its hellos arrives. The sender repeats its announcement, so
 * removed members take turns. */
static void connect_to_removed(struct replica *replica, const struct raft_status *status,
			       const struct wire_message *wire)
{
	uint64_t id = replica->connections->unlisted_peer_id;
	bool is_told = replica->connections->unlisted_until_us != UINT64_MAX &&
		       replica->now_us < replica->connections->unlisted_until_us;
	bool is_taken = id != 0 && id != wire->from && (id == status->leader || is_told);
	/* A leader was not removed; but it may have the data from before a recovery. */
	if ((wire->term != 0 && !replica_refused_lately(replica, wire->from)) || status->config_pending)
		return;
	if (!replica_is_known(replica, wire->from) && !(id == wire->from && is_told)) {
		bool had_its_turn = wire->from == replica->connections->told_id &&
				    replica->now_us < replica->connections->told_us + 2 * UNLISTED_US;
		if (is_taken || had_its_turn)
			return;
		if (id != wire->from)
			forget_unlisted(replica);
		replica->connections->unlisted_peer_id = replica->connections->told_id = wire->from;
		replica->connections->unlisted_until_us = replica->now_us + UNLISTED_US;
		replica->connections->told_us = replica->now_us;
	}
	connect_to(replica, wire);
}

/* A peer announces its endpoint. This member uses it unless it already follows another leader:
 * - A member without a cluster answers there, so that the leader can take it in.
 * - An unlisted peer gets the one place for such peers, so that a peer with a false claim cannot use up the places of members. A
 *   leader that could be answered keeps it.
 * - A listed peer may have moved, or got another directory, while this member was away.
 * - A leader may be new to this member: it sends no log before it has an answer when an old hello made this member look too old.
 * - A peer that does not lead may have moved while it was down, and not know that yet. It repeats its announcement while it hears
 *   nothing, and is tried at the announced and at the configured endpoint in turn. This holds for a member that the newest change
 *   removes, too: it may be the only one that can be elected. */
void replica_on_endpoint(struct replica *replica, const struct wire_message *wire)
{
	bool belongs = replica->status.member || replica->status.role != RAFT_LEARNER;
	const struct raft_config *config = replica_config(replica, NULL);
	const struct raft_config_member *member = replica_find_member(replica, wire->from);
	bool is_unlisted = belongs ? member == NULL : raft_config_find(&replica->options.founders, wire->from) == NULL;
	bool has_other_leader = replica->status.leader != RAFT_NO_MEMBER && replica->status.leader != wire->from;
	bool leads = replica->status.leader == wire->from ||
		     (wire->term != 0 && wire->term >= replica->status.hard_state.term);
	bool is_content = belongs || (replica->connections->unlisted_peer_id != 0 &&
				      replica->status.leader == replica->connections->unlisted_peer_id);
	if (member != NULL && replica->config_file->is_used && replica_is_connected(replica, wire->from))
		return; /* the sender may still say what its log says */
	if (is_content && has_other_leader) {
		if (config != NULL && member == NULL)
			connect_to_removed(replica, &replica->status, wire);
		return;
	}
	if (member != NULL) {
		struct replica_peer *peer = replica_find_peer(replica, wire->from);
		bool is_elsewhere = strcmp(member->peer_endpoint, wire->endpoint.peer) != 0;
		bool was_there = belongs && is_elsewhere && peer->uses_announced_endpoint && !leads;
		peer->uses_announced_endpoint = is_elsewhere && !was_there;
		replica->connections->any_uses_announced |= peer->uses_announced_endpoint;
		if (was_there) {
			connect_member(replica, member);
			return;
		}
	}
	if (is_unlisted && replica->connections->unlisted_peer_id != wire->from)
		forget_unlisted(replica);
	if (is_unlisted) {
		replica->connections->unlisted_peer_id = wire->from;
		replica->connections->unlisted_until_us = UINT64_MAX;
	}
	connect_to(replica, wire);
}

/* The transport follows the configuration --------------------------------------------------------------- */

/* The member leads and was found at the endpoint that it announced. A member that was down for long reads many old configurations.
 * Only one that moves the leader is a reason to look for it elsewhere. */
static bool is_found(struct replica *replica, const struct raft_config_member *member)
{
	uint64_t index = 0;
	const struct replica_peer *peer = replica_find_peer(replica, member->id);
	if (peer == NULL || !peer->uses_announced_endpoint || replica->status.leader != member->id ||
	    replica->status.config_index <= replica->status.base_index)
		return false;
	const struct raft_config *before = raft_config_at(replica->core, replica->status.config_index - 1, &index);
	const struct raft_config_member *earlier = before != NULL ? raft_config_find(before, member->id) : NULL;
	return earlier != NULL && strcmp(earlier->peer_endpoint, member->peer_endpoint) == 0;
}

/* The same without a change of the members. */
static void replica_reconnect_members(struct replica *replica, const struct raft_config *config)
{
	replica->connections->unconnected = false;
	for (unsigned k = 0; k < config->n_members; k++) {
		struct replica_peer *peer = replica_find_peer(replica, config->members[k].id);
		if (is_found(replica, &config->members[k]))
			continue;
		if (peer != NULL)
			peer->uses_announced_endpoint = false;
		connect_member(replica, &config->members[k]);
	}
}

void replica_connect_members(struct replica *replica, const struct raft_config *config, uint64_t others_until_us)
{
	struct replica_connections *connections = replica->connections;
	replica_reconnect_members(replica, config);
	connections->disconnect_us = others_until_us;
	if (others_until_us == UINT64_MAX && connections->unconnected)
		connections->disconnect_us = replica->now_us + CONNECT_AGAIN_US;
}

/* Disconnects members that left, after a while: the leader still has to send them that change. Members of the configuration file stay
 * connected, because they must be told that they are no members if they come back. */
static void disconnect_others(struct replica *replica)
{
	for (unsigned k = 0; k < REPLICA_PEERS_MAX; k++) {
		struct replica_peer *peer = &replica->peers[k];
		if (peer->id == 0 || replica_is_known(replica, peer->id))
			continue;
		replica->transport->ops->remove_peer(replica->transport, peer->id);
		*peer = (struct replica_peer){0};
	}
}

/* Until somebody leads, announced endpoints count: the member that can be elected may lack the newest configuration. After that the
 * configuration counts, as the leader has found the members there. Only the leader itself may have moved since. */
static void tend_announced(struct replica *replica)
{
	const struct raft_config *config = replica_config(replica, NULL);
	if (replica->status.leader == RAFT_NO_MEMBER || config == NULL)
		return;
	replica->connections->any_uses_announced = false;
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		struct replica_peer *peer = replica_find_peer(replica, member->id);
		if (peer == NULL || !peer->uses_announced_endpoint)
			continue;
		replica->connections->any_uses_announced |= member->id == replica->status.leader;
		if (member->id == replica->status.leader)
			continue;
		peer->uses_announced_endpoint = false;
		connect_member(replica, member);
	}
	if (replica->connections->unconnected && replica->connections->disconnect_us == UINT64_MAX)
		replica->connections->disconnect_us = replica->now_us + CONNECT_AGAIN_US;
}

/* A connection may have failed for want of a slot or of memory, which members that left have given back. */
static void connect_again(struct replica *replica)
{
	const struct raft_config *config = replica_config(replica, NULL);
	if (replica->now_us < replica->connections->disconnect_us)
		return;
	replica->connections->disconnect_us = UINT64_MAX;
	disconnect_others(replica);
	if (replica->connections->unconnected)
		replica_reconnect_members(replica, config != NULL ? config : &replica->options.founders);
	if (replica->connections->unconnected)
		replica->connections->disconnect_us = replica->now_us + CONNECT_AGAIN_US;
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

/* Goes over to the other endpoints if the present ones lead to no leader. */
static void replica_try_endpoints(struct replica *replica)
{
	struct replica_config_file *file = replica->config_file;
	const struct raft_config *config = replica_config(replica, NULL);
	bool looks = replica->status.leader == RAFT_NO_MEMBER || (replica_leads(replica) && file->doubts_log);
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

void replica_tend_connections(struct replica *replica)
{
	replica_try_endpoints(replica);
	tell_endpoint(replica);
	if (replica->connections->any_uses_announced)
		tend_announced(replica);
	connect_again(replica);
	if (replica->connections->unlisted_peer_id != 0 && replica->now_us >= replica->connections->unlisted_until_us)
		forget_unlisted(replica);
}

/* The configuration file ------------------------------------------------------------------------------ */

/*
 * The members of the configuration file beside those of the log.
 *
 * The log decides who is a member and where. The journal names the differences, because an operator may have meant what the file says.
 *
 * The file decides in one case: all members got new addresses while they were down. Then nobody is at the log's endpoints, and no leader can
 * change them. So a member without a leader that cannot connect to others tries the endpoints of the log and of the file in turn. The new
 * leader puts those at which members answer into the log.
 */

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

int replica_correct_endpoints(struct replica *replica)
{
	struct replica_config_file *file = replica->config_file;
	uint64_t index = 0;
	unsigned n = 0;
	if (!file->doubts_log || !file->is_used || replica->now_us < file->corrected_us + CORRECTED_US)
		return 0;
	const struct raft_config *current = replica_config(replica, &index);
	if (!replica_leads(replica) || current == NULL)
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
