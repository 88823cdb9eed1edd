/* The Lua scripts that EVAL emulates. scripts.c recognises them, and script_locks.c and script_counters.c turn them into transactions. */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_SCRIPTS_SCRIPTS_H
#define RAFT_KV_BRIDGE_PROXY_RESP_SCRIPTS_SCRIPTS_H

#include "bridge/proxy/resp/internal.h"

enum script {
	SCRIPT_NONE,
	SCRIPT_ACQUIRE,		   /* SET key token NX PX time */
	SCRIPT_ACQUIRE_ALL,	   /* runs SET NX PX on all keys, or on none if any key exists; returns the number of keys set */
	SCRIPT_REACQUIRE,	   /* runs SET PX on all keys if each key is missing or has a value that starts with the lock token */
	SCRIPT_EXTEND,		   /* runs PEXPIRE if the key's value is the lock token */
	SCRIPT_EXTEND_SECONDS,	   /* runs EXPIRE if the key's value is the lock token */
	SCRIPT_EXTEND_BY,	   /* adds to the key's TTL if the key's value is the lock token */
	SCRIPT_EXTEND_OR_ACQUIRE,  /* runs SET PX if the key is missing or its value is the lock token */
	SCRIPT_EXTEND_EACH,	   /* runs PEXPIRE on each key whose value is the lock token; returns the number of those keys */
	SCRIPT_RENEW_ALL,	   /* runs SET PX on all keys if every value is the lock token; returns the number of keys set */
	SCRIPT_RELEASE,		   /* runs DEL if the key's value is the lock token */
	SCRIPT_RELEASE_OR_MISSING, /* runs DEL if the key's value is the lock token; returns -1 for a missing key */
	SCRIPT_RELEASE_EACH,	   /* this script deletes each key that holds the lock token, and counts these keys */
	SCRIPT_RELEASE_ALL,	   /* this script deletes all keys if each holds the lock token; it returns OK or null */
	SCRIPT_SHORTEST_TTL,	   /* returns the lowest PTTL of the keys if every value is the lock token */
	SCRIPT_ACQUIRE_SECONDS,	   /* SETEX if the key is missing */
	SCRIPT_ACQUIRE_OR_EXTEND,  /* runs SET PX if the value is the lock token, or if the key is missing and ARGV[3] is "yes" */
	SCRIPT_SHOW,		   /* GET and PTTL */
	SCRIPT_COUNT,		   /* INCRBY */
	SCRIPT_COUNT_PRESENT,	   /* INCRBY if the key exists */
	/* The scripts of @sesamecare-oss/redlock expect the number of their database before the lock token. */
	SCRIPT_SELECT_ACQUIRE_ALL,
	SCRIPT_SELECT_RENEW_ALL,
	SCRIPT_SELECT_RELEASE_EACH,
	/* Symfony's lock scripts expect a timestamp before the lock token. Symfony's locks are sorted sets in Redis, but strings in
	 * raft-kv. */
	SCRIPT_SYMFONY_TIME, /* probes whether scripts may call TIME */
	SCRIPT_SYMFONY_ACQUIRE,
	SCRIPT_SYMFONY_EXTEND,
	SCRIPT_SYMFONY_TEST,
	/* The scripts whose names end in _TRUE return a Lua boolean. */
	SCRIPT_ACQUIRE_TRUE,
	SCRIPT_EXTEND_TRUE,
	SCRIPT_RELEASE_TRUE,
	SCRIPT_RELEASE_AND_PUBLISH, /* releases the lock, and publishes the key's name on channel ARGV[2] */
	SCRIPT_WARLOCK_TOUCH,	    /* renews a lock; the TTL is KEYS[2] and the lock token is KEYS[3]; returns OK or 0 */
	SCRIPT_REDLOCK_NET_EXTEND,  /* acquires or extends a lock; returns 1, or -1 if another client holds the lock */
	/* aioredlock's scripts return an error if another client holds the lock. */
	SCRIPT_AIO_ACQUIRE,
	SCRIPT_AIO_RELEASE,
	SCRIPT_AIO_TTL,
	SCRIPT_EXTEND_ALL,	  /* This script runs PEXPIRE on all keys if each holds the lock token, and returns OK or null. */
	SCRIPT_HOLDER_PTTL,	  /* This script returns the PTTL if the value is the lock token, and otherwise -3. */
	SCRIPT_EXTEND_OR_PERSIST, /* This is SCRIPT_EXTEND_SECONDS, but a time that is not positive removes the TTL. */
	SCRIPT_SWAP,		  /* sets the key to ARGV[2] if its value equals ARGV[1] */
	SCRIPT_DELETE_OTHER,	  /* runs DEL if the key's value differs from ARGV[1] */

	/* The scripts from here on include the counters and rate limiters (script_counters.c). A number in a script's name is the first
	 * version of its client library that has the script. */
	SCRIPT_DECREMENT_PRESENT,
	SCRIPT_LIMITS_INCREMENT,
	SCRIPT_LIMITS_ADD,
	SCRIPT_EXPRESS_3,
	SCRIPT_EXPRESS_4,
	SCRIPT_EXPRESS_6,
	SCRIPT_FLEXIBLE,
	SCRIPT_FASTIFY_9,
	SCRIPT_FASTIFY_10,
	SCRIPT_FASTIFY_10_2,
	SCRIPT_FASTIFY_10_3,
	SCRIPT_FASTIFY_READ,
	SCRIPT_FASTIFY_REFUND,
	SCRIPT_NEST_COUNT,
	SCRIPT_NEST_BLOCK,
	SCRIPT_INCR_EXPIRE,  /* This is the hand-written limiter of incr_expire.c. */
	SCRIPT_INCR_OR_INIT, /* This script increments an existing key, or creates the key with an initial value and an optional TTL. */

	SCRIPT_CLEAR_KEY,    /* deletes all keys that match the pattern in KEYS[1] */
	SCRIPT_CLEAR_QUOTED, /* deletes all keys that match a pattern quoted in the script's text */
};
#define SCRIPT_FIRST_COUNTER SCRIPT_DECREMENT_PRESENT

#define SCRIPT_TOO_FEW_WORDS "ERR the script needs more keys or arguments"

/* KEYS and ARGV of a script. */
struct script_words {
	const struct bytes *keys, *arguments;
	uint32_t n_keys, n_arguments;
	struct script_details details; /* Only SCRIPT_INCR_EXPIRE has details. */
};

/* Returns true if the text, after simplify() in scripts.c, is a hand-written "INCR, then EXPIRE". */
bool resp_is_incr_expire(struct bytes simplified, struct script_details *ret);

void resp_run_lock_script(struct resp_call *call, enum script script, const struct script_words *words);
void resp_run_counter_script(struct resp_call *call, enum script script, const struct script_words *words);

#endif
