/*
 * raftctl status: asks every member for its status, and prints the answers as a table or as one JSON object.
 */
#include "bridge/raftctl/raftctl.h"

#include "bridge/raftctl/call.h"
#include "bridge/raftctl/places.h"
#include "bridge/raftctl/survey.h"
#include "bridge/raftctl/terminal.h"
#include "daemon/metrics/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define TEXT_SIZE 32u

/* The feature level ----------------------------------------------------------------------------------- */

/* Prints the members whose feature_level_max keeps the level from rising. */
static void print_holders(const struct survey *survey, uint64_t level)
{
	const char *separator = "; held by feature_level_max in raft.conf of member";
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct kv_member_status *status = &survey->members[k].status;
		if (!survey->members[k].told || status->feature_level_held == 0 || status->feature_level_held > level)
			continue;
		printf("%s %" PRIu64, separator, survey->links.links[k].member->id);
		separator = ",";
	}
}

/* Prints the members that keep the feature level from rising. With `told`, prints those that reported too old a version. Without it,
 * prints those that did not answer. */
static void print_too_low(const struct survey *survey, uint64_t level, bool told, const char *separator)
{
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct page_member *member = &survey->members[k];
		if (member->told != told || (told && page_level_known(&member->status) > level))
			continue;
		printf("%s %" PRIu64, separator, survey->links.links[k].member->id);
		separator = ",";
	}
}

static void print_level(const struct survey *survey, const struct kv_member_status *leader)
{
	uint64_t known = 0;
	uint64_t level = leader != NULL ? page_level(leader) : 0;
	if (leader == NULL)
		return;
	printf("feature level %" PRIu64, level);
	for (unsigned k = 0; k < survey->n_members; k++)
		if (survey->members[k].told && page_level_known(&survey->members[k].status) > known)
			known = page_level_known(&survey->members[k].status);
	if (known > level) {
		print_too_low(survey, level, true, "; to raise it, install the newest version on member");
		print_too_low(survey, level, false, "; to raise it, start member");
	}
	print_holders(survey, level);
	printf("\n");
}

/* Returns the lowest set bit. Callers visit every set bit, so that they also show checks and alarms that only newer members know. */
static uint64_t lowest_bit(uint64_t bits)
{
	return bits & -bits;
}

/* Applications ---------------------------------------------------------------------------------------- */

struct applications_question {
	uint64_t leader;
	const struct survey *survey;
	struct kv_applications *list;
};

static bool take_applications(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	const struct applications_question *question = arg;
	return question->survey->members[link].id == question->leader &&
	       kv_applications_decode(answer->data, answer->size, question->list);
}

/* Asks the leader for the applications, because the leader's quotas apply. The list stays empty if there is no leader, or if the leader is
 * older than version 0.5. */
static void ask_applications(const struct ctl *ctl, struct survey *survey, struct kv_applications *ret_list)
{
	const struct kv_member_status *leader = page_leader(survey->members, survey->n_members);
	ret_list->n = 0;
	if (leader == NULL || !kv_status_tells(leader, KV_FACT_identity))
		return;
	struct applications_question question = {.leader = leader->id, .survey = survey, .list = ret_list};
	const struct ctl_round round = {.type = KV_REQUEST_APPLICATIONS,
					.answer_us = ctl_deadline_us(ctl),
					.take = take_applications,
					.arg = &question};
	if (ctl_call_all(&survey->links, &round) != 0)
		ret_list->n = 0;
}

/* Output as JSON -------------------------------------------------------------------------------------- */

static void print_json(const struct survey *survey, const struct kv_applications *applications)
{
	struct json json = {.file = stdout};
	json_begin_object(&json, NULL);
	page_write_members(&json, survey->config->cluster_name, survey->members, survey->n_members);
	page_write_applications(&json, applications);
	json_end_object(&json);
	(void)putchar('\n');
}

/* Output as a table ----------------------------------------------------------------------------------- */

static void format_bytes(char text[TEXT_SIZE], uint64_t bytes)
{
	static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
	double value = (double)bytes;
	size_t unit = 0;
	while (value >= 1024 && unit + 1 < sizeof units / sizeof units[0]) {
		value /= 1024;
		unit++;
	}
	(void)snprintf(text, TEXT_SIZE, unit == 0 ? "%.0f %s" : "%.1f %s", value, units[unit]);
}

/* Returns the width of the columns that show log indexes. After a restore, an index has 13 digits. */
static int index_width(const struct survey *survey)
{
	int width = 10;
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct kv_member_status *status = &survey->members[k].status;
		int digits = survey->members[k].told ? snprintf(NULL, 0, "%" PRIu64, status->commit) : 0;
		width = digits > width ? digits : width;
	}
	return width;
}

static void print_member(const struct kv_member_status *status, const struct kv_member_status *leader, int width)
{
	char rss[TEXT_SIZE];
	char disk[TEXT_SIZE];
	char behind[TEXT_SIZE] = "-";
	char version[PAGE_VERSION_SIZE];
	page_format_version(version, status->version);
	format_bytes(rss, status->rss_bytes);
	format_bytes(disk, status->disk_bytes);
	if (leader != NULL)
		(void)snprintf(behind, sizeof behind, "%" PRIu64, page_lag(status, leader));
	printf("%6" PRIu64 "  %-13s %8s %6" PRIu64 " %*" PRIu64 " %*" PRIu64 " %*" PRIu64 " %8s %10" PRIu64
	       " %10s %10s %8s %8" PRIu64 "  %016" PRIx64 "\n",
	       status->id, raft_role_name(status->role), version, status->term, width, status->snapshot_index, width,
	       status->commit, width, status->applied, behind, status->keys, disk, rss,
	       ctl_span(status->uptime_ms).text, status->pid, status->state_hash);
}

/* Prints the members that answer raftctl but that the leader does not hear. */
static void print_unheard(const struct survey *survey)
{
	const char *separator = ", but the leader does not hear member";
	for (unsigned k = 0; k < survey->n_members; k++) {
		if (!survey->members[k].told || (page_failed_checks(&survey->members[k]) & KV_CHECK_HEARD) == 0)
			continue;
		printf("%s %" PRIu64, separator, survey->members[k].id);
		separator = ",";
	}
}

static void print_replication(const struct survey *survey, int width)
{
	bool has_head = false;
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct kv_follower *seen = survey->members[k].replication;
		char follower[TEXT_SIZE];
		if (seen == NULL)
			continue;
		if (!has_head)
			printf("\n%-21s %8s %*s %10s %8s %12s\n", "as the leader sees", "state", width, "confirmed",
			       "lag", "lag time", "last answer");
		has_head = true;
		(void)snprintf(follower, sizeof follower, "member %" PRIu64, seen->id);
		printf("  %-19s %8s %*" PRIu64 " %10" PRIu64 " %8s %8s ago\n", follower,
		       kv_follower_state_name(seen->state), width, seen->match, seen->lag_entries,
		       ctl_span(seen->lag_us / 1000u).text, ctl_span(seen->silence_us / 1000u).text);
	}
	if (survey->replication.leader_is_old && survey->n_members > 1)
		printf("\nwhether the leader hears all members is unknown: it tells that from version 0.5 on\n");
}

/* Prints the problems of all members. */
static void print_warnings(const struct survey *survey)
{
	const char *before = "\n"; /* An empty line precedes the first warning. */
	for (unsigned k = 0; k < survey->links.n; k++) {
		const struct kv_member_status *status = &survey->members[k].status;
		uint64_t failed = survey->members[k].told ? page_failed_checks(&survey->members[k]) : 0;
		uint64_t alarms = survey->members[k].told ? status->alarms : 0;
		/* A running member outside the cluster was removed, was not added yet, or has data from before a recovery. */
		if (k >= survey->n_members && survey_shows(survey, k)) {
			printf("%smember %" PRIu64 " runs, but does not belong to the cluster\n", before, status->id);
			before = "";
		}
		for (; failed != 0; failed &= failed - 1) {
			printf("%smember %" PRIu64 " is not ready: %s\n", before, status->id,
			       kv_check_text(lowest_bit(failed), true));
			before = "";
		}
		for (; alarms != 0; alarms &= alarms - 1) {
			printf("%smember %" PRIu64 ": ALARM %s: %s\n", before, status->id,
			       kv_alarm_name(lowest_bit(alarms)), kv_alarm_text(lowest_bit(alarms)));
			before = "";
		}
	}
}

/* If read_mode is lease, prints whether the leader has a valid lease now. */
static void print_lease(const struct kv_member_status *leader)
{
	if (leader->lease == 0)
		return;
	if (leader->lease_us > 0)
		printf("reads use the leader's lease, which is valid for %" PRIu64 " ms\n", leader->lease_us / 1000u);
	else
		printf("read_mode is lease, but the leader has no lease now, so each read asks a majority. Too few "
		       "members "
		       "have promised one, or a hand-over was tried in this term\n");
}

/* Prints the members whose clocks differ from the cluster's time by a second or more. */
static void print_clocks(const struct survey *survey)
{
	bool any = false;
	for (unsigned k = 0; k < survey->n_members; k++) {
		int64_t ahead_ms = (int64_t)survey->members[k].status.clock_ahead_ms;
		if (!survey->members[k].told || (ahead_ms > -1000 && ahead_ms < 1000))
			continue;
		printf("%s member %" PRIu64 " %s",
		       any ? "," : "clocks that differ from the cluster's time:", survey->members[k].id,
		       ctl_signed_span(ahead_ms).text);
		any = true;
	}
	if (any)
		printf("\n");
}

static void print_applications(const struct kv_applications *applications)
{
	if (applications->n > 0)
		printf("\n%-20s %10s %10s %10s %12s %11s  %s\n", "application", "keys", "memory", "max", "connections",
		       "requests/s", "prefix");
	for (unsigned k = 0; k < applications->n; k++) {
		const struct kv_application *row = &applications->rows[k];
		char bytes[TEXT_SIZE];
		char max[TEXT_SIZE] = "-";
		format_bytes(bytes, row->bytes);
		if (row->max != 0)
			format_bytes(max, row->max);
		printf("%-20s %10" PRIu64 " %10s %10s %12" PRIu64 " %11" PRIu64 "  %s\n", row->name, row->keys, bytes,
		       max, row->connections, row->requests_per_s, row->prefix[0] != '\0' ? row->prefix : "*");
	}
}

static void print_table(const struct survey *survey, const struct kv_applications *applications)
{
	const struct kv_member_status *leader = page_leader(survey->members, survey->n_members);
	int width = index_width(survey);
	printf("cluster %s: ", survey->config->cluster_name);
	if (leader != NULL)
		printf("leader %" PRIu64 " in term %" PRIu64, leader->id, leader->term);
	else
		printf("no leader in term %" PRIu64, page_term(survey->members, survey->n_members));
	printf(", %u of %u members reachable", survey_reachable(survey), survey->n_members);
	print_unheard(survey);
	printf("\n");
	print_level(survey, leader);
	print_clocks(survey);
	printf("\n%6s  %-13s %8s %6s %*s %*s %*s %8s %10s %10s %10s %8s %8s  %s\n", "member", "role", "version", "term",
	       width, "snapshot", width, "commit", width, "applied", "lag", "keys", "disk", "rss", "uptime", "pid",
	       "state");
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct config_member *member = survey->links.links[k].member;
		if (survey->members[k].told)
			print_member(&survey->members[k].status, leader, width);
		else
			printf("%6" PRIu64 "  %s at %s\n", member->id, survey_explain_absence(survey, k),
			       member->client);
	}
	for (unsigned k = survey->n_members; k < survey->links.n; k++)
		if (survey_shows(survey, k))
			print_member(&survey->members[k].status, NULL, width);
	print_replication(survey, width);
	print_applications(applications);
	print_warnings(survey);
	if (leader != NULL)
		print_lease(leader);
	unsigned n = survey_reachable(survey);
	switch (page_compare_copies(survey->members, survey->n_members)) {
	/* Agreement is reported only with a leader and at least two answers. Without a leader the members may have no data, and a single
	 * copy proves nothing. */
	case PAGE_COPIES_AGREE:
		if (leader == NULL || n < 2)
			break;
		if (n == survey->n_members)
			printf("\nall copies agree\n");
		else
			printf("\n%u of %u copies were compared, and agree\n", n, survey->n_members);
		break;
	case PAGE_COPIES_INCOMPARABLE:
		printf("\nthe copies could not all be compared, because some members lag. To compare them: raftctl "
		       "verify\n");
		break;
	case PAGE_COPIES_DIFFER:
		printf("\nCOPIES DIFFER: members with the same entries have different data. See: raftctl verify\n");
		break;
	}
}

int ctl_status(struct ctl *ctl)
{
	ctl->asks_bridge = ctl_needs_bridge(ctl);
	if (ctl->asks_bridge)
		return ctl->options.json
			       ? ctl_fail(CTL_FAILED,
					  "status --json needs an access key of this host. Run it as root, or "
					  "leave out --json to ask the bridge")
			       : ctl_kv(ctl);
	struct survey survey;
	struct kv_applications applications;
	int r = survey_take(ctl, &survey);
	if (r == 0)
		ask_applications(ctl, &survey, &applications);
	if (r == 0 && ctl->options.json)
		print_json(&survey, &applications);
	else if (r == 0)
		print_table(&survey, &applications);
	if (r == 0 && !ctl->options.json && ctl->options.id == 0 && !survey.refused && survey_reachable(&survey) == 0)
		printf("\nno member answers. On their hosts, 'systemctl status raft@N' shows whether they run. If they "
		       "run,\nlet this host through the packet filter there, to their client ports. If raft.conf has "
		       "old addresses,\ngive the client endpoint of a member that runs:\n"
		       "  raftctl init --from-cluster tcp://HOST:%u\n"
		       "Members also ignore a host whose raft.conf has another name in [cluster].\n",
		       port_of_clients(&ctl->config));
	int code = CTL_OK;
	if (r < 0)
		code = CTL_FAILED; /* survey_take has printed the error. */
	else if (survey_reachable(&survey) == 0)
		code = CTL_UNREACHABLE;
	else if ((ctl->options.id == 0 && page_leader(survey.members, survey.n_members) == NULL) ||
		 page_compare_copies(survey.members, survey.n_members) == PAGE_COPIES_DIFFER)
		code = CTL_NEGATIVE;
	ctl_links_close(&survey.links);
	return code;
}
