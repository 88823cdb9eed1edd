/*
 * The status that a member reports: its numeric status fields (the "facts" of facts.def), its health checks and its alarms.
 *
 * This code must not depend on where the values come from, or on how they are printed.
 */
#ifndef RAFT_KV_KV_PROTOCOL_FACTS_H
#define RAFT_KV_KV_PROTOCOL_FACTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The reply to KV_REQUEST_STATUS. Each field is sent as a u64, in the order of facts.def. */
struct kv_member_status {
#define FACT(name, shown, metric, meaning, value) uint64_t name;
#include "kv/protocol/facts.def"
	uint64_t n_fields; /* the number of status fields that the member sent; members of older versions send fewer */
};

enum kv_fact {
#define FACT(name, shown, metric, meaning, value) KV_FACT_##name,
#include "kv/protocol/facts.def"
	KV_FACTS
};

enum kv_fact_shown { KV_SHOWN_NUMBER, KV_SHOWN_SIGNED, KV_SHOWN_HEX, KV_SHOWN_BY_HAND };
struct kv_fact_info {
	const char *name; /* key in JSON */
	enum kv_fact_shown shown;
};
extern const struct kv_fact_info kv_fact_infos[KV_FACTS];
uint64_t kv_status_fact(const struct kv_member_status *status, enum kv_fact fact);
/* Returns false if the member's version is too old to report this field. The field is then 0, which has no meaning. */
bool kv_status_has(const struct kv_member_status *status, enum kv_fact fact);

#define KV_STATUS_SIZE (KV_FACTS * sizeof(uint64_t))
void kv_status_encode(uint8_t *data, const struct kv_member_status *status); /* Writes KV_STATUS_SIZE bytes. */
/* Decodes the fields that both sender and receiver know. Returns false if `size` is 0 or not a multiple of 8. */
bool kv_status_decode(const uint8_t *data, size_t size, struct kv_member_status *ret_status);

#define KV_MARK_ENTRIES 4096u /* The state hash is recorded at every multiple of this log index (kv_member_status.mark_index). */

/* Packs "MAJOR.MINOR.PATCH" into a comparable number with 16 bits per part. Ignores any suffix. Returns 0 for a malformed version. */
uint64_t kv_version_number(const char *text);

/* The health checks, each with its texts for success and failure. Add new checks at the end, because a row's position is its bit in
 * kv_member_status.failed_checks. */
#define KV_CHECKS(CHECK)                                                                                                                   \
	CHECK(DISK, "disk: responsive", "disk: a write has not completed for several seconds")                                             \
	CHECK(RECOVERED, "state: complete", "state: a snapshot is being loaded")                                                           \
	CHECK(MEMBER, "cluster: joined", "cluster: none yet")                                                                              \
	CHECK(LEADER, "leader: known", "leader: none is known")                                                                            \
	CHECK(APPLIED, "applied: up to date", "applied: too far behind the committed entries")                                             \
	CHECK(FOUNDING, "founding: all members have the same cluster ID",                                                                  \
	      "founding: another cluster has the same name (split brain); the journal says what to do")                                    \
	CHECK(ROOM, "disk space: enough for the log", "disk space: none, or the data was deleted; this member accepts no new entries")     \
	CHECK(HEARD, "replication: the leader receives its replies", "replication: its replies do not reach the leader")                   \
	CHECK(LOG, "log: consistent with the leader's", "log: the leader contradicts entries that this member has committed")              \
	CHECK(LEVEL, "upgrade: finished", "upgrade: no requests are served until every member has agreed to the new feature level")

/* The alarms that need an operator's action, each with a name for programs and a text for people. Add new alarms at the end, because a
 * row's position is its bit in kv_member_status.alarms. */
#define KV_ALARMS(ALARM)                                                                                                                   \
	ALARM(DISK_FULL, "disk_full", "the disk is full: this member accepts no new entries, and does not stay leader")                    \
	ALARM(DISK_STALLED, "disk_stalled", "the disk has not finished a write for longer than an election timeout")                       \
	ALARM(STORE_NEARLY_FULL, "store_nearly_full", "the store has used 90 % of store_max: delete keys or raise it")                     \
	ALARM(STORE_FULL, "store_full", "the store has reached store_max: writes that add to it are rejected")                             \
	ALARM(DUPLICATE_MEMBER, "duplicate_member", "two processes run as one member: stop the copy; the journal says where")              \
	ALARM(OPEN_TO_NETWORK, "open_to_network",                                                                                          \
	      "other hosts can read and write everything without a key; raft-kv-security(7), \"Credentials\", has the steps")              \
	ALARM(SNAPSHOT_NO_ROOM, "snapshot_no_room",                                                                                        \
	      "the disk has no space for a snapshot, so the log grows until the disk is full; free some space")                            \
	ALARM(CLUSTER_TIME, "cluster_time", "the cluster's time differs from the hosts' clocks; 'raftctl time' says what to do")           \
	ALARM(HOST_CLOCK, "host_clock", "its host's clock differs from those of a quorum; 'raftctl time' shows by how much")               \
	ALARM(NEXT_START, "next_start", "this member could not restart with its current raft.conf and keys; its journal says why")         \
	ALARM(DATA_DELETED, "data_deleted", "its files were deleted; save its data before you stop it; see raft-kv-troubleshooting(7)")    \
	ALARM(SLOW_DISK, "slow_disk",                                                                                                      \
	      "a sync took longer than election_timeout_min_ms: use a faster disk, or see raft-kv-troubleshooting(7)")                     \
	ALARM(SLOW_CPU, "slow_cpu", "the member did not run for a while: reduce the host's load, or raise both election timeouts")         \
	ALARM(SLOW_LINK, "slow_link", "the links to other members are slow; raft-kv-troubleshooting(7) names the timeouts to raise")       \
	ALARM(OTHER_CLUSTER, "other_cluster", "a member of another cluster with the same name is running; the journal says where")         \
	ALARM(DISPLACED, "displaced", "this member's address in raft.conf differs from the one in its log; the journal says what to do")   \
	ALARM(OTHER_CLUSTER_KEY, "other_cluster_key",                                                                                      \
	      "members with another cluster key keep connecting: if this host was reinstalled, it runs a second cluster; see "             \
	      "raft-kv-troubleshooting(7)")                                                                                                \
	ALARM(LOG_CONFLICT, "log_conflict",                                                                                                \
	      "it has acknowledged writes that the leader lacks: keep this copy; raft-kv-troubleshooting(7) has the steps")                \
	ALARM(RESERVE_LOW, "reserve_low",                                                                                                  \
	      "the full store has used half of its reserve, so locks and failovers will soon fail: delete keys")                           \
	ALARM(CACHE_NO_ROOM, "cache_no_room",                                                                                              \
	      "the caches keep no keys, so rate limits do not work; the journal says whether memory or a disk is short")

#define KV_CHECK_POSITION(name, succeeds, fails) KV_CHECK_POSITION_##name,
#define KV_CHECK_BIT(name, succeeds, fails) KV_CHECK_##name = 1 << KV_CHECK_POSITION_##name,
enum { KV_CHECKS(KV_CHECK_POSITION) KV_N_CHECKS };
enum kv_check { KV_CHECKS(KV_CHECK_BIT) };
#define KV_CHECKS_LIVE ((uint64_t)KV_CHECK_DISK) /* the checks whose failure a restart may fix */
#define KV_CHECKS_READY ((UINT64_C(1) << KV_N_CHECKS) - 1)
/* Returns those of `checks` that people are shown. KV_CHECK_LEVEL concerns only old data, so it is shown only if it fails. */
static inline uint64_t kv_checks_shown(uint64_t checks, uint64_t failed)
{
	return checks & (failed | ~(uint64_t)KV_CHECK_LEVEL);
}
const char *kv_check_text(uint64_t check, bool failed);
/* kv_status_failed_checks() returns the health checks that a member fails. kv_status_unknown_checks() returns the health checks that the
 * member's version lacks, which do not count as passed. */
uint64_t kv_status_failed_checks(const struct kv_member_status *status);
uint64_t kv_status_unknown_checks(const struct kv_member_status *status);

#define KV_ALARM_POSITION(name, word, text) KV_ALARM_POSITION_##name,
#define KV_ALARM_BIT(name, word, text) KV_ALARM_##name = 1 << KV_ALARM_POSITION_##name,
enum { KV_ALARMS(KV_ALARM_POSITION) KV_N_ALARMS };
enum kv_alarm { KV_ALARMS(KV_ALARM_BIT) };
#define KV_ALARMS_ALL ((UINT64_C(1) << KV_N_ALARMS) - 1)
const char *kv_alarm_name(uint64_t alarm);
const char *kv_alarm_text(uint64_t alarm);

#endif
