/* Tracks and raises the feature level that all members support. ../README.md, "The feature level", has the rules. */
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/for_raftd.h"
#include "daemon/replicator/members/members.h"

#include <stdio.h>
#include <syslog.h>

/* The interval at which followers report their highest supported feature level, while the cluster's level can still rise. */
#define CHECK_US 1000000u
#define LOG_US 10000000u
#define HELD_LOG_US 3000000u	/* a leader reports a member that holds the level below RAFT_LEVEL_SERVED for this long */
#define HELLO_VALID_US 5000000u /* how long a leader believes, without confirmation, that a member is too old */
#define ANY_SENDER UINT64_MAX	/* All members repeat a claim of a newer level, so none of them may restart its count. */

/* The journal ----------------------------------------------------------------------------------------- */

static void report_limit(struct replicator *replica, unsigned level)
{
	unsigned limit = replica->options.level_limit;
	if (limit == 0 || limit >= replica->options.level_max)
		return;
	if (limit >= level)
		replica_log(replica, LOG_NOTICE, "feature-level",
			    "feature_level_max = %u: this member does not let the cluster rise above that feature level", limit);
	else
		replica_log(replica, LOG_WARNING, "feature-level",
			    "feature_level_max = %u has no effect: the cluster is at feature level %u, and the level is never lowered",
			    limit, level);
}

void replicator_set_feature_level_max(struct replicator *replica, unsigned level)
{
	if (level != 0 && level < RAFT_LEVEL_SERVED)
		level = RAFT_LEVEL_SERVED;
	if (replica->options.level_limit == level)
		return;
	replica->options.level_limit = level;
	replica->level_check_us = replica->now_us; /* makes this member report its new feature level limit to the leader at once */
	if (replica->membership.logged_level != 0)
		report_limit(replica, replica->membership.logged_level);
}

static void report_level(struct replicator *replica)
{
	if (replica->status.config_pending || replica->status.config_index == 0 || replica->membership.logged_level == replica->level)
		return;
	/* A rise of the feature level is logged as a notice. The level found at startup is logged as a debug message. */
	replica_log(replica, replica->membership.logged_level != 0 ? LOG_NOTICE : LOG_DEBUG, "feature-level",
		    "the cluster is at feature level %u; this program supports levels %u to %u", replica->level, RAFT_LEVEL_MIN,
		    replica->options.level_max);
	report_limit(replica, replica->level);
	replica->membership.logged_level = replica->level;
}

/* Members with other levels --------------------------------------------------------------------------- */

/* A member without a configuration believes every sender, because it has no data to lose. */
static bool is_believed(const struct replicator *replica, const struct replica_frame *frame)
{
	return frame->sender == SENDER_MEMBER || replica->status.config_index == 0;
}

void replica_fail_level(struct replicator *replica, unsigned level)
{
	char of_cluster[24] = "a newer level";
	if (level != 0)
		(void)snprintf(of_cluster, sizeof of_cluster, "level %u", level);
	replica_log(replica, LOG_CRIT, "too-old",
		    "the cluster is at feature %s, but this program, raft-kv " RAFT_KV_VERSION
		    ", supports levels up to %u. Install the version that the other members run, then start this "
		    "member again. Its data is unchanged",
		    of_cluster, replica->options.level_max);
	replica->failed = REPLICATOR_E_LEVEL;
}

unsigned replica_entries_level(const struct wire_message *append)
{
	unsigned highest = 0;
	for (uint32_t k = 0; k < append->append.n_entries; k++) {
		const struct raft_entry *entry = &append->append.entries[k];
		if (entry->type == RAFT_ENTRY_CONFIG)
			highest = (unsigned)max_u64(highest, raft_config_level(entry->data, entry->size));
	}
	return highest;
}

bool replica_may_accept(struct replicator *replica, const struct replica_frame *append)
{
	unsigned level = replica_entries_level(&append->wire);
	uint64_t from = append->wire.from;

	if (level <= replica->options.level_max)
		return true;
	if (is_believed(replica, append)) {
		if (replica_is_repeated(replica, &replica->membership.newer, ANY_SENDER))
			replica_fail_level(replica, level);
	} else if (replica_is_due(replica, &replica->membership.too_new_logged_us, LOG_US)) {
		/* The sender may be a leader that the configuration does not name yet. Nothing else would show why this member lags. */
		replica_log_lasting(replica, ABOUT_PEER(from), LOG_WARNING, "too-old",
				    "ignored entries of feature level %u from the unknown member %ju: this program, "
				    "raft-kv " RAFT_KV_VERSION ", supports levels up to %u. If that member belongs to "
				    "this cluster, install the version that it runs",
				    level, from, replica->options.level_max);
	}
	return false;
}

static void report_too_old(struct replicator *replica, const struct replica_frame *hello)
{
	uint64_t from = hello->wire.from;
	unsigned level = hello->wire.hello.version_max;
	uint64_t *logged_us = hello->peer != NULL ? &hello->peer->too_old_logged_us : &replica->membership.too_old_logged_us;

	if (!replica_is_due(replica, logged_us, LOG_US))
		return;
	if (replica_is_too_low(replica, level))
		replica_log_lasting(
			replica, ABOUT_PEER(from), LOG_WARNING, "member-too-old",
			"ignoring member %ju, which is too old: it supports feature levels up to %u, and raft-kv " RAFT_KV_VERSION
			" needs %u. See \"Come from 1.0 or 0.x\" in raft-kv-upgrading(7)",
			from, level, RAFT_LEVEL_SERVED);
	else
		replica_log_lasting(replica, ABOUT_PEER(from), LOG_WARNING, "member-too-old",
				    "sending nothing to member %ju: it supports feature levels up to %u, and the cluster is at "
				    "%u. Install the version of the other members there; this one runs raft-kv " RAFT_KV_VERSION,
				    from, level, replica->level);
}

bool replica_record_level(struct replicator *replica, const struct replica_frame *hello)
{
	const struct wire_message *wire = &hello->wire;

	if (wire->hello.version_min > replica->options.level_max && is_believed(replica, hello)) {
		if (replica_is_repeated(replica, &replica->membership.newer, ANY_SENDER))
			replica_fail_level(replica, wire->hello.version_min);
		return false;
	}
	if (hello->peer != NULL)
		hello->peer->level = wire->hello.version_max;
	if (wire->hello.version_min > replica_agreed_level(replica) && is_believed(replica, hello)) {
		/* The cluster's feature level is already above this member's feature_level_max, so this member accepts the higher level. */
		replica->heard_level = wire->hello.version_min;
		replica_send_hello(replica, wire->from);
	}
	replica->level_check_us = replica->now_us; /* check at once whether this hello allows the feature level to rise */
	if (wire->hello.version_max >= replica->level && !replica_is_too_low(replica, wire->hello.version_max))
		return true;
	report_too_old(replica, hello);
	return false;
}

/* Raising --------------------------------------------------------------------------------------------- */

/* Only a hello from the configured data directory counts. Without one, the member may support only the lowest level. */
static unsigned level_of_member(const struct replicator *replica, const struct raft_config_member *member)
{
	if (member->id == replica->options.raft.id)
		return replica_agreed_level(replica);
	const struct replica_peer *peer = replica_find_peer(replica, member->id);
	if (peer == NULL || peer->level == 0 || member->incarnation == 0 || peer->hello.incarnation != member->incarnation)
		return RAFT_LEVEL_MIN;
	return peer->level;
}

static unsigned level_of_all(const struct replicator *replica, const struct raft_config *config)
{
	unsigned lowest = replica_agreed_level(replica);
	for (unsigned k = 0; k < config->n_members; k++)
		lowest = (unsigned)min_u64(lowest, level_of_member(replica, &config->members[k]));
	return lowest;
}

uint64_t replica_find_level_holder(const struct replicator *replica)
{
	const struct raft_config *config = replica_config(replica);

	if (!replica_leads(replica) || !replica_awaits_level(replica))
		return RAFT_NO_MEMBER;
	for (unsigned k = 0; k < config->n_members; k++)
		if (level_of_member(replica, &config->members[k]) < RAFT_LEVEL_SERVED)
			return config->members[k].id;
	return RAFT_NO_MEMBER;
}

static void report_holder(struct replicator *replica)
{
	uint64_t holder = replica_find_level_holder(replica), *since_us = &replica->membership.held_since_us;
	bool begins_to_wait = *since_us == 0;

	if (holder == RAFT_NO_MEMBER)
		*since_us = 0;
	else if (replica_is_due(replica, since_us, HELD_LOG_US) && !begins_to_wait)
		replica_log_lasting(replica, ABOUT_PEER(holder), LOG_ERR, "level-held",
				    "the cluster serves no client, because member %ju holds it at feature level %u, below %u. Start or "
				    "upgrade that member, without feature_level_max. If it is lost, remove it with %s",
				    holder, replica->level, RAFT_LEVEL_SERVED,
				    replica_advice(replica, "'raftctl member remove'", "replicator_change()"));
}

static unsigned count_expected_voters(const struct raft_config *config)
{
	unsigned n = 0;
	for (unsigned k = 0; k < config->n_members; k++)
		n += config->members[k].role != RAFT_MEMBER_LEARNER;
	return n;
}

void replica_set_level_guard(struct replicator *replica, bool (*is_held)(void *arg))
{
	replica->membership.level_guard = is_held;
}

static bool is_held_by_guard(const struct replicator *replica)
{
	return replica->membership.level_guard != NULL &&
	       (replica->applied < replica->status.term_start || replica->membership.level_guard(replica->machine_arg));
}

static void raise_level(struct replicator *replica)
{
	struct raft_config raised = *replica_config(replica);

	raised.level = level_of_all(replica, &raised);
	if (is_held_by_guard(replica))
		raised.level = (unsigned)min_u64(raised.level, RAFT_LEVEL_SERVED);
	if (replica->status.config_pending || raised.level <= replica->level || replica_is_too_low(replica, raised.level) ||
	    !replica_poll_allows_rise(replica))
		return;
	/* A cluster that was bootstrapped below RAFT_LEVEL_ORIGIN has no origin yet, and may still be incomplete. */
	if (replica->level < RAFT_LEVEL_ORIGIN)
		raft_config_begin(&raised, replica->incarnation, count_expected_voters(&raised));
	if (replica_try_config(replica, &raised))
		replica_log(replica, LOG_NOTICE, "raises-feature-level",
			    "all %u members support feature level %u: raising the cluster to it", raised.n_members, raised.level);
}

/* True if some member seems not to support the cluster's feature level. A leader queries it again, because its hello may be outdated. */
static bool query_outdated_members(struct replicator *replica)
{
	struct raft_status status;
	bool any = false;

	raft_get_status(replica->core, &status);
	for (unsigned k = 0; k < status.n_peers; k++) {
		if (replica_knows_level(replica, status.peers[k].id))
			continue;
		any = true;
		/*
		 * An old program replies to the query with another hello. A member that cannot reach a leader which has moved does not
		 * reply, and learns the new address only once the leader sends it appends again.
		 */
		struct replica_peer *peer = replica_find_peer(replica, status.peers[k].id);
		if (peer != NULL && replica_leads(replica) && replica->now_us >= peer->hello.heard_us + HELLO_VALID_US)
			peer->level = 0;
		if (replica_leads(replica))
			replica_send_hello(replica, status.peers[k].id);
	}
	return any;
}

void replica_tick_level(struct replicator *replica)
{
	report_level(replica);
	if (replica->now_us < replica->level_check_us)
		return;
	bool can_rise = replica->status.config_index > 0 && replica->level < replica->options.level_max;
	bool has_outdated = query_outdated_members(replica);
	replica->level_check_us = can_rise || has_outdated ? replica->now_us + CHECK_US : UINT64_MAX;
	report_holder(replica);
	if (can_rise && replica_leads(replica))
		raise_level(replica);
	else if (can_rise && replica->status.leader != RAFT_NO_MEMBER)
		replica_send_hello(replica, replica->status.leader);
}
