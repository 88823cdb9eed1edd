/* Finds the name that a user has probably meant by a mistyped word. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLI_SUGGEST_H
#define RAFT_KV_DAEMON_RAFTCTL_CLI_SUGGEST_H

#include <stdbool.h>
#include <stddef.h>

struct suggestion {
	const char *typed;
	const char *best; /* This stays NULL until a name is similar enough. */
	size_t distance;
};

/* Returns true if the name has become the best one. The name is not copied. */
bool suggestion_offer(struct suggestion *suggestion, const char *name);

#endif
