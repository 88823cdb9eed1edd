/*
 * Compares the estimated cost of each store command and read (kv_store_effort) with the instructions that callgrind counts. Every command
 * and step runs with small arguments, the longest keys and large values. No clock is involved.
 *
 * The test starts itself under valgrind with the argument "count". PRICES=1 prints the table.
 */
#include "common/base/assert.h"
#include "daemon/raftd/requests/watches.c"
#include "daemon/raftd/member.h"
#include "kv/format/database.h"
#include "kv/format/extended_app_table.h"
#include "kv/format/key_list.h"
#include "kv/store/garbage.h"
#include "kv/store/pack.h"
#include "kv/store/range_read.h"
#include "tests/unit/kv/store/kv_steps.h"

#include <unistd.h>

#define KEYS 2000U
#define STEPS 200U     /* steps per transaction with small values */
#define LARGE_STEPS 2U /* steps per transaction with large values */
#define LARGE_VALUE_SIZE (256U * 1024U)
#define CASES_MAX 256U
#define MEDIANS_MAX 4U

enum shape { SMALL, LONG_KEYS, LARGE_VALUES, SHAPES };
static const char *const shape_names[] = {"small", "long-keys", "large-values"};

static uint8_t digits[LARGE_VALUE_SIZE];

struct trial {
	struct bench bench;
	enum shape shape;
	unsigned n; /* number of keys that a case uses */
	uint32_t value_size;
	uint64_t session, sequence, lease;
	char keys[3 * STEPS][KV_KEY_SIZE_MAX + 1];
};

/* Long keys differ only at their end. */
static const char *name_key(const struct trial *trial, unsigned number, char *ret_key)
{
	(void)snprintf(ret_key, KV_KEY_SIZE_MAX + 1, "%0*u", trial->shape == LONG_KEYS ? (int)KV_KEY_SIZE_MAX : 16, number * 7 % KEYS);
	return ret_key;
}

/* callgrind counts this function only, and writes a file after each call. */
uint64_t counted(uint64_t (*work)(struct trial *trial, const void *arg), struct trial *trial, const void *arg);
__attribute__((noinline)) uint64_t counted(uint64_t (*work)(struct trial *trial, const void *arg), struct trial *trial, const void *arg)
{
	uint64_t before = kv_store_effort(trial->bench.store);
	uint64_t units = work(trial, arg);

	return units + kv_store_effort(trial->bench.store) - before;
}

/* Runs `work` and prints its estimated cost. That is the store's own effort count plus the return value of `work`. */
static void count(struct trial *trial, const char *name, uint64_t (*work)(struct trial *trial, const void *arg), const void *arg)
{
	printf("%s/%s %llu\n", name, shape_names[trial->shape], (unsigned long long)counted(work, trial, arg));
}

static uint64_t apply_entry(struct trial *trial, const void *arg)
{
	const struct raft_entry *entry = arg;
	struct bench *bench = &trial->bench;

	bench->reply = kv_store_apply(bench->store, ++bench->index, bench->time_ms, entry->data, entry->size);
	return 0;
}

static void count_command(struct trial *trial, const char *name, struct kv_command command)
{
	if (kv_clients_may_send(command.operation) && command.operation != KV_REGISTER) {
		command.session = trial->session;
		command.sequence = command.acknowledged = ++trial->sequence;
	}
	size_t size = kv_command_size(&command);
	uint8_t *bytes = malloc(size);

	kv_command_encode(&command, bytes);
	count(trial, name, apply_entry, &(struct raft_entry){.data = bytes, .size = (uint32_t)size});
	assert_true(trial->bench.reply.status == KV_OK || trial->bench.reply.status == KV_DONE);
	free(bytes);
}

/* The put has a deadline and a lease, so that it updates both the deadline index and the lease index. */
static struct kv_step put_step(const struct trial *trial, const char *key, uint32_t size)
{
	return STEP(KV_STEP_PUT, key, .argument = digits, .argument_size = size, .deadline = KV_DEADLINE_AFTER, .time = 1000,
		    .flags = KV_STEP_LEASE, .lease = trial->lease);
}

static void write_keys(struct trial *trial)
{
	for (unsigned k = 0; k < trial->n; k++)
		assert_int_equal(run(&trial->bench, put_step(trial, trial->keys[k], trial->value_size)).status, KV_STEP_OK);
}

static struct kv_step step_of(const struct trial *trial, uint8_t operation, unsigned k)
{
	const char *key = trial->keys[k];
	struct kv_step step = STEP(operation, key);

	switch ((enum kv_step_operation)operation) {
	case KV_STEP_CHECK:
		return STEP(operation, key, .condition = KV_IF_OTHER_DIGEST);
	case KV_STEP_GET:
	case KV_STEP_INSPECT:
	case KV_STEP_DELETE:
		return STEP(operation, key, .flags = KV_STEP_VALUE);
	case KV_STEP_SIZE:
		return STEP(operation, key, .condition = KV_IF_EQUAL, .wanted = digits, .wanted_size = trial->value_size);
	case KV_STEP_PART:
		return STEP(operation, key, .last = -1);
	case KV_STEP_PUT:
		return put_step(trial, key, trial->value_size + 16);
	case KV_STEP_ADD:
		return STEP(operation, key, .first = INT64_MAX / 2);
	case KV_STEP_ADD_DECIMAL:
		return STEP(operation, key, .argument = digits, .argument_size = 19);
	case KV_STEP_APPEND:
		return STEP(operation, key, ARGUMENT("sixteen bytes..."));
	case KV_STEP_OVERWRITE:
		return STEP(operation, key, .first = 2 * trial->value_size + 16, ARGUMENT("x"));
	case KV_STEP_EXPIRE:
		return STEP(operation, key, .deadline = KV_DEADLINE_LATER, .time = 1);
	case KV_STEP_COPY:
	case KV_STEP_MOVE:
		return STEP(operation, trial->keys[STEPS + k], ARGUMENT(key));
	case KV_STEP_CLEAR:
		step.first = 1;
		return step;
	case KV_STEP_PUBLISH:
		return STEP(operation, key, .argument = digits, .argument_size = trial->value_size);
	case KV_STEP_KEYS:
		return k % 2 == 0 ? step : STEP(operation, "0", .flags = KV_STEP_VALUE, .first = 10);
	case KV_STEP_GRANT:
		return STEP(operation, trial->keys[2 * STEPS + k], .argument = digits, .argument_size = trial->value_size,
			    .attributes = {.attachment = KV_ATTACH_ANCHOR, .ttl_ms = 60000, .delay_ms = 1000});
	case KV_STEP_RENEW:
		return STEP(operation, trial->keys[2 * STEPS + k]);
	case KV_STEP_REVOKE: /* The first lease remains for the SET. */
		return STEP(operation, trial->keys[2 * STEPS + (k > 0 ? k : 1)]);
	case KV_STEP_SET:
		return STEP(operation, key, .argument = digits, .argument_size = trial->value_size, ANCHOR(trial->keys[2 * STEPS]),
			    .attributes.attachment = KV_ATTACH_DETACH);
	}
	fail();
	return step;
}

static void count_steps(struct trial *trial)
{
	static struct kv_step steps[STEPS];

	for (uint8_t operation = KV_STEP_CHECK; kv_step_name(operation) != NULL; operation++) {
		char name[32];
		size_t size;

		write_keys(trial);
		for (unsigned k = 0; k < trial->n; k++) {
			steps[k] = step_of(trial, operation, k);
			if (operation == KV_STEP_GRANT)
				(void)run(&trial->bench, STEP(KV_STEP_DELETE, trial->keys[2 * STEPS + k]));
		}
		uint8_t *bytes = encode_steps(steps, trial->n, &size);
		(void)snprintf(name, sizeof name, "step-%s", kv_step_name(operation));
		count_command(
			trial, name,
			(struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size, .is_strict = true});
		free(bytes);
	}
}

/* A condition on an operation makes the forecast give up, so the transaction then needs a trial. */
static void count_atomic(struct trial *trial, const char *name, uint8_t condition)
{
	static struct kv_step steps[STEPS];
	size_t size;

	for (unsigned k = 0; k < trial->n; k++)
		steps[k] = STEP(KV_STEP_PUT, trial->keys[k], .argument = digits, .argument_size = trial->value_size,
				.condition = k + 1 == trial->n ? condition : KV_IF_ANY);
	steps[0].flags = KV_STEP_ATOMIC;
	uint8_t *bytes = encode_steps(steps, trial->n, &size);
	count_command(trial, name, (struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size});
	free(bytes);
}

static const uint8_t lease_ms[KV_LEASE_VALUE_SIZE] = {0, 0, 16, 0};

static struct kv_command removal_of_all(const struct trial *trial)
{
	static uint8_t list[STEPS * KV_KEY_LIST_ITEM_SIZE(KV_KEY_SIZE_MAX)];
	size_t size = 0;

	for (unsigned k = 0; k < trial->n; k++) {
		kv_key_list_encode((const uint8_t *)trial->keys[k], strlen(trial->keys[k]), list + size);
		size += KV_KEY_LIST_ITEM_SIZE(strlen(trial->keys[k]));
	}
	return (struct kv_command){.operation = KV_EXPIRE_KEYS, .value = list, .value_size = (uint32_t)size};
}

/* Small tables are empty. The others are full, and have the longest prefixes, and hashes that differ only in their last bytes. */
static struct kv_command replacement_of_apps(const struct trial *trial, uint8_t operation)
{
	static uint8_t bytes[KV_EXTENDED_APPS_SIZE_MAX];
	const struct kv_app_table *old = kv_store_apps(trial->bench.store);
	struct kv_app_table table = {.n = trial->shape == SMALL ? 0 : KV_APPS_MAX};

	for (unsigned k = 0; k < table.n; k++) {
		struct kv_app *app = &table.rows[k];
		*app = (struct kv_app){.n_passwords = 2, .passwords = {{{[30] = 1, (uint8_t)k}}, {{[30] = 2, (uint8_t)k}}}};
		(void)snprintf(app->name, sizeof app->name, "%020u", k);
		(void)snprintf(app->prefix, sizeof app->prefix, "%0255u", k);
	}
	if (operation == KV_SET_APPS) {
		kv_app_table_encode(&table, bytes);
		return (struct kv_command){
			.operation = operation, .expected = old->version, .value = bytes, .value_size = kv_app_table_size(&table)};
	}
	kv_extended_apps_encode(&table, bytes);
	return (struct kv_command){
		.operation = operation, .expected = old->extended_version, .value = bytes, .value_size = kv_extended_apps_size(&table)};
}

static void count_commands(struct trial *trial)
{
	const uint8_t *key = (const uint8_t *)trial->keys[0];
	uint16_t key_size = (uint16_t)strlen(trial->keys[0]);

	for (uint8_t operation = KV_REGISTER; kv_operation_name(operation) != NULL; operation++) {
		struct kv_command command = {.operation = operation};

		write_keys(trial);
		if (operation == KV_PUT || operation == KV_CAS || operation == KV_DELETE)
			command = (struct kv_command){.operation = operation, .key = key, .key_size = key_size};
		if (operation == KV_PUT || operation == KV_CAS) {
			command.value = digits;
			command.value_size = trial->value_size + 16;
		}
		if (operation == KV_CAS)
			command.expected = trial->bench.index - trial->n + 1;
		if (operation == KV_LEASE)
			command = (struct kv_command){.operation = operation, .value = lease_ms, .value_size = sizeof lease_ms};
		if (operation == KV_MOVE_DEADLINES)
			command.expected = 1;
		if (operation == KV_SET_APPS || operation == KV_SET_EXTENDED_APPS)
			command = replacement_of_apps(trial, operation);
		if (operation == KV_EXPIRE_KEYS)
			command = removal_of_all(trial);
		if (operation == KV_EXPIRE || operation == KV_EXPIRE_KEYS)
			trial->bench.time_ms += 2000;
		if (operation != KV_TRANSACTION && operation != KV_EVICT)
			count_command(trial, kv_operation_name(operation), command);
	}
	count_command(trial, "inherit-extensions", replacement_of_apps(trial, KV_SET_APPS));
}

/* Reads and the heap. The costs are added up as in daemon/raftd/requests/reads.c ------------------------ */

static uint8_t page[KV_WATCH_DATA_SIZE_MAX + KV_RANGE_DATA_SIZE_MAX];
static struct raft_entry log_entries[STEPS];
static uint64_t log_begin;
static struct kv_garbage garbage;

static uint64_t read_range(struct trial *trial, const void *arg)
{
	const struct kv_range *range = arg;
	struct kv_range_page read;
	size_t size = kv_range_read(trial->bench.store, range, page, &read);

	return 1 + (kv_range_size(range) + size) / WORK_BYTES +
	       (range->flags == KV_RANGE_COUNT ? KV_RANGE_COUNT_EFFORT : (read.count + read.skipped) / KV_RANGE_ITEMS_PER_EFFORT);
}

static int read_log(void *arg, uint64_t first_index, struct raft_entry *ret_entries, uint32_t max_entries, uint64_t bytes_max,
		    uint32_t *ret_n)
{
	(void)arg;
	(void)bytes_max;
	memcpy(ret_entries, log_entries + (first_index - log_begin - 1), max_entries * sizeof *ret_entries);
	*ret_n = max_entries;
	return 0;
}

static uint64_t read_changes(struct trial *trial, const void *arg)
{
	uint64_t work = 0;
	const struct changes_source source = {.store = trial->bench.store,
					      .first_index = log_begin + 1,
					      .applied = trial->bench.index,
					      .work = &work,
					      .read_log = read_log};

	assert_true(changes_write_page(&source, arg, page) > 0);
	return 1 + work + kv_watch_size(arg) / WORK_BYTES;
}

static uint64_t pack_some(struct trial *trial, const void *arg)
{
	(void)arg;
	(void)kv_store_pack(trial->bench.store, &(struct kv_pack){.tree = 0});
	return 0;
}

static uint64_t collect_some(struct trial *trial, const void *arg)
{
	(void)trial;
	(void)arg;
	return kv_garbage_collect(&garbage, WORK_BUDGET);
}

static void count_reads(struct trial *trial)
{
	uint16_t key_size = (uint16_t)strlen(trial->keys[0]);
	struct kv_watch watch = {.position.after = log_begin = trial->bench.index, .n_prefixes = KV_WATCH_PREFIXES_MAX};

	for (unsigned k = 0; k < trial->n; k++) {
		const struct kv_command put = {.operation = KV_PUT,
					       .key = (const uint8_t *)trial->keys[k],
					       .key_size = key_size,
					       .value = digits,
					       .value_size = trial->value_size};
		uint8_t *bytes = malloc(kv_command_size(&put));
		kv_command_encode(&put, bytes);
		log_entries[k] = (struct raft_entry){.type = RAFT_ENTRY_COMMAND, .data = bytes, .size = (uint32_t)kv_command_size(&put)};
		apply_entry(trial, &log_entries[k]);
	}
	/* comparing is slow, because the watched prefixes differ from the written keys only in their last bytes */
	for (unsigned k = 0; k < KV_WATCH_PREFIXES_MAX; k++)
		watch.prefixes[k] = (struct kv_watch_prefix){.bytes = (const uint8_t *)trial->keys[STEPS + k], .size = key_size};
	count(trial, "watch-nothing", read_changes, &watch);
	watch.prefixes[KV_WATCH_PREFIXES_MAX - 1].size = 0;
	count(trial, "watch-all", read_changes, &watch);
	for (unsigned k = 0; k < trial->n; k++)
		free((void *)(uintptr_t)log_entries[k].data);

	struct kv_range range = {.from = (const uint8_t *)trial->keys[0],
				 .from_size = key_size,
				 .end = (const uint8_t *)trial->keys[STEPS + 80],
				 .end_size = key_size};
	count(trial, "range", read_range, &range);
	range.flags = KV_RANGE_KEYS;
	count(trial, "range-keys", read_range, &range);
	range.subfolders =
		(struct kv_subfolders){.offset = (uint16_t)(key_size - 1), .separator_size = 1, .separator = (const uint8_t *)"0"};
	count(trial, "range-subfolders", read_range, &range);
	range.subfolders = (struct kv_subfolders){0};
	range.flags = KV_RANGE_COUNT;
	count(trial, "range-count", read_range, &range);
}

/* The keys are in the last of 64 caches, whose prefixes differ only at their end. */
static void count_eviction(enum shape shape)
{
	static struct trial trial;
	static uint8_t bytes[KV_EXTENDED_APPS_SIZE_MAX];
	struct kv_app_table table = {.n = KV_APPS_MAX};
	const int prefix_size = shape == LONG_KEYS ? KV_APP_PREFIX_MAX : 8, name_size = shape == LONG_KEYS ? 700 : 16;

	trial = (struct trial){.bench = bench_new(), .shape = shape, .n = shape == LARGE_VALUES ? LARGE_STEPS : STEPS};
	for (unsigned k = 0; k < table.n; k++) {
		table.rows[k].cache = KV_APP_QUOTA_MIN;
		(void)snprintf(table.rows[k].name, sizeof table.rows[k].name, "%020u", k);
		(void)snprintf(table.rows[k].prefix, sizeof table.rows[k].prefix, "%0*u", prefix_size, k);
	}
	kv_extended_apps_encode(&table, bytes);
	(void)bench_apply(&trial.bench,
			  &(struct kv_command){.operation = KV_SET_EXTENDED_APPS, .value = bytes, .value_size = sizeof bytes});
	for (unsigned k = 0; k < trial.n; k++) {
		(void)snprintf(trial.keys[k], sizeof trial.keys[k], KV_DATABASES_FOLDER "%0*u@1/%0*u", prefix_size, table.n - 1, name_size,
			       k);
		(void)run(&trial.bench,
			  STEP(KV_STEP_PUT, trial.keys[k], .argument = digits,
			       .argument_size = shape == LARGE_VALUES ? LARGE_VALUE_SIZE : 1, .deadline = KV_DEADLINE_AFTER, .time = 1000));
	}
	struct kv_command command = removal_of_all(&trial);
	command.operation = KV_EVICT;
	command.expected = trial.bench.index;
	count_command(&trial, "evict", command);
	assert_int_equal(trial.bench.reply.revision, trial.n);
	bench_free(&trial.bench);
}

static void count_shape(enum shape shape)
{
	static struct trial trial;
	char key[KV_KEY_SIZE_MAX + 1];

	trial = (struct trial){.bench = bench_new(),
			       .shape = shape,
			       .n = shape == LARGE_VALUES ? LARGE_STEPS : STEPS,
			       .value_size = shape == LARGE_VALUES ? LARGE_VALUE_SIZE - 16 : 18};
	trial.session = bench_apply(&trial.bench, &(struct kv_command){.operation = KV_REGISTER}).revision;
	trial.lease =
		bench_apply(&trial.bench, &(struct kv_command){.operation = KV_LEASE, .value = lease_ms, .value_size = sizeof lease_ms})
			.revision;
	for (unsigned k = 0; k < KEYS; k++)
		put(&trial.bench, name_key(&trial, k, k < 3 * STEPS ? trial.keys[k] : key), "1");
	count_steps(&trial);
	count_atomic(&trial, "atomic-forecast", KV_IF_ANY);
	count_atomic(&trial, "atomic-trial", KV_IF_DIFFERENT);
	count_commands(&trial);
	count_reads(&trial);
	count(&trial, "pack", pack_some, NULL);
	kv_store_discard(trial.bench.store, &garbage);
	trial.bench.store = kv_store_new();
	count(&trial, "garbage", collect_some, NULL);
	(void)kv_garbage_collect(&garbage, UINT64_MAX);
	bench_free(&trial.bench);
}

/* Small commands that work on full tables of sessions, results and leases. */
static void count_tables(void)
{
	enum { UNACKNOWLEDGED = 4000 };
	static struct trial trial;
	struct kv_command lease = {.operation = KV_LEASE, .value = lease_ms, .value_size = sizeof lease_ms};
	size_t size;
	uint8_t *step = encode_steps(&STEP(KV_STEP_SIZE, "key"), 1, &size);
	struct kv_command kept = {.operation = KV_TRANSACTION, .value = step, .value_size = (uint32_t)size};

	trial.bench = bench_new();
	for (unsigned k = 0; k < KV_SESSIONS_MAX; k++)
		trial.session = bench_apply(&trial.bench, &(struct kv_command){.operation = KV_REGISTER}).revision;
	count_command(&trial, "register-last", (struct kv_command){.operation = KV_REGISTER});
	kept.session = trial.session;
	for (kept.acknowledged = 1; trial.sequence < UNACKNOWLEDGED; (void)bench_apply(&trial.bench, &kept))
		kept.sequence = ++trial.sequence;
	count_command(&trial, "acknowledge-many", (struct kv_command){.operation = KV_NOTHING});
	for (unsigned k = 0; k < KV_LEASES_MAX; k++) {
		lease.value = (const uint8_t *)(k < KV_LEASES_MAX - KV_REMOVED_KEYS_MAX ? "\0\0\1" : "\1\0\0");
		(void)bench_apply(&trial.bench, &lease);
	}
	trial.n = 1;
	trial.keys[0][0] = 'k';
	count_atomic(&trial, "atomic-trial-with-leases", KV_IF_DIFFERENT);
	trial.bench.time_ms += 2;
	count_command(&trial, "expire-leases", (struct kv_command){.operation = KV_EXPIRE});
	free(step);
	bench_free(&trial.bench);
}

/* Each put adds a first key that is shorter than the previous one, so every node on its path must lower its skip. */
static void count_shrinking_keys(void)
{
	static struct trial trial;
	static struct kv_step steps[STEPS];
	char key[KV_KEY_SIZE_MAX + 1];
	size_t size;

	trial = (struct trial){.bench = bench_new(), .shape = LONG_KEYS};
	trial.session = bench_apply(&trial.bench, &(struct kv_command){.operation = KV_REGISTER}).revision;
	for (unsigned k = 0; k < KEYS; k++)
		put(&trial.bench, name_key(&trial, k, key), "1");
	for (unsigned k = 0; k < STEPS; k++) {
		memset(trial.keys[k], '0', STEPS - k / 2);
		steps[k] = STEP(k % 2 == 0 ? KV_STEP_PUT : KV_STEP_DELETE, trial.keys[k]);
	}
	uint8_t *bytes = encode_steps(steps, STEPS, &size);
	count_command(&trial, "shrinking-keys",
		      (struct kv_command){.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size});
	free(bytes);
	bench_free(&trial.bench);
}

/* Judging ---------------------------------------------------------------------------------------------- */

static const char *program;

/* Returns the instruction count from callgrind's dump number `call`, and removes that file. */
static uint64_t take_instructions(const char *directory, unsigned call)
{
	char path[128], line[1024];
	uint64_t instructions = 0;

	(void)snprintf(path, sizeof path, "%s/out.%u", directory, call);
	FILE *file = fopen(path, "re");
	assert_non_null(file);
	while (fgets(line, sizeof line, file) != NULL)
		if (strncmp(line, "totals: ", 8) == 0)
			instructions = strtoull(line + 8, NULL, 10);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(unlink(path), 0);
	assert_true(instructions > 0);
	return instructions;
}

static int compare(const void *a, const void *b)
{
	uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

	return (left > right) - (left < right);
}

static void no_command_takes_much_more_than_its_estimated_cost(void **state)
{
	static char lines[CASES_MAX][64];
	uint64_t per_unit[CASES_MAX], sorted[CASES_MAX];
	char directory[] = "/tmp/raft-effort-XXXXXX", command[1024];
	unsigned n = 0, too_expensive = 0;

	(void)state;
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__) || !defined(__OPTIMIZE__)
	skip(); /* sanitized and unoptimised builds are skipped, because their instruction counts differ from those of a release build */
#endif
	assert_non_null(mkdtemp(directory));
	/* Disable glibc's `rep movsb` and `rep stosb`, which valgrind counts as an instruction per byte. */
	(void)snprintf(command, sizeof command,
		       "LD_BIND_NOW=1 "
		       "GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x10000000:glibc.cpu.x86_rep_stosb_threshold="
		       "0x10000000 "
		       "valgrind -q --tool=callgrind --callgrind-out-file=%s/out --toggle-collect=counted "
		       "--dump-after=counted '%s' count",
		       directory, program);
	FILE *cases = popen(command, "re");
	assert_non_null(cases);
	while (n < CASES_MAX && fgets(lines[n], sizeof lines[n], cases) != NULL)
		n++;
	assert_int_equal(pclose(cases), 0);
	assert_in_range(n, 60, CASES_MAX - 1);
	for (unsigned k = 0; k < n; k++) {
		uint64_t units = strtoull(strchr(lines[k], ' '), NULL, 10);
		raft_assert(units > 0);
		sorted[k] = per_unit[k] = take_instructions(directory, k + 1) / units;
	}
	(void)snprintf(command, sizeof command, "%s/out", directory);
	assert_true(unlink(command) == 0 && rmdir(directory) == 0);
	qsort(sorted, n, sizeof sorted[0], compare);
	for (unsigned k = 0; k < n; k++) {
		bool fails = per_unit[k] > MEDIANS_MAX * sorted[n / 2];
		if (fails || getenv("PRICES") != NULL)
			printf("%6llu instructions a unit: %s", (unsigned long long)per_unit[k], lines[k]);
		too_expensive += fails;
	}
	printf("%u cases, instructions a unit: median %llu, most %llu\n", n, (unsigned long long)sorted[n / 2],
	       (unsigned long long)sorted[n - 1]);
	assert_int_equal(too_expensive, 0);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(no_command_takes_much_more_than_its_estimated_cost)};

	program = argv[0];
	if (argc == 1)
		return cmocka_run_group_tests(tests, NULL, NULL);
	memset(digits, '1', sizeof digits);
	for (unsigned shape = 0; shape < SHAPES; shape++) {
		count_shape((enum shape)shape);
		count_eviction((enum shape)shape);
	}
	count_tables();
	count_shrinking_keys();
	return 0;
}
