/* What the verbs of `raftctl key` share. */
#ifndef RAFTCTL_KEY_H
#define RAFTCTL_KEY_H

#include "bridge/raftctl/key_list.h"

/* Takes a role and what belongs to it from the arguments: "member" and an id, "client" … Moves *at behind them. */
int key_parse_role(const struct ctl *ctl, int *at, struct key_line *ret) __attribute__((warn_unused_result));
/* The rest of the arguments: a name, then "on" and a host. What is left out stays empty. */
int key_parse_names(const struct ctl *ctl, int at, struct key_line *line) __attribute__((warn_unused_result));

/* Prints which steps make a change of authorized_keys count: none with a list in the log. Returns the number of the next step. */
unsigned key_print_spread(const struct key_list *list, unsigned step);
/* Prints the step after which the bridges know the current cluster keys. Returns the number of the next step. */
unsigned key_print_reload_bridges(const struct key_list *list, unsigned step);

int key_new(struct key_list *list);
int key_remove(struct key_list *list);
int key_show(struct key_list *list);

#endif
