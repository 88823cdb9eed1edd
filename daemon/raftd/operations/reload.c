#include "daemon/raftd/operations/reload.h"

#include "common/base/clock.h"
#include "common/transport/member_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>

/* The messages that a reload collects. */
struct report {
	const struct member *member;
	char *text; /* the reply to the operator */
	char later[RELOAD_TEXT_SIZE];
	char members[RELOAD_TEXT_SIZE]; /* members whose addresses in the log differ from those in the file */
};

static void add_text(char text[RELOAD_TEXT_SIZE], const char *separator, const char *what)
{
	size_t used = strlen(text);
	(void)snprintf(text + used, RELOAD_TEXT_SIZE - used, "%s%s", used > 0 ? separator : "", what); /* truncation is acceptable */
}

static void report_error(void *arg, const char *line)
{
	struct report *report = arg;
	service_log(LOG_ERR, "config", "%s", line);
	add_text(report->text, "\n", line);
}

static bool is_socket(const char *name)
{
	return strncmp(name, "[socket ", strlen("[socket ")) == 0;
}

/* Returns true for settings that only raft-bridge reads. Members reload all of a socket's settings that they use. */
static bool is_for_bridge(const char *name)
{
	return strncmp(name, "[bridge]", strlen("[bridge]")) == 0 || (is_socket(name) && !config_reloads(CONFIG_RAFTD, name));
}

/* Returns true for settings that this member uses. The [member] sections of other members are excluded, because their addresses come
 * from the log. */
static bool is_ours(const struct member *member, const char *name)
{
	char own[64];
	(void)snprintf(own, sizeof own, "[member %llu]", (unsigned long long)member->own->id);
	if (strncmp(name, "[member ", strlen("[member ")) == 0)
		return strncmp(name, own, strlen(own)) == 0;
	return !is_for_bridge(name);
}

static void classify_change(void *arg, const char *name)
{
	struct report *report = arg;
	bool now = false;
	bool bootstrapped = !report->member->status.blank;
	if (is_for_bridge(name) || (bootstrapped && !is_ours(report->member, name)))
		return;
	now = !is_ours(report->member, name); /* other members' addresses can be reloaded until the cluster has bootstrapped */
	now |= config_reloads(CONFIG_RAFTD, name);
	if (now && report->text[0] == '\0')
		(void)snprintf(report->text, RELOAD_TEXT_SIZE, "reloaded %s", name);
	else if (now)
		add_text(report->text, ", ", name);
	else
		add_text(report->later, ", ", name);
}

/* Copies the other members' addresses, because the status line shows the address of a missing member. */
static void apply_addresses(struct reload *reload, const struct config *config)
{
	for (unsigned k = 0; k < reload->member->config->n_members; k++) {
		struct config_member *member = &reload->member->config->members[k];
		const struct config_member *listed = config_find_member(config, member->id);
		if (listed == NULL || member == reload->member->own)
			continue;
		memcpy(member->peer, listed->peer, sizeof member->peer);
		memcpy(member->client, listed->client, sizeof member->client);
	}
	reload->manager->told = (struct manager_status){0}; /* forces a new status line */
}

static void apply_settings(struct reload *reload, const struct config *config)
{
	config_reload(CONFIG_RAFTD, reload->member->config, config);
	if (!applications_configure(reload->applications, reload->member->config))
		service_log(LOG_ERR, "reload-failed", "the quotas were not reloaded: out of memory");
	limit_configure(reload->limit);
	replicator_set_feature_level_max(reload->member->replicator, config->feature_level_max);
	service_set_level((int)config->log_level);
	replicator_set_snapshot_limits(reload->member->replicator, config->snapshot_log_size, config->snapshot_log_percent);
}

/* Applies the other members' addresses from the file if the cluster has not bootstrapped yet. Afterwards the addresses come from the log,
 * so differences are only reported. */
static void reload_members(struct reload *reload, const struct config *config, struct report *report)
{
	struct replicator_membership membership = {0};
	replicator_get_membership(reload->member->replicator, &membership);
	if (membership.index == 0) {
		int r = replicator_reload_members(reload->member->replicator, reload->member->config_path);
		if (r != 0)
			service_log(LOG_WARNING, "reload-failed", "the members' addresses were not reloaded: %s",
				    replicator_result_name(r));
		else
			apply_addresses(reload, config);
		return;
	}
	for (unsigned k = 0; k < membership.n_members; k++) {
		const struct replicator_member *member = &membership.members[k];
		const struct config_member *listed = config_find_member(config, member->id);
		char name[64];
		if (listed == NULL || member->id == reload->member->own->id ||
		    (strcmp(listed->peer, member->peer) == 0 && strcmp(listed->client, member->client) == 0))
			continue;
		(void)snprintf(name, sizeof name, "[member %llu]", (unsigned long long)member->id);
		add_text(report->members, ", ", name);
	}
}

/* Reports the members whose addresses in the file are ignored, in the reply and in the journal. */
static void report_ignored_members(const struct reload *reload, struct report *report)
{
	struct service_fields fields = member_log_fields(reload->member);
	char *text = report->text;
	if (report->members[0] == '\0')
		return;
	service_log_fields(LOG_WARNING, "configuration-differs", &fields,
			   "%s: the addresses of %s differ from those in the cluster's log and are ignored; see \"Change the address "
			   "of a host\" in raft-kv-operations(7)",
			   reload->member->config_path, report->members);
	add_text(text, "\n", "not used, because only 'raftctl member move' changes addresses: ");
	add_text(text, "", report->members);
}

/* Applies a valid new configuration, and reports the changes that need a restart. */
static void apply(struct reload *reload, const struct config *config, struct report *report)
{
	struct service_fields fields = member_log_fields(reload->member);
	char *text = report->text;
	config_compare(reload->member->config, config, classify_change, report);
	apply_settings(reload, config);
	reload_members(reload, config, report);
	if (text[0] == '\0' && report->later[0] == '\0' && report->members[0] == '\0')
		add_text(text, "", access_explain_reload(reload->access));
	if (text[0] != '\0')
		service_log_fields(LOG_NOTICE, "reloaded", &fields, "%s: %s", reload->member->config_path, text);
	report_ignored_members(reload, report);
	if (report->later[0] == '\0')
		return;
	service_log_fields(LOG_WARNING, "restart-needed", &fields, "%s: these changes need a restart of this member: %s",
			   reload->member->config_path, report->later);
	add_text(text, "\n", "needs a restart: ");
	add_text(text, "", report->later);
}

/* Reloads authorized_keys. This runs before the configuration is applied, so that an error in that file leaves both the keys and the
 * configuration unchanged. */
static bool reload_keys(struct reload *reload, struct report *report)
{
	char *rest = NULL, message[REPLICATOR_MESSAGE_MAX];
	bool good = access_reload(reload->access, message);
	for (char *line = good ? NULL : strtok_r(message, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
		report_error(report, line);
	return good;
}

bool reload_now(struct reload *reload, char ret_text[RELOAD_TEXT_SIZE])
{
	struct config *config = calloc(1, sizeof *config);
	struct report report = {.member = reload->member, .text = ret_text};
	ret_text[0] = '\0';
	service_notify_reloading();
	bool good = config != NULL && config_read(reload->member->config_path, config, report_error, &report) == 0;
	bool keys_good = good && reload_keys(reload, &report);
	if (keys_good)
		apply(reload, config, &report);
	else
		service_log(LOG_ERR, "reload-failed", "%s has errors, so this member keeps its current configuration and credentials",
			    good ? "authorized_keys" : reload->member->config_path);
	service_notify_ready();
	free(config);
	return keys_good;
}

/* Until the cluster has bootstrapped, every member reloads raft.conf automatically when the file changes. The file is then the only source
 * of addresses, and a corrected address often has to reach members on other hosts. */
void reload_tick(struct reload *reload)
{
	char text[RELOAD_TEXT_SIZE];
	if (reload->member->status.blank && !reload->member->transfers_leadership &&
	    config_watch_changed(&reload->file, reload->member->config_path, clock_ms(CLOCK_MONOTONIC)))
		(void)reload_now(reload, text); /* the result is not needed, because reload_now logs it */
}

/* The next start --------------------------------------------------------------------------------------- */

/* Returns a number that changes whenever the file changes. */
static uint64_t stamp_file(const char *path)
{
	struct stat file;
	if (path == NULL || stat(path, &file) != 0)
		return 1;
	return (uint64_t)file.st_ctim.tv_sec * 1000000000u + (uint64_t)file.st_ctim.tv_nsec + (uint64_t)file.st_size;
}

static uint64_t stamp_files(const struct reload *reload)
{
	char own_key[48], path[KEY_PATH_SIZE];
	const char *const names[] = {"authorized_keys", "private/cluster.key", own_key};
	uint64_t stamp = stamp_file(reload->member->config_path);
	(void)snprintf(own_key, sizeof own_key, "private/member-%llu.key", (unsigned long long)reload->member->own->id);
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		stamp = stamp * 31u + stamp_file(key_path(reload->member->config_path, names[k], path));
	return stamp;
}

struct attempt {
	struct config config;
	char why[REPLICATOR_MESSAGE_MAX];
};

static void keep_error(void *arg, const char *line)
{
	struct attempt *attempt = arg;
	(void)snprintf(attempt->why, sizeof attempt->why, "%s", line);
}

static bool can_start(const struct reload *reload, struct attempt *attempt)
{
	struct member_keys *keys = NULL;
	if (config_read(reload->member->config_path, &attempt->config, keep_error, attempt) != 0)
		return false;
	if (config_find_member(&attempt->config, reload->member->own->id) == NULL) {
		keep_error(attempt, "raft.conf has no section for it");
		return false;
	}
	const struct member_key_source files = {.config_path = reload->member->config_path};
	int r = member_keys_new(&files, &attempt->config, reload->member->own->id, 1u << KEY_MEMBER, &keys, attempt->why);
	member_keys_free(keys);
	return r == 0 && member_keys_check_ports(&attempt->config, reload->member->own->id, false, attempt->why);
}

bool reload_could_start_again(struct reload *reload)
{
	uint64_t stamp = stamp_files(reload);
	struct attempt *attempt = stamp != reload->checked_stamp ? calloc(1, sizeof *attempt) : NULL;
	if (attempt == NULL)
		return reload->could_start;
	reload->checked_stamp = stamp;
	reload->could_start = can_start(reload, attempt);
	if (!reload->could_start)
		service_log(LOG_WARNING, "next-start", "this member could not start again: %s", attempt->why);
	free(attempt);
	return reload->could_start;
}
