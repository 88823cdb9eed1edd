/* The Lua scripts that EVAL emulates. scripts.c recognises them, and script_locks.c and script_counters.c turn them into transactions. */
#ifndef RAFT_KV_BRIDGE_RESP_SCRIPTS_H
#define RAFT_KV_BRIDGE_RESP_SCRIPTS_H

#include "bridge/resp/options.h"

enum script {
	SCRIPT_NONE,
	SCRIPT_TAKE,		   /* SET key token NX PX time */
	SCRIPT_TAKE_ALL,	   /* SET NX PX on all keys or none; returns the count */
	SCRIPT_TAKE_AGAIN,	   /* SET PX on all keys if each is missing or starts with the token */
	SCRIPT_EXTEND,		   /* PEXPIRE if the value equals the token */
	SCRIPT_EXTEND_SECONDS,	   /* EXPIRE if the value equals the token */
	SCRIPT_EXTEND_BY,	   /* adds to the TTL if the value equals the token */
	SCRIPT_EXTEND_OR_TAKE,	   /* SET PX if the key is missing or equals the token */
	SCRIPT_EXTEND_EACH,	   /* PEXPIRE on each key that equals the token; returns the count */
	SCRIPT_RENEW_ALL,	   /* SET PX on all keys if all equal the token; returns the count */
	SCRIPT_RELEASE,		   /* DEL if the value equals the token */
	SCRIPT_RELEASE_OR_MISSING, /* like SCRIPT_RELEASE, but returns -1 for a missing key */
	SCRIPT_RELEASE_EACH,	   /* DEL on each key that equals the token; returns the count */
	SCRIPT_RELEASE_ALL,	   /* DEL on all keys if all equal the token; returns OK or null */
	SCRIPT_SHORTEST_TTL,	   /* the lowest PTTL, if all keys equal the token */
	SCRIPT_TAKE_SECONDS,	   /* SETEX if the key is missing */
	SCRIPT_TAKE_OR_EXTEND,	   /* SET PX if the key equals the token, or is missing and ARGV[3] is "yes" */
	SCRIPT_SHOW,		   /* GET and PTTL */
	SCRIPT_COUNT,		   /* INCRBY */
	SCRIPT_COUNT_PRESENT,	   /* INCRBY if the key exists */
	/* The scripts of @sesamecare-oss/redlock take a database number before the token. The number is ignored, because the scripts use
	 * the current database if they cannot select that one. */
	SCRIPT_SELECT_TAKE_ALL,
	SCRIPT_SELECT_RENEW_ALL,
	SCRIPT_SELECT_RELEASE_EACH,
	/* Symfony's scripts take a timestamp before the token. In Redis its locks are sorted sets, but here they are strings. */
	SCRIPT_SYMFONY_TIME, /* probes whether scripts may call TIME */
	SCRIPT_SYMFONY_TAKE,
	SCRIPT_SYMFONY_EXTEND,
	SCRIPT_SYMFONY_TEST,
	/* The next three scripts return a Lua boolean. */
	SCRIPT_TAKE_TRUE,
	SCRIPT_EXTEND_TRUE,
	SCRIPT_RELEASE_TRUE,
	SCRIPT_RELEASE_AND_PUBLISH, /* also publishes the key's name on channel ARGV[2] */
	SCRIPT_WARLOCK_TOUCH,	    /* takes TTL and token from KEYS; returns OK or 0 */
	SCRIPT_REDLOCK_NET_EXTEND,  /* like SCRIPT_EXTEND_OR_TAKE, but returns 1 or -1 */
	/* aioredlock's scripts return an error if another client holds the lock. */
	SCRIPT_AIO_TAKE,
	SCRIPT_AIO_RELEASE,
	SCRIPT_AIO_TTL,
	SCRIPT_SWAP,	     /* SET to ARGV[2] if the value equals ARGV[1] */
	SCRIPT_DELETE_OTHER, /* DEL if the value differs from the token */

	/* Counters and rate limiters (script_counters.c). A number in the name is the first library version with that script. */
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

	/* The next two scripts delete all keys that match a pattern. */
	SCRIPT_CLEAR_KEY,    /* the pattern is KEYS[1] */
	SCRIPT_CLEAR_QUOTED, /* the pattern is a literal in the script's text */
};
#define SCRIPT_FIRST_COUNTER SCRIPT_DECREMENT_PRESENT

#define SCRIPT_TOO_FEW_WORDS "ERR the script needs more keys or arguments"

/* KEYS and ARGV of a script. */
struct script_words {
	const struct line_word *keys, *arguments;
	uint32_t n_keys, n_arguments;
};

void resp_run_lock_script(struct resp_call *call, enum script script, const struct script_words *words);
void resp_run_counter_script(struct resp_call *call, enum script script, const struct script_words *words);

#endif
