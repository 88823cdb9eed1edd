/*
 * raftctl health: prints the checks of /healthz and /readyz for every member, or only for the member of --id. The command asks the members'
 * client endpoints, so it works without metrics_listen.
 */
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/cluster/restart_turn.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/next_start.h"
#include "daemon/raftctl/verbs/connect/warnings.h"
#include "daemon/raftctl/verbs/health/bridge_checks.h"
#include "daemon/raftctl/verbs/health/cluster_checks.h"
#include "daemon/raftctl/verbs/health/commands.h"
#include "daemon/raftctl/verbs/health/distant_leader.h"
#include "daemon/raftctl/verbs/health/quotas.h"
#include "daemon/raftctl/verbs/health/sessions.h"
#include "daemon/raftctl/verbs/health/unit_checks.h"
#include "daemon/raftctl/verbs/repair/backup.h"
#include "daemon/raftctl/verbs/services/problems.h"
#include "kv/client/base/line.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define JOINING_NAME "vote"
#define NEXT_START_NAME "next start"
#define NAME_SIZE 32u

struct health_command {
	struct survey survey;
	uint64_t checks;
	const char *healthy_word; /* A member that passes the checks is called "live" or "ready". */
	/* A member that is still joining counts as unhealthy, because the cluster may not survive another failure until that member
	 * votes. */
	bool joining[RAFT_MEMBERS_MAX];
	/* This says why a member on this host could not start again. The text is empty for all other members. */
	char next_start_problem[RAFT_MEMBERS_MAX][KEY_WHY_SIZE];
	enum key_lists keys;
};

/* Adds the checks that the members cannot make themselves. */
static void check_members(struct ctl *ctl, struct health_command *health)
{
	for (unsigned k = 0; k < health->survey.n_members; k++) {
		const struct kv_member *listed = kv_membership_find(&ctl->membership, health->survey.members[k].id);
		health->joining[k] = listed != NULL && listed->role == KV_MEMBER_JOINING;
	}
	ctl_check_local_members(ctl, &health->survey, health->next_start_problem);
}

static enum status_verdict evaluate(const struct health_command *health, unsigned k)
{
	if (health->joining[k] || health->next_start_problem[k][0] != '\0')
		return STATUS_FAILS;
	return status_evaluate(&health->survey.members[k], health->checks);
}

/* Returns the name of a check, which is its text before the colon, such as "disk". */
static const char *name_check(uint64_t check, char ret[NAME_SIZE])
{
	const char *text = kv_check_text(check, false);
	(void)snprintf(ret, NAME_SIZE, "%.*s", (int)strcspn(text, ":"), text);
	return ret;
}

/* Returns the checks that the member passes only for lack of a leader that could contradict it. */
static uint64_t unconfirmed_checks(const struct survey *survey, unsigned k)
{
	const uint64_t about_leader = KV_CHECK_LEADER | KV_CHECK_APPLIED | KV_CHECK_HEARD | KV_CHECK_LOG;
	return survey->is_leader_confirmed[k] ? 0 : about_leader & ~status_failed_checks(&survey->members[k]);
}

static void print_checks(const struct survey *survey, unsigned k, uint64_t checks)
{
	const struct status_member *member = &survey->members[k];
	uint64_t unconfirmed = unconfirmed_checks(survey, k);
	char name[NAME_SIZE], version[STATUS_VERSION_SIZE];
	status_format_version(version, member->status.version);
	for (checks = kv_checks_shown(checks, status_failed_checks(member)); checks != 0; checks &= checks - 1) {
		uint64_t check = checks & -checks;
		bool failed = (status_failed_checks(member) & check) != 0;
		if ((status_unknown_checks(member) & check) != 0)
			printf("  [?]%s: unknown, version %s does not report it\n", name_check(check, name), version);
		else if ((unconfirmed & check) == KV_CHECK_LEADER)
			printf("  [?]leader: member %" PRIu64 " does not reply to this host, and may have failed\n", member->status.leader);
		else if ((unconfirmed & check) != 0)
			printf("  [?]%s: unknown without a leader\n", name_check(check, name));
		else
			printf("  [%c]%s\n", failed ? '-' : '+', kv_check_text(check, failed));
	}
}

static void print_next_start(const struct health_command *health, unsigned k)
{
	if (health->next_start_problem[k][0] != '\0')
		printf("  [-]" NEXT_START_NAME ": %s\n", health->next_start_problem[k]);
}

/* This is only a reminder, and does not change the exit status. */
static bool is_http_upgrade_pending(const struct survey *survey)
{
	return survey->leader != NULL && survey->leader->feature_level >= RAFT_LEVEL_SERVED && survey->leader->http_converted == 0;
}

static unsigned long long level_holder(const struct health_command *health)
{
	const struct kv_member_status *leader = health->survey.leader;
	return leader != NULL && (health->checks & KV_CHECK_LEVEL) != 0 ? leader->level_holder : 0;
}

static void print_text(const struct health_command *health)
{
	static const char *const verdicts[] = {[STATUS_FAILS] = "not ", [STATUS_UNKNOWN] = "unknown whether ", [STATUS_PASSES] = ""};
	const struct survey *survey = &health->survey;
	for (unsigned k = 0; k < survey->n; k++) {
		const struct status_member *member = &survey->members[k];
		if (!survey_shows(survey, k))
			continue;
		if (!member->has_status) {
			printf("member %" PRIu64 ": %s at %s\n", member->id, survey_explain_absence(survey, k), member->client);
			print_next_start(health, k);
			continue;
		}
		printf("member %" PRIu64 ": %s%s\n", member->id, verdicts[evaluate(health, k)], health->healthy_word);
		print_checks(survey, k, health->checks);
		if (health->joining[k])
			printf("  [-]" JOINING_NAME ": the member is not a voter yet, because it lacks the leader's data\n");
		if ((member->status.alarms & (KV_ALARM_CLUSTER_TIME | KV_ALARM_HOST_CLOCK)) != 0)
			printf("  the clock at %s differs from the cluster time by %s\n", member->client,
			       ctl_signed_span((int64_t)member->status.clock_ahead_ms).text);
		print_next_start(health, k);
		for (uint64_t alarms = member->status.alarms; alarms != 0; alarms &= alarms - 1)
			printf("  [!]%s: %s\n", kv_alarm_name(alarms & -alarms), kv_alarm_text(alarms & -alarms));
	}
	if (level_holder(health) != 0)
		printf("upgrade: [-]unfinished: " LINE_LEVEL_FORMAT "\n", level_holder(health), level_holder(health));
	if (is_http_upgrade_pending(survey))
		puts("upgrade: [!]unfinished: the leader has not converted the HTTP sessions of release 0.6 yet; its journal says why");
	if (health->keys == KEY_LISTS_DIFFER)
		puts("access keys: [!]differ: the members accept different credentials; 'raftctl key show' prints the differences");
	if (health->keys == KEY_LISTS_COPY_OUTDATED)
		puts("access keys: [!]outdated copy: a restore would accept revoked keys from this host's authorized_keys; run "
		     "'raftctl init --from-cluster'");
}

static void write_json(const struct health_command *health, struct json *json)
{
	const struct survey *survey = &health->survey;
	uint64_t checks = health->checks;
	json_begin_array(json, "members");
	for (unsigned k = 0; k < survey->n; k++) {
		const struct status_member *member = &survey->members[k];
		uint64_t failed = member->has_status ? status_failed_checks(member) & checks : 0;
		uint64_t unknown = member->has_status ? (status_unknown_checks(member) | unconfirmed_checks(survey, k)) & checks : 0;
		char name[NAME_SIZE];
		if (!survey_shows(survey, k))
			continue;
		json_begin_object(json, NULL);
		json_u64(json, "id", member->id);
		json_bool(json, "reachable", survey->members[k].has_status);
		status_write_verdict(json, health->healthy_word, evaluate(health, k));
		json_begin_array(json, "failed");
		for (uint64_t check = 1; check <= checks; check <<= 1)
			if ((failed & check) != 0)
				json_string(json, NULL, kv_check_text(check, true));
		if (health->joining[k])
			json_string(json, NULL, JOINING_NAME);
		if (health->next_start_problem[k][0] != '\0')
			json_string(json, NULL, NEXT_START_NAME);
		json_end_array(json);
		json_begin_array(json, "unknown");
		for (; unknown != 0; unknown &= unknown - 1)
			json_string(json, NULL, name_check(unknown & -unknown, name));
		json_end_array(json);
		json_begin_array(json, "alarms");
		for (uint64_t alarms = survey->members[k].status.alarms; alarms != 0; alarms &= alarms - 1)
			json_string(json, NULL, kv_alarm_name(alarms & -alarms));
		json_end_array(json);
		json_end_object(json);
	}
	json_end_array(json);
	if (level_holder(health) != 0)
		json_u64(json, "level_held_by", level_holder(health));
	if (is_http_upgrade_pending(survey))
		json_bool(json, "http_upgrade_pending", true);
	if (health->keys == KEY_LISTS_DIFFER)
		json_bool(json, "keys_differ", true);
	if (health->keys == KEY_LISTS_COPY_OUTDATED)
		json_bool(json, "keys_copy_outdated", true);
}

/* Reports a restart lock that is still held, because it blocks other restarts and a rise of the feature level. Returns false if the
 * holder's restart of a program other than raftd has failed. A failed member is only a warning here, because members have their own checks.
 * */
static bool check_restart_turn(struct ctl *ctl, const struct survey *survey, struct json *json)
{
	struct restart_turn turn;
	if (survey->leader == NULL || survey->leader->feature_level < RAFT_LEVEL_SERVED || !restart_turn_read(ctl, &turn) ||
	    turn.revision == 0)
		return true;
	const bool is_failure = turn.has_failed && turn.member == 0;
	if (json != NULL)
		json_string(json, is_failure ? "restart_failed" : "restart_unfinished", restart_turn_describe(&turn).text);
	else
		ctl_print_text(stdout, "restart: [%c]unfinished: %s. " RESTART_TURN_ADVICE "\n", is_failure ? '-' : '!',
			       restart_turn_describe(&turn).text);
	return !is_failure;
}

/* Makes the checks that concern no single member, and prints text if `json` is NULL. Returns true if all of them pass. */
static bool report_cluster_and_host(struct ctl *ctl, const struct survey *survey, struct json *json)
{
	distant_leader_report(ctl, survey, json);
	quotas_report(ctl, survey, json);
	bool is_healthy = backups_report(ctl, json);
	cluster_report_health(ctl, survey, json);
	is_healthy &= check_restart_turn(ctl, survey, json);
	is_healthy &= bridge_report_health(ctl, survey, json);
	is_healthy &= services_report_health(ctl, json);
	is_healthy &= units_report_health(ctl, json);
	sessions_report(ctl, survey, json);
	sync_report_health(ctl, json);
	return is_healthy;
}

int ctl_health(struct ctl *ctl)
{
	struct health_command health = {.checks = ctl->options.live ? KV_CHECKS_LIVE : KV_CHECKS_READY,
					.healthy_word = ctl->options.live ? "live" : "ready"};
	const struct survey *survey = &health.survey;
	if (ctl->options.live && ctl->options.ready)
		return ctl_fail(CTL_USAGE, "--live and --ready cannot be used together");
	if (ctl_needs_bridge(ctl))
		return ctl_fail(CTL_FAILED, "health needs a credential of this host, which this user cannot read. Run it as root. For "
					    "monitoring without root, use /readyz over HTTP; see raft-kv-monitoring(7)");
	if (survey_take(ctl, &health.survey) != CTL_OK)
		return CTL_FAILED;
	bool whole_cluster = !ctl->options.live && !ctl->options.ready && ctl->options.id == 0, is_healthy;
	if (whole_cluster && ctl->config.keyed_ports.n_ranges > 0)
		health.keys = key_lists_compare(ctl);
	if (!ctl->options.live)
		check_members(ctl, &health);
	if (ctl->options.json) {
		struct json json = ctl_json_begin();
		write_json(&health, &json);
		is_healthy = !whole_cluster || report_cluster_and_host(ctl, survey, &json);
		ctl_json_end(&json);
	} else {
		print_text(&health);
		is_healthy = !whole_cluster || report_cluster_and_host(ctl, survey, NULL);
	}
	for (unsigned k = 0; k < survey->n; k++)
		is_healthy &= !survey_shows(survey, k) || evaluate(&health, k) == STATUS_PASSES;
	return survey_reachable(survey) == 0 ? CTL_UNREACHABLE : is_healthy ? CTL_OK : CTL_NEGATIVE;
}
