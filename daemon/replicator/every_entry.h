/* For tests of programs: compares the states of the members after every entry. */
#ifndef RAFT_KV_REPLICA_EVERY_ENTRY_H
#define RAFT_KV_REPLICA_EVERY_ENTRY_H

#include "daemon/replicator/replica_internal.h"

/* The first two only if replica->every_entry is set. */
void replica_note_hash(struct replica *replica);   /* after each entry that was applied */
void replica_send_hashes(struct replica *replica); /* at the end of a turn */
/* replica->failed may say afterwards that this member must stop. */
void replica_on_hashes(struct replica *replica, const struct wire_message *wire);

#endif
