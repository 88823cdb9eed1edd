/*
 * raftctl status: asks every member for its status, and prints the replies as a table or as one JSON object.
 */
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/cluster/restart_turn.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/replay.h"
#include "daemon/raftctl/verbs/inspect/commands.h"

#include <inttypes.h>
#include <stdio.h>

#define TEXT_SIZE 32u

/* Prints the introduction and the ids of the chosen members. Prints nothing if no member is chosen. */
static void print_ids(const struct survey *survey, const char *introduction, const bool chosen[RAFT_MEMBERS_MAX])
{
	for (unsigned k = 0; k < survey->n_members; k++) {
		if (!chosen[k])
			continue;
		printf("%s %" PRIu64, introduction, survey->members[k].id);
		introduction = ",";
	}
}

/* Prints the feature level, and the members that keep it from rising. */
static void print_level(struct ctl *ctl, const struct survey *survey, uint64_t level)
{
	bool is_old[RAFT_MEMBERS_MAX] = {0}, is_missing[RAFT_MEMBERS_MAX] = {0}, holds[RAFT_MEMBERS_MAX] = {0};
	bool could_rise = false, is_supported = true;
	struct restart_turn turn;
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct status_member *member = &survey->members[k];
		is_missing[k] = !member->has_status;
		is_old[k] = member->has_status && member->status.feature_level_known <= level;
		holds[k] = member->has_status && member->status.feature_level_held != 0 && member->status.feature_level_held <= level;
		could_rise |= member->has_status && !is_old[k];
		is_supported &= member->has_status && !is_old[k] && !holds[k];
	}
	printf("feature level %" PRIu64, level);
	if (level < RAFT_LEVEL_SERVED) {
		fputs("; this release cannot serve clients at that level, see \"Come from 1.0 or 0.x\" in raft-kv-upgrading(7)", stdout);
	} else if (could_rise) {
		print_ids(survey, "; to raise it, install the newest version on member", is_old);
		print_ids(survey, "; to raise it, start member", is_missing);
	}
	print_ids(survey, "; held by feature_level_max in raft.conf of member", holds);
	if (is_supported && level >= RAFT_LEVEL_SERVED && restart_turn_read(ctl, &turn) && turn.revision != 0)
		ctl_print_text(stdout, "; held because %s", restart_turn_describe(&turn).text);
	printf("\n");
}

/* Asks the leader for the applications, because the leader's quotas apply. The list stays empty if there is no leader. */
static void ask_applications(struct ctl *ctl, const struct kv_member_status *leader, struct kv_applications *ret)
{
	ret->n = 0;
	if (leader == NULL)
		return;
	const struct kv_answer_body *answer =
		links_ask_one(&ctl->links, leader->id, KV_REQUEST_APPLICATIONS, ctl->options.timeout_ms * 1000u);
	if (answer == NULL || !kv_applications_decode(answer->data, answer->size, ret)) {
		ret->n = 0;
		ctl_warn_unread(leader->id, "applications");
	}
}

/* Returns the width of the columns that show log indexes. After a restore, an index has 13 digits. */
static int index_width(const struct survey *survey)
{
	int width = 10;
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct kv_member_status *status = &survey->members[k].status;
		int digits = survey->members[k].has_status ? snprintf(NULL, 0, "%" PRIu64, status->commit) : 0;
		width = digits > width ? digits : width;
	}
	return width;
}

static void print_member(const struct kv_member_status *status, const struct kv_member_status *leader, int width)
{
	char rss[TEXT_SIZE];
	char disk[TEXT_SIZE];
	char behind[TEXT_SIZE] = "-";
	char version[STATUS_VERSION_SIZE];
	status_format_version(version, status->version);
	ctl_format_bytes(rss, status->rss_bytes);
	ctl_format_bytes(disk, status->disk_bytes);
	if (leader != NULL)
		(void)snprintf(behind, sizeof behind, "%" PRIu64, status_lag(status, leader));
	printf("%6" PRIu64 "  %-13s %8s %6" PRIu64 " %*" PRIu64 " %*" PRIu64 " %*" PRIu64 " %8s %10" PRIu64 " %10s %10s %8s %8" PRIu64
	       "  %016" PRIx64 "\n",
	       status->id, raft_role_name(status->role), version, status->term, width, status->snapshot_index, width, status->commit, width,
	       status->applied, behind, status->keys, disk, rss, ctl_span(status->uptime_ms).text, status->pid, status->state_hash);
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
			printf("\n%-21s %8s %*s %10s %8s %12s\n", "as the leader sees", "state", width, "confirmed", "lag", "lag time",
			       "last reply");
		has_head = true;
		(void)snprintf(follower, sizeof follower, "member %" PRIu64, seen->id);
		/* A new leader does not know what a member has until that member replies. */
		char confirmed[TEXT_SIZE] = "unknown", lag[TEXT_SIZE] = "unknown";
		if (seen->match > 0) {
			(void)snprintf(confirmed, sizeof confirmed, "%" PRIu64, seen->match);
			(void)snprintf(lag, sizeof lag, "%" PRIu64, seen->lag_entries);
		}
		printf("  %-19s %8s %*s %10s %8s %8s ago\n", follower, kv_follower_state_name(seen->state), width, confirmed, lag,
		       ctl_span(seen->lag_us / 1000u).text, ctl_span(seen->silence_us / 1000u).text);
	}
}

/* Prints the problems of all members. Every set bit is visited, so that checks and alarms of newer members are shown too. */
static void print_warnings(const struct survey *survey)
{
	const char *before = "\n"; /* An empty line precedes the first warning. */
	for (unsigned k = 0; k < survey->n; k++) {
		const struct kv_member_status *status = &survey->members[k].status;
		uint64_t failed = survey->members[k].has_status ? status_failed_checks(&survey->members[k]) : 0;
		uint64_t alarms = survey->members[k].has_status ? status->alarms : 0;
		/* A running member outside the cluster was removed, was not added yet, or has data from before a recovery. */
		if (k >= survey->n_members && survey_shows(survey, k)) {
			printf("%smember %" PRIu64 " is running, but does not belong to the cluster\n", before, status->id);
			before = "";
		}
		for (; failed != 0; failed &= failed - 1) {
			printf("%smember %" PRIu64 " is not ready: %s\n", before, status->id, kv_check_text(failed & -failed, true));
			before = "";
		}
		for (; alarms != 0; alarms &= alarms - 1) {
			printf("%smember %" PRIu64 ": ALARM %s: %s\n", before, status->id, kv_alarm_name(alarms & -alarms),
			       kv_alarm_text(alarms & -alarms));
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
		printf("read_mode is lease, but the leader has no lease now, so each read asks a quorum. Too few members have granted a "
		       "lease, or a leadership transfer was tried in this term\n");
}

/* Prints the members whose clocks differ from the cluster's time by a second or more. */
static void print_clocks(const struct survey *survey)
{
	bool any = false;
	for (unsigned k = 0; k < survey->n_members; k++) {
		int64_t ahead_ms = (int64_t)survey->members[k].status.clock_ahead_ms;
		if (!survey->members[k].has_status || (ahead_ms > -1000 && ahead_ms < 1000))
			continue;
		printf("%s member %" PRIu64 " %s", any ? "," : "clocks that differ from the cluster's time:", survey->members[k].id,
		       ctl_signed_span(ahead_ms).text);
		any = true;
	}
	if (any)
		printf("\n");
}

/* Prints the election timeouts that slowness has extended. */
static void print_timeouts(const struct survey *survey, uint64_t configured_ms)
{
	bool any = false;
	for (unsigned k = 0; k < survey->n_members; k++) {
		uint64_t timeout_ms = survey->members[k].status.election_timeout_us / 1000U;
		if (!survey->members[k].has_status || timeout_ms <= configured_ms)
			continue;
		if (!any)
			printf("election timeouts in effect above election_timeout_min_ms = %" PRIu64 ":", configured_ms);
		printf("%s member %" PRIu64 " %" PRIu64 " ms", any ? "," : "", survey->members[k].id, timeout_ms);
		any = true;
	}
	if (any)
		printf("\n");
}

static void print_applications(const struct kv_applications *applications)
{
	if (applications->n > 0)
		printf("\n%-20s %10s %10s %10s %12s %11s  %s\n", "application", "keys", "used", "max", "connections", "requests/s",
		       "prefix");
	for (unsigned k = 0; k < applications->n; k++) {
		const struct kv_application *row = &applications->rows[k];
		char bytes[TEXT_SIZE];
		char max[TEXT_SIZE] = "-";
		ctl_format_bytes(bytes, row->bytes);
		if (row->max != 0)
			ctl_format_bytes(max, row->max);
		ctl_print_text(stdout, "%-20s %10" PRIu64 " %10s %10s %12" PRIu64 " %11" PRIu64 "  %s\n", row->name, row->keys, bytes, max,
			       row->connections, row->requests_per_s, row->prefix[0] != '\0' ? row->prefix : "*");
	}
}

/* Prints the leader, or why none is shown. "No leader" is reserved for members that have data and know of no leader. */
static void print_headline(const struct config *config, const struct survey *survey)
{
	const struct kv_member_status *informed = status_find_informed(survey->members, survey->n_members);
	uint64_t term = status_term(survey->members, survey->n_members);
	unsigned n_reachable = survey_reachable(survey);
	bool is_unheard[RAFT_MEMBERS_MAX] = {0};
	printf("cluster %s: ", config->cluster_name);
	if (survey->leader != NULL)
		printf("leader %" PRIu64 " in term %" PRIu64, survey->leader->id, term);
	else if (n_reachable == 0)
		printf("cannot ask any member, state unknown");
	else if (informed != NULL && survey->n_members == 1 && survey->is_leader_confirmed[0])
		printf("the leader was not asked (member %" PRIu64 " in term %" PRIu64 ")", informed->leader, term);
	else if (informed != NULL)
		printf("cannot ask the leader (member %" PRIu64 " in term %" PRIu64 "), which may have failed", informed->leader, term);
	else if (term == 0)
		printf("%s", n_reachable < survey->n_members ? "no leader is known (cannot ask any member that has data)"
							     : "no leader, because no member has data yet");
	else
		printf("no leader in term %" PRIu64, term);
	printf(", %u of %u members reachable", n_reachable, survey->n_members);
	for (unsigned k = 0; k < survey->n_members; k++)
		is_unheard[k] = survey->members[k].has_status && (status_failed_checks(&survey->members[k]) & KV_CHECK_HEARD) != 0;
	print_ids(survey, ", but the leader does not hear member", is_unheard);
	printf("\n");
}

static void print_tolerance(const struct survey *survey)
{
	const struct status_quorum quorum = status_count_quorum(survey->members, survey->n_members);
	if (quorum.tolerated < 0)
		return;
	if (quorum.voters < 3)
		printf("no failure is tolerated: the cluster has %u voter%s, and needs three to survive the loss of one\n", quorum.voters,
		       quorum.voters == 1 ? "" : "s");
	else if (quorum.tolerated == 0)
		printf("no further failure is tolerated: %u of %u voters are healthy\n", quorum.healthy, quorum.voters);
	else
		printf("%d failure%s tolerated: %u of %u voters are healthy\n", quorum.tolerated, quorum.tolerated == 1 ? " is" : "s are",
		       quorum.healthy, quorum.voters);
}

static void print_history(struct history_point oldest, uint64_t now_ms)
{
	uint64_t age_ms = now_ms > oldest.time_ms ? now_ms - oldest.time_ms : 0;
	if (oldest.revision == 0)
		printf("the history reaches back to the creation of the cluster\n");
	else if (oldest.time_ms == 0)
		printf("the history reaches back to revision %" PRIu64 "; root on a member's host also sees its time\n", oldest.revision);
	else
		printf("the history reaches back %s, to revision %" PRIu64 " (%s)\n", ctl_span(age_ms).text, oldest.revision,
		       date_format(oldest.time_ms).text);
}

/* Returns the oldest revision after which every watch can start. A watch reads from any member, so another member's history extends the
 * leader's if the two overlap. */
static uint64_t find_watch_reach(const struct survey *survey)
{
	uint64_t revision = survey->leader->watch_reach;
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct kv_member_status *status = &survey->members[k].status;
		if (survey->members[k].has_status && status->applied >= survey->leader->watch_reach && status->watch_reach < revision)
			revision = status->watch_reach;
	}
	return revision;
}

static void print_reach(struct ctl *ctl, const struct survey *survey)
{
	const struct history_point oldest = replay_find_base(ctl, survey);
	const uint64_t watch_reach = find_watch_reach(survey);
	print_history(oldest, survey->leader->time_ms);
	if (watch_reach > oldest.revision)
		printf("watches and the checks of imports reach back only to revision %" PRIu64
		       "; see raft-kv-export(7), \"How far the history reaches\"\n",
		       watch_reach);
}

static void write_reach(struct ctl *ctl, const struct survey *survey, struct json *json)
{
	const struct history_point oldest = replay_find_base(ctl, survey);
	json_begin_object(json, "history");
	json_u64(json, "oldest_revision", oldest.revision);
	json_u64_or_null(json, "oldest_time_ms", oldest.time_ms != 0, oldest.time_ms);
	json_end_object(json);
	json_u64(json, "oldest_watch_revision", find_watch_reach(survey));
}

static void print_table(struct ctl *ctl, const struct survey *survey, const struct kv_applications *applications)
{
	const struct config *config = &ctl->config;
	const struct kv_member_status *leader = survey->leader;
	int width = index_width(survey);
	print_headline(config, survey);
	print_tolerance(survey);
	if (leader != NULL)
		print_level(ctl, survey, leader->feature_level);
	print_clocks(survey);
	print_timeouts(survey, config->election_timeout_min_ms);
	if (leader != NULL)
		print_reach(ctl, survey);
	printf("\n%6s  %-13s %8s %6s %*s %*s %*s %8s %10s %10s %10s %8s %8s  %s\n", "member", "role", "version", "term", width, "snapshot",
	       width, "commit", width, "applied", "lag", "keys", "disk", "rss", "uptime", "pid", "state");
	for (unsigned k = 0; k < survey->n; k++) {
		const struct status_member *member = &survey->members[k];
		if (member->has_status)
			print_member(&member->status, k < survey->n_members ? leader : NULL, width);
		else if (k < survey->n_members)
			printf("%6" PRIu64 "  %s at %s\n", member->id, survey_explain_absence(survey, k), member->client);
	}
	print_replication(survey, width);
	print_applications(applications);
	print_warnings(survey);
	if (leader != NULL)
		print_lease(leader);
	unsigned n = survey_reachable(survey);
	switch (status_compare_copies(survey->members, survey->n_members)) {
	/* Agreement is reported only with a leader and at least two replies. Without a leader the members may have no data, and a single
	 * copy proves nothing. */
	case STATUS_COPIES_AGREE:
		if (leader == NULL || n < 2)
			break;
		if (n == survey->n_members)
			printf("\nall copies agree\n");
		else
			printf("\n%u of %u copies were compared, and agree\n", n, survey->n_members);
		break;
	case STATUS_COPIES_INCOMPARABLE:
		printf("\nthe members are at different entries, which is normal while clients write. To compare their copies: raftctl "
		       "verify\n");
		break;
	case STATUS_COPIES_DIFFER:
		printf("\nCOPIES DIFFER: members with the same entries have different data. See: raftctl verify\n");
		break;
	}
}

/* Says what to do if no member responds, or if no member that responds has ever seen a cluster. */
static void advise(const struct ctl *ctl, const struct survey *survey)
{
	bool has_data = false;
	unsigned n = survey_reachable(survey);
	for (unsigned k = 0; k < survey->n; k++)
		has_data |= survey->members[k].status.term != 0 || survey->members[k].status.last != 0;
	if (n == 0 && links_count_refused(&ctl->links) == 0)
		printf("\nno member responds. On their hosts, 'systemctl status raft@N' shows whether they are running. If they are,\nopen "
		       "their client ports for this host in their firewalls. If raft.conf has old addresses,\ngive the client endpoint of "
		       "a running member:\n"
		       "  raftctl init --from-cluster tcp://HOST:%u\n"
		       "Members also ignore a host whose raft.conf has another name in [cluster].\n",
		       port_of_clients(&ctl->config));
	const struct status_quorum quorum = status_count_quorum(survey->members, survey->n_members);
	bool has_leader = status_find_informed(survey->members, survey->n_members) != NULL;
	if (has_leader && survey->leader == NULL)
		printf("\nthe last known leader does not reply to this host. If it has failed, the other members notice that within\n"
		       "seconds. If they go on naming it, check the firewall of its client port, and the credentials of this host.\n");
	if (n > 0 && has_data && !has_leader && quorum.reachable <= (quorum.voters > 0 ? quorum.voters : survey->n_members) / 2)
		printf("\na leader needs a quorum, which is more than half of the voters. Start the missing members, or repair the "
		       "network.\n"
		       "If they are lost for good, see \"Recover from quorum loss\" in raft-kv-recovery(7).\n");
	(void)fflush(stdout); /* The table must appear before the advice. */
	if (n > 0 && !has_data && ctl->config.bootstrap == 0)
		ctl_note("no member that responds has data, and with bootstrap = no they wait for a leader. Start the other members. If "
			 "raft.conf does not list them, stop the member on this host, and run 'raftctl rejoin'. If all data are lost, see "
			 "\"Restore a backup\" in raft-kv-recovery(7)");
	else if (n > 0 && !has_data)
		ctl_note("no member that responds has data. A new cluster bootstraps when all members in raft.conf are running and reach "
			 "each other. %s",
			 n < survey->n_members ? "Start the missing members. To bootstrap without them, and only if this cluster has "
						 "never run: raftctl bootstrap --id N"
					       : "If this lasts, compare raft.conf on all hosts, open the peer ports in their firewalls, "
						 "and see: journalctl -u 'raft@*'");
}

/* Prints the bridge's status line for each member unchanged. */
static int print_lines(struct line_client *client)
{
	bool has_leader = false, has_reply = false;
	const struct reply_line *line = line_client_ask(client, LINE_REQUEST("status"));
	if (line != NULL && line->kind == REPLY_ERROR)
		return line_client_report(client, line);
	for (; line != NULL && line->kind == REPLY_MEMBER; line = line_client_read_next(client)) {
		has_leader |= line_word_is(&line->value, "leader");
		has_reply |= !line_word_is(&line->value, "silent") && !line_word_is(&line->value, "unreachable");
		puts(client->connection.last_line);
	}
	if (line == NULL)
		return client->exit_code;
	return has_leader ? CTL_OK : has_reply ? CTL_NEGATIVE : CTL_UNREACHABLE;
}

static int ask_bridge(struct ctl *ctl)
{
	if (ctl->options.json)
		return ctl_fail(CTL_FAILED, "status --json needs a credential of this host. Run it as root without --socket, or "
					    "leave out --json to ask the bridge");
	if (ctl->options.id != 0)
		return line_client_reject_id();
	CLEANUP(line_client_fini) struct line_client client;
	line_client_init(&client, ctl, false);
	return print_lines(&client);
}

int ctl_status(struct ctl *ctl)
{
	ctl->asks_bridge = ctl_needs_bridge(ctl);
	if (ctl->asks_bridge)
		return ask_bridge(ctl);
	struct survey survey;
	struct kv_applications applications;
	if (survey_take(ctl, &survey) != CTL_OK)
		return CTL_FAILED;
	ask_applications(ctl, survey.leader, &applications);
	if (ctl->options.json) {
		struct json json = ctl_json_begin();
		status_write_members(&json, ctl->config.cluster_name, survey.members, survey.n_members);
		status_write_applications(&json, &applications);
		if (survey.leader != NULL)
			write_reach(ctl, &survey, &json);
		ctl_json_end(&json);
	} else {
		print_table(ctl, &survey, &applications);
	}
	if (!ctl->options.json && ctl->options.id == 0)
		advise(ctl, &survey);
	if (survey_reachable(&survey) == 0)
		return CTL_UNREACHABLE;
	bool differ = status_compare_copies(survey.members, survey.n_members) == STATUS_COPIES_DIFFER;
	return differ || (ctl->options.id == 0 && survey.leader == NULL) ? CTL_NEGATIVE : CTL_OK;
}
