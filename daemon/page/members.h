/*
 * The members of a cluster as JSON: for `raftctl status --json` and for the page. raftctl(1) describes it. Pure but for the file that it
 * writes to. What this must not know: how the members were asked.
 */
#ifndef RAFT_KV_PAGE_MEMBERS_H
#define RAFT_KV_PAGE_MEMBERS_H

#include "daemon/metrics/json.h"
#include "kv/protocol/applications.h"
#include "kv/protocol/facts.h"
#include "kv/protocol/replication.h"

struct page_member {
	uint64_t id;
	const char *client; /* its endpoint for clients */
	bool reachable;
	bool told; /* status is what it says about itself */
	struct kv_member_status status;
	uint64_t lag; /* as its leader knows it, without status. PAGE_LAG_UNKNOWN: unknown */
	const struct kv_follower *replication; /* what the leader sees of it. NULL: it leads, or that is unknown */
};
#define PAGE_LAG_UNKNOWN UINT64_MAX

enum page_copies { PAGE_COPIES_AGREE, PAGE_COPIES_INCOMPARABLE, PAGE_COPIES_DIFFER };

uint64_t page_term(const struct page_member *members, unsigned n); /* the highest term of all members */
/* The member that reports to be the leader in that term. A leader of an older term has been replaced and does not know it yet. NULL: there
 * is none. */
const struct kv_member_status *page_leader(const struct page_member *members, unsigned n);
/* Members at the same entry must have the same hash. Those at different ones cannot be compared. */
enum page_copies page_compare_copies(const struct page_member *members, unsigned n);
/* Entries that are committed and that the member has not applied. */
uint64_t page_lag(const struct kv_member_status *status, const struct kv_member_status *leader);
/* Bits of enum kv_check, for a member that has told its status. The leader's word about a member counts more than its own. */
uint64_t page_failed_checks(const struct page_member *member);
uint64_t page_unknown_checks(const struct page_member *member);
/* Whether a member passes these checks. Unknown: it fails none, but is too old to make any itself. */
enum page_verdict { PAGE_FAILS, PAGE_UNKNOWN, PAGE_PASSES };
enum page_verdict page_judge(const struct page_member *member, uint64_t checks);
void page_write_verdict(struct json *json, const char *key, enum page_verdict verdict); /* false, null, true */
/* Members before 0.2 tell neither level; they know level 1. */
uint64_t page_level(const struct kv_member_status *status);
uint64_t page_level_known(const struct kv_member_status *status);
#define PAGE_VERSION_SIZE 32u
void page_format_version(char text[PAGE_VERSION_SIZE], uint64_t version);

/* Into an object that is open: cluster, leader, term, feature_level, copies_agree, members. */
void page_write_members(struct json *json, const char *cluster, const struct page_member *members, unsigned n);
/* Into the same object: applications. */
void page_write_applications(struct json *json, const struct kv_applications *applications);

#endif
