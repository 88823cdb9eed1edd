/*
 * Checks that the members' states are consistent, by comparing state hashes at checkpoints (invariants.md, rule 6). ../README.md,
 * "Comparing states", has the rules.
 */
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"

#include <errno.h>
#include <stdlib.h>
#include <syslog.h>

#define COMPARISON_US 5000000u /* how long the leader waits for replies */
#define HASHES_KEPT 65536u

struct replica_every_entry {
	uint64_t first, end;		/* the hashes of entries first … end - 1 are kept */
	uint64_t unsent;		/* the first entry whose hash was not sent */
	uint8_t hashes[HASHES_KEPT][8]; /* little-endian, as in frames */
};

static size_t slot_of(const struct replicator *replica, uint64_t index)
{
	return index / replica->options.checkpoint_entries % REPLICA_CHECKPOINTS;
}

/* Returns the state hash after that entry, or NULL if it is no longer or not yet known. */
static const uint64_t *find_hash(const struct replicator *replica, uint64_t index)
{
	const struct replica_checkpoint *checkpoint = &replica->divergence.ring[slot_of(replica, index)];
	return index != 0 && checkpoint->index == index ? &checkpoint->hash : NULL;
}

/* `term` is the leader's term. */
static void send_checkpoint(struct replicator *replica, uint64_t to, uint64_t term, uint64_t index, uint64_t hash)
{
	struct wire_message wire = replica_wire_message(replica, WIRE_CHECKPOINT, to);
	wire.term = term;
	wire.checkpoint.index = index;
	wire.checkpoint.hash = hash;
	replica_send_wire(replica, &wire);
}

/* Members ---------------------------------------------------------------------------------------------- */

/* Replies to the leader's query once the queried entry is applied. */
static void reply_if_applied(struct replicator *replica)
{
	struct replica_divergence *divergence = &replica->divergence;
	if (replica->applied < divergence->wanted)
		return;
	const uint64_t *hash = find_hash(replica, divergence->wanted);
	if (hash != NULL)
		send_checkpoint(replica, divergence->wanted_by, divergence->wanted_term, divergence->wanted, *hash);
	divergence->wanted = 0;
}

static void record_hash(struct replicator *replica)
{
	struct replica_every_entry *kept = replica->every_entry;
	uint64_t index = replica->applied;
	if (index != kept->end) /* the first entry, or the first after a snapshot */
		kept->first = index;
	kept->end = index + 1;
	if (kept->end - kept->first > HASHES_KEPT)
		kept->first++;
	put_le64(kept->hashes[index % HASHES_KEPT], replica->machine.state_hash(replica->machine_arg));
}

void replica_record_checkpoint(struct replicator *replica)
{
	uint64_t index = replica->applied;
	if (replica->every_entry != NULL)
		record_hash(replica);
	if (index % replica->options.checkpoint_entries != 0 || replica->machine.state_hash == NULL)
		return;
	replica->divergence.ring[slot_of(replica, index)] =
		(struct replica_checkpoint){index, replica->machine.state_hash(replica->machine_arg)};
	replica->divergence.newest = index;
	reply_if_applied(replica);
}

static void on_verdict(struct replicator *replica, const struct wire_message *wire)
{
	const uint64_t *hash = find_hash(replica, wire->checkpoint.index);
	if (hash == NULL || *hash == wire->checkpoint.hash)
		return;
	replica_log(replica, LOG_CRIT, "diverged", "the state after entry %ju has hash %016jx here, but %016jx %s. This member stops",
		    wire->checkpoint.index, *hash, wire->checkpoint.hash,
		    wire->checkpoint.majority ? "on a quorum of the voters" : "on the leader; no quorum agrees on a hash");
	replica->failed = REPLICATOR_E_DIVERGED;
}

static void on_query(struct replicator *replica, const struct wire_message *wire)
{
	struct replica_divergence *divergence = &replica->divergence;
	if (wire->checkpoint.index % replica->options.checkpoint_entries != 0)
		return; /* the leader uses another checkpoint interval */
	/*
	 * Keep the older query, because under load the newest entry would never be reached. A query about an earlier entry replaces it, in
	 * case its index was wrong.
	 */
	if (divergence->wanted > replica->applied && divergence->wanted_term == wire->term && divergence->wanted <= wire->checkpoint.index)
		return;
	divergence->wanted = wire->checkpoint.index;
	divergence->wanted_by = wire->from;
	divergence->wanted_term = wire->term;
	reply_if_applied(replica);
}

/* The leader ------------------------------------------------------------------------------------------- */

/* Returns the hash that a member has reported in this comparison, or NULL. For the leader that is its own hash. */
static const uint64_t *reported_hash(const struct replicator *replica, uint64_t id)
{
	if (id == replica->status.id)
		return &replica->divergence.asked_hash;
	const struct replica_peer *peer = replica_find_peer(replica, id);
	return peer != NULL && peer->checkpoint.index == replica->divergence.asked ? &peer->checkpoint.hash : NULL;
}

/* Counts the voters that have reported this hash, or any hash if `hash` is NULL. */
static unsigned count(struct replicator *replica, const struct raft_config *config, const uint64_t *hash)
{
	unsigned n = 0;
	for (unsigned k = 0; k < config->n_members; k++) {
		const uint64_t *other = reported_hash(replica, config->members[k].id);
		n += config->members[k].role == RAFT_MEMBER_VOTER && other != NULL && (hash == NULL || *hash == *other);
	}
	return n;
}

static void send_verdicts(struct replicator *replica, const struct raft_config *config, uint64_t right_hash, bool majority)
{
	struct replica_divergence *divergence = &replica->divergence;
	for (unsigned k = 0; k < config->n_members; k++) {
		const uint64_t *hash = reported_hash(replica, config->members[k].id);
		if (hash == NULL || *hash == right_hash || config->members[k].id == replica->status.id)
			continue;
		struct wire_message wire = replica_wire_message(replica, WIRE_CHECKPOINT, config->members[k].id);
		wire.term = divergence->asked_term;
		wire.checkpoint.index = divergence->asked;
		wire.checkpoint.hash = right_hash;
		wire.checkpoint.majority = majority;
		wire.checkpoint.undecided = !majority;
		if (divergence->reported != divergence->asked)
			replica_log(replica, LOG_CRIT, "diverged",
				    "the state of member %ju after entry %ju has hash %016jx instead of %016jx", wire.to, divergence->asked,
				    *hash, right_hash);
		replica_send_wire(replica, &wire);
	}
	divergence->reported = divergence->asked;
}

/*
 * Notifies the members with a wrong hash, and stops this leader if its own hash is wrong or no hash has a quorum. Returns true if every
 * member has reported the leader's hash.
 */
static bool evaluate_replies(struct replicator *replica, const struct raft_config *config)
{
	struct replica_divergence *divergence = &replica->divergence;
	uint64_t own = divergence->asked_hash, most = own;
	bool all_replied = true, differs = false;
	for (unsigned k = 0; k < config->n_members; k++) {
		const uint64_t *hash = reported_hash(replica, config->members[k].id);
		all_replied &= hash != NULL;
		differs |= hash != NULL && *hash != own;
		if (hash != NULL && count(replica, config, hash) > count(replica, config, &most))
			most = *hash;
	}
	bool majority = count(replica, config, &most) > replica->status.n_voters / 2;
	bool last = count(replica, config, NULL) == replica->status.n_voters || replica->now_us >= divergence->asked_us + COMPARISON_US;
	if (!differs || (!majority && !last))
		return all_replied && !differs;
	send_verdicts(replica, config, majority ? most : own, majority);
	if (majority && most == own)
		return false;
	replica_log(replica, LOG_CRIT, "diverged", "this leader's state after entry %ju has hash %016jx; %s%016jx. This member stops",
		    divergence->asked, own,
		    majority ? "a quorum of the voters has " : "no quorum agrees on a hash; the most frequent one is ", most);
	replica->failed = REPLICATOR_E_DIVERGED;
	return false;
}

static void begin_comparison(struct replicator *replica)
{
	struct replica_divergence *divergence = &replica->divergence;
	divergence->asked = divergence->newest;
	divergence->asked_hash = divergence->ring[slot_of(replica, divergence->newest)].hash;
	divergence->asked_us = replica->now_us;
	divergence->asked_term = replica_term(replica);
	divergence->open = true;
	/* An earlier term may have asked about the same entry, and the members may have restarted since. */
	for (unsigned k = 0; k < REPLICA_PEERS_MAX; k++)
		replica->peers[k].checkpoint = (struct replica_checkpoint){0};
}

void replica_tick_divergence(struct replicator *replica)
{
	struct replica_divergence *divergence = &replica->divergence;
	if (replica->now_us < divergence->retry_us || divergence->newest == 0)
		return;
	divergence->retry_us = replica->now_us + replica->options.raft.heartbeat_us;
	if (!replica_leads(replica))
		return;
	if (divergence->asked_term != replica_term(replica) || (!divergence->open && divergence->newest > divergence->asked))
		begin_comparison(replica);
	const struct raft_config *config = replica_config(replica);
	if (divergence->open && (evaluate_replies(replica, config) || replica->now_us >= divergence->asked_us + COMPARISON_US))
		divergence->open = false;
	for (unsigned k = 0; divergence->open && k < config->n_members; k++)
		if (reported_hash(replica, config->members[k].id) == NULL)
			send_checkpoint(replica, config->members[k].id, divergence->asked_term, divergence->asked, divergence->asked_hash);
}

static void on_reply(struct replicator *replica, struct replica_peer *peer, const struct wire_message *wire)
{
	if (peer == NULL || !replica->divergence.open || wire->checkpoint.index != replica->divergence.asked ||
	    replica->divergence.asked_term != wire->term)
		return;
	peer->checkpoint = (struct replica_checkpoint){wire->checkpoint.index, wire->checkpoint.hash};
	(void)evaluate_replies(replica, replica_config(replica)); /* the next heartbeat ends the comparison */
}

void replica_on_checkpoint(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	uint64_t leader = replica->status.leader;
	bool verdict = wire->checkpoint.majority || wire->checkpoint.undecided;
	if (wire->term != replica_term(replica))
		return;
	if (replica_leads(replica) && !verdict)
		on_reply(replica, frame->peer, wire);
	/* A leader sends its verdict and stops. The end of its connection may be seen before the verdict arrives. */
	else if ((leader == wire->from || leader == RAFT_NO_MEMBER) && verdict)
		on_verdict(replica, wire);
	else if (leader == wire->from)
		on_query(replica, wire);
}

/* After every entry ----------------------------------------------------------------------------------- */

/*
 * This mode helps the tests of an embedding program find the command whose effect differs. Each member sends its hashes to all others. Of
 * two members, the one that applies an entry first already has its own hash when the other's arrives. It stops if they differ, regardless
 * of which one is right.
 */

int replicator_compare_every_entry(struct replicator *replica)
{
	int r = replica_check_caller(replica);
	if (r != 0)
		return r;
	if (replica->machine.state_hash == NULL)
		return -EOPNOTSUPP;
	if (replica->every_entry == NULL)
		replica->every_entry = calloc(1, sizeof *replica->every_entry);
	return replica->every_entry != NULL ? 0 : -ENOMEM;
}

void replica_send_hashes(struct replicator *replica)
{
	struct replica_every_entry *kept = replica->every_entry;
	if (kept == NULL)
		return;
	const struct raft_config *config = replica_config(replica);
	kept->unsent = max_u64(kept->unsent, kept->first);
	while (kept->unsent < kept->end) {
		uint64_t n = WIRE_HASHES_MAX - kept->unsent % WIRE_HASHES_MAX; /* never past the end of the array */
		n = min_u64(n, kept->end - kept->unsent);
		for (unsigned k = 0; k < config->n_members; k++) {
			struct wire_message wire = replica_wire_message(replica, WIRE_HASHES, config->members[k].id);
			wire.hashes.first_index = kept->unsent;
			wire.hashes.n = (uint32_t)n;
			wire.hashes.data = kept->hashes[kept->unsent % HASHES_KEPT];
			if (wire.to != wire.from)
				replica_send_wire(replica, &wire);
		}
		kept->unsent += n;
	}
}

void replica_on_hashes(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	const struct replica_every_entry *kept = replica->every_entry;
	for (uint32_t k = 0; kept != NULL && k < wire->hashes.n; k++) {
		uint64_t index = wire->hashes.first_index + k;
		uint64_t own = get_le64(kept->hashes[index % HASHES_KEPT]), other = get_le64(wire->hashes.data + k * sizeof other);
		if (index < kept->first || index >= kept->end || other == own)
			continue;
		replica_log_about(replica, ABOUT(index, wire->from), LOG_CRIT, "diverged",
				  "the state after entry %ju has hash %016jx here, but %016jx"
				  " on member %ju. This member stops, because it compares after every entry",
				  index, own, other, wire->from);
		replica->failed = REPLICATOR_E_DIVERGED;
		return;
	}
}
