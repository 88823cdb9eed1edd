/*
 * Checks how watchers are treated after a backup is restored. The restored cluster is a single store with an in-memory log, separate
 * from the run. The run's watchers ask it for the changes after their positions, most of which lie in entries that the restore has lost.
 *
 * A watcher positioned exactly at the backup must receive every later change. Every other watcher must be told that its history is
 * unavailable.
 */
#include "tests/sim/clients/watchers.h"

#include "tests/sim/operators/operator.h"

#include "common/base/assert.h"
#include "kv/store/snapshots/snapshot_stream.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ENTRIES 8u
#define COMMAND_MAX (KV_COMMAND_HEADER_SIZE + SIM_KEY_SIZE + 1)

struct restored {
	struct sim *sim;
	struct kv_store *store;
	uint64_t backup; /* last log index contained in the backup */
	uint64_t begin;	 /* log index just before the restored cluster's first entry */
	struct raft_entry log[ENTRIES];
	uint8_t commands[ENTRIES][COMMAND_MAX];
	struct kv_event events[ENTRIES]; /* the change that each log entry made to a key; its kind is 0 if the entry changed nothing */
};

static int read_log(void *arg, uint64_t first_index, struct raft_entry *ret_entries, uint32_t max_entries, uint64_t bytes_max,
		    uint32_t *ret_n)
{
	const struct restored *restored = arg;
	(void)bytes_max; /* this test's log entries are too small to reach bytes_max */
	raft_assert(first_index > restored->begin && first_index <= restored->begin + ENTRIES);
	uint64_t from = first_index - restored->begin - 1;
	*ret_n = max_entries < ENTRIES - from ? max_entries : (uint32_t)(ENTRIES - from);
	memcpy(ret_entries, restored->log + from, *ret_n * sizeof *ret_entries);
	return 0;
}

/* Loads the backup into a new store, as a member does when it starts after `raftctl restore`. */
static void load(struct restored *restored, const uint8_t *bytes, size_t size)
{
	struct kv_store_loader *loader = kv_store_load_new();
	raft_assert(loader != NULL);
	kv_store_load_between(loader, 0, restored->begin);
	int r = kv_store_load_feed(loader, bytes, size);
	r = r == KV_LOAD_OK ? kv_store_load_finish(loader, &restored->store) : r;
	kv_store_load_free(loader);
	if (r != KV_LOAD_OK)
		sim_fail(restored->sim, "the backup of entry %" PRIu64 " cannot be restored: %s", restored->backup, kv_load_result_name(r));
}

/* Applies random puts and deletes of watched keys to the restored store. */
static void write_keys(struct restored *restored, struct sim_random *random)
{
	for (unsigned k = 0; k < ENTRIES; k++) {
		uint8_t key[SIM_KEY_SIZE], value = (uint8_t)k, *bytes = restored->commands[k];
		uint64_t index = restored->begin + 1 + k;
		struct kv_command command = {.operation = KV_PUT, .key = key, .key_size = SIM_KEY_SIZE};
		struct kv_value old;
		sim_key_name((unsigned)sim_random_below(random, restored->sim->plan.keys), key);
		if (sim_random_below(random, 3) == 0) {
			command.operation = KV_DELETE;
		} else {
			command.value = &value;
			command.value_size = 1;
		}
		kv_command_encode(&command, bytes);
		restored->log[k] =
			(struct raft_entry){.type = RAFT_ENTRY_COMMAND, .data = bytes, .size = (uint32_t)kv_command_size(&command)};
		if (command.operation == KV_PUT || kv_store_get(restored->store, key, SIM_KEY_SIZE, &old))
			restored->events[k] = (struct kv_event){.index = index,
								.kind = command.operation == KV_PUT ? KV_EVENT_PUT : KV_EVENT_DELETE,
								.key = bytes + KV_COMMAND_HEADER_SIZE,
								.key_size = SIM_KEY_SIZE};
		(void)kv_store_apply(restored->store, index, 0, bytes, restored->log[k].size);
	}
}

static void check_events(const struct restored *restored, const struct kv_watch *watch, struct kv_watch_page page)
{
	struct kv_event event;
	for (unsigned k = 0; k < ENTRIES; k++) {
		const struct kv_event *wanted = &restored->events[k];
		if (wanted->kind == 0 || !sim_watch_selects(watch, wanted->key, wanted->key_size))
			continue;
		if (!kv_watch_event_decode(&page, &event) || event.index != wanted->index || event.kind != wanted->kind ||
		    event.key_size != wanted->key_size || memcmp(event.key, wanted->key, event.key_size) != 0)
			sim_fail(restored->sim, "after a restore a watcher does not learn what entry %" PRIu64 " did to a key",
				 wanted->index);
	}
	if (page.count > 0)
		sim_fail(restored->sim, "after a restore a watcher receives %u changes that never happened", page.count);
}

static void check_watch(const struct restored *restored, const struct kv_watch *watch, uint8_t *data)
{
	const struct changes_source source = {.store = restored->store,
					      .first_index = restored->begin + 1,
					      .applied = restored->begin + ENTRIES,
					      .read_log = read_log,
					      .arg = (void *)(uintptr_t)restored};
	struct kv_watch_page page;
	bool knows_backup = watch->position.after == restored->backup && watch->position.skip == 0;
	size_t size = changes_write_page(&source, watch, data);
	bool valid = kv_watch_page_decode(data, size, &page);
	raft_assert(valid);
	bool rejected = page.begin > page.position.after;
	if (rejected == knows_backup)
		sim_fail(restored->sim, "after a restore of entry %" PRIu64 " a watcher at entry %" PRIu64 ", %u is %s", restored->backup,
			 watch->position.after, watch->position.skip, rejected ? "refused" : "told what follows");
	if (!rejected)
		check_events(restored, watch, page);
	restored->sim->counts.watchers_restored++;
}

void sim_watchers_restored(struct sim *sim, uint64_t applied, const uint8_t *bytes, size_t size)
{
	struct restored restored = {.sim = sim, .backup = applied, .begin = applied + RAFT_RECOVERY_GAP};
	struct sim_random random = {sim->plan.seed ^ applied};
	uint8_t *data = malloc(KV_WATCH_DATA_SIZE_MAX);
	const struct kv_watch *watch;
	raft_assert(data != NULL);
	load(&restored, bytes, size);
	write_keys(&restored, &random);
	for (unsigned k = 0; (watch = sim_watchers_get(sim, k)) != NULL; k++) {
		struct kv_watch copy = *watch;
		copy.flags = KV_WATCH_STALE;
		check_watch(&restored, &copy, data);
		/* Also test two more watch positions: exactly at the backup's last index, and partway through the first entry that the
		 * backup lacks. */
		copy.position = (struct kv_watch_position){.after = applied};
		check_watch(&restored, &copy, data);
		copy.position.skip = 1;
		check_watch(&restored, &copy, data);
	}
	kv_store_free(restored.store);
	free(data);
}
