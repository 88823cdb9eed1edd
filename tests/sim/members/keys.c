/*
 * Simulates credentials, which are key pairs. The network delivers a frame only if the receiver accepts the sender's key and the sender
 * trusts the receiver's cluster key. Operators add, replace and remove keys during other faults, and also try to remove keys that are in
 * use.
 *
 * The checks are:
 * - The cluster never removes a key that a member uses.
 * - A member that reports its key list as current knows every change that was committed before its start.
 * - After the faults end, all members accept each other and have identical key lists.
 */
#include "tests/sim/members/keys.h"

#include "tests/sim/members/cluster_internal.h"
#include "tests/sim/faults/fault_steps.h"

#include "common/base/assert.h"
#include "daemon/replicator/members/access_keys.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define CLIENT_KEYS 4u
#define ATTEMPTS 3u /* the number of attempts to change the key list while the leader replies "not ready" */

struct host {
	struct keyring *file;		   /* contents of the host's authorized_keys file */
	struct member_public_keys on_disk; /* the keys that the member will use after its next start */
	struct member_public_keys in_use;  /* the keys of the running process, or of the last process if the member is down */
	uint64_t version_at_start;	   /* version of the committed key list when the member started */
	uint64_t generation;		   /* generation of the member's key list at the last check */
	bool current;			   /* the member reported its key list as current at the last check */
};

struct sim_keys {
	struct keyring *committed; /* the newest key list that any member has activated */
	uint64_t committed_term;   /* the term in which a member first activated the newest key list */
	struct keyring *wanted;	   /* a new key list to retry, because the leader was not ready; NULL: none */
	unsigned attempts;
	uint64_t n_made;
	bool saved; /* `raftctl key save` was simulated on all hosts after the faults ended */
	struct host hosts[SIM_MEMBERS_MAX];
};

static uint64_t version_of(const struct keyring *ring)
{
	return keyring_stamp(ring).version;
}

static struct key add_key(struct sim_keys *keys, struct keyring *ring, enum key_role role, uint64_t member)
{
	struct key_line line = {.role = role, .member = member};
	struct sim_random random = {++keys->n_made};
	for (unsigned k = 0; k < KEY_SIZE; k++)
		line.key.bytes[k] = (uint8_t)sim_random_u64(&random);
	int r = keyring_add(ring, &line);
	raft_assert(r == 0);
	return line.key;
}

static struct keyring *copy(const struct keyring *ring)
{
	struct keyring *made = keyring_copy(ring);
	raft_assert(made != NULL);
	return made;
}

void sim_keys_new(struct sim *sim)
{
	if (sim->plan.access_keys == 0)
		return;
	struct sim_keys *keys = sim->keys = calloc(1, sizeof *keys);
	raft_assert(keys != NULL);
	keys->committed = keyring_new((struct key_stamp){0});
	raft_assert(keys->committed != NULL);
	struct key cluster = add_key(keys, keys->committed, KEY_CLUSTER, 0);
	for (unsigned k = 0; k < sim_members(sim); k++)
		keys->hosts[k].on_disk = (struct member_public_keys){add_key(keys, keys->committed, KEY_MEMBER, k + 1), cluster};
	for (unsigned k = 0; k < sim_members(sim); k++)
		keys->hosts[k].file = copy(keys->committed);
}

void sim_keys_free(struct sim *sim)
{
	if (sim->keys == NULL)
		return;
	for (unsigned k = 0; k < sim_members(sim); k++)
		(void)keyring_free(sim->keys->hosts[k].file);
	(void)keyring_free(sim->keys->committed);
	(void)keyring_free(sim->keys->wanted);
	free(sim->keys);
}

/* Members ------------------------------------------------------------------------------------------------------- */

static void read_files(struct sim *sim, unsigned member)
{
	const struct host *host = &sim->keys->hosts[member];
	int r = replica_set_keys(sim->members[member].replica, copy(host->file), &host->in_use);
	raft_assert(r == 0);
}

void sim_keys_started(struct sim *sim, unsigned member)
{
	if (sim->keys == NULL)
		return;
	struct host *host = &sim->keys->hosts[member];
	host->in_use = host->on_disk;
	host->version_at_start = version_of(sim->keys->committed);
	host->generation = 0;
	host->current = false;
	read_files(sim, member);
	replica_get_keys(sim->members[member].replica)->uses_log = true;
	sim_stale_heartbeats(sim, member); /* replays old heartbeats, whose commit index may predate a key change */
}

/* Returns true if the cluster key is the member's own, or is in the member's list of accepted keys. */
static bool trusts(const struct sim *sim, unsigned member, const struct key *cluster)
{
	const struct replica_keys *own = replica_get_keys(sim->members[member].replica);
	return key_equal(&own->own.cluster, cluster) || keyring_has(own->accepted, cluster, KEY_CLUSTER, 0);
}

bool sim_keys_pass(const struct sim *sim, unsigned from, unsigned to)
{
	if (sim->keys == NULL || !sim->members[to].up)
		return true;
	const struct keyring *accepted = replica_get_keys(sim->members[to].replica)->accepted;
	return keyring_has(accepted, &sim->keys->hosts[from].in_use.member, KEY_MEMBER, from + 1) &&
	       (!sim->members[from].up || trusts(sim, from, &sim->keys->hosts[to].in_use.cluster));
}

static bool has_both(const struct keyring *ring, const struct member_public_keys *own)
{
	return keyring_find(ring, &own->member) != NULL && keyring_find(ring, &own->cluster) != NULL;
}

/* Gives the current key files to a host that is not in the cluster, as `raftctl init --add` would. */
static void give_keys_to_outsider(struct sim *sim, unsigned member)
{
	struct sim_keys *keys = sim->keys;
	struct host *host = &keys->hosts[member];
	for (size_t k = 0; k < keyring_size(keys->committed); k++) {
		const struct key_line *line = keyring_at(keys->committed, k);
		if (line->role == KEY_CLUSTER)
			host->on_disk.cluster = line->key;
		if (line->member == member + 1)
			host->on_disk.member = line->key;
	}
	host->in_use = host->on_disk;
	(void)keyring_free(host->file);
	host->file = copy(keys->committed);
	if (sim->members[member].up)
		read_files(sim, member);
}

static uint64_t term_of(const struct sim *sim, unsigned member)
{
	struct raft_status status;
	raft_get_own_status(sim->members[member].replica->core, &status);
	return status.hard_state.term;
}

static void record_committed(struct sim *sim, unsigned member, const struct keyring *list)
{
	struct sim_keys *keys = sim->keys;
	uint64_t index = 0;
	const struct raft_config *config = raft_config_in_force(sim->members[member].replica->core, &index);
	(void)keyring_free(keys->committed);
	keys->committed = copy(list);
	keys->committed_term = term_of(sim, member);
	sim->counts.key_changes++;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		if (has_both(keys->committed, &keys->hosts[k].on_disk) &&
		    (keys->hosts[k].generation == 0 || has_both(keys->committed, &keys->hosts[k].in_use)))
			continue;
		if (raft_config_find(config, k + 1) != NULL && sim->members[k].life > 0 &&
		    !has_both(keys->committed, &keys->hosts[k].on_disk))
			sim_fail(sim, "version %" PRIu64 " of the key list locks member %u out", version_of(keys->committed), k + 1);
		give_keys_to_outsider(sim, k);
	}
}

static void save_if_first_is_replaced(struct sim *sim);

void sim_keys_turn(struct sim *sim, unsigned member)
{
	if (sim->keys == NULL)
		return;
	if (sim->calm && member == 0)
		save_if_first_is_replaced(sim);
	struct host *host = &sim->keys->hosts[member];
	const struct replica_keys *own = replica_get_keys(sim->members[member].replica);
	if (own->generation == host->generation && own->confirmed == host->current)
		return;
	bool confirms = own->confirmed && !host->current;
	host->generation = own->generation;
	host->current = own->confirmed;
	uint64_t version = version_of(own->list);
	if (version > 0 && version == version_of(sim->keys->committed) && keyring_digest(own->list) != keyring_digest(sim->keys->committed))
		sim_fail(sim, "member %u has a different key list under version %" PRIu64, member + 1, version);
	/* A member in an older term is exempt, because a deposed leader and its followers cannot know that they lack the newest changes. */
	if (confirms && version < host->version_at_start && term_of(sim, member) >= sim->keys->committed_term)
		sim_fail(sim, "member %u calls version %" PRIu64 " of the keys current, and started after %" PRIu64, member + 1, version,
			 host->version_at_start);
	if (version > version_of(sim->keys->committed))
		record_committed(sim, member, own->list);
}

/* Operators ----------------------------------------------------------------------------------------------------- */

static struct keyring *without(const struct keyring *ring, const struct key *key)
{
	struct keyring *rest = keyring_new(keyring_stamp(ring));
	raft_assert(rest != NULL);
	for (size_t k = 0; k < keyring_size(ring); k++) {
		int r = key_equal(&keyring_at(ring, k)->key, key) ? 0 : keyring_add(rest, keyring_at(ring, k));
		raft_assert(r == 0);
	}
	return rest;
}

/* Returns the oldest key with this role and member id, or the newest if `newest` is set. */
static const struct key *find_key(const struct keyring *ring, enum key_role role, uint64_t member, bool newest)
{
	const struct key *found = NULL;
	for (size_t k = 0; k < keyring_size(ring) && (newest || found == NULL); k++)
		if (keyring_at(ring, k)->role == role && keyring_at(ring, k)->member == member)
			found = &keyring_at(ring, k)->key;
	return found;
}

static void ask_leader(struct sim *sim, unsigned leader)
{
	struct sim_keys *keys = sim->keys;
	char why[KEY_WHY_SIZE];
	int r = replica_change_keys(sim->members[leader].replica, keys->wanted, why);
	sim_note(sim, "leader %u is to change the keys: %d %s", leader + 1, r, why);
	sim->counts.key_changes_refused += r == REPLICATOR_E_MEMBERSHIP;
	if (r != REPLICATOR_E_NOT_READY || ++keys->attempts == ATTEMPTS)
		keys->wanted = keyring_free(keys->wanted);
	sim_member_go_on(sim, leader, r);
}

/* Returns true if the other members can learn the key list from member 1.
 *
 * A member that knows no other member's key gets the list only through `raftctl key save`. The simulated operator always runs that
 * command on member 1, and runs it on all hosts before member 1 changes its key. */
static bool can_learn_from_first(const struct sim *sim)
{
	return (sim->committed.voters & 1u) != 0 && !sim->members[0].lost;
}

/* Simulates `raftctl key save` on the hosts of the first n members. */
static void save_list(struct sim *sim, unsigned n)
{
	for (unsigned k = 0; k < n; k++) {
		(void)keyring_free(sim->keys->hosts[k].file);
		sim->keys->hosts[k].file = copy(sim->keys->committed);
		if (sim->members[k].up)
			read_files(sim, k);
	}
}

/* Restarts a member with its newest keys, as a step of key rotation. Returns false if the member already has these keys. */
static bool switch_keys(struct sim *sim, unsigned member, uint64_t down_us)
{
	struct sim_keys *keys = sim->keys;
	struct host *host = &keys->hosts[member];
	const struct key *own = find_key(keys->committed, KEY_MEMBER, member + 1, true);
	const struct key *cluster = find_key(keys->committed, KEY_CLUSTER, 0, true);
	bool new_cluster = !key_equal(cluster, &host->on_disk.cluster);
	bool new_own = own != NULL && !key_equal(own, &host->on_disk.member);
	if (!new_cluster && !new_own)
		return false;
	save_list(sim, new_cluster || member == 0 || !can_learn_from_first(sim) ? sim_members(sim) : 1);
	host->on_disk = (struct member_public_keys){new_own ? *own : host->on_disk.member, *cluster};
	sim_note(sim, "%u gets new keys", member + 1);
	sim->counts.key_switches++;
	if (sim->members[member].up) {
		sim_member_crash(sim, member, SIM_KILL);
		sim_fault_restart(sim, member, down_us);
	}
	return true;
}

int sim_fault_change_keys(struct sim *sim, const struct sim_fault *fault)
{
	struct sim_keys *keys = sim->keys;
	unsigned leader = sim_fault_leader(sim), member = (unsigned)(fault->b % sim_members(sim));
	if (keys == NULL || version_of(keys->committed) == 0)
		return 0;
	if (keys->wanted == NULL && fault->a % 8 < 3 && switch_keys(sim, member, 1000 + fault->c % 300000))
		return 1;
	if (leader == sim_members(sim) || !sim_member_listens(sim, leader))
		return 0;
	if (keys->wanted == NULL) {
		enum key_role role = fault->c % 8 < 2 ? KEY_CLIENT : fault->c % 8 < 7 ? KEY_MEMBER : KEY_CLUSTER;
		uint64_t id = role == KEY_MEMBER ? member + 1 : 0;
		size_t n = keyring_count(keys->committed, role, id);
		bool is_member = role == KEY_MEMBER && (sim->committed.members >> member & 1) != 0;
		bool removes = n >= (role == KEY_CLIENT ? CLIENT_KEYS : 2) ||
			       (n > 0 && fault->a / 8 % 4 == 0 && (role == KEY_CLIENT || is_member));
		keys->wanted = removes ? without(keys->committed, find_key(keys->committed, role, id, false)) : copy(keys->committed);
		if (!removes)
			(void)add_key(keys, keys->wanted, role, id);
		keys->attempts = 0;
	}
	ask_leader(sim, leader);
	return 1;
}

/* The fault-free final phase ------------------------------------------------------------------------------------- */

/* A displaced member is offered the list only once for each connection. A real network loses that frame only together with the connection,
 * but the simulated one may lose it alone. */
static bool may_have_missed_offer(const struct sim *sim)
{
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (sim->members[k].up && sim->members[k].replica->is_displaced)
			return true;
	return false;
}

/* Saves the key list on all hosts if member 1 may be unable to send it. Normally the members learn the list from member 1, because they
 * all know that member's key. */
void sim_keys_calm(struct sim *sim)
{
	if (sim->keys == NULL || version_of(sim->keys->committed) == 0)
		return;
	if (!can_learn_from_first(sim) || sim->plan.trial != SIM_TRIAL_NONE || may_have_missed_offer(sim))
		save_list(sim, sim_members(sim));
}

/* Saves the key list on all hosts if member 1 has a new data directory. Member 1 then has no list to send, because the list is in the
 * log, and the log stays empty until there is a leader. This can happen even after the faults have ended, when a corrupt directory is
 * replaced. */
static void save_if_first_is_replaced(struct sim *sim)
{
	struct sim_keys *keys = sim->keys;
	if (keys->saved || version_of(keys->committed) == 0 || sim->members[0].incarnation == sim->committed.incarnations[0])
		return;
	keys->saved = true;
	save_list(sim, sim_members(sim));
}

void sim_keys_check_calm(struct sim *sim)
{
	for (unsigned k = 0; sim->keys != NULL && k < sim_members(sim); k++) {
		if (!sim->members[k].up || !sim_member_belongs(sim, k))
			continue;
		const struct replica_keys *own = replica_get_keys(sim->members[k].replica);
		if (!replica_keys_are_current(sim->members[k].replica) || version_of(own->list) != version_of(sim->keys->committed) ||
		    keyring_digest(own->accepted) != keyring_digest(sim->keys->committed))
			sim_fail(sim, "liveness: member %u has version %" PRIu64 " of the keys, not %" PRIu64, k + 1, version_of(own->list),
				 version_of(sim->keys->committed));
	}
}
