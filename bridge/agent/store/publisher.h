/* Keeps this host's records in the store, under its lease. Keys are those of struct instance. */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_PUBLISHER_H
#define RAFT_KV_BRIDGE_AGENT_STORE_PUBLISHER_H

#include <stddef.h>

int publisher_start(void); /* Returns 0, or a negative errno if the host's token cannot be saved. */
/* The record is padded to `padded_size`. If it is NULL, the store keeps what it has until a record is set. */
void publisher_set(const char *key, const char *record, size_t padded_size);
void publisher_withdraw(const char *key);
/* Withdraws everything for good, and ends the event loop when the lease is revoked. */
void publisher_leave(void);

/* Reports what the store has at one of this host's keys. The size is 0 if it has nothing under a lease. */
void publisher_observe(const char *key, const char *record, size_t size);
/* Publishes everything again, because the store may have lost it. Records that it still has are not changed. */
void publisher_repeat(void);
/* Returns why the services are not published, or NULL. */
const char *publisher_problem(void);

#endif
