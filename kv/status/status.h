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

struct page_member {
	uint64_t id;
	const char *client; /* the endpoint at which the member serves clients */
	bool reachable;
	bool is_voter;	 /* The membership lists it as a voter. This is used only if the member has reported no status. */
	bool has_status; /* The member has reported its status, so `status` is valid. */
	struct kv_member_status status;
	uint64_t lag; /* the lag according to the leader, used if the member reported no status; may be PAGE_LAG_UNKNOWN */
	const struct kv_follower *replication; /* the leader's view of this member; NULL if unknown, or if this member leads */
};
#define PAGE_LAG_UNKNOWN UINT64_MAX

enum page_copies { PAGE_COPIES_AGREE, PAGE_COPIES_INCOMPARABLE, PAGE_COPIES_DIFFER };

uint64_t page_term(const struct page_member *members, unsigned n); /* the highest term of all members */
/* Returns the member that claims to lead in the highest term, or NULL. Claims in older terms are ignored, because those leaders have
 * been deposed. */
const struct kv_member_status *page_leader(const struct page_member *members, unsigned n);
/* Compares the members' state hashes. Hashes are comparable only between members that have applied the same index. */
enum page_copies page_compare_copies(const struct page_member *members, unsigned n);
/* Returns the number of committed entries that the member has not applied yet. */
uint64_t page_lag(const struct kv_member_status *status, const struct kv_member_status *leader);
/* Returns the health checks that the member fails, as bits of enum kv_check. The member must have reported its status. Where the leader
 * and the member disagree, the leader's view is used. */
uint64_t page_failed_checks(const struct page_member *member);
uint64_t page_unknown_checks(const struct page_member *member);
/* The result of health checks. PAGE_UNKNOWN means that no check failed, but the member's version is too old to run checks. */
enum page_verdict { PAGE_FAILS, PAGE_UNKNOWN, PAGE_PASSES };
enum page_verdict page_evaluate(const struct page_member *member, uint64_t checks);
/* Writes the verdict as JSON: false for PAGE_FAILS, null for PAGE_UNKNOWN, true for PAGE_PASSES. */
void page_write_verdict(struct json *json, const char *key, enum page_verdict verdict);

struct page_quorum {
	unsigned voters;    /* The number of voters in the cluster, or 0 if no member has reported it. */
	unsigned reachable; /* The number of voters that are reachable. */
	unsigned healthy;   /* The number of reachable voters that have the committed entries and reply to the leader. */
	int tolerated;	    /* How many more voters can fail before the quorum is lost, or -1 if that is unknown or there is no leader. */
};
struct page_quorum page_count_quorum(const struct page_member *members, unsigned n);
/* Returns the status of the current leader. If that is missing, returns the status of one of its followers, or else NULL. */
const struct kv_member_status *page_find_informed(const struct page_member *members, unsigned n);

/* page_level() and page_level_known() return 1 for members before version 0.2, because those members report no feature levels. */
uint64_t page_level(const struct kv_member_status *status);
uint64_t page_level_known(const struct kv_member_status *status);
#define PAGE_VERSION_SIZE 32u
void page_format_version(char text[PAGE_VERSION_SIZE], uint64_t version);

/* Adds cluster, leader, term, feature_level, voters, failures_tolerated, copies_agree and members to an open JSON object. */
void page_write_members(struct json *json, const char *cluster, const struct page_member *members, unsigned n);
/* Adds the array "applications" to an open JSON object. */
void page_write_applications(struct json *json, const struct kv_applications *applications);

#endif
