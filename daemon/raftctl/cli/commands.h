/* The table of raftctl's commands. Parsing, help and shell completion come from it, and from the table of options. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLI_COMMANDS_H
#define RAFT_KV_DAEMON_RAFTCTL_CLI_COMMANDS_H

#include "daemon/raftctl/base/options.h"
#include "daemon/raftctl/cluster/ctl.h"

enum command_flag {
	/* The required arguments are keys or values, so those after the first are never taken for options. */
	COMMAND_TAKES_KEY = 1U << 0,
	/* An argument after the first may begin with a dash, unless it is an option of this command. */
	COMMAND_ALLOWS_DASHES = 1U << 1,
	COMMAND_RUNS_PROGRAM = 1U << 2,	      /* After the arguments, "--" introduces ctl->program. */
	COMMAND_OPTIONAL_SEPARATOR = 1U << 3, /* That "--" may be left out. */
	COMMAND_READS_CONFIG = 1U << 4,	      /* The command reads or creates raft.conf itself, if it needs that file. */
	/* The command is a client of the bridge. If raft.conf is unreadable, it uses the default socket. */
	COMMAND_ASKS_BRIDGE = 1U << 5,
	COMMAND_MAY_ASK_BRIDGE = 1U << 6,   /* The command uses the bridge if the user has no credential. */
	COMMAND_MAY_READ_FILE = 1U << 7,    /* With arguments, the command reads a backup and needs neither a member nor raft.conf. */
	COMMAND_IS_HELP = 1U << 8,	    /* The command reads only these tables. */
	COMMAND_ASKS_AGENT = 1U << 9,	    /* The command needs raft.conf, but neither a member nor a credential. */
	COMMAND_HAS_TIME_BUDGET = 1U << 10, /* All steps of the command share --timeout; see time_budget.h. */
	COMMAND_IS_REPAIR = 1U << 11,	    /* The command starts from the members in raft.conf, because the cluster is probably down. */
	COMMAND_FEEDS_IMPORT = 1U << 12,    /* Any failure marks the output, because `import --delete` takes an empty one for no keys. */
	COMMAND_IGNORES_ID = 1U << 13,	    /* The command concerns no single member, so --id gets a warning. */
	COMMAND_IGNORES_KEY = 1U << 14,	    /* The command uses no credential, so --key gets a warning. */
};

#define COMMAND_OPTIONS_MAX 16U
#define COMMAND_COMPLETIONS_MAX 3U

struct command_option {
	enum option_id id;
	const char *help; /* NULL selects the text in options.def. */
};

struct ctl_command {
	const char *group; /* The first command of each group has the group's title. */
	const char *name;  /* A subcommand has two words, and follows the row of its parent. */
	const char *usage; /* Each line shows the arguments of one form of the command. */
	const char *summary, *details, *example;
	const char *missing_hint, *surplus_hint; /* These follow the error about a missing or a surplus argument. */
	int arguments_min, arguments_max;
	unsigned flags;
	struct command_option options[COMMAND_OPTIONS_MAX];
	/* The candidates for each argument: words with spaces between them, or one of the kinds that complete.c lists. */
	const char *completions[COMMAND_COMPLETIONS_MAX];
	/* If the arguments have a grammar of their own, this function returns how many of the words belong to it. */
	int (*count_arguments)(char **words, int n_words);
	/* Prints the result on stdout and the errors on stderr, and returns an exit status. It is NULL for a parent that needs a
	 * subcommand. */
	int (*run)(struct ctl *ctl);
};

extern const struct ctl_command ctl_commands[]; /* The last row has no name. */

/* In the following functions, the command or parent NULL stands for raftctl itself. */

/* Returns the parent's next subcommand, or the first one if `previous` is NULL. Returns NULL after the last one. */
const struct ctl_command *command_next(const struct ctl_command *parent, const struct ctl_command *previous);
const struct ctl_command *command_find(const struct ctl_command *parent, const char *word);
const char *command_last_word(const struct ctl_command *command);
bool command_has_flag(const struct ctl_command *command, unsigned flags); /* Returns true if it has any of them. */
bool command_lists(const struct ctl_command *command, enum option_id id); /* Returns true if the option is in .options. */
/* Returns true if the command or one of its subcommands lists the option. */
bool command_family_lists(const struct ctl_command *command, enum option_id id);
/* Returns true if the command lists the option, or if all commands accept it. */
bool command_accepts(const struct ctl_command *command, enum option_id id);

#endif
