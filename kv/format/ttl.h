/* The ways in which a step can set a TTL. Parsers of times return them too. */
#ifndef RAFT_KV_KV_FORMAT_TTL_H
#define RAFT_KV_KV_FORMAT_TTL_H

#include <stdint.h>

/*
 * How a PUT or EXPIRE step sets the key's TTL, which the store keeps as an expiry time (the "deadline"). Other operations keep the TTL.
 * Times are in milliseconds, and "now" is the log entry's timestamp. A key whose new expiry time is not in the future is removed at once.
 */
enum kv_deadline {
	KV_DEADLINE_NONE = 0,  /* removes the key's TTL */
	KV_DEADLINE_KEEP = 1,  /* keeps the key's TTL; valid only for PUT */
	KV_DEADLINE_AT = 2,    /* the key expires at `time`, in ms since 1970 */
	KV_DEADLINE_AFTER = 3, /* the key expires at now plus `time` */
	KV_DEADLINE_LATER = 4, /* adds `time` to the old expiry time, or to now if the key has no TTL; valid only for EXPIRE */
};
#define KV_TIME_MAX ((uint64_t)INT64_MAX)

#endif
