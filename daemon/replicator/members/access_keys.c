/* Keeps the list of credentials in the cluster's log. ../README.md, "Credentials", has the rules and their reasons. */
#include "daemon/replicator/members/members.h"

#include "common/keys/invitation.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#define REPLIES_US 1000000u /* replies about the keys in use stay valid this long after they are due */
#define OFFER_US 900000u    /* between two offers of the list; a member without a leader sends a hello every second */

_Static_assert(KEYRING_BYTES_MAX == RAFT_CONFIG_KEYS_MAX && KEYRING_BYTES_MAX == WIRE_KEYS_LIST_MAX && KEY_SIZE == WIRE_KEY_SIZE,
	       "a list fits a configuration and a frame");

static uint64_t version_of(const struct keyring *ring)
{
	return ring != NULL ? keyring_stamp(ring).version : 0;
}

/* Which list counts ------------------------------------------------------------------------------------ */

/* True if the list is at least as new as the first one with a key of this member. */
static bool counts(struct replica_keys *keys, const struct keyring *ring)
{
	bool fits = keyring_find(ring, &keys->own.member) != NULL || keyring_find(ring, &keys->own.cluster) != NULL;
	if (fits && (keys->fitting_version == 0 || version_of(ring) < keys->fitting_version))
		keys->fitting_version = version_of(ring);
	return keys->fitting_version != 0 && version_of(ring) >= keys->fitting_version;
}

/* *ret stays NULL if the list is missing, invalid, or does not count. Returns 0 or -ENOMEM. */
static int read_list(struct replica_keys *keys, const struct raft_config *config, struct keyring **ret)
{
	if (config == NULL || config->keys_size == 0)
		return 0;
	int r = keyring_decode(config->keys, config->keys_size, ret);
	if (r == 0 && !counts(keys, *ret))
		*ret = keyring_free(*ret);
	return r == -ENOMEM ? r : 0;
}

/* Returns `other` if it belongs to this cluster and is newer than `best`. `identity` is 0 while it is unknown. */
static const struct keyring *newer(const struct keyring *best, const struct keyring *other, uint64_t identity)
{
	if (identity == 0 && best != NULL)
		identity = keyring_stamp(best).identity;
	bool is_ours = other != NULL && (identity == 0 || keyring_stamp(other).identity == identity);
	return is_ours && version_of(other) > version_of(best) ? other : best;
}

/* Joins the committed `list` and the uncommitted list `pending`, which may be NULL. Returns NULL without memory. */
static struct keyring *make_accepted(const struct keyring *list, const struct keyring *pending)
{
	struct keyring *accepted = keyring_copy(list);
	bool adds = version_of(pending) > version_of(list);
	for (size_t k = 0; accepted != NULL && adds && k < keyring_size(pending); k++)
		if (keyring_add(accepted, keyring_at(pending, k)) == -ENOMEM)
			accepted = keyring_free(accepted);
	return accepted;
}

static void report_list(struct replicator *replica, const struct keyring *list)
{
	const struct keyring *before = replica->keys.list;
	if (before == NULL || version_of(list) == 0 || version_of(list) == version_of(before))
		return;
	replica_log(replica, LOG_NOTICE, "keys-changed", "version %ju of the list of credentials is in effect: %zu keys%s",
		    version_of(list), keyring_size(list),
		    version_of(before) == 0 ? ". The list is in the cluster's log, and 'raftctl key' changes it" : "");
}

static int put_into_effect(struct replicator *replica, const struct keyring *committed, const struct keyring *newest, uint64_t identity)
{
	struct replica_keys *keys = &replica->keys;
	const struct keyring *best = newer(newer(committed, keys->heard, identity), keys->file, identity);
	struct keyring *list = keyring_copy(best != NULL ? best : keys->file);
	if (list != NULL && best == NULL)
		keyring_set_stamp(list, (struct key_stamp){0}); /* the file may be older than a restore of the cluster */
	struct keyring *accepted = list != NULL ? make_accepted(list, newest) : NULL;
	if (accepted == NULL) {
		(void)keyring_free(list);
		return -ENOMEM;
	}
	report_list(replica, list);
	(void)keyring_free(keys->list);
	(void)keyring_free(keys->accepted);
	keys->list = list;
	keys->accepted = accepted;
	keys->log_has_list = newest != NULL;
	keys->generation++;
	return 0;
}

/* True if this member knows of every committed entry. Only a commit index at an entry of the leader's own term is sure to include all
 * commits of earlier terms. */
static bool has_all_committed(const struct replicator *replica)
{
	return replica->status.leader != RAFT_NO_MEMBER && !replica_is_fenced(replica) &&
	       raft_term_at(replica->core, replica->status.commit) == replica_term(replica) &&
	       (replica_leads(replica) || replica->status.commit >= replica->leader_commit);
}

/* Forgets the lists of a former cluster. If the present one is below level 5, no leader would ever confirm them. */
static void forget_former_lists(struct replicator *replica)
{
	struct replica_keys *keys = &replica->keys;
	const struct raft_config *config = replica_config(replica);
	if (config == NULL || config->identity != 0 || (version_of(keys->file) == 0 && keys->heard == NULL) || !has_all_committed(replica))
		return;
	if (keys->file != NULL)
		keyring_set_stamp(keys->file, (struct key_stamp){0});
	keys->heard = keyring_free(keys->heard);
	keys->outdated = true;
}

/* Updates the accepted keys from the log. This is cheap while the configurations are unchanged. Returns 0 or -ENOMEM. */
static int follow_log(struct replicator *replica)
{
	struct replica_keys *keys = &replica->keys;
	struct keyring *committed_list = NULL, *newest_list = NULL;
	uint64_t newest_index = replica->status.config_index, committed_index;
	const struct raft_config *newest = replica_config(replica);
	const struct raft_config *committed = replica_committed_config(replica, &committed_index);
	uint64_t newest_term = newest_index != committed_index ? raft_term_at(replica->core, newest_index) : 0;
	forget_former_lists(replica);
	if (!keys->outdated && keys->newest_index == newest_index && keys->newest_term == newest_term &&
	    keys->committed_index == committed_index)
		return 0;
	int r = read_list(keys, committed, &committed_list);
	if (r == 0)
		r = read_list(keys, newest, &newest_list);
	if (r == 0)
		r = put_into_effect(replica, committed_list, newest_list, committed != NULL ? committed->identity : 0);
	(void)keyring_free(committed_list);
	(void)keyring_free(newest_list);
	keys->outdated = r != 0;
	keys->newest_index = newest_index;
	keys->newest_term = newest_term;
	keys->committed_index = committed_index;
	return r;
}

bool replica_keys_are_current(const struct replicator *replica)
{
	const struct replica_keys *keys = &replica->keys;
	return keys->confirmed || (replica->level < RAFT_LEVEL_KEYS && version_of(keys->list) == 0);
}

int replica_set_keys(struct replicator *replica, struct keyring *file, const struct member_public_keys *own)
{
	struct replica_keys *keys = &replica->keys;
	(void)keyring_free(keys->file);
	keys->file = file;
	keys->file_digest = keyring_digest(file);
	keys->own = *own;
	keys->outdated = true;
	keys->due_us = replica->now_us;
	return follow_log(replica);
}

struct replica_keys *replica_get_keys(struct replicator *replica)
{
	return &replica->keys;
}

void replica_keys_fini(struct replicator *replica)
{
	(void)keyring_free(replica->keys.file);
	(void)keyring_free(replica->keys.heard);
	(void)keyring_free(replica->keys.list);
	(void)keyring_free(replica->keys.accepted);
}

/* Frames ----------------------------------------------------------------------------------------------- */

static struct wire_message keys_message(const struct replicator *replica, uint64_t to)
{
	struct wire_message wire = replica_wire_message(replica, WIRE_KEYS, to);
	wire.keys.file_digest = replica->keys.file_digest;
	memcpy(wire.keys.own, replica->keys.own.member.bytes, KEY_SIZE);
	memcpy(wire.keys.served, replica->keys.own.cluster.bytes, KEY_SIZE);
	return wire;
}

static void add_committed_list(const struct replicator *replica, struct wire_message *wire)
{
	uint64_t index = 0;
	const struct raft_config *committed = replica_committed_config(replica, &index);
	if (committed == NULL)
		return;
	wire->keys.list = committed->keys;
	wire->keys.size = (uint32_t)committed->keys_size;
}

/* True if the peer is this member's leader, or a follower whose log has the committed configuration. */
static bool has_list_in_log(const struct replicator *replica, uint64_t id)
{
	struct raft_status status;
	uint64_t index = 0;
	if (!replica_leads(replica) || replica_committed_config(replica, &index) == NULL)
		return id == replica->status.leader;
	raft_get_status(replica->core, &status);
	for (unsigned k = 0; k < status.n_peers; k++)
		if (status.peers[k].id == id)
			return status.peers[k].match >= index;
	return false;
}

/* Sends the committed key list to a peer that was away. The peer may lack the leader's key, and then cannot get the list from the log. */
void replica_offer_keys(struct replicator *replica, struct replica_peer *peer)
{
	bool reads_lists = replica_knows_level(replica, peer->id);
	if (replica->keys.file == NULL || !reads_lists || replica->now_us < peer->next_keys_offer_us || replica_is_fenced(replica))
		return;
	if (has_list_in_log(replica, peer->id))
		return; /* on a slow link, a needless list would delay the heartbeats */
	struct wire_message wire = keys_message(replica, peer->id);
	add_committed_list(replica, &wire);
	if (wire.keys.size == 0)
		return;
	peer->next_keys_offer_us = replica->now_us + OFFER_US;
	replica_send_wire(replica, &wire);
}

/* A query's number is never 0, and differs after each restart. Count 0 asks the leader for its list. */
static uint64_t query_number(const struct replicator *replica, uint64_t count)
{
	return (replica->options.raft.seed + 2 * count) | 1;
}

/* An append does not prove that this member's list is current, because it may be older than this member's start. */
static void confirm_list(struct replicator *replica)
{
	struct replica_keys *keys = &replica->keys;
	if (replica->level < RAFT_LEVEL_KEYS || !has_all_committed(replica))
		return;
	keys->confirmed = replica_leads(replica) || keys->leader_answered;
	if (keys->confirmed)
		return;
	if (keys->asked_leader != replica->status.leader || replica->now_us >= keys->confirm_us) {
		struct wire_message wire = keys_message(replica, replica->status.leader);
		wire.keys.asks = query_number(replica, 0);
		replica_send_wire(replica, &wire);
		keys->asked_leader = wire.to;
		keys->confirm_us = replica->now_us + replica->options.raft.election_timeout_min_us;
	}
	keys->due_us = keys->confirm_us;
}

/* A heartbeat can reach a restarted member before all connections between it and the leader are open, so that the transport drops the query
 * or its reply. Call this when this member has connected to member `id`, and when a hello shows that `id` has connected to this member. */
void replica_repeat_keys_query(struct replicator *replica, uint64_t id)
{
	if (replica->keys.asked_leader == id)
		replica->keys.asked_leader = RAFT_NO_MEMBER;
}

static void receive_list(struct replicator *replica, const uint8_t *bytes, size_t size)
{
	struct replica_keys *keys = &replica->keys;
	struct key_stamp stamp = keyring_decode_stamp(bytes, size), known = keyring_stamp(keys->list);
	const struct raft_config *config = replica_config(replica);
	struct keyring *heard = NULL;
	bool is_foreign = config != NULL && config->identity != 0 && config->identity != stamp.identity;
	if (is_foreign || (stamp.identity == known.identity && stamp.version <= known.version) || keyring_decode(bytes, size, &heard) != 0)
		return;
	/* A list that is at least as new may have arrived in this event loop iteration. */
	bool is_old = newer(keys->heard, heard, 0) != heard && stamp.identity == keyring_stamp(keys->heard).identity;
	if (is_old || !counts(keys, heard)) {
		(void)keyring_free(heard);
		return;
	}
	(void)keyring_free(keys->heard);
	keys->heard = heard;
	keys->outdated = true;
}

/* A former leader may reply as a follower, which sends no list. A leader sends none only while the log has none. */
static bool is_leaders_answer(const struct replicator *replica, const struct wire_message *wire)
{
	uint64_t index = 0;
	const struct raft_config *committed = replica_committed_config(replica, &index);
	bool lacks_list = wire->keys.size == 0 && committed != NULL && committed->keys_size > 0;
	return wire->keys.answers == query_number(replica, 0) && wire->from == replica->status.leader && !lacks_list;
}

/* Even a member without keys replies (with digest 0), because it may lead while keys are introduced on the others. */
void replica_on_keys(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_keys *keys = &replica->keys;
	struct replica_peer *peer = frame->sender != SENDER_UNKNOWN ? frame->peer : NULL;
	if (wire->keys.asks != 0 && peer != NULL) {
		struct wire_message answer = keys_message(replica, wire->from);
		answer.keys.answers = wire->keys.asks;
		if (replica_leads(replica))
			add_committed_list(replica, &answer);
		if (replica_leads(replica) || wire->from == replica->status.leader)
			replica_send_wire(replica, &answer);
	}
	if (keys->file == NULL || (peer == NULL && wire->from != replica->status.leader))
		return;
	if (wire->keys.size > 0)
		receive_list(replica, wire->keys.list, wire->keys.size);
	keys->leader_answered |= is_leaders_answer(replica, wire);
	if (peer == NULL || wire->keys.answers == 0 || wire->keys.answers != keys->question || wire->keys.file_digest == 0)
		return;
	peer->keys = (struct replica_peer_keys){.question = keys->question, .file_digest = wire->keys.file_digest};
	memcpy(peer->keys.used.member.bytes, wire->keys.own, KEY_SIZE);
	memcpy(peer->keys.used.cluster.bytes, wire->keys.served, KEY_SIZE);
	keys->due_us = replica->now_us;
}

/* Asking the members which keys they use --------------------------------------------------------------- */

static uint64_t replies_due_us(const struct replicator *replica)
{
	return replica->keys.asked_us + replica->options.raft.election_timeout_max_us;
}

/* Asks all members which keys they use. Old replies are useless, because a restart can change a member's keys. */
static void ask(struct replicator *replica, const struct raft_config *config)
{
	struct replica_keys *keys = &replica->keys;
	if (keys->question != 0 && replica->now_us < replies_due_us(replica) + REPLIES_US)
		return;
	keys->question = query_number(replica, ++keys->n_queries);
	keys->asked_us = replica->now_us;
	for (unsigned k = 0; k < config->n_members; k++) {
		struct wire_message wire = keys_message(replica, config->members[k].id);
		wire.keys.asks = keys->question;
		if (wire.to != wire.from && replica_knows_level(replica, wire.to))
			replica_send_wire(replica, &wire);
	}
}

/* Returns false if the member has not replied to the current query about its keys. */
static bool find_reply(const struct replicator *replica, uint64_t id, struct replica_peer_keys *ret)
{
	const struct replica_keys *keys = &replica->keys;
	const struct replica_peer *peer = replica_find_peer(replica, id);
	if (id == replica->options.raft.id) {
		*ret = (struct replica_peer_keys){.file_digest = keys->file_digest, .used = keys->own};
		return true;
	}
	if (peer == NULL || keys->question == 0 || peer->keys.question != keys->question)
		return false;
	*ret = peer->keys;
	return true;
}

/* Changes ---------------------------------------------------------------------------------------------- */

static bool is_lost(const struct keyring *list, const struct keyring *next, const struct key *key)
{
	const struct key_line *line = keyring_find(list, key);
	return line != NULL && !keyring_has(next, key, line->role, line->member);
}

/* True if the change from `list` to `next` removes a key that member `id` may be using. */
static bool concerns(const struct keyring *list, const struct keyring *next, uint64_t id)
{
	for (size_t k = 0; k < keyring_size(list); k++) {
		const struct key_line *line = keyring_at(list, k);
		if ((line->role == KEY_CLUSTER || (line->role == KEY_MEMBER && line->member == id)) && is_lost(list, next, &line->key))
			return true;
	}
	return false;
}

/* True if the change adds a key that replaces one by which member `id` recognises another member. If `id` misses that change, it rejects
 * the other member's connection, and so cannot get the list from it. The two could then not form a quorum together. */
static bool rotates_key_of_peer(const struct keyring *list, const struct keyring *next, uint64_t id)
{
	for (size_t k = 0; k < keyring_size(next); k++) {
		const struct key_line *line = keyring_at(next, k);
		bool is_of_peer = line->role == KEY_CLUSTER || (line->role == KEY_MEMBER && line->member != id);
		if (is_of_peer && keyring_find(list, &line->key) == NULL && keyring_count(list, line->role, line->member) > 0)
			return true;
	}
	return false;
}

/* Rejects a change that would lock out member `id`, because committing its reversal may need that member. */
static int check_member(struct replicator *replica, const struct raft_config *config, const struct keyring *next, uint64_t id,
			char why[KEY_WHY_SIZE])
{
	const struct keyring *list = replica->keys.list;
	struct replica_peer_keys answer;
	const char *problem = NULL;
	bool must_learn = raft_config_find(config, id)->role == RAFT_MEMBER_VOTER && rotates_key_of_peer(list, next, id);
	if (!concerns(list, next, id) && !must_learn)
		return 0;
	ask(replica, config);
	bool answered = find_reply(replica, id, &answer);
	if (keyring_count(list, KEY_MEMBER, id) > 0 && keyring_count(next, KEY_MEMBER, id) == 0)
		problem = "would have no key left. First remove it from the cluster, or give it a new key";
	else if (!answered && replica->now_us < replies_due_us(replica))
		return REPLICATOR_E_NOT_READY;
	else if (!answered && must_learn)
		problem = "does not respond, and would not know the new key. First start it, or remove it from the cluster";
	else if (!answered)
		problem = "does not respond, and may need this key. First start it, or remove it from the cluster";
	else if (is_lost(list, next, &answer.used.member) || is_lost(list, next, &answer.used.cluster))
		problem = "uses this key. First restart it with the new one";
	if (problem == NULL)
		return 0;
	(void)snprintf(why, KEY_WHY_SIZE, "member %ju %s", id, problem);
	return REPLICATOR_E_MEMBERSHIP;
}

/* Appends a configuration entry that holds `next` as the next version of the list of credentials. */
static int propose_list(struct replicator *replica, const struct keyring *next)
{
	struct raft_config config = *replica_config(replica);
	struct key_stamp stamp = {config.identity, keyring_decode_stamp(config.keys, config.keys_size).version + 1};
	struct keyring *stamped = keyring_copy(next);
	uint8_t *bytes = malloc(keyring_encoded_size(next));
	int r = REPLICATOR_E_NOT_READY;
	if (stamped != NULL && bytes != NULL) {
		keyring_set_stamp(stamped, stamp);
		keyring_encode(stamped, bytes);
		config.keys = bytes;
		config.keys_size = keyring_encoded_size(next);
		r = replica_propose_config(replica, &config);
	}
	(void)keyring_free(stamped);
	free(bytes);
	return r;
}

static int check_change(struct replicator *replica, const struct raft_config *config, const struct keyring *next, char why[KEY_WHY_SIZE])
{
	struct key_stamp base = keyring_stamp(next), now = keyring_stamp(replica->keys.list);
	int r = 0;
	unsigned level = keyring_has_invitations(next) ? keyring_invitation_level(next) : RAFT_LEVEL_KEYS;
	if (config->identity == 0 || config->level < level)
		(void)snprintf(why, KEY_WHY_SIZE, "the cluster is at feature level %u, and this needs level %u", config->level, level);
	else if (keyring_encoded_size(next) > KEYRING_BYTES_MAX)
		(void)snprintf(why, KEY_WHY_SIZE, "the list would have %zu bytes, and the limit is %zu. Remove keys",
			       keyring_encoded_size(next), KEYRING_BYTES_MAX);
	if (why[0] != '\0')
		return REPLICATOR_E_MEMBERSHIP;
	if (base.identity != now.identity || base.version != now.version)
		return REPLICATOR_E_STALE;
	for (unsigned k = 0; r == 0 && k < config->n_members; k++)
		r = check_member(replica, config, next, config->members[k].id, why);
	if (r != REPLICATOR_E_NOT_READY)
		replica->keys.question = 0; /* a member may restart with other keys before the next attempt */
	return r;
}

int replica_change_keys(struct replicator *replica, const struct keyring *next, char why[KEY_WHY_SIZE])
{
	const struct raft_config *config = replica_config(replica);
	why[0] = '\0';
	int r = replica_enter(replica, true);
	if (r != 0)
		return r;
	if (!replica_leads(replica) || config == NULL || replica_is_fenced(replica))
		return REPLICATOR_E_NOT_LEADER;
	if (replica->status.config_pending)
		return REPLICATOR_E_PENDING;
	if (follow_log(replica) != 0)
		return REPLICATOR_E_NOT_READY;
	r = check_change(replica, config, next, why);
	return r == 0 ? propose_list(replica, next) : r;
}

/* The first list --------------------------------------------------------------------------------------- */

/* Joining members are skipped, so in a new or restored cluster only the bootstrap member's file matters. */
static bool files_agree(struct replicator *replica, const struct raft_config *config)
{
	bool agree = true;
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		struct replica_peer_keys answer;
		if (member->role == RAFT_MEMBER_JOINING)
			continue;
		bool answered = find_reply(replica, member->id, &answer);
		bool differs = answered && answer.file_digest != replica->keys.file_digest;
		if (differs)
			replica_log_lasting(replica, ABOUT_PEER(member->id), LOG_WARNING, "keys-differ",
					    "member %ju has a different authorized_keys, so the list "
					    "cannot move into the log. 'raftctl key show' prints what differs",
					    member->id);
		agree = agree && answered && !differs;
	}
	return agree;
}

static void adopt_file(struct replicator *replica, const struct raft_config *config)
{
	struct replica_keys *keys = &replica->keys;
	size_t size = keyring_encoded_size(keys->file);
	if (size > KEYRING_BYTES_MAX) {
		replica_log_lasting(replica, ABOUT_NOTHING, LOG_WARNING, "keys-differ",
				    "authorized_keys cannot move into the log: its keys take %zu bytes, and the limit is %zu", size,
				    KEYRING_BYTES_MAX);
		return;
	}
	ask(replica, config);
	keys->due_us = replies_due_us(replica) + REPLIES_US;
	if (!files_agree(replica, config))
		return;
	int r = propose_list(replica, keys->file);
	if (r == 0)
		keys->question = 0;	   /* these replies must not vouch for a member that stops before the next change */
	replica_stop_on_error(replica, r); /* a rejected proposal is tried again */
}

void replica_tick_keys(struct replicator *replica)
{
	struct replica_keys *keys = &replica->keys;
	keys->due_us = UINT64_MAX;
	if (keys->file == NULL)
		return;
	if (follow_log(replica) != 0) {
		keys->due_us = replica->now_us + REPLICA_RETRY_US;
		return;
	}
	if (!keys->confirmed && keys->uses_log)
		confirm_list(replica);
	if (keys->log_has_list || !keys->uses_log || !replica_leads(replica) || replica->status.config_pending)
		return;
	const struct raft_config *config = replica_config(replica);
	if (config->identity != 0 && !replica_is_fenced(replica))
		adopt_file(replica, config);
}
