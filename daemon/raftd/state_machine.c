#include "daemon/raftd/state_machine.h"

#include "common/base/assert.h"
#include "common/base/byte_slice.h"
#include "daemon/raftd/operations/manager.h"
#include "kv/format/http_layout.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

/* Records the state hash each time the log index reaches a multiple of KV_MARK_ENTRIES, so that members can be compared. The hash is
 * taken just before the first command at or after that multiple, because all members have the same state there. */
static void record_state_hash(struct machine *machine, uint64_t index)
{
	uint64_t mark = index / KV_MARK_ENTRIES * KV_MARK_ENTRIES;
	struct kv_stats stats;
	if (mark == machine->mark_passed)
		return;
	machine->mark_passed = mark;
	kv_store_stats(machine->member->store, &stats);
	if (stats.applied >= mark)
		/* The state hash at index `mark` is unknown, because the store was loaded from a snapshot that already includes that
		 * entry. */
		return;
	machine->mark_index = mark;
	machine->mark_hash = kv_store_hash(machine->member->store);
}

static void apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	struct machine *machine = arg;
	record_state_hash(machine, index);
	kv_store_on_progress(machine->member->store, service_watchdog_ping); /* A snapshot may have replaced the store. */
	uint64_t effort_before = kv_store_effort(machine->member->store);
	struct kv_reply reply = kv_store_apply(machine->member->store, index, time_ms, data, size);
	if (ticket != 0)
		writes_applied(machine->writes, ticket, &reply, kv_store_effort(machine->member->store) - effort_before);
}

static void ahead(void *arg, const struct replicator_command *commands, uint32_t n)
{
	struct machine *machine = arg;
	struct kv_expected expected[REPLICATOR_AHEAD_MAX];
	_Static_assert(REPLICATOR_AHEAD_MAX <= KV_EXPECTED_MAX, "the store takes them all");
	for (uint32_t k = 0; k < n; k++)
		expected[k] = (struct kv_expected){commands[k].data, commands[k].size};
	kv_store_expect(machine->member->store, expected, n);
}

static bool turn_over(void *arg)
{
	const struct member *member = ((const struct machine *)arg)->member;
	return kv_store_effort(member->store) - member->effort_before >= WORK_BUDGET;
}

static void dropped(void *arg, uint64_t ticket, int why)
{
	writes_dropped(((struct machine *)arg)->writes, ticket, why);
}

static void unreadable(void *arg, uint64_t ticket, int why)
{
	reads_confirmed(((struct machine *)arg)->reads, ticket, why);
}

static void readable(void *arg, uint64_t ticket)
{
	unreadable(arg, ticket, 0);
}

static void received(void *arg, uint64_t from, const uint8_t *data, uint32_t size)
{
	cache_space_receive(((struct machine *)arg)->cache_space, from, data, size);
}

static uint64_t state_hash(void *arg)
{
	return kv_store_hash(((const struct machine *)arg)->member->store);
}

static void log_event(void *arg, const struct replicator_event *event)
{
	struct service_fields fields = {.term = event->term,
					.role = raft_role_name(event->role),
					.leader = event->leader,
					.index = event->index,
					.peer = event->peer};
	(void)arg;
	if (strcmp(event->name, "slow-turn") == 0)
		/* raftd drops the "slow-turn" warning, because it limits the work per event loop iteration itself. The warning is meant for
		 * other users of the replicator. */
		return;
	if (event->lasts)
		service_log_lasting(event->level, event->name, &fields, "%s", event->text);
	else
		service_log_fields(event->level, event->name, &fields, "%s", event->text);
}

static void starting(void *arg, uint64_t read_bytes, uint64_t bytes_max)
{
	(void)arg;
	manager_report_progress(read_bytes, bytes_max);
}

/* Snapshots -------------------------------------------------------------------------------------------- */

struct taken_snapshot {
	struct kv_snapshot *snapshot;
	struct kv_snapshot_stream *stream;
};

static void snapshot_free(void *arg, void *opaque)
{
	struct machine *machine = arg;
	struct taken_snapshot *taken = opaque;
	if (taken == NULL)
		return;
	kv_snapshot_stream_free(taken->stream);
	kv_snapshot_discard(taken->snapshot, &machine->limit->garbage);
	free(taken);
}

static void *snapshot_take(void *arg)
{
	struct machine *machine = arg;
	struct taken_snapshot *taken = calloc(1, sizeof *taken);
	if (taken == NULL)
		return NULL;
	taken->snapshot = kv_store_snapshot(machine->member->store);
	taken->stream = taken->snapshot != NULL ? kv_snapshot_stream_new(taken->snapshot) : NULL;
	if (taken->stream != NULL)
		return taken;
	snapshot_free(arg, taken);
	return NULL;
}

static size_t snapshot_read(void *arg, void *opaque, uint8_t *buf, size_t capacity)
{
	(void)arg;
	return kv_snapshot_stream_read(((struct taken_snapshot *)opaque)->stream, buf, capacity);
}

/* Starts loading a snapshot. Its state must include no entry after `index`, and all applied entries unless the cluster was restored. */
static int restore_begin(void *arg, uint64_t index)
{
	struct machine *machine = arg;
	struct kv_stats stats;
	raft_assert(machine->limit->loader == NULL);
	machine->limit->loader = kv_store_load_new();
	if (machine->limit->loader == NULL)
		return -ENOMEM;
	kv_store_stats(machine->member->store, &stats);
	kv_store_load_between(machine->limit->loader, stats.applied, index);
	kv_store_load_limit(machine->limit->loader, machine->limit->capacity_bytes);
	return 0;
}

/* Converts a result of the snapshot loader to 0 or a negative errno. Logs the reason and the offset of a failure. */
static int check_loaded(struct limit *limit, int result)
{
	if (result == KV_LOAD_OK)
		return 0;
	if (result == KV_LOAD_MEMORY)
		limit_check_snapshot(limit);
	service_log_lasting(LOG_CRIT, "snapshot-refused", NULL, "rejected a snapshot at byte %llu: %s",
			    (unsigned long long)kv_store_load_offset(limit->loader), kv_load_result_name(result));
	return result == KV_LOAD_MEMORY ? -ENOMEM : result == KV_LOAD_VERSION ? -EPROTONOSUPPORT : -EBADMSG;
}

static int restore_feed(void *arg, const uint8_t *buf, size_t len)
{
	struct limit *limit = ((struct machine *)arg)->limit;
	limit_follow_heap();
	return check_loaded(limit, kv_store_load_feed(limit->loader, buf, len));
}

static int restore_end(void *arg, bool success)
{
	struct machine *machine = arg;
	struct limit *limit = machine->limit;
	struct kv_store *store = NULL;
	int r = success ? check_loaded(limit, kv_store_load_finish(limit->loader, &store)) : 0;
	limit->loader = kv_store_load_free(limit->loader);
	if (store != NULL) {
		kv_store_discard(machine->member->store, &limit->garbage);
		machine->member->store = store;
		machine->member->effort_before = kv_store_effort(store);
		/* Forget the recorded state hash, because loading the snapshot may have skipped an index at which a newer hash should
		 * have been recorded. */
		machine->mark_index = machine->mark_passed = 0;
	}
	return r;
}

uint64_t machine_lag_ms(void *arg, uint64_t time_ms)
{
	return kv_store_lag_ms(((struct machine *)arg)->member->store, time_ms);
}

/* Blocks a rise of the feature level while a host holds the restart lock. That host's upgrade may still fail, and a higher level would
 * prevent the rollback. */
bool machine_holds_level(void *arg)
{
	struct kv_value turn;
	const struct bytes key = bytes_of(KV_RESTART_TURN_KEY);
	return kv_store_get(((struct machine *)arg)->member->store, key.data, key.size, &turn);
}

const struct replicator_machine machine_functions = {
	.size = sizeof(struct replicator_machine),
	.apply = apply,
	.dropped = dropped,
	.readable = readable,
	.unreadable = unreadable,
	.log = log_event,
	.snapshot_take = snapshot_take,
	.snapshot_read = snapshot_read,
	.snapshot_free = snapshot_free,
	.restore_begin = restore_begin,
	.restore_feed = restore_feed,
	.restore_end = restore_end,
	.state_hash = state_hash,
	.starting = starting,
	.turn_over = turn_over,
	.ahead = ahead,
	.received = received,
};
