/*
 * The command line of raftctl. Parsing, help and shell completion come from two tables: the options in options.def, and the commands below.
 *
 * Options stand before the command, right after it, or after all its arguments. `--` stands before a key that begins with '-'.
 */
#include "daemon/raftctl/raftctl.h"

#include "kv/store/limits.h"

#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

enum option_type { OPTION_FLAG, OPTION_NUMBER, OPTION_TEXT };

struct option_row {
	const char *name; /* The name has no leading "--". NULL: the option has only a letter. */
	/* NULL unless all commands accept the option. Otherwise the placeholder that the help shows for the option's value, or "" if the
	 * option takes no value. */
	const char *everywhere;
	const char *preset;  /* This value applies if the option is not given. */
	const char *must_be; /* Description of the valid numbers, for the error message. */
	const char *help;    /* the option's help text; NULL if the commands' descriptions explain the option */
	uint64_t max;
	size_t offset; /* The value is stored at this offset in struct ctl_options. */
	enum option_type type;
	char letter;
};

enum {
#define OPTION(type, member, ...) ROW_##member,
#include "daemon/raftctl/options.def"
#undef OPTION
	N_OPTIONS
};

static const struct option_row option_rows[N_OPTIONS] = {
#define OPTION(c_type, member, ...)                                                                                                        \
	{.type = _Generic((c_type)0, bool: OPTION_FLAG, uint64_t: OPTION_NUMBER, const char *: OPTION_TEXT), \
	 .offset = offsetof(struct ctl_options, member), \
	 __VA_ARGS__},
#include "daemon/raftctl/options.def"
#undef OPTION
};

#define TAKES_KEY 1u	  /* The first argument is a key, which may begin with a dash. */
#define HANDLES_CONFIG 2u /* The command reads or creates raft.conf itself. */
#define HAS_VERB 4u	  /* The first argument is a subcommand, and options may follow it. */
#define OPTIONS_LATER 8u  /* Options may also follow the first argument. */
/* The command is a client of the bridge. If raft.conf is unreadable, it uses the default socket. */
#define ASKS_BRIDGE 16u
#define MAY_ASK_BRIDGE 32u /* The command uses the bridge if the user has no access key. */
#define MAY_READ_FILE 64u  /* With arguments, the command reads a backup and needs neither a member nor raft.conf. */

struct ctl_command {
	const char *name;
	const char *synopsis; /* The command's usage text in the help. The command accepts the options that this text names. */
	const char *about;
	int arguments_min, arguments_max;
	unsigned flags;
	int (*run)(struct ctl *ctl);
};

static const struct ctl_command commands[] = {
	{"status", "[--json]", "show the leader, the state of each member, and whether all copies agree", 0, 0, 0, ctl_status},
	{"health", "[--live | --ready] [--json]",
	 "check every member, or only --id. --ready (default): it can serve requests. --live: its\n"
	 "process responds and its disk works. What to do about each alarm: man 7 raft-kv",
	 0, 0, 0, ctl_health},
	{"watch-cluster", "[--json] [--count N]",
	 "follow the leader's heartbeats: which members answered each one, and how fast; and changes\n"
	 "of the leader. Ends after N heartbeats, or with Ctrl-C",
	 0, 0, 0, ctl_watch_cluster},
	{"verify", "", "compare the copies of all members while clients write", 0, 0, 0, ctl_verify},
	{"log", "(--id N | --data DIR) [--from I] [--to I] [--values]",
	 "print a member's log, one entry a line: index, term, time, session:sequence, operation, key,\n"
	 "size. --data: read the directory of a stopped member",
	 0, 0, 0, ctl_log},
	{"dump", "[--revisions] (--id N | FILE [PREFIX])",
	 "print all keys and values of one member, as put commands; or those of a backup, or its keys that\n"
	 "begin with the prefix",
	 0, 2, MAY_READ_FILE, ctl_dump},
	{"get", "[-s] [--json] KEY",
	 "print the value of a key. -s: from the copy of one member (--id, or the first that answers);\n"
	 "the value may be old",
	 1, 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"scan", "[-k] [-s] [--revisions] [--json] PREFIX",
	 "print the keys that begin with the prefix, with their values. '' means all keys. -k: without\n"
	 "values. -s: from the copy of one member; the values may be old",
	 1, 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"range", "[-k] [-s] [--revisions] [--json] FROM TO", "the same for FROM <= key < TO. '' as TO: up to the last key", 2, 2,
	 TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"count", "[-s] [--json] PREFIX", "print how many keys begin with the prefix. -s: as for scan", 1, 1, TAKES_KEY | MAY_ASK_BRIDGE,
	 ctl_kv},
	{"watch", "[-i] [--count N] [--json] PREFIX [AFTER]",
	 "print changes of the keys that begin with the prefix, from now on or after a revision. -i: print\n"
	 "the present keys first. Ends after N changes, or with Ctrl-C",
	 1, 2, TAKES_KEY | ASKS_BRIDGE, ctl_watch_keys},
	{"put", "[-t TTL] [--json] KEY VALUE",
	 "store a value. If VALUE is '-', it is read from stdin. -t: the key is deleted after this time:\n"
	 "30 (seconds), 500ms, 10m, 2h, 7d",
	 2, 2, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"expire", "[--json] KEY TTL", "delete the key after this time. 'never': remove its deadline", 2, 2, TAKES_KEY | MAY_ASK_BRIDGE,
	 ctl_kv},
	{"ttl", "[--json] KEY", "print how much time a key has left, or 'never'", 1, 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"delete", "[--json] KEY | -p [--dry-run] [--yes] [--json] PREFIX",
	 "remove a key. -p: remove all keys that begin with the prefix, and print how many. An empty\n"
	 "prefix needs --yes. --dry-run: only list the keys",
	 1, 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"txn", "[--json] STEP…",
	 "execute all steps at one moment, or none. First checks: if KEY REVISION, equal KEY VALUE. Then\n"
	 "get KEY, put [-t TTL] KEY VALUE, delete KEY. One VALUE can be '-', as for put",
	 1, INT_MAX, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"lock", "[--value V] [--wait TIME] [--keep-running] KEY [-- COMMAND…]",
	 "run the command while this host holds the key, and end with its exit status. Without a command:\n"
	 "hold the key until a signal comes. --wait: give up after this time, 0: at once. --value:\n"
	 "the value of the key; default: host name and process id. --keep-running: do not end the\n"
	 "command when the bridge restarts; its token ends. See man 1 raftctl",
	 1, INT_MAX, TAKES_KEY | OPTIONS_LATER | ASKS_BRIDGE, ctl_lock},
	{"export", "[--at REVISION|TIME] [--backup FILE] [--json] PREFIX",
	 "print the keys that begin with the prefix as of one revision, with TTLs and without locks.\n"
	 "--at: as they were then; TIME is like '2026-01-31 14:30' or '10m ago'. --backup: start\n"
	 "from this backup, and not from a member's snapshot on this host",
	 1, 1, TAKES_KEY, ctl_export},
	{"import", "[--dry-run] [--delete PREFIX] [--yes] FILE",
	 "write the keys of an export, of 'consul kv export' or of 'etcdctl get -w json'; '-' is stdin.\n"
	 "It is one transaction if that fits. --dry-run: only print the difference. --delete: also\n"
	 "remove the keys with this prefix that the file lacks; --yes: even if it lacks them all",
	 1, 1, 0, ctl_import},
	{"history", "[--backup FILE] [--json] (KEY | -p PREFIX)",
	 "print the changes of a key or a prefix with revision, time and value, as far back as the log\n"
	 "reaches. --backup: as for export",
	 1, 1, TAKES_KEY, ctl_history},
	{"member",
	 "list [--json] | add [--learner] ID PEER CLIENT | remove ID | promote ID |\n"
	 "         replace OLD-ID ID PEER CLIENT | move ID PEER CLIENT",
	 "show or change who belongs to the cluster. A new member copies the data, then gets a vote;\n"
	 "with --learner only after promote. replace: add a member, wait until it has a vote, then\n"
	 "remove the old one. move: a member has new addresses",
	 1, 5, HAS_VERB, ctl_member},
	{"transfer", "[N]", "make member N the leader, or the most up-to-date one", 0, 1, 0, ctl_transfer},
	{"restart", "--rolling [--bridge] [--dry-run] [--force]",
	 "restart the members of this host (or only --id) one at a time, the leader last, each after the\n"
	 "one before has caught up. Stops at the first problem. --bridge: then the bridge, too.\n"
	 "--force: do not check for a majority, or wait until a member has caught up.\n"
	 "--dry-run: only print the steps",
	 0, 0, 0, ctl_restart},
	{"reload", "--id N", "make member N read raft.conf and authorized_keys again. Shows what needs a restart", 0, 0, 0, ctl_reload},
	{"snapshot", "--id N", "make member N write a snapshot now", 0, 0, 0, ctl_snapshot},
	{"init",
	 "[--name NAME] [--force] (N | HOST…) | --from-cluster [ENDPOINT] |\n"
	 "         --add HOST… | --add --id N HOST | --keys [--rolling]",
	 "write raft.conf and access keys for a new cluster: N members here, or one on each HOST.\n"
	 "--force replaces another cluster's files, and keeps dated copies of them.\n"
	 "--from-cluster updates the members in an existing file;\n"
	 "ENDPOINT: ask the member there. --add: make the files of a further host, for\n"
	 "programs or for new member N. --keys: make access keys for an existing raft.conf;\n"
	 "--rolling: while the cluster runs",
	 0, RAFT_MEMBERS_MAX, HANDLES_CONFIG, ctl_init},
	{"key",
	 "new ROLE [NAME] | show [--json] | add ROLE KEY [NAME] [on HOST] | "
	 "remove [--force] WHAT | adopt N | save [--data DIR]",
	 "show or change the access keys of the cluster. new: make one for this host; ROLE is cluster,\n"
	 "member N, bridge or operator. add: accept a public key; ROLE is cluster, member N,\n"
	 "client or operator. remove: WHAT is a key, a name, a host or member N. adopt: where\n"
	 "lists differ, take that of member N. save: bring authorized_keys up to date",
	 1, 7, HAS_VERB | HANDLES_CONFIG, ctl_key},
	{"bootstrap", "--id N",
	 "create the cluster on member N although other members are missing. Only for the first\n"
	 "start, and on one member only",
	 0, 0, 0, ctl_bootstrap},
	{"backup", "[--force] FILE | --keep N DIR",
	 "write all data to a new file, or with '-' into a pipe, from the leader or from --id. --force\n"
	 "replaces an existing file.\n"
	 "--keep: write a file with the date in its name to DIR, check it, and delete all but\n"
	 "the newest N",
	 1, 1, 0, ctl_backup},
	{"time", "show | passed [--yes] | was-wrong [--yes]",
	 "compare the cluster's time with the clocks of the hosts (the default), or set it to that of a\n"
	 "majority. passed: deadlines keep their dates. was-wrong: keys keep the time that they have\n"
	 "left. Without --yes it only says what would happen",
	 0, 1, HAS_VERB, ctl_time},
	{"check", "[--json] FILE | --data DIR",
	 "verify a backup ('-': standard input), and print its cluster, time, revision and number of keys.\n"
	 "--data: read every byte of a stopped member's directory and report corruption. Changes nothing",
	 0, 1, MAY_READ_FILE, ctl_check},
	{"restore", "--data DIR [--force] FILE",
	 "start a new cluster from a backup: fill the empty directory of its first member. Then start\n"
	 "that member, and the others with empty directories",
	 1, 1, 0, ctl_restore},
	{"recover", "--data DIR --yes [--force]",
	 "when a majority is lost for good: make a new cluster from the directory of one stopped member.\n"
	 "Without --yes it only says what would be lost. The old files are kept",
	 0, 0, 0, ctl_recover},
};
#define N_COMMANDS (sizeof commands / sizeof commands[0])

/* The help prints each title before the command that begins its group. */
static const struct {
	const char *command;
	const char *title;
} groups[] = {
	{"status", "Look at the cluster"},
	{"get", "Read and write keys"},
	{"export", "Export, import and undo"},
	{"member", "Change the members"},
	{"restart", "Restart and reload"},
	{"init", "Create a cluster and its access keys"},
	{"backup", "Back up and repair. Before restore and recover, read the steps in raft-kv(7)"},
};

/* Returns true if the command's synopsis names this option, as "--name" or as "-letter". */
static bool synopsis_names(const struct ctl_command *command, const struct option_row *row)
{
	for (const char *word = command->synopsis; *word != '\0';) {
		size_t len = strcspn(word, " []()|\n");
		if (len == 2 && word[0] == '-' && word[1] == row->letter)
			return true;
		if (row->name != NULL && len == 2 + strlen(row->name) && strncmp(word, "--", 2) == 0 &&
		    strncmp(word + 2, row->name, len - 2) == 0)
			return true;
		word += len > 0 ? len : 1;
	}
	return false;
}

/* Help ------------------------------------------------------------------------------------------------ */

/* Prints each line of the text indented to `column`. The label stands in front of the first line. */
static void print_indented(const char *label, int column, const char *text)
{
	for (const char *end = text; *end != '\0'; text = end + 1, label = "") {
		end = strchrnul(text, '\n');
		printf("%-*s%.*s\n", column, label, (int)(end - text), text);
	}
}

static void print_command(const struct ctl_command *command)
{
	for (size_t k = 0; k < sizeof groups / sizeof groups[0]; k++)
		if (strcmp(groups[k].command, command->name) == 0)
			printf("\n%s:\n", groups[k].title);
	printf("  %s%s%s\n", command->name, command->synopsis[0] != '\0' ? " " : "", command->synopsis);
	print_indented("", 17, command->about);
}

static void print_help(void)
{
	printf("usage: raftctl");
	for (const struct option_row *row = option_rows; row < option_rows + N_OPTIONS; row++)
		if (row->everywhere != NULL && row->type != OPTION_FLAG)
			printf(" [--%s %s]", row->name, row->everywhere);
	printf(" COMMAND\n");
	for (size_t k = 0; k < N_COMMANDS; k++)
		print_command(&commands[k]);
	printf("\nHelp:\n"
	       "  help [commands]\n                 print this text. commands: a table for programs, with tabs\n\n");
	for (const struct option_row *row = option_rows; row < option_rows + N_OPTIONS; row++) {
		char label[32];
		if (row->help == NULL)
			continue;
		(void)snprintf(label, sizeof label, "--%s", row->name);
		print_indented(label, 11, row->help);
	}
	printf("--         the end of the options. Write it before a key that begins with a dash\n\n"
	       "Exit status: 0 done. 1 not found, not healthy, no leader, or damaged. 2 wrong command line or\n"
	       "configuration. 3 no connection to a member. 4 refused by a member, or an error on this host. 5 no "
	       "answer\n"
	       "in time: a change may or may not have taken effect. 75 lock: another client has the key.\n");
}

/* Prints the command's own long options. If `command` is NULL, prints the options that all commands accept. */
static void print_options(const struct ctl_command *command)
{
	const char *separator = "";
	for (const struct option_row *row = option_rows; row < option_rows + N_OPTIONS; row++) {
		bool is_listed = row->everywhere != NULL ? command == NULL : command != NULL && synopsis_names(command, row);
		if (!is_listed || row->name == NULL)
			continue;
		printf("%s--%s%s", separator, row->name, row->type != OPTION_FLAG ? "=" : "");
		separator = " ";
	}
}

/* Prints the subcommands. Each is the first word of an alternative in the command's synopsis. */
static void print_verbs(const struct ctl_command *command)
{
	const char *separator = "";
	const char *at = (command->flags & HAS_VERB) != 0 ? command->synopsis : NULL;
	while (at != NULL) {
		at += strspn(at, " |\n");
		printf("%s%.*s", separator, (int)strcspn(at, " |\n"), at);
		separator = " ";
		at = strchr(at, '|');
	}
}

/* Prints the table for shell completion and for the tests of the manual page. Each line has a command's name, options, subcommands and
 * description, separated by tabs. The first line has no name, and lists the options that all commands accept. */
static void print_commands(void)
{
	printf("\t");
	print_options(NULL);
	printf("\t\t\n");
	for (size_t k = 0; k < N_COMMANDS; k++) {
		printf("%s\t", commands[k].name);
		print_options(&commands[k]);
		printf("\t");
		print_verbs(&commands[k]);
		printf("\t");
		for (const char *c = commands[k].about; *c != '\0'; c++)
			(void)putchar(*c == '\n' ? ' ' : *c);
		printf("\n");
	}
	printf("help\t\tcommands\tprint all commands\n");
}

/* Parsing --------------------------------------------------------------------------------------------- */

static int usage(const struct ctl_command *command, const char *what, const char *which)
{
	(void)fprintf(stderr, "raftctl: %s%s\n", what, which);
	if (command != NULL)
		(void)fprintf(stderr, "usage: raftctl [OPTIONS] %s %s\n", command->name, command->synopsis);
	(void)fprintf(stderr, "Run 'raftctl help' for all commands.\n");
	return CTL_USAGE;
}

/* Stores the option's value in *options. Returns false if a number is invalid. */
static bool set_option(struct ctl_options *options, const struct option_row *row, const char *text)
{
	void *member = (char *)options + row->offset;
	if (row->type == OPTION_NUMBER)
		return config_parse_u64(text, 1, row->max, member);
	if (row->type == OPTION_TEXT)
		*(const char **)member = text;
	else
		*(bool *)member = true;
	return true;
}

/* Returns the next option's index in option_rows. Returns -1 after the last option, '?' for an unknown option, and ':' for a missing
 * value. */
static int next_option(int argc, char **argv)
{
	_Static_assert(N_OPTIONS < ':', "an index must differ from the errors and letters that getopt returns");
	struct option names[N_OPTIONS + 1] = {{0}}, *name = names;
	char letters[2 * N_OPTIONS + 3] = "+:", *letter = letters + 2;
	for (int k = 0; k < N_OPTIONS; k++) {
		const struct option_row *row = &option_rows[k];
		if (row->name != NULL)
			*name++ = (struct option){row->name, row->type == OPTION_FLAG ? no_argument : required_argument, NULL, k};
		if (row->letter != '\0')
			*letter++ = row->letter;
		if (row->letter != '\0' && row->type != OPTION_FLAG)
			*letter++ = ':';
	}
	int found = getopt_long(argc, argv, letters, names, NULL);
	for (int k = 0; k < N_OPTIONS; k++)
		if (found >= N_OPTIONS && found == option_rows[k].letter)
			return k;
	return found;
}

static int refuse_option(const struct ctl_command *command, const char *word)
{
	if (command == NULL || (command->flags & TAKES_KEY) == 0)
		return usage(command, "unknown option ", word);
	(void)fprintf(stderr, "raftctl: unknown option %s. If it is a key, write -- before it: raftctl %s -- %s\n", word, command->name,
		      word);
	return CTL_USAGE;
}

/* Parses options from argv[1] on and marks them in `given`. Afterwards optind points to the first other word. `command` is NULL for the
 * options before the command's name. Returns CTL_OK or CTL_USAGE. */
static int parse_options(int argc, char **argv, const struct ctl_command *command, struct ctl_options *options, bool given[N_OPTIONS])
{
	optind = 0; /* This resets getopt, which is used several times. */
	for (;;) {
		/* The word is saved for error messages, because getopt does not always advance optind, as in "-xs". */
		const char *word = argv[optind > 0 ? optind : 1];
		int k = next_option(argc, argv);
		if (k == -1)
			return CTL_OK;
		if (k == '?')
			return refuse_option(command, word);
		if (k == ':')
			return usage(command, "a value is missing after ", word);
		given[k] = true;
		if (!set_option(options, &option_rows[k], optarg)) {
			char problem[128];
			(void)snprintf(problem, sizeof problem, "--%s must be %s, not ", option_rows[k].name, option_rows[k].must_be);
			return usage(command, problem, optarg);
		}
	}
}

static const struct ctl_command *find_command(const char *name)
{
	for (size_t k = 0; k < N_COMMANDS; k++)
		if (strcmp(commands[k].name, name) == 0)
			return &commands[k];
	return NULL;
}

static int check_options(const struct ctl_command *command, const bool given[N_OPTIONS])
{
	for (size_t k = 0; k < N_OPTIONS; k++) {
		const struct option_row *row = &option_rows[k];
		if (!given[k] || row->everywhere != NULL || synopsis_names(command, row))
			continue;
		if (row->name == NULL)
			return refuse_option(command, (char[]){'-', row->letter, '\0'});
		return usage(command,
			     (command->flags & TAKES_KEY) != 0
				     ? "write -- before a key that begins with a dash; this command has no option --"
				     : "this command has no option --",
			     row->name);
	}
	return CTL_OK;
}

static int check_output(int code)
{
	if (fflush(stdout) != 0 || ferror(stdout) != 0)
		return ctl_fail(CTL_FAILED, "cannot write the output: standard output has failed");
	return code;
}

static int run_command(struct ctl *ctl, const struct ctl_command *command, const bool given[N_OPTIONS])
{
	if (check_options(command, given) != CTL_OK)
		return CTL_USAGE;
	if (ctl->n_arguments < command->arguments_min)
		return usage(command, "an argument is missing after ", command->name);
	if (command->run == ctl_snapshot && ctl->n_arguments > 0)
		return ctl_fail(CTL_USAGE,
				"snapshot takes no arguments, and only shortens a member's log. For etcd's 'snapshot save', 'status' and "
				"'restore', use 'raftctl backup FILE', 'check FILE' and 'restore'");
	if (ctl->n_arguments > command->arguments_max)
		return usage(command, "unexpected argument ", ctl->arguments[command->arguments_max]);
	if ((command->flags & HANDLES_CONFIG) != 0 || ((command->flags & ASKS_BRIDGE) != 0 && !given[ROW_config_path]))
		return command->run(ctl);
	if ((command->flags & MAY_READ_FILE) != 0 && ctl->n_arguments > 0)
		return check_output(command->run(ctl));
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	if ((command->flags & ASKS_BRIDGE) != 0)
		return command->run(ctl);
	ctl->command = command->name;
	ctl->asks_bridge = (command->flags & MAY_ASK_BRIDGE) != 0 && ctl_needs_bridge(ctl);
	if (ctl->asks_bridge)
		return check_output(command->run(ctl));
	ctl->known = ctl->config;
	if (ctl->options.data != NULL)
		(void)ctl_read_access(ctl); /* restore and recover need the keys to look for running members. */
	else if (ctl->options.id != 0 || (command->flags & MAY_ASK_BRIDGE) != 0)
		ctl_discover(ctl, CTL_LIST_FIRST);
	else
		ctl_discover(ctl, CTL_LIST_NEWEST);
	ctl->deadline_us = ctl_deadline_us(ctl);
	if (ctl->options.id != 0 && config_find_member(&ctl->known, ctl->options.id) == NULL)
		return ctl_fail(CTL_USAGE, "there is no member %llu in the cluster or in %s. See 'raftctl member list'",
				(unsigned long long)ctl->options.id, ctl->options.config_path);
	return check_output(command->run(ctl));
}

/* Parses options that follow the arguments, as in `get KEY --json`. A word in the position of a key or a value is never taken for an
 * option. */
static int parse_last_options(const struct ctl_command *command, struct ctl *ctl, bool given[N_OPTIONS])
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

/* Reports an unknown command. For command names from Redis and etcd, it suggests the raftctl equivalent. */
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

/* Parses the options and arguments that follow the command's name, which is argv[0]. */
static int parse_arguments(int argc, char **argv, const struct ctl_command *command, struct ctl *ctl, bool given[N_OPTIONS])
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
		argv[0] = verb; /* Move the first argument behind the options that followed it, so that all arguments are adjacent. */
	}
	ctl->n_arguments = argc;
	ctl->arguments = argv;
	return code == CTL_OK ? parse_last_options(command, ctl, given) : code;
}

int main(int argc, char **argv)
{
	bool given[N_OPTIONS] = {false};
	struct ctl ctl = {0};
	/* ctl_print_word takes at most KV_VALUE_SIZE_MAX bytes. Linux allows an argument 32 pages, which are 2 MiB on some machines. */
	for (int k = 0; k < argc; k++)
		if (strlen(argv[k]) > KV_VALUE_SIZE_MAX)
			return ctl_fail(CTL_USAGE, "an argument is too long: at most %u bytes are allowed", KV_VALUE_SIZE_MAX);
	for (size_t k = 0; k < N_OPTIONS; k++)
		if (option_rows[k].preset != NULL)
			(void)set_option(&ctl.options, &option_rows[k], option_rows[k].preset);
	int code = parse_options(argc, argv, NULL, &ctl.options, given);
	const struct ctl_command *command = NULL;
	const char *name = "";
	if (code == CTL_OK && optind < argc) {
		name = argv[optind];
		command = find_command(name);
		if (command != NULL)
			code = parse_arguments(argc - optind, argv + optind, command, &ctl, given);
	}
	if (code != CTL_OK)
		return code;
	if (ctl.options.version) {
		printf("raftctl %s\n", RAFT_KV_VERSION);
		return CTL_OK;
	}
	if (ctl.options.help || strcmp(name, "help") == 0) {
		if (optind + 1 < argc && strcmp(argv[optind + 1], "commands") == 0)
			print_commands();
		else
			print_help();
		return CTL_OK;
	}
	if (command == NULL)
		return refuse_command(name);
	ctl.options.timeout_given = given[ROW_timeout_ms];
	code = run_command(&ctl, command, given);
	links_close(&ctl.links);
	return code;
}
