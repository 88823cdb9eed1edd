/* `raftctl service add` and `remove` keep one file for each instance. Its suffix keeps them from replacing a file that a person wrote. */
#include "common/base/utf8.h"
#include "common/host/pause.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/services/change.h"
#include "daemon/raftctl/verbs/services/commands.h"
#include "daemon/raftctl/verbs/services/drain.h"
#include "daemon/raftctl/verbs/services/problems.h"
#include "kv/catalog/definition.h"
#include "kv/catalog/names.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define CHECK_INTERVAL "5s"

static struct fixed_string file_name(const char *id)
{
	return string_format("%s.raftctl.json", id);
}

/* Both functions return NULL if a text is not UTF-8. An empty host in a check means the instance's address, which may change. */
static json_t *build_checks(const struct ctl_options *options, uint64_t port)
{
	json_t *checks = json_array();
	const char *interval = options->interval != NULL ? options->interval : CHECK_INTERVAL;
	int r = 0;
	if (options->unit != NULL)
		r |= json_array_append_new(checks, json_pack("{ss}", "unit", options->unit));
	if (options->http != NULL) {
		const struct fixed_string origin =
			options->http[0] == '/' ? string_format("http://:%" PRIu64, port) : (struct fixed_string){""};
		r |= json_array_append_new(checks, json_pack("{ss+ ss}", "http", origin.text, options->http, "interval", interval));
	} else if (port != 0 && !options->no_tcp) {
		r |= json_array_append_new(checks,
					   json_pack("{ss ss}", "tcp", string_format(":%" PRIu64, port).text, "interval", interval));
	}
	if (r == 0)
		return checks;
	json_decref(checks);
	return NULL;
}

static json_t *build_service(const struct ctl *ctl, const char *id, uint64_t port)
{
	const struct ctl_options *options = &ctl->options;
	json_t *service = json_pack("{ss ss ss si s[] so}", "name", ctl->arguments[0], "id", id, "address",
				    options->address != NULL ? options->address : "", "port", (int)port, "tags", "checks",
				    build_checks(options, port));
	for (unsigned k = 0; k < options->tags.n; k++) {
		if (json_array_append_new(json_object_get(service, "tags"), json_string(options->tags.words[k])) < 0) {
			json_decref(service);
			return NULL;
		}
	}
	return service;
}

static int write_definition(const struct ctl *ctl, const char *id, uint64_t port, struct file_text *ret)
{
	struct service_definition definition;
	struct error_message problem;
	json_t *service = build_service(ctl, id, port);
	if (service == NULL)
		return ctl_fail(CTL_USAGE, "the options must be UTF-8 text");
	FILE *file = file_text_open(ret);
	(void)json_dumpf(service, file, JSON_INDENT(2));
	(void)fputc('\n', file);
	file_text_close(file);
	int r = definition_parse_service(service, &definition, &problem);
	json_decref(service);
	if (r < 0)
		return ctl_fail(CTL_USAGE, "%s", problem.text);
	definition_release_service(&definition);
	return CTL_OK;
}

static int is_registered(const struct ctl *ctl, const char *id, bool *ret)
{
	json_t *services = NULL;
	int code = agent_ask(ctl, AGENT_GET_OWN_SERVICES, &services);
	*ret = json_object_get(services, id) != NULL;
	json_decref(services);
	return code;
}

/* Only the agent knows this host's addresses, its other instances and their limits. */
static int check_accepted(const struct ctl *ctl, const char *id)
{
	json_auto_t *status = NULL;
	bool is_found = false;
	CTL_TRY(agent_ask(ctl, AGENT_GET_STATUS, &status));
	const char *reason = agent_text(json_object_get(status, "rejected_files"), file_name(id).text);
	if (reason[0] != '\0')
		return ctl_fail(CTL_FAILED, "%s", reason);
	CTL_TRY(is_registered(ctl, id, &is_found));
	if (!is_found)
		return ctl_fail(CTL_FAILED, "the agent does not read %s; check its permissions, and the agent's --services",
				services_path(ctl, "").text);
	return CTL_OK;
}

/* After a failure, the file has its previous text. */
static int install(struct ctl *ctl, const char *id, const char *text)
{
	const struct fixed_string path = services_path(ctl, file_name(id).text);
	struct file_text before = {0};
	int code = services_read_file(path.text, &before);
	if (code == CTL_OK)
		code = services_set_definition(ctl, path.text, text);
	if (code == CTL_OK)
		code = agent_ask(ctl, AGENT_RELOAD, NULL);
	if (code == CTL_OK)
		code = check_accepted(ctl, id);
	if (code != CTL_OK && ctl->changed && services_set_definition(ctl, path.text, before.bytes) == CTL_OK)
		(void)agent_request(ctl, AGENT_RELOAD, NULL, &(struct fixed_string){""});
	free(before.bytes);
	return code;
}

/* Sets *ret to the reason why the instance is not in DNS, or to "". A check without a service belongs to the whole host. */
static int find_failure(const struct ctl *ctl, const char *id, struct fixed_string *ret)
{
	json_t *checks = NULL, *check;
	const char *check_id;
	int code = agent_ask(ctl, AGENT_GET_OWN_CHECKS, &checks);
	*ret = (struct fixed_string){""};
	json_object_foreach (checks, check_id, check) {
		const char *service = agent_text(check, "ServiceID"), *output = agent_text(check, "Output");
		bool applies = service[0] == '\0' || strcmp(service, id) == 0;
		if (applies && strcmp(agent_text(check, "Status"), check_status_name(CHECK_CRITICAL)) == 0) {
			*ret = string_format("%s", output[0] != '\0' ? output : agent_text(check, "Name"));
			break;
		}
	}
	json_decref(checks);
	return code;
}

/* A failing check is no error, because a service is often added before it starts. */
static int report_added(const struct ctl *ctl, const char *id, const json_t *status)
{
	struct fixed_string failure;
	uint64_t deadline_us = ctl_deadline_us(ctl);
	do {
		CTL_TRY(find_failure(ctl, id, &failure));
	} while (strcmp(failure.text, CATALOG_NOT_CHECKED) == 0 && ctl_pause(deadline_us));
	services_warn_after_change(ctl);
	const char *name = ctl->arguments[0], *node = agent_text(status, "node");
	const char *address = ctl->options.address != NULL ? ctl->options.address : agent_text(status, "address");
	bool is_healthy = failure.text[0] == '\0';
	json_t *fields = json_pack("{ss ss ss ss sb ss}", "name", name, "id", id, "node", node, "address", address, "healthy", is_healthy,
				   "reason", failure.text);
	const struct fixed_string added = string_format("%s.service.consul has the instance %s on %s, at %s", name, id, node, address);
	return is_healthy ? services_report(ctl, fields, "%s", added.text)
			  : services_report(ctl, fields, "%s\nit is not in DNS yet: %s", added.text, failure.text);
}

int ctl_service_add(struct ctl *ctl)
{
	const char *id = ctl->options.instance != NULL ? ctl->options.instance : ctl->arguments[0];
	uint64_t port = 0;
	if (services_check_name(ctl->arguments[0]) != CTL_OK || services_check_name(id) != CTL_OK)
		return CTL_USAGE;
	if (ctl->n_arguments > 1 && !config_parse_u64(ctl->arguments[1], 1, UINT16_MAX, &port))
		return ctl_fail(CTL_USAGE, "the port must be a number from 1 to 65535. An address goes after --address");
	if (port == 0 && ctl->options.http != NULL && ctl->options.http[0] == '/')
		return ctl_fail(CTL_USAGE, "--http needs a whole URL if the service has no port");
	CLEANUP(file_text_free) struct file_text text = {0};
	json_auto_t *status = NULL;
	CTL_TRY(write_definition(ctl, id, port, &text));
	CTL_TRY(agent_ask(ctl, AGENT_GET_STATUS, &status));
	CTL_TRY(install(ctl, id, text.bytes));
	return report_added(ctl, id, status);
}

int ctl_service_remove(struct ctl *ctl)
{
	const char *id = ctl->arguments[0];
	bool remains = false, was_drained = false;
	if (!utf8_is_valid((const uint8_t *)id, strlen(id)))
		return ctl_fail(CTL_USAGE, "the instance must be UTF-8 text");
	CTL_TRY(agent_ask(ctl, AGENT_GET_STATUS, NULL));
	if (services_is_name(id))
		CTL_TRY(services_set_file(ctl, services_path(ctl, file_name(id).text).text, ""));
	CTL_TRY(agent_ask(ctl, AGENT_RELOAD, NULL));
	CTL_TRY(is_registered(ctl, id, &remains));
	/* The agent removes a registration over HTTP, and otherwise names the file that defines the instance. */
	if (remains)
		CTL_TRY(agent_ask(ctl, string_format("PUT /v1/agent/service/deregister/%s", agent_escape(id).text).text, NULL));
	CTL_TRY(drain_end_unregistered(ctl, id, &was_drained));
	bool is_removed = ctl->changed || remains;
	ctl->changed = is_removed || was_drained;
	if (was_drained && !is_removed)
		ctl_note("ended the drain of %s", id);
	services_warn_after_change(ctl);
	return services_report(ctl, json_pack("{ss}", "id", id), is_removed ? "removed the instance %s" : "this host has no instance %s",
			       id);
}
