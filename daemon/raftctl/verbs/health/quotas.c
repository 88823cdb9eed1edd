/* Checks the quotas of the members for `raftctl health`. */
#include "daemon/raftctl/verbs/health/quotas.h"

#include "kv/protocol/applications.h"
#include "kv/store/lease_owners.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define FULL_PERCENT 95U
#define MANY_LEASES_PERCENT 80U /* These limits cannot be raised, so the warning comes earlier. */

/* A source has the applications that one member knows, or those in the raft.conf of this host. */
struct source {
	uint64_t id; /* 0: this host */
	struct kv_applications applications;
};

/* This host comes first, and the members follow. */
struct sources {
	unsigned n;
	struct source all[1 + RAFT_MEMBERS_MAX];
	const struct source *leader; /* NULL: no leader has replied */
	struct kv_app_table table;
};

/* Returns the quota that the cluster's table has under this name, or 0. */
static uint64_t replicated_quota(const struct sources *sources, const char *name)
{
	const struct kv_app *app = kv_app_table_find(&sources->table, name);
	return app != NULL ? app->quota : 0;
}

static void fetch_table(struct ctl *ctl, const struct survey *survey, struct sources *sources)
{
	if (survey->leader == NULL || survey->leader->feature_level < RAFT_LEVEL_SERVED)
		return;
	const struct kv_answer_body *answer =
		links_ask_one(&ctl->links, survey->leader->id, KV_REQUEST_APP_TABLE, ctl->options.timeout_ms * UINT64_C(1000));
	if (answer == NULL || !kv_app_table_decode(answer->data, answer->size, &sources->table))
		ctl_warn_unread(survey->leader->id, "applications");
}

static void gather(struct ctl *ctl, const struct survey *survey, struct sources *sources)
{
	sources->n = 1;
	for (unsigned k = 0; k < ctl->config.n_sockets; k++) {
		const struct config_socket *socket = &ctl->config.sockets[k];
		kv_applications_add(&sources->all[0].applications, socket->name, socket->prefix)->max = socket->max;
	}
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct status_member *member = &survey->members[k];
		struct source *source = &sources->all[sources->n];
		if (!member->has_status)
			continue;
		source->id = member->id;
		const struct kv_answer_body *answer =
			links_ask_one(&ctl->links, member->id, KV_REQUEST_APPLICATIONS, ctl->options.timeout_ms * UINT64_C(1000));
		if (answer == NULL || !kv_applications_decode(answer->data, answer->size, &source->applications)) {
			ctl_warn_unread(member->id, "quotas");
			continue;
		}
		if (survey->leader != NULL && survey->leader->id == member->id)
			sources->leader = source;
		sources->n++;
	}
}

/* Returns the application with this name if it has a quota, and otherwise NULL. */
static const struct kv_application *find_quota(const struct source *source, const char *name)
{
	for (unsigned k = 0; k < source->applications.n; k++)
		if (source->applications.rows[k].max != 0 && strcmp(source->applications.rows[k].name, name) == 0)
			return &source->applications.rows[k];
	return NULL;
}

/* Returns the quota from the first source that has one with this name. The members are compared with it. */
static const struct kv_application *find_reference(const struct sources *sources, const char *name)
{
	const struct kv_application *quota = NULL;
	for (unsigned k = 0; k < sources->n && quota == NULL; k++)
		quota = find_quota(&sources->all[k], name);
	return quota;
}

/* Lists the members that lack the quota, or have it with another prefix or size. Returns their number. */
static unsigned list_others(const struct sources *sources, const struct kv_application *quota, uint64_t ret_ids[RAFT_MEMBERS_MAX])
{
	unsigned n = 0;
	for (unsigned k = 1; k < sources->n; k++) {
		const struct kv_application *own = find_quota(&sources->all[k], quota->name);
		if (own == NULL || own->max != quota->max || strcmp(own->prefix, quota->prefix) != 0)
			ret_ids[n++] = sources->all[k].id;
	}
	return n;
}

static void print_difference(const struct source *source, const struct kv_application *quota, const uint64_t *ids, unsigned n)
{
	printf("quotas: [!]differ: [socket %s] has max = %" PRIu64 " on ", quota->name, quota->max);
	if (source->id == 0)
		printf("this host");
	else
		printf("member %" PRIu64, source->id);
	printf(", but not in the settings of member%s", n > 1 ? "s" : "");
	for (unsigned k = 0; k < n; k++)
		printf("%s %" PRIu64, k > 0 ? "," : "", ids[k]);
	puts("; only the leader's quota is enforced, so give all members the same section and reload them");
}

static void report_differences(const struct sources *sources, struct json *json)
{
	uint64_t ids[RAFT_MEMBERS_MAX];
	for (const struct source *source = sources->all; source < sources->all + sources->n; source++) {
		for (unsigned k = 0; k < source->applications.n; k++) {
			const struct kv_application *quota = &source->applications.rows[k];
			uint64_t replicated = replicated_quota(sources, quota->name);
			if (replicated != 0 && replicated <= quota->max)
				continue; /* Every leader enforces this quota or a lower one. */
			unsigned n = find_reference(sources, quota->name) == quota ? list_others(sources, quota, ids) : 0;
			if (n > 0 && json != NULL)
				json_string(json, NULL, quota->name);
			else if (n > 0)
				print_difference(source, quota, ids, n);
		}
	}
}

/* The usage is the leader's. If the leader lacks a quota, the application is measured against the quota of another source. */
static void report_full(const struct sources *sources, struct json *json)
{
	for (unsigned k = 0; sources->leader != NULL && k < sources->leader->applications.n; k++) {
		const struct kv_application *usage = &sources->leader->applications.rows[k];
		const struct kv_application *quota = usage->max != 0 ? usage : find_reference(sources, usage->name);
		uint64_t percent = quota != NULL ? usage->bytes * 100 / quota->max : 0;
		if (percent >= FULL_PERCENT && json != NULL)
			json_string(json, NULL, usage->name);
		else if (percent >= FULL_PERCENT && replicated_quota(sources, usage->name) == quota->max)
			printf("quotas: [!]full: %s uses %" PRIu64
			       " %% of its quota; delete keys, or run 'raftctl app set %s --quota SIZE' on a member's host\n",
			       usage->name, percent, usage->name);
		else if (percent >= FULL_PERCENT)
			printf("quotas: [!]full: %s uses %" PRIu64
			       " %% of its quota; delete keys, or raise max in [socket %s] on all members and reload them\n",
			       usage->name, percent, usage->name);
	}
}

static const char *name_of_owner(const struct sources *sources, uint64_t owner)
{
	for (const struct source *source = sources->all; source < sources->all + sources->n; source++) {
		for (unsigned k = 0; k < source->applications.n; k++) {
			const char *name = source->applications.rows[k].name;
			if (kv_lease_owner_id(name, strlen(name)) == owner)
				return name;
		}
	}
	return "an application that was removed, or is defined on another host,";
}

static void report_leases(const struct sources *sources, const struct kv_member_status *leader, struct json *json)
{
	static const char find_leak[] = "look for leaked ones with 'raftctl lease list'";
	if (leader == NULL)
		return;
	const struct lease_usage {
		const char *key, *user, *what, *advice;
		uint64_t count;
		unsigned max;
	} limits[] = {
		{"application", name_of_owner(sources, leader->top_app_hash), "leases and sessions", find_leak, leader->top_app_leases,
		 KV_APP_LEASES_MAX},
		{"cluster", "the cluster", "leases and sessions", find_leak, leader->client_leases, KV_CLIENT_LEASES_MAX},
		{"delays", "the cluster", "lock-delays", "let clients reuse their sessions", leader->lease_delays, KV_LEASE_DELAYS_MAX},
		{"bridges", "the cluster", "leases of bridges", "hold keys on fewer hosts", leader->leases, KV_LEASES_MAX},
	};
	for (const struct lease_usage *usage = limits; usage < limits + (sizeof limits / sizeof *limits); usage++) {
		if (usage->count * 100 / usage->max < MANY_LEASES_PERCENT)
			continue;
		if (json != NULL)
			json_string(json, NULL, usage->key);
		else
			printf("quotas: [!]leases: %s has %" PRIu64 " of at most %u %s; %s\n", usage->user, usage->count, usage->max,
			       usage->what, usage->advice);
	}
}

void quotas_report(struct ctl *ctl, const struct survey *survey, struct json *json)
{
	static struct sources sources; /* too large for the stack */
	memset(&sources, 0, sizeof sources);
	gather(ctl, survey, &sources);
	fetch_table(ctl, survey, &sources);
	if (json == NULL) {
		report_differences(&sources, NULL);
		report_full(&sources, NULL);
		report_leases(&sources, survey->leader, NULL);
		return;
	}
	json_begin_array(json, "quotas_differ");
	report_differences(&sources, json);
	json_end_array(json);
	json_begin_array(json, "quotas_full");
	report_full(&sources, json);
	json_end_array(json);
	json_begin_array(json, "lease_limits");
	report_leases(&sources, survey->leader, json);
	json_end_array(json);
}
