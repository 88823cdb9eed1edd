/*
 * Measurements for operators, taken from the messages that enter and leave the consensus core. No decision depends on them.
 *
 * A "beat" records one round of a leader's heartbeats: which members answered, and how fast (see replicator_get_beats in replicator.h).
 *
 * A "late vote" is one that arrived after the election timeout. It shows that no candidate wins because the members are too far apart.
 */
#ifndef RAFT_KV_DAEMON_REPLICATOR_OBSERVER_H
#define RAFT_KV_DAEMON_REPLICATOR_OBSERVER_H

#include "daemon/raft/raft.h"
#include "daemon/replicator/replicator.h"

#define OBSERVER_BEATS_KEPT 64u

/* A zeroed struct is a valid new observer. */
struct observer {
	uint64_t newest_beat; /* the number of the latest round of heartbeats; 0: this member has never led */
	struct observer_beat {
		struct replicator_beat shown; /* the heartbeat round as operators see it; observer_get_beats fills in age_us */
		uint64_t began_us;
	} beats[OBSERVER_BEATS_KEPT];

	uint64_t campaign_term;
	uint64_t votes_asked_us;
	uint64_t late_vote_us; /* round trip of a vote that arrived after the election timeout; 0 while there is a leader */
};

/* Call this after each step that the core has accepted. */
void observer_note_step(struct observer *observer, const struct raft *core, const struct raft_options *options,
			const struct raft_event *event, const struct raft_update *update);

/* Copies up to `max` beats with a number above `after`, oldest first, and returns their count. */
unsigned observer_get_beats(const struct observer *observer, uint64_t now_us, uint64_t after,
			    struct replicator_beat *ret_beats, unsigned max);

#endif
