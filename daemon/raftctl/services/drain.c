/* `raftctl service drain` sets the maintenance mode of Consul's API, which the agent keeps across reboots. */
#include "daemon/raftctl/services/change.h"
#include "daemon/raftctl/services/services.h"
#include "kv/catalog/names.h"

/* Sets *ret to the check that stands for the maintenance, or to JSON's null. The id NULL means the whole host. */
static int read_maintenance(const struct ctl *ctl, const char *id, json_t **ret)
{
	json_t *checks = NULL;
	int code = agent_ask(ctl, AGENT_GET_OWN_CHECKS, &checks);
	const struct fixed_string check_id =
		id != NULL ? string_format(SERVICE_MAINTENANCE_PREFIX "%s", id) : string_format(NODE_MAINTENANCE_ID);
	json_t *check = json_object_get(checks, check_id.text);
	*ret = check != NULL ? json_incref(check) : json_null();
	json_decref(checks);
	return code;
}

static int set_maintenance(const struct ctl *ctl, const char *id)
{
	const struct fixed_string route =
		id != NULL ? string_format("service/maintenance/%s", agent_escape(id).text) : string_format("maintenance");
	const struct fixed_string reason = agent_escape(ctl->options.reason != NULL ? ctl->options.reason : "maintenance");
	return agent_ask(
		ctl,
		string_format("PUT /v1/agent/%s?enable=%s&reason=%s", route.text, ctl->options.off ? "false" : "true", reason.text).text,
		NULL);
}

int ctl_service_drain(struct ctl *ctl)
{
	const char *id = ctl->n_arguments > 0 ? ctl->arguments[0] : NULL;
	if (ctl->options.host == (id != NULL) || (id != NULL && id[0] == '\0'))
		return ctl_fail(CTL_USAGE, "name one instance, or use --host for all instances of this host");
	json_t *before = NULL, *after = NULL, *of_host = NULL;
	int code = read_maintenance(ctl, id, &before);
	if (code == CTL_OK)
		code = set_maintenance(ctl, id);
	if (code == CTL_OK)
		code = read_maintenance(ctl, id, &after);
	if (code == CTL_OK)
		code = read_maintenance(ctl, NULL, &of_host);
	if (ctl->options.off && json_is_object(of_host))
		ctl_note("the whole host is still drained; end that with 'raftctl service drain --host --off'");
	ctl->changed = !json_equal(before, after);
	json_decref(before);
	json_decref(after);
	json_decref(of_host);
	if (code != CTL_OK)
		return code;
	services_warn(ctl);
	return services_report(ctl, json_pack("{ss? sb}", "id", id, "drained", !ctl->options.off), "%s is %s",
			       id != NULL ? id : "this host",
			       ctl->options.off ? "not drained" : "drained until you repeat this command with --off");
}
