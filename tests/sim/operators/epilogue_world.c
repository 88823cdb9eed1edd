/* Runs the processes, network and disks of an epilogue. epilogue.h describes this world. */
#include "tests/sim/operators/epilogue.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "daemon/raft/snapshot_meta.h"
#include "daemon/storage/snapshots/snapshots.h"
#include "kv/store/snapshots/snapshot_stream.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ITERATIONS_MAX 10u
#define CONNECT_STEPS 8u /* the number of steps between attempts to open a missing connection */
#define COMMAND_BYTES 20u
#define KEY "epilogue"
#define TERM_GAP 100000U		    /* as in daemon/replicator/recovery/origin.h */
#define RESTORE_GAP UINT64_C(1000000000000) /* as in daemon/raftctl/verbs/repair/restore.c */

struct packet {
	struct packet *next;
	struct transport_event event;
	uint8_t bytes[];
};

/* The state machine: a store whose snapshots are loaded as raftd loads them. The main run has already checked its contents. */

static void apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	struct process *process = arg;
	if (kv_store_apply(process->store, index, time_ms, data, size).status == KV_OK && ticket != 0)
		process->world->completed_id = ticket;
}

static void ignore_failure(void *arg, uint64_t ticket, int why)
{
	(void)arg, (void)ticket, (void)why;
}

static void on_readable(void *arg, uint64_t ticket)
{
	const struct process *process = arg;
	process->world->completed_id = ticket;
	process->world->read_number = process_number(process);
}

static void report(void *arg, const struct replicator_event *event)
{
	const struct process *process = arg;
	sim_note(process->world->sim, "epilogue at %" PRIu64 ": %" PRIu64 "%s: %s", process->world->now_us, process->id,
		 process->is_former ? " (former)" : "", event->text);
}

static void *take_snapshot(void *arg)
{
	struct process *process = arg;
	process->snapshot = kv_store_snapshot(process->store);
	raft_assert(process->snapshot != NULL);
	return kv_snapshot_stream_new(process->snapshot);
}

static size_t read_state(void *arg, void *stream, uint8_t *buf, size_t capacity)
{
	(void)arg;
	return kv_snapshot_stream_read(stream, buf, capacity);
}

static void free_snapshot(void *arg, void *stream)
{
	kv_snapshot_stream_free(stream);
	kv_snapshot_free(((struct process *)arg)->snapshot);
}

static int begin_state(void *arg, uint64_t index)
{
	struct process *process = arg;
	struct kv_stats stats;
	process->loader = kv_store_load_new();
	raft_assert(process->loader != NULL);
	kv_store_stats(process->store, &stats);
	kv_store_load_between(process->loader, stats.applied, index);
	return 0;
}

static int feed_state(void *arg, const uint8_t *buf, size_t len)
{
	struct process *process = arg;
	int r = kv_store_load_feed(process->loader, buf, len);
	if (r != KV_LOAD_OK && process->world->sim->counts.spoilt_states == 0)
		sim_fail(process->world->sim, "epilogue: member %" PRIu64 " refuses a snapshot: %s", process->id, kv_load_result_name(r));
	return r == KV_LOAD_OK ? 0 : -EBADMSG;
}

static int end_state(void *arg, bool success)
{
	struct process *process = arg;
	struct kv_store *store = NULL;
	int r = success ? kv_store_load_finish(process->loader, &store) : KV_LOAD_OK;
	process->loader = kv_store_load_free(process->loader);
	if (store != NULL) {
		kv_store_free(process->store);
		process->store = store;
	}
	return r == KV_LOAD_OK ? 0 : -EBADMSG;
}

static const struct replicator_machine machine = {
	.apply = apply,
	.dropped = ignore_failure,
	.readable = on_readable,
	.unreadable = ignore_failure,
	.log = report,
	.snapshot_take = take_snapshot,
	.snapshot_read = read_state,
	.snapshot_free = free_snapshot,
	.restore_begin = begin_state,
	.restore_feed = feed_state,
	.restore_end = end_state,
};

/* The network. A frame arrives in the receiver's next loop iteration. ----------------------------------------- */

static struct process *process_of(struct transport *transport)
{
	return (struct process *)transport;
}

static struct process_link *link_to(struct transport *transport, uint64_t peer)
{
	raft_assert(peer >= 1 && peer <= SIM_MEMBERS_MAX);
	return &process_of(transport)->links[peer - 1];
}

static struct packet *packet_new(enum transport_event_type type, uint64_t peer, size_t len)
{
	struct packet *packet = malloc(sizeof *packet + len);
	raft_assert(packet != NULL);
	*packet = (struct packet){.event = {.type = type, .peer = peer, .data = packet->bytes, .len = len}};
	return packet;
}

static void deliver(struct process *to, struct packet *packet)
{
	struct packet **end = &to->inbox;
	while (*end != NULL)
		end = &(*end)->next;
	*end = packet;
}

struct process *world_find_listener(struct world *world, const char *endpoint)
{
	for (struct process *process = world->processes; process < world->processes + world->n_processes; process++)
		if (process->replica != NULL && strcmp(raft_config_find(&process->file, process->id)->peer_endpoint, endpoint) == 0)
			return process;
	return NULL;
}

static void connect_links(struct process *process)
{
	for (unsigned k = 0; k < SIM_MEMBERS_MAX; k++) {
		struct process_link *link = &process->links[k];
		if (link->connected != NULL || link->endpoint[0] == '\0')
			continue;
		link->connected = world_find_listener(process->world, link->endpoint);
		if (link->connected != NULL)
			deliver(process, packet_new(TRANSPORT_PEER_UP, k + 1, 0));
	}
}

static void close_links(struct process *process, const struct process *stopped)
{
	for (unsigned k = 0; k < SIM_MEMBERS_MAX; k++) {
		if (process->links[k].connected != stopped)
			continue;
		process->links[k].connected = NULL;
		deliver(process, packet_new(TRANSPORT_PEER_DOWN, k + 1, 0));
	}
}

static void transport_close(struct transport *transport)
{
	struct process *process = process_of(transport);
	memset(process->links, 0, sizeof process->links);
	for (unsigned k = 0; k < process->world->n_processes; k++)
		close_links(&process->world->processes[k], process);
	while (process->inbox != NULL) {
		struct packet *next = process->inbox->next;
		free(process->inbox);
		process->inbox = next;
	}
	free(process->arrived);
	free(process->outgoing);
	process->arrived = process->outgoing = NULL;
}

static uint8_t *transport_prepare(struct transport *transport, size_t len)
{
	struct process *process = process_of(transport);
	free(process->outgoing);
	process->outgoing = packet_new(TRANSPORT_FRAME, 0, len);
	return process->outgoing->bytes;
}

static int transport_send(struct transport *transport, uint64_t peer)
{
	struct process *from = process_of(transport);
	struct process *to = link_to(transport, peer)->connected;
	if (to == NULL)
		return -EAGAIN;
	if (from->is_mute)
		return 0;
	deliver(to, from->outgoing);
	from->outgoing = NULL;
	return 0;
}

static int transport_receive(struct transport *transport, struct transport_event *ret_event)
{
	struct process *process = process_of(transport);
	free(process->arrived);
	process->arrived = process->inbox;
	if (process->arrived == NULL)
		return 0;
	process->inbox = process->arrived->next;
	*ret_event = process->arrived->event;
	return 1;
}

static bool transport_pending(struct transport *transport)
{
	return process_of(transport)->inbox != NULL;
}

static bool transport_stats(struct transport *transport, uint64_t peer, struct transport_peer_stats *ret)
{
	*ret = (struct transport_peer_stats){.id = peer};
	if (peer == 0 || peer > SIM_MEMBERS_MAX)
		return false;
	ret->connected = link_to(transport, peer)->connected != NULL;
	return true;
}

static int transport_set_peer(struct transport *transport, uint64_t peer, const char *endpoint)
{
	struct process_link *link = link_to(transport, peer);
	if (strcmp(link->endpoint, endpoint) != 0) {
		(void)snprintf(link->endpoint, sizeof link->endpoint, "%s", endpoint);
		link->connected = NULL;
	}
	return 0;
}

static void transport_remove_peer(struct transport *transport, uint64_t peer)
{
	*link_to(transport, peer) = (struct process_link){.connected = NULL};
}

static const struct transport_ops transport_ops = {
	.close = transport_close,
	.prepare = transport_prepare,
	.send = transport_send,
	.send_control = transport_send,
	.receive = transport_receive,
	.pending = transport_pending,
	.peer_stats = transport_stats,
	.set_peer = transport_set_peer,
	.remove_peer = transport_remove_peer,
};

/* Processes ----------------------------------------------------------------------------------------------- */

struct process *world_add_process(struct world *world, uint64_t id)
{
	raft_assert(world->n_processes < EPILOGUE_PROCESSES_MAX);
	struct process *process = &world->processes[world->n_processes++];
	*process = (struct process){.base.ops = &transport_ops, .world = world, .id = id, .file = world->file};
	copy_init(&process->directory);
	return process;
}

void world_give_address(struct world *world, struct raft_config *file, uint64_t id)
{
	const struct raft_config_member *known = raft_config_find(file, id);
	struct raft_config_member member = known != NULL ? *known : (struct raft_config_member){.id = id, .role = RAFT_MEMBER_JOINING};
	(void)snprintf(member.peer_endpoint, sizeof member.peer_endpoint, "tcp://new-%u:7401", ++world->n_addresses);
	bool is_set = raft_config_set(file, &member);
	raft_assert(is_set);
}

static uint64_t read_clock_us(void *arg, clockid_t clock)
{
	(void)clock;
	return ((const struct process *)arg)->world->now_us;
}

static struct replica_options options_of(struct process *process)
{
	struct world *world = process->world;
	struct replica_options options = sim_member_options(world->sim, (unsigned)process->id - 1);
	options.read_clock_us = read_clock_us;
	options.file_config = process->file;
	options.also_peer[0] = '\0';
	options.level_max = (unsigned)world->sim->plan.level_max;
	options.raft.seed = sim_random_u64(&world->random);
	options.storage.incarnation = sim_random_u64(&world->random) | 1;
	options.raft.lease = false;
	options.raft.promise_us = 0;
	return options;
}

void process_start(struct process *process)
{
	struct world *world = process->world;
	struct replica_options options = options_of(process);
	const char *endpoint = raft_config_find(&process->file, process->id)->peer_endpoint;
	char message[REPLICATOR_MESSAGE_MAX];
	raft_assert(process->replica == NULL && world_find_listener(world, endpoint) == NULL);
	sim_note(world->sim, "epilogue at %" PRIu64 ": %" PRIu64 " starts at %s", world->now_us, process->id, endpoint);
	process->n_starts++;
	process->store = kv_store_new();
	raft_assert(process->store != NULL);
	int r = replica_open(&options, &process->directory.base, &process->base, &machine, process, &process->replica, message);
	if (r != 0)
		sim_fail(world->sim, "epilogue: member %" PRIu64 " does not start: %d %s", process->id, r, message);
}

void process_stop(struct process *process)
{
	process->replica = replica_free(process->replica);
	process->loader = kv_store_load_free(process->loader);
	process->store = kv_store_free(process->store);
	process->directory.n_done = 0;
}

static bool has_work(const struct process *process)
{
	return process->replica != NULL &&
	       (process->inbox != NULL || process->directory.n_done > 0 || replica_deadline_us(process->replica) <= process->world->now_us);
}

static void run_iteration(struct process *process)
{
	const struct world *world = process->world;
	int r = replica_process(process->replica, world->now_us, world->now_us / 1000);
	if (r == REPLICATOR_E_REMOVED && process->is_former)
		process_stop(process);
	else if (r != 0)
		sim_fail(world->sim, "epilogue: member %" PRIu64 " stops: %s", process->id, replicator_result_name(r));
}

void world_run(struct world *world, uint64_t span_us)
{
	for (uint64_t end_us = world->now_us + span_us; world->now_us < end_us; world->n_steps++) {
		world->now_us += EPILOGUE_STEP_US;
		for (unsigned k = 0; k < world->n_processes; k++) {
			struct process *process = &world->processes[k];
			if (process->replica == NULL)
				continue;
			if ((world->n_steps + k) % CONNECT_STEPS == 0)
				connect_links(process);
			for (unsigned n_iterations = 0; n_iterations < ITERATIONS_MAX && has_work(process); n_iterations++)
				run_iteration(process);
		}
	}
}

struct replicator_status process_status(const struct process *process)
{
	struct replicator_status status;
	replicator_get_status(process->replica, &status, sizeof status);
	return status;
}

int process_propose(struct process *process)
{
	static const uint8_t bytes[COMMAND_BYTES];
	const struct replicator_command command = {.data = bytes, .size = sizeof bytes};
	struct world *world = process->world;
	int r = replicator_propose(process->replica, &command, 1, ++world->ticket);
	run_iteration(process);
	return r;
}

/* Each write opens a session of its own, whose id is the index of the entry before the write. */
int process_write(struct process *process, uint64_t number)
{
	uint8_t value[sizeof number], bytes[2][2 * KV_COMMAND_HEADER_SIZE];
	struct replicator_command encoded[2];
	const struct kv_command commands[] = {{.operation = KV_REGISTER},
					      {.operation = KV_PUT,
					       .session = process_status(process).last_index + 1,
					       .sequence = 1,
					       .key = (const uint8_t *)KEY,
					       .key_size = sizeof KEY - 1,
					       .value = value,
					       .value_size = sizeof value}};
	put_le64(value, number);
	for (unsigned k = 0; k < 2; k++) {
		kv_command_encode(&commands[k], bytes[k]);
		encoded[k] = (struct replicator_command){.data = bytes[k], .size = (uint32_t)kv_command_size(&commands[k])};
	}
	process->world->ticket += 2;
	int r = replicator_propose(process->replica, encoded, 2, process->world->ticket - 1);
	run_iteration(process);
	return r;
}

int process_read(struct process *process)
{
	int r = replicator_read(process->replica, ++process->world->ticket);
	run_iteration(process);
	return r;
}

uint64_t process_number(const struct process *process)
{
	struct kv_value value;
	return kv_store_get(process->store, (const uint8_t *)KEY, sizeof KEY - 1, &value) ? get_le64(value.data) : 0;
}

int process_change(struct process *process, enum replicator_change_type type, uint64_t id)
{
	const struct world *world = process->world;
	const struct raft_config_member *member = raft_config_find(&world->file, id);
	const struct replicator_change change = {.type = type, .id = id, .peer = member->peer_endpoint, .client = member->client_endpoint};
	uint64_t index;
	int r = replica_change(process->replica, &change, &index);
	run_iteration(process);
	return r;
}

/* Directories of new clusters ----------------------------------------------------------------------------- */

static struct storage *open_storage(struct world *world, struct copy *files, const struct storage_options *options,
				    struct storage_state *ret_state)
{
	char message[STORAGE_MESSAGE_MAX];
	struct storage *storage = NULL;
	int r = storage_open(&files->base, options, &storage, ret_state, message);
	if (r != 0)
		sim_fail(world->sim, "epilogue: a member cannot be recovered: %d %s", r, message);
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

/* Writes the state of an empty store, which is older than that of every member. */
static void write_snapshot(struct storage *storage, const struct storage_snapshot_begin *begin)
{
	struct storage_snapshot_progress progress;
	struct process empty = {.store = kv_store_new()};
	void *stream = take_snapshot(&empty);
	uint8_t state[1024];
	size_t size = read_state(&empty, stream, state, sizeof state), consumed = 0;
	free_snapshot(&empty, stream);
	kv_store_free(empty.store);
	int r = storage_snapshot_begin(storage, begin);
	r = r == 0 ? storage_snapshot_write(storage, state, size, &consumed) : r;
	r = r == 0 ? storage_snapshot_finish(storage) : r;
	raft_assert(r == 0 && consumed == size);
	do {
		r = storage_process(storage, 1);
		raft_assert(r == 0);
		storage_snapshot_written(storage, &progress);
	} while (progress.phase != STORAGE_SNAPSHOT_IDLE);
	raft_assert(progress.result == 0);
}

static void bootstrap_cluster(struct process *process, bool is_restore, uint64_t identity)
{
	struct storage_options options = options_of(process).storage;
	struct storage_state before, state;
	uint8_t meta[SNAPSHOT_META_SIZE_MAX];
	options.level_max = options_of(process).level_max;
	storage_free(open_storage(process->world, &process->directory, &options, &before));
	copy_fini(&process->directory);
	struct storage *storage = open_storage(process->world, &process->directory, &options, &state);
	/* As raftctl does, the new cluster takes the highest level that its file allows. */
	unsigned limit = options_of(process).level_limit;
	struct raft_config config = {.level = limit == 0 ? options.level_max : limit > before.level ? limit : before.level};
	if (!is_restore)
		config.origin = (struct raft_origin){.recovered_incarnation = before.incarnation, .recovered_identity = identity};
	for (unsigned k = 0; k < process->file.n_members; k++) {
		struct raft_config_member member = process->file.members[k];
		bool is_self = member.id == process->id;
		member.incarnation = is_self ? options.incarnation : 0;
		member.role = is_self ? RAFT_MEMBER_VOTER : RAFT_MEMBER_JOINING;
		if (is_self || is_restore)
			config.members[config.n_members++] = member;
	}
	uint64_t index = before.last_index + (is_restore ? RESTORE_GAP : RAFT_RECOVERY_GAP);
	uint64_t term = is_restore ? 1 : before.term;
	raft_config_begin(&config, options.incarnation, process->file.n_members);
	const struct storage_snapshot_begin begin = {.index = index,
						     .term = term,
						     .config_index = index,
						     .config = meta,
						     .config_size = snapshot_meta_encode(1, &config, meta),
						     .level = config.level};
	write_snapshot(storage, &begin);
	storage_raise_level(storage, config.level);
	const struct storage_write write = {.seq = 1, .term = term + TERM_GAP, .commit = index, .reset_index = index, .reset_term = term};
	finish(storage, &write);
	storage_free(storage);
	process->directory.n_done = 0;
}

void process_recover(struct process *process)
{
	process_start(process);
	uint64_t identity = replica_config(process->replica)->identity;
	process_stop(process);
	bootstrap_cluster(process, false, identity);
}

void process_restore(struct process *process)
{
	bootstrap_cluster(process, true, 0);
}
