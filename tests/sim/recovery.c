/*
 * Simulates `raftctl recover` on one member after a run, while the other members come back with their old data. This uses copies of the
 * data directories and a separate network, so it does not affect the run's history.
 *
 * The recovered member must stay leader and accept writes, even if the other members form a majority. The other members must report that
 * their data is obsolete, and refuse requests. Finally they are wiped and added again, and must all become voters.
 */
#include "tests/sim/copy_disk.h"

#include "daemon/base/assert.h"
#include "daemon/raft/snapshot_meta.h"
#include "daemon/storage/snapshots.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define STREAM UINT64_C(0x7265636f76657279)
#define EVERY 4u /* One in this many simulation runs tests a recovery, because a recovery adds a tenth to the run time. */
#define STEP_US 5000u
#define TURNS_MAX 10u
#define PATIENCE_US 60000000u
#define BESIDE_US 30000000u /* how long the members with old data run alongside the recovered member */
#define COMMAND_BYTES 20u

struct parcel {
	struct parcel *next;
	size_t len;
	uint8_t bytes[];
};

struct party {
	struct transport base; /* must be the first field, because party_of() casts a pointer to it */
	struct world *world;
	unsigned number;
	struct copy files;
	struct replica *replica; /* NULL while the member is down */
	uint32_t connected;	 /* bit k is set if this member is connected to member k */
	struct parcel *inbox, *arrived, *outgoing;
	bool snapshot_read;
};

struct world {
	struct sim *sim;
	struct sim_random random;
	uint64_t now_us, ticket;
	unsigned only_in_file;	    /* the member whose configuration file lists no other member; SIM_MEMBERS_MAX: none */
	struct raft_config members; /* the cluster's configuration at the end of the run */
	struct party parties[SIM_MEMBERS_MAX];
};

/* A stateless state machine. The main run has already checked the contents of snapshots. -------------------- */

static void apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	(void)arg, (void)index, (void)time_ms, (void)data, (void)size, (void)ticket;
}

static void answer_not(void *arg, uint64_t ticket, int why)
{
	(void)arg, (void)ticket, (void)why;
}

static void answer(void *arg, uint64_t ticket)
{
	(void)arg, (void)ticket;
}

static void report(void *arg, const struct replicator_event *event)
{
	const struct party *party = arg;
	sim_note(party->world->sim, "recovery: %u: %s", party->number + 1, event->text);
}

static void *take(void *arg)
{
	((struct party *)arg)->snapshot_read = false;
	return arg;
}

static size_t read_state(void *arg, void *snapshot, uint8_t *buf, size_t capacity)
{
	struct party *party = arg;
	(void)snapshot;
	bool all = party->snapshot_read || capacity == 0;
	party->snapshot_read = true;
	if (!all)
		buf[0] = 1;
	return all ? 0 : 1;
}

static void release(void *arg, void *snapshot)
{
	(void)arg, (void)snapshot;
}

static int begin_state(void *arg, uint64_t index)
{
	(void)arg, (void)index;
	return 0;
}

static int feed_state(void *arg, const uint8_t *buf, size_t len)
{
	(void)arg, (void)buf, (void)len;
	return 0;
}

static int end_state(void *arg, bool success)
{
	(void)arg, (void)success;
	return 0;
}

static const struct replicator_machine machine = {
	.apply = apply,
	.dropped = answer_not,
	.readable = answer,
	.unreadable = answer_not,
	.log = report,
	.snapshot_take = take,
	.snapshot_read = read_state,
	.snapshot_free = release,
	.restore_begin = begin_state,
	.restore_feed = feed_state,
	.restore_end = end_state,
};

/* The network. A frame sent in one step arrives in the next step. ------------------------------------------- */

static struct party *party_of(struct transport *transport)
{
	return (struct party *)transport;
}

static void transport_close(struct transport *transport)
{
	struct party *party = party_of(transport);
	while (party->inbox != NULL) {
		struct parcel *next = party->inbox->next;
		free(party->inbox);
		party->inbox = next;
	}
	free(party->arrived);
	free(party->outgoing);
	party->arrived = party->outgoing = NULL;
	party->connected = 0;
}

static uint8_t *transport_prepare(struct transport *transport, size_t len)
{
	struct party *party = party_of(transport);
	free(party->outgoing);
	party->outgoing = malloc(sizeof *party->outgoing + len);
	raft_assert(party->outgoing != NULL);
	*party->outgoing = (struct parcel){.len = len};
	return party->outgoing->bytes;
}

static int transport_send(struct transport *transport, uint64_t peer)
{
	struct party *from = party_of(transport);
	struct party *to = &from->world->parties[peer - 1];
	struct parcel **end = &to->inbox;
	if (to->replica == NULL || (from->connected >> to->number & 1) == 0)
		return -EAGAIN;
	while (*end != NULL)
		end = &(*end)->next;
	*end = from->outgoing;
	from->outgoing = NULL;
	return 0;
}

static int transport_receive(struct transport *transport, struct transport_event *ret_event)
{
	struct party *party = party_of(transport);
	free(party->arrived);
	party->arrived = party->inbox;
	if (party->arrived == NULL)
		return 0;
	party->inbox = party->arrived->next;
	*ret_event = (struct transport_event){
		.type = TRANSPORT_FRAME, .data = party->arrived->bytes, .len = party->arrived->len};
	return 1;
}

static int transport_fd(struct transport *transport)
{
	(void)transport;
	return -1;
}

static bool transport_pending(struct transport *transport)
{
	return party_of(transport)->inbox != NULL;
}

static bool transport_stats(struct transport *transport, uint64_t peer, struct transport_peer_stats *ret)
{
	const struct party *party = party_of(transport);
	*ret = (struct transport_peer_stats){.id = peer};
	if (peer == 0 || peer > SIM_MEMBERS_MAX)
		return false;
	const struct party *other = &party->world->parties[peer - 1];
	ret->connected = other->replica != NULL && (party->connected >> other->number & 1) != 0;
	return true;
}

static int transport_set_peer(struct transport *transport, uint64_t peer, const char *endpoint)
{
	(void)endpoint;
	raft_assert(peer >= 1 && peer <= SIM_MEMBERS_MAX);
	party_of(transport)->connected |= 1u << (peer - 1);
	return 0;
}

static void transport_remove_peer(struct transport *transport, uint64_t peer)
{
	party_of(transport)->connected &= ~(1u << (peer - 1));
}

static const struct transport_ops transport_ops = {
	.close = transport_close,
	.prepare = transport_prepare,
	.send = transport_send,
	.receive = transport_receive,
	.fd = transport_fd,
	.pending = transport_pending,
	.peer_stats = transport_stats,
	.set_peer = transport_set_peer,
	.remove_peer = transport_remove_peer,
};

/* Members ------------------------------------------------------------------------------------------------- */

static struct replica_options options_of(struct world *world, unsigned number)
{
	struct replica_options options = sim_member_options(world->sim, number);
	options.founders = world->members;
	if (number == world->only_in_file) /* the operator has removed the lost members from this member's configuration file */
		options.founders = (struct raft_config){.level = RAFT_LEVEL_MIN,
							.n_members = 1,
							.members = {*raft_config_find(&world->members, number + 1)}};
	options.level_max = SIM_LEVEL_MAX;
	options.seed = sim_random_u64(&world->random);
	options.storage.incarnation = sim_random_u64(&world->random) | 1;
	options.raft.lease = false;
	options.raft.promise_us = 0;
	return options;
}

static void start(struct world *world, unsigned number)
{
	struct party *party = &world->parties[number];
	struct replica_options options = options_of(world, number);
	char message[REPLICATOR_MESSAGE_MAX];
	raft_assert(party->replica == NULL);
	int r = replica_open(&options, &party->files.base, &party->base, &machine, party, world->now_us,
			     &party->replica, message);
	if (r != 0)
		sim_fail(world->sim, "after a recovery member %u does not start: %d %s", number + 1, r, message);
}

static void stop(struct party *party)
{
	party->replica = replica_free(party->replica);
	party->files.n_done = 0;
}

static void run(struct world *world, uint64_t span_us)
{
	for (uint64_t end_us = world->now_us + span_us; world->now_us < end_us;) {
		world->now_us += STEP_US;
		for (unsigned k = 0; k < SIM_MEMBERS_MAX; k++) {
			struct replica *replica = world->parties[k].replica;
			for (unsigned turn = 0; replica != NULL && turn < TURNS_MAX; turn++) {
				int r = replica_process(replica, world->now_us, world->now_us / 1000);
				if (r != 0)
					sim_fail(world->sim, "after a recovery member %u stops: %d", k + 1, r);
				if (replica_deadline_us(replica) > world->now_us && world->parties[k].files.n_done == 0)
					break;
			}
		}
	}
}

static struct replicator_status status_of(const struct world *world, unsigned number)
{
	struct replicator_status status;
	replica_get_status(world->parties[number].replica, &status);
	return status;
}

static int propose(struct world *world, unsigned number)
{
	static const uint8_t bytes[COMMAND_BYTES];
	const struct replicator_command command = {.data = bytes, .size = sizeof bytes};
	return replica_propose(world->parties[number].replica, &command, 1, ++world->ticket, world->now_us,
			       world->now_us / 1000);
}

/* Recovering ---------------------------------------------------------------------------------------------- */

static void put_file(void *arg, const char *name, const uint8_t *bytes, uint64_t size)
{
	(void)copy_put(arg, name, bytes, size);
}

static struct storage *open_storage(struct world *world, struct copy *files, const struct storage_options *options,
				    struct storage_state *ret_state)
{
	char message[STORAGE_MESSAGE_MAX];
	struct storage *storage = NULL;
	int r = storage_open(&files->base, options, &storage, ret_state, message);
	if (r != 0)
		sim_fail(world->sim, "a member cannot be recovered: %d %s", r, message);
	return storage;
}

static void finish(struct storage *storage, const struct storage_write *write)
{
	struct storage_snapshot_progress progress;
	int r = storage_append(storage, write);
	do {
		r = r == 0 ? storage_process(storage, 1) : r;
		raft_assert(r == 0);
		storage_snapshot_written(storage, &progress);
	} while (storage_durable_seq(storage) < write->seq || progress.phase != STORAGE_SNAPSHOT_IDLE);
	raft_assert(progress.result == 0);
}

static void write_snapshot(struct storage *storage, const struct storage_snapshot_begin *begin)
{
	struct storage_snapshot_progress progress;
	static const uint8_t state[1] = {1};
	size_t taken = 0;
	int r = storage_snapshot_begin(storage, begin);
	r = r == 0 ? storage_snapshot_write(storage, state, sizeof state, &taken) : r;
	r = r == 0 ? storage_snapshot_finish(storage) : r;
	raft_assert(r == 0 && taken == sizeof state);
	do {
		r = storage_process(storage, 1);
		raft_assert(r == 0);
		storage_snapshot_written(storage, &progress);
	} while (progress.phase != STORAGE_SNAPSHOT_IDLE);
	raft_assert(progress.result == 0);
}

/* Rewrites the member's data directory as a single-member cluster, as `raftctl recover` does. */
static void recover(struct world *world, unsigned number)
{
	struct party *party = &world->parties[number];
	struct storage_options options = options_of(world, number).storage;
	struct storage_state before, state;
	uint8_t meta[SNAPSHOT_META_SIZE_MAX];
	options.level_max = SIM_LEVEL_MAX;
	storage_free(open_storage(world, &party->files, &options, &before));
	copy_fini(&party->files);
	options.incarnation = sim_random_u64(&world->random) | 1;
	struct storage *storage = open_storage(world, &party->files, &options, &state);
	struct raft_config config = {.level = before.level > RAFT_LEVEL_MIN ? before.level : RAFT_LEVEL_MIN,
				     .n_members = 1};
	config.members[0] = *raft_config_find(&world->members, number + 1);
	config.members[0].incarnation = options.incarnation;
	config.members[0].role = RAFT_MEMBER_VOTER;
	uint64_t index = before.last_index + RAFT_RECOVERY_GAP;
	raft_config_identify(&config, options.incarnation, index);
	const struct storage_snapshot_begin begin = {.index = index,
						     .term = before.term,
						     .config_index = index,
						     .config = meta,
						     .config_size = snapshot_meta_encode(1, &config, meta),
						     .level = config.level};
	write_snapshot(storage, &begin);
	storage_raise_level(storage, config.level);
	const struct storage_write write = {
		.seq = 1, .term = before.term, .commit = index, .reset_index = index, .reset_term = before.term};
	finish(storage, &write);
	storage_free(storage);
	party->files.n_done = 0;
}

/* Checks ---------------------------------------------------------------------------------------------------- */

static void lead(struct world *world, unsigned survivor)
{
	uint64_t end_us = world->now_us + PATIENCE_US;
	while (status_of(world, survivor).role != RAFT_LEADER && world->now_us < end_us)
		run(world, STEP_US);
	if (status_of(world, survivor).role != RAFT_LEADER)
		sim_fail(world->sim, "recovered member %u does not lead", survivor + 1);
}

static void serve_beside(struct world *world, unsigned survivor)
{
	for (uint64_t end_us = world->now_us + BESIDE_US; world->now_us < end_us;) {
		uint64_t commit = status_of(world, survivor).commit;
		int r = propose(world, survivor);
		run(world, 10 * STEP_US);
		if (r != 0 || status_of(world, survivor).commit <= commit)
			sim_fail(world->sim, "recovered member %u does not take writes beside former members: %d",
				 survivor + 1, r);
		if (replica_failed_checks(world->parties[survivor].replica) != 0)
			sim_fail(world->sim, "recovered member %u is not ready beside former members", survivor + 1);
	}
	for (unsigned k = 0; k < SIM_MEMBERS_MAX; k++) {
		if (k == survivor || world->parties[k].replica == NULL)
			continue;
		if (!status_of(world, k).former || propose(world, k) == 0)
			sim_fail(world->sim, "member %u has the data from before a recovery, and does not know it",
				 k + 1);
	}
}

static void add_empty(struct world *world, unsigned survivor, unsigned number)
{
	struct party *party = &world->parties[number];
	const struct raft_config_member *member = raft_config_find(&world->members, number + 1);
	const struct replicator_change add = {.type = REPLICATOR_ADD,
					      .id = number + 1,
					      .peer = member->peer_endpoint,
					      .client = member->client_endpoint};
	uint64_t index, end_us = world->now_us + PATIENCE_US;
	unsigned n_voters = status_of(world, survivor).n_voters;
	stop(party);
	copy_fini(&party->files);
	start(world, number);
	while (replica_change(world->parties[survivor].replica, &add, world->now_us, world->now_us / 1000, &index) !=
		       0 &&
	       world->now_us < end_us)
		run(world, 10 * STEP_US);
	while (status_of(world, survivor).n_voters <= n_voters && world->now_us < end_us)
		run(world, 10 * STEP_US);
	if (status_of(world, survivor).n_voters <= n_voters)
		sim_fail(world->sim, "member %u does not join the recovered cluster", number + 1);
}

/* Copies the data directories of the healthy voters, and picks the member to recover. Returns false if there are fewer than two such
 * voters. */
static bool copy_members(struct world *world, unsigned *ret_survivor)
{
	unsigned with_data[SIM_MEMBERS_MAX], n = 0;
	for (unsigned k = 0; k < SIM_MEMBERS_MAX; k++) {
		struct party *party = &world->parties[k];
		party->world = world;
		party->number = k;
		party->base.ops = &transport_ops;
		copy_init(&party->files);
	}
	for (unsigned k = 0; k < world->members.n_members; k++) {
		unsigned number = (unsigned)world->members.members[k].id - 1;
		const struct sim_member *member = &world->sim->members[number];
		if (!member->up || world->members.members[k].role != RAFT_MEMBER_VOTER ||
		    sim_platter_excused(member->disk_files))
			continue;
		sim_platter_each(member->disk_files, put_file, &world->parties[number].files);
		with_data[n++] = number;
	}
	if (n > 0)
		*ret_survivor = with_data[sim_random_below(&world->random, n)];
	return n >= 2;
}

static bool find_members(const struct sim *sim, struct raft_config *ret)
{
	for (unsigned k = 0; k < sim_members(sim); k++) {
		struct replicator_status status;
		uint64_t index;
		if (!sim->members[k].up)
			continue;
		replica_get_status(sim->members[k].replica, &status);
		const struct raft_config *config = raft_config_in_force(replica_core(sim->members[k].replica), &index);
		if (status.role != RAFT_LEADER || config == NULL)
			continue;
		*ret = *config;
		ret->keys = NULL; /* a configuration file contains no access keys */
		ret->keys_size = 0;
		return true;
	}
	return false;
}

void sim_recovery(struct sim *sim)
{
	struct world *world = calloc(1, sizeof *world);
	unsigned survivor = 0;
	raft_assert(world != NULL);
	world->sim = sim;
	world->random = (struct sim_random){sim->plan.seed ^ STREAM};
	world->now_us = sim->now_us;
	world->only_in_file = SIM_MEMBERS_MAX;
	if (sim_random_below(&world->random, EVERY) == 0 && find_members(sim, &world->members) &&
	    copy_members(world, &survivor)) {
		sim_note(sim, "recovery of %u", survivor + 1);
		world->only_in_file = sim_random_below(&world->random, 2) == 0 ? survivor : SIM_MEMBERS_MAX;
		recover(world, survivor);
		start(world, survivor);
		lead(world, survivor);
		for (unsigned k = 0; k < SIM_MEMBERS_MAX; k++)
			if (k != survivor && world->parties[k].files.n_files > 0)
				start(world, k);
		serve_beside(world, survivor);
		for (unsigned k = 0; k < SIM_MEMBERS_MAX; k++)
			if (k != survivor && world->parties[k].replica != NULL)
				add_empty(world, survivor, k);
		sim->counts.recoveries++;
	}
	for (unsigned k = 0; k < SIM_MEMBERS_MAX; k++) {
		stop(&world->parties[k]);
		copy_fini(&world->parties[k].files);
	}
	free(world);
}
