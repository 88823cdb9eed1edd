#include "bridge/agent/monitor.h"

#include "bridge/agent/agent.h"
#include "bridge/agent/dns/server.h"
#include "bridge/agent/local/files.h"
#include "bridge/agent/local/units.h"
#include "bridge/agent/store/follower.h"
#include "bridge/agent/store/publisher.h"
#include "common/base/clock.h"
#include "common/metrics/endpoint.h"
#include "common/metrics/process.h"
#include "common/service/service.h"

#include <syslog.h>

static struct metrics_endpoint *endpoint;
static uint64_t started_us;

static size_t count_local(void)
{
	return copy_node(agent.copy, agent.node)->n_instances;
}

json_t *agent_status(void)
{
	return json_pack("{ss ss ss ss sI sI sI sI ss? ss? ss? sO}", "version", RAFT_KV_VERSION, "node", agent.node, "address",
			 agent.address, "datacenter", agent.datacenter, "local_instances", (json_int_t)count_local(), "instances",
			 (json_int_t)copy_instances(agent.copy).count, "unconfirmed", (json_int_t)copy_count_unconfirmed(agent.copy),
			 "copy_age_ms", (json_int_t)follower_age_ms(), "copy_problem", follower_problem(), "publish_problem",
			 publisher_problem(), "units_problem", units_problem(), "rejected_files", service_files_problems());
}

static void write_gauge(struct metrics_text *text, const char *name, const char *help, uint64_t value)
{
	metrics_single(text, &(struct metrics_family){name, METRICS_GAUGE, help}, value);
}

static void write_metrics(void *arg, struct metrics_text *text)
{
	struct instance_list all = copy_instances(agent.copy);
	uint64_t n_local[CHECK_CRITICAL + 1] = {0};
	(void)arg;
	for (size_t k = 0; k < all.count; k++)
		n_local[all.items[k]->status] += all.items[k]->is_local;
	metrics_family(text, &(struct metrics_family){"raftkv_agent_local_instances", METRICS_GAUGE, "This host's instances, by status."});
	for (enum check_status status = CHECK_PASSING; status <= CHECK_CRITICAL; status++)
		metrics_value(text, METRICS_LABEL("status", check_status_name(status)), n_local[status]);
	write_gauge(text, "raftkv_agent_instances", "Instances in this host's copy of the catalog.", all.count);
	write_gauge(text, "raftkv_agent_unconfirmed_instances", "Other hosts' instances that the store lacks.",
		    copy_count_unconfirmed(agent.copy));
	write_gauge(text, "raftkv_agent_copy_age_seconds", "Time since the copy was known to be current.", follower_age_ms() / 1000);
	write_gauge(text, "raftkv_agent_published", "0 while publishing this host's services fails.", publisher_problem() == NULL);
	write_gauge(text, "raftkv_agent_rejected_files", "Files with a rejected definition.", json_object_size(service_files_problems()));
	dns_write_metrics(text);
	metrics_process(text, started_us);
}

static const char *first_problem(void)
{
	const char *problem = follower_problem();
	if (problem == NULL)
		problem = publisher_problem();
	return problem != NULL ? problem : units_problem();
}

static bool check_health(void *arg, bool asks_readiness, struct metrics_text *text)
{
	const char *problem = asks_readiness ? first_problem() : NULL;
	(void)arg;
	metrics_line(text, "%s", problem != NULL ? problem : "ok");
	return problem == NULL;
}

void agent_monitor_tick(void)
{
	if (follower_problem() != NULL)
		service_log_lasting(LOG_WARNING, "agent-copy-old", NULL, "%s", follower_problem());
	if (publisher_problem() != NULL)
		service_log_lasting(LOG_WARNING, "agent-unpublished", NULL, "%s", publisher_problem());
	if (units_problem() != NULL)
		service_log_lasting(LOG_WARNING, "agent-no-systemd", NULL, "%s", units_problem());
	if (first_problem() != NULL)
		service_notify_status("%s", first_problem());
	else
		service_notify_status("%s at %s has %zu of %zu instances", agent.node, agent.address, count_local(),
				      copy_instances(agent.copy).count);
}

int agent_monitor_start(const struct config_listen *listen)
{
	char message[METRICS_MESSAGE_MAX];
	struct metrics_endpoint_options options = {.base = agent.base,
						   .path = listen->path,
						   .mode = 0666,
						   .host = listen->host,
						   .port = listen->port,
						   .render = write_metrics,
						   .check = check_health};
	started_us = clock_us(CLOCK_MONOTONIC);
	if (listen->path[0] == '\0' && listen->host[0] == '\0')
		return 0;
	int r = metrics_endpoint_open(&options, &endpoint, message);
	if (r < 0)
		service_log(LOG_ERR, "start-failed", "%s", message);
	return r;
}

void agent_monitor_stop(void)
{
	endpoint = metrics_endpoint_free(endpoint);
}
