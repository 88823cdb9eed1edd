/* Describes the messages and states of an rc_cluster as text, in the terms of the Raft paper. The transcript tests use it. */
#ifndef RAFT_KV_TESTS_UNIT_DAEMON_RAFT_RAFT_NARRATOR_H
#define RAFT_KV_TESTS_UNIT_DAEMON_RAFT_RAFT_NARRATOR_H

#include "tests/unit/daemon/raft/raft_cluster.h"

#include <stdio.h>

/* Every line that the narrator writes begins with this. */
#define NARRATOR_INDENT "    "

/* Writes a line for a message that is being delivered or lost. */
void narrate_message(FILE *out, const struct rc_flight *flight, bool lost);

/* Writes a line for each change that the member's latest step has made. */
void narrate_step(FILE *out, const struct rc_node *node, const struct raft_status *before, const struct raft_event *event);

/* Writes a table with the role, term, commit index and log of each member. */
void narrate_cluster(FILE *out, const struct rc_cluster *cluster);

/* Writes the value of a member's property, such as "term". Returns false if there is no such property. transcripts/README.md lists them. */
bool narrate_property(FILE *out, const struct rc_node *node, const char *name);

#endif
