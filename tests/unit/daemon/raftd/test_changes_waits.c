/*
 * Tests watch requests that wait for changes (daemon/raftd/requests/watches.h).
 */
#include "daemon/raftd/requests/watches.c"

#include "tests/unit/kv/store/kv_steps.h"

#define ENTRIES_MAX 8u

/* A member's log, and its store with the entries applied so far. */
struct member {
	struct kv_store *store;
	struct raft_entry log[ENTRIES_MAX + 1];
	uint64_t last;
};

static int read_log(void *arg, uint64_t first_index, struct raft_entry *ret_entries, uint32_t max_entries, uint64_t bytes_max,
		    uint32_t *ret_n)
{
	const struct member *member = arg;

	(void)bytes_max;
	for (*ret_n = 0; *ret_n < max_entries && first_index + *ret_n <= member->last; (*ret_n)++)
		ret_entries[*ret_n] = member->log[first_index + *ret_n];
	return 0;
}

/* Appends a transaction that puts two keys. */
static void append_pair(struct member *member, const char *first, const char *second)
{
	const struct kv_step steps[] = {STEP(KV_STEP_PUT, first, ARGUMENT("1")), STEP(KV_STEP_PUT, second, ARGUMENT("2"))};
	struct kv_command command = {.operation = KV_TRANSACTION};
	size_t size;
	uint8_t *bytes = encode_steps(steps, 2, &size), *encoded;

	command.value = bytes;
	command.value_size = (uint32_t)size;
	encoded = malloc(kv_command_size(&command));
	assert_non_null(encoded);
	kv_command_encode(&command, encoded);
	free(bytes);
	member->log[++member->last] =
		(struct raft_entry){.type = RAFT_ENTRY_COMMAND, .data = encoded, .size = (uint32_t)kv_command_size(&command)};
}

static struct changes_source source_of(struct member *member, uint64_t applied)
{
	struct kv_stats stats;

	for (kv_store_stats(member->store, &stats); stats.applied < applied; stats.applied++) {
		const struct raft_entry *entry = &member->log[stats.applied + 1];
		(void)kv_store_apply(member->store, stats.applied + 1, NOW, entry->data, entry->size);
	}
	return (struct changes_source){.store = member->store, .first_index = 1, .applied = applied, .read_log = read_log, .arg = member};
}

/* Appends the keys of the reply's events to the string `arg`. */
static void take_answer(void *arg, uint64_t client, uint64_t id, const uint8_t *data, size_t size)
{
	char *told = arg;
	struct kv_watch_page page;
	struct kv_event event;

	(void)client;
	(void)id;
	assert_true(kv_watch_page_decode(data, size, &page));
	while (kv_watch_event_decode(&page, &event))
		(void)strncat(told, (const char *)event.key, event.key_size);
}

/* A watcher has received only the first change of a transaction from the old leader. The new leader applies that transaction later, and
 * must send only the remaining change. */
static void a_new_leader_repeats_no_change(void **state)
{
	struct member member = {.store = kv_store_new()};
	struct kv_watch watch = {.position = {.after = 1, .skip = 1}, .flags = KV_WATCH_WAIT, .n_prefixes = 1};
	struct changes_waits waits = {.budget = &(struct budget){.max = BUDGET_MAX}};
	struct changes_source source;
	uint8_t body[64], *data = malloc(KV_WATCH_DATA_SIZE_MAX);
	char told[16] = "";

	(void)state;
	append_pair(&member, "a", "b");
	append_pair(&member, "c", "d");
	source = source_of(&member, 1);
	kv_watch_encode(body, &watch);
	assert_true(changes_wait(&waits, 1, 1, body, kv_watch_size(&watch), 0));
	changes_wake(&waits, &source, data, take_answer, told);
	assert_string_equal(told, "");
	source = source_of(&member, 2);
	changes_wake(&waits, &source, data, take_answer, told);
	assert_string_equal(told, "d");
	assert_int_equal(waits.n, 0);
	for (uint64_t index = 1; index <= member.last; index++)
		free((void *)(uintptr_t)member.log[index].data);
	free(data);
	kv_store_free(member.store);
}

static void count_answer(void *arg, uint64_t client, uint64_t id, const uint8_t *data, size_t size)
{
	char told[16] = "";

	take_answer(told, client, id, data, size);
	assert_string_equal(told, "w");
	((unsigned *)arg)[id]++;
}

/* The maximum number of watchers wait, each with the maximum number of prefixes, and only the last change in the log matches. Each call
 * of changes_wake() must still do bounded work. */
static void many_watchers_take_many_short_calls(void **state)
{
	static unsigned answers[CHANGES_WAITS_MAX];
	struct member member = {.store = kv_store_new()};
	struct kv_watch watch = {.flags = KV_WATCH_WAIT, .n_prefixes = KV_WATCH_PREFIXES_MAX};
	struct changes_waits waits = {.budget = &(struct budget){.max = BUDGET_MAX}};
	struct changes_source source = source_of(&member, 0);
	uint8_t body[256], *data = malloc(KV_WATCH_DATA_SIZE_MAX);

	(void)state;
	for (unsigned k = 0; k < KV_WATCH_PREFIXES_MAX; k++)
		watch.prefixes[k] = (struct kv_watch_prefix){(const uint8_t *)"w", 1};
	kv_watch_encode(body, &watch);
	/* All bridges restart once, so their new requests must displace those of their old connections. */
	for (unsigned k = 0; k < 2 * CHANGES_WAITS_MAX; k++) {
		assert_true(changes_wait(&waits, k + 1, k < CHANGES_WAITS_MAX ? 0 : k - CHANGES_WAITS_MAX, body, kv_watch_size(&watch), k));
		while (changes_wake(&waits, &source, data, count_answer, answers))
			;
		assert_int_equal(waits.n_idle, waits.n);
	}
	for (unsigned k = 1; k <= ENTRIES_MAX; k++)
		append_pair(&member, "a", k < ENTRIES_MAX ? "b" : "w");
	source = source_of(&member, ENTRIES_MAX);
	for (bool more = true; more;) {
		uint64_t work = 0;
		source.work = &work;
		more = changes_wake(&waits, &source, data, count_answer, answers);
		assert_true(work <= 3 * CHANGES_WORK_MAX);
	}
	for (unsigned k = 0; k < CHANGES_WAITS_MAX; k++)
		assert_int_equal(answers[k], 1);
	for (uint64_t index = 1; index <= member.last; index++)
		free((void *)(uintptr_t)member.log[index].data);
	free(data);
	kv_store_free(member.store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(many_watchers_take_many_short_calls),
		cmocka_unit_test(a_new_leader_repeats_no_change),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
