/* Says what is wrong with a command line, and what the user may have meant. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLI_USAGE_H
#define RAFT_KV_DAEMON_RAFTCTL_CLI_USAGE_H

#include "daemon/raftctl/cli/parse.h"

/* Returns CTL_OK if the line's command can run, possibly after warnings. Otherwise it prints the error and returns CTL_USAGE. */
int usage_check(const struct command_line *line, enum parse_result result) __attribute__((warn_unused_result));
/* Reports that the word is no subcommand of the parent, or no command if the parent is NULL. Returns CTL_USAGE. */
int usage_unknown_command(const struct ctl_command *parent, const char *word);

#endif
