/* Connects the transport to the peers, and chooses their endpoints. ../README.md, "Endpoints", has the rule. */
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "daemon/replicator/members/members.h"

#include <string.h>

_Static_assert(RAFT_ENDPOINT_MAX == WIRE_ENDPOINT_MAX, "a list has room for endpoints of configurations and of frames");
_Static_assert(REPLICA_PEERS_MAX <= TRANSPORT_PEERS_MAX, "each peer can have a connection");

#define ANNOUNCE_US 1000000u
#define TRY_US 5000000u		   /* how long one endpoint is tried; connecting and an election each take well under a second */
#define CONNECT_AGAIN_US 10000000u /* retry delay after a connection could not be opened */
#define GUEST_US 3000000u	   /* one turn of a guest; enough for a removed member to send several hellos */
#define CORRECT_US 50000u

/* Peers ----------------------------------------------------------------------------------------------- */

bool replica_is_connected(const struct replicator *replica, uint64_t id)
{
	struct transport_peer_stats stats;
	return replica->transport->ops->peer_stats(replica->transport, id, &stats) && stats.connected;
}

static bool is_known(const struct replicator *replica, uint64_t id)
{
	return replica_find_member(replica, id) != NULL || raft_config_find(&replica->options.founders, id) != NULL;
}

/* A removed peer that the file still lists stays connected, so that it can be told "not a member" when it returns. */
static bool has_left(const struct replicator *replica, const struct replica_peer *peer)
{
	return peer->id != 0 && peer->id != replica->connections.guest && !is_known(replica, peer->id);
}

static void disconnect(struct replicator *replica, struct replica_peer *peer)
{
	replica->transport->ops->remove_peer(replica->transport, peer->id);
	*peer = (struct replica_peer){0};
}

/* Finds or creates the slot of a known member or of the guest. If none is free, a removed member is disconnected early. */
static struct replica_peer *make_peer(struct replicator *replica, uint64_t id)
{
	struct replica_peer *peer = replica_find_peer(replica, id);

	for (unsigned k = 0; peer == NULL; k++) {
		peer = replica_find_peer(replica, 0);
		raft_assert(peer != NULL || k < REPLICA_PEERS_MAX);
		if (peer == NULL && has_left(replica, &replica->peers[k]))
			disconnect(replica, peer = &replica->peers[k]);
	}
	peer->id = id;
	return peer;
}

static void connect_at(struct replicator *replica, struct replica_peer *peer, enum replica_endpoint_source source)
{
	struct replica_connections *connections = &replica->connections;
	const char *endpoint = peer->endpoints[source];

	peer->source = source;
	peer->answered_at_file = false;
	peer->tried_us = replica->now_us;
	connections->has_strayed |= source != ENDPOINT_LOG;
	int r = endpoint[0] != '\0' ? replica->transport->ops->set_peer(replica->transport, peer->id, endpoint) : 0;
	if (r == 0)
		return;
	replica_log_lasting(replica, ABOUT_PEER(peer->id), source == ENDPOINT_ANNOUNCED ? 4 : 3, "unreachable",
			    "cannot connect to member %ju at %s: %s", peer->id, endpoint, strerror(-r));
	if (connections->review_us == UINT64_MAX)
		connections->review_us = replica->now_us + CONNECT_AGAIN_US;
}

/* A peer is reconnected only if its endpoint has changed, because a member that was down replays many old configurations. */
void replica_connect_members(struct replicator *replica, const struct raft_config *config, enum replica_endpoint_source source)
{
	/* Removed members are disconnected after a delay, because the leader must still send them the entry that removes them. */
	replica->connections.review_us = replica->now_us + 4 * replica->options.raft.election_timeout_max_us;
	replica->connections.has_strayed = true;
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		if (member->id == replica->options.raft.id)
			continue;
		struct replica_peer *peer = make_peer(replica, member->id);
		char *endpoint = peer->endpoints[source];
		bool has_moved = strcmp(endpoint, member->peer_endpoint) != 0;
		bool was_found =
			endpoint[0] == '\0' && peer->source == ENDPOINT_ANNOUNCED && peer->endpoints[ENDPOINT_ANNOUNCED][0] != '\0';
		memcpy(endpoint, member->peer_endpoint, sizeof member->peer_endpoint);
		if (has_moved && !was_found)
			connect_at(replica, peer, source);
	}
}

/* Removed peers go first, because connecting to the others may have failed for lack of slots or memory. */
static void review_peers(struct replicator *replica)
{
	struct replica_peer *const end = replica->peers + REPLICA_PEERS_MAX;

	replica->connections.review_us = UINT64_MAX;
	for (struct replica_peer *peer = replica->peers; peer < end; peer++)
		if (has_left(replica, peer))
			disconnect(replica, peer);
	for (struct replica_peer *peer = replica->peers; peer < end; peer++)
		if (peer->id != 0)
			connect_at(replica, peer, peer->source);
}

/* The guest ------------------------------------------------------------------------------------------- */

static void dismiss_guest(struct replicator *replica)
{
	struct replica_peer *guest = replica_find_peer(replica, replica->connections.guest);

	replica->connections.guest = 0;
	if (guest != NULL && has_left(replica, guest))
		disconnect(replica, guest);
}

/* A guest is a new leader or candidate, or a removed or former member. Guests take turns at one slot, so that forged ids cannot use up the
 * members' slots. Returns true if it is the turn of `id`. */
static bool admit_guest(struct replicator *replica, uint64_t id)
{
	struct replica_connections *connections = &replica->connections;
	uint64_t guest = connections->guest, leader = replica->status.leader;

	if (id != guest) {
		bool has_turn = guest == leader || replica->now_us < connections->guest_since_us + GUEST_US;
		if (guest != 0 && has_turn && id != leader && !is_known(replica, guest))
			return false;
		dismiss_guest(replica);
		connections->guest = id;
		connections->guest_since_us = replica->now_us;
	}
	connections->guest_heard_us = replica->now_us;
	return true;
}

/* Which endpoint is tried next ------------------------------------------------------------------------ */

static bool belongs(const struct replicator *replica)
{
	return replica->status.member || replica->status.role != RAFT_LEARNER;
}

static bool file_differs(const struct replica_peer *peer)
{
	return peer->endpoints[ENDPOINT_FILE][0] != '\0' && strcmp(peer->endpoints[ENDPOINT_FILE], peer->endpoints[ENDPOINT_LOG]) != 0;
}

/* True if some configuration in the log has the file's endpoint. The file is then older than the log. */
static bool was_file_logged(const struct replicator *replica, const struct replica_peer *peer)
{
	const struct raft_config_member *member;

	for (uint64_t index = replica->status.last_index + 1; (member = replica_find_earlier(replica, peer->id, &index)) != NULL;)
		if (strcmp(member->peer_endpoint, peer->endpoints[ENDPOINT_FILE]) == 0)
			return true;
	return false;
}

/* A new leader returns even from an endpoint that works, because an operator may be moving the peer to the log's. */
static void return_to_log(struct replicator *replica, struct replica_peer *peer)
{
	bool answers_at_file =
		strcmp(peer->endpoints[peer->source], peer->endpoints[ENDPOINT_FILE]) == 0 && replica_is_connected(replica, peer->id);

	connect_at(replica, peer, ENDPOINT_LOG);
	peer->answered_at_file = answers_at_file && replica_leads(replica) && !was_file_logged(replica, peer);
}

/* Decides whether the file's endpoints are tried, too. An ex-leader that lost its quorum by leaving the file's endpoint does not wait. It
 * would be elected again each time, and never be without a leader for long enough. */
static void consider_file(struct replicator *replica, const struct replica_peer *peer)
{
	struct replica_connections *connections = &replica->connections;
	bool has_waited = peer->answered_at_file || replica->now_us >= connections->settled_us + TRY_US;

	if (connections->doubts_log || !has_waited || replica->status.config_index == 0 || !file_differs(peer) ||
	    replica_is_connected(replica, peer->id))
		return;
	connections->doubts_log = true;
	replica_log(replica, 4, "configuration-differs",
		    "no leader, and members do not answer where the log says: trying the addresses of the "
		    "configuration file as well");
}

static enum replica_endpoint_source next_source(const struct replicator *replica, const struct replica_peer *peer)
{
	for (unsigned k = 1; k < ENDPOINT_SOURCES; k++) {
		enum replica_endpoint_source source = (peer->source + k) % ENDPOINT_SOURCES;
		bool counts = source != ENDPOINT_FILE || replica->connections.doubts_log || peer->endpoints[ENDPOINT_LOG][0] == '\0';
		if (counts && peer->endpoints[source][0] != '\0' && strcmp(peer->endpoints[source], peer->endpoints[peer->source]) != 0)
			return source;
	}
	return peer->source;
}

/* The one rule. `announcement` is NULL, or the frame that a peer sends when it hears nothing from this member. */
static void choose_endpoint(struct replicator *replica, struct replica_peer *peer, const struct wire_message *announcement)
{
	struct replica_connections *connections = &replica->connections;
	uint64_t leader = replica->status.leader;
	bool is_in_doubt = replica_leads(replica) && connections->doubts_log && file_differs(peer);

	if (leader == RAFT_NO_MEMBER)
		consider_file(replica, peer);
	if (leader != RAFT_NO_MEMBER && leader != peer->id && belongs(replica) && !is_in_doubt) {
		if (peer->source != ENDPOINT_LOG)
			return_to_log(replica, peer);
		peer->endpoints[ENDPOINT_ANNOUNCED][0] = '\0';
	} else if (announcement != NULL) {
		/* A peer that repeats its announcement may have moved while it was down, and may announce its old endpoint. */
		bool leads = leader == peer->id || (announcement->term != 0 && announcement->term >= replica_term(replica));
		bool is_news = strcmp(peer->endpoints[ENDPOINT_ANNOUNCED], announcement->endpoint.peer) != 0;
		memcpy(peer->endpoints[ENDPOINT_ANNOUNCED], announcement->endpoint.peer, sizeof announcement->endpoint.peer);
		connect_at(replica, peer, leads || is_news || !belongs(replica) ? ENDPOINT_ANNOUNCED : next_source(replica, peer));
		replica_send_hello(replica, peer->id);
	} else if (leader != peer->id && replica->now_us >= max_u64(peer->tried_us, is_in_doubt ? 0 : connections->settled_us) + TRY_US) {
		peer->tried_us = replica->now_us;
		if (!replica_is_connected(replica, peer->id))
			connect_at(replica, peer, next_source(replica, peer));
	}
}

/* True if the sender merely has a member's id, and must not take over that member's connection. A backup that was restored on another
 * host would replace the data of each member that answers it. So only the configuration file can lead a former member to that host. */
static bool has_only_the_id(const struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	bool is_in_file = frame->peer != NULL && strcmp(frame->peer->endpoints[ENDPOINT_FILE], wire->endpoint.peer) == 0;
	bool rivals_leader = wire->from == replica->status.leader && wire->from_incarnation != replica_leader_directory(replica);

	if (frame->sender == SENDER_FORMER || frame->sender == SENDER_OTHER_FOUNDING)
		return true;
	return frame->by_config == SENDER_OTHER_DIRECTORY && !is_in_file && (replica_is_former(replica) || rivals_leader);
}

void replica_on_endpoint(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_peer *peer = frame->peer;

	if (frame->by_config < SENDER_LISTED) {
		if (has_only_the_id(replica, frame))
			return;
		/* A peer that is connected at the file's endpoint may still announce the outdated one from its log. */
		if (peer != NULL && !(peer->source == ENDPOINT_FILE && replica_is_connected(replica, peer->id)))
			choose_endpoint(replica, peer, wire);
		return;
	}
	if (frame->by_config == SENDER_STRANGER && !admit_guest(replica, wire->from))
		return;
	peer = make_peer(replica, wire->from);
	memcpy(peer->endpoints[ENDPOINT_ANNOUNCED], wire->endpoint.peer, sizeof wire->endpoint.peer);
	connect_at(replica, peer, ENDPOINT_ANNOUNCED);
	replica_send_hello(replica, wire->from);
}

/* Announcing and correcting endpoints ----------------------------------------------------------------- */

const struct raft_config_member *replica_find_listed(const struct replicator *replica, const struct raft_config_member *member)
{
	const struct raft_config_member *listed = raft_config_find(&replica->options.founders, member->id);
	bool is_same = listed != NULL && strcmp(listed->peer_endpoint, member->peer_endpoint) == 0 &&
		       strcmp(listed->client_endpoint, member->client_endpoint) == 0;
	return is_same ? NULL : listed;
}

/* Members that are not heard may lack this member's endpoint, and so be unable to answer. */
static void announce_endpoint(struct replicator *replica)
{
	struct raft_status status;
	uint64_t index = replica->status.last_index + 1;
	const struct raft_config_member *self = replica_find_earlier(replica, replica->options.raft.id, &index);

	raft_get_status(replica->core, &status);
	if ((!replica_leads(replica) && status.leader != RAFT_NO_MEMBER) || self == NULL || self->peer_endpoint[0] == '\0')
		return;
	const struct raft_config_member *listed = replica_find_listed(replica, self);
	if (replica->connections.doubts_log && listed != NULL)
		self = listed; /* announce the endpoint from the configuration file, because this member listens there */
	for (unsigned k = 0; k < status.n_peers; k++) {
		if (replica->now_us < status.peers[k].last_contact_us + replica->options.raft.election_timeout_max_us)
			continue;
		struct wire_message wire = replica_wire_message(replica, WIRE_ENDPOINT, status.peers[k].id);
		/* Only a leader sends its term, because another member's newest term may not be on disk yet. */
		wire.term = replica_leads(replica) ? replica_term(replica) : 0;
		memcpy(wire.endpoint.peer, self->peer_endpoint, strlen(self->peer_endpoint) + 1);
		replica_send_wire(replica, &wire);
	}
}

/* Corrects the log after all members have changed addresses while they were down. For each member that answers at its endpoint from the
 * configuration file, the leader writes that endpoint into the log. Once all members are reached, the log takes precedence again,
 * because later differences come from an operator's changes. */
static void correct_log(struct replicator *replica)
{
	struct raft_config config = *replica_config(replica);
	unsigned n_found = 0, n_unsure = 0;

	for (struct raft_config_member *member = config.members; member < config.members + config.n_members; member++) {
		const struct raft_config_member *listed = replica_find_listed(replica, member);
		const struct replica_peer *peer = replica_find_peer(replica, member->id);
		if (listed == NULL)
			continue;
		if (!replica_leads(replica) || (peer != NULL && !replica_is_connected(replica, peer->id))) {
			n_unsure++;
		} else if (peer == NULL || strcmp(peer->endpoints[peer->source], listed->peer_endpoint) == 0) {
			memcpy(member->peer_endpoint, listed->peer_endpoint, sizeof member->peer_endpoint);
			memcpy(member->client_endpoint, listed->client_endpoint, sizeof member->client_endpoint);
			n_found++;
		}
	}
	replica->connections.doubts_log = n_found + n_unsure > 0;
	uint64_t index = replica->status.last_index + 1;
	if (n_found > 0 && replica_try_config(replica, &config))
		replica_log_about(replica, ABOUT_ENTRY(index), 5, "membership-change",
				  "entry %ju changes the membership: %u members have the addresses of the "
				  "configuration file, where they answer",
				  index, n_found);
}

static void choose_endpoints(struct replicator *replica)
{
	const struct raft_config *config = replica_config_or_file(replica);

	replica->connections.has_strayed = false;
	for (unsigned k = 0; k < config->n_members; k++) {
		struct replica_peer *peer = replica_find_peer(replica, config->members[k].id);
		if (peer == NULL)
			continue;
		choose_endpoint(replica, peer, NULL);
		replica->connections.has_strayed |= peer->source != ENDPOINT_LOG;
	}
}

void replica_tend_connections(struct replicator *replica)
{
	struct replica_connections *connections = &replica->connections;
	uint64_t leader = replica->status.leader;

	if (leader != RAFT_NO_MEMBER)
		connections->settled_us = replica->now_us;
	if (leader == RAFT_NO_MEMBER || connections->has_strayed || connections->doubts_log)
		choose_endpoints(replica);
	if (!replica_lets_others_ask(replica) && replica_is_due(replica, &connections->announced_us, ANNOUNCE_US))
		announce_endpoint(replica);
	if (replica->now_us >= connections->review_us)
		review_peers(replica);
	if (connections->guest != 0 && leader != RAFT_NO_MEMBER && leader != connections->guest &&
	    replica->now_us >= connections->guest_heard_us + GUEST_US)
		dismiss_guest(replica);
	if (connections->doubts_log && replica_config(replica) != NULL && replica_is_due(replica, &connections->corrected_us, CORRECT_US))
		correct_log(replica);
}
