/* Reads the records and turns of all hosts, and judges each record by the present state of its prefix. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_ROSTER_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_ROSTER_H

#include "bridge/sync/host/record.h"

struct sync_row {
	char name[KV_KEY_SIZE_MAX + 1]; /* See sync_own_name. */
	struct sync_record record;	/* Its verdict and status are those for the present state. */
	uint64_t revision;
	bool is_valid;
	bool is_silent; /* The sync has not reported on the present state, so its host may be gone. */
};

struct sync_held_turn {
	char prefix[KV_KEY_SIZE_MAX + 1], holder[KV_KEY_SIZE_MAX + 1];
};

struct sync_roster {
	struct sync_row *rows; /* They are sorted by prefix, and then by name. */
	struct sync_held_turn *turns;
	size_t n_rows, n_turns, n_behind;
};

/* Reads only the rows and the turn of `prefix`, unless it is NULL. The holder of a turn always has a row that is behind. Prints what is
 * wrong. The caller frees the roster in any case. */
int sync_roster_read(struct bridge_settings bridge, const char *prefix, struct sync_roster *ret) __attribute__((warn_unused_result));
/* Works like sync_roster_read, but only reads the rows of the settings' prefix, and does not judge them. The row of this host's service is
 * made from the settings, because its new sync may not have reported yet. */
int sync_roster_read_peers(const struct sync_settings *settings, struct sync_roster *ret) __attribute__((warn_unused_result));
void sync_roster_free(struct sync_roster *roster);

#endif
