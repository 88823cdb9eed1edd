/*
 * Compares the states of the members (daemon/README.md, rule 6). ../README.md, "Comparing states", says who stops when they differ.
 *
 * Every member remembers the hash of its state at the last checkpoints, which are entries with a round index. The leader asks for the
 * hashes at its newest checkpoint, and repeats the question with each heartbeat. A member answers when it has applied that entry.
 *
 * What this must not know: what the state is.
 */
#include "daemon/base/minmax.h"
#include "daemon/replicator/entries/entries.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define CHECKPOINT_ENTRIES 1024u
#define ROUND_US 5000000u /* how long answers are waited for */

#define HASHES_KEPT 65536u

static uint64_t checkpoint_entries(const struct replica *replica)
{
	uint64_t entries = replica->options.checkpoint_entries;
	return entries > 0 ? entries : CHECKPOINT_ENTRIES;
}

/* The hash as of that entry; false: it is no longer, or not yet, known. */
static bool recall(const struct replica *replica, uint64_t index, uint64_t *ret_hash)
{
	const struct replica_checkpoint *checkpoint =
		&replica->divergence->ring[index / checkpoint_entries(replica) % REPLICA_CHECKPOINTS];
	if (index == 0 || checkpoint->index != index)
		return false;
	*ret_hash = checkpoint->hash;
	return true;
}

/* `term` is the leader's term. */
static void send_checkpoint(struct replica *replica, uint64_t to, uint64_t term, uint64_t index, uint64_t hash)
{
	struct wire_message wire = replica_wire_message(replica, WIRE_CHECKPOINT, to);
	wire.term = term;
	wire.checkpoint.index = index;
	wire.checkpoint.hash = hash;
	replica_send_wire(replica, &wire);
}

/* Members ---------------------------------------------------------------------------------------------- */

/* Answers the leader's question once its entry is applied. */
static void answer(struct replica *replica)
{
	struct replica_divergence *divergence = replica->divergence;
	uint64_t hash;
	if (divergence->wanted == 0 || replica->applied < divergence->wanted)
		return;
	if (recall(replica, divergence->wanted, &hash))
		send_checkpoint(replica, divergence->wanted_by, divergence->wanted_term, divergence->wanted, hash);
	divergence->wanted = 0;
}

void replica_note_checkpoint(struct replica *replica)
{
	struct replica_divergence *divergence = replica->divergence;
	uint64_t index = replica->applied;
	if (index % checkpoint_entries(replica) != 0 || replica->machine->state_hash == NULL)
		return;
	divergence->ring[index / checkpoint_entries(replica) % REPLICA_CHECKPOINTS] =
		(struct replica_checkpoint){.index = index, .hash = replica->machine->state_hash(replica->machine_arg)};
	if (index > divergence->newest)
		divergence->newest = index;
	answer(replica);
}

static void on_verdict(struct replica *replica, const struct wire_message *wire)
{
	uint64_t hash;
	if (!recall(replica, wire->checkpoint.index, &hash) || hash == wire->checkpoint.hash)
		return;
	replica_log(replica, 2, "diverged",
		    "the state after entry %ju has hash %016jx here, but %016jx"
		    " %s. This member stops and serves nothing. If the others have a leader, put the data directory of "
		    "this member away and start it: it copies the data from them",
		    wire->checkpoint.index, hash, wire->checkpoint.hash,
		    wire->checkpoint.majority ? "on most voters"
					      : "on the leader; no majority of the voters agrees on a hash");
	replica->failed = REPLICATOR_E_DIVERGED;
}

static void on_question(struct replica *replica, const struct wire_message *wire)
{
	struct replica_divergence *divergence = replica->divergence;
	if (wire->checkpoint.index % checkpoint_entries(replica) != 0)
		return; /* the leader has other checkpoints */
	/* Keep the older question, because under load the newest entry would never be reached. A question about an earlier entry replaces
	 * it, in case its index was wrong. */
	if (divergence->wanted > replica->applied && divergence->wanted_term == wire->term &&
	    divergence->wanted <= wire->checkpoint.index)
		return;
	divergence->wanted = wire->checkpoint.index;
	divergence->wanted_by = wire->from;
	divergence->wanted_term = wire->term;
	answer(replica);
}

/* The leader ------------------------------------------------------------------------------------------- */

/* The answer of a member in this round; NULL: none yet. */
static const uint64_t *answer_of(struct replica *replica, uint64_t id)
{
	const struct replica_peer *peer = replica_find_peer(replica, id);
	return peer != NULL && peer->checkpoint.index == replica->divergence->asked ? &peer->checkpoint.hash : NULL;
}

struct tally {
	unsigned answers; /* of voters, this one included */
	unsigned most;	  /* voters that have the most frequent hash */
	uint64_t hash;
	bool differs; /* a member, voter or not, has another hash than the leader */
	bool all;     /* every member has answered as this one did */
};

/* The number of voters that have this hash. */
static unsigned count(struct replica *replica, const struct raft_status *status, uint64_t hash)
{
	unsigned n = status->self_voter && replica->divergence->asked_hash == hash;
	for (unsigned k = 0; k < status->n_peers; k++) {
		const uint64_t *other = answer_of(replica, status->peers[k].id);
		n += status->peers[k].voter && other != NULL && *other == hash;
	}
	return n;
}

static struct tally tally(struct replica *replica, const struct raft_status *status)
{
	uint64_t own = replica->divergence->asked_hash;
	struct tally tally = {.answers = status->self_voter, .all = true, .hash = own};
	tally.most = count(replica, status, own);
	for (unsigned k = 0; k < status->n_peers; k++) {
		const uint64_t *hash = answer_of(replica, status->peers[k].id);
		tally.all &= hash != NULL && *hash == own;
		if (hash == NULL)
			continue;
		tally.answers += status->peers[k].voter;
		tally.differs |= *hash != own;
		unsigned n = count(replica, status, *hash);
		if (n > tally.most) {
			tally.most = n;
			tally.hash = *hash;
		}
	}
	return tally;
}

static void tell(struct replica *replica, const struct raft_status *status, const struct tally *tally, bool majority)
{
	for (unsigned k = 0; k < status->n_peers; k++) {
		const uint64_t *hash = answer_of(replica, status->peers[k].id);
		if (hash == NULL || *hash == tally->hash)
			continue;
		struct wire_message wire = replica_wire_message(replica, WIRE_CHECKPOINT, status->peers[k].id);
		wire.term = replica->divergence->asked_term;
		wire.checkpoint.index = replica->divergence->asked;
		wire.checkpoint.hash = tally->hash;
		wire.checkpoint.majority = majority;
		wire.checkpoint.undecided = !majority;
		if (replica->divergence->reported != replica->divergence->asked)
			replica_log(replica, 2, "diverged",
				    "the state of member %ju after entry %ju has hash %016jx"
				    " instead of %016jx",
				    status->peers[k].id, wire.checkpoint.index, *hash, tally->hash);
		replica_send_wire(replica, &wire);
	}
	replica->divergence->reported = replica->divergence->asked;
}

/* Tells members with a wrong hash, and stops this leader if its own is wrong or no hash has a majority. */
static void judge(struct replica *replica, const struct raft_status *status, const struct tally *tally)
{
	struct replica_divergence *divergence = replica->divergence;
	bool majority = tally->most > status->n_voters / 2;
	bool last = tally->answers == status->n_voters || replica->now_us >= divergence->asked_us + ROUND_US;
	if (!tally->differs || (!majority && !last))
		return;
	struct tally verdict = *tally;
	if (!majority)
		verdict.hash = divergence->asked_hash;
	tell(replica, status, &verdict, majority);
	if (majority && tally->hash == divergence->asked_hash)
		return;
	replica_log(replica, 2, "diverged",
		    "this leader's state after entry %ju has hash %016jx; %s%016jx"
		    ". This member stops and serves nothing. If the others have a leader, put the data directory of "
		    "this member away and start it: it copies the data from them",
		    divergence->asked, divergence->asked_hash,
		    majority ? "most voters have "
			     : "no majority of the voters agrees on a hash; the most frequent one is ",
		    tally->hash);
	replica->failed = REPLICATOR_E_DIVERGED;
}

static void ask(struct replica *replica, const struct raft_status *status)
{
	const struct replica_divergence *divergence = replica->divergence;
	for (unsigned k = 0; k < status->n_peers; k++)
		if (answer_of(replica, status->peers[k].id) == NULL)
			send_checkpoint(replica, status->peers[k].id, divergence->asked_term, divergence->asked,
					divergence->asked_hash);
}

/* Begins a round if there is a checkpoint that was not asked about in this term. */
static void begin_round(struct replica *replica, const struct raft_status *status)
{
	struct replica_divergence *divergence = replica->divergence;
	uint64_t hash;
	if (divergence->newest <= divergence->asked || !recall(replica, divergence->newest, &hash))
		return;
	divergence->asked = divergence->newest;
	divergence->asked_hash = hash;
	divergence->asked_us = replica->now_us;
	divergence->asked_term = status->hard_state.term;
	divergence->open = true;
	/* An earlier term may have asked about the same entry, and the members may have restarted since. */
	for (unsigned k = 0; k < REPLICA_PEERS_MAX; k++)
		replica->peers[k].checkpoint = (struct replica_checkpoint){0};
}

void replica_tend_divergence(struct replica *replica)
{
	struct replica_divergence *divergence = replica->divergence;
	struct raft_status status;
	if (replica->now_us < divergence->again_us || divergence->newest == 0)
		return;
	divergence->again_us = replica->now_us + replica->options.raft.heartbeat_us;
	raft_get_status(replica->core, &status);
	if (status.role != RAFT_LEADER)
		return;
	if (divergence->asked_term != status.hard_state.term) {
		divergence->open = false;
		divergence->asked = 0; /* a new term asks about the newest checkpoint again */
	}
	if (!divergence->open)
		begin_round(replica, &status);
	if (!divergence->open)
		return;
	struct tally now = tally(replica, &status);
	judge(replica, &status, &now);
	if (now.all || replica->now_us >= divergence->asked_us + ROUND_US)
		divergence->open = false;
	else
		ask(replica, &status);
}

static void on_answer(struct replica *replica, const struct raft_status *status, const struct wire_message *wire)
{
	struct replica_peer *peer = replica_find_peer(replica, wire->from);
	if (peer == NULL || !replica->divergence->open || wire->checkpoint.index != replica->divergence->asked ||
	    replica->divergence->asked_term != status->hard_state.term)
		return;
	peer->checkpoint.index = wire->checkpoint.index;
	peer->checkpoint.hash = wire->checkpoint.hash;
	struct tally now = tally(replica, status);
	judge(replica, status, &now);
}

void replica_on_checkpoint(struct replica *replica, const struct wire_message *wire)
{
	struct raft_status status;
	raft_get_status(replica->core, &status);
	if (wire->term != status.hard_state.term)
		return;
	bool verdict = wire->checkpoint.majority || wire->checkpoint.undecided;
	/* A leader sends its verdict and stops. The end of its connection may be seen before the verdict arrives. */
	bool gone = status.leader == RAFT_NO_MEMBER;
	if (status.role == RAFT_LEADER && !verdict)
		on_answer(replica, &status, wire);
	else if ((status.leader == wire->from || gone) && verdict)
		on_verdict(replica, wire);
	else if (status.leader == wire->from)
		on_question(replica, wire);
}

/* After every entry ----------------------------------------------------------------------------------- */

/* For tests of programs: finds the command whose effect differs. Each member sends its hashes to all others. Of two members, the one that
 * applies an entry first has its own hash when the other's arrives. It stops if they differ, whoever is right. */

struct replica_every_entry {
	uint64_t first, end; /* the hashes of entries first … end - 1 are kept */
	uint64_t unsent;     /* the first entry whose hash was not sent */
	uint64_t hashes_le[HASHES_KEPT];
};

int replica_compare_every_entry(struct replica *replica)
{
	if (replica->machine->state_hash == NULL)
		return -EOPNOTSUPP;
	if (replica->every_entry == NULL)
		replica->every_entry = calloc(1, sizeof *replica->every_entry);
	return replica->every_entry != NULL ? 0 : -ENOMEM;
}

void replica_note_hash(struct replica *replica)
{
	struct replica_every_entry *kept = replica->every_entry;
	uint64_t index = replica->applied;
	if (index != kept->end) /* the first entry, or the first after a snapshot */
		kept->first = index;
	kept->end = index + 1;
	if (kept->end - kept->first > HASHES_KEPT)
		kept->first++;
	kept->hashes_le[index % HASHES_KEPT] = htole64(replica->machine->state_hash(replica->machine_arg));
}

void replica_send_hashes(struct replica *replica)
{
	struct replica_every_entry *kept = replica->every_entry;
	const struct raft_config *config = replica_config(replica);
	if (config == NULL || replica->level < RAFT_LEVEL_SUBMIT)
		return;
	if (kept->unsent < kept->first)
		kept->unsent = kept->first;
	while (kept->unsent < kept->end) {
		uint64_t n = WIRE_HASHES_MAX - kept->unsent % WIRE_HASHES_MAX; /* never past the end of the array */
		n = min_u64(n, kept->end - kept->unsent);
		for (unsigned k = 0; k < config->n_members; k++) {
			struct wire_message wire = replica_wire_message(replica, WIRE_HASHES, config->members[k].id);
			wire.hashes.first_index = kept->unsent;
			wire.hashes.n = (uint32_t)n;
			wire.hashes.data = (const uint8_t *)&kept->hashes_le[kept->unsent % HASHES_KEPT];
			if (wire.to != wire.from)
				replica_send_wire(replica, &wire);
		}
		kept->unsent += n;
	}
}

void replica_on_hashes(struct replica *replica, const struct wire_message *wire)
{
	const struct replica_every_entry *kept = replica->every_entry;
	if (kept == NULL)
		return;
	for (uint32_t k = 0; k < wire->hashes.n; k++) {
		uint64_t index = wire->hashes.first_index + k, other_le;
		memcpy(&other_le, wire->hashes.data + k * sizeof other_le, sizeof other_le);
		if (index < kept->first || index >= kept->end || other_le == kept->hashes_le[index % HASHES_KEPT])
			continue;
		replica_log_about(replica, ABOUT(index, wire->from), 2, "diverged",
				  "the state after entry %ju has hash %016jx here, but %016jx"
				  " on member %ju. This member stops, because it compares after every entry",
				  index, le64toh(kept->hashes_le[index % HASHES_KEPT]), le64toh(other_le), wire->from);
		replica->failed = REPLICATOR_E_DIVERGED;
		return;
	}
}
