/*
 * replicator.c: what the library does for programs that were compiled with another replicator.h than its own, and the loop that
 * its header describes. A real member in a temporary directory, alone in its cluster.
 */
#include "daemon/replicator/replicator.h"

#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

struct place {
	char directory[64];
	char config[96];
	char data[96];
};

static void on_apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	(void)arg, (void)index, (void)time_ms, (void)data, (void)size, (void)ticket;
}

static void on_end(void *arg, uint64_t ticket, int why)
{
	(void)arg, (void)ticket, (void)why;
}

static void on_readable(void *arg, uint64_t ticket)
{
	(void)arg, (void)ticket;
}

static void on_log(void *arg, const struct replicator_event *event)
{
	(void)arg, (void)event;
}

static const struct replicator_machine machine = {
	.size = sizeof machine,
	.apply = on_apply,
	.dropped = on_end,
	.readable = on_readable,
	.unreadable = on_end,
	.log = on_log,
};

static int setup(void **state)
{
	struct place *place = calloc(1, sizeof *place);
	assert_non_null(place);
	strcpy(place->directory, "/tmp/test-replicator-XXXXXX");
	assert_non_null(mkdtemp(place->directory));
	(void)snprintf(place->config, sizeof place->config, "%s/raft.conf", place->directory);
	(void)snprintf(place->data, sizeof place->data, "%s/1", place->directory);
	assert_int_equal(mkdir(place->data, 0700), 0);
	FILE *file = fopen(place->config, "w");
	assert_non_null(file);
	(void)fprintf(
		file,
		"[cluster]\nname = test\n[member 1]\npeer = ipc://%s/p\nclient = ipc://%s/c\n[raft]\ndata_root = %s\n",
		place->directory, place->directory, place->directory);
	assert_int_equal(fclose(file), 0);
	*state = place;
	return 0;
}

static int teardown(void **state)
{
	struct place *place = *state;
	char command[128];
	(void)snprintf(command, sizeof command, "rm -rf %s", place->directory);
	int r = system(command);
	free(place);
	return r;
}

static int open_with(const struct place *place, const struct replicator_machine *table, struct replicator **ret,
		     char *message)
{
	*ret = NULL;
	return replicator_new(1, place->config, table, NULL, ret, message);
}

static void a_machine_of_an_older_header_is_taken(void **state)
{
	char message[REPLICATOR_MESSAGE_MAX];
	struct replicator *replicator;
	struct replicator_machine older = machine;
	older.size = offsetof(struct replicator_machine, leading); /* 1.1.0 */
	assert_int_equal(open_with(*state, &older, &replicator, message), 0);
	replicator_free(replicator);
}

static void a_machine_of_no_known_size_is_refused(void **state)
{
	static const size_t sizes[] = {0, 8, offsetof(struct replicator_machine, ahead), sizeof machine + 1,
				       SIZE_MAX};
	for (size_t k = 0; k < sizeof sizes / sizeof sizes[0]; k++) {
		char message[REPLICATOR_MESSAGE_MAX];
		struct replicator *replicator;
		struct replicator_machine other = machine;
		other.size = sizes[k];
		assert_int_equal(open_with(*state, &other, &replicator, message), -EINVAL);
		assert_null(replicator);
		assert_non_null(strstr(message, "sizeof(struct replicator_machine)"));
	}
}

static void a_machine_that_lacks_a_function_is_refused(void **state)
{
	char message[REPLICATOR_MESSAGE_MAX];
	struct replicator *replicator;
	struct replicator_machine lacking[5] = {machine, machine, machine, machine, machine};
	lacking[0].apply = NULL;
	lacking[1].dropped = NULL;
	lacking[2].readable = NULL;
	lacking[3].unreadable = NULL;
	lacking[4].log = NULL;
	for (size_t k = 0; k < 5; k++) {
		assert_int_equal(open_with(*state, &lacking[k], &replicator, message), -EINVAL);
		assert_non_null(strstr(message, "lacks one of the required functions"));
	}
}

static void status_fits_what_the_program_knows(void **state)
{
	char message[REPLICATOR_MESSAGE_MAX];
	struct replicator *replicator;
	struct {
		struct replicator_status status;
		uint8_t more[32];
	} larger;
	assert_int_equal(open_with(*state, &machine, &replicator, message), 0);

	memset(&larger, 0xee, sizeof larger);
	replicator_get_status(replicator, &larger.status, offsetof(struct replicator_status, cluster));
	assert_int_equal(larger.status.id, 1);
	assert_int_equal(larger.status.cluster, UINT64_C(0xeeeeeeeeeeeeeeee));

	replicator_get_status(replicator, &larger.status, sizeof larger);
	assert_int_not_equal(larger.status.cluster, UINT64_C(0xeeeeeeeeeeeeeeee));
	for (size_t k = 0; k < sizeof larger.more; k++)
		assert_int_equal(larger.more[k], 0);
	replicator_free(replicator);
}

/* The tickets that came back. */
struct answers {
	uint64_t applied, read;
};

static void on_applied(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	(void)index, (void)time_ms, (void)data, (void)size;
	if (ticket != 0)
		((struct answers *)arg)->applied = ticket;
}

static void on_read(void *arg, uint64_t ticket)
{
	((struct answers *)arg)->read = ticket;
}

static void wait_for_work(const struct replicator *replicator)
{
	struct pollfd polled = {.fd = replicator_fd(replicator), .events = POLLIN};
	assert_int_equal(poll(&polled, 1, 20000), 1);
}

/* The loop of replicator.h, until the ticket is back. */
static void run_until(struct replicator *replicator, const uint64_t *answered, uint64_t ticket)
{
	while (replicator_process(replicator) == 0 && *answered != ticket)
		wait_for_work(replicator);
	assert_int_equal(*answered, ticket);
}

static struct replicator *start_leader(const struct place *place, struct answers *answers)
{
	char message[REPLICATOR_MESSAGE_MAX];
	struct replicator *replicator = NULL;
	struct replicator_machine table = machine;
	table.apply = on_applied;
	table.readable = on_read;
	assert_int_equal(replicator_new(1, place->config, &table, answers, &replicator, message), 0);
	while (replicator_process(replicator) == 0 && replicator_read(replicator, 1) != 0)
		wait_for_work(replicator); /* until it leads */
	run_until(replicator, &answers->read, 1);
	return replicator;
}

static void a_member_alone_answers_the_loop_of_the_header(void **state)
{
	struct answers answers = {0};
	struct replicator *replicator = start_leader(*state, &answers);
	const struct replicator_command command = {(const uint8_t *)"x", 1};
	for (uint64_t ticket = 2; ticket < 10; ticket++) {
		assert_int_equal(replicator_propose(replicator, &command, 1, ticket), 0);
		run_until(replicator, &answers.applied, ticket);
		assert_int_equal(replicator_read(replicator, ticket), 0);
		run_until(replicator, &answers.read, ticket);
	}
	replicator_free(replicator);
}

/* With such an endpoint the others would lose the member, and not only until it is started again. */
static void a_malformed_change_is_refused(void **state)
{
	static const char good[] = "tcp://127.0.0.1:7401", other[] = "tcp://127.0.0.1:7501";
	const struct replicator_change changes[] = {
		{.type = REPLICATOR_MOVE, .id = 1, .peer = "tcp:/127.0.0.1:7401", .client = other},
		{.type = REPLICATOR_MOVE, .id = 1, .peer = good, .client = "tcp://127.0.0.1:99999"},
		{.type = REPLICATOR_ADD, .id = 2, .peer = "", .client = other},
		{.type = REPLICATOR_ADD, .id = 2, .peer = "tcp://*:7401", .client = other},
		{.type = REPLICATOR_ADD, .id = 2, .client = other},
		{.type = REPLICATOR_ADD, .id = 2, .peer = good},
		{.type = REPLICATOR_ADD, .id = UINT64_MAX, .peer = good, .client = other},
		{.id = 1, .peer = good, .client = other},
		{.type = (enum replicator_change_type)5, .id = 1, .peer = good, .client = other},
	};
	struct answers answers = {0};
	struct replicator *replicator = start_leader(*state, &answers);
	uint64_t index = 0;
	for (unsigned k = 0; k < sizeof changes / sizeof changes[0]; k++)
		assert_int_equal(replicator_change(replicator, &changes[k], &index), -EINVAL);
	const struct replicator_change learner = {
		.type = REPLICATOR_ADD, .id = 2, .stay_learner = true, .peer = good, .client = ""};
	assert_int_equal(replicator_change(replicator, &learner, &index), 0);
	assert_true(index > 0);
	replicator_free(replicator);
}

static void as_many_commands_as_allowed_are_proposed_at_once(void **state)
{
	struct answers answers = {0};
	struct replicator *replicator = start_leader(*state, &answers);
	struct replicator_command *commands = calloc(REPLICATOR_COMMANDS_MAX + 1, sizeof *commands);
	assert_non_null(commands);
	for (unsigned k = 0; k <= REPLICATOR_COMMANDS_MAX; k++)
		commands[k] = (struct replicator_command){(const uint8_t *)"x", 1};
	assert_int_equal(replicator_propose(replicator, commands, 0, 1), 0);
	assert_int_equal(replicator_propose(replicator, commands, REPLICATOR_COMMANDS_MAX + 1, 1), -EINVAL);
	assert_int_equal(replicator_propose(replicator, commands, REPLICATOR_COMMANDS_MAX, 1), 0);
	run_until(replicator, &answers.applied, REPLICATOR_COMMANDS_MAX);
	free(commands);
	replicator_free(replicator);
}

static void after_a_fork_the_child_is_told_so(void **state)
{
	struct answers answers = {0};
	struct replicator *replicator = start_leader(*state, &answers);
	int status = 0;
	pid_t child = fork();
	if (child == 0) {
		(void)alarm(20);
		_exit(replicator_process(replicator) == -ECHILD && replicator_free(replicator) == NULL ? 0 : 1);
	}
	assert_true(child > 0);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_int_equal(replicator_read(replicator, 2), 0);
	run_until(replicator, &answers.read, 2);
	replicator_free(replicator);
}

/* Mistakes of programs --------------------------------------------------------------------------------- */

static void *on_take(void *arg)
{
	return arg;
}

static size_t read_too_much(void *arg, void *snapshot, uint8_t *buf, size_t capacity)
{
	(void)arg, (void)snapshot, (void)buf;
	return capacity + 1;
}

static void on_free(void *arg, void *snapshot)
{
	(void)arg, (void)snapshot;
}

static int on_begin(void *arg, uint64_t index)
{
	(void)arg, (void)index;
	return 0;
}

static int on_feed(void *arg, const uint8_t *buf, size_t len)
{
	(void)arg, (void)buf, (void)len;
	return 0;
}

static int on_restored(void *arg, bool success)
{
	(void)arg, (void)success;
	return 0;
}

/* Bit k: it has the k-th of the six functions for snapshots. */
static struct replicator_machine with_snapshots(unsigned bits)
{
	struct replicator_machine table = machine;
	table.snapshot_take = bits & 1 ? on_take : NULL;
	table.snapshot_read = bits & 2 ? read_too_much : NULL;
	table.snapshot_free = bits & 4 ? on_free : NULL;
	table.restore_begin = bits & 8 ? on_begin : NULL;
	table.restore_feed = bits & 16 ? on_feed : NULL;
	table.restore_end = bits & 32 ? on_restored : NULL;
	return table;
}

static void incomplete_groups_are_refused(void **state)
{
	char message[REPLICATOR_MESSAGE_MAX];
	for (unsigned bits = 0; bits < 64; bits++) {
		struct replicator *replicator;
		struct replicator_machine table = with_snapshots(bits);
		bool is_complete = bits == 0 || bits == 070 || bits == 077;
		assert_int_equal(open_with(*state, &table, &replicator, message), is_complete ? 0 : -EINVAL);
		assert_true(is_complete || strstr(message, bits % 8 % 7 != 0 ? "snapshot_read" : "restore_begin"));
		replicator_free(replicator);
	}
}

/* A program whose apply does what the test says. */
struct program {
	struct answers answers; /* first, for on_applied and on_read */
	struct replicator *replicator;
	void (*in_apply)(struct program *program);
	char journal[8192];
};

static void program_apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size,
			  uint64_t ticket)
{
	struct program *program = arg;
	if (program->in_apply != NULL)
		program->in_apply(program);
	on_applied(arg, index, time_ms, data, size, ticket);
}

static void program_log(void *arg, const struct replicator_event *event)
{
	struct program *program = arg;
	size_t used = strlen(program->journal);
	(void)snprintf(program->journal + used, sizeof program->journal - used, "%s\n", event->text);
}

static const struct replicator_command one_byte = {(const uint8_t *)"x", 1};

/* It is configured in code, and has applied the command with ticket 1 on return. */
static void start_program(const struct place *place, struct program *program)
{
	char message[REPLICATOR_MESSAGE_MAX], peer[128];
	(void)snprintf(peer, sizeof peer, "ipc://%s/p", place->directory);
	const struct replicator_config config = {.size = sizeof config,
						 .cluster = "test",
						 .id = 7,
						 .directory = place->data,
						 .members = &(struct replicator_address){.id = 7, .peer = peer},
						 .n_members = 1};
	struct replicator_machine table = with_snapshots(077);
	table.apply = program_apply;
	table.readable = on_read;
	table.log = program_log;
	assert_int_equal(replicator_open(&config, &table, program, &program->replicator, message), 0);
	assert_int_equal(replicator_submit(program->replicator, &one_byte, 1, 1), 0);
	run_until(program->replicator, &program->answers.applied, 1);
}

static void call_everything(struct program *program)
{
	struct replicator *replicator = program->replicator;
	struct replicator_status status;
	struct raft_entry entry;
	uint64_t index;
	uint32_t n;
	assert_int_equal(replicator_process(replicator), -EDEADLK);
	assert_int_equal(replicator_propose(replicator, &one_byte, 1, 9), -EDEADLK);
	assert_int_equal(replicator_read(replicator, 9), -EDEADLK);
	assert_int_equal(replicator_submit(replicator, &one_byte, 1, 9), -EDEADLK);
	assert_int_equal(replicator_submit_read(replicator, 9), -EDEADLK);
	assert_int_equal(replicator_transfer(replicator, 0), -EDEADLK);
	assert_int_equal(replicator_change(replicator, &(struct replicator_change){.type = REPLICATOR_REMOVE}, &index),
			 -EDEADLK);
	assert_int_equal(replicator_bootstrap(replicator), -EDEADLK);
	assert_int_equal(replicator_snapshot(replicator), -EDEADLK);
	assert_int_equal(replicator_read_log(replicator, 1, &entry, 1, 1000, &n), -EDEADLK);
	assert_ptr_equal(replicator_free(replicator), replicator);
	replicator_get_status(replicator, &status, sizeof status);
	assert_int_equal(status.id, 7);
}

static void calls_from_a_callback_are_refused(void **state)
{
	struct program program = {.in_apply = call_everything};
	start_program(*state, &program);
	assert_null(replicator_free(program.replicator));
}

static void take_long(struct program *program)
{
	(void)program;
	assert_int_equal(sleep(2) + (unsigned)usleep(100000), 0);
}

static void a_slow_apply_is_logged(void **state)
{
	struct program program = {.in_apply = take_long};
	start_program(*state, &program);
	assert_non_null(strstr(program.journal, "apply took "));
	replicator_free(program.replicator);
}

static void ticket_0_is_refused(void **state)
{
	const struct replicator_command two[] = {one_byte, one_byte};
	struct program program = {0};
	start_program(*state, &program);
	assert_int_equal(replicator_propose(program.replicator, two, 1, 0), -EINVAL);
	assert_int_equal(replicator_propose(program.replicator, two, 2, UINT64_MAX), -EINVAL);
	assert_int_equal(replicator_submit(program.replicator, two, 1, 0), -EINVAL);
	assert_int_equal(replicator_submit(program.replicator, two, 2, UINT64_MAX - 1), 0);
	run_until(program.replicator, &program.answers.applied, UINT64_MAX);
	replicator_free(program.replicator);
}

static void a_snapshot_read_that_returns_too_much_stops_the_member(void **state)
{
	struct program program = {0};
	int r;
	start_program(*state, &program);
	assert_int_equal(replicator_snapshot(program.replicator), 0);
	while ((r = replicator_process(program.replicator)) == 0)
		wait_for_work(program.replicator);
	assert_int_equal(r, -EOVERFLOW);
	assert_non_null(strstr(program.journal, "snapshot_read returned"));
	replicator_free(program.replicator);
}

static void a_program_that_only_waits_after_a_request_is_woken(void **state)
{
	struct program program = {0};
	start_program(*state, &program);
	struct replicator *replicator = program.replicator;
	struct pollfd polled = {.fd = replicator_fd(replicator), .events = POLLIN};
	for (uint64_t ticket = 2; ticket < 4; ticket++) {
		do
			assert_int_equal(replicator_process(replicator), 0);
		while (poll(&polled, 1, 600) == 1); /* until it has nothing left to do */
		assert_int_equal(
			(ticket == 2 ? replicator_propose : replicator_submit)(replicator, &one_byte, 1, ticket), 0);
		wait_for_work(replicator);
		run_until(replicator, &program.answers.applied, ticket);
	}
	replicator_free(replicator);
}

static void on_received(void *arg, uint64_t from, const uint8_t *data, uint32_t size)
{
	assert_int_equal(from, 1);
	assert_int_equal(size, REPLICATOR_SEND_SIZE_MAX);
	assert_int_equal(data[size - 1], (uint8_t)(*(unsigned *)arg)++);
}

/* Many windows pass through real sockets, in order. */
static void messages_pass_between_two_members(void **state)
{
	static uint8_t data[REPLICATOR_SEND_SIZE_MAX];
	const struct place *place = *state;
	char message[REPLICATOR_MESSAGE_MAX], peers[2][128], second[128];
	struct replicator *replicators[2];
	struct pollfd polled[2];
	struct replicator_machine table = machine;
	unsigned n_sent = 0, n_received = 0;
	table.received = on_received;
	(void)snprintf(second, sizeof second, "%s/2", place->directory);
	assert_int_equal(mkdir(second, 0700), 0);
	const struct replicator_address members[] = {{.id = 1, .peer = peers[0]}, {.id = 2, .peer = peers[1]}};
	for (unsigned k = 0; k < 2; k++)
		(void)snprintf(peers[k], sizeof peers[k], "ipc://%s/p%u", place->directory, k);
	for (unsigned k = 0; k < 2; k++) {
		const struct replicator_config config = {.size = sizeof config,
							 .cluster = "test",
							 .id = k + 1,
							 .directory = k == 0 ? place->data : second,
							 .members = members,
							 .n_members = 2};
		assert_int_equal(replicator_open(&config, &table, &n_received, &replicators[k], message), 0);
		polled[k] = (struct pollfd){.fd = replicator_fd(replicators[k]), .events = POLLIN};
	}
	while (n_received < 100) {
		assert_true(poll(polled, 2, 20000) > 0);
		for (unsigned k = 0; k < 2; k++)
			assert_int_equal(replicator_process(replicators[k]), 0);
		if (replicator_failed_checks(replicators[1]) != 0)
			continue;
		for (data[sizeof data - 1] = (uint8_t)n_sent; replicator_send(replicators[0], 2, data, sizeof data) == 0;)
			data[sizeof data - 1] = (uint8_t)++n_sent;
	}
	replicator_free(replicators[0]);
	replicator_free(replicators[1]);
}

/* Configuration in code -------------------------------------------------------------------------------- */

static void expect_mistake(struct replicator_config config, const char *beginning)
{
	char message[REPLICATOR_MESSAGE_MAX];
	struct replicator *replicator = NULL;
	assert_int_equal(replicator_open(&config, &machine, NULL, &replicator, message), REPLICATOR_E_CONFIG);
	if (strncmp(message, beginning, strlen(beginning)) != 0)
		fail_msg("\"%s\" does not begin with \"%s\"", message, beginning);
}

static void mistakes_in_a_struct_are_named(void **state)
{
	const struct place *place = *state;
	struct replicator_address members[] = {{.id = 1, .peer = "ipc:///nowhere/1"},
					       {.id = 2, .peer = "ipc:///nowhere/2"}};
	const struct replicator_config good = {.size = sizeof good,
					       .cluster = "test",
					       .id = 1,
					       .directory = place->data,
					       .members = members,
					       .n_members = 2};
	struct replicator_config config = good;
	config.size--;
	expect_mistake(config, "size: ");
	config = good, config.id = 3;
	expect_mistake(config, "id: ");
	config = good, config.directory = NULL;
	expect_mistake(config, "directory: ");
	config = good, config.cluster = "two words";
	expect_mistake(config, "[cluster] name: ");
	config = good, config.settings = "heartbeat_ms = 5000";
	expect_mistake(config, "[raft] heartbeat_ms: ");
	config = good, config.settings = "bootstrap = never";
	expect_mistake(config, "[raft] bootstrap: ");
	members[1].peer = "tcp://host";
	expect_mistake(good, "[member 2] peer: ");
	members[1].peer = "ipc:///a\"\n[member 3]";
	expect_mistake(good, "members: ");
	members[1].peer = "tcp://192.0.2.1:7401"; /* it is refused before any socket is opened */
	expect_mistake(good, "keys: ");
}

static void settings_without_effect_are_rejected(void **state)
{
	static const char *const settings[] = {"metrics_listen = 127.0.0.1:9000", "log_level = debug", "store_max = 1GiB"};
	const struct place *place = *state;
	char message[REPLICATOR_MESSAGE_MAX];
	struct replicator *replicator;
	struct replicator_config config = {.size = sizeof config,
					   .cluster = "test",
					   .id = 1,
					   .directory = place->data,
					   .members = &(struct replicator_address){.id = 1, .peer = "ipc:///nowhere/1"},
					   .n_members = 1};
	for (size_t k = 0; k <= sizeof settings / sizeof *settings; k++) {
		config.settings = k < sizeof settings / sizeof *settings ? settings[k] : "";
		FILE *file = fopen(place->config, "w");
		assert_non_null(file);
		(void)fprintf(file, "[cluster]\nname = test\n[member 1]\npeer = ipc://%s/p\n[raft]\ndata_root = %s\n%s\n",
			      place->directory, place->directory, config.settings);
		assert_int_equal(fclose(file), 0);
		if (config.settings[0] == '\0')
			break;
		assert_int_equal(open_with(place, &machine, &replicator, message), REPLICATOR_E_CONFIG);
		assert_non_null(strstr(message, "the library has no such setting; this section accepts data_root, heartbeat_ms"));
		expect_mistake(config, "[raft] ");
	}
	assert_int_equal(open_with(place, &machine, &replicator, message), 0); /* a file needs no client endpoint */
	replicator_free(replicator);
	config.settings = "data_root = /tmp";
	expect_mistake(config, "[raft] data_root: the library has no such setting; this section accepts bootstrap, heartbeat_ms");
	config.settings = "[bridge]\nsocket = /tmp/kv.sock";
	expect_mistake(config, "[bridge] socket: the library has no such setting");
}

/* The library does not listen at the client endpoint, so that one may have any address. */
static void a_file_needs_credentials_outside_loopback(void **state)
{
	const struct place *place = *state;
	char message[REPLICATOR_MESSAGE_MAX];
	struct replicator *replicator = NULL;
	for (unsigned k = 0; k < 2; k++) {
		FILE *file = fopen(place->config, "w");
		assert_non_null(file);
		(void)fprintf(file, "[cluster]\nname = test\n[member 1]\npeer = ipc://%s/p\n%s = tcp://192.0.2.1:7401\n[raft]\ndata_root = %s\n",
			      place->directory, k == 0 ? "also_peer" : "client", place->directory);
		assert_int_equal(fclose(file), 0);
		assert_int_equal(open_with(place, &machine, &replicator, message), k == 0 ? REPLICATOR_E_CONFIG : 0);
		assert_true(k == 1 || strstr(message, "needs credentials") != NULL);
	}
	replicator_free(replicator);
}

/* Member 1 has its first list of members and keys again. The other process stands for the cluster that has grown since. */
static void a_rejected_key_prevents_the_bootstrap_of_a_lone_member(void **state)
{
	const struct place *place = *state;
	char private[3][REPLICATOR_KEY_SIZE], public[3][REPLICATOR_KEY_SIZE], lines[2][256], peers[2][32], second[128];
	char message[REPLICATOR_MESSAGE_MAX];
	struct program programs[2] = {0};
	struct pollfd polled[2];
	struct replicator_machine table = machine;
	table.log = program_log;
	for (unsigned k = 0; k < 3; k++)
		assert_int_equal(replicator_make_key(private[k], public[k]), 0);
	(void)snprintf(lines[0], sizeof lines[0], "cluster %s\nmember 1 %s\n", public[0], public[1]);
	(void)snprintf(lines[1], sizeof lines[1], "cluster %s\nmember 1 %s\nmember 2 %s\n", public[0], public[1], public[2]);
	(void)snprintf(second, sizeof second, "%s/2", place->directory);
	assert_int_equal(mkdir(second, 0700), 0);
	/* Keys need TCP. The process id chooses loopback addresses that no other test uses. */
	for (unsigned k = 0, pid = (unsigned)getpid(); k < 2; k++)
		(void)snprintf(peers[k], sizeof peers[k], "tcp://127.%u.%u.%u:%u", 1 + (pid >> 16 & 127), pid >> 8 & 255, pid & 255, 7391 + k);
	const struct replicator_address members[] = {{.id = 1, .peer = peers[0]}, {.id = 2, .peer = peers[1]}};
	for (unsigned k = 0; k < 2; k++) {
		const struct replicator_config config = {.size = sizeof config,
							 .cluster = "test",
							 .id = k + 1,
							 .directory = k == 0 ? place->data : second,
							 .members = members,
							 .n_members = k + 1,
							 .keys = &(struct replicator_keys){private[0], private[k + 1], lines[k]}};
		assert_int_equal(replicator_open(&config, &table, &programs[k], &programs[k].replicator, message), 0);
		polled[k] = (struct pollfd){.fd = replicator_fd(programs[k].replicator), .events = POLLIN};
	}
	while (strstr(programs[0].journal, "creates no cluster") == NULL) {
		assert_null(strstr(programs[0].journal, "bootstrapping"));
		assert_true(poll(polled, 2, 20000) > 0);
		for (unsigned k = 0; k < 2; k++)
			assert_int_equal(replicator_process(programs[k].replicator), 0);
	}
	replicator_free(programs[0].replicator);
	replicator_free(programs[1].replicator);
}

static void keys_must_fit_their_lines(void **state)
{
	const struct place *place = *state;
	char private[2][REPLICATOR_KEY_SIZE], public[2][REPLICATOR_KEY_SIZE], lines[200], peer[128];
	char message[REPLICATOR_MESSAGE_MAX];
	struct replicator *replicator = NULL;
	for (unsigned k = 0; k < 2; k++)
		assert_int_equal(replicator_make_key(private[k], public[k]), 0);
	(void)snprintf(lines, sizeof lines, "cluster %s\nmember 1 %s\n", public[0], public[1]);
	(void)snprintf(peer, sizeof peer, "ipc://%s/p", place->directory);
	struct replicator_keys keys = {private[1], private[1], lines};
	const struct replicator_config config = {.size = sizeof config,
						 .cluster = "test",
						 .id = 1,
						 .directory = place->data,
						 .members = &(struct replicator_address){.id = 1, .peer = peer},
						 .n_members = 1,
						 .keys = &keys};
	expect_mistake(config, "cluster_private: ");
	keys = (struct replicator_keys){private[0], private[0], lines};
	expect_mistake(config, "member_private: ");
	keys = (struct replicator_keys){private[0], private[1], lines};
	assert_int_equal(replicator_open(&config, &machine, NULL, &replicator, message), 0);
	assert_int_equal(replicator_set_keys(replicator, &keys, message), 0);
	keys.authorized = "member one";
	assert_int_equal(replicator_set_keys(replicator, &keys, message), REPLICATOR_E_CONFIG);
	assert_non_null(strstr(message, "authorized:1: "));
	replicator_free(replicator);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_machine_of_an_older_header_is_taken, setup, teardown),
		cmocka_unit_test_setup_teardown(a_machine_of_no_known_size_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(a_machine_that_lacks_a_function_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(status_fits_what_the_program_knows, setup, teardown),
		cmocka_unit_test_setup_teardown(a_member_alone_answers_the_loop_of_the_header, setup, teardown),
		cmocka_unit_test_setup_teardown(a_malformed_change_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(as_many_commands_as_allowed_are_proposed_at_once, setup, teardown),
		cmocka_unit_test_setup_teardown(after_a_fork_the_child_is_told_so, setup, teardown),
		cmocka_unit_test_setup_teardown(incomplete_groups_are_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(calls_from_a_callback_are_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(a_slow_apply_is_logged, setup, teardown),
		cmocka_unit_test_setup_teardown(ticket_0_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(a_snapshot_read_that_returns_too_much_stops_the_member, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_program_that_only_waits_after_a_request_is_woken, setup, teardown),
		cmocka_unit_test_setup_teardown(messages_pass_between_two_members, setup, teardown),
		cmocka_unit_test_setup_teardown(mistakes_in_a_struct_are_named, setup, teardown),
		cmocka_unit_test_setup_teardown(settings_without_effect_are_rejected, setup, teardown),
		cmocka_unit_test_setup_teardown(a_file_needs_credentials_outside_loopback, setup, teardown),
		cmocka_unit_test_setup_teardown(a_rejected_key_prevents_the_bootstrap_of_a_lone_member, setup, teardown),
		cmocka_unit_test_setup_teardown(keys_must_fit_their_lines, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
