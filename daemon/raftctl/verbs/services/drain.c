/* `raftctl service drain` sets the maintenance mode of Consul's API, which the agent keeps across reboots. The agent recognises
 * raftctl, and also keeps its drains while their instances are not registered. */
#include "daemon/raftctl/verbs/services/drain.h"

#include "daemon/raftctl/verbs/services/change.h"
#include "daemon/raftctl/verbs/services/commands.h"
#include "daemon/raftctl/verbs/services/problems.h"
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

/* Sets *ret to a pair of the drain's check and its entry in the agent's status. Only that entry shows the drain of an ID that is not
 * registered, and says who has set it. */
static int read_drain(const struct ctl *ctl, const char *id, json_t **ret)
{
	json_t *check = NULL, *status = NULL;
	int code = read_maintenance(ctl, id, &check);
	if (code == CTL_OK)
		code = agent_ask(ctl, AGENT_GET_STATUS, &status);
	*ret = json_pack("[o O?]", check, json_object_get(json_object_get(status, "drains"), id != NULL ? id : ""));
	json_decref(status);
	return code;
}

static int set_maintenance(const struct ctl *ctl, const char *id, bool is_drained)
{
	const struct fixed_string route =
		id != NULL ? string_format("service/maintenance/%s", agent_escape(id).text) : string_format("maintenance");
	const struct fixed_string reason = agent_escape(ctl->options.reason != NULL ? ctl->options.reason : "maintenance");
	return agent_ask(ctl,
			 string_format("PUT /v1/agent/%s?enable=%s&reason=%s", route.text, is_drained ? "true" : "false", reason.text).text,
			 NULL);
}

int drain_find_unregistered(const struct ctl *ctl, json_t **ret)
{
	json_t *status = NULL, *drain;
	const char *id;
	int code = agent_ask(ctl, AGENT_GET_STATUS, &status);
	*ret = json_object();
	json_object_foreach (json_object_get(status, "drains"), id, drain)
		if (json_is_false(json_object_get(drain, "registered")))
			(void)json_object_set(*ret, id, json_object_get(drain, "reason"));
	json_decref(status);
	return code;
}

int drain_end_unregistered(const struct ctl *ctl, const char *id, bool *ret_was_drained)
{
	json_t *drains = NULL;
	int code = drain_find_unregistered(ctl, &drains);
	*ret_was_drained = json_object_get(drains, id) != NULL;
	json_decref(drains);
	return *ret_was_drained ? set_maintenance(ctl, id, false) : code;
}

static const char *describe_result(const struct ctl *ctl)
{
	if (ctl->options.off)
		return "not drained";
	return ctl->options.host
		       ? "drained until you repeat this command with --off"
		       : "drained until you repeat this command with --off, or remove it with 'raftctl service remove' or from its file";
}

int ctl_service_drain(struct ctl *ctl)
{
	const char *id = ctl->n_arguments > 0 ? ctl->arguments[0] : NULL;
	if (ctl->options.host == (id != NULL) || (id != NULL && id[0] == '\0'))
		return ctl_fail(CTL_USAGE, "name one instance, or use --host for all instances of this host");
	json_t *before = NULL, *after = NULL, *of_host = NULL;
	int code = read_drain(ctl, id, &before);
	if (code == CTL_OK)
		code = set_maintenance(ctl, id, !ctl->options.off);
	if (code == CTL_OK)
		code = read_drain(ctl, id, &after);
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
	services_warn_after_change(ctl);
	return services_report(ctl, json_pack("{ss? sb}", "id", id, "drained", !ctl->options.off), "%s is %s",
			       id != NULL ? id : "this host", describe_result(ctl));
}
