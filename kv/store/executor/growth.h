/*
 * Computes an upper bound for how much a command can grow the store. The leader checks this before it accepts a write
 * (daemon/raftd/limits/admission.h).
 *
 * The size of the command itself is no guide, because a 45-byte step can create a value of 1 MiB.
 */
#ifndef RAFT_KV_KV_STORE_EXECUTOR_GROWTH_H
#define RAFT_KV_KV_STORE_EXECUTOR_GROWTH_H

#include "kv/store/store.h"

struct kv_scope;

struct kv_growth {
	uint64_t bytes;
	/*
	 * True if the command adds a key, a TTL, a lease or attributes, or makes a key or value longer. An increment that only lengthens a
	 * number does not set this flag, although `bytes` includes the extra digits.
	 */
	bool enlarges;
	bool moves;	  /* the command renames a key, so a later write to the old name may create a new key */
	bool imports;	  /* the command copies or moves a key from outside the scope into it */
	uint64_t largest; /* upper bound for the size of any value that the command enlarges */
};

/* Returns an upper bound for the growth of kv_store_memory() if `scope` is NULL, and else of the bytes of kv_scope_usage(). If `store` is
 * NULL, the bound holds in every state. With a store the bound is tighter, but holds only if this command is applied next. */
struct kv_growth kv_command_growth(const struct kv_store *store, const struct kv_command *command, const struct kv_scope *scope);
/* Like kv_command_growth() with a NULL store, but the bound is tighter, because the sources of COPY and MOVE are looked up in `store`.
 * `largest_before` must be the maximum of kv_growth.largest over all commands in flight, for the same scope, or for the whole store if the
 * command imports a key. */
struct kv_growth kv_command_growth_after(const struct kv_store *store, uint64_t largest_before, const struct kv_command *command,
					 const struct kv_scope *scope);

/* The bytes of stored values that a transaction would handle if it were applied now. */
struct kv_traffic {
	uint64_t returned;  /* the bytes in its reply, which may be slightly overestimated */
	uint64_t rewritten; /* the bytes that it copies or hashes, as APPEND does; removed values do not count */
};
struct kv_traffic kv_command_traffic(const struct kv_store *store, const struct kv_command *command);

/* Returns true if the command is a retry of a request that the store has already applied, so that it will have no effect. */
bool kv_store_has_applied(const struct kv_store *store, const struct kv_command *command);

#endif
