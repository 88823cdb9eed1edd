/* The subcommands of `raftctl key`, and the parsers of the arguments that they share. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_KEY_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SETUP_KEY_H

#include "daemon/raftctl/local/key_list.h"

/* Parses the role at argument *at: "cluster", "member ID", "client" or "operator". Advances *at past the role. */
int key_parse_role(const struct ctl *ctl, int *at, struct key_line *ret) __attribute__((warn_unused_result));
/* Parses the remaining arguments, which have the form [NAME] [on HOST]. Omitted fields of *line stay empty. */
int key_parse_names(const struct ctl *ctl, int at, struct key_line *line) __attribute__((warn_unused_result));

int key_new(struct key_list *list);
int key_show(struct key_list *list);

#endif
