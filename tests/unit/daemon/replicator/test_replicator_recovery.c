/* Backs up, restores and recovers a real member that is alone in its cluster. tests/e2e/backups/test_library_recovery.py has clusters. */
#include "common/base/bytes.h"
#include "common/base/fixed_string.h"
#include "common/base/hash.h"
#include "daemon/replicator/state.h"
#include "daemon/replicator/recovery/backup_format.h"
#include "daemon/replicator/replicator.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

#define KILLED 99
#define RUN_UNTIL(condition)                                                                                                               \
	while (!(condition))                                                                                                               \
	run_once()

/* Faults: these definitions replace those of the C library ------------------------------------------- */

static atomic_int steps_left; /* The process ends at the step that takes this number to 0. */
static atomic_bool backup_hangs;

static void count_step(void)
{
	if (steps_left > 0 && --steps_left == 0)
		_exit(KILLED);
}

int renameat(int oldfd, const char *old, int newfd, const char *new)
{
	count_step();
	return renameat2(oldfd, old, newfd, new, 0);
}

int fsync(int fd)
{
	count_step();
	return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
	char name[PATH_MAX] = "";
	const bool is_backup =
		readlink(string_format("/proc/self/fd/%d", fildes).text, name, sizeof name - 1) > 0 && strstr(name, "/backup.") != NULL;
	while (is_backup && backup_hangs)
		(void)usleep(1000);
	count_step();
	return (int)syscall(SYS_fdatasync, fildes);
}

/* The state machine: a hash of every command with its index and time ---------------------------------- */

static struct state {
	uint64_t n_commands, hash;
} state, frozen;

static struct {
	char root[32], message[REPLICATOR_MESSAGE_MAX];
	struct fixed_string data, peer, backup;
	struct replicator_address address;
	struct replicator_config config;
	struct replicator *replicator;
	bool has_snapshots, is_readable, is_backed_up;
	int backup_result;
	size_t offset; /* within the snapshot that is being read or loaded */
} world;

/* The snapshot repeats the state, so that it has several blocks. */
static size_t snapshot_size = 700000;

static void apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	(void)arg, (void)ticket;
	state = (struct state){state.n_commands + 1, hash_seeded(data, size, (state.hash * 31) + (index << 44) + time_ms)};
}

static void never(void *arg, uint64_t ticket, int why)
{
	(void)arg, (void)ticket;
	fail_msg("%s", replicator_result_name(why));
}

static void readable(void *arg, uint64_t ticket)
{
	(void)arg, (void)ticket;
	world.is_readable = true;
}

static void ignore(void *arg, const struct replicator_event *event)
{
	(void)arg, (void)event;
}

static void *snapshot_take(void *arg)
{
	(void)arg;
	frozen = state;
	world.offset = 0;
	return &frozen;
}

static size_t snapshot_read(void *arg, void *snapshot, uint8_t *buf, size_t capacity)
{
	size_t n = 0;
	(void)arg;
	for (; n < capacity && world.offset < snapshot_size; n++)
		buf[n] = ((const uint8_t *)snapshot)[world.offset++ % sizeof frozen];
	return n;
}

static void snapshot_free(void *arg, void *snapshot)
{
	(void)arg, (void)snapshot;
}

static int restore_begin(void *arg, uint64_t index)
{
	(void)arg, (void)index;
	world.offset = 0;
	return 0;
}

static int restore_feed(void *arg, const uint8_t *buf, size_t len)
{
	(void)arg;
	for (size_t k = 0; k < len; k++)
		((uint8_t *)&frozen)[world.offset++ % sizeof frozen] = buf[k];
	return 0;
}

static int restore_end(void *arg, bool success)
{
	(void)arg;
	assert_true(success);
	assert_int_equal(world.offset, snapshot_size);
	state = frozen;
	return 0;
}

/* The member ------------------------------------------------------------------------------------------ */

static void shell(const char *command)
{
	assert_int_equal(system(string_format("cd %s && %s", world.root, command).text), 0); /* NOLINT(cert-env33-c) */
}

static int setup(void **unused)
{
	(void)unused;
	memset(&world, 0, sizeof world);
	snapshot_size = 700000;
	strcpy(world.root, "/tmp/test-recovery-XXXXXX");
	assert_non_null(mkdtemp(world.root));
	world.data = string_format("%s/1", world.root);
	world.peer = string_format("ipc://%s/peer", world.root);
	world.backup = string_format("%s/backup", world.root);
	world.address = (struct replicator_address){.id = 1, .peer = world.peer.text};
	world.config = (struct replicator_config){.size = sizeof world.config,
						  .cluster = "test",
						  .id = 1,
						  .directory = world.data.text,
						  .members = &world.address,
						  .n_members = 1,
						  .settings = "segment_size = 4MiB"};
	return mkdir(world.data.text, 0700);
}

static int teardown(void **unused)
{
	(void)unused;
	backup_hangs = false;
	replicator_free(world.replicator);
	shell("rm -r \"$PWD\"");
	return 0;
}

static void run_once(void)
{
	assert_int_equal(replicator_process(world.replicator), 0);
	(void)poll(&(struct pollfd){.fd = replicator_fd(world.replicator), .events = POLLIN}, 1, 5);
}

static struct replicator_status status(void)
{
	struct replicator_status result;
	replicator_get_status(world.replicator, &result, sizeof result);
	return result;
}

static int try_open(void)
{
	struct replicator_machine machine = {
		.size = sizeof machine, .apply = apply, .dropped = never, .readable = readable, .unreadable = never, .log = ignore};
	if (world.has_snapshots) {
		machine.snapshot_take = snapshot_take, machine.snapshot_read = snapshot_read, machine.snapshot_free = snapshot_free;
		machine.restore_begin = restore_begin, machine.restore_feed = restore_feed, machine.restore_end = restore_end;
	}
	state = (struct state){0};
	return replicator_open(&world.config, &machine, NULL, &world.replicator, world.message);
}

static void catch_up(void)
{
	world.is_readable = false;
	replicator_set_submit_timeout(world.replicator, 0);
	assert_int_equal(replicator_submit_read(world.replicator, 1), 0);
	RUN_UNTIL(world.is_readable);
}

/* An empty member would listen for two seconds before it bootstraps by itself. */
static void open_member(void)
{
	assert_int_equal(try_open(), 0);
	if (status().blank)
		assert_int_equal(replicator_bootstrap(world.replicator), 0);
}

static void start(void)
{
	open_member();
	catch_up();
}

static void stop(void)
{
	world.replicator = replicator_free(world.replicator);
}

/* Submitted and proposed commands alternate. */
static void write_commands(unsigned n, uint32_t size)
{
	static uint8_t bytes[RAFT_ENTRY_SIZE_MAX];
	for (unsigned k = 0; k < n; k++) {
		const uint64_t number = state.n_commands + 1;
		const struct replicator_command command = {bytes, size};
		memset(bytes, (int)number, size);
		if (k % 2 == 1 && size <= REPLICATOR_SUBMIT_SIZE_MAX)
			assert_int_equal(replicator_submit(world.replicator, &command, 1, number), 0);
		else
			RUN_UNTIL(replicator_propose(world.replicator, &command, 1, number) == 0);
		RUN_UNTIL(state.n_commands == number);
	}
}

static void take_snapshot(void)
{
	const uint64_t index = status().applied;
	assert_int_equal(replicator_snapshot(world.replicator), 0);
	RUN_UNTIL(status().snapshot_index >= index);
}

static void backed_up(void *arg, int result, const char *message)
{
	(void)arg;
	world.is_backed_up = true;
	world.backup_result = result;
	(void)snprintf(world.message, sizeof world.message, "%s", message);
}

static int back_up(const char *path)
{
	world.is_backed_up = false;
	assert_int_equal(replicator_backup(world.replicator, path, backed_up), 0);
	RUN_UNTIL(world.is_backed_up);
	return world.backup_result;
}

/* Leaves a backup and a stopped member, and returns the state of both. */
static struct state prepare(void)
{
	start();
	write_commands(3, 10);
	if (world.has_snapshots)
		take_snapshot();
	write_commands(3, 10);
	assert_int_equal(back_up(world.backup.text), 0);
	stop();
	return state;
}

static void lose_disk(void)
{
	shell("rm -r 1 && mkdir 1");
}

static int restore(void)
{
	return replicator_restore(&world.config, world.backup.text, world.message);
}

static int recover(void)
{
	return replicator_recover(&world.config, world.message);
}

static void expect_state(struct state wanted)
{
	start();
	assert_int_equal(state.n_commands, wanted.n_commands);
	assert_int_equal(state.hash, wanted.hash);
}

static void expect_error(int result, int wanted, const char *words)
{
	if (result != wanted || strstr(world.message, words) == NULL)
		fail_msg("expected %d and '%s', but got %d and '%s'", wanted, words, result, world.message);
}

/* The tests ------------------------------------------------------------------------------------------- */

/* Both repairs must give a new cluster that has the present state, and that keeps further commands across a restart. */
static void check_both_repairs(void)
{
	const struct state before = state;
	assert_int_equal(back_up(world.backup.text), 0);
	for (int is_restore = 0; is_restore < 2; is_restore++) {
		const struct replicator_status old = status();
		stop();
		if (is_restore)
			lose_disk();
		assert_int_equal(is_restore ? restore() : recover(), 0);
		expect_state(before);
		assert_true(status().identity != 0 && status().identity != old.identity && status().incarnation != old.incarnation);
		write_commands(2, 10);
		stop();
		expect_state(state);
	}
}

static void test_a_machine_without_snapshots_keeps_its_commands(void **unused)
{
	(void)unused;
	start();
	write_commands(4, 0);
	write_commands(10, RAFT_ENTRY_SIZE_MAX);
	stop();
	start();
	write_commands(4, REPLICATOR_SUBMIT_SIZE_MAX);
	check_both_repairs();
}

static void test_a_snapshot_without_later_entries_is_kept(void **unused)
{
	(void)unused;
	world.has_snapshots = true;
	start();
	write_commands(3, 10);
	take_snapshot();
	check_both_repairs();
}

static void test_a_snapshot_and_later_entries_are_kept(void **unused)
{
	(void)unused;
	world.has_snapshots = true;
	start();
	for (unsigned k = 0; k < 3; k++) {
		take_snapshot();
		write_commands(3, 10);
	}
	check_both_repairs();
}

static void test_a_cluster_of_an_old_feature_level_gets_an_identity(void **unused)
{
	(void)unused;
	assert_int_equal(try_open(), 0);
	world.replicator->options.level_limit = 2; /* No setting allows this, so the test plays an old release. */
	assert_int_equal(replicator_bootstrap(world.replicator), 0);
	assert_int_equal(status().level, 2);
	write_commands(1, 10);
	stop();
	assert_int_equal(recover(), 0);
	expect_state(state);
	assert_int_not_equal(status().identity, 0);
}

static void test_the_variants_for_a_file_read_it(void **unused)
{
	const struct fixed_string path = string_format("%s/conf", world.root);
	const struct state before = prepare();
	(void)unused;
	shell("printf '[cluster]\\nname = test\\n[member 1]\\npeer = ipc://%s/peer\\n[raft]\\nsegment_size = 4MiB\\ndata_root = %s\\n' "
	      "$PWD $PWD >conf");
	expect_error(replicator_recover_member(2, path.text, world.message), REPLICATOR_E_CONFIG, "[member 2]");
	assert_int_equal(replicator_recover_member(1, path.text, world.message), 0);
	expect_state(before);
	stop();
	lose_disk();
	assert_int_equal(replicator_restore_member(1, path.text, world.backup.text, world.message), 0);
	expect_state(before);
}

static void test_a_recovery_keeps_the_old_files_and_those_of_the_program(void **unused)
{
	const struct state before = prepare();
	(void)unused;
	shell("cp -r 1 copy && rm copy/lock && touch 1/state.db 1/locks.db");
	expect_error(recover(), 0, "/1/old-1");
	shell("diff -r copy 1/old-1 && test -f 1/state.db && test -f 1/locks.db");
	expect_error(recover(), 0, "/1/old-2");
	expect_state(before);
}

static void test_directories_that_must_not_change_are_rejected(void **unused)
{
	(void)unused;
	expect_error(recover(), -ENODATA, "nothing to recover");
	(void)prepare();
	start();
	expect_error(recover(), -EWOULDBLOCK, "running member");
	expect_error(restore(), -EWOULDBLOCK, "running member");
	stop();
	shell("cp -r 1 copy");
	expect_error(restore(), -EEXIST, "already has the data");
	world.config.cluster = "other";
	assert_int_equal(recover(), REPLICATOR_E_CLUSTER);
	shell("diff -r copy 1");
	lose_disk();
	expect_error(restore(), REPLICATOR_E_CLUSTER, "another name");
	shell("rm -r 1");
	expect_error(restore(), -ENOENT, "create the directory");
}

static size_t read_backup(uint8_t *bytes, size_t capacity)
{
	int fd = open(world.backup.text, O_RDONLY);
	const ssize_t size = read(fd, bytes, capacity);
	assert_in_range(size, 1, capacity - 1);
	assert_int_equal(close(fd), 0);
	return (size_t)size;
}

static int restore_bytes(const uint8_t *bytes, size_t size)
{
	int fd = open(world.backup.text, O_WRONLY | O_TRUNC);
	assert_int_equal(write(fd, bytes, size), size);
	assert_int_equal(close(fd), 0);
	return restore();
}

static void test_invalid_backups_are_rejected(void **unused)
{
	uint8_t bytes[2048] = {0};
	(void)unused;
	world.has_snapshots = true;
	snapshot_size = sizeof state;
	const struct state before = prepare();
	const size_t size = read_backup(bytes, sizeof bytes);
	lose_disk();
	for (size_t at = 0; at < size; at += at < 40 ? 1 : 13) {
		expect_error(restore_bytes(bytes, at), REPLICATOR_E_DAMAGED, "truncated");
		bytes[at] ^= 2;
		assert_int_equal(restore_bytes(bytes, size), REPLICATOR_E_DAMAGED);
		bytes[at] ^= 2;
	}
	expect_error(restore_bytes(bytes, size - BACKUP_PART_HEADER_SIZE), REPLICATOR_E_DAMAGED, "truncated");
	expect_error(restore_bytes(bytes, size + 1), REPLICATOR_E_DAMAGED, "corrupt");
	expect_error(replicator_restore(&world.config, "tests/data/0.6/backup", world.message), REPLICATOR_E_DAMAGED, "raftctl restore");
	expect_error(replicator_restore(&world.config, "tests/data/0.6/dump", world.message), REPLICATOR_E_DAMAGED, "not a backup");
	expect_error(replicator_restore(&world.config, "tests/data/none", world.message), -ENOENT, "cannot open");
	expect_error(replicator_restore(&world.config, "tests/data", world.message), -EISDIR, "cannot read");
	shell("test $(ls 1) = lock");
	assert_int_equal(restore_bytes(bytes, size), 0);
	expect_state(before);
}

static void test_a_newer_backup_is_not_called_corrupt(void **unused)
{
	uint8_t bytes[2048];
	(void)unused;
	(void)prepare();
	const size_t size = read_backup(bytes, sizeof bytes);
	lose_disk();
	put_le32(bytes + BACKUP_AT_VERSION, BACKUP_VERSION + 1);
	uint8_t *part = bytes + BACKUP_HEADER_SIZE;
	const size_t covered = BACKUP_PART_HEADER_SIZE - BACKUP_PART_AT_TYPE + get_le32(part + BACKUP_PART_AT_SIZE);
	put_le64(part, hash_seeded(part + BACKUP_PART_AT_TYPE, covered, hash_bytes(bytes, BACKUP_HEADER_SIZE)));
	expect_error(restore_bytes(bytes, size), REPLICATOR_E_LEVEL, "newer version");
}

/* prepare() has written these files, with a snapshot of 16 bytes. They must never be replaced. */
static void test_backups_of_version_1_restore(void **unused)
{
	(void)unused;
	assert_int_equal(replicator_restore(&world.config, "tests/data/library/version-1-log", world.message), 0);
	expect_state((struct state){6, UINT64_C(0x2dabc1e3965e1faf)});
	stop();
	lose_disk();
	world.has_snapshots = true;
	snapshot_size = sizeof state;
	assert_int_equal(replicator_restore(&world.config, "tests/data/library/version-1-snapshot", world.message), 0);
	expect_state((struct state){6, UINT64_C(0xca7ba9fbd9dd4058)});
}

static void test_a_member_serves_and_compacts_while_its_backup_hangs(void **unused)
{
	(void)unused;
	world.has_snapshots = true;
	snapshot_size = (size_t)3 * 1024 * 1024;
	const struct state before = prepare();
	shell("cp backup copy");
	start();
	backup_hangs = true;
	world.is_backed_up = false;
	assert_int_equal(replicator_backup(world.replicator, world.backup.text, backed_up), 0);
	assert_int_equal(replicator_backup(world.replicator, world.backup.text, backed_up), REPLICATOR_E_BUSY);
	run_once();
	for (unsigned k = 0; k < 4; k++) {
		write_commands(3, REPLICATOR_SUBMIT_SIZE_MAX);
		take_snapshot();
	}
	assert_false(world.is_backed_up);
	shell("cmp backup copy");
	const uint64_t n_bytes = status().disk_bytes;
	backup_hangs = false;
	RUN_UNTIL(world.is_backed_up);
	expect_error(world.backup_result, 0, "up to entry");
	RUN_UNTIL(status().disk_bytes < n_bytes);
	stop();
	lose_disk();
	assert_int_equal(restore(), 0);
	expect_state(before);
}

static void test_a_backup_is_private_and_leaves_no_other_file(void **unused)
{
	(void)unused;
	world.has_snapshots = true;
	snapshot_size = (size_t)3 * 1024 * 1024;
	(void)prepare();
	start();
	shell("test $(stat -c %a backup) = 600 && mkfifo pipe && ln -s backup link && touch backup.1.tmp");
	expect_error(back_up(string_format("%s/none/backup", world.root).text), -ENOENT, "cannot write");
	expect_error(back_up(string_format("%s/pipe", world.root).text), -EINVAL, "not a regular file");
	expect_error(back_up(string_format("%s/1/lock", world.root).text), -EEXIST, "a file of a member");
	expect_error(back_up(string_format("%s/1/segment-0000000000000001", world.root).text), -EEXIST, "a file of a member");
	assert_int_equal(back_up(string_format("%s/snapshot-1", world.root).text), 0);
	assert_int_equal(back_up(string_format("%s/link", world.root).text), 0);
	shell("test -L link && test -p pipe && cp backup copy");
	write_commands(1, 10);
	assert_int_equal(replicator_backup(world.replicator, world.backup.text, backed_up), 0);
	assert_int_equal(replicator_process(world.replicator), 0);
	stop();
	shell("cmp backup copy && ! test -e backup.1.tmp");
}

static void test_an_empty_member_has_nothing_to_back_up(void **unused)
{
	(void)unused;
	world.config.settings = "segment_size = 4MiB\nbootstrap = no";
	assert_int_equal(try_open(), 0);
	expect_error(back_up(world.backup.text), REPLICATOR_E_NOT_READY, "no data");
}

/* Returns false if the repair has fewer steps. */
static bool is_killed_at(int step, int (*repair)(void))
{
	int wait_status = 0;
	const pid_t pid = fork();
	if (pid == 0) {
		steps_left = step;
		_exit(repair() != 0);
	}
	assert_int_equal(waitpid(pid, &wait_status, 0), pid);
	assert_true(WIFEXITED(wait_status) && WEXITSTATUS(wait_status) != 1);
	return WEXITSTATUS(wait_status) == KILLED;
}

static void test_a_killed_recovery_loses_nothing(void **unused)
{
	unsigned n_closed = 0;
	(void)unused;
	world.has_snapshots = true;
	const struct state before = prepare();
	shell("cp -r 1 copy");
	for (int step = 1; is_killed_at(step, recover); step++) {
		/* The member starts with all its data, or not at all. */
		if (try_open() == 0) {
			catch_up();
			assert_int_equal(state.hash, before.hash);
			stop();
		} else {
			assert_non_null(strstr(world.message, "interrupted"));
			n_closed++;
		}
		assert_int_equal(recover(), 0);
		expect_state(before);
		stop();
		shell("rm -r 1 && cp -r copy 1");
	}
	assert_true(n_closed > 3);
}

static void test_a_killed_restore_can_be_repeated(void **unused)
{
	int step = 1;
	(void)unused;
	world.has_snapshots = true;
	const struct state before = prepare();
	for (lose_disk(); is_killed_at(step, restore); step++) {
		expect_error(restore(), 0, "restored");
		expect_state(before);
		stop();
		lose_disk();
	}
	assert_true(step > 10);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_machine_without_snapshots_keeps_its_commands),
		TEST(test_a_snapshot_without_later_entries_is_kept),
		TEST(test_a_snapshot_and_later_entries_are_kept),
		TEST(test_a_cluster_of_an_old_feature_level_gets_an_identity),
		TEST(test_the_variants_for_a_file_read_it),
		TEST(test_a_recovery_keeps_the_old_files_and_those_of_the_program),
		TEST(test_directories_that_must_not_change_are_rejected),
		TEST(test_invalid_backups_are_rejected),
		TEST(test_a_newer_backup_is_not_called_corrupt),
		TEST(test_backups_of_version_1_restore),
		TEST(test_a_member_serves_and_compacts_while_its_backup_hangs),
		TEST(test_a_backup_is_private_and_leaves_no_other_file),
		TEST(test_an_empty_member_has_nothing_to_back_up),
		TEST(test_a_killed_recovery_loses_nothing),
		TEST(test_a_killed_restore_can_be_repeated),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
