/*
 * raftctl: the command line of the operator's tool. One table lists the commands with their options and arguments. Parsing, usage
 * and help follow from it.
 *
 * Options stand before the command, right after it, or after all its arguments. `--` stands before a key that begins with '-'.
 */
#include "bridge/raftctl/raftctl.h"

#include "kv/store/limits.h"

#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS_DEFAULT 5000u
#define TIMEOUT_MS_MAX 3600000u

/* One bit for each option. A command lists the options that it takes. */
enum ctl_option {
	OPTION_CONFIG = 1u << 0,
	OPTION_TIMEOUT = 1u << 1,
	OPTION_ID = 1u << 2,
	OPTION_JSON = 1u << 3,
	OPTION_STALE = 1u << 4,
	OPTION_REVISIONS = 1u << 5,
	OPTION_DATA = 1u << 6,
	OPTION_FROM = 1u << 7,
	OPTION_TO = 1u << 8,
	OPTION_VALUES = 1u << 9,
	OPTION_HELP = 1u << 10,
	OPTION_VERSION = 1u << 11,
	OPTION_LEARNER = 1u << 12,
	OPTION_FORCE = 1u << 13,
	OPTION_YES = 1u << 14,
	OPTION_ROLLING = 1u << 15,
	OPTION_BRIDGE = 1u << 16,
	OPTION_DRY_RUN = 1u << 17,
	OPTION_LIVE = 1u << 18,
	OPTION_READY = 1u << 19,
	OPTION_COUNT = 1u << 20,
	OPTION_NAME = 1u << 21,
	OPTION_FROM_CLUSTER = 1u << 22,
	OPTION_KEEP = 1u << 23,
	OPTION_KEY = 1u << 24,
	OPTION_KEYS = 1u << 25,
	OPTION_ADD = 1u << 26,
	OPTION_TTL = 1u << 27,
	OPTION_PREFIX = 1u << 28,
	OPTION_VALUE = 1u << 29,
	OPTION_WAIT = 1u << 30,
	OPTION_KEEP_RUNNING = INT_MIN, /* the last bit: getopt returns an int */
};
#define OPTIONS_EVERYWHERE (OPTION_CONFIG | OPTION_TIMEOUT | OPTION_ID | OPTION_KEY | OPTION_HELP | OPTION_VERSION)
/* Flags of a command. */
#define TAKES_KEY 1u	   /* the first argument is a key, which may begin with a dash */
#define NEEDS_NO_CONFIG 2u /* the command writes the configuration */
#define HAS_VERB 4u	   /* the first argument says what to do, and options may follow it */
#define OPTIONS_LATER 8u   /* options may also follow the first argument */
#define ASKS_BRIDGE 16u	   /* the socket has a usual place, for users who cannot read the configuration */
#define OR_BRIDGE 32u	   /* for a user without an access key, the bridge can do it */
#define CAN_LIST 64u	   /* it has the option -i */
#define MAY_READ_FILE 128u /* with arguments it reads a file, and needs neither a member nor the configuration */

struct ctl_command {
	const char *name;
	const char *usage; /* after the name */
	const char *about;
	unsigned options; /* besides OPTIONS_EVERYWHERE */
	int arguments_min, arguments_max;
	unsigned flags;
	int (*run)(struct ctl *ctl);
};

static const struct ctl_command commands[] = {
	{"status", "[--json]", "show the leader, the state of each member, and whether all copies agree", OPTION_JSON,
	 0, 0, 0, ctl_status},
	{"health", "[--live | --ready] [--json]",
	 "check every member, or only --id. --ready (default): it can serve requests. --live: its\n"
	 "                 process responds and its disk works. What to do about each alarm: man 7 raft-kv",
	 OPTION_LIVE | OPTION_READY | OPTION_JSON, 0, 0, 0, ctl_health},
	{"watch-cluster", "[--json] [--count N]",
	 "follow the leader's heartbeats: which members answered each one, and how fast; and changes\n"
	 "                 of the leader. Ends after N heartbeats, or with Ctrl-C",
	 OPTION_JSON | OPTION_COUNT, 0, 0, 0, ctl_watch},
	{"verify", "", "compare the copies of all members while clients write", 0, 0, 0, 0, ctl_verify},
	{"log", "(--id N | --data DIR) [--from I] [--to I] [--values]",
	 "print a member's log, one entry a line: index, term, time, session:sequence, operation, key,\n"
	 "                 size. --data: read the directory of a stopped member",
	 OPTION_DATA | OPTION_FROM | OPTION_TO | OPTION_VALUES, 0, 0, 0, ctl_log},
	{"dump", "[--revisions] (--id N | FILE [PREFIX])",
	 "print all keys and values of one member, as put commands; or those of a backup, or its keys that\n"
	 "                 begin with the prefix",
	 OPTION_REVISIONS, 0, 2, MAY_READ_FILE, ctl_dump},
	{"get", "[-s] [--json] KEY",
	 "print the value of a key. -s: from the copy of one member (--id, or the first that answers);\n"
	 "                 the value may be old",
	 OPTION_STALE | OPTION_JSON, 1, 1, TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"scan", "[-k] [-s] [--revisions] [--json] PREFIX",
	 "print the keys that begin with the prefix, with their values. '' means all keys. -k: without\n"
	 "                 values. -s: from the copy of one member; the values may be old",
	 OPTION_KEYS | OPTION_STALE | OPTION_REVISIONS | OPTION_JSON, 1, 1, TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"range", "[-k] [-s] [--revisions] [--json] FROM TO",
	 "the same for FROM <= key < TO. '' as TO: up to the last key",
	 OPTION_KEYS | OPTION_STALE | OPTION_REVISIONS | OPTION_JSON, 2, 2, TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"count", "[-s] [--json] PREFIX", "print how many keys begin with the prefix. -s: as for scan",
	 OPTION_STALE | OPTION_JSON, 1, 1, TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"watch", "[-i] [--count N] [--json] PREFIX [AFTER]",
	 "print changes of the keys that begin with the prefix, from now on or after a revision. -i: print\n"
	 "                 the present keys first. Ends after N changes, or with Ctrl-C",
	 OPTION_COUNT | OPTION_JSON, 1, 2, TAKES_KEY | ASKS_BRIDGE | CAN_LIST, ctl_changes},
	{"put", "[-t TTL] [--json] KEY VALUE",
	 "store a value. If VALUE is '-', it is read from stdin. -t: the key is deleted after this time:\n"
	 "                 30 (seconds), 500ms, 10m, 2h, 7d",
	 OPTION_TTL | OPTION_JSON, 2, 2, TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"expire", "[--json] KEY TTL", "delete the key after this time. 'never': remove its deadline", OPTION_JSON, 2,
	 2, TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"ttl", "[--json] KEY", "print how much time a key has left, or 'never'", OPTION_JSON, 1, 1,
	 TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"delete", "[--json] KEY | -p [--yes] [--json] PREFIX",
	 "remove a key. -p: remove all keys that begin with the prefix, and print how many. An empty\n"
	 "                 prefix needs --yes",
	 OPTION_PREFIX | OPTION_YES | OPTION_JSON, 1, 1, TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"txn", "[--json] STEP…",
	 "execute all steps at one moment, or none. First checks: if KEY REVISION, equal KEY VALUE. Then\n"
	 "                 get KEY, put [-t TTL] KEY VALUE, delete KEY. One VALUE can be '-', as for put",
	 OPTION_JSON, 1, INT_MAX, TAKES_KEY | OR_BRIDGE, ctl_kv},
	{"lock", "[--value V] [--wait TIME] [--keep-running] KEY [-- COMMAND…]",
	 "run the command while this host holds the key, and end with its exit status. Without a command:\n"
	 "                 hold the key until a signal comes. --wait: give up after this time, 0: at once. --value:\n"
	 "                 the value of the key; default: host name and process id. --keep-running: do not end the\n"
	 "                 command when the bridge restarts; its token ends. See man 1 raftctl",
	 OPTION_VALUE | OPTION_WAIT | (unsigned)OPTION_KEEP_RUNNING, 1, INT_MAX,
	 TAKES_KEY | OPTIONS_LATER | ASKS_BRIDGE, ctl_lock},
	{"member",
	 "list [--json] | add [--learner] ID PEER CLIENT | remove ID | promote ID |\n"
	 "         replace OLD-ID ID PEER CLIENT | move ID PEER CLIENT",
	 "show or change who belongs to the cluster. A new member copies the data, then gets a vote;\n"
	 "                 with --learner only after promote. replace: add a member, wait until it has a vote, then\n"
	 "                 remove the old one. move: a member has new addresses",
	 OPTION_JSON | OPTION_LEARNER, 1, 5, HAS_VERB, ctl_member},
	{"transfer", "[N]", "make member N the leader, or the most up-to-date one", 0, 0, 1, 0, ctl_transfer},
	{"restart", "--rolling [--bridge] [--dry-run] [--force]",
	 "restart the members of this host (or only --id) one at a time, the leader last, each after the\n"
	 "                 one before has caught up. Stops at the first problem. --bridge: then the bridge, too.\n"
	 "                 --force: do not check for a majority, or wait until a member has caught up.\n"
	 "                 --dry-run: only print the steps",
	 OPTION_ROLLING | OPTION_BRIDGE | OPTION_DRY_RUN | OPTION_FORCE, 0, 0, 0, ctl_restart},
	{"reload", "--id N", "make member N read raft.conf and authorized_keys again. Shows what needs a restart", 0, 0,
	 0, 0, ctl_reload},
	{"snapshot", "--id N", "make member N write a snapshot now", 0, 0, 0, 0, ctl_snapshot},
	{"init",
	 "[--name NAME] [--force] (N | HOST…) | --from-cluster [ENDPOINT] |\n"
	 "         --add HOST… | --add --id N HOST | --keys [--rolling]",
	 "write raft.conf and access keys for a new cluster: N members here, or one on each HOST.\n"
	 "                 --force replaces existing files. --from-cluster updates the members in an existing\n"
	 "                 file; ENDPOINT: ask the member there. --add: make the files of a further host, for\n"
	 "                 programs or for new member N. --keys: make access keys for an existing raft.conf;\n"
	 "                 --rolling: while the cluster runs",
	 OPTION_NAME | OPTION_FORCE | OPTION_FROM_CLUSTER | OPTION_ADD | OPTION_KEYS | OPTION_ROLLING, 0,
	 RAFT_MEMBERS_MAX, NEEDS_NO_CONFIG, ctl_init},
	{"key",
	 "new ROLE [NAME] | show [--json] | add ROLE KEY [NAME] [on HOST] | "
	 "remove [--force] WHAT | adopt N | save [--data DIR]",
	 "show or change the access keys of the cluster. new: make one for this host; ROLE is cluster,\n"
	 "                 member N, bridge or operator. add: accept a public key; ROLE is cluster, member N,\n"
	 "                 client or operator. remove: WHAT is a key, a name, a host or member N. adopt: where\n"
	 "                 lists differ, take that of member N. save: bring authorized_keys up to date",
	 OPTION_JSON | OPTION_FORCE | OPTION_DATA, 1, 7, HAS_VERB | NEEDS_NO_CONFIG, ctl_key},
	{"bootstrap", "--id N",
	 "create the cluster on member N although other members are missing. Only for the first\n"
	 "                 start, and on one member only",
	 0, 0, 0, 0, ctl_bootstrap},
	{"backup", "[--force] FILE | --keep N DIR",
	 "write all data to a new file, or with '-' into a pipe, from the leader or from --id. --force\n"
	 "                 replaces an existing file.\n"
	 "                 --keep: write a file with the date in its name to DIR, check it, and delete all but\n"
	 "                 the newest N",
	 OPTION_FORCE | OPTION_KEEP, 1, 1, 0, ctl_backup},
	{"time", "show | passed [--yes] | was-wrong [--yes]",
	 "compare the cluster's time with the clocks of the hosts (the default), or set it to that of a\n"
	 "                 majority. passed: deadlines keep their dates. was-wrong: keys keep the time that they have\n"
	 "                 left. Without --yes it only says what would happen",
	 OPTION_YES, 0, 1, HAS_VERB, ctl_time},
	{"check", "--data DIR", "read every byte of a stopped member's directory and report damage. Changes nothing",
	 OPTION_DATA, 0, 0, 0, ctl_check},
	{"restore", "--data DIR [--force] FILE",
	 "start a new cluster from a backup: fill the empty directory of its first member. Then start\n"
	 "                 that member, and the others with empty directories",
	 OPTION_DATA | OPTION_FORCE, 1, 1, 0, ctl_restore},
	{"recover", "--data DIR --yes [--force]",
	 "when a majority is lost for good: make a new cluster from the directory of one stopped member.\n"
	 "                 Without --yes it only says what would be lost. The old files are kept",
	 OPTION_DATA | OPTION_YES | OPTION_FORCE, 0, 0, 0, ctl_recover},
};
#define N_COMMANDS (sizeof commands / sizeof commands[0])

/* Headings of the help, each before the command that begins its group. */
static const struct {
	const char *command;
	const char *title;
} groups[] = {
	{"status", "Look at the cluster"},
	{"get", "Read and write keys"},
	{"member", "Change the members"},
	{"restart", "Restart and reload"},
	{"init", "Create a cluster and its access keys"},
	{"backup", "Back up and repair. Before restore and recover, read the steps in raft-kv(7)"},
};

static const struct option long_options[] = {
	{"config", required_argument, NULL, OPTION_CONFIG},
	{"timeout", required_argument, NULL, OPTION_TIMEOUT},
	{"id", required_argument, NULL, OPTION_ID},
	{"key", required_argument, NULL, OPTION_KEY},
	{"json", no_argument, NULL, OPTION_JSON},
	{"stale", no_argument, NULL, OPTION_STALE},
	{"revisions", no_argument, NULL, OPTION_REVISIONS},
	{"data", required_argument, NULL, OPTION_DATA},
	{"from", required_argument, NULL, OPTION_FROM},
	{"to", required_argument, NULL, OPTION_TO},
	{"values", no_argument, NULL, OPTION_VALUES},
	{"learner", no_argument, NULL, OPTION_LEARNER},
	{"force", no_argument, NULL, OPTION_FORCE},
	{"yes", no_argument, NULL, OPTION_YES},
	{"rolling", no_argument, NULL, OPTION_ROLLING},
	{"bridge", no_argument, NULL, OPTION_BRIDGE},
	{"dry-run", no_argument, NULL, OPTION_DRY_RUN},
	{"count", required_argument, NULL, OPTION_COUNT},
	{"live", no_argument, NULL, OPTION_LIVE},
	{"ready", no_argument, NULL, OPTION_READY},
	{"name", required_argument, NULL, OPTION_NAME},
	{"from-cluster", no_argument, NULL, OPTION_FROM_CLUSTER},
	{"keep", required_argument, NULL, OPTION_KEEP},
	{"keys", no_argument, NULL, OPTION_KEYS},
	{"add", no_argument, NULL, OPTION_ADD},
	{"ttl", required_argument, NULL, OPTION_TTL},
	{"prefix", no_argument, NULL, OPTION_PREFIX},
	{"value", required_argument, NULL, OPTION_VALUE},
	{"wait", required_argument, NULL, OPTION_WAIT},
	{"keep-running", no_argument, NULL, OPTION_KEEP_RUNNING},
	{"help", no_argument, NULL, OPTION_HELP},
	{"version", no_argument, NULL, OPTION_VERSION},
	{0},
};

static void print_command(FILE *file, const struct ctl_command *command)
{
	for (size_t k = 0; k < sizeof groups / sizeof groups[0]; k++)
		if (strcmp(groups[k].command, command->name) == 0)
			fprintf(file, "\n%s:\n", groups[k].title);
	fprintf(file, "  %s%s%s\n                 %s\n", command->name, command->usage[0] != '\0' ? " " : "",
		command->usage, command->about);
}

static void print_help(FILE *file)
{
	fprintf(file, "usage: raftctl [--config FILE] [--timeout MILLISECONDS] [--id N] [--key FILE] COMMAND\n");
	for (size_t k = 0; k < N_COMMANDS; k++)
		print_command(file, &commands[k]);
	fprintf(file,
		"\nHelp:\n"
		"  help [commands]\n                 print this text. commands: a table for programs, with tabs\n\n"
		"--config   the configuration file, default " CTL_CONFIG_PATH_DEFAULT "\n"
		"--timeout  how long the command may take, default %u. For dump, log and backup: each part. For "
		"restart:\n"
		"           each member, default 120000\n"
		"--id       the member to ask; with --data, the member that the directory belongs to. Commands that\n"
		"           read or write keys find the leader themselves, and so do transfer, and backup without "
		"--id\n"
		"--key      the private access key to use; default: the one of this host\n"
		"--data     the data directory of a stopped member\n"
		"--         the end of the options. Write it before a key that begins with a dash\n\n"
		"Exit status: 0 done. 1 not found, not healthy, no leader, or damaged. 2 wrong command line or\n"
		"configuration. 3 no connection to a member. 4 refused by a member, or an error on this host. 5 no "
		"answer\n"
		"in time: a change may or may not have taken effect. 75 lock: another client has the key.\n",
		TIMEOUT_MS_DEFAULT);
}

static void print_options(unsigned options)
{
	const char *separator = "";
	for (const struct option *option = long_options; option->name != NULL; option++) {
		if ((options & (unsigned)option->val) == 0)
			continue;
		printf("%s--%s%s", separator, option->name, option->has_arg == required_argument ? "=" : "");
		separator = " ";
	}
}

/* The verbs of a command: the first word of each alternative of its usage. */
static void print_verbs(const struct ctl_command *command)
{
	const char *separator = "";
	const char *at = (command->flags & HAS_VERB) != 0 ? command->usage : NULL;
	while (at != NULL) {
		at += strspn(at, " |\n");
		printf("%s%.*s", separator, (int)strcspn(at, " |\n"), at);
		separator = " ";
		at = strchr(at, '|');
	}
}

/* Several lines as one, with single spaces. */
static void print_joined(const char *text)
{
	bool space = false;
	for (; *text != '\0'; text++) {
		if (*text == ' ' || *text == '\n') {
			space = true;
			continue;
		}
		if (space)
			(void)putchar(' ');
		space = false;
		(void)putchar(*text);
	}
}

/* For shell completion and for tests of the manual page: name, options, verbs and description, with tabs between. The first line has
 * no name and lists the options of all commands. */
static void print_commands(void)
{
	printf("\t");
	print_options(OPTIONS_EVERYWHERE);
	printf("\t\t\n");
	for (size_t k = 0; k < N_COMMANDS; k++) {
		printf("%s\t", commands[k].name);
		print_options(commands[k].options);
		printf("\t");
		print_verbs(&commands[k]);
		printf("\t");
		print_joined(commands[k].about);
		printf("\n");
	}
	printf("help\t\tcommands\tprint all commands\n");
}

static int usage(const struct ctl_command *command, const char *what, const char *which)
{
	(void)fprintf(stderr, "raftctl: %s%s\n", what, which);
	if (command != NULL)
		(void)fprintf(stderr, "usage: raftctl [OPTIONS] %s %s\n", command->name, command->usage);
	(void)fprintf(stderr, "Run 'raftctl help' for all commands.\n");
	return CTL_USAGE;
}

/* Sets one option. NULL, or what is wrong with its value. */
static const char *take_option(struct ctl_options *options, int option, const char *text)
{
	uint64_t number;
	switch ((enum ctl_option)option) {
	case OPTION_CONFIG:
		options->config_path = text;
		return NULL;
	case OPTION_DATA:
		options->data = text;
		return NULL;
	case OPTION_NAME:
		options->name = text;
		return NULL;
	case OPTION_TIMEOUT:
		if (!config_parse_u64(text, 1, TIMEOUT_MS_MAX, &number))
			return "--timeout must be a number of milliseconds from 1 to 3600000, not ";
		options->timeout_ms = (uint32_t)number;
		options->timeout_given = true;
		return NULL;
	case OPTION_ID:
		return config_parse_u64(text, 1, INT64_MAX, &options->id)
			       ? NULL
			       : "--id must be the id of a member, a number from 1, not ";
	case OPTION_FROM:
		return config_parse_u64(text, 1, UINT64_MAX, &options->from)
			       ? NULL
			       : "--from must be the index of an entry, a number from 1, not ";
	case OPTION_TO:
		return config_parse_u64(text, 1, UINT64_MAX, &options->to)
			       ? NULL
			       : "--to must be the index of an entry, a number from 1, not ";
	case OPTION_JSON:
		options->json = true;
		return NULL;
	case OPTION_STALE:
		options->stale = true;
		return NULL;
	case OPTION_REVISIONS:
		options->revisions = true;
		return NULL;
	case OPTION_VALUES:
		options->values = true;
		return NULL;
	case OPTION_LEARNER:
		options->learner = true;
		return NULL;
	case OPTION_FORCE:
		options->force = true;
		return NULL;
	case OPTION_YES:
		options->yes = true;
		return NULL;
	case OPTION_ROLLING:
		options->rolling = true;
		return NULL;
	case OPTION_BRIDGE:
		options->bridge = true;
		return NULL;
	case OPTION_DRY_RUN:
		options->dry_run = true;
		return NULL;
	case OPTION_COUNT:
		return config_parse_u64(text, 1, UINT64_MAX, &options->count) ? NULL
									      : "--count must be a number from 1, not ";
	case OPTION_LIVE:
		options->live = true;
		return NULL;
	case OPTION_READY:
		options->ready = true;
		return NULL;
	case OPTION_FROM_CLUSTER:
		options->from_cluster = true;
		return NULL;
	case OPTION_KEEP:
		return config_parse_u64(text, 1, UINT32_MAX, &options->keep) ? NULL
									     : "--keep must be a number from 1, not ";
	case OPTION_KEY:
		options->key_path = text;
		return NULL;
	case OPTION_KEYS:
		options->keys = true;
		return NULL;
	case OPTION_ADD:
		options->add = true;
		return NULL;
	case OPTION_TTL:
		options->ttl = text;
		return NULL;
	case OPTION_PREFIX:
		options->prefix = true;
		return NULL;
	case OPTION_VALUE:
		options->value = text;
		return NULL;
	case OPTION_WAIT:
		options->wait = text;
		return NULL;
	case OPTION_KEEP_RUNNING:
		options->keep_running = true;
		return NULL;
	case OPTION_HELP:
	case OPTION_VERSION:
		break;
	}
	return NULL;
}

static int refuse_option(const struct ctl_command *command, const char *word)
{
	if (command == NULL || (command->flags & TAKES_KEY) == 0)
		return usage(command, "unknown option ", word);
	(void)fprintf(stderr, "raftctl: unknown option %s. If it is a key, write -- before it: raftctl %s -- %s\n",
		      word, command->name, word);
	return CTL_USAGE;
}

/* Reads the options from argv[1] on, sets optind to the first word after them, and adds to *given. command: NULL before it is known.
 * Returns CTL_OK or CTL_USAGE. */
static int parse_options(int argc, char **argv, const struct ctl_command *command, struct ctl_options *options,
			 unsigned *given)
{
	optind = 0; /* start again: this runs before and after the command */
	for (;;) {
		const char *word = argv[optind > 0 ? optind : 1]; /* getopt may stay at a word with several letters */
		int option = getopt_long(argc, argv, "+:hikst:p", long_options, NULL);
		switch (option) {
		case -1:
			return CTL_OK;
		case '?':
			return refuse_option(command, word);
		case ':':
			return usage(command, "a value is missing after ", word);
		case 'h':
			option = OPTION_HELP;
			break;
		case 'i': /* has no bit: run_command() looks whether the command has it */
			options->list = true;
			continue;
		case 'k':
			option = OPTION_KEYS;
			break;
		case 's':
			option = OPTION_STALE;
			break;
		case 't':
			option = OPTION_TTL;
			break;
		case 'p':
			option = OPTION_PREFIX;
			break;
		default:
			break;
		}
		*given |= (unsigned)option;
		const char *wrong = take_option(options, option, optarg);
		if (wrong != NULL)
			return usage(command, wrong, optarg);
	}
}

static const struct ctl_command *find_command(const char *name)
{
	for (size_t k = 0; k < N_COMMANDS; k++)
		if (strcmp(commands[k].name, name) == 0)
			return &commands[k];
	return NULL;
}

static const char *first_refused_option(const struct ctl_command *command, unsigned given)
{
	unsigned refused = given & ~(command->options | OPTIONS_EVERYWHERE);
	for (const struct option *option = long_options; option->name != NULL; option++)
		if ((refused & (unsigned)option->val) != 0)
			return option->name;
	return NULL;
}

static void report_config_mistake(void *arg, const char *line)
{
	(void)arg;
	(void)fprintf(stderr, "%s\n", line);
}

static int check_output(int code)
{
	if (fflush(stdout) != 0 || ferror(stdout) != 0)
		return ctl_fail(CTL_FAILED, "cannot write the output: standard output has failed");
	return code;
}

static int run_command(struct ctl *ctl, const struct ctl_command *command, unsigned given)
{
	const char *refused = first_refused_option(command, given);
	if (ctl->options.list && (command->flags & CAN_LIST) == 0)
		return refuse_option(command, "-i");
	if (refused != NULL && (command->flags & TAKES_KEY) != 0)
		return usage(command, "write -- before a key that begins with a dash; this command has no option --",
			     refused);
	if (refused != NULL)
		return usage(command, "this command has no option --", refused);
	if (ctl->n_arguments < command->arguments_min)
		return usage(command, "an argument is missing after ", command->name);
	if (ctl->n_arguments > command->arguments_max)
		return usage(command, "unexpected argument ", ctl->arguments[command->arguments_max]);
	if ((command->flags & NEEDS_NO_CONFIG) != 0 ||
	    ((command->flags & ASKS_BRIDGE) != 0 && (given & OPTION_CONFIG) == 0))
		return command->run(ctl);
	if ((command->flags & MAY_READ_FILE) != 0 && ctl->n_arguments > 0)
		return check_output(command->run(ctl));
	if (config_read(ctl->options.config_path, &ctl->config, report_config_mistake, NULL) != 0)
		return ctl_fail(CTL_USAGE,
				"cannot use the configuration %s. Correct it, or name another file with --config",
				ctl->options.config_path);
	if ((command->flags & ASKS_BRIDGE) != 0)
		return command->run(ctl);
	ctl->command = command->name;
	ctl->asks_bridge = (command->flags & OR_BRIDGE) != 0 && ctl_needs_bridge(ctl);
	if (ctl->asks_bridge)
		return check_output(command->run(ctl));
	ctl->known = ctl->config;
	if (ctl->options.data != NULL)
		(void)ctl_read_access(ctl); /* for those commands that look whether a member runs */
	else if (ctl->options.id != 0 || (command->flags & OR_BRIDGE) != 0)
		ctl_discover_any(ctl);
	else
		ctl_discover(ctl);
	if (ctl->options.id != 0 && config_find_member(&ctl->known, ctl->options.id) == NULL)
		return ctl_fail(CTL_USAGE, "there is no member %llu in the cluster or in %s. See 'raftctl member list'",
				(unsigned long long)ctl->options.id, ctl->options.config_path);
	return check_output(command->run(ctl));
}

/* Reads options that follow the arguments, as in `get KEY --json`. Words that could be a key or a value stay arguments. */
static int parse_last_options(const struct ctl_command *command, struct ctl *ctl, unsigned *given)
{
	int n = (command->flags & TAKES_KEY) != 0 ? command->arguments_min : command->arguments_max;
	if (command->arguments_max == INT_MAX || (command->flags & HAS_VERB) != 0)
		return CTL_OK;
	while (n < ctl->n_arguments && ctl->arguments[n][0] != '-')
		n++;
	if (n >= ctl->n_arguments || n == 0)
		return CTL_OK;
	int code = parse_options(ctl->n_arguments - n + 1, ctl->arguments + n - 1, command, &ctl->options, given);
	if (code == CTL_OK && n - 1 + optind < ctl->n_arguments)
		return usage(command, "unexpected argument ", ctl->arguments[n - 1 + optind]);
	ctl->n_arguments = n;
	return code;
}

/* Names that users of Redis and etcd try. */
static int refuse_command(const char *name)
{
	static const struct {
		const char *name, *meant;
	} others[] = {{"del", "delete KEY"},	{"rm", "delete KEY"},	    {"set", "put KEY VALUE"},
		      {"ls", "scan -k PREFIX"}, {"keys", "scan -k PREFIX"}, {"list", "scan -k PREFIX"}};
	for (size_t k = 0; k < sizeof others / sizeof others[0]; k++)
		if (strcmp(name, others[k].name) == 0)
			return ctl_fail(CTL_USAGE, "unknown command %s. Write: raftctl %s", name, others[k].meant);
	return usage(NULL, *name == '\0' ? "a command is missing" : "unknown command ", name);
}

/* Reads the words after the command, argv[0]: options; for some commands a verb and more options; arguments. */
static int parse_arguments(int argc, char **argv, const struct ctl_command *command, struct ctl *ctl, unsigned *given)
{
	int code = parse_options(argc, argv, command, &ctl->options, given);
	if (code != CTL_OK)
		return code;
	argc -= optind;
	argv += optind;
	if ((command->flags & (HAS_VERB | OPTIONS_LATER)) != 0 && argc > 0) {
		char *verb = argv[0];
		code = parse_options(argc, argv, command, &ctl->options, given);
		argc -= optind - 1;
		argv += optind - 1;
		if ((command->flags & OPTIONS_LATER) != 0 && argc == 1 && argv[0] != verb && strcmp(argv[0], "--") == 0)
			return usage(command, "a command is missing after ", "--");
		argv[0] = verb; /* in front of the other arguments */
	}
	ctl->n_arguments = argc;
	ctl->arguments = argv;
	return code == CTL_OK ? parse_last_options(command, ctl, given) : code;
}

int main(int argc, char **argv)
{
	unsigned given = 0;
	struct ctl ctl = {.options = {.config_path = CTL_CONFIG_PATH_DEFAULT, .timeout_ms = TIMEOUT_MS_DEFAULT}};
	int code = parse_options(argc, argv, NULL, &ctl.options, &given);
	const struct ctl_command *command = NULL;
	const char *name = "";
	if (code == CTL_OK && optind < argc) {
		name = argv[optind];
		command = find_command(name);
		if (command != NULL)
			code = parse_arguments(argc - optind, argv + optind, command, &ctl, &given);
	}
	if (code != CTL_OK)
		return code;
	if ((given & OPTION_VERSION) != 0) {
		printf("raftctl %s\n", RAFT_KV_VERSION);
		return CTL_OK;
	}
	if ((given & OPTION_HELP) != 0 || strcmp(name, "help") == 0) {
		if (optind + 1 < argc && strcmp(argv[optind + 1], "commands") == 0)
			print_commands();
		else
			print_help(stdout);
		return CTL_OK;
	}
	if (command == NULL)
		return refuse_command(name);
	return run_command(&ctl, command, given);
}
