/* The subcommands of `raftctl key`, and the functions that they share. */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_KEY_H
#define RAFT_KV_BRIDGE_RAFTCTL_KEY_H

#include "bridge/raftctl/key_list.h"

/* Parses the role at argument *at: "cluster", "member ID", "client" or "operator". Advances *at past the role. */
int key_parse_role(const struct ctl *ctl, int *at, struct key_line *ret) __attribute__((warn_unused_result));
/* Parses the remaining arguments, which have the form [NAME] [on HOST]. Omitted fields of *line stay empty. */
int key_parse_names(const struct ctl *ctl, int at, struct key_line *line) __attribute__((warn_unused_result));

/* Prints the steps that bring a changed authorized_keys into effect. No step is needed if the list is in the log. Returns the number of the
 * next step. */
unsigned key_print_spread(const struct key_list *list, unsigned step);
/* Prints the step that makes the bridges load the current cluster keys. Returns the number of the next step. */
unsigned key_print_reload_bridges(const struct key_list *list, unsigned step);

int key_new(struct key_list *list);
int key_remove(struct key_list *list);
int key_show(struct key_list *list);

#endif
