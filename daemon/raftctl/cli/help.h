/* Prints the tables of commands.h: for people (help.c), for programs (listing.c) and for shell completion (complete.c). */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLI_HELP_H
#define RAFT_KV_DAEMON_RAFTCTL_CLI_HELP_H

#include "daemon/raftctl/cli/commands.h"
#include "daemon/raftctl/cluster/ctl.h"

/* Prints the help of the command, or the list of all commands if it is NULL. */
void help_print(const struct ctl_command *command);
void help_print_usage(FILE *file, const struct ctl_command *command);

int ctl_help(struct ctl *ctl);
int ctl_help_commands(struct ctl *ctl);
int ctl_help_complete(struct ctl *ctl);

#endif
