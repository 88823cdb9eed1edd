#include "bridge/agent/monitor/monitor.h"

#include "common/metrics/local.h"
#include "common/metrics/process.h"
#include "common/service/service.h"

#include <syslog.h>

static size_t count_local(const struct agent_monitor *monitor)
{
	return copy_node(monitor->copy, monitor->host->node)->n_instances;
}

json_t *agent_status(const struct agent_monitor *monitor, struct agent_time now)
{
	const struct agent_host *host = monitor->host;
	const struct error_message copy_problem = catalog_watch_problem(monitor->watch, now);
	const struct error_message lost_drains = drains_problem(monitor->drains);
	json_t *status = json_object();
	json_object_set_new(status, "version", json_string(RAFT_KV_VERSION));
	json_object_set_new(status, "node", json_string(host->node));
	json_object_set_new(status, "address", json_string(host->address));
	json_object_set_new(status, "datacenter", json_string(host->datacenter));
	json_object_set_new(status, "local_instances", json_integer((json_int_t)count_local(monitor)));
	json_object_set_new(status, "instances", json_integer((json_int_t)copy_instances(monitor->copy).count));
	json_object_set_new(status, "unconfirmed", json_integer((json_int_t)copy_count_unconfirmed(monitor->copy)));
	json_object_set_new(status, "copy_age_ms", json_integer((json_int_t)catalog_watch_age_ms(monitor->watch, now)));
	json_object_set_new(status, "copy_problem", json_pack("s?", error_is_set(&copy_problem) ? copy_problem.text : NULL));
	json_object_set_new(status, "publish_problem", json_pack("s?", publisher_link_problem(monitor->publisher, now.monotonic_ms)));
	json_object_set_new(status, "publishing", json_boolean(publisher_is_busy(monitor->publisher->publisher)));
	json_object_set_new(status, "units_problem", json_pack("s?", unit_watcher_problem(monitor->units)));
	json_object_set(status, "rejected_files", monitor->files->problems);
	json_object_set_new(status, "drains_problem", json_pack("s?", error_is_set(&lost_drains) ? lost_drains.text : NULL));
	json_object_set_new(status, "drains", registry_describe_drains(monitor->files->registry));
	return status;
}

static void write_gauge(struct metrics_text *text, const char *name, const char *help, uint64_t value)
{
	metrics_single(text, &(struct metrics_family){name, METRICS_GAUGE, help}, value);
}

static void write_metrics(void *arg, struct metrics_text *text)
{
	const struct agent_monitor *monitor = arg;
	const struct agent_time now = agent_time_now();
	struct instance_list all = copy_instances(monitor->copy);
	uint64_t n_local[CHECK_CRITICAL + 1] = {0};
	for (size_t k = 0; k < all.count; k++)
		n_local[all.items[k]->status] += all.items[k]->is_local;
	metrics_family(text, &(struct metrics_family){"raftkv_agent_local_instances", METRICS_GAUGE, "This host's instances, by status."});
	for (enum check_status status = CHECK_PASSING; status <= CHECK_CRITICAL; status++)
		metrics_value(text, METRICS_LABEL("status", check_status_name(status)), n_local[status]);
	write_gauge(text, "raftkv_agent_instances", "Instances in this host's copy of the catalog.", all.count);
	write_gauge(text, "raftkv_agent_unconfirmed_instances",
		    "Other hosts' instances that the store lacks, or that could not be read from it.",
		    copy_count_unconfirmed(monitor->copy));
	write_gauge(text, "raftkv_agent_copy_age_seconds", "Time since the copy was known to be current.",
		    catalog_watch_age_ms(monitor->watch, now) / 1000);
	write_gauge(text, "raftkv_agent_published", "0 while publishing this host's services fails.",
		    publisher_link_problem(monitor->publisher, now.monotonic_ms) == NULL);
	write_gauge(text, "raftkv_agent_rejected_files", "Files with a rejected definition.", json_object_size(monitor->files->problems));
	dns_write_metrics(monitor->dns, text);
	metrics_process(text, monitor->started_us);
}

/* Returns the most important problem, or an empty message. */
static struct error_message first_problem(const struct agent_monitor *monitor, struct agent_time now)
{
	struct error_message problem = catalog_watch_problem(monitor->watch, now);
	const char *other = publisher_link_problem(monitor->publisher, now.monotonic_ms);
	if (other == NULL)
		other = unit_watcher_problem(monitor->units);
	if (!error_is_set(&problem) && other != NULL)
		error_set(&problem, 0, "%s", other);
	return problem;
}

/* An agent that replies is alive. Its problems concern only readiness, because a restart would solve none of them. */
static bool check_health(void *arg, bool asks_readiness, struct metrics_text *text)
{
	const struct error_message problem = first_problem(arg, agent_time_now());
	bool is_fine = !asks_readiness || !error_is_set(&problem);
	metrics_line(text, "%s", is_fine ? "ok" : problem.text);
	return is_fine;
}

static struct metrics_endpoint_options endpoint_options(struct agent_monitor *monitor)
{
	return (struct metrics_endpoint_options){.base = monitor->base,
						 .path = monitor->listen->path,
						 .mode = 0666,
						 .host = monitor->listen->host,
						 .port = monitor->listen->port,
						 .render = write_metrics,
						 .check = check_health,
						 .arg = monitor};
}

/* Opens the metrics endpoint unless it is open. If its address cannot be bound, the agent logs that and keeps running, because exiting
 * would also stop DNS on this host. */
static void open_endpoint(struct agent_monitor *monitor)
{
	const struct config_listen *listen = monitor->listen;
	const bool is_off = listen->path[0] == '\0' && listen->host[0] == '\0';
	if (is_off || monitor->endpoint != NULL)
		return;
	char message[METRICS_MESSAGE_MAX];
	const struct metrics_endpoint_options options = endpoint_options(monitor);
	if (metrics_endpoint_open(&options, &monitor->endpoint, message) < 0)
		service_log_lasting(LOG_ERR, "metrics-failed", NULL, "%s; see the option --metrics; trying again", message);
}

void agent_monitor_tick(struct agent_monitor *monitor, struct agent_time now)
{
	open_endpoint(monitor);
	const struct error_message copy_problem = catalog_watch_problem(monitor->watch, now), problem = first_problem(monitor, now);
	const char *publish_problem = publisher_link_problem(monitor->publisher, now.monotonic_ms),
		   *units_problem = unit_watcher_problem(monitor->units);
	if (error_is_set(&copy_problem))
		service_log_lasting(LOG_WARNING, "agent-copy-old", NULL, "%s", copy_problem.text);
	if (publish_problem != NULL)
		service_log_lasting(LOG_WARNING, "agent-unpublished", NULL, "%s", publish_problem);
	if (units_problem != NULL)
		service_log_lasting(LOG_WARNING, "agent-no-systemd", NULL, "%s", units_problem);
	if (error_is_set(&problem))
		service_notify_status("%s", problem.text);
	else
		service_notify_status("serving as %s at %s; instances on this host: %zu, on all hosts: %zu", monitor->host->node,
				      monitor->host->address, count_local(monitor), copy_instances(monitor->copy).count);
}

void agent_monitor_start(struct agent_monitor *monitor, struct agent_time now)
{
	monitor->started_us = now.monotonic_ms * 1000;
	monitor->local = metrics_local_open(endpoint_options(monitor));
	open_endpoint(monitor);
}

void agent_monitor_stop(struct agent_monitor *monitor)
{
	monitor->endpoint = metrics_endpoint_free(monitor->endpoint);
	monitor->local = metrics_endpoint_free(monitor->local);
}
