/*
 * Parses the command line of raftctl. Parsing, help and shell completion come from two tables: the options in options.def, and the commands
 * below.
 *
 * Options can stand before the command, right after it, or after all its arguments. A key that begins with '-' must follow `--`.
 */
#include "daemon/raftctl/raftctl.h"

#include "common/keys/invitation.h"
#include "daemon/raftctl/join/token.h"
#include "kv/store/limits.h"

#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

enum option_type { OPTION_FLAG, OPTION_NUMBER, OPTION_TEXT };

struct option_row {
	const char *name; /* The name has no leading "--". It is NULL if the option has only a letter. */
	/* This is NULL unless all commands accept the option. Otherwise it is the placeholder that the help shows for the option's value,
	 * or "" if the option takes no value. */
	const char *everywhere;
	/* If this is set, the option exists only after the name of this command, where it replaces another option with the same name. */
	const char *only;
	const char *preset;  /* This value applies if the option is not given. */
	const char *must_be; /* This describes the valid numbers, for the error message. */
	const char *help;    /* This is NULL if the commands' descriptions explain the option. */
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
#define MAY_ASK_BRIDGE 32u /* The command uses the bridge if the user has no credential. */
#define MAY_READ_FILE 64u  /* With arguments, the command reads a backup and needs neither a member nor raft.conf. */
#define OPTIONS_LAST 128u  /* Options may follow the arguments of a subcommand, none of which begins with a dash. */

struct ctl_command {
	const char *name;
	const char *synopsis; /* The command's usage text in the help. The command accepts the options that this text names. */
	const char *about;
	int arguments_min, arguments_max;
	unsigned flags;
	int (*run)(struct ctl *ctl);
};

static const struct ctl_command commands[] = {
	{"status", "[--json]", "Shows the leader, the state of each member, and whether all copies agree.", 0, 0, 0, ctl_status},
	{"health", "[--live | --ready] [--json]",
	 "Checks every member, or only --id. --ready (the default) checks that it can serve requests,\n"
	 "and --live that its process responds and its disk works. raft-kv(7) explains each alarm.",
	 0, 0, 0, ctl_health},
	{"watch-cluster", "[--json] [--count N]",
	 "Follows elections, alarms and the leader's heartbeats, with each member's round-trip time.\n"
	 "It runs for N heartbeats, or until Ctrl-C.",
	 0, 0, 0, ctl_watch_cluster},
	{"verify", "", "Runs a consistency check, which compares the data of all members while clients write.", 0, 0, 0, ctl_verify},
	{"log", "(--id N | --data DIR) [--from I] [--to I] [--values]",
	 "Prints a member's Raft log. Each line has the index, term, time, session:sequence,\n"
	 "operation, key and size of an entry. --data reads the directory of a stopped member.",
	 0, 0, 0, ctl_log},
	{"dump", "[--revisions] (--id N | FILE [PREFIX])",
	 "Prints all keys and values of a member or of a backup as put commands. PREFIX selects\n"
	 "some of a backup's keys.",
	 0, 2, MAY_READ_FILE, ctl_dump},
	{"get", "[-s] [--json] KEY",
	 "Prints the value of a key. -s allows a stale read from one member, which is --id or the\n"
	 "first that replies.",
	 1, 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"inspect", "[-s] [--json] KEY", "Prints a key with its revision, value, flags, holder and lease.", 1, 1,
	 TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"scan", "[-k] [-s] [--revisions] [--json] PREFIX",
	 "Prints the keys with the prefix, and their values. The prefix '' matches all keys.\n"
	 "-k leaves out the values, and -s allows a stale read from one member.",
	 1, 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"range", "[-k] [-s] [--revisions] [--json] FROM TO",
	 "Works like scan, for FROM <= key < TO. If TO is '', there is no upper bound.", 2, 2, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"count", "[-s] [--json] PREFIX", "Prints the number of keys with the prefix. -s allows a stale read.", 1, 1,
	 TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"watch", "[-i] [--count N] [--json] PREFIX [AFTER]",
	 "Prints the changes of the keys with the prefix, from now on or after a revision. -i prints\n"
	 "the existing keys first. It runs for N changes, or until Ctrl-C.",
	 1, 2, TAKES_KEY | ASKS_BRIDGE, ctl_watch_keys},
	{"put", "[-t TTL] [-l LEASE] [-f FLAGS] [--json] KEY VALUE",
	 "Stores a value, which is read from standard input if VALUE is '-'. With -t, the key expires\n"
	 "after a TTL such as 30 (seconds), 500ms, 10m, 2h or 7d. With -l, it is deleted when that\n"
	 "lease ends. -f stores a number with the value.",
	 2, 2, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"expire", "[--json] KEY TTL", "Sets the TTL of a key. The TTL 'never' makes the key permanent.", 2, 2, TAKES_KEY | MAY_ASK_BRIDGE,
	 ctl_kv},
	{"ttl", "[--json] KEY", "Prints the remaining TTL of a key, or 'never'.", 1, 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"delete", "[--json] KEY | -p [--dry-run] [--yes] [--json] PREFIX",
	 "Deletes a key. -p deletes all keys with the prefix, and prints their number. An empty\n"
	 "prefix needs --yes. --dry-run only lists the keys.",
	 1, 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"txn", "[--json] STEP…",
	 "Executes a transaction atomically. Its conditions come first: 'if KEY REVISION' and\n"
	 "'equal KEY VALUE'. Its operations follow: 'get KEY', 'put [-t TTL] KEY VALUE',\n"
	 "'delete KEY' and 'expire KEY TTL'. One VALUE can be '-', as with put.\n"
	 "raft-kv(7) has further conditions and operations for leases and prefixes.",
	 1, INT_MAX, TAKES_KEY | MAY_ASK_BRIDGE, ctl_kv},
	{"lock", "[--value V] [--wait TIME] [--keep-running] KEY [-- COMMAND…]",
	 "Runs the command under a lock, and exits with its status. Without a command, it holds the\n"
	 "lock until it gets a signal. --wait gives up after this time, or at once with 0. --value\n"
	 "sets the key's value, by default the host name and process id. --keep-running lets the\n"
	 "command outlive a restart of the bridge, which ends its fencing token; see raftctl(1).",
	 1, INT_MAX, TAKES_KEY | OPTIONS_LATER | ASKS_BRIDGE, ctl_lock},
	{"locks", "[--json] [PREFIX]", "Shows the keys that connections, leases and HTTP sessions hold, with holder and remaining time.", 0,
	 1, TAKES_KEY | MAY_ASK_BRIDGE, ctl_locks},
	{"lease",
	 "grant NAME TTL | renew NAME | keep-alive NAME | revoke NAME |\n"
	 "         lock NAME KEY VALUE | show [--json] NAME | list [--json] [PREFIX]",
	 "Manages leases, whose keys are deleted when they expire or are revoked. NAME is a new key\n"
	 "of your choice. 'keep-alive' renews the lease until Ctrl-C. 'lock' creates a key under it,\n"
	 "unless another client has that key. 'show' prints its remaining time and its keys.",
	 1, 5, HAS_VERB | MAY_ASK_BRIDGE, ctl_lease},
	{"export", "[--at REVISION|TIME] [--backup FILE] [--json] PREFIX",
	 "Prints the keys with the prefix as of one revision, with TTLs and flags, but no locks.\n"
	 "--at selects an earlier revision, or a time such as '2026-01-31 14:30' or '10m ago'.\n"
	 "--backup starts from this backup instead of a member's snapshot on this host.",
	 1, 1, TAKES_KEY, ctl_export},
	{"import",
	 "[--dry-run] [--delete PREFIX] [--if-unchanged] [--force] [--yes]\n"
	 "         [--prefix PREFIX] [--format env|json|consul] FILE",
	 "Writes the keys of an export, of 'consul kv export' or of 'etcdctl get -w json', in one\n"
	 "transaction if they fit. '-' is standard input. --dry-run only prints the difference.\n"
	 "--delete also removes the keys with this prefix that the file lacks, and needs --yes\n"
	 "if the file lacks them all. --if-unchanged refuses to revert changes made after the export.\n"
	 "--force also changes keys with a TTL, which may be Redis locks. --prefix is put before each\n"
	 "key. --format env reads a .env file, and --format json a nested object.",
	 1, 1, 0, ctl_import},
	{"edit", "[--yes] PREFIX",
	 "Opens the keys with the prefix in $EDITOR, shows the difference, and asks unless --yes is\n"
	 "given. It writes only your changes, and only if nobody else has changed those keys.",
	 1, 1, TAKES_KEY, ctl_edit},
	{"history", "[--backup FILE] [--json] [--no-authors] (KEY | -p PREFIX)",
	 "Prints the changes of a key or a prefix with their revision, time and value, as far back\n"
	 "as the log reaches. --backup works as it does for export. Each line ends with the author,\n"
	 "unless --no-authors is given.",
	 1, 1, TAKES_KEY, ctl_history},
	{"app",
	 "add NAME [--prefix PREFIX] [--quota SIZE] [--access MODE] [--connections N] |\n"
	 "         set NAME [--quota SIZE] [--access MODE] [--connections N] | remove NAME |\n"
	 "         list [--json] | grant NAME WHO | revoke NAME WHO | http NAME [PORT] | token NAME",
	 "Manages the cluster's applications, each of which sees only the keys with its prefix, by\n"
	 "default NAME/. MODE is read or write, and 'none' lifts a limit. 'remove' keeps the keys.\n"
	 "The other subcommands change this host. 'grant' gives access to WHO, a user or UNIT.service.\n"
	 "'http' starts the application's own HTTP gateway, or stops it if PORT is 'off'. 'token' only\n"
	 "creates that gateway's token. With --json, each change says whether it has changed anything.",
	 1, 3, HAS_VERB | OPTIONS_LAST | HANDLES_CONFIG, ctl_app},
	{"member",
	 "list [--json] | add [--learner] ID PEER CLIENT | remove ID | promote ID |\n"
	 "         replace OLD-ID ID PEER CLIENT | move ID PEER CLIENT",
	 "Shows or changes the membership. A new member becomes a voter when it has caught up, or\n"
	 "with --learner when it is promoted. 'replace' adds a member, waits until it is a voter,\n"
	 "and removes the old one. 'move' changes the addresses of a member.",
	 1, 5, HAS_VERB, ctl_member},
	{"transfer", "[N]", "Transfers the leadership to member N, or to the most up-to-date member.", 0, 1, 0, ctl_transfer},
	{"restart", "--rolling [--bridge] [--dry-run] [--force]",
	 "Restarts the members on this host, or only --id, one at a time and the leader last. It\n"
	 "waits until each has caught up, and stops at the first problem. --bridge then restarts\n"
	 "the bridge. --force skips the quorum check and the waiting. --dry-run only prints the steps.",
	 0, 0, 0, ctl_restart},
	{"reload", "--id N", "Makes member N read raft.conf and authorized_keys again, and shows what needs a restart.", 0, 0, 0,
	 ctl_reload},
	{"snapshot", "--id N", "Makes member N write a snapshot now.", 0, 0, 0, ctl_snapshot},
	{"init",
	 "[--json] [--name NAME] [--force] (N | HOST…) | --from-cluster [ENDPOINT] |\n"
	 "         --start [--name NAME] [--ignore-peers] HOST |\n"
	 "         --add HOST… | --add --id N HOST | --keys [--rolling]",
	 "Writes raft.conf and the credentials of a new cluster, with N members on this host or one\n"
	 "on each HOST. --force replaces another cluster's files, and keeps dated copies of them.\n"
	 "--start creates and starts a cluster on this host, which others join with a token.\n"
	 "It fails if members of an existing cluster connect here, unless --ignore-peers is given.\n"
	 "--from-cluster updates the members in raft.conf, and asks the member at ENDPOINT if given.\n"
	 "--add generates the files for another client host, or for the host of new member N.\n"
	 "--keys generates credentials for an existing raft.conf; add --rolling if the cluster runs.\n"
	 "--json says whether anything was changed.",
	 0, RAFT_MEMBERS_MAX, HANDLES_CONFIG, ctl_init},
	{"invite",
	 "[--client [--uses N] | --replace N] [--ttl TTL] [--json] |\n"
	 "         --list [--json] | --revoke ID",
	 "Prints the command with which a new host joins the cluster. Its token works once, and\n"
	 "expires after an hour or after TTL. --client invites a host with only a bridge, or\n"
	 "with --uses up to N such hosts.\n"
	 "--replace first removes the dead member N, and revokes the keys of its host.\n"
	 "--list shows the invitations, and --revoke withdraws one.",
	 0, 0, HANDLES_CONFIG, ctl_invite},
	{"join", "[--force] [--json] (TOKEN | FILE | -) [ADDRESS]",
	 "Makes this host a member or a client host of the token's cluster, and starts its units.\n"
	 "ADDRESS is this host's address, by default the one from which it reaches the cluster.\n"
	 "--force replaces another cluster's files. The command can be repeated, also with a new\n"
	 "token, and --json says whether it has changed anything.",
	 1, 2, HANDLES_CONFIG, ctl_join},
	{"key",
	 "new ROLE [NAME] | show [--json] | add ROLE KEY [NAME] [on HOST] |\n"
	 "         remove [--force] WHAT | adopt N | save [--data DIR]",
	 "Shows or changes the credentials (access keys) of the cluster.\n"
	 "'new' generates a key on this host. ROLE is cluster, member N, bridge or operator.\n"
	 "'add' authorizes a public key. ROLE is cluster, member N, client or operator.\n"
	 "'remove' revokes keys. WHAT is a public key, a name, a host or member N.\n"
	 "'adopt' chooses the list of member N if the members' lists differ.\n"
	 "'save' updates authorized_keys on this host.",
	 1, 7, HAS_VERB | HANDLES_CONFIG, ctl_key},
	{"bootstrap", "--id N",
	 "Creates the cluster on member N although other members are missing. Use it only for the\n"
	 "very first start, and on one member only.",
	 0, 0, 0, ctl_bootstrap},
	{"backup", "[--force] FILE | --keep N DIR",
	 "Writes all data of the leader, or of --id, to a new file, or with '-' to standard output.\n"
	 "--force replaces an existing file. --keep writes a dated file to DIR, verifies it, and\n"
	 "deletes all but the newest N backups.",
	 1, 1, 0, ctl_backup},
	{"time", "show | passed [--yes] | was-wrong [--yes]",
	 "Compares the cluster time with the hosts' clocks (the default), or sets it to the time of\n"
	 "a quorum. With 'passed', keys keep their absolute expiry times, and with 'was-wrong' their\n"
	 "remaining TTLs. Without --yes, it only says what would happen.",
	 0, 1, HAS_VERB, ctl_time},
	{"upgrade-http", "[--yes]",
	 "Converts the sessions, locks and flags of raft-http 0.6 to leases and attributes. Upgrade\n"
	 "and restart every gateway first. Without --yes, it only says what would happen.",
	 0, 0, 0, ctl_upgrade_http},
	{"check", "[--json] FILE | --data DIR",
	 "Verifies a backup, and prints its cluster, time, revision and number of keys. '-' is\n"
	 "standard input. --data reads every byte of a stopped member's directory, and reports\n"
	 "corruption. It changes nothing.",
	 0, 1, MAY_READ_FILE, ctl_check},
	{"restore", "--data DIR [--force] FILE",
	 "Fills the empty directory of a new cluster's first member from a backup. Afterwards, start\n"
	 "that member, and start the others with empty directories.",
	 1, 1, 0, ctl_restore},
	{"recover", "--data DIR --yes [--force]",
	 "Makes a new cluster from the directory of one stopped member, after the quorum is lost for\n"
	 "good. It keeps the old files. Without --yes, it only says what would be lost.",
	 0, 0, 0, ctl_recover},
};
#define N_COMMANDS (sizeof commands / sizeof commands[0])

/* The help prints each title before the command that begins its group. */
static const struct {
	const char *command;
	const char *title;
} groups[] = {
	{"status", "Inspect the cluster"},
	{"get", "Read and write keys"},
	{"export", "Export, import and undo"},
	{"app", "Separate applications"},
	{"member", "Change the members"},
	{"restart", "Restart and reload"},
	{"init", "Create a cluster and its credentials"},
	{"backup", "Back up and repair. Before restore and recover, read the steps in raft-kv(7)"},
};

/* `command` is NULL for the options before the command's name. */
static bool option_exists(const struct ctl_command *command, const struct option_row *row)
{
	const char *name = command != NULL ? command->name : "";
	for (const struct option_row *other = option_rows; row->name != NULL && other < option_rows + N_OPTIONS; other++)
		if (other->only != NULL && other->name != NULL && strcmp(other->only, name) == 0 && strcmp(other->name, row->name) == 0)
			return other == row;
	return row->only == NULL;
}

/* Returns true if the command's synopsis names this option, as "--name" or as "-letter". */
static bool synopsis_names(const struct ctl_command *command, const struct option_row *row)
{
	if (!option_exists(command, row))
		return false;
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
	       "  help [commands]\n                 Prints this text, or with 'commands' a tab-separated table for scripts.\n\n");
	for (const struct option_row *row = option_rows; row < option_rows + N_OPTIONS; row++) {
		char label[32];
		if (row->help == NULL)
			continue;
		(void)snprintf(label, sizeof label, "--%s", row->name);
		print_indented(label, 11, row->help);
	}
	printf("--         Ends the options. Write it before a key that begins with a dash.\n\n"
	       "Exit status:\n"
	       "  0   The command succeeded.\n"
	       "  1   The key was not found, a member is unhealthy, there is no leader, or data are corrupt.\n"
	       "  2   The command line or the configuration is wrong.\n"
	       "  3   There is no connection to a member.\n"
	       "  4   A member rejected the request, or there was an error on this host.\n"
	       "  5   The request timed out. A change may or may not have taken effect.\n"
	       "  75  Another client holds the lock.\n");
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
	printf("help\t\tcommands\tLists all commands.\n");
}

/* Parsing --------------------------------------------------------------------------------------------- */

static int usage(const struct ctl_command *command, const char *what, const char *which)
{
	const char *token = strstr(which, TOKEN_PREFIX); /* A token is a secret, and must not reach a log. */
	(void)fprintf(stderr, "raftctl: %s%.*s%s\n", what, (int)(token != NULL ? (size_t)(token - which) : strlen(which)), which,
		      token != NULL ? "TOKEN" : "");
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
static int next_option(int argc, char **argv, const struct ctl_command *command)
{
	_Static_assert(N_OPTIONS < ':', "an index must differ from the errors and letters that getopt returns");
	struct option names[N_OPTIONS + 1] = {{0}}, *name = names;
	char letters[2 * N_OPTIONS + 3] = "+:", *letter = letters + 2;
	for (int k = 0; k < N_OPTIONS; k++) {
		const struct option_row *row = &option_rows[k];
		if (row->name != NULL && option_exists(command, row))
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

static int reject_option(const struct ctl_command *command, const char *word)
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
		int k = next_option(argc, argv, command);
		if (k == -1)
			return CTL_OK;
		if (k == '?')
			return reject_option(command, word);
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
			return reject_option(command, (char[]){'-', row->letter, '\0'});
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

static int run_on_socket(struct ctl *ctl, const struct ctl_command *command)
{
	if ((command->flags & (ASKS_BRIDGE | MAY_ASK_BRIDGE)) == 0 && command->run != ctl_status)
		return ctl_fail(CTL_USAGE, "%s does not work through a socket of the bridge. Leave out --socket, and run it as root",
				command->name);
	if (ctl->options.id != 0 || ctl->options.key_path != NULL)
		return ctl_fail(CTL_USAGE, "--id and --key are for connections to the members, and cannot be used with --socket");
	if (ctl->options.socket_path[0] == '\0')
		return ctl_fail(CTL_USAGE, "--socket needs a path, but it is empty");
	ctl->command = command->name;
	ctl->asks_bridge = true;
	return (command->flags & ASKS_BRIDGE) != 0 ? command->run(ctl) : check_output(command->run(ctl));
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
	if (ctl->options.socket_path != NULL)
		return run_on_socket(ctl, command);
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
		return ctl_fail(CTL_USAGE, "there is no member %llu in the cluster or at an address in %s. See 'raftctl member list'",
				(unsigned long long)ctl->options.id, ctl->options.config_path);
	return check_output(command->run(ctl));
}

/* Parses options that follow the arguments, as in `get KEY --json`. A word in the position of a key or a value is never taken for an
 * option. */
static int parse_last_options(const struct ctl_command *command, struct ctl *ctl, bool given[N_OPTIONS])
{
	int n = (command->flags & TAKES_KEY) != 0 ? command->arguments_min : command->arguments_max;
	if ((command->flags & OPTIONS_LAST) != 0)
		n = 1;
	else if (command->arguments_max == INT_MAX || (command->flags & HAS_VERB) != 0)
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
static int reject_command(const char *name)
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
		argv[0] = verb; /* Move the first argument after the options that followed it, so that all arguments are adjacent. */
	}
	ctl->n_arguments = argc;
	ctl->arguments = argv;
	return code == CTL_OK ? parse_last_options(command, ctl, given) : code;
}

/* With this handler, a write beyond `ulimit -f` fails and is reported. Unlike SIG_IGN, the command of `lock` does not inherit it. */
static void on_file_too_large(int number)
{
	(void)number;
}

int main(int argc, char **argv)
{
	bool given[N_OPTIONS] = {false};
	struct ctl ctl = {0};
	(void)signal(SIGXFSZ, on_file_too_large);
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
		return reject_command(name);
	ctl.options.timeout_given = given[ROW_timeout_ms];
	code = run_command(&ctl, command, given);
	links_close(&ctl.links);
	return code;
}
