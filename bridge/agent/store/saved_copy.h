/* Keeps the other hosts' instances in a file, for a start without a quorum. A thread writes it, so a slow disk delays no answer. */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_SAVED_COPY_H
#define RAFT_KV_BRIDGE_AGENT_STORE_SAVED_COPY_H

void saved_copy_load(void);
void saved_copy_tick(void);  /* Starts to save the copy if it has changed, at most every few seconds. */
void saved_copy_flush(void); /* Saves the last changes, and waits for that. */

#endif
