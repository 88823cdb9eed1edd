/*
 * What the service manager is told: how far a start has come, the status line, that the loop turns; and what it asks:
 * to read the configuration again. main.c has the signals and calls this. What this must not know: clients, the disk.
 */
#include "daemon/server.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/service/service.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* Commit indexes and answering members change all the time; roles are told at once. */
#define STATUS_INTERVAL_US 1000000u
/* A start that reads on gets this much more time, again and again. */
#define START_EXTEND_US 60000000u
#define START_INTERVAL_US 1000000u
/* An election takes well below a second: whoever hears of no leader for so long should look. */
#define NO_LEADER_US 5000000u

struct service_fields server_log_fields(const struct server *server)
{
	return (struct service_fields){.term = server->status.term,
				       .role = raft_role_name(server->status.role),
				       .leader = server->status.leader,
				       .index = server->status.commit};
}

/* Starting --------------------------------------------------------------------------------------------- */

void server_machine_starting(void *arg, uint64_t read_bytes, uint64_t bytes_max)
{
	static const uint64_t mib = 1024 * 1024;
	struct server *server = arg;
	uint64_t now = clock_us(CLOCK_MONOTONIC);
	if (server->told.at_us != 0 && now - server->told.at_us < START_INTERVAL_US)
		return;
	server->told.at_us = now;
	service_notify_extend_us(START_EXTEND_US);
	service_watchdog_ping(); /* the unit counts as started already when this start had to wait */
	service_notify_status("reading the log: %llu of at most %llu MiB", (unsigned long long)(read_bytes / mib),
			      (unsigned long long)(bytes_max / mib));
}

/* The status line -------------------------------------------------------------------------------------- */

/* Voters that answer this leader, or are connected to one that is none; itself included. */
static unsigned count_answering(const struct server *server)
{
	const struct replicator_status *status = &server->status;
	uint64_t limit_us = (uint64_t)server->config->election_timeout_max_ms * 1000u;
	unsigned n = status->voter ? 1 : 0;
	for (unsigned k = 0; k < status->n_peers; k++) {
		const struct replicator_peer_status *peer = &status->peers[k];
		n += peer->voter && (status->role == RAFT_LEADER ? peer->silent_us <= limit_us : peer->connected);
	}
	return n;
}

static void write_status(const struct server *server, const struct server_told *told)
{
	unsigned long long term = told->term, commit = told->commit;
	unsigned quorum = told->n_voters / 2 + 1;
	const char *loopback = server->loopback_host[0] != '\0' ? "; other hosts cannot reach it, see the journal" : "";
	const struct config_member *missing = config_find_member(server->config, told->missing);
	char notice[80] = "";
	if (told->former)
		(void)snprintf(notice, sizeof notice,
			       "; refuses requests: the cluster was recovered without it, see the journal");
	else if (told->duplicate != 0)
		(void)snprintf(notice, sizeof notice, "; two processes run as member %llu, see the journal",
			       (unsigned long long)told->duplicate);
	if (told->blank && missing != NULL)
		service_notify_status("no cluster yet: member %llu at %s was not heard%s",
				      (unsigned long long)missing->id, missing->peer, loopback);
	else if (told->blank)
		service_notify_status("waiting for the cluster to be founded, %u members configured%s",
				      server->config->n_members, loopback);
	else if (told->role == RAFT_LEADER)
		service_notify_status("leader of %u, term %llu, commit %llu, %u of %u voters answer%s", told->n_voters,
				      term, commit, told->n_answering, told->n_voters, notice);
	else if (told->leader != 0)
		service_notify_status("%s of %u, term %llu, commit %llu, leader %llu%s", raft_role_name(told->role),
				      told->n_voters, term, commit, (unsigned long long)told->leader, notice);
	else
		service_notify_status(
			"%s of %u, term %llu, commit %llu, no leader: %u of %u voters connected, %u needed%s%s",
			raft_role_name(told->role), told->n_voters, term, commit, told->n_answering, told->n_voters,
			quorum, loopback, notice);
}

/* Later changes come with the timer: one line a second at most, and none while nothing changes. */
static void tell_later(struct server *server, uint64_t wait_us)
{
	struct timeval wait = {.tv_sec = (time_t)(wait_us / 1000000u), .tv_usec = (suseconds_t)(wait_us % 1000000u)};
	if (server->status_event != NULL && !event_pending(server->status_event, EV_TIMEOUT, NULL))
		(void)event_add(server->status_event, &wait); /* an event that was added once can be added again */
}

void server_tell_status(struct server *server)
{
	const struct replicator_status *status = &server->status;
	struct server_told *told = &server->told;
	struct server_told now = {
		.role = status->role,
		.blank = status->blank,
		.n_voters = status->n_voters,
		.n_answering = status->role == RAFT_LEADER || status->leader == 0 ? count_answering(server) : 0,
		.leader = status->leader,
		.term = status->term,
		.commit = status->commit,
		.missing = status->missing,
		.duplicate = status->duplicate,
		.former = status->former,
		.at_us = told->at_us};
	if (memcmp(&now, told, sizeof now) == 0)
		return;
	bool at_once = now.role != told->role || now.leader != told->leader || now.blank != told->blank;
	now.at_us = clock_us(CLOCK_MONOTONIC);
	uint64_t due_us = told->at_us + STATUS_INTERVAL_US;
	if (!at_once && now.at_us < due_us) {
		tell_later(server, due_us - now.at_us);
		return;
	}
	*told = now;
	write_status(server, &now);
}

static void tell_late_votes(uint64_t late_us, const struct service_fields *fields)
{
	char advice[REPLICATOR_ADVICE_MAX];
	replicator_advise_timeouts(late_us, advice);
	service_log_fields(
		4, "no-leader", fields,
		"no leader for %u s: votes arrive %llu ms after they are asked for, when the election is over. %s",
		NO_LEADER_US / 1000000u, (unsigned long long)(late_us / 1000u), advice);
}

/* Long without a leader: once, with what is missing. */
void server_watch_leader(struct server *server)
{
	const struct replicator_status *status = &server->status;
	struct service_fields fields = server_log_fields(server);
	bool told_why = status->yields; /* the event former-data or other-founding says what to do */
	if (status->leader != 0 || status->blank || told_why || server->stopping) {
		server->leaderless_us = 0;
		server->leaderless_told = false;
		return;
	}
	uint64_t now = clock_us(CLOCK_MONOTONIC);
	if (server->leaderless_us == 0)
		server->leaderless_us = now;
	if (server->leaderless_told || now - server->leaderless_us < NO_LEADER_US)
		return;
	server->leaderless_told = true;
	unsigned connected = count_answering(server), needed = status->n_voters / 2 + 1;
	if (connected < needed)
		service_log_fields(4, "no-leader", &fields,
				   "no leader for %u s: %u of %u voters are connected, this one included, and %u are "
				   "needed. Start the others, or repair the network",
				   NO_LEADER_US / 1000000u, connected, status->n_voters, needed);
	else if (status->late_vote_us != 0)
		tell_late_votes(status->late_vote_us, &fields);
	else
		service_log_fields(
			4, "no-leader", &fields,
			"no leader for %u s, although enough voters are connected. 'raftctl health' shows "
			"what each member lacks. One that lost its data cannot vote before it has received "
			"them again: if a majority lost them, see \"Recover from the loss of a majority\" in "
			"raft-kv(7). If this machine is a copy of another one, the answers go there: stop "
			"this member",
			NO_LEADER_US / 1000000u);
}

/* The watchdog ----------------------------------------------------------------------------------------- */

void server_feed_watchdog(struct server *server)
{
	struct service_fields fields = server_log_fields(server);
	uint64_t age_us = replicator_oldest_write_age_us(server->replicator);
	if (age_us < SERVER_DISK_ALIVE_US) {
		server->watchdog_withheld = false;
		service_watchdog_ping();
		return;
	}
	if (!server->watchdog_withheld)
		service_log_fields(3, "watchdog-withheld", &fields,
				   "the disk has not finished a write for %llu ms: no watchdog ping until it does",
				   (unsigned long long)(age_us / 1000u));
	server->watchdog_withheld = true;
}

/* Reloading -------------------------------------------------------------------------------------------- */

/* Keys that a running member takes over. Of all others it only says that they have changed. */
static const char *const reloadable[] = {"[raft] log_level", "[raft] snapshot_log_size", "[raft] snapshot_log_percent",
					 "[raft] store_max", "[raft] feature_level_max"};

struct reload {
	const struct server *server;
	struct server_text *text;
	unsigned n_now, n_later;
	char later[SERVER_TEXT_MAX];
	char members[SERVER_TEXT_MAX]; /* for which the cluster has other addresses than the file */
};

static void add_text(char *text, size_t size, const char *before, const char *what)
{
	size_t used = strlen(text);
	(void)snprintf(text + used, size - used, "%s%s", before, what); /* cut when too long */
}

static void note_mistake(void *arg, const char *line)
{
	struct reload *reload = arg;
	service_log(3, "config", "%s", line);
	add_text(reload->text->text, sizeof reload->text->text, reload->text->text[0] != '\0' ? "\n" : "", line);
}

static bool is_socket(const char *name)
{
	return strncmp(name, "[socket ", strlen("[socket ")) == 0;
}

/* Members use a socket's name, prefix and quota. */
static bool is_of_application(const char *name)
{
	const char *key = strchr(name, ']');
	return is_socket(name) && (strcmp(key, "]") == 0 || strcmp(key, "] prefix") == 0 || strcmp(key, "] max") == 0);
}

/* Of raft-bridge, which reads them itself. */
static bool is_for_bridge(const char *name)
{
	return strncmp(name, "[bridge]", strlen("[bridge]")) == 0 || (is_socket(name) && !is_of_application(name));
}

/* Where the other members are, the log says. */
static bool is_ours(const struct server *server, const char *name)
{
	char own[64];
	(void)snprintf(own, sizeof own, "[member %llu]", (unsigned long long)server->member->id);
	if (strncmp(name, "[member ", strlen("[member ")) == 0)
		return strncmp(name, own, strlen(own)) == 0;
	return !is_for_bridge(name);
}

static void note_difference(void *arg, const char *name)
{
	struct reload *reload = arg;
	bool now = false;
	bool founded = !reload->server->status.blank;
	if (is_for_bridge(name) || (founded && !is_ours(reload->server, name)))
		return;
	now = !is_ours(reload->server, name); /* another member, before there is a cluster */
	now |= is_of_application(name);
	for (size_t k = 0; k < sizeof reloadable / sizeof reloadable[0]; k++)
		now |= strcmp(name, reloadable[k]) == 0;
	if (now)
		add_text(reload->text->text, sizeof reload->text->text, reload->n_now++ > 0 ? ", " : "reloaded ", name);
	else
		add_text(reload->later, sizeof reload->later, reload->n_later++ > 0 ? ", " : "", name);
}

/* The status line names the addresses of members that were not heard. */
static void take_over_addresses(struct server *server, const struct config *config)
{
	for (unsigned k = 0; k < server->config->n_members; k++) {
		struct config_member *member = &server->config->members[k];
		const struct config_member *listed = config_find_member(config, member->id);
		if (listed == NULL || member == server->member)
			continue;
		memcpy(member->peer, listed->peer, sizeof member->peer);
		memcpy(member->client, listed->client, sizeof member->client);
	}
	server->told = (struct server_told){0}; /* tells the status again */
}

static void take_over(struct server *server, const struct config *config)
{
	server->config->log_level = config->log_level;
	server->config->snapshot_log_size = config->snapshot_log_size;
	server->config->snapshot_log_percent = config->snapshot_log_percent;
	server->config->store_max = config->store_max;
	server->config->feature_level_max = config->feature_level_max;
	server->config->n_sockets = config->n_sockets;
	memcpy(server->config->sockets, config->sockets, sizeof config->sockets);
	if (!applications_configure(&server->applications, server->config))
		service_log(3, "reload-failed", "the quotas stay as they were: out of memory");
	server_set_store_max(server);
	replicator_set_feature_level_max(server->replicator, config->feature_level_max);
	service_set_level((int)config->log_level);
	replicator_set_snapshot_limits(server->replicator, config->snapshot_log_size, config->snapshot_log_percent);
}

/* Before there is a cluster the file says where the other members are; then the log does, and what the file has is only named. */
static void reload_members(struct server *server, const struct config *config, struct reload *reload)
{
	struct replicator_membership membership = {0};
	replicator_get_membership(server->replicator, &membership);
	if (membership.index == 0) {
		int r = replicator_reload_members(server->replicator, server->config_path);
		if (r != 0)
			service_log(4, "reload-failed", "the members' addresses were not read again: %s",
				    replicator_result_name(r));
		else
			take_over_addresses(server, config);
		return;
	}
	for (unsigned k = 0; k < membership.n_members; k++) {
		const struct replicator_member *member = &membership.members[k];
		const struct config_member *listed = config_find_member(config, member->id);
		char name[64];
		if (listed == NULL || member->id == server->member->id ||
		    (strcmp(listed->peer, member->peer) == 0 && strcmp(listed->client, member->client) == 0))
			continue;
		(void)snprintf(name, sizeof name, "[member %llu]", (unsigned long long)member->id);
		add_text(reload->members, sizeof reload->members, reload->members[0] != '\0' ? ", " : "", name);
	}
}

/* A line for whoever asked, and one for the journal. */
static void name_ignored_members(const struct server *server, struct reload *reload)
{
	struct service_fields fields = server_log_fields(server);
	struct server_text *text = reload->text;
	if (reload->members[0] == '\0')
		return;
	service_log_fields(
		4, "configuration-differs", &fields,
		"%s: the cluster has other addresses for %s, and they count; 'raftctl member move' changes them",
		server->config_path, reload->members);
	add_text(text->text, sizeof text->text, text->text[0] != '\0' ? "\n" : "",
		 "not used, 'raftctl member move' changes it: ");
	add_text(text->text, sizeof text->text, "", reload->members);
}

/* The new configuration is good: takes over what can be, and names the rest. */
static void apply(struct server *server, const struct config *config, struct reload *reload)
{
	struct service_fields fields = server_log_fields(server);
	struct server_text *text = reload->text;
	config_compare(server->config, config, note_difference, reload);
	take_over(server, config);
	reload_members(server, config, reload);
	if (reload->n_now == 0 && reload->n_later == 0 && reload->members[0] == '\0')
		add_text(text->text, sizeof text->text, "",
			 server->keys == NULL ? "nothing has changed" : server_explain_key_file(server));
	if (text->text[0] != '\0')
		service_log_fields(5, "reloaded", &fields, "%s: %s", server->config_path, text->text);
	name_ignored_members(server, reload);
	if (reload->n_later == 0)
		return;
	service_log_fields(4, "restart-needed", &fields, "%s: changed, and needs a restart of this member: %s",
			   server->config_path, reload->later);
	add_text(text->text, sizeof text->text, text->text[0] != '\0' ? "\n" : "", "needs a restart: ");
	add_text(text->text, sizeof text->text, "", reload->later);
}

/* The list of accepted keys and the configuration change together, or neither does. */
static bool reload_keys(struct server *server, struct reload *reload)
{
	char *rest = NULL, *message = malloc(REPLICATOR_MESSAGE_MAX);
	bool good = message != NULL && server_reload_keys(server, message);
	for (char *line = !good && message != NULL ? strtok_r(message, "\n", &rest) : NULL; line != NULL;
	     line = strtok_r(NULL, "\n", &rest))
		note_mistake(reload, line);
	free(message);
	return good;
}

bool server_reload(struct server *server, struct server_text *ret_text)
{
	struct config *config = calloc(1, sizeof *config);
	struct reload reload = {.server = server, .text = ret_text};
	ret_text->text[0] = '\0';
	service_notify_reloading();
	bool good = config != NULL && config_read(server->config_path, config, note_mistake, &reload) == 0;
	bool keys_good = good && reload_keys(server, &reload);
	if (keys_good)
		apply(server, config, &reload);
	else
		service_log(3, "reload-failed",
			    "%s has mistakes: this member keeps its configuration and its list of keys",
			    good ? "authorized_keys" : server->config_path);
	service_notify_ready();
	free(config);
	return keys_good;
}

/* Before the founding only the file says where the members are. The address that is wrong in it is often that of another host, so
 * every member reads the corrected file without being asked. */
void server_watch_file(struct server *server)
{
	struct server_text text;
	if (server->status.blank && !server->stopping &&
	    config_watch_changed(&server->file, server->config_path, clock_ms(CLOCK_MONOTONIC)))
		(void)server_reload(server, &text); /* the journal has the text */
}
