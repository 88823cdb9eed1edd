/*
 * Runs the commands of each file in transcripts/ on a cluster of cores, and compares what happens with the file's indented lines.
 * With --update it rewrites these lines instead, but only if every `expect` of the file holds. transcripts/README.md has the commands.
 */
#include "tests/unit/daemon/raft/raft_narrator.h"

#include <glob.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define TRANSCRIPTS "tests/unit/daemon/raft/transcripts/*.txt"
#define TRANSCRIPTS_MAX 64U
#define WORDS_MAX 16U
#define RUN_STEPS_MAX 10000U

/* A command's line after its name: first the numbers, then the other words. */
struct arguments {
	uint64_t numbers[WORDS_MAX];
	char *words[WORDS_MAX];
	unsigned n_numbers, n_words;
};

static bool updating;
static struct rc_cluster cluster;
static struct raft_status narrated[RC_NODES_MAX + 1]; /* each member's status as the transcript last described it */
static struct {
	const char *path;
	unsigned line, n_expectations;
	FILE *out;
} script;

#define require(condition, format, ...)                                                                                                    \
	do {                                                                                                                               \
		if (!(condition))                                                                                                          \
			fail_msg("%s:%u: " format, script.path, script.line, ##__VA_ARGS__);                                               \
	} while (0)

static void after_step(const struct rc_node *node, const struct raft_event *event)
{
	if (narrated[node->id].id != 0)
		narrate_step(script.out, node, &narrated[node->id], event);
	narrated[node->id] = node->status;
}

static uint64_t member(const struct arguments *arguments, unsigned i)
{
	require(i < arguments->n_numbers && arguments->numbers[i] >= 1 && arguments->numbers[i] <= cluster.n_nodes,
		"argument %u must be a member's id", i + 1);
	return arguments->numbers[i];
}

static uint64_t running_member(const struct arguments *arguments, unsigned i)
{
	require(cluster.nodes[member(arguments, i)].core, "member %" PRIu64 " is down", member(arguments, i));
	return member(arguments, i);
}

static bool has_word(const struct arguments *arguments, const char *word)
{
	for (unsigned i = 0; i < arguments->n_words; i++)
		if (strcmp(arguments->words[i], word) == 0)
			return true;
	return false;
}

/* Returns true if every listed member has every listed property=value. With `insist`, the test fails otherwise. */
static bool holds(const struct arguments *arguments, bool insist)
{
	require(arguments->n_numbers > 0 && arguments->n_words > 0, "name members, and then property=value");
	for (unsigned i = 0; i < arguments->n_numbers * arguments->n_words; i++) {
		uint64_t id = member(arguments, i / arguments->n_words);
		const char *expected = arguments->words[i % arguments->n_words];
		char name[32] = "";
		char actual[128] = "";
		FILE *text = fmemopen(actual, sizeof(actual) - 1, "w");

		assert_non_null(text);
		(void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(expected, "="), expected);
		(void)fprintf(text, "%s=", name);
		require(narrate_property(text, &cluster.nodes[id], name), "there is no property %s", name);
		assert_int_equal(fclose(text), 0);
		if (strcmp(actual, expected) != 0) {
			require(!insist, "member %" PRIu64 " has %s, not %s", id, actual, expected);
			return false;
		}
	}
	return true;
}

/* Completes one write, or else delivers one message. Returns false if nothing is left to do. */
static bool advance(void)
{
	for (uint64_t id = 1; id <= cluster.n_nodes; id++) {
		if (cluster.nodes[id].n_writes > 0 && !cluster.disk_frozen[id]) {
			rc_persist_one(&cluster, id);
			return true;
		}
	}
	if (cluster.n_flights == 0)
		return false;
	const struct raft_message *message = &cluster.flights[0].message;

	narrate_message(script.out, &cluster.flights[0], cluster.cut[message->from][message->to] || !cluster.nodes[message->to].core);
	rc_deliver_next(&cluster);
	return true;
}

static void do_run(const struct arguments *arguments)
{
	(void)arguments;
	for (unsigned steps = 0; advance(); steps++)
		require(steps < RUN_STEPS_MAX, "the members exchange messages without end");
}

static void do_run_until(const struct arguments *arguments)
{
	for (unsigned steps = 0; !holds(arguments, false); steps++)
		require(steps < RUN_STEPS_MAX && advance(), "the condition is never reached");
}

static void do_expect(const struct arguments *arguments)
{
	script.n_expectations += holds(arguments, true);
}

static void do_cluster(const struct arguments *arguments)
{
	struct rc_options options = {.n_nodes = (unsigned)arguments->numbers[0],
				     .n_blank = has_word(arguments, "last-is-empty"),
				     .batch_bytes_max = has_word(arguments, "one-entry-per-message")};

	require(cluster.n_nodes == 0 && options.n_nodes >= 1 && options.n_nodes <= RC_NODES_MAX, "a transcript has one cluster of 1 to 8");
	rc_init(&cluster, &options);
	cluster.after_step = after_step;
}

static void do_log(const struct arguments *arguments)
{
	for (unsigned i = 1; i < arguments->n_numbers; i++)
		rc_seed_log(&cluster, member(arguments, 0), arguments->numbers[i], 1);
}

static void do_term(const struct arguments *arguments)
{
	for (unsigned i = 1; i < arguments->n_numbers; i++)
		rc_seed_hard_state(&cluster, member(arguments, i), arguments->numbers[0], RAFT_NO_MEMBER);
}

static void do_start(const struct arguments *arguments)
{
	for (unsigned i = 0; i < arguments->n_numbers; i++) {
		narrated[member(arguments, i)].id = 0;
		rc_start(&cluster, member(arguments, i));
	}
}

static void do_elect(const struct arguments *arguments)
{
	cluster.after_step = NULL;
	rc_elect(&cluster, member(arguments, 0));
	cluster.after_step = after_step;
	for (uint64_t id = 1; id <= cluster.n_nodes; id++)
		narrated[id] = cluster.nodes[id].status;
	narrate_cluster(script.out, &cluster);
}

static void do_crash(const struct arguments *arguments)
{
	rc_crash(&cluster, running_member(arguments, 0), 0);
	rc_lose(&cluster, member(arguments, 0), 0, 0);
}

static void do_isolate(const struct arguments *arguments)
{
	for (unsigned i = 0; i < arguments->n_numbers; i++)
		rc_isolate(&cluster, member(arguments, i), true);
}

static void do_cut(const struct arguments *arguments)
{
	rc_cut(&cluster, member(arguments, 0), member(arguments, 1), true);
}

static void do_heal(const struct arguments *arguments)
{
	(void)arguments;
	rc_heal(&cluster);
}

static void do_stall_disk(const struct arguments *arguments)
{
	for (unsigned i = 0; i < arguments->n_numbers; i++)
		cluster.disk_frozen[member(arguments, i)] = true;
}

static void do_wait(const struct arguments *arguments)
{
	cluster.now_us += arguments->numbers[0] * RC_MS;
}

static void do_timeout(const struct arguments *arguments)
{
	assert_int_equal(rc_timeout(&cluster, running_member(arguments, 0)), RAFT_OK);
}

static void do_propose(const struct arguments *arguments)
{
	require(rc_propose(&cluster, running_member(arguments, 0), 1, 0) == RAFT_OK, "the proposal is rejected");
}

static void do_read(const struct arguments *arguments)
{
	require(rc_read(&cluster, running_member(arguments, 0)) == RAFT_OK, "the read is rejected");
}

static void do_transfer(const struct arguments *arguments)
{
	require(rc_transfer(&cluster, running_member(arguments, 0), member(arguments, 1)) == RAFT_OK, "the transfer is rejected");
}

static void do_add(const struct arguments *arguments)
{
	require(rc_set_role(&cluster, running_member(arguments, 0), member(arguments, 1), RAFT_MEMBER_JOINING) == RAFT_OK,
		"the change is rejected");
}

static void do_remove(const struct arguments *arguments)
{
	require(rc_set_role(&cluster, running_member(arguments, 0), member(arguments, 1), 0) == RAFT_OK, "the change is rejected");
}

static void do_compact(const struct arguments *arguments)
{
	rc_compact(&cluster, running_member(arguments, 0), arguments->numbers[1]);
}

static void do_install_snapshot(const struct arguments *arguments)
{
	rc_serve_snapshots(&cluster, running_member(arguments, 0));
}

static void do_show(const struct arguments *arguments)
{
	(void)arguments;
	narrate_cluster(script.out, &cluster);
}

static const struct {
	const char *name;
	void (*execute)(const struct arguments *arguments);
} commands[] = {
	{"add", do_add},
	{"cluster", do_cluster},
	{"compact", do_compact},
	{"crash", do_crash},
	{"cut", do_cut},
	{"elect", do_elect},
	{"expect", do_expect},
	{"heal", do_heal},
	{"install-snapshot", do_install_snapshot},
	{"isolate", do_isolate},
	{"log", do_log},
	{"propose", do_propose},
	{"read", do_read},
	{"remove", do_remove},
	{"run", do_run},
	{"run-until", do_run_until},
	{"show", do_show},
	{"stall-disk", do_stall_disk},
	{"start", do_start},
	{"term", do_term},
	{"timeout", do_timeout},
	{"transfer", do_transfer},
	{"wait", do_wait},
};

static void execute(char *line)
{
	struct arguments arguments = {0};
	char *rest = NULL;
	const char *name = strtok_r(line, " \r\n", &rest);

	if (!name || name[0] == '#')
		return;
	for (char *word = strtok_r(NULL, " \r\n", &rest); word; word = strtok_r(NULL, " \r\n", &rest)) {
		require(arguments.n_numbers + arguments.n_words < WORDS_MAX, "the line has too many words");
		if (word[strspn(word, "0123456789")] == '\0')
			arguments.numbers[arguments.n_numbers++] = strtoull(word, NULL, 10);
		else
			arguments.words[arguments.n_words++] = word;
	}
	for (size_t i = 0; i < sizeof(commands) / sizeof(*commands); i++) {
		if (strcmp(name, commands[i].name) == 0) {
			commands[i].execute(&arguments);
			return;
		}
	}
	require(false, "there is no command %s", name);
}

static void compare(FILE *file, const char *actual)
{
	char line[512];

	assert_int_equal(fseek(file, 0, SEEK_SET), 0);
	for (script.line = 1; fgets(line, sizeof(line), file); script.line++) {
		require(strncmp(line, actual, strlen(line)) == 0,
			"the file has\n%sbut the cluster produced\n%.*s\nIf that is right, run with --update.", line,
			(int)strcspn(actual, "\n"), actual);
		actual += strlen(line);
	}
	require(*actual == '\0', "the file ends before\n%s", actual);
}

static void test_transcript(void **state)
{
	char line[512];
	char *actual = NULL;
	size_t size = 0;
	FILE *file = fopen(*state, "r");

	script.path = *state;
	script.n_expectations = 0;
	script.out = open_memstream(&actual, &size);
	assert_true(file && script.out);
	for (script.line = 1; fgets(line, sizeof(line), file); script.line++) {
		if (strncmp(line, NARRATOR_INDENT, strlen(NARRATOR_INDENT)) == 0)
			continue;
		(void)fputs(line, script.out);
		execute(line);
	}
	assert_int_equal(fclose(script.out), 0);
	require(script.n_expectations > 0, "a transcript must assert its outcome with `expect`");
	rc_check_logs(&cluster);
	if (updating) {
		file = freopen(script.path, "w", file);
		assert_true(file && fputs(actual, file) >= 0);
	} else {
		compare(file, actual);
	}
	assert_int_equal(fclose(file), 0);
	free(actual);
}

static int free_cluster(void **state)
{
	(void)state;
	rc_fini(&cluster);
	memset(&cluster, 0, sizeof(cluster));
	return 0;
}

int main(int argc, char **argv)
{
	struct CMUnitTest tests[TRANSCRIPTS_MAX];
	glob_t files;

	updating = argc == 2 && strcmp(argv[1], "--update") == 0;
	if ((argc > 1 && !updating) || glob(TRANSCRIPTS, 0, NULL, &files) != 0 || files.gl_pathc > TRANSCRIPTS_MAX) {
		(void)fprintf(stderr, "usage: %s [--update]\nRun it at the top of the repository, where it reads %s.\n", argv[0],
			      TRANSCRIPTS);
		return 1;
	}
	for (size_t i = 0; i < files.gl_pathc; i++)
		tests[i] = (struct CMUnitTest){.name = strrchr(files.gl_pathv[i], '/') + 1,
					       .test_func = test_transcript,
					       .teardown_func = free_cluster,
					       .initial_state = files.gl_pathv[i]};
	int n_failed = _cmocka_run_group_tests("transcripts", tests, files.gl_pathc, NULL, NULL);

	globfree(&files);
	return n_failed;
}
