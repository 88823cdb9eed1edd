/* A leader cannot tell whether it is distant or all members are distant from each other, so raftctl times the members from this host. */
#include "daemon/raftctl/verbs/health/distant_leader.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "daemon/raftctl/cluster/ask.h"

#include <inttypes.h>

#define SAMPLES 4U /* Each member is timed this often, and its quickest reply counts, because the first request includes the handshake. */
/* A voter is near if its round trip is shorter than the leader's both by this time and by this factor. */
#define NEARER_BY_US 20000U
#define NEARER_TIMES 4U

/* Lowers each member's round-trip time to that of one more request. */
static void take_sample(struct links *links, const struct survey *survey, uint64_t round_trips_us[RAFT_MEMBERS_MAX])
{
	const uint64_t began_us = clock_us(CLOCK_MONOTONIC);
	const struct link *link;
	links_ask_all(links, KV_REQUEST_STATUS, links->connect_us, links->connect_us + LINKS_REPLY_US);
	for (unsigned n_awaited = survey_reachable(survey); n_awaited > 0 && (link = links_next_answer(links)) != NULL;) {
		const size_t k = (size_t)(link - links->links);
		round_trips_us[k] = min_u64(round_trips_us[k], clock_us(CLOCK_MONOTONIC) - began_us);
		n_awaited -= k < survey->n_members;
	}
}

/* Sets the round-trip time of each member of the survey, or UINT64_MAX if it does not reply. */
static void time_members(const struct ctl *ctl, const struct survey *survey, uint64_t round_trips_us[RAFT_MEMBERS_MAX])
{
	struct links links;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		round_trips_us[k] = UINT64_MAX;
	if (ctl_open(ctl, &ctl->known, 0, &links) != CTL_OK)
		return;
	for (unsigned k = 0; k < SAMPLES; k++)
		take_sample(&links, survey, round_trips_us);
	links_close(&links);
}

/* Returns the index of the near voter with the lowest id that is ready to lead. Returns -1 unless the near voters are a quorum. */
static int find_target(const struct ctl *ctl, const struct survey *survey, const uint64_t round_trips_us[RAFT_MEMBERS_MAX],
		       uint64_t leader_us)
{
	unsigned n_voters = 0, n_near = 0;
	int target = -1;
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct status_member *member = &survey->members[k];
		const struct kv_member *listed = kv_membership_find(&ctl->membership, member->id);
		if (listed == NULL || listed->role != KV_MEMBER_VOTER)
			continue;
		const bool is_near = round_trips_us[k] <= leader_us / NEARER_TIMES && round_trips_us[k] + NEARER_BY_US <= leader_us;
		n_voters++;
		n_near += is_near;
		if (target < 0 && is_near && status_evaluate(member, KV_CHECKS_READY) == STATUS_PASSES)
			target = (int)k;
	}
	return n_near > n_voters / 2 ? target : -1;
}

void distant_leader_report(const struct ctl *ctl, const struct survey *survey, struct json *json)
{
	uint64_t round_trips_us[RAFT_MEMBERS_MAX], leader_us = UINT64_MAX;
	/* The leader's own measurement spares a cluster on a LAN all further requests. */
	if (survey->leader == NULL || survey->leader->round_trip_us < NEARER_BY_US / 2)
		return;
	time_members(ctl, survey, round_trips_us);
	for (unsigned k = 0; k < survey->n_members; k++)
		if (survey->members[k].id == survey->leader->id)
			leader_us = round_trips_us[k];
	const int target = leader_us != UINT64_MAX ? find_target(ctl, survey, round_trips_us, leader_us) : -1;
	if (target < 0)
		return;
	if (json != NULL) {
		json_begin_object(json, "distant_leader");
		json_u64(json, "round_trip_ms", leader_us / 1000);
		json_u64(json, "transfer_to", survey->members[target].id);
		json_end_object(json);
		return;
	}
	printf("leader: [!]distant: member %" PRIu64 " is %" PRIu64
	       " ms from this host, but a quorum of the voters is near, so requests are "
	       "slower than they need be; run 'raftctl transfer %" PRIu64 "'\n",
	       survey->leader->id, leader_us / 1000, survey->members[target].id);
}
