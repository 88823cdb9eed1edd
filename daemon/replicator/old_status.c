/* See old_status.h. Fields were inserted twice, where they should have been appended. */
#include "daemon/replicator/old_status.h"

#include <string.h>

/* In all releases the fields before `blank` are the same. */
#define COMMON_SIZE offsetof(struct replicator_status, blank)

struct status_0_1 {
	uint64_t common[COMMON_SIZE / sizeof(uint64_t)];
	bool blank;
	unsigned n_peers;
	struct {
		uint64_t id;
		bool voter, connected;
		uint64_t match, dropped_frames;
	} peers[RAFT_MEMBERS_MAX];
};

/* Release 0.2 has leased_reads, its last field, where late_vote_us is today. */
#define LEASED_READS_0_2 offsetof(struct replicator_status, late_vote_us)

static void fill_0_1(const struct replicator_status *status, void *ret_old)
{
	struct status_0_1 old;
	memset(&old, 0, sizeof old);
	memcpy(&old, status, COMMON_SIZE);
	old.blank = status->blank;
	old.n_peers = status->n_peers;
	for (unsigned k = 0; k < status->n_peers; k++) {
		old.peers[k].id = status->peers[k].id;
		old.peers[k].voter = status->peers[k].voter;
		old.peers[k].connected = status->peers[k].connected;
		old.peers[k].match = status->peers[k].match;
		old.peers[k].dropped_frames = status->peers[k].dropped_frames;
	}
	memcpy(ret_old, &old, sizeof old);
}

bool old_status_fill(const struct replicator_status *status, void *ret_old, size_t size)
{
	if (size == sizeof(struct status_0_1)) {
		fill_0_1(status, ret_old);
		return true;
	}
	if (size != LEASED_READS_0_2 + sizeof status->leased_reads)
		return false;
	memcpy(ret_old, status, LEASED_READS_0_2);
	memcpy((char *)ret_old + LEASED_READS_0_2, &status->leased_reads, sizeof status->leased_reads);
	return true;
}
