/* Parses the command line of raftctl. The parser prints nothing, because shell completion gives it unfinished lines. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLI_PARSE_H
#define RAFT_KV_DAEMON_RAFTCTL_CLI_PARSE_H

#include "daemon/raftctl/cli/commands.h"

enum parse_result {
	PARSE_OK,
	PARSE_UNKNOWN_COMMAND,
	PARSE_UNKNOWN_OPTION,
	PARSE_AMBIGUOUS_OPTION,
	PARSE_MISSING_VALUE,
	PARSE_SURPLUS_VALUE,
	PARSE_BAD_NUMBER,
	PARSE_TOO_OFTEN,
};

struct command_line {
	const struct ctl_command *command; /* This is NULL if the line names no command. */
	struct ctl_options options;
	bool given[OPTION_END]; /* This may include options of other commands. CTL_CONFIG_VARIABLE counts as --config. */
	char **arguments;
	int n_arguments;
	char **program;		       /* See struct ctl. */
	const char *doubtful_argument; /* This argument may have been meant as an option. */

	/* After an error, these fields say what has caused it. */
	const char *word;
	enum option_id option;
};

/* `words` follow the program's name and end with NULL. The function reorders them, and the result points into them. */
enum parse_result command_line_parse(char **words, struct command_line *ret) __attribute__((warn_unused_result));

#endif
