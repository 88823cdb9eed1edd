/*
 * Tests the change events that are derived from the log (kv/store/changes.h). A copy of the keys is updated from events alone, and must
 * equal the store after every entry.
 */
#include "kv/protocol/watch.h"
#include "common/base/bytes.h"
#include "kv/store/changes.h"
#include "kv/store/snapshots/snapshot_stream.h"
#include "kv/store/state.h"
#include "tests/unit/kv/store/random_steps.h"

#include <limits.h>

#define KEYS 12u /* the keys are "a" to "l" */
#define STEPS 5u
#define ENTRIES 400u

/* A copy of the store's keys, built from events. */
struct copy {
	struct copied {
		bool exists;
		bool touched; /* the key has had an event since the copy was last compared with the store */
		uint64_t revision;
		uint64_t deadline; /* the key's deadline in the store when the copy was last compared with the store */
		uint8_t value[2048];
		uint32_t size;
	} keys[KEYS];
	unsigned events;
	uint64_t last; /* log index of the previous event */
};

/* A store, its log, and a copy of its keys that is built from events. */
struct trial {
	struct kv_store *store;
	struct copy copy;
	uint64_t seed, index, session, sequence;
	struct entry {
		uint8_t *command;
		size_t size;
	} log[ENTRIES + 2];
};

static unsigned pick(struct trial *trial, unsigned below)
{
	trial->seed ^= trial->seed << 13;
	trial->seed ^= trial->seed >> 7;
	trial->seed ^= trial->seed << 17;
	return (unsigned)((trial->seed >> 20) % below);
}

/* Applies an event to the copy, and asserts that only existing keys are deleted or get a deadline. */
static bool follow(void *arg, const struct kv_event *event)
{
	struct copy *copy = arg;
	struct copied *key = &copy->keys[event->key[0] - 'a'];

	assert_int_equal(event->key_size, 1);
	assert_true(event->index >= copy->last);
	copy->last = event->index;
	copy->events++;
	key->touched = true;
	switch ((enum kv_event_kind)event->kind) {
	case KV_EVENT_PUT:
		assert_true(event->value_size <= sizeof(key->value));
		key->exists = true;
		key->revision = event->index;
		key->size = event->value_size;
		put_bytes(key->value, event->value, event->value_size);
		return true;
	case KV_EVENT_DELETE:
	case KV_EVENT_EXPIRE:
		assert_true(key->exists);
		key->exists = false;
		return true;
	case KV_EVENT_TIME:
	case KV_EVENT_TIMELESS:
		assert_true(key->exists);
		return true;
	case KV_EVENT_MESSAGE:
		return true;
	}
	fail();
	return false;
}

static bool compare(void *arg, const struct kv_item *item)
{
	struct copied *key = &((struct copy *)arg)->keys[item->key[0] - 'a'];

	assert_true(key->exists);
	assert_int_equal(key->revision, item->revision);
	assert_int_equal(key->size, item->value_size);
	assert_memory_equal(key->value, item->value, item->value_size);
	assert_true(key->touched || key->deadline == item->deadline);
	key->deadline = item->deadline;
	key->touched = false;
	return true;
}

static void assert_same(struct trial *trial)
{
	struct kv_snapshot *snapshot = kv_store_snapshot(trial->store);
	struct kv_stats stats;
	unsigned exist = 0;

	kv_snapshot_walk(snapshot, NULL, 0, false, compare, &trial->copy);
	kv_snapshot_free(snapshot);
	for (unsigned i = 0; i < KEYS; i++)
		exist += trial->copy.keys[i].exists;
	kv_store_stats(trial->store, &stats);
	assert_int_equal(stats.keys, exist);
}

static void apply(struct trial *trial, const struct kv_command *command)
{
	struct entry *entry = &trial->log[++trial->index];

	entry->size = kv_command_size(command);
	entry->command = malloc(entry->size);
	kv_command_encode(command, entry->command);
	(void)kv_store_apply(trial->store, trial->index, trial->index * 10, entry->command, entry->size);
}

static uint8_t key_of(struct trial *trial)
{
	return (uint8_t)('a' + pick(trial, KEYS));
}

static void transact(struct trial *trial, struct kv_command *command, uint8_t *bytes)
{
	static const char *const names[] = {"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"};
	struct step_source source = {.state = trial->seed, .keys = names, .n_keys = KEYS, .size_max = 24};

	_Static_assert(KEYS <= sizeof names / sizeof names[0], "each key has a name");

	command->operation = KV_TRANSACTION;
	command->value = bytes;
	command->value_size = 0;
	command->key_size = 0;
	for (unsigned i = 0, n = 1 + pick(trial, STEPS); i < n; i++) {
		struct kv_step step = draw_step(&source);

		kv_step_encode(&step, bytes + command->value_size);
		command->value_size += (uint32_t)kv_step_size(&step);
	}
}

static void random_entry(struct trial *trial)
{
	static const uint8_t operations[] = {KV_PUT, KV_PUT, KV_DELETE, KV_CAS, KV_NOTHING, KV_EXPIRE};
	uint8_t name = key_of(trial), bytes[4096];
	struct kv_command command = {.operation = operations[pick(trial, sizeof(operations))]};

	if (command.operation <= KV_CAS) {
		command.key = &name;
		command.key_size = 1;
	}
	if (command.operation == KV_PUT || command.operation == KV_CAS) {
		command.value = (const uint8_t *)"value";
		command.value_size = pick(trial, 6);
	}
	if (command.operation == KV_CAS)
		command.expected = pick(trial, 2) == 0 ? 0 : trial->copy.keys[name - 'a'].revision;
	if (pick(trial, 2) == 0)
		transact(trial, &command, bytes);
	if (command.operation != KV_EXPIRE && pick(trial, 2) == 0) {
		command.session = trial->session;
		command.acknowledged = 1;
		command.sequence = pick(trial, 4) > 0 ? ++trial->sequence : 1 + pick(trial, (unsigned)trial->sequence + 3);
		if (command.sequence > trial->sequence)
			trial->sequence = command.sequence == trial->sequence + 1 ? command.sequence : trial->sequence;
	}
	apply(trial, &command);
}

static void begin(struct trial *trial, unsigned seed)
{
	*trial = (struct trial){.store = kv_store_new(), .seed = (seed + 1) * 0x9e3779b97f4a7c15u};
	apply(trial, &(struct kv_command){.operation = KV_REGISTER});
	trial->session = trial->index;
}

static void end(struct trial *trial)
{
	kv_store_check(trial->store);
	kv_store_free(trial->store);
	for (uint64_t i = 1; i <= trial->index; i++)
		free(trial->log[i].command);
}

static void visit(struct trial *trial, uint64_t after, uint64_t last, struct copy *copy)
{
	struct kv_changes_reader reader;

	kv_changes_read(trial->store, after, &reader);
	for (uint64_t i = after + 1; i <= last; i++)
		assert_true(kv_changes_visit(&reader, i, trial->log[i].command, trial->log[i].size, follow, copy));
}

static void every_change_is_reported_in_order(void **state)
{
	struct trial *trial = malloc(sizeof(*trial));
	struct copy *again = malloc(sizeof(*again));

	(void)state;
	for (unsigned seed = 0; seed < 200; seed++) {
		begin(trial, seed);
		while (trial->index < ENTRIES) {
			random_entry(trial);
			visit(trial, trial->index - 1, trial->index, &trial->copy);
			assert_same(trial);
		}
		assert_int_equal(kv_changes_begin(trial->store), 0);
		/* Replaying all events from the start of the log gives the same copy. */
		*again = (struct copy){.events = 0};
		visit(trial, 0, trial->index, again);
		assert_int_equal(again->events, trial->copy.events);
		trial->copy = *again;
		assert_same(trial);
		end(trial);
	}
	free(again);
	free(trial);
}

/* Appends the event's kind, cause, key and value to the string `arg`. */
static bool write_event(void *arg, const struct kv_event *event)
{
	static const char *const kinds[] = {"?", "put", "delete", "expire", "time", "timeless"};
	char *text = arg;

	(void)snprintf(text + strlen(text), 200 - strlen(text), "%s%s %s %.*s %.*s; ", kinds[event->kind], event->timed ? "+time" : "",
		       event->cause == 0 ? "-" : kv_step_name(event->cause), event->key_size, (const char *)event->key,
		       (int)event->value_size, event->value != NULL ? (const char *)event->value : "");
	return true;
}

static const char *reported(struct trial *trial, const struct kv_step *steps, unsigned n)
{
	static char text[200];
	struct kv_changes_reader reader;
	size_t size;
	uint8_t *bytes = encode_steps(steps, n, &size);

	apply(trial, &(struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size});
	free(bytes);
	text[0] = '\0';
	kv_changes_read(trial->store, trial->index - 1, &reader);
	assert_true(kv_changes_visit(&reader, trial->index, trial->log[trial->index].command, trial->log[trial->index].size, write_event,
				     text));
	return text;
}
#define TOLD(trial, ...)                                                                                                                   \
	reported(trial, (const struct kv_step[]){__VA_ARGS__}, sizeof((struct kv_step[]){__VA_ARGS__}) / sizeof(struct kv_step))

static void an_event_says_what_was_done(void **state)
{
	struct trial *trial = malloc(sizeof(*trial));

	(void)state;
	begin(trial, 1);
	assert_string_equal(TOLD(trial, STEP(KV_STEP_PUT, "k", ARGUMENT("4")), STEP(KV_STEP_ADD, "k", .first = 3), STEP(KV_STEP_GET, "k"),
				 STEP(KV_STEP_APPEND, "k", ARGUMENT("0"))),
			    "put put k 4; put add k 7; put append k 70; ");
	assert_string_equal(TOLD(trial, STEP(KV_STEP_EXPIRE, "k", .deadline = KV_DEADLINE_AFTER, .time = 50000)), "time expire k ; ");
	assert_string_equal(TOLD(trial, STEP(KV_STEP_EXPIRE, "k", .deadline = KV_DEADLINE_NONE)), "timeless expire k ; ");
	assert_string_equal(TOLD(trial, STEP(KV_STEP_MOVE, "new", ARGUMENT("k"))), "put move new 70; delete move k ; ");
	assert_string_equal(TOLD(trial, STEP(KV_STEP_PUT, "next", ARGUMENT("v"), .deadline = KV_DEADLINE_AFTER, .time = 50000),
				 STEP(KV_STEP_CLEAR, "ne", .first = 10)),
			    "put+time put next v; delete clear new ; delete clear next ; ");
	assert_string_equal(TOLD(trial, STEP(KV_STEP_DELETE, "k"), STEP(KV_STEP_PUT, "k", .condition = KV_IF_PRESENT)), "");
	end(trial);
	free(trial);
}

/* Returns the page of events that a watcher of key `name` gets for the entries after index `after`. */
static struct kv_watch_page page_of(struct trial *trial, uint8_t name, uint64_t after)
{
	static uint8_t data[KV_WATCH_DATA_SIZE_MAX];
	const struct kv_watch watch = {.position = {.after = after}, .n_prefixes = 1, .prefixes = {{.bytes = &name, .size = 1}}};
	struct kv_watch_writer writer;
	struct kv_watch_page page;
	bool more = kv_watch_page_begin(&writer, &watch, trial->store, 0, trial->index, data);

	for (uint64_t i = after + 1; more && i <= trial->index; i++)
		more = kv_watch_page_add(&writer, trial->log[i].command, trial->log[i].size);
	assert_true(kv_watch_page_decode(data, kv_watch_page_end(&writer), &page));
	return page;
}

static void apply_step(struct trial *trial, struct kv_step step, unsigned times)
{
	static struct kv_step steps[KV_STEPS_MAX];
	size_t size;

	for (unsigned i = 0; i < times; i++)
		steps[i] = step;
	uint8_t *bytes = encode_steps(steps, times, &size);
	apply(trial, &(struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size});
	free(bytes);
	assert_true(trial->store->changes.memory <= trial->store->changes.memory_max);
}

static void large_values_end_only_the_history_of_their_key(void **state)
{
	struct trial *trial = malloc(sizeof(*trial));
	struct kv_watch_page page;
	struct kv_event event;

	(void)state;
	begin(trial, 1);
	uint64_t first = trial->index;
	for (unsigned i = 0; i < 100; i++) {
		apply_step(trial, STEP(KV_STEP_OVERWRITE, "a", .first = 1000000 + i, ARGUMENT("x")), 1);
		apply_step(trial, STEP(KV_STEP_ADD, "b", .first = 1), 1);
	}
	page = page_of(trial, 'b', first);
	assert_true(page.begin == 0 && page.count == 100);
	page = page_of(trial, 'a', first);
	assert_true(page.begin > page.position.after && page.count == 0);
	page = page_of(trial, 'a', trial->index - 30);
	assert_true(kv_watch_event_decode(&page, &event));
	assert_true(event.value_size == 1000086 && event.value[event.value_size - 1] == 'x');
	end(trial);
	free(trial);
}

/* When the change history reaches its memory limit, the oldest entries are dropped and the rest stays readable. */
static void the_memory_of_the_history_is_bounded(void **state)
{
	struct trial *trial = malloc(sizeof(*trial));
	uint64_t begin_before = 0;

	(void)state;
	begin(trial, 1);
	for (unsigned i = 0; i < 200; i++) {
		apply_step(trial, STEP(KV_STEP_OVERWRITE, "a", .first = 63, ARGUMENT("x")), KV_STEPS_MAX);
		assert_true(kv_changes_begin(trial->store) >= begin_before);
		begin_before = kv_changes_begin(trial->store);
		assert_true(begin_before < trial->index);
	}
	/* each log entry adds 320 KiB of change history, so only the last 20 to 102 entries are kept */
	assert_in_range(begin_before, 201 - 102, 201 - 20);
	assert_true(page_of(trial, 'a', begin_before).count > 0);
	end(trial);
	free(trial);
}

static void the_limit_of_the_history_can_change(void **state)
{
	struct trial *trial = malloc(sizeof(*trial));

	(void)state;
	begin(trial, 1);
	uint64_t first = trial->index;
	kv_changes_trim(trial->store, 2 * KV_HISTORY_SIZE_MIN, 0);
	assert_int_equal(kv_store_kept_memory_max(trial->store), KV_KEPT_MEMORY_MAX + KV_HISTORY_SIZE_MIN);
	for (unsigned i = 0; i < 50; i++)
		apply_step(trial, STEP(KV_STEP_OVERWRITE, "a", .first = 1000000 + i, ARGUMENT("x")), 1);
	assert_int_equal(kv_changes_reach(trial->store, 0), 0);
	assert_true(page_of(trial, 'a', first).count > 0);

	kv_changes_trim(trial->store, KV_HISTORY_SIZE_MIN, 0);
	assert_true(trial->store->changes.memory <= KV_HISTORY_SIZE_MIN);
	uint64_t reach = kv_changes_reach(trial->store, 0);
	assert_true(page_of(trial, 'a', reach).count > 0);
	assert_int_equal(page_of(trial, 'a', reach - 1).count, 0);
	end(trial);
	free(trial);
}

static void changes_before_the_log_are_freed(void **state)
{
	struct trial *trial = malloc(sizeof(*trial));

	(void)state;
	begin(trial, 1);
	for (unsigned i = 0; i < 10; i++) {
		apply_step(trial, STEP(KV_STEP_OVERWRITE, "a", .first = 100000 + i, ARGUMENT("x")), 1);
		apply_step(trial, STEP(KV_STEP_OVERWRITE, "b", .first = 63, ARGUMENT("x")), 1000);
	}
	for (uint64_t log_begin = 0; log_begin < trial->index - 1; log_begin++) {
		kv_changes_trim(trial->store, KV_HISTORY_SIZE_MIN, log_begin);
		assert_true(kv_changes_reach(trial->store, 0) <= log_begin);
		assert_int_equal(kv_changes_reach(trial->store, log_begin), log_begin);
		assert_true(page_of(trial, 'a', log_begin).count > 0 && page_of(trial, 'b', log_begin).count > 0);
	}
	kv_changes_trim(trial->store, KV_HISTORY_SIZE_MIN, trial->index);
	assert_int_equal(trial->store->changes.memory, 0);
	apply_step(trial, STEP(KV_STEP_OVERWRITE, "a", .first = 0, ARGUMENT("y")), 1);
	assert_int_equal(page_of(trial, 'a', trial->index - 1).count, 1);
	end(trial);
	free(trial);
}

static void small_change_sets_are_kept_for_long(void **state)
{
	struct trial *trial = malloc(sizeof(*trial));
	struct kv_command command = {.operation = KV_DELETE, .key = (const uint8_t *)"absent", .key_size = 6};
	uint8_t bytes[100];
	uint64_t index;

	(void)state;
	begin(trial, 1);
	kv_command_encode(&command, bytes);
	for (index = 2; kv_changes_begin(trial->store) == 0; index++)
		(void)kv_store_apply(trial->store, index, index, bytes, kv_command_size(&command));
	assert_in_range(index, 2000 * 1000, 2200 * 1000);
	assert_in_range(kv_changes_begin(trial->store), 2, 1100);
	end(trial);
	free(trial);
}

static void history_begins_where_a_snapshot_was_loaded(void **state)
{
	struct trial *trial = malloc(sizeof(*trial));
	struct bytes {
		uint8_t *data;
		size_t size;
	} bytes;
	struct kv_snapshot *snapshot;
	struct kv_snapshot_stream *stream;
	struct kv_store_loader *loader = kv_store_load_new();
	struct kv_store *loaded;
	uint64_t applied;

	(void)state;
	begin(trial, 5);
	for (unsigned i = 0; i < 100; i++)
		random_entry(trial);
	applied = trial->index;
	snapshot = kv_store_snapshot(trial->store);
	stream = kv_snapshot_stream_new(snapshot);
	bytes.size = kv_snapshot_stream_size(snapshot);
	bytes.data = malloc(bytes.size);
	assert_int_equal(kv_snapshot_stream_read(stream, bytes.data, bytes.size), bytes.size);
	kv_snapshot_stream_free(stream);
	kv_snapshot_free(snapshot);
	assert_int_equal(kv_store_load_feed(loader, bytes.data, bytes.size), KV_LOAD_OK);
	assert_int_equal(kv_store_load_finish(loader, &loaded), KV_LOAD_OK);
	kv_store_load_free(loader);
	free(bytes.data);

	visit(trial, 0, applied, &trial->copy);
	kv_store_free(trial->store);
	trial->store = loaded;
	assert_int_equal(kv_changes_begin(loaded), applied);
	for (unsigned i = 0; i < 100; i++)
		random_entry(trial);
	visit(trial, applied, trial->index, &trial->copy);
	assert_same(trial);
	end(trial);
	free(trial);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_change_is_reported_in_order),
		cmocka_unit_test(an_event_says_what_was_done),
		cmocka_unit_test(large_values_end_only_the_history_of_their_key),
		cmocka_unit_test(the_memory_of_the_history_is_bounded),
		cmocka_unit_test(the_limit_of_the_history_can_change),
		cmocka_unit_test(changes_before_the_log_are_freed),
		cmocka_unit_test(small_change_sets_are_kept_for_long),
		cmocka_unit_test(history_begins_where_a_snapshot_was_loaded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
