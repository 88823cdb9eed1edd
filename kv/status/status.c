#include "kv/status/status.h"

#include "common/base/entry.h"
#include "common/base/minmax.h"
#include "common/base/role.h"

#include <stdio.h>

/* Values derived from the members' status --------------------------------------------------------------- */

uint64_t status_term(const struct status_member *members, unsigned n)
{
	uint64_t term = 0;
	for (unsigned k = 0; k < n; k++)
		if (members[k].has_status && members[k].status.term > term)
			term = members[k].status.term;
	return term;
}

const struct kv_member_status *status_leader(const struct status_member *members, unsigned n)
{
	uint64_t term = status_term(members, n);
	for (unsigned k = 0; k < n; k++)
		if (members[k].has_status && members[k].status.role == RAFT_LEADER && members[k].status.term == term)
			return &members[k].status;
	return NULL;
}

enum status_copies status_compare_copies(const struct status_member *members, unsigned n)
{
	enum status_copies result = STATUS_COPIES_AGREE;
	for (unsigned a = 0; a < n; a++) {
		for (unsigned b = a + 1; b < n; b++) {
			const struct kv_member_status *x = &members[a].status;
			const struct kv_member_status *y = &members[b].status;
			if (!members[a].has_status || !members[b].has_status)
				continue;
			if (x->applied == y->applied && x->state_hash != y->state_hash)
				return STATUS_COPIES_DIFFER;
			if (x->applied != y->applied)
				result = STATUS_COPIES_INCOMPARABLE;
		}
	}
	return result;
}

uint64_t status_lag(const struct kv_member_status *status, const struct kv_member_status *leader)
{
	return leader->commit > status->applied ? leader->commit - status->applied : 0;
}

uint64_t status_failed_checks(const struct status_member *member)
{
	uint64_t failed = kv_status_failed_checks(&member->status);
	const struct kv_follower *seen = member->replication;
	if (seen == NULL || (failed & KV_CHECK_LOG) != 0) /* the leader mistakes a conflict for lag */
		return failed;
	if (seen->state == KV_FOLLOWER_SILENT)
		return failed | KV_CHECK_HEARD;
	if (seen->state != KV_FOLLOWER_CURRENT)
		failed |= KV_CHECK_APPLIED;
	/* If the leader has received this member's replies, the KV_CHECK_HEARD check passes, even if the member does not know that yet. */
	return seen->match > 0 ? failed & ~(uint64_t)KV_CHECK_HEARD : failed;
}

uint64_t status_unknown_checks(const struct status_member *member)
{
	bool is_heard_known = member->replication != NULL || member->status.role == RAFT_LEADER;
	return kv_status_unknown_checks(&member->status) & ~status_failed_checks(member) & ~(is_heard_known ? (uint64_t)KV_CHECK_HEARD : 0);
}

enum status_verdict status_evaluate(const struct status_member *member, uint64_t checks)
{
	if (!member->has_status || (status_failed_checks(member) & checks) != 0)
		return STATUS_FAILS;
	return kv_status_has(&member->status, KV_FACT_failed_checks) ? STATUS_PASSES : STATUS_UNKNOWN;
}

const struct kv_member_status *status_find_informed(const struct status_member *members, unsigned n)
{
	const struct kv_member_status *found = status_leader(members, n);
	uint64_t term = status_term(members, n);
	for (unsigned k = 0; k < n && found == NULL; k++)
		if (members[k].has_status && members[k].status.leader != 0 && members[k].status.term == term)
			found = &members[k].status;
	return found;
}

static bool is_healthy(const struct status_member *member)
{
	if (member->has_status)
		return (status_failed_checks(member) & ~(uint64_t)KV_CHECK_LEADER) == 0;
	return member->replication == NULL || member->replication->state == KV_FOLLOWER_CURRENT;
}

struct status_quorum status_count_quorum(const struct status_member *members, unsigned n)
{
	const struct kv_member_status *informed = status_find_informed(members, n);
	const struct kv_member_status *newest = informed;
	struct status_quorum quorum = {.tolerated = -1};
	for (const struct status_member *member = members; member < members + n; member++) {
		bool votes = member->reachable && (member->has_status ? member->status.role != RAFT_LEARNER : member->is_voter);
		quorum.reachable += votes;
		quorum.healthy += votes && is_healthy(member);
		if (informed == NULL && member->has_status && (newest == NULL || member->status.last > newest->last))
			newest = &member->status;
	}
	if (newest != NULL && newest->voters <= n)
		quorum.voters = (unsigned)newest->voters;
	unsigned needed = quorum.voters / 2 + 1;
	/* A leader has a quorum. If fewer voters are reachable, the viewer is cut off from some, and their state is unknown. */
	if (informed != NULL && quorum.voters > 0 && quorum.reachable >= needed)
		quorum.tolerated = quorum.healthy > needed ? (int)(min_u64(quorum.healthy, quorum.voters) - needed) : 0;
	return quorum;
}

void status_format_version(char text[STATUS_VERSION_SIZE], uint64_t version)
{
	(void)snprintf(text, STATUS_VERSION_SIZE, "%u.%u.%u", (unsigned)(version >> 32 & UINT16_MAX),
		       (unsigned)(version >> 16 & UINT16_MAX), (unsigned)(version & UINT16_MAX));
}

/* JSON output ----------------------------------------------------------------------------------------- */

/* Writes the status fields that need no special formatting. A field is null if the member's version does not report it. */
static void write_status_fields(struct json *json, const struct kv_member_status *status)
{
	for (unsigned k = 0; k < KV_FACTS; k++) {
		const struct kv_fact_info *info = &kv_fact_infos[k];
		uint64_t value = kv_status_fact(status, (enum kv_fact)k);
		if (info->shown == KV_SHOWN_BY_HAND)
			continue;
		if (!kv_status_has(status, (enum kv_fact)k))
			json_null(json, info->name);
		else if (info->shown == KV_SHOWN_SIGNED)
			json_i64(json, info->name, (int64_t)value);
		else if (info->shown == KV_SHOWN_HEX)
			json_hex(json, info->name, value);
		else
			json_u64(json, info->name, value);
	}
}

void status_write_verdict(struct json *json, const char *key, enum status_verdict verdict)
{
	if (verdict == STATUS_UNKNOWN)
		json_null(json, key);
	else
		json_bool(json, key, verdict == STATUS_PASSES);
}

static void write_replication(struct json *json, const struct kv_follower *seen)
{
	if (seen == NULL) {
		json_null(json, "replication");
		return;
	}
	json_begin_object(json, "replication");
	json_string(json, "state", kv_follower_state_name(seen->state));
	json_u64(json, "confirmed", seen->match);
	json_u64(json, "lag", seen->lag_entries);
	json_milli(json, "lag_seconds", seen->lag_us / 1000u);
	json_milli(json, "silence_seconds", seen->silence_us / 1000u);
	json_end_object(json);
}

static void write_status(struct json *json, const struct status_member *member, const struct kv_member_status *leader)
{
	const struct kv_member_status *status = &member->status;
	char version[STATUS_VERSION_SIZE];
	status_format_version(version, status->version);
	json_string(json, "version", version);
	json_string(json, "role", raft_role_name(status->role));
	json_u64_or_null(json, "follows", status->leader != 0, status->leader);
	json_u64_or_null(json, "lag", leader != NULL, leader != NULL ? status_lag(status, leader) : 0);
	json_string(json, "read_mode", status->lease != 0 ? "lease" : "index");
	json_u64(json, "feature_level", status->feature_level);
	json_u64(json, "feature_level_known", status->feature_level_known);
	write_status_fields(json, status);
	json_milli(json, "uptime_seconds", status->uptime_ms);
	status_write_verdict(json, "ready", status_evaluate(member, UINT64_MAX));
	json_begin_array(json, "alarms");
	for (uint64_t alarms = status->alarms; alarms != 0; alarms &= alarms - 1)
		json_string(json, NULL, kv_alarm_name(alarms & -alarms));
	json_end_array(json);
}

static void write_member(struct json *json, const struct status_member *member, const struct kv_member_status *leader)
{
	json_begin_object(json, NULL);
	json_u64(json, "id", member->id);
	json_bool(json, "reachable", member->reachable);
	json_string(json, "client", member->client);
	if (member->has_status) {
		write_status(json, member, leader);
	} else {
		json_null(json, "role");
		if (member->reachable)
			json_u64_or_null(json, "lag", member->lag != STATUS_LAG_UNKNOWN, member->lag);
	}
	write_replication(json, member->replication);
	json_end_object(json);
}

void status_write_members(struct json *json, const char *cluster, const struct status_member *members, unsigned n)
{
	const struct kv_member_status *leader = status_leader(members, n);
	enum status_copies copies = status_compare_copies(members, n);
	const struct status_quorum quorum = status_count_quorum(members, n);
	json_string(json, "cluster", cluster);
	json_u64_or_null(json, "leader", leader != NULL, leader != NULL ? leader->id : 0);
	json_u64(json, "term", status_term(members, n));
	json_u64_or_null(json, "feature_level", leader != NULL, leader != NULL ? leader->feature_level : 0);
	json_u64_or_null(json, "voters", quorum.voters > 0, quorum.voters);
	json_u64_or_null(json, "failures_tolerated", quorum.tolerated >= 0, (uint64_t)quorum.tolerated);
	if (copies == STATUS_COPIES_INCOMPARABLE)
		json_null(json, "copies_agree");
	else
		json_bool(json, "copies_agree", copies == STATUS_COPIES_AGREE);
	json_begin_array(json, "members");
	for (unsigned k = 0; k < n; k++)
		write_member(json, &members[k], leader);
	json_end_array(json);
}

void status_write_applications(struct json *json, const struct kv_applications *applications)
{
	json_begin_array(json, "applications");
	for (unsigned k = 0; k < applications->n; k++) {
		const struct kv_application *row = &applications->rows[k];
		json_begin_object(json, NULL);
		json_string(json, "name", row->name);
		json_string(json, "prefix", row->prefix);
		json_u64(json, "keys", row->keys);
		json_u64(json, "bytes", row->bytes);
		json_u64_or_null(json, "max_bytes", row->max != 0, row->max);
		json_u64(json, "connections", row->connections);
		json_u64(json, "requests_per_second", row->requests_per_s);
		json_end_object(json);
	}
	json_end_array(json);
}
