/*
 * Formats the members of a cluster as JSON, for `raftctl status --json` and for the web page. raftctl(1) describes the format. This code
 * must not depend on how the members were queried.
 */
#ifndef RAFT_KV_KV_STATUS_STATUS_H
#define RAFT_KV_KV_STATUS_STATUS_H

#include "common/json/json.h"
#include "kv/protocol/applications.h"
#include "kv/protocol/facts.h"
#include "kv/protocol/replication.h"

struct status_member {
	uint64_t id;
	const char *client; /* the endpoint at which the member serves clients */
	bool reachable;
	bool is_voter;	 /* The membership lists it as a voter. This is used only if the member has reported no status. */
	bool has_status; /* The member has reported its status, so `status` is valid. */
	struct kv_member_status status;
	uint64_t lag; /* the lag according to the leader, used if the member reported no status; may be STATUS_LAG_UNKNOWN */
	const struct kv_follower *replication; /* the leader's view of this member; NULL if unknown, or if this member leads */
};
#define STATUS_LAG_UNKNOWN UINT64_MAX

enum status_copies { STATUS_COPIES_AGREE, STATUS_COPIES_INCOMPARABLE, STATUS_COPIES_DIFFER };

uint64_t status_term(const struct status_member *members, unsigned n); /* the highest term of all members */
/* Returns the member that claims to lead in the highest term, or NULL. Claims in older terms are ignored, because those leaders have
 * been deposed. */
const struct kv_member_status *status_leader(const struct status_member *members, unsigned n);
/* Compares the members' state hashes. Hashes are comparable only between members that have applied the same index. */
enum status_copies status_compare_copies(const struct status_member *members, unsigned n);
/* Returns the number of committed entries that the member has not applied yet. */
uint64_t status_lag(const struct kv_member_status *status, const struct kv_member_status *leader);
/* Returns the health checks that the member fails, as bits of enum kv_check. The member must have reported its status. Where the leader
 * and the member disagree, the leader's view is used. */
uint64_t status_failed_checks(const struct status_member *member);
uint64_t status_unknown_checks(const struct status_member *member);
/* The result of health checks. STATUS_UNKNOWN means that no check failed, but the member's version is too old to run checks. */
enum status_verdict { STATUS_FAILS, STATUS_UNKNOWN, STATUS_PASSES };
enum status_verdict status_evaluate(const struct status_member *member, uint64_t checks);
/* Writes the verdict as JSON: false for STATUS_FAILS, null for STATUS_UNKNOWN, true for STATUS_PASSES. */
void status_write_verdict(struct json *json, const char *key, enum status_verdict verdict);

struct status_quorum {
	unsigned voters;    /* The number of voters in the cluster, or 0 if no member has reported it. */
	unsigned reachable; /* The number of voters that are reachable. */
	unsigned healthy;   /* The number of reachable voters that have the committed entries and reply to the leader. */
	int tolerated;	    /* How many more voters can fail before the quorum is lost, or -1 if that is unknown or there is no leader. */
};
struct status_quorum status_count_quorum(const struct status_member *members, unsigned n);
/* Returns the status of the current leader. If that is missing, returns the status of one of its followers, or else NULL. */
const struct kv_member_status *status_find_informed(const struct status_member *members, unsigned n);

#define STATUS_VERSION_SIZE 32u
void status_format_version(char text[STATUS_VERSION_SIZE], uint64_t version);

/* Adds cluster, leader, term, feature_level, voters, failures_tolerated, copies_agree and members to an open JSON object. */
void status_write_members(struct json *json, const char *cluster, const struct status_member *members, unsigned n);
/* Adds the array "applications" to an open JSON object. */
void status_write_applications(struct json *json, const struct kv_applications *applications);

#endif
