/* The scripts that EVAL knows. scripts.c recognises them; script_locks.c and script_counters.c make steps of them. */
#ifndef RAFT_KV_BRIDGE_RESP_SCRIPTS_H
#define RAFT_KV_BRIDGE_RESP_SCRIPTS_H

#include "bridge/resp/options.h"

enum script {
	SCRIPT_NONE,
	SCRIPT_TAKE,		   /* SET key token NX PX time */
	SCRIPT_TAKE_ALL,	   /* the same for several keys, all or none: how many */
	SCRIPT_TAKE_AGAIN,	   /* the same, also if the value begins with the token */
	SCRIPT_EXTEND,		   /* if the value is the token: another time, in milliseconds */
	SCRIPT_EXTEND_SECONDS,	   /* in seconds */
	SCRIPT_EXTEND_BY,	   /* so much more time */
	SCRIPT_EXTEND_OR_TAKE,	   /* or if there is no such key */
	SCRIPT_EXTEND_EACH,	   /* each key whose value is the token: how many */
	SCRIPT_RENEW_ALL,	   /* if all values are the token: another time for all, how many */
	SCRIPT_RELEASE,		   /* if the value is the token: DEL */
	SCRIPT_RELEASE_OR_MISSING, /* the same, and -1 if there is no such key */
	SCRIPT_RELEASE_EACH,	   /* each key whose value is the token: how many */
	SCRIPT_RELEASE_ALL,	   /* all keys if all values are the token: OK or null */
	SCRIPT_SHORTEST_TTL,	   /* if all values are the token */
	SCRIPT_TAKE_SECONDS,	   /* SETEX if there is no such key */
	SCRIPT_TAKE_OR_EXTEND, /* SET key token PX time, if the value is the token, or with "yes" if there is no such key */
	SCRIPT_SHOW,	       /* the value and its time */
	SCRIPT_COUNT,	       /* INCRBY */
	SCRIPT_COUNT_PRESENT, /* the same, if there is such a key */
	/* @sesamecare-oss/redlock has the number of a database before the token. Its scripts use the present one if there is no other. */
	SCRIPT_SELECT_TAKE_ALL,
	SCRIPT_SELECT_RENEW_ALL,
	SCRIPT_SELECT_RELEASE_EACH,
	/* Symfony has a time and then the token as arguments. Its locks are sorted sets for Redis. */
	SCRIPT_SYMFONY_TIME, /* whether scripts may ask for the time */
	SCRIPT_SYMFONY_TAKE,
	SCRIPT_SYMFONY_EXTEND,
	SCRIPT_SYMFONY_TEST,
	/* These reply true or false. */
	SCRIPT_TAKE_TRUE,
	SCRIPT_EXTEND_TRUE,
	SCRIPT_RELEASE_TRUE,
	SCRIPT_RELEASE_AND_PUBLISH, /* publishes the key on the channel in the second argument */
	SCRIPT_WARLOCK_TOUCH,	    /* time and token are passed as keys. OK or 0 */
	SCRIPT_REDLOCK_NET_EXTEND,  /* as SCRIPT_EXTEND_OR_TAKE: 1 or -1 */
	/* aioredlock's scripts reply with an error if the lock is another's. */
	SCRIPT_AIO_TAKE,
	SCRIPT_AIO_RELEASE,
	SCRIPT_AIO_TTL,
	SCRIPT_SWAP,	     /* if the value is the first argument: SET to the second */
	SCRIPT_DELETE_OTHER, /* if the value is not the token: DEL */

	/* script_counters.c has their arguments. A number in the name is the first version with this script. */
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

	/* These delete the keys that match a pattern. */
	SCRIPT_CLEAR_KEY,    /* the pattern is the first key */
	SCRIPT_CLEAR_QUOTED, /* the pattern stands in the text of the script */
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
