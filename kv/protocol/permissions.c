/* Lists the roles that may send each type of request. Add a row for each new type, or only operators may send it. */
#include "kv/protocol/permissions.h"

#include "kv/protocol/request.h"

#include <stddef.h>

enum {
	ALL = KV_CALLER_CLIENT | KV_CALLER_OPERATOR | KV_CALLER_MEMBER | KV_CALLER_ITSELF,
	USERS = KV_CALLER_CLIENT | KV_CALLER_OPERATOR,
	OPERATORS = KV_CALLER_OPERATOR,
};

static const struct {
	const char *verb;
	unsigned callers;
} requests[] = {
	[KV_REQUEST_COMMAND] = {"write", USERS},
	[KV_REQUEST_GET] = {"read", ALL}, /* Reads must be open to all roles, because the reads in a frame are served together. */
	[KV_REQUEST_STATUS] = {"see the status", ALL},
	[KV_REQUEST_DUMP] = {"read all keys", ALL},
	[KV_REQUEST_LOG] = {"read the log", OPERATORS},
	[KV_REQUEST_TRANSFER] = {"transfer leadership", OPERATORS},
	[KV_REQUEST_LEADER] = {"ask for the leader", ALL},
	[KV_REQUEST_MEMBERS] = {"see the membership", ALL},
	[KV_REQUEST_CHANGE] = {"change the membership", OPERATORS},
	[KV_REQUEST_BOOTSTRAP] = {"bootstrap the cluster", OPERATORS},
	[KV_REQUEST_SNAPSHOT] = {"take a snapshot", OPERATORS},
	[KV_REQUEST_BACKUP] = {"make a backup", OPERATORS | KV_CALLER_ITSELF},
	[KV_REQUEST_RELOAD] = {"reload the configuration", OPERATORS | KV_CALLER_ITSELF},
	[KV_REQUEST_BEATS] = {"watch the heartbeats", ALL},
	[KV_REQUEST_STORY] = {"read the event log", ALL},
	[KV_REQUEST_REPLICATION] = {"see the status", ALL},
	[KV_REQUEST_STEP_TIME] = {"correct the cluster's time", OPERATORS},
	[KV_REQUEST_CONVERT_HTTP] = {"convert the HTTP sessions and locks", OPERATORS},
	[KV_REQUEST_READ] = {"read", ALL},
	[KV_REQUEST_RANGE] = {"read", ALL},
	[KV_REQUEST_WATCH] = {"read", ALL},
	[KV_REQUEST_KEYS] = {"list the credentials", ALL},
	/* A member's key may change the credentials, because a member could do so anyway by becoming leader. Operators who have locked
	 * themselves out can therefore recover with a member's key. */
	[KV_REQUEST_CHANGE_KEYS] = {"change the credentials", OPERATORS | KV_CALLER_MEMBER | KV_CALLER_ITSELF},
	[KV_REQUEST_USAGE] = {"report the usage of applications", USERS},
	[KV_REQUEST_APPLICATIONS] = {"see the applications", ALL},
	[KV_REQUEST_APP_TABLE] = {"see the applications", ALL},
	[KV_REQUEST_CACHES] = {"see the applications", ALL},
	[KV_REQUEST_SET_APPS] = {"change the applications", OPERATORS},
	[KV_REQUEST_REPLY_LIMIT] = {"read", ALL},
	[KV_REQUEST_TERM] = {"ask for the term", ALL},
	[KV_REQUEST_WITNESSED] = {"read", ALL},
	[KV_REQUEST_ECHO] = {"test the connection", USERS},
	[KV_REQUEST_BLOCKED] = {"report a blocked connection", USERS},
	[KV_REQUEST_INVITATIONS] = {"see the invitations", OPERATORS},
	[KV_REQUEST_CHANGE_INVITATIONS] = {"invite a host", OPERATORS},
	/* An invitation may do nothing else, so it is not part of ALL. */
	[KV_REQUEST_TRADE] = {"join with a token", KV_CALLER_INVITED},
	[KV_REQUEST_CLUSTER_KEY] = {"fetch the private cluster key", KV_CALLER_MEMBER | KV_CALLER_ITSELF},
};
#define N_REQUESTS (sizeof(requests) / sizeof(requests[0]))

unsigned kv_access_callers(uint8_t type)
{
	return type < N_REQUESTS && requests[type].verb != NULL ? requests[type].callers : OPERATORS;
}

const char *kv_access_verb(uint8_t type)
{
	return type < N_REQUESTS && requests[type].verb != NULL ? requests[type].verb : "do this";
}
