/* Reports what is wrong with this host's agent. The health of the instances is not the store's, and is left to `service list`. */
#include "daemon/raftctl/verbs/services/problems.h"

#include "common/host/pause.h"
#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/services/agent_address.h"
#include "daemon/raftctl/verbs/services/change.h"

static void add_problem(json_t *problems, const char *check, const char *text)
{
	if (text[0] != '\0')
		(void)json_array_append_new(problems, json_pack("{ss so}", "check", check, "text", json_string_nocheck(text)));
}

/* Returns an array of objects with `check` and `text`. Findings that do not make `health` fail are appended to `warnings` instead. */
static json_t *find_problems(const struct ctl *ctl, json_t *warnings)
{
	json_t *problems = json_array(), *status = NULL, *reason;
	const char *file;
	struct fixed_string why;
	int code = agent_request(ctl, AGENT_GET_STATUS, &status, &why);
	const struct fixed_string folder = services_path(ctl, "");
	if (code == CTL_UNREACHABLE && agent_has_failed(ctl))
		add_problem(problems, "failed", AGENT_FAILED_TEXT);
	else if (code == CTL_UNREACHABLE && directory_has_files(folder.text))
		add_problem(problems, "not published", string_format("%s has files, but raftctl %s", folder.text, why.text).text);
	/* The agent rejects an operator who has a credential, but is in none of its groups. That is no problem of the agent. */
	if (code == CTL_TIMEOUT)
		add_problem(problems, "stuck", why.text);
	add_problem(problems, "old copy", agent_text(status, "copy_problem"));
	add_problem(problems, "not published", agent_text(status, "publish_problem"));
	add_problem(problems, "units", agent_text(status, "units_problem"));
	add_problem(problems, "drains", agent_text(status, "drains_problem"));
	json_object_foreach (json_object_get(status, "rejected_files"), file, reason)
		add_problem(problems, "definition", string_format("%s%s: %s", folder.text, file, json_string_value(reason)).text);
	add_problem(warnings, "address", agent_address_warning(ctl, status).text);
	json_decref(status);
	return problems;
}

static void print_problems(FILE *file, const char *mark, const json_t *problems)
{
	const json_t *problem;
	size_t k;
	json_array_foreach (problems, k, problem)
		ctl_print_text(file, "agent on this host: %s%s: %s\n", mark, agent_text(problem, "check"), agent_text(problem, "text"));
}

static void write_problems(struct json *json, const char *name, const json_t *problems)
{
	json_t *problem, *value;
	const char *key;
	size_t k;
	if (json_array_size(problems) == 0)
		return;
	json_begin_array(json, name);
	json_array_foreach (problems, k, problem) {
		json_begin_object(json, NULL);
		json_object_foreach (problem, key, value)
			json_text(json, key, json_string_value(value), json_string_length(value));
		json_end_object(json);
	}
	json_end_array(json);
}

bool services_report_health(const struct ctl *ctl, struct json *json)
{
	json_t *warnings = json_array(), *problems = find_problems(ctl, warnings);
	bool is_healthy = json_array_size(problems) == 0;
	if (json == NULL) {
		print_problems(stdout, "[-]", problems);
		print_problems(stdout, "[!]", warnings);
	} else {
		write_problems(json, "agent_problems", problems);
		write_problems(json, "agent_warnings", warnings);
	}
	json_decref(warnings);
	json_decref(problems);
	return is_healthy;
}

void services_warn(const struct ctl *ctl)
{
	json_t *warnings = json_array(), *problems = find_problems(ctl, warnings);
	print_problems(stderr, "[-]", problems);
	print_problems(stderr, "[!]", warnings);
	json_decref(warnings);
	json_decref(problems);
}

/* An agent that has a problem need not be waited for, because the problem is reported. */
static bool is_still_publishing(const struct ctl *ctl)
{
	json_t *status = NULL;
	(void)agent_request(ctl, AGENT_GET_STATUS, &status, &(struct fixed_string){""}); /* services_warn reports a failure. */
	bool is_publishing = json_is_true(json_object_get(status, "publishing")) && agent_text(status, "publish_problem")[0] == '\0';
	json_decref(status);
	return is_publishing;
}

void services_warn_after_change(const struct ctl *ctl)
{
	const uint64_t deadline_us = ctl_deadline_us(ctl);
	while (is_still_publishing(ctl)) {
		if (!ctl_pause(deadline_us)) {
			ctl_note("the cluster has not acknowledged the change yet, so other hosts may not see it. The agent keeps trying; "
				 "check the cluster with 'raftctl health'");
			break;
		}
	}
	services_warn(ctl);
}
