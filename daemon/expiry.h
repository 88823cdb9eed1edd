/*
 * When the leader proposes the command that removes keys whose deadline has passed or whose lease has ended. While a lease exists the leader
 * writes an entry a second: lease time counts the steps between entries (kv/store/lease.h). The simulator's members use this too.
 *
 * Each command removes a limited number of keys, so that a turn of the loop stays short. While more keys are due, the next commands are under
 * way before the first is applied: the members remove keys without waiting for the disk and the network. While clients write, only one is: their
 * writes wait for it.
 *
 * What this must not know: timers, tickets, clients.
 */
#ifndef RAFT_KV_DAEMON_EXPIRY_H
#define RAFT_KV_DAEMON_EXPIRY_H

#include "daemon/replicator/replicator.h"
#include "kv/store/command.h"
#include "kv/store/store.h"

#include <stdbool.h>
#include <stdint.h>

struct expiry {
	unsigned under_way; /* commands that were proposed, and whose fate is not known yet */
	unsigned more;	    /* so many more than one may be: grows while no client writes */
	uint64_t again_ms;  /* after a refusal: not before this time */
};

#define EXPIRY_NEVER UINT64_MAX
#define EXPIRY_UNDER_WAY_MAX 8u
#define EXPIRY_COMMAND_SIZE KV_COMMAND_HEADER_SIZE

/* The cluster's time at which the command is due; EXPIRY_NEVER: this member has none to propose. */
uint64_t expiry_due_ms(const struct expiry *expiry, const struct replicator_status *status,
		       const struct kv_store *store);
/* By how much the leader steps the cluster's time without an operator; 0: it does not. While no key has a deadline, it makes no difference
 * whether time has passed or the date was wrong. The step moves the deadlines of writes that are under way. */
int64_t expiry_step_ms(const struct expiry *expiry, const struct replicator_status *status,
		       const struct kv_store *store);
/* move_ms: the command moves all deadlines by so much; 0: it removes keys. */
void expiry_encode(int64_t move_ms, uint8_t ret_command[EXPIRY_COMMAND_SIZE]);
/* The result of the proposal: 0, or why it was refused. */
void expiry_proposed(struct expiry *expiry, int result, uint64_t time_ms);
/* It was applied, or its fate is unknown. clients_wait: their writes come after it in the log. */
void expiry_finished(struct expiry *expiry, bool clients_wait);

#endif
